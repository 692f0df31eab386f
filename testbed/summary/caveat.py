"""A sentence of an answer that knows which figures it is about.

The headline has all sentences. The screen has each once: as the footnote of the column that it is
about, or in its other place if the table has no such column. A plain `str` is about the runs as a
whole, such as late faults, and has a line of its own.
"""

from collections.abc import Iterable
from enum import Enum, auto
from typing import Self

GAPS, PARENTHESES, PARTIAL_COSTS, ROUND_LENGTH = "gaps", "parentheses", "partial", "round length"
"""Subjects that are no columns: the dashes of the cells that missed hosts, the factors that may be
chance, the costs with a star, and the length of a round in the caption."""
MISSING_LOADS = "missing loads"
"""The loads of programs that could not be measured."""


class Place(Enum):
    """Where the screen shows a caveat that is not a footnote."""

    LINE = auto()
    DETAILS = auto()
    HEADLINE = auto()
    """The screen says the same in other words."""


class Caveat(str):
    """A sentence with its subjects and its place. It compares and hashes as its text. Any string
    operation returns a plain `str`, which loses both."""

    about: tuple[str, ...]
    """Metrics, kinds of measure or other subjects. The first that a table has gets the footnote."""
    otherwise: Place
    """Where the sentence goes if the table has none of these subjects."""

    def __new__(cls, text: str, *about: str, otherwise: Place = Place.DETAILS) -> Self:
        caveat = super().__new__(cls, text)
        caveat.about, caveat.otherwise = about, otherwise
        return caveat


def as_caveat(text: str) -> Caveat:
    return text if isinstance(text, Caveat) else Caveat(text, otherwise=Place.LINE)


def select_by_place(texts: Iterable[str], *places: Place) -> list[str]:
    """Returns the distinct caveats that go to one of these `places` on the screen, such as the
    details, if they are not shown as footnotes."""
    return [*dict.fromkeys(text for text in texts if as_caveat(text).otherwise in places)]
