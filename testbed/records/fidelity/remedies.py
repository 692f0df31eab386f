"""Joins a health problem and its remedy into one reason, and separates them again.

A reason is stored as one text, in checkpoints and in `health.json`. The separator is therefore part
of the stored format, and only this module knows it.
"""

from typing import NamedTuple

_SEPARATOR = "; the remedy is "


class Problem(NamedTuple):
    description: str
    remedy: str
    """Empty if the reason has none."""

    def __str__(self) -> str:
        return f"{self.description}{_SEPARATOR}{self.remedy}" if self.remedy else self.description


def read_problem(reason: str) -> Problem:
    """Returns the problem that a stored reason was written from."""
    description, _, remedy = reason.partition(_SEPARATOR)
    return Problem(description, remedy)
