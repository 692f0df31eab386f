"""Claims on a percentile of all deliveries."""

import numpy as np
import pytest

import testbed
from testbed.analysis.stats import betting
from testbed.errors import Notice
from testbed.experiment.expect import claim_parser
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.summary.verdicts.bound_claims import name_verdict
from testbed.verdicts.verdict import BOUND

pytestmark = pytest.mark.long


def simulate(folder, **settings):
    settings = {"protocol": "push", "nodes": 8, "repeats": 12} | settings
    return testbed.simulate("latency", seed=1, plots=False, results=folder, **settings)


def judge(result, *claims: str) -> list[str]:
    return [name_verdict(each) for each in result.expect(claims).summary[0]["bounds"]]


@pytest.mark.parametrize("name", PERCENTILES)
def test_the_stated_runs_are_the_fewest_that_can_confirm_a_limit(name):
    fraction, runs = PERCENTILES[name]
    step = 10 if runs > 1000 else 1  # three significant digits
    enough, fewer = (betting.compute_p(np.zeros(n), 1 - fraction, 1) for n in (runs, runs - step))
    assert enough <= 0.05 < fewer


def test_too_few_runs_are_announced_and_can_only_refute(tmp_path):
    with pytest.warns(Notice, match="too few runs to confirm p99 at most 60 s.*360"):
        result = simulate(tmp_path, expect="p99 <= 60 s")
    (verdict,) = (each for each in result.verdicts if each.claim == BOUND)
    assert verdict.verdict == "inconclusive"
    assert verdict.measured == result.summary[0]["p99"]["mean"]
    claims = "p99 <= 100 ms", "p50 <= 60 s", "p50 > 0", "p50 >= 60 s"
    assert judge(result, *claims) == ["refuted", "holds", "holds", "refuted"]


@pytest.mark.thorough
def test_runs_are_announced_and_added_unless_the_user_set_them(tmp_path):
    with pytest.warns(Notice, match="confirming p95 at most 60 s takes at least 71 runs"):
        result = simulate(tmp_path, nodes=4, repeats=None, expect="p95 <= 60 s")
    (row,) = result.summary
    assert row["runs"] >= 71 and name_verdict(row["bounds"][0]) == "holds"


def test_a_delivery_at_the_limit_breaks_only_a_strict_claim(tmp_path):
    result = simulate(tmp_path, protocol="centralized", access_delay_ms=5)
    assert judge(result, "p50 <= 10 ms", "p50 < 10 ms") == ["holds", "refuted"]


def test_a_limit_in_the_gap_at_the_percentile_gets_advice_about_the_percentile(tmp_path):
    # Of two hosts, one has the multicast at once, so exactly half of the deliveries are later.
    result = simulate(tmp_path, protocol="centralized", nodes=2, access_delay_ms=5)
    (verdict,) = (each for each in result.expect("p50 <= 8 ms").verdicts if each.claim == BOUND)
    assert verdict.verdict == "inconclusive"
    assert "claim another limit or percentile" in str(verdict.reasons)
    assert "mean" not in str(verdict.reasons)


def test_a_tie_that_unknown_deliveries_cause_asks_for_longer_runs(tmp_path):
    result = simulate(tmp_path, nodes=2, fan_out=1, access_delay_ms=400, horizon_rounds=1)
    (verdict,) = (each for each in result.expect("p50 <= 60 s").verdicts if each.claim == BOUND)
    assert "ended too early" in str(verdict.reasons)


def test_a_missing_delivery_is_late_only_if_the_run_waited_long_enough(tmp_path):
    result = simulate(tmp_path, nodes=32, horizon_rounds=1)
    assert judge(result, "p95 <= 0.4 s", "p95 <= 60 s") == ["refuted", "open"]
    assert "ended too early" in str(
        [each.reasons for each in result.expect("p95 <= 60 s").verdicts]
    )
    died_out = simulate(tmp_path, nodes=32, retention="counter", k_counter=1, fan_out=1)
    assert judge(died_out, "p95 <= 60 s") == ["refuted"]


@pytest.mark.parametrize(
    "claim", ["mean p99 <= 1", "median p99 <= 1", "p99 <= 1 in 90% of the runs", "p99 = O(log N)"]
)
def test_a_percentile_has_no_statistic_over_runs(claim):
    with pytest.raises(testbed.UsageError, match="only a limit or a comparison"):
        claim_parser.parse(claim)
