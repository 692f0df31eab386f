"""A program whose packets can be counted by hand: the source sends to all peers, and nobody else.

Its arguments are habits: `resends=0.2,0.4` (seconds after the multicast), `forever=0.1` and
`heartbeat=0.5` (periods), `chatter=0.01` (the mean of random gaps), and `tcp=1` for the resends.
"""

import heapq
import json
import os
import random
import select
import socket
import sys
import time
from contextlib import suppress

habits = dict(word.split("=") for word in sys.argv[1:])
peers = [(peer.split(":")[0], 7000) for peer in os.environ["TESTBED_PEERS"].split(",")]
server = socket.create_server(("", 7000), backlog=1000)
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", 7000))
plan = [(time.monotonic(), habit) for habit in habits.keys() & {"heartbeat", "chatter"}]
connections = []

while True:
    wait_s = max(0, plan[0][0] - time.monotonic()) if plan else None
    for source in select.select([sys.stdin, udp], [], [], wait_s)[0]:
        if id := udp.recv(1500).decode() if source is udp else sys.stdin.readline().strip():
            print(json.dumps({"deliver": id}))
        if source is sys.stdin:
            for peer in peers:
                udp.sendto(id.encode(), peer)
            for habit in habits.keys() & {"resends", "forever"}:
                for after_s in habits[habit].split(","):
                    heapq.heappush(plan, (time.monotonic() + float(after_s), habit))
    while plan and plan[0][0] <= time.monotonic():
        due, habit = heapq.heappop(plan)
        for peer in peers:
            if "tcp" in habits:
                with suppress(ConnectionRefusedError):
                    connections.append(socket.create_connection(peer))
            else:
                udp.sendto(b"", peer)
        if habit != "resends":
            factor = random.expovariate(1) if habit == "chatter" else 1
            heapq.heappush(plan, (due + factor * float(habits[habit]), habit))
