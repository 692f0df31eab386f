"""Runs every protocol once before the first run, so that the first run is as fast as later ones.

When Python runs code for the first time, it specialises bytecode, fills caches and interns strings.
If that happens in the fork server, the agents share these pages of memory. Each agent then runs the
protocols once more, because Python's reference counts change many of the shared pages, and the
kernel copies each changed page for the agent. If a thousand agents caused these copies together at
the start of a run, they would delay each other's rounds.
"""

from __future__ import annotations

import json
import socket
from collections import deque
from collections.abc import Sequence
from time import monotonic_ns, time_ns
from typing import Any, cast

from agents import registry
from agents.address_table import AddressTable
from agents.runtime.udp_driver import SO_TIMESTAMPNS, TIMESTAMP, UdpDriver
from agents.trace import Trace

NODES = 8
WARM_UP_ROUNDS = (
    40  # Python 3.11 specialises a function after 8 calls or loops, and again if types change
)

ROUND_NS = 1_000_000_000
START = {
    "do": "start",
    "seed": 1,
    "options": {},
    "timing": "free",
    "round_s": 1.0,
    "sources": [0],
}


class LoopbackSocket:
    """A fake UDP socket that returns every datagram to its sender."""

    def __init__(self) -> None:
        self.queue: deque[bytes] = deque()

    def fileno(self) -> int:
        return -1

    def setsockopt(self, level: int, option: int, value: int) -> None:
        pass

    def sendto(self, datagram: bytes, address: tuple[str, int]) -> None:
        self.queue.append(datagram)

    def recvmsg(self, size: int, space: int) -> tuple[bytes, list[Any], int, tuple[str, int]]:
        if not self.queue:
            raise BlockingIOError
        stamp = TIMESTAMP.pack(*divmod(time_ns(), 1_000_000_000))
        ancillary = [(socket.SOL_SOCKET, SO_TIMESTAMPNS, stamp)]
        return self.queue.popleft(), ancillary, 0, ("127.0.0.1", 9000)


class WarmUp:
    """A dummy node that runs each protocol once, to warm up the interpreter. It is made before the
    agents are forked."""

    def __init__(self, protocols: Sequence[str]) -> None:
        self.protocols = protocols
        hosts = AddressTable.make([f"127.0.0.{node + 1}" for node in range(NODES)])
        self.network = LoopbackSocket()
        self.driver = UdpDriver(0, hosts, cast(socket.socket, self.network))
        self.driver.trace = Trace("/dev/null")
        self.uses_ip_multicast = any(registry.load(name).protocol.GROUPS for name in protocols)
        """Whether any of the protocols uses IP multicast."""

    def run_protocols(self, rounds: int = WARM_UP_ROUNDS) -> None:
        """Runs each protocol for some rounds at the dummy node. Nothing is sent or recorded."""
        driver = self.driver
        for number, name in enumerate(self.protocols):
            at_ns = monotonic_ns() - rounds * ROUND_NS
            start = {**START, "run": number, "protocol": name, "at_ns": at_ns}
            driver.execute(json.loads(json.dumps(start)))
            for _ in range(rounds):
                driver.fire(monotonic_ns())
                driver.receive()
            driver.execute({"do": "stop", "run": number})
        self.network.queue.clear()
        driver.unsent_reports.clear()
        driver.timer_heap.clear()
