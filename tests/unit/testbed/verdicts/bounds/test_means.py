"""A limit on a mean allows for rare runs up to a cap, and says how many runs it needs."""

import math
from dataclasses import asdict

import pytest

import testbed
from testbed.evaluation.rows import cell_summary
from testbed.experiment.expect import claim_parser
from testbed.reports.terminal import threshold_lines
from testbed.summary.verdicts import bound_claims, wording
from testbed.verdicts.bounds import thresholds
from tests import synthetic

pytestmark = pytest.mark.long

QUIET = {"seed": 1, "plots": False, "progress": False}


def make_tables(claim, values):
    [bound] = claim_parser.parse(claim)
    tables = synthetic.latency((4,), len(values), protocols={"push": synthetic.push})
    tables.runs[bound.metric] = values
    tables.manifest["experiment"] = {"cells": [], "expect": [asdict(bound)]}
    return tables


def judge(claim, values):
    [verdict] = thresholds.evaluate(make_tables(claim, values))
    return verdict


@pytest.mark.parametrize(
    ("claim", "values", "word"),
    [
        # By hand, the boldest bet starts at 1/2, and grows by about 5/30 per run to 20.
        ("mean rounds_to_all <= 10", [4.0, 6.0] * 12, "holds"),
        ("mean rounds_to_all <= 10", [4.0, 6.0] * 10, "open"),
        ("mean rounds_to_all <= 10", [5.0] * 30 + [40.0], "open"),
        ("mean rounds_to_all <= 2", [4.0, 6.0] * 3, "refuted"),
        ("mean rounds_to_all > 2", [4.0, 6.0] * 3, "holds"),
        ("mean rounds_to_all > 10", [4.0, 6.0] * 12, "refuted"),
        ("mean coverage >= 70%", [1.0] * 11, "holds"),
        ("mean coverage >= 70%", [1.0] * 10, "open"),
        ("mean coverage <= 100%", [1.0] * 2, "holds"),
        ("mean coverage < 100%", [1.0, 0.5], "holds"),
        ("mean coverage > 100%", [1.0] * 2, "refuted"),
        ("mean hosts_missed <= 0", [0.0] * 9 + [1.0], "refuted"),
        ("mean residue = 0", [0.0] * 9 + [0.25], "refuted"),
    ],
)
def test_a_mean_is_decided_only_if_no_rare_run_could_reverse_it(claim, values, word):
    verdict = judge(claim, values)
    assert wording.word(verdict) == word
    assert bool(verdict.needed_runs) == (word == "open")


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("claim", "cap"),
    [
        ("mean rounds_to_all <= 5", 40),
        ("mean rounds_to_all <= 30", 60),
        ("mean coverage >= 50%", 1),
        ("mean hosts_missed <= 1", 4),
        ("mean traffic <= 5", 100),
        ("mean false_convictions <= 0.01", 1),
    ],
)
def test_a_verdict_records_its_cap(claim, cap):
    assert judge(claim, [1.0] * 3).details[0]["cap"] == cap


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("claim", "values", "word", "goal"),
    [
        ("mean rounds_to_all <= 8", [4.0, 6.0], "holds", "exclude a rare slow run"),
        ("mean rounds_to_all <= 4.5", [4.0, 6.0], "refuted", "refute the claim"),
        ("mean coverage >= 95%", [1.0], "holds", "exclude a rare run with a much lower value"),
    ],
)
def test_the_advised_runs_decide_an_open_claim(claim, values, word, goal):
    verdict = judge(claim, (values * 10)[:10])
    needed = verdict.needed_runs
    assert verdict.reasons[-1] == f"10 runs cannot {goal}"
    assert verdict.details[0]["change"]["settings"] == {"repeats": needed}
    assert any('"median ' in note for note in verdict.notes) == (word == "holds")
    assert wording.word(judge(claim, (values * needed)[:needed])) == word


@pytest.mark.parametrize(
    ("claim", "values", "reason"),
    [
        ("mean residue = 0", [0.0] * 6, "a mean at its limit"),
        ("mean traffic <= 5", [5.0] * 6, "a mean at its limit"),
        ("mean traffic <= 5", [4.0, 6.0] * 3, "claim a looser limit"),
        ("mean traffic <= 9", [4.0, math.inf] * 3, "ended too early"),
    ],
)
def test_no_runs_are_advised_if_none_would_decide(claim, values, reason):
    verdict = judge(claim, values)
    assert reason in " ".join(verdict.reasons) and not verdict.needed_runs


def test_only_the_detailed_lines_state_the_cap():
    tables = make_tables("mean rounds_to_all <= 10", [4.0, 6.0] * 12)
    rows = cell_summary.summarize_cells(tables)
    [summary] = bound_claims.summarize_bounds(rows, thresholds.evaluate(tables, rows))
    texts = [threshold_lines.make_lines(summary, lines)[0].text for lines in (8, None)]
    assert texts == ["5.0±0.4", "5.0±0.4; tested with a cap of 40 per run"]


@pytest.mark.thorough
@pytest.mark.parametrize(("horizon_rounds", "cap_s"), [(20, 20), (100, 50)])
def test_the_cap_of_a_time_is_the_time_limit_but_at_least_40_rounds(
    horizon_rounds, cap_s, tmp_path
):
    settings = {"protocols": "push", "nodes": 8, "repeats": 3, "horizon_rounds": horizon_rounds}
    claims = ["mean seconds_to_all <= 3", "core_packets_per_multicast <= 30"]
    claims.append("core_packets_per_round <= 30")
    result = testbed.simulate("latency", **settings, expect=claims, results=tmp_path, **QUIET)
    caps = [each.get("cap") for each in result.summary[0]["bounds"]]
    assert caps == [cap_s, 600, 90]
