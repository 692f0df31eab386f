"""The kernel's counts by run, against captures and against the agents' traces."""

from __future__ import annotations

import socket
import struct
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import numpy as np
import pytest

import testbed
from agents.address_table import PORT
from testbed.emulator.counters.by_run import RunCounters
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.network import Network
from tests.network.traffic import two_subnets
from tests.unit.testbed.records.test_load_series import assert_routers_add_up

pytestmark = pytest.mark.network


def captured(file: Path) -> Iterator[tuple[int, int, int]]:
    """The run, the IP bytes and the calendar time in ns of each of the agents' datagrams."""
    data, at = file.read_bytes(), 24
    while at < len(data):
        seconds, nanoseconds, size = struct.unpack_from("=III", data, at)
        packet, at = data[at + 36 : at + 16 + size], at + 16 + size
        if packet[9] == socket.IPPROTO_UDP and int.from_bytes(packet[22:24]) == PORT:
            yield int.from_bytes(packet[32:36]), len(packet), seconds * 10**9 + nanoseconds


@pytest.mark.long
def test_twenty_concurrent_runs_with_loss_equal_a_capture_run_by_run(tmp_path: Path) -> None:
    settings = ["nodes=16", "loss_ratio=0.3", "core=loss_ratio=0.2", "concurrent=20", "round_s=0.3"]
    result = testbed.run(
        "latency",
        protocols=["push"],
        settings=settings,
        repeats=20,
        pcap=True,
        plots=False,
        results=tmp_path,
    )
    packets, size = Counter[int](), Counter[int]()
    (file,) = tmp_path.rglob("*.pcap")
    for run, length, _ in captured(file):
        packets[run] += 1
        size[run] += length
    runs = result.runs.set_index("run")
    counts = result.tables.batches.set_index("first_run")  # of late runs too
    assert len(runs) == len(counts) == 20
    assert counts["core_packets"].nunique() > 5
    assert counts["core_packets"].to_dict() == {run: packets[run] for run in runs.index}
    assert counts["core_bytes"].to_dict() == {run: size[run] for run in runs.index}
    assert runs["core_bytes"].dropna().to_dict() == {
        run: size[run] for run in runs.index[~runs["voided"]]
    }
    assert result.summary[0]["core_packets_per_round"]["n"] == (~runs["voided"]).sum()


@pytest.mark.long
def test_a_core_with_its_own_subnet_captures_each_packet_once(tmp_path: Path) -> None:
    settings = ["topology=chain", "subnets=2", "nodes=4", "clock=real", "round_s=0.1"]
    options = {"seed": 1, "repeats": 3, "pcap": True, "plots": False, "results": tmp_path}
    result = testbed.run("latency", protocols=["push"], settings=settings, **options)
    (file,) = tmp_path.rglob("*.pcap")
    forwarded = result.tables.routers.query("router == 'r0'")["packets"].sum()
    # The capture also has the late runs that were discarded and repeated; the tables do not.
    stored = {*result.tables.runs["run"]}
    assert sum(run in stored for run, _, _ in captured(file)) == forwarded > 0


OUTAGE = """
[grid]
protocol = "push"
nodes = 8
[run]
kind = "{kind}"
clock = "real"
round_s = 0.2
repeats = 2
concurrent = 2
{more}
[[faults]]
kind = "kill"
nodes = "s2"
at_s = 1
for_s = 1
"""


@pytest.mark.thorough
@pytest.mark.late
@pytest.mark.parametrize(
    ("kind", "more"), [("stream", "messages = 6\ninterval_s = 0.5"), ("dissemination", "")]
)
def test_the_series_equals_a_capture_interval_by_interval(tmp_path: Path, kind, more) -> None:
    (path := tmp_path / "outage.toml").write_text(OUTAGE.format(kind=kind, more=more))
    result = testbed.run(path, pcap=True, plots=False, results=tmp_path)
    (file,) = tmp_path.rglob("*.pcap")
    packets = [*captured(file)]
    counts = result.tables.batches.rename(columns={"first_run": "run"})  # of late runs too
    for run in counts.itertuples():
        series = result.timeline.query(f"run == {run.run}")
        assert series["core_packets"].sum() == run.core_packets > 0
        assert series["core_bytes"].sum() == run.core_bytes
        start_ns = result.tables.runs.set_index("run")["start_ns"][run.run]
        start_ns += time.time_ns() - time.monotonic_ns()
        times_s = np.array([(at - start_ns) / 1e9 for own, _, at in packets if own == run.run])
        reads_s, totals = series["time_s"][1:], series["core_packets"].cumsum()[:-1]
        for read_s, total in zip(reads_s, totals, strict=True):
            assert (times_s < read_s - 0.05).sum() <= total <= (times_s < read_s + 0.05).sum()
        assert len(series) > 5
    assert_routers_add_up(result)


def send(net: Network, envelopes: Sequence[tuple[int, int]]) -> None:
    """Sends a datagram for each run and type through the core, and waits for it."""
    source, target = net.hosts[0], net.hosts[-1]
    with in_netns(source.netns):
        sender = socket.socket(type=socket.SOCK_DGRAM)
    with in_netns(target.netns):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
    with sender, receiver:
        receiver.bind(("", PORT))
        receiver.settimeout(5)
        for run, kind in envelopes:
            sender.sendto(struct.pack(">BBHI", kind, 255, 65535, run), (target.IP(), PORT))
            receiver.recv(8)


@pytest.mark.in_lab
def test_every_bit_of_run_and_type_is_counted_also_in_a_long_listing() -> None:
    envelopes = [(1 << bit, 1 << bit % 8) for bit in range(24)]
    envelopes += [(run, run % 256) for run in range(3000)]
    graph = two_subnets(2)
    with Network(graph) as net, closing(RunCounters(net, graph)) as counters:
        send(net, envelopes)
        for router in graph.routers:
            by_run = counters.take_reading(router.name).counts
            counted = {(run, each.type): each.packets for run in by_run for each in by_run[run]}
            assert counted == Counter(envelopes)
        assert counters.clear() == []
        assert counters.take_reading("r0").counts == {}


@pytest.mark.in_lab
def test_a_full_set_is_reported_once_and_loses_no_datagram() -> None:
    graph = two_subnets(2)
    with Network(graph) as net, closing(RunCounters(net, graph, size=4)) as counters:
        send(net, [(run, 16) for run in range(7)])
        counters.take_reading("r0")
        assert (
            "r0: counted 7 datagrams, but the per-run counters add up to 4" in counters.clear()[0]
        )
        send(net, [(run, 16) for run in range(7, 11)])
        assert sorted(counters.take_reading("r0").counts) == [7, 8, 9, 10]
        assert counters.clear() == []
