"""Lays out the effects of an answer, for the terminal and for pages."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import chain, groupby, zip_longest
from typing import Any

from testbed.analysis.summaries._answer import Answer, capitalize
from testbed.analysis.summaries._effects import Line, Table
from testbed.reports.terminal import Terminal

_GAP = "  "
_LONGEST_NAME = 18
"""A longer name has a line of its own, so that the figures keep their room."""

Entry = tuple[str, str]
"""The means, and the change."""


@dataclass(frozen=True)
class Texts:
    """A table of effects for a page. Each ratio has its interval."""

    heads: Sequence[str]
    groups: Sequence[tuple[str, Sequence[Sequence[str]]]]
    """Each heading with its lines: a name, and then the entries."""


def for_page(answer: Answer, *, in_full: bool = False) -> list[Texts]:
    """The main lines of each table. `in_full`, all lines of the tables that have more."""

    def cells(line: Line) -> list[str]:
        entries = (line.entry(effect, interval=True) for effect in line.effects)
        return [line.name, *map(_join, entries)]

    return [
        Texts(
            [f"{head} {terms}".rstrip() for head, terms in table.heads],
            [
                (heading, [*map(cells, lines)])
                for heading, lines in _groups(table.lines if in_full else table.main_lines)
            ],
        )
        for table in answer.tables
        if table.more or not in_full
    ]


def for_template(answer: Answer) -> dict[str, Any]:
    """The values that the macro `answer` of a page needs."""
    return {
        "answer": answer,
        "effects": for_page(answer),
        "all_effects": for_page(answer, in_full=True),
    }


def show(console: Terminal, answer: Answer) -> None:
    """Prints the sentences, the table of effects, and the caveats."""
    if answer.opening:
        console.say(answer.opening, style="bold")
    if answer.is_table:
        terms = dict.fromkeys(terms for table in answer.tables for _, terms in table.heads if terms)
        marks = {each: "*" * count for count, each in enumerate(terms, 1)}
        for table in answer.tables:
            for text, is_heading in _lay_out(table, marks, console.width):
                console.say(text, style="bold") if is_heading else console.unbroken(text)
        footnotes = [
            f"{mark} counted {each.replace('(', 'for ', each[0] == '(').removesuffix(')')}."
            for each, mark in marks.items()
        ]
        if text := " ".join([*footnotes, answer.closing]).strip():
            console.say(text)


def _groups(lines: Sequence[Line]) -> Iterator[tuple[str, list[Line]]]:
    for heading, alike in groupby(lines, lambda line: line.heading):
        yield capitalize(heading), [*alike]


def _lay_out(table: Table, marks: Mapping[str, str], width: int) -> Iterator[tuple[str, bool]]:
    """Each text to print, and whether it is a heading. An entry that is too wide breaks after
    its means. `marks` has the mark of each footnote."""
    entries = {line: [*map(line.entry, line.effects)] for line in table.main_lines}
    heads = [head + marks.get(terms, "") for head, terms in table.heads]
    names = [len(line.name) for line in entries if len(line.name) <= _LONGEST_NAME]
    indent = len(_GAP) + max(names, default=0)
    widths = _choose_widths([*entries.values()], heads, width - indent)

    def join(name: str, cells: Sequence[Sequence[str]]) -> Iterator[tuple[str, bool]]:
        for label, *texts in zip_longest([name], *cells, fillvalue=""):
            padded = (text.ljust(size) for text, size in zip(texts, widths, strict=True))
            yield _GAP.join([label.ljust(indent), *padded]).rstrip(), False

    yield from join("", [*map(_wrap, heads, widths)])
    for heading, lines in _groups(table.main_lines):
        yield heading, True
        for line in lines:
            name = _GAP + line.name
            if len(name) > indent:
                yield from ((_GAP + text, False) for text in _wrap(line.name, width - len(_GAP)))
                name = ""
            yield from join(name, [*map(_wrap_entry, entries[line], widths)])


def _choose_widths(lines: Sequence[Sequence[Entry]], heads: Sequence[str], room: int) -> list[int]:
    """The widths of the columns with which the table fits the room in the fewest lines."""
    room -= len(_GAP) * len(heads)
    choices = []
    for head, *column in zip(heads, *lines, strict=True):
        least = max(len(word) + 1 for text in (head, *chain(*column)) for word in text.split())
        lengths = [len(head), *(len(_join(entry)) for entry in column), *map(len, chain(*column))]
        choices.append(
            {max(least, size) for size in (*lengths, min(room // len(heads), max(lengths)))}
        )

    def height(widths: Sequence[int]) -> int:
        rows = [[("", head) for head in heads], *lines]
        return sum(max(map(len, map(_wrap_entry, row, widths))) for row in rows)

    widths = [max(sizes) for sizes in choices]
    while sum(widths) > room:
        narrower = [
            [*widths[:at], max(smaller), *widths[at + 1 :]]
            for at, sizes in enumerate(choices)
            if (smaller := [size for size in sizes if size < widths[at]])
        ]
        if not narrower:
            break
        widths = min(narrower, key=lambda each: (height(each), sum(each)))
    return widths


def _join(entry: Entry) -> str:
    return ", ".join(filter(None, entry))


def _wrap_entry(entry: Entry, width: int) -> list[str]:
    means, change = entry
    if not means or len(f"{means}, {change}") <= width:
        return _wrap(_join(entry), width)
    return [*_wrap(f"{means},", width), *_wrap(change, width)]


@lru_cache(maxsize=1024)
def _wrap(text: str, width: int) -> list[str]:
    return textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False)
