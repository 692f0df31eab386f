"""The traffic between snapshots."""

from testbed.collector import rows
from testbed.collector.snapshots import Load
from tests.unit.testbed.collector.counts import DATA, GRAPH, cross, make_snapshot


def make_load(packets, times_ns=(0, 0, 0)):
    return Load(make_snapshot({1: cross(packets)}, times_ns), 1, {DATA})


def sum_core(traffic):
    return [(at, sum(each.packets for each in counts)) for at, counts in traffic.core_samples]


READINGS = [
    (100, make_load(10, (100, 101, 102))),
    (200, make_load(13, (200, 201, 202))),
    (300, make_load(20, (300, 305, 309))),
    (400, make_load(21, (400, 405, 409))),
]


def test_packets_before_the_first_snapshot_are_no_part_of_a_total() -> None:
    traffic = rows.tabulate_total(READINGS[0][1], READINGS[2][1], busy_ns=150)
    assert sum_core(traffic) == [(0, 10), (200, 20)] and traffic.busy_ns == 150
    ((by_place, length_ns, last_interval),) = traffic.periods
    assert (by_place[0, :2].tolist(), length_ns, last_interval) == ([10, 1000], 150, 0)


def test_a_period_spans_the_intervals_between_complete_snapshots() -> None:
    traffic = rows.tabulate_periods(READINGS, [0, 2, 3])
    assert sum_core(traffic) == [(100, 10), (200, 13), (300, 20), (400, 21)]
    periods = [(each.traffic[0, 0], *each[1:]) for each in traffic.periods]
    assert periods == [(10, 200, 1), (1, 100, 2)] and traffic.busy_ns is None


def test_each_router_can_have_the_time_between_its_own_readings() -> None:
    (period,) = rows.tabulate_periods(READINGS, [0, 2], by_router=True).periods
    assert period.length_ns.tolist() == [200, 204, 207]


def test_a_series_has_the_routers_only_where_all_were_read() -> None:
    first, second = rows.make_series(READINGS[:2], complete=[1])
    assert first == (100, 10, 1000, None)
    assert second[:3] == (200, 13, 1300) and second.traffic[:3, 0].tolist() == [13] * 3


def test_places_without_a_counter_are_unknown() -> None:
    """r2 has no counter, and r1 is a switch."""
    counted = {ends: row for ends, row in GRAPH.places.items() if ends[0] != "r2"}
    traffic = rows.tabulate_periods(READINGS, [0, 2])
    (period,) = rows.renumber_places(traffic, GRAPH, counted, {"r1"}).periods
    by_place = dict(zip(GRAPH.places, period.traffic.tolist(), strict=True))
    assert by_place["r0", "r0"] == [10, 1000, 0, 0, 0, 0]
    assert by_place["r1", "r1"] == [10, 1000, 0, 0, -1, -1]
    assert by_place["r2", "r2"] == by_place["r0", "r2"] == by_place["r2", "r0"] == [-1] * 6


def test_snapshots_at_the_same_virtual_time_are_a_nanosecond_apart() -> None:
    traffic = rows.tabulate_total(make_load(0), make_load(4), busy_ns=0)
    assert sum_core(traffic) == [(0, 0), (1, 4)]


def test_a_point_of_the_series_has_only_the_core_by_default() -> None:
    assert rows.sum_load(5, make_load(3)) == (5, 3, 300, None)
