"""Claims that the engines judge: the registered verdict on a right sample, another on a wrong one.

Each wrong sample is a protocol, a network or an estimator that does something else than the claim
says: every part of every claim is shown to notice one.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable
from typing import Any

import pytest

from agents.parts.trees import Trees
from testbed import claims
from testbed.analysis.stats.estimates import Estimate
from testbed.claims.lecture import log_is_low, pull_second_half
from testbed.claims.rules.model_samples import ModelSampler
from testbed.simulator.oracles import reference, srm_star
from testbed.simulator.rounds.curves import InfectionCurves
from testbed.simulator.rounds.median import MedianOutcome
from testbed.simulator.rounds.rumor import RumorOutcome
from testbed.summary.verdicts import wording
from testbed.verdicts.verdict import NOT_RUN, SUPPORTED, VERIFIED, Verdict, decide

pytestmark = pytest.mark.long

MODELLED = [name for name in claims.names() if hasattr(claims.load(name), "model")]
Conditions = dict[str, Any]
Change = Callable[[Conditions], Conditions]


class Wrong(ModelSampler):
    """Draws from other conditions than a claim asks for: by engine, what becomes of them."""

    def __init__(self, **changes: Change) -> None:
        super().__init__(seed=5, factor=0.1)  # what is wrong is wrong by much
        self.changes = changes

    def changed(self, engine: str, asked: Conditions) -> Conditions:
        return self.changes[engine](asked) if engine in self.changes else asked

    def rounds(self, runs: int, *, keep_nodes: bool = False, **conditions: Any) -> InfectionCurves:
        changed = self.changed("rounds", conditions)
        return super().rounds(runs, keep_nodes=keep_nodes, **changed)

    def free(self, runs: int, **conditions: Any) -> reference.Sample:
        return super().free(runs, **self.changed("free", conditions))

    def rumor(self, runs: int, **conditions: Any) -> RumorOutcome:
        return super().rumor(runs, **self.changed("rumor", conditions))

    def median(self, runs: int, *, nodes: int) -> MedianOutcome:
        told = super().median(runs, nodes=nodes)
        if "median" not in self.changes:
            return told
        wrong = float(self.changes["median"]({"nodes": nodes})["transmissions"])
        noise = told.transmissions / told.transmissions.mean()
        return dataclasses.replace(told, transmissions=wrong * noise)

    def star(self, runs: int, **conditions: Any) -> srm_star.Requests:
        return super().star(runs, **self.changed("star", conditions))


def to(**values: Any) -> Change:
    """Other values, whatever was asked for."""
    return lambda asked: {**asked, **values}


def without(name: str) -> Change:
    return lambda asked: {key: value for key, value in asked.items() if key != name}


def times(name: str, factor: float) -> Change:
    """Another value where that condition was asked for at all."""
    return lambda asked: {**asked, name: asked[name] * factor} if name in asked else asked


def lost_again(chance: float) -> Change:
    """Datagrams are lost once more, with that chance."""

    def change(asked: Conditions) -> Conditions:
        kept = (1 - asked.get("loss_ratio", 0.0)) * (1 - chance)
        return {**asked, "loss_ratio": 1 - kept}

    return change


def more_targets(asked: Conditions) -> Conditions:
    return {**asked, "fan_out": asked.get("fan_out", 1) + 1}


def growing_timers(asked: Conditions) -> Conditions:
    return {**asked, "c2": asked["group"] ** 0.5 / 4}


def as_a_logarithm(asked: Conditions) -> Conditions:
    """Transmissions that grow as N log N, as without a rule."""
    return {"transmissions": asked["nodes"] * math.log(asked["nodes"])}


def impatient(asked: Conditions) -> Conditions:
    return {**asked, "k": 1}


MUTANTS: list[tuple[str, str, ModelSampler]] = [
    ("C1", "large groups", Wrong(rounds=lost_again(0.3))),
    ("C4", "rounds: IPv4", Wrong(rounds=lost_again(0.5))),
    ("C5", "form", Wrong(rounds=to(own_rounds=2))),
    ("C5", "half the fan-out", Wrong(rounds=times("loss_ratio", 1.5))),
    ("C5", "same reliability", Wrong(rounds=times("loss_ratio", 1.5))),
    ("C5", "mean time", Wrong(rounds=times("loss_ratio", 1.5))),
    ("C6", "reach", Wrong(rounds=to(own_rounds=2))),
    ("C6", "half the group", Wrong(rounds=without("crashed"))),
    ("C6", "same reliability", Wrong(rounds=without("crashed"))),
    ("C7", "loss alone", Wrong(rounds=to(own_rounds=1))),
    ("C7", "infect and die", Wrong(rounds=lost_again(0.2))),
    ("C7", "crashes", Wrong(rounds=times("crash_ratio", 2))),
    ("C7", "decay", Wrong(rounds=without("sources"))),
    ("C9", "recurrence", Wrong(rounds=more_targets)),
    ("C10", "form", Wrong(rounds=lost_again(0.3))),
    ("C10", "with loss", Wrong(rounds=to(legs=1))),
    ("C15", "requests: form", Wrong(star=growing_timers)),
    ("C15", "requests: constant", Wrong(star=to(suppression=False))),
    ("C16", "storm", Wrong(star=to(c2=2.0))),
    ("C16", "random delays", Wrong(star=times("c2", 2))),
    ("C16", "backoff", Wrong(star=without("backoff"))),
    ("C16", "suppression", Wrong(star=to(suppression=True))),
    ("C17", "form", Wrong(rumor=impatient)),
    ("C17", "cycles", Wrong(rumor=impatient)),
    ("C17", "traffic", Wrong(rumor=to(limit=1))),
    ("C17", "published", Wrong(rumor=to(feedback=False))),
    ("C19", "form", Wrong(rounds=to(protocol="push"))),
    ("C19", "transmissions", Wrong(median=as_a_logarithm)),
    ("C20", "100% receipt", Wrong(rounds=to(own_rounds=2))),
]


@pytest.fixture(scope="module")
def right() -> ModelSampler:
    return ModelSampler(seed=7)


def verdicts(name: str, engines: ModelSampler) -> dict[str, set[str]]:
    """The verdicts of each part, one for each set of conditions."""
    found: dict[str, set[str]] = {}
    for row in claims.judge([name], [], None, engines):
        found.setdefault(row.part, set()).add(row.verdict)
    return found


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", MODELLED)
def test_a_right_sample_gets_the_registered_verdict(name: str, right: ModelSampler) -> None:
    for row in claims.judge([name], [], None, right):
        if row.runs:  # the other parts are judged from runs on hosts
            assert row.verdict == (VERIFIED if row.expected == SUPPORTED else row.expected), row


@pytest.mark.thorough
@pytest.mark.parametrize(("claim", "part", "wrong"), MUTANTS, ids=lambda x: getattr(x, "id", None))
def test_a_wrong_sample_refutes_the_part(claim: str, part: str, wrong: ModelSampler) -> None:
    assert "refuted" in verdicts(claim, wrong)[part]


@pytest.mark.thorough
def test_every_part_meets_a_wrong_sample(right: ModelSampler) -> None:
    """But those that are refuted as it is; trees have tests of their own."""
    judged = claims.judge([name for name in MODELLED if name != "tree_shape"], [], None, right)
    parts = {(row.claim, row.part) for row in judged if row.runs and row.expected == SUPPORTED}
    assert parts == {(claim, part) for claim, part, _ in MUTANTS}


def test_arithmetic_is_a_note_and_bounds_stay_bounds(right: ModelSampler) -> None:
    (row,) = decide(log_is_low.model(right, {2**30: 40}), claims.registered(), claims.families())
    assert "within 25.00%" in row.notes[0] and row.parts == 1
    assert row.predicted == row.margin
    (row,) = (r for r in claims.judge(["C19"], [], None, right) if r.part == "transmissions")
    assert wording.format_number(Verdict.of_row(row.row()).predicted) == "at most 1"


@pytest.mark.parametrize("name", ["C5", "C6", "C17"])
def test_predictions_are_those_for_the_sizes_that_ran(name: str, right: ModelSampler) -> None:
    """The limits for large groups lie outside these intervals."""
    for row in claims.judge([name], [], None, right):
        if row.runs and row.part in ("form", "same reliability", "half the fan-out"):
            assert row.low < row.predicted < row.high, row


@pytest.mark.parametrize(("k", "part"), [(2, "depth"), (17, "load"), (3, "failure")])
def test_a_tree_that_ignores_its_k_is_refuted(
    k: int, part: str, right: ModelSampler, monkeypatch: pytest.MonkeyPatch
) -> None:
    true = Trees.__init__
    monkeypatch.setattr(Trees, "__init__", lambda self, view, kind, _: true(self, view, kind, k))
    assert verdicts("C14", right)[part] == {"refuted"}


def test_a_replacement_is_not_judged_by_the_model_of_another(right: ModelSampler) -> None:
    rows = claims.judge(["C4"], [], {"push": "mine"}, right)
    assert [(row.verdict, row.part) for row in rows] == [(NOT_RUN, "all")]
    assert "there is no model of mine" in rows[0].reasons[0]


def test_a_better_fit_of_log_n_leaves_the_second_half_of_pull_open(
    right: ModelSampler, monkeypatch: pytest.MonkeyPatch
) -> None:
    def sample(_engines: ModelSampler, _runs: int, nodes: int, *_: Any) -> Estimate:
        return Estimate(2 + 0.08 * math.log2(nodes), 0.01)  # the slope is within its margin

    monkeypatch.setattr(pull_second_half, "_sample_second_half", sample)
    form, _ = decide(pull_second_half.model(right), claims.registered(), claims.families())
    assert form.verdict == "inconclusive" and form.notes[0].startswith(
        "log N fits better than log log N"
    )
