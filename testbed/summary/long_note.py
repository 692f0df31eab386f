"""A note that the terminal shortens, unless the user asks for `--details`."""

from collections.abc import Iterable
from typing import Self


class LongNote(str):
    """Its text is the whole note, which the JSON document and `Result.notes` have."""

    short: str
    """What the terminal prints in its place; "" for nothing."""

    def __new__(cls, text: str, short: str = "") -> Self:
        note = super().__new__(cls, text)
        note.short = short
        return note


def shorten_notes(notes: Iterable[str]) -> list[str]:
    """Replaces each long note by its short form, and drops it if it has none."""
    return [*filter(None, (each.short if isinstance(each, LongNote) else each for each in notes))]
