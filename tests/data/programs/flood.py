"""Sends each new line or datagram to all addresses among its arguments."""

import select
import socket
import sys

udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", 7000))
seen = set()
while True:
    for source in select.select([sys.stdin, udp], [], [])[0]:
        id = udp.recv(1500).decode() if source is udp else input()
        if id not in seen:
            seen.add(id)
            print("got", id)
            for peer in sys.argv[1:]:
                udp.sendto(id.encode(), (peer, 7000))
