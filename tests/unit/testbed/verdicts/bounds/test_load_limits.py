"""A limit on a load allows for rare bursts up to a cap, unless the load is known to be steady."""

import math
from dataclasses import asdict

import numpy as np
import pytest

import testbed
from testbed.analysis.queries.load import between_groups
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment.expect import claim_parser
from testbed.summary.verdicts import wording
from testbed.verdicts.bounds import load_limits, means, samples, thresholds
from testbed.verdicts.verdict import ALPHA
from tests import synthetic

pytestmark = pytest.mark.long

LOAD, BUSIEST = "core_packets_per_round", "busiest_link_packets_per_round"
OWN_PUSH = "from agents.protocols import push\n\nclass Mine(push.Push):\n    pass\n"


def make_tables(claim, runs):
    [bound] = claim_parser.parse(claim)
    tables = synthetic.latency((4,), runs, protocols={"push": synthetic.push})
    tables.manifest["experiment"] = {"cells": [], "expect": [asdict(bound)]}
    return tables


@pytest.fixture
def judge(monkeypatch):
    def evaluate(claim, *places):
        monkeypatch.setattr(load_limits, "_collect_samples", lambda *_: np.array(places, float))
        monkeypatch.setattr(load_limits, "_name_place", lambda *_: "it")
        [verdict] = thresholds.evaluate(make_tables(claim, len(places[0])))
        return verdict

    return evaluate


@pytest.mark.parametrize(
    ("limit", "loads", "word", "cap"),
    [
        # By hand, the boldest bet starts at 1/2, grows by (10 - 4) / (30 - 10) per run, and must
        # reach 20. The other bets add about a tenth.
        ("<= 10", [4] * 14, "holds", 30),
        ("<= 10", [4] * 13, "open", 30),
        ("<= 0.01", [0.004] * 14, "holds", 0.03),
        # Against a run without packets, it doubles in each run.
        ("<= 2", [4] * 6, "refuted", 6),
        (">= 2", [4] * 6, "holds", 6),
        (">= 2", [4] * 4, "open", 6),
        ("<= 0", [0] * 6, "open", 1),
        ("<= 0", [0, 0.01], "refuted", 1),
    ],
)
def test_a_load_is_decided_only_if_no_burst_up_to_the_cap_could_reverse_it(
    judge, limit, loads, word, cap
):
    verdict = judge(f"{LOAD} {limit}", loads)
    assert (wording.word(verdict), verdict.details[0]["cap"]) == (word, pytest.approx(cap))


def test_every_link_must_be_below_a_limit_on_the_busiest(judge):
    even, bursty = [4] * 15, [0] * 13 + [29] * 2
    assert wording.word(judge(f"{BUSIEST} <= 10", even, even)) == "holds"
    verdict = judge(f"{BUSIEST} <= 10", bursty, even)
    assert (wording.word(verdict), verdict.measured) == ("open", 4)


def test_each_further_link_makes_a_limit_on_the_busiest_harder_to_refute(judge):
    assert wording.word(judge(f"{BUSIEST} <= 2", [4] * 6)) == "refuted"
    assert wording.word(judge(f"{BUSIEST} <= 2", [4] * 6, *[[1] * 6] * 3)) == "open"


def test_the_error_of_a_programs_idle_rate_shifts_all_samples(judge, monkeypatch):
    """The margin is 2.58 standard errors, so no number of runs can confirm a limit within it."""
    monkeypatch.setattr(between_groups, "add_idle_error", lambda *_: Estimate(0, 1))
    assert wording.word(judge(f"{LOAD} <= 10", [4] * 30)) == "holds"
    assert judge(f"{LOAD} <= 6.5", [4] * 30).p == 1


@pytest.mark.parametrize(
    "draw",
    [
        lambda rng, runs: rng.normal(4.5, 0.15, runs) + 10 * (rng.random(runs) < 0.05),
        lambda rng, runs: 4 + rng.gamma(0.3, 1 / 0.3, runs),
    ],
    ids=["bursts", "skew"],
)
def test_a_limit_at_the_true_load_rarely_holds(draw):
    claim, rng, experiments, held = f"{LOAD} < 5", np.random.default_rng(1), 500, 0
    [bound], [cell] = claim_parser.parse(claim), samples.list_cells(make_tables(claim, 2))
    for _ in range(experiments):
        loads = draw(rng, 400)
        extremes = means.find_extremes(bound, cell, loads)
        firsts = (loads[:runs] for runs in (25, 100, 400))
        held += any(means._test_limits(bound, x, x, extremes)[0].p <= ALPHA for x in firsts)
    assert held <= ALPHA * experiments + 2 * math.sqrt(ALPHA * (1 - ALPHA) * experiments)


def test_only_a_steady_load_is_decided_without_allowing_for_bursts(tmp_path):
    """Both protocols send 9.1 packets per round through the core, but only one is known to."""
    (path := tmp_path / "mine.py").write_text(OWN_PUSH)
    settings = {"nodes": 8, "repeats": 4, "rounds": 400, "plots": False, "progress": False}
    claims = [f"{LOAD} <= 12", f"{BUSIEST} <= 99", "mean core_peak_mbit_per_second <= 9"]
    result = testbed.simulate(
        "core_load", protocols=["push", path], expect=claims, results=tmp_path, seed=1, **settings
    )
    verdicts = [each for each in result.verdicts if each.claim == "expect"]
    assert len(verdicts) == 6
    for verdict in verdicts:
        if verdict.conditions["protocol"] == "push":
            assert wording.word(verdict) == "holds" and "cap" not in verdict.details[0]
        else:
            assert wording.word(verdict) == "open" and f"={verdict.needed_runs}" in verdict.remedy
