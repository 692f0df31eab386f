"""How long it takes until a partition is in force at every router, and at every host.

Partitions and heals a network many times. "routers" is the time from the decision to the last
router's answer. "forked" is the same if `nft` is started for each router. "hosts" is measured by
probes: each host gets a datagram from the other side every millisecond, or as often as this machine
can send to all hosts ("every"). The time is that of the last probe that a kernel received. The exit
status is 1 if a host received a probe more than 10 ms after the decision.

    python benchmarks/partition.py [--hosts 8,64,512,1024] [--times 200] [--cuts 50]
"""

from __future__ import annotations

import argparse
import os
import signal
import socket
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

import numpy as np

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from agents.address_table import PORT
from agents.runtime.udp_driver import ANCILLARY_BYTES, SO_TIMESTAMPNS, TIMESTAMP
from testbed.emulator import lab
from testbed.emulator.hosts.fault_rules import TABLE, FaultRules
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.nft import Nft
from testbed.emulator.network import Network
from testbed.experiment import faults
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import Timeline
from topologies import two_subnets
from topologies.graph import Graph

LIMIT_MS = 10.0
"""The time within which a partition must take effect at every host."""
PROBE_S = 0.001
AROUND_S = 0.02
"""Probes are sent for this time before and after a cut, and at least two to each host."""


@dataclass
class Figures:
    """The measurements for one number of hosts, in ms."""

    switched: list[float] = field(default_factory=list)
    forked: list[float] = field(default_factory=list)
    heard: list[float] = field(default_factory=list)
    """For each cut: when the last host received its last probe, after the decision. Negative if
    that was before."""
    late: str = ""
    """The host that received the latest probe."""
    every: list[float] = field(default_factory=list)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--hosts", default="8,64,512,1024")
    parser.add_argument("--times", type=int, default=200, help="switches at the routers")
    parser.add_argument("--cuts", type=int, default=50, help="under probes")
    arguments = parser.parse_args()
    print("       routers, ms      forked, ms   hosts, ms        probes")
    print("hosts  median   worst   median       median   worst   every ms")
    late = []
    for hosts in map(int, arguments.hosts.split(",")):
        found = _measure(hosts, arguments.times, arguments.cuts)
        print(
            f"{hosts:5}  {np.median(found.switched):6.3f}  {max(found.switched):6.3f}"
            f"  {np.median(found.forked):7.1f}"
            f"      {np.median(found.heard):7.3f}  {max(found.heard):6.3f}"
            f"  {np.median(found.every):9.2f}",
            flush=True,
        )
        if max(found.heard) > LIMIT_MS:
            late.append(f"{hosts} hosts: {found.late} after {max(found.heard):.1f} ms")
    for each in late:
        print(f"heard the other side more than {LIMIT_MS:g} ms after the decision: {each}")
    return int(bool(late))


def _measure(hosts: int, times: int, cuts: int) -> Figures:
    graph = two_subnets.build(hosts=hosts)
    parted = faults.parse("partition", [{"kind": "partition", "at_s": 0, "sets": [0.5]}])
    timeline = FaultSampler(parted, graph, 1.0, 10).draw(1)
    found = Figures()
    with Network(graph) as net:
        rules = FaultRules(net, graph)
        rules.install(parted, timeline)
        for turn in range(2 * -(-times // 2)):  # ends healed
            found.switched.append(_timed(partial(rules.switch, 0, turn % 2 == 0)))
        routers = [Nft(net.get(router.name).netns) for router in graph.routers]
        for turn in range(10):
            do = "delete" if turn % 2 else "add"
            text = f"{do} element bridge {TABLE} on_0 {{ ip }}\n"
            found.forked.append(_timed(partial(_change, routers, text)))
        for nft in routers:
            nft.close()
        probes = Probes(net, graph, timeline)
        for _ in range(cuts):
            probes.cut(partial(rules.switch, 0, True), found)
            rules.switch(0, False)
        probes.close()
        rules.close()
    return found


class Probes:
    """A socket on each host. On each side, one host sends probes to all hosts on the other side."""

    def __init__(self, net: Network, graph: Graph, timeline: Timeline) -> None:
        self._names = [host.name for host in graph.hosts]
        self._sockets = [_open_socket(net, host.name) for host in graph.hosts]
        side = timeline.sides[0][0]
        other = frozenset(range(graph.nodes)) - side
        self._ways = [
            (self._sockets[min(senders)], (str(graph.hosts[node].address), PORT))
            for senders, hearers in ((side, other), (other, side))
            for node in sorted(hearers)
        ]

    def cut(self, switch: Callable[[], None], found: Figures) -> None:
        """Makes a partition while probes are sent, and records when the hosts received the last
        ones."""
        for udp in self._sockets:
            _stamps(udp)
        with self._sending() as turns:
            turns()
            decided_ns = time.time_ns()
            switch()
            turns()
        latest = -np.inf
        for name, udp in zip(self._names, self._sockets, strict=True):
            after_ms = (np.array(_stamps(udp)) - decided_ns) / 1e6
            if not (after_ms < 0).any():
                raise SystemExit(f"{name}: no probe came before the cut")
            found.every.append(float(np.diff(after_ms[after_ms < 0]).mean()))
            if after_ms.max() > max([latest, *found.heard]):
                found.late = name
            latest = max(latest, float(after_ms.max()))
        found.heard.append(latest)

    def close(self) -> None:
        for udp in self._sockets:
            udp.close()

    @contextmanager
    def _sending(self) -> Iterator[Callable[[], None]]:
        """Starts a process that sends probes. Yields a function that waits for some rounds of
        them."""
        there, here = os.pipe()
        sender = os.fork()
        if not sender:
            os.close(there)
            self._send(here)
        os.close(here)
        try:
            yield partial(_await_turns, there)
        finally:
            os.kill(sender, signal.SIGKILL)
            os.waitpid(sender, 0)
            os.close(there)

    def _send(self, done: int) -> NoReturn:
        """Sends until it is killed, and writes a byte after each round."""
        while True:
            due = time.monotonic() + PROBE_S
            for udp, address in self._ways:
                udp.sendto(b"probe", address)
            os.write(done, b".")
            time.sleep(max(0.0, due - time.monotonic()))


def _await_turns(there: int) -> None:
    """Waits for 20 ms, and until at least two probes were sent to each host."""
    turns = 0
    end = time.monotonic() + AROUND_S
    while turns < 3 or time.monotonic() < end:  # the first had begun before
        done = os.read(there, 1 << 16)
        if not done:
            raise SystemExit("the process that sends the probes failed")
        turns += len(done)


def _open_socket(net: Network, name: str) -> socket.socket:
    with in_netns(net.get(name).netns):
        udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    udp.bind(("", PORT))
    return udp


def _stamps(udp: socket.socket) -> list[int]:
    """When the kernel received each waiting datagram, in ns since the epoch."""
    found: list[int] = []
    while True:
        try:
            _, ancillary, _, _ = udp.recvmsg(16, ANCILLARY_BYTES, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return found
        seconds, nanoseconds = TIMESTAMP.unpack(ancillary[0][2])
        found.append(seconds * 1_000_000_000 + nanoseconds)


def _change(routers: Sequence[Nft], text: str) -> None:
    for nft in routers:
        nft.change(text)


def _timed(call: Callable[[], Any]) -> float:
    start = time.perf_counter()
    call()
    return (time.perf_counter() - start) * 1e3


if __name__ == "__main__":
    sys.exit(lab.run(main))
