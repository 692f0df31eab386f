"""Cuts the output of `testbed simulate` into its headline, its tables and the lines below them."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

COLUMNS = 80
BAR = "│"
"""Marks the border between two columns. With a space there, heads of several words would be
ambiguous."""
RULE = "─"
NUMBER = r"\d+(?:,\d{3})*(?:\.\d+)?"


class Untrue(AssertionError):
    """The output says something that is false, or that the reader does not understand."""


def require(fact: object, complaint: str) -> None:
    if not fact:
        raise Untrue(complaint)


def number(text: str) -> float:
    return float(text.replace(",", ""))


def shows(text: str, value: float | None, within: float = float("inf")) -> bool:
    """Whether a text is a value, rounded to the digits that it has. A text without its final zeros
    must also be `within` that distance."""
    rounding = 0.5 * 10 ** -len(text.partition(".")[2])
    return value is not None and abs(number(text) - value) <= min(rounding, within) + 1e-6


@dataclass
class Screen:
    headline: str = ""
    fixed: str = ""
    """The line `settings`, with the settings that come with a protocol or a topology."""
    shared: str = ""
    """The line `of all`, with the columns in which all rows are equal."""
    rows: list[dict[str, str]] = field(default_factory=list)
    """The table of cells, by the heads of its columns. The parts of a split table are joined."""
    verdicts: list[dict[str, str]] = field(default_factory=list)
    """The rows of the tables of bounds and of claims."""
    below: str = ""
    """All other text, in one line."""


def read(output: str) -> Screen:
    *lines, results = output.splitlines()
    require(results.startswith("results: "), f"the last line is {results!r}")
    blocks: list[list[str]] = [[]]
    for line in lines:
        require(len(line) <= COLUMNS, f"a line is wider than the terminal: {line!r}")
        if line.strip() or BAR in line:
            blocks[-1].append(line)
        elif blocks[-1]:
            blocks.append([])
    headline, _, fixed = "\n".join(blocks[0]).partition("\nsettings: ")
    screen = Screen(_joined([headline]), _joined([fixed]))
    for block in filter(None, blocks[1:]):
        rule = next((place for place, line in enumerate(block) if RULE in line), None)
        if rule is not None:
            _add_table(screen, block[:rule], block[rule + 1 :])
        elif block[0].startswith("in all rows: "):
            screen.shared = _joined(block).removeprefix("in all rows: ")
        else:
            screen.below = _joined([screen.below, *block])
    return screen


def _joined(lines: Sequence[str]) -> str:
    return " ".join(" ".join(lines).split())


def _add_table(screen: Screen, head: Sequence[str], body: Sequence[str]) -> None:
    heads = [_joined(words) for words in zip(*(line.split(BAR) for line in head), strict=True)]
    if heads[-1] == "verdict" or heads[0] != "protocol":
        rows = _rows(body, lambda cells, _: bool(cells[-1]))
        screen.verdicts += [dict(zip(heads, row, strict=True)) for row in rows]
        return
    rows = _rows(body, _names_a_cell)
    screen.rows = screen.rows or [{} for _ in rows]
    require(len(rows) == len(screen.rows), "the parts of the table have different rows")
    for known, row in zip(screen.rows, rows, strict=True):
        for name, text in zip(heads, row, strict=True):
            require(known.setdefault(name, text) == text, f"two columns are called {name!r}")


def _names_a_cell(cells: Sequence[str], before: Sequence[str]) -> bool:
    """Only a name may go on in the next line, and only with its words in brackets."""
    goes_on = before[0].count("(") > before[0].count(")") or re.match(r"\((?!\d+\)$)|$", cells[0])
    require(not (goes_on and any(cells[1:])), f"a number is broken: {before} goes on with {cells}")
    return not goes_on


def _rows(
    lines: Sequence[str], begins: Callable[[Sequence[str], Sequence[str]], bool]
) -> list[list[str]]:
    rows: list[list[str]] = []
    for line in lines:
        cells = [cell.strip() for cell in line.split(BAR)]
        if not rows or begins(cells, rows[-1]):
            rows.append(cells)
        else:
            rows[-1] = [_joined(pair) for pair in zip(rows[-1], cells, strict=True)]
    return rows
