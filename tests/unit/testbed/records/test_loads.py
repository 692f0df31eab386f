"""The tables `counters`, `routers` and `links`, from counts made by hand."""

import math
from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest

from testbed.experiment import Cell
from testbed.experiment.settings import RunSettings
from testbed.records import loads
from testbed.records.fidelity.packet_counts import Count
from testbed.records.loads import Measurement
from topologies import catalog

pytestmark = pytest.mark.long

DATA, CONTROL = 1, 2
TWO_SUBNETS = catalog.build("two_subnets", hosts=4)


def make_cell(topology: str = "two_subnets", nodes: int = 4, **parameters: object) -> Cell:
    parameters = catalog.fill(topology, parameters, only_used=True)
    options = {"retention": "forever"}
    return Cell(0, "push", "push", options, topology, parameters, nodes, 0.0, "free", RunSettings())


def test_a_router_has_all_that_it_forwards_and_a_link_what_is_forwarded_to_it() -> None:
    counts = [
        Count("r1", "s1", "s1", DATA, 1, 100),
        Count("r1", "s1", "up", DATA, 2, 200),
        Count("r1", "s1", "up", CONTROL, 4, 160),
        Count("r0", "r1", "r2", CONTROL, 3, 120),
    ]
    summed = loads.sum_traffic_counts(TWO_SUBNETS, counts, {DATA}, with_own=True)
    assert dict(zip(TWO_SUBNETS.places, summed.tolist(), strict=True)) == {
        ("r0", "r0"): [0, 0, 3, 120, 0, 0],
        ("r1", "r1"): [3, 300, 4, 160, 0, 0],
        ("r2", "r2"): [0] * 6,
        ("r0", "r1"): [0] * 6,
        ("r1", "r0"): [2, 200, 4, 160, 6, 360],
        ("r0", "r2"): [0, 0, 3, 120, 0, 0],
        ("r2", "r0"): [0] * 6,
    }
    assert summed.dtype == np.int64
    assert loads.sum_traffic_counts(TWO_SUBNETS, counts, {DATA}).tolist() == summed[:, :4].tolist()


def test_without_counts_every_place_has_zeros() -> None:
    assert loads.sum_traffic_counts(TWO_SUBNETS, [], {DATA}).tolist() == [[0] * 4] * 7


def test_multicasts_count_as_own_packets_of_a_link_but_not_as_returns_to_the_core() -> None:
    graph = catalog.build("leaf_spine")
    subnet = graph.subnets_of("leaf1")[0].name
    copied = {"multicast_packets": 3, "multicast_bytes": 300}
    counts = [Count("leaf1", side, "spine2", DATA, 5, 380, **copied) for side in ("spine1", subnet)]
    summed = loads.sum_traffic_counts(graph, counts, {DATA}, with_own=True)
    assert summed[graph.places["leaf1", "leaf1"]].tolist() == [10, 760, 0, 0, 2, 80]
    assert summed[graph.places["leaf1", "spine2"]].tolist() == [10, 760, 0, 0, 5, 380]


def test_a_counter_that_appears_later_starts_at_zero() -> None:
    old = Count("r0", "r1", "r2", DATA, 7, 700)
    changes = {"router": "r9"}, {"input": "r3"}, {"output": "r3"}, {"type": CONTROL}
    new = [replace(old, **change) for change in changes]
    rows = loads.make_counter_rows([(10, [old]), (20, [replace(old, packets=8), *new])], batch=3)
    assert rows[0] == {
        "batch": 3,
        "time_ns": 10,
        "router": "r0",
        "level": 0,
        "input": "r1",
        "output": "r2",
        "type": DATA,
        "packets": 7,
        "bytes": 700,
    }
    assert [(row["time_ns"], row["packets"], row["bytes"]) for row in rows[1:]] == [
        *[(10, 0, 0)] * 4,
        (20, 8, 700),
        *[(20, 7, 700)] * 4,
    ]


def test_only_messages_with_a_payload_are_data() -> None:
    assert loads.data_types(make_cell()) == {0x10}
    assert loads.data_types(replace(make_cell(), protocol_source="rmtp")) == {0x36, 0x37}


def measure(cell: Cell, columns: int = 4, batch: int = 0, part: int = 0, rounds=2.0) -> Measurement:
    """The amounts of the place p are 10p + 1, 10p + 2 and so on."""
    places = np.arange(len(cell.graph().places))
    return Measurement(cell, batch, part, rounds, 10 * places[:, None] + np.arange(1, columns + 1))


