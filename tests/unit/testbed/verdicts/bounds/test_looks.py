"""A test of a fixed sample is repeated at five numbers of runs, and keeps its error rate."""

import math
from dataclasses import replace
from functools import cache

import numpy as np
import pytest

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval, Proportion
from testbed.evaluation.expect import comparison_claims
from testbed.experiment import load
from testbed.experiment.expect import claim_parser
from testbed.experiment.expect.bound import LOOKS, Bound, to_fields
from testbed.summary.verdicts import wording
from testbed.verdicts.bounds import load_limits, looks, means, samples, thresholds
from testbed.verdicts.verdict import ALPHA
from tests import synthetic
from tests.generated import known_ratios

pytestmark = pytest.mark.filterwarnings("ignore::testbed.errors.Notice")

THRESHOLD = "rounds_to_all <= 9"
EXPERIMENTS = 500
MOST_HELD = ALPHA * EXPERIMENTS + 2 * math.sqrt(ALPHA * (1 - ALPHA) * EXPERIMENTS)
"""5% of the experiments, and two standard errors."""


def load_cell(*claims, **arguments):
    arguments = {"protocols": ["push"], "settings": ["nodes=16"], **arguments}
    return load("latency", expect=claims, **arguments).cells[0]


@cache
def make_runs(count):
    return synthetic.latency((4,), count, protocols={"push": synthetic.push})


def make_tables(claim, values):
    """Returns a result whose default runs were planned for the claim, and whose others were
    added."""
    [bound], cell = claim_parser.parse(claim), load_cell(claim)
    stored = {
        "index": 0,
        "protocol": "push",
        "parameters": {},
        "run": {"repeats": len(values), "rounds": 0},
    }
    plan = {"cell": 0, "runs": cell.run.repeats, "run": {"repeats": cell.run.repeats, "rounds": 0}}
    cells = [stored | {"first_looks": cell.first_looks}]
    tables = make_runs(len(values))
    return replace(
        tables,
        runs=tables.runs.assign(**{bound.metric: values}),
        manifest={
            "experiment": {"cells": cells, "expect": [to_fields(bound)]},
            "planned_runs": [plan],
        },
    )


@cache
def list_looks(claim):
    [bound] = claim_parser.parse(claim)
    tables = make_tables(claim, [1.0] * 100)
    many_runs = tables.runs.sample(5000, replace=True, random_state=0)
    return looks.list_looks(replace(tables, runs=many_runs), 0, bound)


@pytest.mark.parametrize(
    ("claim", "runs"),
    [
        (THRESHOLD, [90, 180, 360, 720, 1440]),  # 0.95^90 = 0.0099
        ("median rounds_to_all <= 9", [50, 100, 200, 400, 800]),
        ("core_packets_per_round <= 9", [50, 100, 200, 400, 800]),
        (f"{THRESHOLD} in 99% of the runs", [100, 459, 918, 1836, 3672]),
    ],
)
def test_the_looks_double_the_default_runs_or_the_fewest_that_can_confirm(claim, runs):
    assert [look.runs for look in list_looks(claim)] == runs
    assert sum(look.alpha for look in list_looks(claim)) == pytest.approx(ALPHA)


def test_the_first_look_does_not_depend_on_other_claims():
    cell = load_cell("core_packets_per_round <= 9", THRESHOLD)
    assert cell.run.repeats == 90 and [runs for _, runs in cell.first_looks] == [50, 90]


def test_the_planned_runs_cover_a_threshold_beside_a_comparison_of_percentiles():
    cell = load_cell("p95 <= 2 * pull", THRESHOLD, protocols=["push", "pull"])
    assert cell.run.repeats == 90  # the comparison needs 71


def test_there_is_one_look_if_the_user_chose_the_runs():
    assert not load_cell(THRESHOLD, repeats=200).first_looks
    assert (
        not load("core_load", expect=[THRESHOLD], settings=["nodes=8", "rounds=9"])
        .cells[0]
        .first_looks
    )


@pytest.mark.long
@pytest.mark.parametrize(
    ("violations", "recorded", "word", "runs", "next_runs"),
    [
        ([], 90, "holds", 90, None),
        ([0], 90, "open", 90, 180),
        # One test at 5% would confirm 3 violations in 180 runs, with p = 0.019.
        ([0, 1, 2], 200, "open", 180, 360),
        ([0, 1], 200, "holds", 180, None),
        (range(90, 200), 200, "holds", 90, None),
        (range(11), 200, "refuted", 90, None),
    ],
)
def test_the_first_look_that_decides_stands(violations, recorded, word, runs, next_runs):
    values = np.full(recorded, 5.0)
    values[[*violations]] = 10
    [verdict] = thresholds.evaluate(make_tables(THRESHOLD, values))
    assert (wording.word(verdict), verdict.runs) == (word, runs)
    assert verdict.details[0].get("next_runs") == next_runs
    assert (f"the test uses the first {runs} of 200 runs" in verdict.notes) == (recorded == 200)
    assert word != "open" or verdict.details[0]["change"]["settings"]["repeats"] > recorded


