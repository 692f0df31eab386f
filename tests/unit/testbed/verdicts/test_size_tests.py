"""A figure over all sizes does not hide a bad size."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

import pandas as pd
import pytest

from testbed.analysis.stats.estimates import Estimate, Interval, Proportion
from testbed.analysis.theory.network_time import find_longest_wait
from testbed.claims.lecture import infection_curve
from testbed.claims.rules import model_samples
from testbed.experiment.cells import build_graph
from testbed.verdicts import rules
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_tests import RUNS_TO_SHOW_REACH, Reach
from testbed.verdicts.verdict import Verdict, decide

CLAIM, PART = infection_curve.CLAIM, infection_curve.RISE
SMALL = {8: Proportion(200, 200), 16: Proportion(140, 140), 32: Proportion(90, 90)}


def judged(**fields: Any) -> Verdict:
    return decide([CLAIM.finding(PART, **fields)], {CLAIM.id: 1})[0]


@pytest.mark.parametrize(
    ("largest", "verdict", "shown_up_to"),
    [
        (Proportion(12, 12), "supported", 32),
        (Proportion(RUNS_TO_SHOW_REACH - 1, RUNS_TO_SHOW_REACH - 1), "supported", 32),
        (Proportion(RUNS_TO_SHOW_REACH, RUNS_TO_SHOW_REACH), "supported", 1024),
        (Proportion(398, 400), "supported", 1024),
        (Proportion(11, 12), "inconclusive", 32),
        (Proportion(0, 10), "refuted", 8),
    ],
)
def test_many_small_runs_do_not_vouch_for_a_large_group(
    largest: Proportion, verdict: str, shown_up_to: int
) -> None:
    row = judged(**Reach({**SMALL, 1024: largest}).report())
    assert (row.verdict, row.reach_shown_up_to) == (verdict, shown_up_to)
    assert (row.measured == largest.value) or verdict == "supported"


def test_sizes_that_all_miss_some_hosts_refute_it_together() -> None:
    shares = {2**power: Proportion(8, 10) for power in range(3, 11)}
    assert judged(**Reach(shares).report()).verdict == "refuted"


@pytest.mark.parametrize(("last", "verdict"), [(1.09, "supported"), (1.25, "refuted")])
def test_a_size_outside_the_margin_refutes_a_mean_within_it(last: float, verdict: str) -> None:
    each = {f"N={n}": Estimate(1.0, 0.02) for n in (64, 128, 256, 512)}
    each["N=1024"] = Estimate(last, 0.02)
    row = judged(measured=rules.pooled_ratio([*each.values()]), each_size=each, unit="ratio")
    assert row.verdict == verdict
    assert (row.unit == "ratio, at N=1024" and row.measured == last) == (verdict == "refuted")


@pytest.mark.parametrize(("hosts", "wait"), [((2, 95, 95), 97 / 8), ((64, 64, 64), 1 / 2)])
def test_a_small_subnet_waits_long_for_a_datagram(hosts: tuple[int, ...], wait: float) -> None:
    graph = build_graph("star", 192, 0.0, (("subnets", 3), ("hosts_per_subnet", hosts)))
    assert find_longest_wait(map(graph.groups, range(graph.nodes)), 2) == pytest.approx(
        (wait, hosts[0])
    )


def arm_with_times(times: dict[int, list[float]]) -> ComparableRuns:
    frames = [
        pd.DataFrame({"nodes": n, "rounds_to_all": t, "voided": False, "unhealthy": ""})
        for n, t in times.items()
    ]
    stated = {**model_samples.make_conditions(), "evidence": "simulated"}
    return ComparableRuns(stated.pop("protocol"), stated, pd.concat(frames, ignore_index=True))


@pytest.mark.parametrize(("missed", "verdict"), [(20, "refuted"), (1, "inconclusive")])
def test_runs_that_surely_miss_hosts_refute_a_ratio_of_times(missed: int, verdict: str) -> None:
    arm = arm_with_times({64: [4, 5] * 10, 128: [math.inf] * missed + [5] * (20 - missed)})
    ratios = {f"N={n}": rules.mean_time(arm, n).scaled(1 / 4.5) for n in arm.sizes}
    (row,) = decide([CLAIM.compared(PART, [arm], ratios, predicted=1.0, unit="")], {CLAIM.id: 1})
    assert row.verdict == verdict
    assert ("0 of 20 with 128 hosts" in row.reasons[0]) == (verdict == "refuted")


def test_the_reason_blames_no_exponent_that_keeps_its_bound() -> None:
    arm = arm_with_times({2**k: [k - 0.01, k + 0.01] * 5 for k in range(4, 9)})
    row = judged(**rules.assess_log_growth(arm).report(0.25), margin=Interval(-math.inf, 0.4))
    assert row.verdict == "inconclusive" and row.high < 0.4
    assert row.reasons[0].startswith("not shown to be 95% reliable: 50 of 50 runs")


def test_more_runs_are_no_remedy_for_a_time_of_zero() -> None:
    grown = rules.assess_log_growth(arm_with_times({2**k: [0.0] * 30 for k in range(4, 9)}))
    row = judged(**grown.report(0.25), length={"repeats": 30})
    assert row.remedy.endswith("give the links a delay") and not row.needs


def test_a_count_of_runs_that_reached_half_of_the_nodes_says_so() -> None:
    arm = arm_with_times({128: [math.inf] * 10})
    arm = replace(arm, rows=arm.rows.assign(rounds_to_half=math.inf))
    assert rules.assess_log_growth(arm, "rounds_to_half").refutation.endswith(
        "reached half of the nodes"
    )
