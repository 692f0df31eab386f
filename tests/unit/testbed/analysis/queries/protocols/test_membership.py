"""What nodes say of each other, held against what became of them."""

from __future__ import annotations

import math
from dataclasses import replace

import pandas as pd
import pytest

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from testbed.analysis import metrics
from testbed.analysis.queries.protocols import membership
from testbed.records.tables import RunTables
from tests import synthetic

pytestmark = pytest.mark.long


def measured(*said: tuple[float, int, str, int], back_s: float = math.inf) -> list[float]:
    row = metrics.per_run(synthetic.members(said, back_s=back_s)).iloc[0]
    names = ("seconds_to_conviction", "seconds_to_return", "false_convictions")
    return [pytest.approx(row[name], nan_ok=True) for name in names]


def test_a_death_is_known_when_the_last_of_the_others_says_so() -> None:
    said = [(when, host, FAILED, 3) for host, when in enumerate((3.0, 2.0, 5.5))]
    assert measured(*said) == [4.5, math.nan, 0]


def test_time_to_conviction_is_infinite_if_one_node_never_notices() -> None:
    assert measured((3.0, 0, FAILED, 3), (3.0, 1, FAILED, 3))[0] == math.inf


def test_suspecting_a_node_after_its_return_is_a_false_conviction() -> None:
    back = [(9.0 + host, host, JOINED, 3) for host in range(3)]
    late = (12.0, 1, FAILED, 3)
    said = [*((3.0, host, FAILED, 3) for host in range(3)), *back, late]
    assert measured(*said, back_s=8.0) == [2.0, 3.0, 1]


def test_a_conviction_before_the_death_or_of_another_is_false() -> None:
    assert measured((0.5, 0, FAILED, 3), (3.0, 0, FAILED, 1))[2] == 2


def test_a_goodbye_is_measured_as_a_departure_and_not_as_a_failure() -> None:
    left = [(1.5 + host, host, LEFT, 3) for host in range(3)]
    back = [(9.0, host, JOINED, 3) for host in range(3)]
    said = [*left, *back, (4.0, 1, FAILED, 3)]
    row = metrics.per_run(synthetic.members(said, back_s=8.0, how=("leave", "kill"))).iloc[0]
    assert row["seconds_to_goodbye"] == pytest.approx(2.5)
    assert row["seconds_to_return"] == pytest.approx(1.0)
    assert row["false_convictions"] == 1 and math.isnan(row["seconds_to_conviction"])


def test_membership_metrics_are_nan_without_membership_notes() -> None:
    assert measured() == [math.nan] * 3


@pytest.mark.parametrize(
    ("declared", "expected"),
    [
        ({"failure_detectors": ["mine"]}, [math.inf, 0]),
        ({"programs": {"mine": {"period_s": 1, "patterns": {"failed": "x"}}}}, [math.inf, 0]),
        ({"programs": {"mine": {"period_s": 1, "patterns": {"joined": "x"}}}}, [math.nan] * 2),
    ],
)
def test_a_detector_without_a_report_has_no_false_conviction(declared, expected) -> None:
    tables = synthetic.members([])
    tables = replace(tables, runs=tables.runs.assign(protocol="mine"))
    tables.manifest.update(declared)
    row = metrics.per_run(tables).iloc[0]
    found = [row["seconds_to_conviction"], row["false_convictions"]]
    assert found == pytest.approx(expected, nan_ok=True)


def test_one_report_in_any_run_shows_that_a_protocol_reports() -> None:
    tables = synthetic.members([(0.5, 0, FAILED, 1)])
    tables = replace(tables, runs=pd.concat([tables.runs, tables.runs.assign(run=2)]))
    assert membership.count_false_convictions(tables).tolist() == [1, 0]


def with_steps(said, *steps: tuple[float, str, int]) -> dict[str, float]:
    """The metrics of a run in which node 3 is dead from 1 s to 8 s, with further steps."""
    tables = synthetic.members(said, back_s=8.0)
    played = tables.manifest["timelines"][0]["played"]
    played += [{"do": do, "nodes": [node], "at_ns": at * 1e9} for at, do, node in steps]
    played.sort(key=lambda step: step["at_ns"])
    return metrics.per_run(tables).iloc[0].to_dict()


