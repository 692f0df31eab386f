"""The bounded recording of a live gossip, and the names of its changes."""

from types import SimpleNamespace

import numpy as np
import pytest

from testbed.live.measuring.recorder import Recorder
from testbed.live.saving.change_names import describe_impairment_change
from testbed.records.fidelity.packet_counts import Count
from topologies import catalog
from topologies.graph import Graph, Impairment

SECOND_NS = 10**9
GRAPH = catalog.build("hierarchy", branches="2x2", hosts=4)


def make_load(graph: Graph, packets: int) -> SimpleNamespace:
    traffic = np.full((len(graph.places), 6), packets)
    return SimpleNamespace(core=[Count("r0", "r1", "r2", 1, packets, packets)], traffic=traffic)


@pytest.mark.parametrize(("rounds", "length"), [(250, 1), (252, 2), (4000, 16)])
def test_intervals_double_beyond_250_rounds(rounds: int, length: int) -> None:
    recorder = Recorder(GRAPH, GRAPH.numbers, 1.0, is_virtual=True)
    for number in range(rounds + 1):
        recorder.add(number * SECOND_NS, load := make_load(GRAPH, 3 * number))
    readings = recorder.make_recording(rounds * SECOND_NS, load, [], "").readings
    assert [each.time_ns / SECOND_NS for each in readings] == [*range(0, rounds + 1, length)]
    assert {*np.diff([each.totals[0, 4] for each in readings])} == {3 * length}


@pytest.mark.parametrize(
    ("is_virtual", "kept_ms"), [(True, [0, 1000, 2600, 4300]), (False, [0, 1000, 1950, 4300])]
)
def test_an_interval_lasts_a_round_apart_from_real_jitter(is_virtual, kept_ms) -> None:
    recorder = Recorder(GRAPH, GRAPH.numbers, 1.0, is_virtual=is_virtual)
    for time_ms in 0, 600, 1000, 1950, 2600, 3600:
        recorder.add(time_ms * 10**6, load := make_load(GRAPH, time_ms))
    readings = recorder.make_recording(4300 * 10**6, load, [], "").readings
    assert [each.time_ns // 10**6 for each in readings] == kept_ms


def test_a_large_network_records_only_its_core() -> None:
    graph = catalog.build("hierarchy", branches="6x6", hosts=36)
    recorder = Recorder(graph, graph.numbers, 1.0, is_virtual=True)
    recorder.add(0, load := make_load(graph, 0))
    assert recorder.make_recording(1, load, [], "").levels == {"r0": 0}


@pytest.mark.parametrize(
    ("directions", "place"),
    [
        ("r0>r1 r1>r0 r0>r2 r2>r0", "on level 1"),
        ("r1>r0 r0>r1", "on r0-r1"),
        ("r0>r1 r0>r2", "on r0->r1, r0->r2"),
        ("r3>a1", "into a1"),
        ("r3>a1 r4>a2 r5>a3 r6>a4", "into all hosts"),
    ],
)
def test_a_change_names_its_level_or_link(directions: str, place: str) -> None:
    new = Impairment(loss_ratio=0.5, delay_ms=20)
    changed = {(each[:2], each[3:]): new for each in directions.split()}
    # In a Mininet `Topo`, the hosts' names differ from those in the graph.
    layout = SimpleNamespace(graph=GRAPH, hosts=[SimpleNamespace(name=f"a{n}") for n in "1234"])
    assert describe_impairment_change({}, changed, layout) == f"loss 50%, delay 20 ms {place}"
