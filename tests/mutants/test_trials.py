"""Each wrong protocol is noticed by the claims about it, or there is a reason why not."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from tests.mutants import trials

MUTANTS = {mutant.key: mutant for mutant in trials.all_mutants()}
JUDGED = {key: found for key, found in trials.kept().items() if key in MUTANTS}


def test_every_mutant_was_judged() -> None:
    """`python -m tests.mutants.trials` judges those that are new or changed."""
    assert [each.says for key, each in MUTANTS.items() if key not in JUDGED] == []


def test_nothing_is_noticed_about_right_copies() -> None:
    right = {key for key, mutant in MUTANTS.items() if not mutant.says}
    assert not any(parts for key in right & JUDGED.keys() for parts in JUDGED[key].values())


@pytest.mark.parametrize("key", [key for key in JUDGED if MUTANTS[key].says])
def test_a_mutant_is_noticed_or_there_is_a_reason_why_not(key: str) -> None:
    mutant = MUTANTS[key]
    missed = {claim for claim, parts in JUDGED[key].items() if not parts}
    assert missed <= mutant.outside.keys(), f"{mutant.protocol}: {mutant.says}"


def test_the_kept_result_can_be_had_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    says = "a node draws its targets once, and keeps them"
    mutant = next(each for each in trials.mutants("push") if each.says == says)
    small = trials.Trial(("C11",), (trials.LOAD,))
    monkeypatch.setitem(trials.TRIALS, "push", small)
    assert trials.judged(mutant, tmp_path) == {"C11": JUDGED[mutant.key]["C11"]}
    right = replace(mutant, code=next(trials.mutants("push")).code, says="")
    assert trials.judged(right, tmp_path) == {"C11": []}
