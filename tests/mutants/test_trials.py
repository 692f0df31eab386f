"""Each wrong protocol is noticed by the claims about it, or there is a reason why not."""

from __future__ import annotations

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


def test_the_kept_result_can_be_had_again(tmp_path: Path) -> None:
    right, wrong, *_ = trials.mutants("centralized")
    assert trials.judged(right, tmp_path) == {"C13": []}
    assert trials.judged(wrong, tmp_path) == JUDGED[wrong.key] != {"C13": []}
