"""The comparison for benchmarks/agents.py: processes that only send and read datagrams.

    python -I -S -B benchmarks/bare_agents.py SPEC.json

There is one process for each host, forked into the host's namespace. Every `round_s` seconds, from
a random phase on, it sends `fan_out` datagrams to random other hosts. It also reads all datagrams
that arrive. There is no protocol, no check and no trace.

Each process prints one byte when it is ready, and reads the time of the start from the standard
input. After `seconds` it stops sending. When the standard input is closed, it writes
`<folder>/<node>.json` with the number of datagrams sent and read, and the lateness of its ticks
(ns).
"""

from __future__ import annotations

import ctypes
import gc
import json
import os
import random
import socket
import struct
import sys
import time
from select import select
from typing import Any

CLONE_NEWNET = 0x40000000
PORT = 9000
START = struct.Struct("d")  # seconds on the monotonic clock

libc = ctypes.CDLL(None, use_errno=True)


def gossip(node: int, spec: dict[str, Any]) -> None:
    """Lives until the end of the run."""
    addresses: list[str] = spec["addresses"]
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    udp.bind((addresses[node], PORT))
    rng = random.Random(node)
    payload = bytes(spec["datagram_bytes"])
    os.write(1, b".")
    (at_s,) = START.unpack(os.read(0, START.size))
    due, end_s = at_s + rng.random() * spec["round_s"], at_s + spec["seconds"]
    sent = read = 0
    late: list[int] = []
    while due < end_s:
        now = time.monotonic()
        if due <= now:
            late.append(round((now - due) * 1e9))
            due += spec["round_s"]
            for _ in range(spec["fan_out"]):
                other = rng.randrange(len(addresses) - 1)
                udp.sendto(payload, (addresses[other + (other >= node)], PORT))
                sent += 1
        if due < end_s and select([udp], [], [], max(0.0, due - time.monotonic()))[0]:
            udp.recv(2048)
            read += 1
    while udp in select([udp, 0], [], [])[0]:
        udp.recv(2048)
        read += 1
    with open(f"{spec['folder']}/{node}.json", "w") as file:
        json.dump({"sent": sent, "read": read, "late_ns": late}, file)


def main() -> None:
    with open(sys.argv[1]) as file:
        spec = json.load(file)
    gc.collect()
    gc.freeze()
    for node, namespace in enumerate(spec["namespaces"]):
        if os.fork() == 0:
            if libc.setns(namespace, CLONE_NEWNET):
                os._exit(1)
            gossip(node, spec)
            os._exit(0)
    for _ in spec["namespaces"]:
        os.wait()


if __name__ == "__main__":
    main()
