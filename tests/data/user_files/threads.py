"""A flood with a thread and `input`, which logs to its standard error."""

import logging
import os
import socket
import threading

logging.basicConfig(level=logging.INFO)
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", int(os.environ["TESTBED_PORT"])))
seen = set()


def deliver(id):
    if id not in seen:
        seen.add(id)
        logging.info("new rumor %s", id)
        for peer in os.environ["TESTBED_PEERS"].split(","):
            address, port = peer.split(":")
            udp.sendto(id.encode(), (address, int(port)))


def receive():
    while True:
        deliver(udp.recv(1500).decode())


threading.Thread(target=receive, daemon=True).start()
while True:
    deliver(input("> "))
