"""Cuts the output of `testbed simulate` into its tables and its text."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

COLUMNS = 80
BAR = "│"
"""Marks the border between two columns. With a space there, heads of several words would be
ambiguous."""
LAST_HEAD = r"\bmean( +(vs .+|ratio))?$"
MARKS = "†‡§¶"
NUMBER = r"\d+(?:,\d{3})*(?:\.\d+)?"


class Untrue(AssertionError):
    """The output says something that is false, or that the reader does not understand."""


def require(fact: object, message: str) -> None:
    if not fact:
        raise Untrue(message)


def number(text: str) -> float:
    return float(text.replace(",", ""))


def shows(text: str, value: float | None, within: float = float("inf")) -> bool:
    """Whether a text is a value, rounded to the digits that it has. A text without its final zeros
    must also be `within` that distance."""
    rounding = 0.5 * 10 ** -len(text.partition(".")[2])
    return value is not None and abs(number(text) - value) <= min(rounding, within) + 1e-6


@dataclass(eq=False)
class TableRow:
    keys: dict[str, str]
    """The protocol and the settings, by their heads. A blank one is that of the row above."""
    change: str
    """The label of a row of change; "" for a cell."""
    entries: dict[tuple[str, str], str] = field(default_factory=dict)
    """By the title of the measure, and the head below it."""


@dataclass
class Screen:
    rows: list[dict[str, str]]
    """The page's table of all metrics, by the heads of its columns."""
    legend: str
    """The notes on that table."""
    table: list[TableRow] = field(default_factory=list)
    """The printed table. Its blocks are joined."""
    fixed: str = ""
    """The line `settings`, with the settings that come with a protocol or a topology."""
    verdicts: list[dict[str, str]] = field(default_factory=list)
    """The rows of the tables of bounds and of claims."""
    thresholds: list[list[tuple[str, str, str]]] = field(default_factory=list)
    """For each threshold, the label, the verdict and the text of each of its lines."""
    text: str = ""
    """All other text, in one line."""


def read(output: str, rows: list[dict[str, str]], legend: str) -> Screen:
    *lines, results = output.splitlines()
    require(results.startswith("results: "), f"the last line is {results!r}")
    blocks: list[list[str]] = [[]]
    for line in lines:
        require(len(line) <= COLUMNS, f"a line is wider than the terminal: {line!r}")
        if line.strip() or BAR in line:
            blocks[-1].append(line)
        elif blocks[-1]:
            blocks.append([])
    fixed = re.findall(r"^settings: (.*(?:\n  \S.*)*)", output, re.MULTILINE)
    screen = Screen(rows, legend, fixed=_joined(fixed))
    footnotes = dict(re.findall(rf"^(\(\d+\)) ([^{BAR}]+?)(?=\n\(\d|\n\n)", output, re.MULTILINE))
    for block in filter(None, blocks):
        if block[1:] and re.search(f"{BAR} *holds if *{BAR}", block[1]):
            _add_verdicts(screen, *block)
        elif BAR in "".join(block):
            _add_block(screen, block, footnotes)
        else:
            screen.text = _joined([screen.text, *block])
            _add_threshold(screen, block)
    if screen.table:
        _check_marks(blocks)
        named = re.findall(r"(?:^|\n\n)([^\n]+), (?:means of|single )", output)
        for row in (row for row in screen.table if not row.keys["protocol"]):
            require(named, "nothing names the protocol")
            row.keys["protocol"] = named[0][0].lower() + named[0][1:]
    return screen


def _add_threshold(screen: Screen, block: Sequence[str]) -> None:
    """A line of a threshold is indented by two spaces, and its continuation by more."""
    paragraphs = re.split(r"\n(?! {3})", "\n".join(block))
    pattern = r"  (\S.*?)\s+(holds|refuted|open)\b(.*)"
    lines = filter(None, (re.fullmatch(pattern, each, re.DOTALL) for each in paragraphs[1:]))
    if found := [(_joined([each[1]]), each[2], _joined([each[3]])) for each in lines]:
        screen.thresholds.append(found)


def _check_marks(blocks: Sequence[Sequence[str]]) -> None:
    """Each mark in a head has one footnote, and each footnote has a mark."""
    lines = [line for block in blocks for line in block]
    used = {sign for text in map("".join, blocks) if BAR in text for sign in text if sign in MARKS}
    explained = [line[0] for line in lines if re.match(f"[{MARKS}] ", line)]
    require(sorted(used) == sorted(explained), f"the marks {used} have the footnotes {explained}")


def _joined(lines: Sequence[str]) -> str:
    return " ".join(" ".join(lines).split())


def _add_block(screen: Screen, block: Sequence[str], footnotes: dict[str, str]) -> None:
    height = 1 + next(at for at, line in enumerate(block) if re.search(LAST_HEAD, line))
    bars = block[height - 1].count(BAR) + (not block[height - 1].startswith("protocol"))

    def split(line: str) -> list[str]:
        """The name, and the other columns with their full widths."""
        if line.count(BAR) < bars:
            return ["", *line.split(BAR)]
        name, _, rest = line.partition(BAR)
        return [name, *rest.rjust(len(line)).split(BAR)]

    heads = [("protocol",), *[*zip(*map(split, block[:height]), strict=True)][1:]]
    count = sum(not re.match(r" *mean\b", head[-1]) for head in heads)
    settings = [_joined(head).replace("_ ", "_") for head in heads]
    rows, names, above = [], [], [""] * count
    for line in block[height:]:
        if BAR not in line and line[0] != " ":  # a long name
            names.append(line)
            continue
        texts = split(line)
        keys = [_joined([footnotes.get(text.strip(), text)]) for text in texts[:count]]
        keys[0], names = _joined([*names, keys[0]]), []
        start = next(at for at, key in enumerate(keys) if key)
        above = above[:start] + keys[start:]
        change = keys[-1] if re.fullmatch("change|.+ vs .+", keys[-1]) else ""
        rows.append(TableRow(dict(zip(settings, above, strict=False)), change))
        for (*title, head), text in zip(heads[count:], texts[count:], strict=True):
            end = re.match(r" *\w+", head).end()
            for part in (slice(end), slice(end, None)):
                if name := head[part].strip().partition(": ")[0]:
                    rows[-1].entries[_joined(title).rstrip(MARKS), name] = text[part].strip()
    screen.table = screen.table or rows
    cells = [[row.keys for row in each if not row.change] for each in (screen.table, rows)]
    require(cells[0] == cells[1], "the blocks of the table have different rows")
    free = [*screen.table]
    for row in rows:  # a block leaves out its empty rows of change
        if known := next((each for each in free if each.keys == row.keys), None):
            free.remove(known)
            known.entries |= row.entries
        else:
            screen.table.append(row)
    for row in screen.table:
        row.entries = dict.fromkeys(screen.table[0].entries, "") | row.entries


def _add_verdicts(screen: Screen, title: str, head: str, *body: str) -> None:
    heads = [text.strip() for text in head.split(BAR)]
    name_lines = []
    for line in body:
        if BAR not in line:  # a long name
            name_lines.append(line)
            continue
        cells = [text.strip() for text in line.split(BAR)]
        name, name_lines = _joined([*name_lines, *cells[: -len(heads)]]), []
        screen.verdicts.append({title: name, **dict(zip(heads, cells[-len(heads) :], strict=True))})
