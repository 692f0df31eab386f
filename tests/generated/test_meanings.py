"""Figures mean what a reader takes them for. `MEANING_SEEDS=1000:1200` tries other seeds."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.generated import meanings
from tests.tiers import short_if

pytestmark = pytest.mark.long

NUMBERS = range(*map(int, os.environ.get("MEANING_SEEDS", "0:28").split(":")))
SEEDS = [short_if(seed < 1, seed) for seed in NUMBERS]


@pytest.mark.parametrize("seed", SEEDS)
def test_our_own_choices_change_no_answer_in_silence(seed: int, tmp_path: Path) -> None:
    meanings.choice(seed, tmp_path)


@pytest.mark.parametrize("seed", SEEDS)
def test_costs_are_those_of_the_textbook(seed: int, tmp_path: Path) -> None:
    meanings.known_answer(seed, tmp_path)
