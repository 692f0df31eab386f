"""Compares the simulator's TCP with the kernel's CUBIC on emulated hosts.

    python benchmarks/tcp.py [--rtt-ms 40 160] [--loss 0 0.005 0.03] [--bytes 30000 300000]
                             [--rate-mbit 20] [--connections 100] [--measured FILE.json]

Two hosts in different regions open a connection, which carries three messages: the first after the
handshake, the next one round trip after the first has arrived, and the last after a pause of 2 s.
A message's time ends when the receiver has its last byte. Both directions lose packets. A row has
the mean times in ms, for hosts with the 95% interval, and the model's error. `late` is the median
of the ms by which a handshake exceeds the round trip. If that is more than a tenth of the round
trip, the machine is too busy, and the hosts' times are too long.

The default cases were fixed before the model was written. They take five minutes on hosts.
`--measured` stores the times of hosts in a file, and reads the cases that the file already has.

Emulated round trips can be 2 ms too long. On an overloaded machine, emulated transfers can take
four times as long. docs/internals/agreement.md gives the model's error.
"""

from __future__ import annotations

import argparse
import itertools
import json
import socket
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import make_dataclass
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from scipy.stats import t as student

import testbed
from agents.api import Actions, Message, NodeId, Protocol, Send, SetTimer
from agents.registry import Plugin
from testbed import experiment
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.unicast_paths import Network

PAIRS = 40
"""Pairs of hosts. Each has one connection at a time."""

OFFERED_BYTES_PER_S = 2e6
"""Connections begin slowly enough for a process that delays their packets."""

PAUSE_S = 2.0
HOUR_S = 3600

Times = list[list[float]]
"""For each connection, the seconds of its three messages; on hosts, then its lateness."""


class Route(NamedTuple):
    rtt_ms: float
    loss_ratio: float
    rate_mbit: float

    @property
    def pauses_s(self) -> tuple[float, ...]:
        """The pause before each message."""
        return 0.0, self.rtt_ms / 1e3, PAUSE_S

    def write_regions(self, folder: str) -> str:
        file = Path(folder, "regions.csv")
        file.write_text(f"rtt_ms,west,east\nwest,0,{self.rtt_ms}\neast,{self.rtt_ms},0\n")
        return str(file)


def time_messages(
    sender: socket.socket, receiver: socket.socket, route: Route, size: int
) -> list[float]:
    times_s = []
    for pause_s in route.pauses_s:
        time.sleep(pause_s)
        start_s = time.monotonic()
        threading.Thread(target=sender.sendall, args=(bytes(size),)).start()
        if len(receiver.recv(size, socket.MSG_WAITALL)) < size:
            raise ConnectionError(f"{route}: a connection broke")
        times_s.append(time.monotonic() - start_s)
    return times_s


def on_hosts(regions: str, route: Route, sizes: list[int], connections: int) -> list[Times]:
    """The times of each size. Call it in a lab."""
    free_pairs: SimpleQueue[int] = SimpleQueue()
    for pair in range(1, PAIRS + 1):
        free_pairs.put(pair)
    creating = threading.Lock()

    def connect(size: int) -> list[float]:
        pair = free_pairs.get()
        west, east = net[f"h{pair}"], net[f"h{pair + PAIRS}"]
        with creating:
            sender, server = (net.socket(host, socket.SOCK_STREAM) for host in (west, east))
        server.bind((east.IP(), 0))
        server.listen()
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        start_s = time.monotonic()
        sender.connect(server.getsockname())
        late_s = time.monotonic() - start_s - route.rtt_ms / 1e3
        with sender, server, server.accept()[0] as receiver:
            times_s = time_messages(sender, receiver, route, size)
        free_pairs.put(pair)
        return [*times_s, late_s]

    access = f"rate_mbit={route.rate_mbit}"
    network = testbed.Network(regions, nodes=2 * PAIRS, loss_ratio=route.loss_ratio, access=access)
    with network as net, ThreadPoolExecutor(PAIRS) as pool:
        futures = []
        for size in sizes * connections:
            futures.append(pool.submit(connect, size))
            time.sleep(len(route.pauses_s) * size / OFFERED_BYTES_PER_S)
        times_s = [future.result() for future in futures]
    return [times_s[place :: len(sizes)] for place in range(len(sizes))]