def test_nodes_that_are_dead_together_need_not_report_each_other() -> None:
    notes = ((4.0, FAILED), (9.0, JOINED))
    said = [(at, host, name, other) for at, name in notes for host in (0, 1) for other in (2, 3)]
    row = with_steps(said, (1, "kill", 2), (8, "restart", 2))
    assert (row["noticed"], row["seconds_to_conviction"], row["seconds_to_return"]) == (1, 3, 1)


def test_a_witness_counts_if_it_reported_before_it_went_away() -> None:
    said = [(2.0, 0, FAILED, 3), (2.0, 1, FAILED, 3), (4.0, 2, FAILED, 3)]
    assert with_steps(said, (5, "pause", 2), (6, "resume", 2))["seconds_to_conviction"] == 3
    assert with_steps(said, (3, "pause", 2), (3.5, "resume", 2))["seconds_to_conviction"] == 1


def test_the_report_of_a_second_death_is_not_one_of_the_first() -> None:
    said = [(10.0, host, FAILED, 3) for host in range(3)]
    assert with_steps(said, (9, "kill", 3), (11, "restart", 3))["noticed"] == 0.5


def test_a_node_that_was_convicted_before_its_death_needs_no_second_report() -> None:
    said = [(0.5, 0, FAILED, 3), (3.0, 1, FAILED, 3), (3.0, 2, FAILED, 3)]
    assert measured(*said) == [2.0, math.nan, 1]
    assert measured(*said, (0.7, 0, JOINED, 3))[0] == math.inf


def test_a_node_without_its_link_rightly_takes_others_for_dead() -> None:
    said = [(5.0, 2, FAILED, 0), (7.0, 2, FAILED, 1)]
    assert with_steps(said, (2, "down", 2), (6, "up", 2))["false_convictions"] == 1


def test_runs_that_the_tables_lack_are_left_out() -> None:
    tables = synthetic.members([(3.0, host, FAILED, 3) for host in range(3)])
    tables.manifest["timelines"][0]["runs"].append(2)
    assert metrics.per_run(tables)["seconds_to_conviction"].tolist() == [pytest.approx(2.0)]


def partitioned(*said: tuple[float, int, str, int]) -> RunTables:
    """Nodes 2 and 3 of four are cut off from the others after 1 s, until 8 s."""
    tables = synthetic.members(said)
    steps = [{"do": do, "nodes": [], "fault": 0, "at_ns": at * 10**9} for at, do in CUT]
    tables.manifest["timelines"][0] |= {"played": steps, "sides": {"0": [[2, 3]]}}
    return replace(tables, runs=tables.runs.assign(faulty=[[]], survivors=4))


def cut_off(*said: tuple[float, int, str, int]) -> dict[str, float]:
    return metrics.per_run(partitioned(*said)).iloc[0].to_dict()


CUT = ((1, "cut"), (8, "join"))
BOTH_WAYS = [(a, b) for a in range(4) for b in range(4) if (a < 2) != (b < 2)]


def test_a_partition_is_noticed_when_each_side_takes_the_other_for_dead() -> None:
    said = [(3.0 + host, host, FAILED, other) for host, other in BOTH_WAYS]
    back = [(8.5 + host, host, JOINED, other) for host, other in BOTH_WAYS]
    row = cut_off(*said, *back)
    assert row["noticed"] == 1 and row["false_convictions"] == 0
    # The later host of a side decides: host 1 after 3 s, host 3 after 5 s.
    assert row["seconds_to_conviction"] == pytest.approx((3 + 5) / 2)
    assert row["seconds_to_return"] == pytest.approx((1.5 + 3.5) / 2)


def test_partition_metrics_count_hosts_that_notice_late_or_never() -> None:
    said = [(3.0, host, FAILED, other) for host, other in BOTH_WAYS if host != 3]
    row = cut_off(*said, (2.0, 0, FAILED, 1), (9.0, 3, FAILED, 0))
    assert row["seconds_to_conviction"] == math.inf and row["noticed"] == 6 / 8
    # Host 0 can reach host 1 all the time, and host 3 can reach host 0 again.
    assert row["false_convictions"] == 2


