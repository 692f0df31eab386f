"""Gives each caveat of a table one mark and one footnote.

Signs in the entries, such as `-` and `>`, have fixed meanings. Any other caveat marks the heads of
the columns that it is about. Caveats on the same columns share a mark.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import count
from typing import NamedTuple

from testbed.reports.terminal.table_layout import Heading
from testbed.summary.notes import (
    Note,
)

INDENT = len("( ) ")
"""The width of the marks below a table, and the indent of each wrapped line there."""
MARKS = ("†", "‡", "§", "¶")
"""In the printers' order. The star is for partial costs."""


class Annotated(NamedTuple):
    headings: list[Heading]
    footnotes: list[str]
    unplaced: list[Note]
    """The caveats that are about no column or sign of the table."""


def add_footnotes(
    headings: Sequence[Heading],
    legend: Iterable[tuple[str, str]],
    caveats: Iterable[Note],
    signs: Mapping[str, str],
) -> Annotated:
    """Adds footnote marks to the headings, and returns them with the footnotes and the caveats that
    got no mark. `legend` has the signs in the entries with their meanings. `signs` has the sign of
    each subject of `caveats` that is no column."""
    by_mark: defaultdict[str, list[str]] = defaultdict(list)
    for sign, meaning in legend:
        by_mark[sign].append(meaning)
    places: defaultdict[str, set[int]] = defaultdict(set)
    unplaced: list[Note] = []
    for caveat in caveats:
        text = caveat.short or caveat.text
        for subject in caveat.about:
            if signs.get(subject) in by_mark:
                by_mark[signs[subject]].append(text)
                break
            if indices := {at for at, each in enumerate(headings) if subject in each.subjects}:
                places[text] |= indices
                break
        else:
            unplaced.append(replace(caveat, text=text))
    for at, heading in enumerate(headings):
        for column in heading.columns:
            for text in filter(None, (column.footnote, column.note)):
                places[text].add(at)
    marked = [*headings]
    starred = tuple(at for at, each in enumerate(headings) if each.columns[0].head_mark)
    free = (mark * times for times in count(1) for mark in MARKS)
    for own in sorted({tuple(sorted(indices)) for indices in places.values()}):
        texts = [text for text, indices in places.items() if indices == {*own}]
        if own == starred:
            by_mark[headings[own[0]].columns[0].head_mark] += texts
            continue
        mark = next(free)
        by_mark[mark] = texts
        for at in own:
            marked[at] = replace(marked[at], title=marked[at].title + mark)
    footnotes = [
        f"{mark} ".ljust(INDENT) + f";\n{' ' * INDENT}".join(dict.fromkeys(texts))
        for mark, texts in by_mark.items()
    ]
    return Annotated(marked, footnotes, unplaced)
