"""Sends the probe's trains through netem from one process, without agents.

A guest takes a minute to import what an experiment needs. This module needs only the network. It
reads `Trains` by name from trains.pickle, and writes their `Trace` into traces.pickle.
"""

from __future__ import annotations

import pickle
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import suppress
from itertools import permutations
from pathlib import Path
from typing import NamedTuple

from agents.address_table import PORT
from testbed.emulator import lab, shaping
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.network import Network
from testbed.emulator.routing import neighbour_tables
from tests.agreement.probe import ETHERNET_IP_UDP_BYTES, FRAME_BYTES
from topologies.graph import Graph, Impairment

SO_TIMESTAMPNS = 35
DATAGRAM = struct.Struct(f"=II{FRAME_BYTES - ETHERNET_IP_UDP_BYTES - 8}x")
COLUMNS = ["run", "time_ns", "host", "event", "peer", "sequence"]
Event = tuple[int, int, int, str, int, int]


class Trains(NamedTuple):
    graph: Graph
    runs: int
    rounds: int
    round_s: float
    datagrams: int


class Trace(NamedTuple):
    events: list[Event]
    dropped: int
    """As the backend counts them."""
    forwarded: dict[str, int]
    """The packets that each router's kernel has forwarded."""


def measure(trains: Trains) -> Trace:
    with Network(trains.graph, shaped=False) as net:
        neighbour_tables.add_static_entries(net)
        shaper = shaping.apply(net, trains.graph, "netem")
        sockets = [_socket(host.netns) for host in net.hosts]
        events: list[Event] = []
        for run in range(trains.runs):
            shaper.redraw_states()
            events += _run(run, trains, sockets)
        dropped = shaper.dropped()
        for port in dropped:  # no old setting may survive a change
            shaper.change(*port, Impairment(delay_ms=1))
        shaper.check()
        forwarded = {router.name: _count_forwarded(router.netns) for router in net.routers}
    return Trace(events, sum(dropped.values()), forwarded)


def _count_forwarded(netns: int) -> int:
    with in_netns(netns):
        names, values, *_ = Path("/proc/thread-self/net/snmp").read_text().splitlines()
    return int(values.split()[names.split().index("ForwDatagrams")])


def _socket(netns: int) -> socket.socket:
    with in_netns(netns):
        udp = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    udp.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    udp.bind(("", PORT))
    return udp


def _run(run: int, trains: Trains, sockets: list[socket.socket]) -> Iterator[Event]:
    addresses = [(str(host.address), PORT) for host in trains.graph.hosts]
    start_ns = time.time_ns()
    for k in range(trains.rounds + 3):  # until the last train has arrived
        time.sleep(max(0, (k + 1) * trains.round_s - (time.time_ns() - start_ns) / 1e9))
        for me, to in permutations(range(len(sockets)), 2) if k < trains.rounds else ():
            sent_ns = time.time_ns() - start_ns
            for number in range(k * trains.datagrams, (k + 1) * trains.datagrams):
                sockets[me].sendto(DATAGRAM.pack(me, number), addresses[to])
                yield run, sent_ns, me, "send", to, number
        for me, udp in enumerate(sockets):
            with suppress(BlockingIOError):
                while True:
                    data, ((_, _, stamp),), _, _ = udp.recvmsg(DATAGRAM.size, 64)
                    seconds, rest_ns = struct.unpack("=qq", stamp)
                    arrival_ns = seconds * 10**9 + rest_ns - start_ns
                    yield run, arrival_ns, me, "receive", *DATAGRAM.unpack(data)


def main() -> None:
    # A guest's clock jumps while it waits for a file, so no page may be missing in a measurement.
    maps = Path("/proc/self/maps").read_text().splitlines()
    for file in {line[line.index("/") :] for line in maps if " r-xp " in line and "/" in line}:
        Path(file).read_bytes()
    wanted = pickle.loads(Path("trains.pickle").read_bytes())
    traces = lab.call(lambda: {name: measure(trains) for name, trains in wanted.items()})
    Path("traces.pickle").write_bytes(pickle.dumps(traces))