def test_a_short_partition_that_nobody_notices_needs_no_return() -> None:
    row = cut_off((0.1, 0, JOINED, 1))
    assert math.isnan(row["seconds_to_return"]) and row["noticed"] == 0
    assert math.isnan(row["seconds_to_last_notice"])


def test_delivery_counts_the_nodes_that_the_source_could_reach() -> None:
    """Node 0 multicasts while nodes 2 and 3 are cut off, and only node 1 delivers."""
    tables = partitioned()
    during = {name: getattr(tables, name) for name in ("events", "deliveries")}
    during = {name: rows.assign(time_ns=rows["time_ns"] + 2e9) for name, rows in during.items()}
    during["deliveries"] = during["deliveries"][during["deliveries"]["host"] < 2]
    row = metrics.per_run(replace(tables, **during)).iloc[0]
    assert row["delivery_while_up"] == 1 and row["delivery_ratio"] == pytest.approx(1 / 3)


@pytest.mark.parametrize(("notes", "until_s"), [((FAILED, JOINED), 3), ((JOINED, FAILED), 10)])
def test_of_two_notes_in_one_instant_the_later_one_holds(notes, until_s) -> None:
    tables = synthetic.members([(3.0, 0, name, 1) for name in notes])
    tables.runs["stop_ns"] = tables.runs["start_ns"] + 10 * 10**9
    assert membership.list_beliefs(tables, 1) == [(0, 1, 3, until_s)]


def test_a_node_believes_another_dead_until_it_is_back_or_itself_dies() -> None:
    """Node 3 dies after 1 s, and is back after 8 s."""
    said = [(0.5, 3, FAILED, 1), (3.0, 0, FAILED, 3), (4.0, 0, FAILED, 3), (8.5, 0, JOINED, 3)]
    tables = synthetic.members([*said, (9.0, 1, FAILED, 2)], back_s=8.0)
    tables.runs["stop_ns"] = tables.runs["start_ns"] + 10 * 10**9
    believed = sorted(membership.list_beliefs(tables, 1))
    assert believed == [(0, 3, 3.0, 8.5), (1, 2, 9.0, 10.0), (3, 1, 0.5, 1.0)]
    assert sorted(membership.list_unreachable_intervals(tables, 1)) == [
        (host, 3, 1.0, 8.0) for host in range(3)
    ]


@pytest.mark.parametrize(("back_s", "running_s"), [(math.inf, 3 * 20), (8.0, 4 * 20 - 7)])
def test_the_rate_of_false_convictions_is_for_the_time_that_witnesses_run(
    back_s, running_s
) -> None:
    reports = [(3.5, 0, FAILED, 3), (3.0, 1, FAILED, 3), (4.0, 0, FAILED, 1)]
    tables = synthetic.members(reports, back_s=back_s)
    tables = replace(tables, runs=tables.runs.assign(start_ns=0, stop_ns=20 * 10**9))
    row = metrics.per_run(tables).iloc[0]
    assert row["false_conviction_rate"] == pytest.approx(3600 / running_s)
    assert (row["seconds_to_first_notice"], row["seconds_to_last_notice"]) == (2.0, 2.5)


def test_reports_that_name_no_host_are_no_proof_of_accuracy() -> None:
    assert measured((1.0, 0, "only_detects", 1))[2] == 0
    assert measured((1.0, 0, "only_detects", 1), (1.0, 0, "unknown_host", 1))[2] == math.nan


def test_without_reports_of_returns_a_new_conviction_counts() -> None:
    tables = synthetic.members([(0.5, 0, FAILED, 3), (3.0, 0, FAILED, 3)])
    tables = replace(tables, runs=tables.runs.assign(protocol="mine"))
    tables.manifest["programs"] = {"mine": {"period_s": 1, "patterns": {"failed": "x"}}}
    assert metrics.per_run(tables)["seconds_to_first_notice"].item() == 2
