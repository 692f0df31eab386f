"""Small graphs, and plain UDP sockets on their hosts, for tests that count packets."""

from __future__ import annotations

import dataclasses
import socket
import time
from collections.abc import Sequence
from typing import Any

from scipy.stats import binom

from agents.address_table import PORT
from testbed.emulator.kernel import nfqueue
from testbed.emulator.kernel.namespaces import in_netns
from topologies.graph import Graph
from topologies.links.impairments import PERFECT, Impairment
from topologies.model.elements import Host, Router
from topologies.model.layout import lay_out

FAMILYWISE_ERROR = 1e-5
FALSE_ALARM = 1e-7
"""Of each test that calls `plausible`. The kernel's losses take no seed, and many tests do."""
BUFFER_BYTES = 4 << 20  # as far as the kernel grants it
BURST = 64  # datagrams in flight at most: far below what a socket's queue takes
QUIET_S = 0.1


def two_subnets(
    hosts: int,
    receive: Impairment = PERFECT,
    across: Impairment = PERFECT,
    send: Impairment = PERFECT,
    **special: Impairment,
) -> Graph:
    """Half of the hosts below each of two routers below the core; `special` by host's name."""
    routers = [Router("r0", 0, None), Router("r1", 1, "r0"), Router("r2", 1, "r0")]
    sizes = [("r1", hosts // 2), ("r2", hosts - hosts // 2)]
    parts = lay_out(routers, sizes, receive, across, send)
    changed = tuple(
        dataclasses.replace(host, receive=special.get(host.name, host.receive))
        for host in parts.hosts
    )
    return Graph("two", parts.routers, parts.subnets, changed, parts.links)


class Sockets:
    """A UDP socket on each host of a network, bound to the agents' port."""

    def __init__(self, net: Any, graph: Graph, per_s: float | None = None) -> None:
        """`per_s` limits the datagrams sent in a second, for what cannot take all that come."""
        self._gap_s = 1 / per_s if per_s else 0.0
        self.received = [0] * graph.nodes
        self.sent = [0] * graph.nodes
        self.sockets: list[socket.socket] = []
        self._hosts = graph.hosts
        self._namespaces = [net.get(node.name).netns for node in (*graph.hosts, *graph.routers)]
        for host in graph.hosts:
            with in_netns(net.get(host.name).netns):
                udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            udp.setblocking(False)
            # What a late queue process holds is charged to its sender, and comes all at once.
            for buffer in (socket.SO_SNDBUF, socket.SO_RCVBUF):
                udp.setsockopt(socket.SOL_SOCKET, buffer, BUFFER_BYTES)
            udp.bind(("0.0.0.0", PORT))
            self.sockets.append(udp)

    def send(self, pairs: Sequence[tuple[int, int]], types: int = 1, count: int = 1) -> None:
        """Sends `count` datagrams along each (from, to), types 0.. in turn, and reads them."""
        payloads = [bytes([kind, *b"payload"]) for kind in range(types)]
        sent = 0
        start = time.monotonic()
        for turn in range(count):
            for source, target in pairs:
                if (left_s := start + sent * self._gap_s - time.monotonic()) > 0:
                    time.sleep(left_s)
                elif -left_s > BURST * self._gap_s:  # to catch up would exceed the rate
                    start -= left_s
                self.send_one(self._hosts[source], self._hosts[target], payloads[turn % types])
                sent += 1
                if sent % BURST == 0:
                    self.read()
        self.drain()

    def send_one(self, source: Host, target: Host, payload: bytes, port: int = PORT) -> None:
        self.sockets[source.node].sendto(payload, (str(target.address), port))
        self.sent[source.node] += 1

    def read(self) -> int:
        """Reads whatever is there; returns how much."""
        before = sum(self.received)
        for node, udp in enumerate(self.sockets):
            try:
                while True:
                    udp.recv(2048)
                    self.received[node] += 1
            except BlockingIOError:
                pass
        return sum(self.received) - before

    def drain(self) -> None:
        """Reads until nothing has come or waited for a queue process for a while. Other packets
        wait for a softirq only."""
        busy_s = start_s = time.monotonic()
        while True:
            now_s = time.monotonic()  # before the look, so that a stall is not taken for silence
            assert now_s - start_s < 60, "the traffic does not end"
            if self.read() or any(map(_has_queued_packets, self._namespaces)):
                busy_s = time.monotonic()
            elif now_s - busy_s > QUIET_S:
                return
            time.sleep(0.002)

    def close(self) -> None:
        for udp in self.sockets:
            udp.close()


def _has_queued_packets(netns: int) -> bool:
    """Whether packets wait for the verdict of a queue process: the third column of the table."""
    with in_netns(netns):
        return any(row[2] for row in nfqueue._read_queue_table())


def plausible(dropped: int, offered: int, ratio: float, tests: int = 1) -> bool:
    """Whether chance explains the losses, if a test asks this `tests` times."""
    tail = FALSE_ALARM / tests / 2
    low, high = binom.ppf([tail, 1 - tail], offered, ratio)
    return bool(low <= dropped <= high)
