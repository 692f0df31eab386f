"""A figure over all sizes does not hide a bad size."""

from __future__ import annotations

from typing import Any

import pytest

from testbed.analysis.claims import infection_curve
from testbed.analysis.stats.estimates import Estimate, Proportion
from testbed.analysis.theory._network_time import longest_wait
from testbed.analysis.verdicts import rules
from testbed.analysis.verdicts._each_size import RUNS_TO_SHOW_REACH, Reach
from testbed.analysis.verdicts.verdict import Verdict, decide
from testbed.experiment.cells import build_graph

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
    assert longest_wait(map(graph.groups, range(graph.nodes)), 2) == pytest.approx((wait, hosts[0]))
