"""Defines a table entry, and the signs that mark a time which some runs did not reach."""

from collections.abc import Sequence
from typing import NamedTuple

MORE_THAN, NOT_YET = ">", "not yet"
"""The marks for a time that is unknown because runs ended before the event."""
AT_LEAST = ">="
"""The mark for a time that lacks the delay of ignored rates."""
_MEANINGS = {
    AT_LEAST: "marks a lower bound",
    MORE_THAN: "marks a lower bound: runs were stopped at that point",
    NOT_YET: "means that runs ended before it happened",
}


class TableEntry(NamedTuple):
    """The text of one mean, and what the notes below its table must know about it."""

    text: str
    has_interval: bool = False
    decimals: int = 0
    """Those of a mean with `±`. The other means of its column get as many."""
    sign: str = ""
    unfinished: tuple[int, int] | None = None
    """The counts of ">40 in 3/20"."""
    counts_finished_runs: bool = False
    """Whether the text is "59 of 60 runs"."""


def explain_signs(entries: Sequence[TableEntry]) -> list[tuple[str, str]]:
    """Returns each sign for an unfinished time in these entries, with its meaning."""
    used = {entry.sign for entry in entries}
    legend = [(sign, meaning) for sign, meaning in _MEANINGS.items() if sign in used]
    if counts := next((entry.unfinished for entry in entries if entry.unfinished), None):
        legend.append(("{}/{}".format(*counts), "stands for {} of {} runs".format(*counts)))
    if example := next((entry.text for entry in entries if entry.counts_finished_runs), ""):
        legend.append((example, "reached that point, and the others did not"))
    return legend
