"""Figures mean what a reader takes them for. `MEANING_SEEDS=1000:1200` tries other seeds."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.generated import meanings
from tests.tiers import first_seeds

pytestmark = pytest.mark.long


def list_seeds(count: int) -> list[object]:
    """Seeds take the kinds of a check in turn, so the first ones have each kind."""
    if asked := os.environ.get("MEANING_SEEDS"):
        return [*range(*map(int, asked.split(":")))]
    return first_seeds(count, of=28)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", list_seeds(len(meanings.CHOICES)))
def test_our_own_choices_change_no_answer_in_silence(seed: int, tmp_path: Path) -> None:
    meanings.choice(seed, tmp_path)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("seed", list_seeds(8))
def test_costs_are_those_of_the_textbook(seed: int, tmp_path: Path) -> None:
    meanings.known_answer(seed, tmp_path)