class Data(Message):
    TYPE = 1


def simulated(regions: str, route: Route, size: int, connections: int) -> Times:
    """The same times in the model."""
    times_s: Times = []

    class Transfers(Protocol):
        """Node 0 sends. As on hosts, it knows at once when node 1 has a message."""

        Options = make_dataclass("Options", (), frozen=True)
        MESSAGES = (Data,)
        due_s = 0.0

        def multicast(self, payload: bytes, now: float) -> Actions:
            self.message = Data(*self.new_id()[0], body=payload)
            return self.on_timer("send", now)

        def on_timer(self, name: str, now: float) -> Actions:
            return [Send(1, self.message)]

        def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
            times_s[-1].append(now - self.due_s)
            if pauses_s := route.pauses_s[len(times_s[-1]) :]:
                self.due_s = now + pauses_s[0]
                run._perform_actions(run.nodes[0], [SetTimer("send", self.due_s)])
            return ()

    settings = [f"topology={regions}", "nodes=2", f"loss_ratio={route.loss_ratio}"]
    settings += [f"access=rate_mbit={route.rate_mbit}", "transport=tcp"]
    network = Network(experiment.load("wide_area", settings=settings).cells[0].graph())
    plugin = Plugin("transfers", Path(__file__), Transfers, {Data.TYPE: Data})
    for seed in range(connections):
        times_s.append([])
        run = Simulation(
            network, plugin, {}, seed=seed, round_s=HOUR_S, payload_bytes=size, transport="tcp"
        )
        run.advance(HOUR_S * 10**9)
    return times_s


def print_rows(route: Route, size: int, measured: Times, modelled: Times) -> None:
    late_ms = 1e3 * statistics.median(times_s[-1] for times_s in measured)
    for place, message in enumerate(("first", "next", "paused")):
        hosts_ms = [1e3 * times_s[place] for times_s in measured]
        model_ms = 1e3 * statistics.mean(times_s[place] for times_s in modelled)
        mean_ms, number = statistics.mean(hosts_ms), len(hosts_ms)
        margin_ms = student.ppf(0.975, number - 1) * statistics.stdev(hosts_ms) / number**0.5
        print(
            f"{route.rtt_ms:6g} {route.loss_ratio:6.1%} {size:8}  {message:8} "
            f"{mean_ms:6.0f} ± {margin_ms:3.0f} {model_ms:7.0f} {model_ms / mean_ms - 1:+6.0%} "
            f"{late_ms:5.1f}",
            flush=True,
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--rtt-ms", type=float, nargs="+", default=[40.0, 160.0])
    parser.add_argument("--loss", type=float, nargs="+", default=[0.0, 0.005, 0.03])
    parser.add_argument("--bytes", type=int, nargs="+", default=[30_000, 300_000])
    parser.add_argument("--rate-mbit", type=float, default=20.0)
    parser.add_argument("--connections", type=int, default=100, help="a tenth without loss")
    parser.add_argument("--measured", type=Path)
    given = parser.parse_args()
    stored = given.measured and given.measured.exists()
    measured: dict[str, Times] = json.loads(given.measured.read_text()) if stored else {}
    print("rtt_ms   loss    bytes  message         hosts   model  error  late")
    for rtt_ms, loss_ratio in itertools.product(given.rtt_ms, given.loss):
        route = Route(rtt_ms, loss_ratio, given.rate_mbit)
        connections = max(2, given.connections // (1 if loss_ratio else 10))
        keys = [f"{route}, {size} bytes, {connections} connections" for size in given.bytes]
        with tempfile.TemporaryDirectory() as folder:
            regions = route.write_regions(folder)
            if not measured.keys() >= {*keys}:
                times = testbed.in_lab(partial(on_hosts, regions, route, given.bytes, connections))
                measured.update(zip(keys, times, strict=True))
                if given.measured:
                    given.measured.write_text(json.dumps(measured))
            for size, key in zip(given.bytes, keys, strict=True):
                modelled = simulated(regions, route, size, 5 * connections)
                print_rows(route, size, measured[key], modelled)


if __name__ == "__main__":
    main()
