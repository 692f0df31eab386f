"""Which counters a snapshot has, and when they were read."""

from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from testbed.collector.reader import Collector
from testbed.records.fidelity.packet_counts import Count
from tests.unit.testbed.collector.counts import DATA, GRAPH, cross

TOTALS = cross(3)
KERNEL_TIMES_NS = {"r0": 1000, "r1": 1001, "r2": 1002}


def make_session(*, by_run: bool, virtual_time: bool = False) -> SimpleNamespace:
    """The agents' clock shows 1, 2, 3 and so on."""

    def read_totals(router: str) -> list[Count]:
        return [each for each in TOTALS if each.router == router]

    def take_reading(router: str) -> SimpleNamespace:
        return SimpleNamespace(time_ns=KERNEL_TIMES_NS[router])

    run_counters = SimpleNamespace(take_reading=take_reading, clear=lambda: ["r0 missed packets"])
    return SimpleNamespace(
        now_ns=count(1).__next__,
        counters=SimpleNamespace(read=read_totals),
        run_counters=run_counters if by_run else None,
        virtual_clock_driver=virtual_time,
    )


def test_the_core_is_read_first_and_each_router_once() -> None:
    snapshot = Collector(make_session(by_run=False), GRAPH, ["r2", "r0", "r1"]).read()
    assert snapshot.graph is GRAPH
    assert snapshot.times_ns == {"r0": 1, "r2": 2, "r1": 3}
    assert snapshot.totals == [TOTALS[0], TOTALS[2], TOTALS[1]]
    assert snapshot.by_run == {}


def test_the_core_can_be_read_alone() -> None:
    collector = Collector(make_session(by_run=False), GRAPH, GRAPH.numbers)
    assert collector.read(all_routers=False).totals == TOTALS[:1]
    total = collector.read_core_total()
    assert (total.core, total.snapshot.times_ns) == (TOTALS[:1], {})


def test_the_total_of_the_core_has_all_its_routers() -> None:
    graph = replace(GRAPH, core_routers=("r0", "r1"))
    total = Collector(make_session(by_run=False), graph, graph.numbers).read_core_total()
    assert total.snapshot.totals == TOTALS[:2]


@pytest.mark.parametrize(
    ("virtual_time", "times_ns"), [(False, KERNEL_TIMES_NS), (True, {"r0": 1, "r1": 2, "r2": 3})]
)
def test_counts_by_run_have_the_time_of_the_kernel_unless_time_is_virtual(virtual_time, times_ns):
    session = make_session(by_run=True, virtual_time=virtual_time)
    snapshot = Collector(session, GRAPH, GRAPH.numbers).read()
    assert snapshot.times_ns == times_ns
    assert {name: each.time_ns for name, each in snapshot.by_run.items()} == KERNEL_TIMES_NS


def test_with_counts_by_run_the_totals_are_read_only_on_request() -> None:
    collector = Collector(make_session(by_run=True), GRAPH, GRAPH.numbers)
    assert collector.read().totals == []
    assert collector.read(with_totals=True).totals == TOTALS


def test_a_core_that_is_a_switch_is_read_by_its_ports() -> None:
    switched = Count("r0", "r1", "r2", DATA, 9, 900)
    switch = SimpleNamespace(read=lambda: [switched])
    snapshot = Collector(make_session(by_run=False), GRAPH, ["r1", "r2"], [switch]).read()
    assert snapshot.totals == [*TOTALS[1:], switched]


@pytest.mark.parametrize(("by_run", "errors"), [(True, ["r0 missed packets"]), (False, [])])
def test_clearing_returns_the_errors_of_the_counters_by_run(by_run, errors) -> None:
    collector = Collector(make_session(by_run=by_run), GRAPH, GRAPH.numbers)
    assert (collector.counts_by_run, collector.clear()) == (by_run, errors)
