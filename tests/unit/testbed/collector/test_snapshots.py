"""A run's load in a snapshot."""

from dataclasses import replace

from testbed.collector.snapshots import Load, Snapshot, list_core_routers
from testbed.records.fidelity.packet_counts import Count
from tests.unit.testbed.collector.counts import CONTROL, DATA, GRAPH, cross, make_snapshot
from topologies import catalog


def test_each_run_has_its_own_load() -> None:
    snapshot = make_snapshot({1: cross(3), 2: cross(5)})
    assert [Load(snapshot, run).core_packets for run in (1, 2, 3)] == [3, 5, 0]


def test_the_totals_are_the_load_without_a_run() -> None:
    load = Load(Snapshot(GRAPH, {}, totals=cross(3) + cross(4, CONTROL)))
    assert load.core_packets == 7 and {each.router for each in load.core} == {"r0"}


def test_routers_and_links_have_their_data_and_control_packets() -> None:
    load = Load(make_snapshot({1: cross(3) + cross(4, CONTROL)}), 1, {DATA})
    crossed, nothing = [3, 300, 4, 400, 0, 0], [0] * 6
    assert dict(zip(GRAPH.places, load.traffic.tolist(), strict=True)) == {
        ("r0", "r0"): crossed,
        ("r1", "r1"): crossed,
        ("r2", "r2"): crossed,
        ("r1", "r0"): [3, 300, 4, 400, 7, 700],  # from the router's own subnet
        ("r0", "r2"): crossed,
        ("r0", "r1"): nothing,
        ("r2", "r0"): nothing,
    }


def test_a_snapshot_has_the_time_of_its_first_reading() -> None:
    assert make_snapshot({}, (5, 7, 9)).time_ns == 5


def test_a_router_that_was_not_read_adds_nothing() -> None:
    assert Load(Snapshot(GRAPH, {}), 1).core == []


def test_the_core_is_read_with_the_routers_that_may_return_packets_to_it() -> None:
    assert list_core_routers(GRAPH) == ["r0"]
    fabric = catalog.build("leaf_spine", leaves=2)
    assert list_core_routers(fabric) == ["spine1", "spine2", "leaf1", "leaf2"]
    assert list_core_routers(replace(GRAPH, core_routers=())) == ["r0"]


def test_a_packet_that_returns_to_the_core_counts_once() -> None:
    fabric = catalog.build("leaf_spine", leaves=3)
    ways = ("spine1", "leaf1", "leaf2"), ("leaf2", "spine1", "spine2"), ("spine2", "leaf2", "leaf3")
    snapshot = make_snapshot({1: [Count(*way, DATA, 5, 500) for way in ways]}, graph=fabric)
    assert Load(snapshot, 1).core_packets == 5