def test_each_router_and_direction_of_a_link_has_a_row() -> None:
    tables = loads.make_tables(
        [measure(make_cell(), 6, batch=7, part=3, rounds=np.array([2, 3, 4]))]
    )
    assert tables["routers"].iloc[1].to_dict() == {
        "batch": 7,
        "part": 3,
        "router": "r1",
        "label": "r1",
        "rounds": 3,
        "packets": 11 + 13,
        "bytes": 12 + 14,
        "data_packets": 11,
        "data_bytes": 12,
        "control_packets": 13,
        "control_bytes": 14,
    }
    assert tables["routers"]["data_packets"].dtype == float
    links = tables["links"]
    assert links[
        ["link", "label", "source", "target", "rounds", "packets"]
    ].to_numpy().tolist() == [
        ["r0-r1", "r0-r1", "r0", "r1", 2, 31 + 33],
        ["r0-r1", "r0-r1", "r1", "r0", 3, 41 + 43],
        ["r0-r2", "r0-r2", "r0", "r2", 2, 51 + 53],
        ["r0-r2", "r0-r2", "r2", "r0", 4, 61 + 63],
    ]
    assert "own_packets" not in links


def test_measurements_are_grouped_by_cell() -> None:
    first, second = make_cell(), replace(make_cell("star", subnets=3), index=1)
    measured = [measure(first), measure(second, batch=1), measure(first, part=1, rounds=5.0)]
    routers = loads.make_tables(measured)["routers"]
    assert routers[["batch", "part", "router", "rounds"]].to_numpy().tolist() == [
        *[[0, 0, name, 2] for name in ("r0", "r1", "r2")],
        *[[0, 1, name, 5] for name in ("r0", "r1", "r2")],
        *[[1, 0, name, 2] for name in ("r0", "r1", "r2", "r3")],
    ]
    assert [*routers.index] == [*range(10)]
    assert loads.make_tables([]) == {}


def test_the_packets_of_a_program_are_not_split_into_data_and_control() -> None:
    cell = replace(make_cell(), protocol_source="serf")
    core = loads.make_tables([measure(cell)])["routers"].iloc[0]
    assert core["packets"] == 1 + 3 and math.isnan(core["data_packets"])


def test_a_network_without_a_core_has_the_own_packets_of_its_links() -> None:
    graph = replace(TWO_SUBNETS, core_routers=())
    cell = SimpleNamespace(index=0, protocol_source="push", graph=lambda: graph)
    links = loads.make_tables([measure(cell, 6)])["links"]
    assert links[["own_packets", "own_bytes"]].to_numpy().tolist()[:2] == [[35, 36], [45, 46]]
    assert links["own_packets"].dtype == float
    assert "own_packets" not in loads.make_tables([measure(cell)])["links"]


def test_returns_to_the_core_are_missing_for_a_router_that_cannot_count_them() -> None:
    cell = make_cell("leaf_spine")
    measured = measure(cell, 6)
    measured.traffic[1:3, 4:] = [[0], [-1]]
    routers = loads.make_tables([measured])["routers"]
    returned = routers[["returned_packets", "returned_bytes"]][:4]
    np.testing.assert_equal(returned.to_numpy(), [[5, 6], [0, 0], [math.nan] * 2, [35, 36]])
    assert "returned_packets" not in loads.make_tables([measure(cell)])["routers"]


@pytest.mark.parametrize(
    ("periods", "given", "expected"),
    [
        (20, {}, [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20]),
        (3, {}, [0, 1, 2, 3]),
        (20, {"runs": 4}, [0, 6, 13, 20]),
        (20, {"runs": 10}, [0, 20]),
        (20, {"least": 7}, [0, 10, 20]),
        (5, {"least": 7}, [0, 5]),
    ],
)
def test_all_routers_are_read_ten_times_in_all_runs_together(periods, given, expected) -> None:
    assert loads.choose_reading_periods(periods, **given) == expected


@pytest.mark.parametrize(
    ("subnets", "nodes", "retention", "periods"),
    [
        (8, 8, "forever", [0, 1, 2, 3, 4]),
        (9, 80, "forever", [0, 2, 4]),
        (9, 81, "forever", [0, 1, 2, 3, 4]),
        (9, 80, "rounds", [0, 1, 2, 3, 4]),
    ],
)
def test_a_core_with_more_counters_than_hosts_is_read_less_often(
    subnets: int, nodes: int, retention: str, periods: list[int]
) -> None:
    """The core of a star has a counter for each pair of subnets."""
    cell = replace(make_cell("star", nodes, subnets=subnets), options={"retention": retention})
    assert [*loads.core_reading_periods(cell, [0, 2, 4])] == periods


def test_the_subnets_of_core_routers_add_counters() -> None:
    """Each of 8 routers has 2 neighbours and a subnet, so they have 8 * 3^2 = 72 counters."""
    cell = make_cell("ring", 8, subnets=8, core=",".join(f"r{number}" for number in range(8)))
    assert loads.core_reading_periods(cell, [0, 2, 4]) == [0, 2, 4]


def test_anti_entropy_never_falls_silent_so_its_core_is_read_less_often() -> None:
    cell = replace(make_cell("star", 9, subnets=9), protocol="bayou", options={})
    assert loads.core_reading_periods(cell, [0, 2, 4]) == [0, 2, 4]
