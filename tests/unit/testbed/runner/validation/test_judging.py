"""A family of claims is judged look by look."""

from __future__ import annotations

import dataclasses
import math
from itertools import accumulate

import pytest

from testbed import claims
from testbed.runner.validation import judging, plans
from testbed.runner.validation.judging import Family
from tests import synthetic

pytestmark = pytest.mark.long


def test_later_looks_do_not_change_a_decided_verdict() -> None:
    plan = plans.make(["C11"], "quick", (), {})
    first, second, *_ = plan.levels("scaling")
    family = Family("scaling", ["C11"])
    more = synthetic.core_load()
    few = synthetic.core_load(rounds=100)
    few = dataclasses.replace(few, batches=few.batches[::10])  # ten rounds of each size
    assert family.look([few], plan, first) == []
    assert family.rerun == {"core_load": math.inf}
    assert family.look([few, more], plan, second) == [
        "C11 holds: uniform choice puts O(N) load on the core router (16 to 256 hosts)"
    ]
    assert not family.rerun
    rows = dict(family.rows)
    assert family.look([few], plan, second) == []
    assert family.rows == rows and not family.rerun


def test_the_achieved_loss_stands_beside_the_verdict(monkeypatch) -> None:
    claim = claims.load("C5").CLAIM
    found = [claim.finding("same reliability", p_support=0.0, runs=10, achieved_loss_ratio=0.4986)]
    monkeypatch.setattr(judging, "_evaluate_on_runs", lambda *_: found)
    family = Family(claim.family, ["C5"], sampled={"C5": ([], [])})
    (said,) = family.look([], plans.make(["C5"], "quick", (), {}), 0.04)
    assert said.startswith("C5 holds") and said.endswith(
        "(the kernel dropped 49.9% of the packets)"
    )


def test_an_open_part_of_a_model_gets_a_larger_sample() -> None:
    plan, claim = plans.make(["C4"], "quick", (), {}), claims.load("C4").CLAIM
    first, second, *_ = plan.levels(claim.family)
    vague = claim.finding("rounds: IPv4", p_support=0.5, runs=60)
    family = Family(claim.family, ["C4"], sampled={"C4": ([vague], [])})
    family.look([], plan, first)
    assert (family.rerun, family.resample) == ({}, {"C4"})
    family.look([], plan, second)
    assert [(row.runs, row.verdict) for row in family.rows.values()] == [(240, "verified (model)")]


@pytest.mark.parametrize("variant", ["quick", "default"])
def test_each_further_look_doubles_the_runs_within_one_error_rate(variant: str) -> None:
    plan = plans.make(["C12"], variant, (), {})
    levels = plan.levels("scaling")
    assert sum(levels) == pytest.approx(0.05)
    for name, setting in (("latency", "repeats"), ("core_load", "rounds")):
        added = [
            getattr(plan.steps_of([name], look)[0].experiment.cells[0].run, setting)
            for look in range(len(levels))
        ]
        assert [*accumulate(added)] == [times * added[0] for times in (1, 2, 4, 8)]


@pytest.mark.parametrize("setting", ["repeats=10", "run.rounds=20"])
def test_a_chosen_number_of_runs_is_doubled_only_once(setting: str) -> None:
    assert plans.make(["C12"], "quick", [setting], {}).levels("scaling") == pytest.approx(
        [0.04, 0.01]
    )


@pytest.mark.parametrize(
    ("part", "fields", "looks"),
    [
        ("form", {}, 4),
        ("form", {"no_support_reasons": ("log N does not fit",)}, 4),
        ("form", {"no_verdict_reasons": ("20% of 10 voided",), "voided": 2}, 2),
        ("check: targets", {"own": "mine"}, 2),
    ],
    ids=["too few runs", "a doubt", "void runs", "does not count"],
)
def test_only_a_part_that_chance_may_keep_open_gets_all_looks(
    part: str, fields: dict[str, object], looks: int
) -> None:
    plan, claim = plans.make(["C1"], "quick", (), {}), claims.load("C1").CLAIM
    found = dataclasses.replace(claim.finding(part, p_support=0.5, runs=10), **fields)
    family = Family(claim.family, ["C1"])
    for level in plan.levels(claim.family):
        family.decide([found], plan, level)
        if not family.rerun:
            break
    assert family.looks == looks


