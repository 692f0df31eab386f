"""Claims on a percentile of all deliveries."""

import numpy as np
import pytest

import testbed
from testbed.analysis.queries import arrival_times, cell_conditions
from testbed.analysis.stats import betting
from testbed.analysis.stats.estimates import Interval
from testbed.errors import Notice
from testbed.experiment.expect import claim_parser
from testbed.experiment.expect.bound import Bound
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.summary.verdicts.bound_claims import name_verdict
from testbed.summary.verdicts.claim_text import format_threshold, word_claim
from testbed.verdicts.bounds import means, percentile_limits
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


@pytest.mark.parametrize(
    ("limit", "seconds"), [("10 rounds", 2.5), ("1 round", 0.25), ("1 + log2(N) rounds", 1.0)]
)
def test_a_limit_in_rounds_uses_the_round_length(tmp_path, limit, seconds):
    result = simulate(tmp_path, round_s=0.25, expect=[f"p50 <= {limit}", f"p50 <= {seconds} s"])
    in_rounds, in_seconds = result.summary[0]["bounds"]
    assert in_rounds["limit"] == seconds
    assert in_rounds["verdict"] == in_seconds["verdict"]
    assert format_threshold([in_rounds]).startswith(f"p50 <= {limit}, over all deliveries")
    assert word_claim([in_rounds]).startswith(f"p50 at most {limit}, over all deliveries")


def simulate_faults(folder, faults: str, **settings):
    path = folder / "faults.toml"
    path.write_text(f'faults = [{faults}]\n[grid]\nprotocol = "push"\n')
    return testbed.simulate(str(path), seed=1, plots=False, results=folder, **settings)


SPLIT = '{ kind = "partition", sets = ["s1"], at_s = 0 }'


def test_runs_with_few_deliveries_weigh_as_little_as_in_the_table(tmp_path):
    # On the small side, most messages go to hosts that are cut off, so these runs are slow.
    result = simulate_faults(tmp_path, SPLIT, hosts_per_subnet=[12, 4], repeats=40)
    latencies = arrival_times.tabulate_latencies(result.tables)
    is_late = latencies["seconds"] > 2.3
    assert is_late.groupby(latencies["run"]).mean().mean() > 1.2 * is_late.mean()
    for claim, expected in ("p95 <= 2.3 s", is_late.mean()), ("p95 >= 2.3 s", 1 - is_late.mean()):
        (verdict,) = (each for each in result.expect(claim).verdicts if each.claim == BOUND)
        assert verdict.notes[-1].startswith(f"{100 * expected:.3g}% of the deliveries")


@pytest.mark.parametrize(
    ("faults", "settings", "capacity"),
    [
        ("", {"dead_ratio": 0.25}, 12),
        ('{ kind = "partition", sets = [0.25, 0.25, 0.25], at_s = 0 }', {}, 4),
        # The only run starts on the small side.
        ('{ kind = "partition", sets = ["source"], at_s = 0 }', {"concurrent": 1}, 15),
        ('{ kind = "kill", nodes = 4, between_rounds = [0, 1] }', {"dead_ratio": 0.5}, 8),
        ("", {"kind": "stream", "messages": 3, "sources": "2", "dead_ratio": 0.25}, 72),
    ],
)
def test_capacity_omits_only_the_hosts_that_every_run_lacks(tmp_path, faults, settings, capacity):
    tables = simulate_faults(tmp_path, faults, nodes=16, repeats=1, **settings).tables
    (cell,) = cell_conditions.read_conditions(tables).values()
    assert percentile_limits._count_capacity(cell, tables.runs["run"], tables) == capacity


@pytest.mark.parametrize(
    ("allowed", "kinds_of_run"),
    [  # each kind has its probability, its deliveries, and how many of them violate the limit
        (0.05, [(0.95, 20, 0), (0.05, 20, 20)]),
        (0.05, [(0.8, 4, 0), (0.2, 84, 5)]),
        (0.05, [(0.2, 4, 4), (0.8, 19, 0)]),
        (0.5, [(0.9, 2, 0), (0.1, 18, 18)]),
        (0.95, [(0.2, 4, 0), (0.8, 19, 19)]),
    ],
)
def test_at_the_boundary_at_most_5_percent_of_the_verdicts_are_wrong(allowed, kinds_of_run):
    chance, due, late = np.array(kinds_of_run).T
    assert chance @ late / (chance @ due) == pytest.approx(allowed)
    scores = percentile_limits._score_runs(late, due, allowed, due.max())
    bound, p_values = Bound("p95", most=allowed), []
    for sample in np.random.default_rng(1).choice(scores, (500, 200), p=chance):
        p_values.append(
            [each.p for each in means._test_limits(bound, sample, sample, Interval(0, 1))]
        )
    holds, refuted = (np.array(p_values) <= 0.05).mean(axis=0)
    assert max(holds, refuted) <= 0.07  # two standard errors above 5%
