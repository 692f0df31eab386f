"""A note is a sentence about a result, with its subjects and its place on the screen.

JSON and the *headline*, which is the whole result in prose, have the full text of a note. The
terminal output shows it once: as the footnote of the column that it is about, or at its `place` if
the table has no such column.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto

from testbed.spelling import capitalize

# These are the subjects of notes that are not about a column.
MISSING_VALUES = "gaps"
"""The dashes that replace missing values in the rows whose runs missed hosts."""
INSIGNIFICANT_RATIOS = "parentheses"
"""The ratios that are shown in parentheses, because the difference is not significant."""
PARTIAL_COSTS = "partial"
"""The costs that are marked with an asterisk, because the protocol was still sending when the
measurement ended."""
ROUND_LENGTH = "round length"
"""The length of a round, which the caption states."""
MISSING_LOADS = "missing loads"
"""The loads of external programs that could not be measured."""


class Place(Enum):
    """Where the screen shows a note that does not become a footnote."""

    LINE = auto()
    """In a line of its own."""
    DETAILS = auto()
    """Only with `--details`."""
    HEADLINE = auto()
    """Only in the headline, because the terminal output already gives the same information."""


@dataclass(frozen=True)
class Note:
    text: str
    """The full text. A sentence gets its capital letter and full stop when it is displayed."""
    place: Place = Place.LINE
    about: tuple[str, ...] = ()
    """The subjects of the note: metric names, kinds of column such as the load, or the constants
    above. The footnote is attached to the first subject that appears in the table."""
    short: str = ""
    """A shorter wording that replaces `text` below a table."""


def make_detail(text: str, *about: str) -> Note:
    """Returns a note that is a footnote if the table has one of the subjects that it is `about`,
    and is otherwise shown only with `--details`."""
    return Note(text, Place.DETAILS, about)


def list_texts(notes: Iterable[Note]) -> list[str]:
    return [note.text for note in notes]


def list_screen_texts(notes: Iterable[Note]) -> list[str]:
    """Returns what the screen prints without `--details`: the short wording of each note that has
    one, and the text of the others if they have a line of their own."""
    return [note.short or note.text for note in notes if note.short or note.place is Place.LINE]


def select_texts(notes: Iterable[Note], *places: Place) -> list[str]:
    """Returns the distinct texts of the notes that go to one of these places."""
    return [*dict.fromkeys(note.text for note in notes if note.place in places)]


def make_sentences(texts: Iterable[str]) -> list[str]:
    """Returns the texts that are not empty, each with a capital letter and a full stop."""
    return [f"{capitalize(text)}." for text in texts if text]
