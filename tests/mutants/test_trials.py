"""The stored trials are complete, as data for the page of mutants. One is judged anew."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.mutants import trials

pytestmark = pytest.mark.long

MUTANTS = {mutant.key: mutant for mutant in trials.all_mutants()}
JUDGED = {key: found for key, found in trials.kept().items() if key in MUTANTS}


def test_every_mutant_was_judged() -> None:
    """`python -m tests.mutants.trials` judges those that are new or changed."""
    assert [each.says for key, each in MUTANTS.items() if key not in JUDGED] == []


def test_nothing_is_noticed_about_right_copies() -> None:
    right = {key for key, mutant in MUTANTS.items() if not mutant.says}
    assert not any(parts for key in right & JUDGED.keys() for parts in JUDGED[key].values())


def test_the_page_has_a_reason_for_each_mutant_that_is_not_noticed() -> None:
    unexplained = [
        (claim, MUTANTS[key].says)
        for key, claims in JUDGED.items()
        for claim, parts in claims.items()
        if MUTANTS[key].says and not parts and claim not in MUTANTS[key].outside
    ]
    assert unexplained == []


@pytest.mark.thorough
def test_the_recorded_verdict_on_a_mutant_is_reproducible(tmp_path: Path) -> None:
    right, wrong, *_ = trials.mutants("centralized")
    assert trials.judged(right, tmp_path) == {"C13": []}
    assert trials.judged(wrong, tmp_path) == JUDGED[wrong.key] != {"C13": []}
