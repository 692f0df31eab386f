"""Tests of testbed.errors: what a misspelt name is answered with."""

from __future__ import annotations

import pytest

from agents.options import suggest_names
from testbed.errors import LabError, ShapingError, TestbedError, UsageError


@pytest.mark.parametrize(
    ("name", "known", "words"),
    [
        ("pusj", ["push", "pull"], "did you mean push? available: pull, push"),
        ("PUSH", ["push", "flood"], "did you mean push? available: flood, push"),
        ("zebra", ["push", "pull"], "available: pull, push"),
        ("", ["push"], "available: push"),
        ("push", [], "available: none"),
    ],
)
def test_similar_names_are_suggested(name: str, known: list[str], words: str) -> None:
    assert suggest_names(name, known) == words


def test_a_long_list_of_suggestions_is_cut_to_one_line() -> None:
    words = suggest_names("h1025", [f"h{number}" for number in range(1, 1025)])
    assert words.startswith("did you mean ")
    assert words.endswith(" and 1012 more")
    assert len(words) < 160


@pytest.mark.parametrize("error", [UsageError, LabError, ShapingError])
def test_every_error_is_caught_as_one_of_the_testbed(error: type[Exception]) -> None:
    assert issubclass(error, TestbedError)