def test_a_check_gets_a_second_look_if_it_is_open_but_not_if_it_failed() -> None:
    plan, claim = plans.make(["C1"], "quick", (), {}), claims.load("C1").CLAIM
    for p_refute, wanted in ((1.0, {"latency": math.inf}), (0.0, {})):
        family = Family(claim.family, ["C1"])
        family.decide([claim.finding("check: time", p_refute=p_refute)] * 2, plan, 0.04)
        assert (family.rerun, len(family.rows)) == (wanted, 2)


def test_only_the_experiments_of_an_open_part_run_again() -> None:
    plan, claim = plans.make(["C7"], "quick", (), {}), claims.load("C7").CLAIM
    family = Family(claim.family, ["C7"])
    found = [claim.finding("loss alone", p_support=0.0), claim.finding("crashes: hosts")]
    family.decide(found, plan, 0.04)
    assert family.rerun == {"early_death": math.inf}


@pytest.mark.parametrize(
    ("claim", "protocol", "rounds", "sizes"),
    [("C11", "push", 1000, {16, 32}), ("C12", "topology_aware", 3000, {16, 32, 64, 128, 256})],
)
def test_a_users_load_gets_no_runs_at_large_sizes_that_are_precise_enough(
    claim: str, protocol: str, rounds: int, sizes: set[int]
) -> None:
    """A load of O(N) is least precise in small networks, which also cost least."""
    plan = plans.make([claim], "quick", (), {}, hosts=False)
    tables = [synthetic.core_load(rounds=rounds)]
    found = claims.on_runs(claim, tables, {protocol: protocol})
    family = Family("scaling", [claim])
    family.decide([each for each in found if each.part.endswith("form")], plan, 1e-4)
    [step] = plan.steps_of(["core_load"], 1, max_nodes=family.rerun)
    assert {cell.nodes for cell in step.experiment.cells} == sizes


@pytest.mark.parametrize("looks", [("fails", "passes"), ("passes", "fails")], ids=", then ".join)
def test_a_check_counts_at_whichever_look_it_fails(looks: tuple[str, str]) -> None:
    plan, claim = plans.make(["C1"], "quick", (), {}), claims.load("C1").CLAIM
    found = {
        "passes": [claim.finding(part, p_support=0.0) for part in ("form", "check: time")],
        "fails": [
            claim.finding("form", p_support=0.0, no_support_reasons=("check: time did not pass",)),
            claim.finding("check: time", p_refute=0.0),
        ],
    }
    family = Family(claim.family, ["C1"])
    for look, level in zip(looks, plan.levels(claim.family), strict=False):
        family.decide(found[look], plan, level)
        assert not family.rerun
    assert [row.verdict for row in family.rows.values()] == ["inconclusive"] * 2


def test_checks_that_are_the_only_evidence_share_the_error_rate_among_looks() -> None:
    claim = claims.load("twins").CLAIM
    found = [claim.finding(next(iter(claim.parts)), p_support=0.03)]
    rows = [claims.decide_claims(found, {claim.family: level})[0] for level in (0.04, 0.01)]
    assert [row.verdict for row in rows] == ["supported", "inconclusive"]


def test_a_part_keeps_one_row_if_a_second_look_adds_a_size() -> None:
    plan, claim = plans.make(["C11"], "quick", (), {}), claims.load("C11").CLAIM
    family = Family(claim.family, ["C11"])
    for sizes in ([16, 32], [16, 32, 64]):
        found = claim.finding("check: targets", conditions={"sizes": sizes}, p_support=0.0)
        family.decide([found], plan, 0.04)
    assert [row.part for row in family.rows.values()] == ["check: targets"]