@pytest.mark.thorough
def test_a_verdict_that_is_open_after_the_last_look_says_so():
    [verdict] = thresholds.evaluate(make_tables("median rounds_to_all <= 9", [5.0, 10.0] * 400))
    assert (wording.word(verdict), verdict.runs) == ("open", 800)
    assert "no more runs are added after 5 tests" in verdict.notes
    assert "next_runs" not in verdict.details[0]


def count_held(claim, draw, compute_p):
    """Counts the experiments in which any look supports a claim. Each has runs for all looks, as
    if another claim had added them."""
    rng, held = np.random.default_rng(1), 0
    for _ in range(EXPERIMENTS):
        values = draw(rng, list_looks(claim)[-1].runs)
        held += any(compute_p(values[: look.runs]) <= look.alpha for look in list_looks(claim))
    return held


@pytest.mark.parametrize("percent", [50, 95, 99])
def test_a_threshold_at_its_boundary_rarely_holds(percent):
    held = count_held(
        f"{THRESHOLD} in {percent}% of the runs",
        lambda rng, runs: rng.random(runs) < percent / 100,
        lambda met: Proportion(int(met.sum()), len(met)).p_above(percent / 100),
    )
    assert held <= MOST_HELD


@pytest.mark.parametrize(
    "draw",
    [
        lambda rng, runs: rng.poisson(4, runs),
        lambda rng, runs: rng.lognormal(math.log(4) - 0.5, 1, runs),
    ],
    ids=["Poisson", "lognormal"],
)
def test_a_steady_load_at_its_boundary_rarely_holds(draw):
    def compute_p(loads):
        mean = load_limits._allow_for_skewness(estimates.mean(loads), loads, ALPHA / LOOKS)
        return load_limits._compute_p_values(Bound("core_packets_per_round", most=4), mean, 1)[0]

    assert count_held("core_packets_per_round <= 4", draw, compute_p) <= MOST_HELD


@pytest.mark.parametrize(("alpha", "holds"), [(ALPHA, True), (ALPHA / LOOKS, False)])
def test_only_a_load_with_several_looks_allows_for_skewness(alpha, holds, monkeypatch):
    loads = [1.0] * 45 + [11.0] * 5  # Student's test has p = 0.003
    monkeypatch.setattr(load_limits, "_collect_samples", lambda *_: np.array([loads]))
    monkeypatch.setattr(means, "has_steady_load", lambda _: True)
    claim = "core_packets_per_round <= 3.25"
    [bound], tables = claim_parser.parse(claim), make_tables(claim, loads)
    [cell] = samples.list_cells(tables)
    finding, _ = load_limits.evaluate_load(bound, cell, tables, alpha)
    assert (finding.p_support <= alpha) == holds


@pytest.mark.long
def test_a_mean_at_its_boundary_rarely_holds():
    bound, rng, held = Bound("rounds_to_all", most=5, mean=True), np.random.default_rng(1), 0
    for _ in range(EXPERIMENTS):
        values = rng.choice([4.3, 39.3], 800, p=[0.98, 0.02])
        firsts = (values[:runs] for runs in (50, 200, 800))
        held += any(means._test_limits(bound, x, x, Interval(0, 40))[0].p <= ALPHA for x in firsts)
    assert held <= MOST_HELD


def compare_at_looks(factor, own, baseline):
    """Returns the verdict on two samples of 800 runs."""
    bound, rows = Bound("traffic", most=factor, baseline="base"), []
    schedule = list_looks("traffic <= 1 * pull")
    for protocol, values in ("own", own), ("base", baseline):
        first_runs = {}
        for look in schedule:
            row = known_ratios.make_row(bound, protocol, values[: look.runs])
            changed = {name: row[name] for name in ("runs", "traffic")}
            first_runs[str(look.runs)] = {"changed": changed, "missing": []}
        fields = [[*look._replace(omitted_runs=800 - look.runs)] for look in schedule]
        row |= {"first_runs": first_runs, "looks": {"": [[50, 750]], str(bound): fields}}
        rows.append(row)
    [verdict] = comparison_claims.evaluate_comparisons(rows)
    return verdict


@pytest.mark.long
@pytest.mark.parametrize(
    ("mean", "word", "runs"), [(4.0, "holds", 50), (4.55, "holds", 100), (6.0, "refuted", 50)]
)
def test_a_comparison_is_decided_at_the_same_look_of_both_sides(mean, word, runs):
    # With 50 runs, 4.55 against 5 has p = 0.014, and with 100 runs p = 0.0009.
    noise = np.array([-1.0, 1.0] * 400)
    verdict = compare_at_looks(1, mean + noise, 5 + noise)
    assert (wording.word(verdict), verdict.runs) == (word, 2 * runs)


@pytest.mark.thorough
def test_a_comparison_at_its_boundary_rarely_holds():
    rng, words = np.random.default_rng(1), []
    for _ in range(EXPERIMENTS):
        verdict = compare_at_looks(0.8, rng.gamma(4, 0.8, 800), rng.gamma(4, 1, 800))
        words.append(wording.word(verdict))
    assert max(words.count("holds"), words.count("refuted")) <= MOST_HELD
