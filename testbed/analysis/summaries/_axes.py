"""Cuts a grid along each numeric setting that varied, into a series for each protocol.

Along one axis, the others are held: the size at its largest value, all others at the middle one.
Settings that are no numbers, such as the topology, make variants of a protocol.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from testbed.analysis.summaries import varied
from testbed.analysis.summaries.figures import Row, has_result
from testbed.analysis.summaries.varied import Varied

MOST_SERIES = 8
"""An axis is left to the table if a headline would have more series with it."""
LOSS_AND_SIZE = ("loss_ratio", "nodes")
"""These axes come last, in this order."""
_IMPAIRMENT = re.compile(r"(\w+)=(\d+(?:\.\d+)?)(?=[ ,]|$)")


@dataclass(frozen=True, eq=False)
class _Cell:
    row: Row
    numbers: Mapping[str, float]
    variant: str
    """All other settings, as a key."""

    def words(self, key: str) -> str:
        return varied.words(key, {**self.row, **self.numbers})

    def place(self, key: str) -> float:
        """Its place on an axis. A fault hits a number of hosts, or a share of them."""
        value = self.numbers[key]
        is_share = key.endswith((" nodes", ".nodes")) and isinstance(value, float)
        return value * self.numbers["nodes"] if is_share else value


@dataclass(frozen=True)
class Axes:
    series: Mapping[str, Sequence[Varied]]
    """By setting, the most telling one first."""
    variants: int
    """How many variants of protocols the grid has. Some may lack an axis."""


def of(rows: Sequence[Row], swept: Sequence[str] = ()) -> Axes:
    """Rows of a sweep also have the `swept` settings."""
    swept = [key for key in swept if key.removeprefix("grid.") not in ("protocol", *LOSS_AND_SIZE)]
    cells = _cells([row for row in rows if has_result(row)], swept)
    variants: dict[str, list[_Cell]] = {}
    for cell in cells:
        variants.setdefault(cell.variant, []).append(cell)
    pivots = {_pivot(own) for own in variants.values()}
    ordered = [cell for cell in cells if cell in pivots]
    naming = [key for key in swept if len({str(cell.row.get(key)) for cell in ordered}) > 1]
    names = varied.labels([cell.row for cell in ordered], naming)
    name_of = {
        cell.variant: name if naming else _with_options(name, _unset(cell.row, ordered))
        for cell, name in zip(ordered, names, strict=True)
    }
    found: dict[str, list[Varied]] = {}
    for variant, own in variants.items():
        for key in _axes(own):
            if series := _series(own, key, name_of[variant], rows):
                found.setdefault(key, []).append(series)
    kept: dict[str, list[Varied]] = {}
    for key in sorted(found, key=lambda key: (key == "nodes", key == "loss_ratio")):
        if sum(map(len, [*kept.values(), found[key]])) <= MOST_SERIES:
            kept[key] = found[key]
    return Axes(kept, len(variants))


def _cells(rows: Sequence[Row], swept: Sequence[str]) -> list[_Cell]:
    settings = [varied._settings(row, ()) for row in rows]
    if swept:  # cells have a swept setting once more, under another name
        in_trial: dict[tuple[str, str], set[str]] = {}
        for row, own in zip(rows, settings, strict=True):
            trial = repr([row.get(key) for key in ("protocol", *swept)])
            for key, value in own.items():
                in_trial.setdefault((trial, key), set()).add(repr(value))
        listed = dict.fromkeys(key for (_, key), values in in_trial.items() if len(values) > 1)
        settings = [
            varied._settings(row, swept) | {key: own[key] for key in listed if key in own}
            for row, own in zip(rows, settings, strict=True)
        ]
    return [*map(_cell, rows, settings)]


def _cell(row: Row, settings: Mapping[str, Any]) -> _Cell:
    """The numbers in a text such as `rate_mbit=10` are settings of their own."""
    numbers, others = {}, {}
    for key, value in settings.items():
        if type(value) in (int, float):
            numbers[key] = value
            continue
        for field, number in _IMPAIRMENT.findall(str(value)):
            numbers[f"{key} {field}"] = int(number) if number.isdigit() else float(number)
        others[key] = _IMPAIRMENT.sub(r"\1", str(value))
    return _Cell(row, numbers, repr([sorted(others.items()), sorted(numbers)]))


def _count(cells: Iterable[_Cell], *keys: str) -> int:
    return len({tuple(cell.numbers[key] for key in keys) for cell in cells})


def _axes(cells: Sequence[_Cell]) -> list[str]:
    """The numbers that vary, except those that only follow the size."""
    sizes = _count(cells, "nodes")
    others = [key for key in cells[0].numbers if _count(cells, "nodes", key) > sizes]
    return ["nodes"] * (sizes > 1) + others


def _pivot(cells: Sequence[_Cell]) -> _Cell:
    """The cell that has the held value of every axis."""
    for key in _axes(cells):
        places = sorted({cell.place(key) for cell in cells})
        held = places[-1 if key == "nodes" else len(places) // 2]
        cells = [cell for cell in cells if cell.place(key) == held]
    return cells[0]


def _series(cells: Sequence[_Cell], key: str, name: str, grid: Sequence[Row]) -> Varied | None:
    """None unless several cells differ in that axis alone, as they do not in a random search."""
    pivot, held = _pivot(cells), [each for each in _axes(cells) if each != key]
    line = [cell for cell in cells if _count([cell, pivot], *held) == 1]
    if not 1 < len(line) == _count(line, key):
        return None
    line.sort(key=lambda cell: cell.place(key))
    rows = [cell.row for cell in line]
    following = [each for each in pivot.numbers if each != key and _count(line, each) > 1]
    values = [" ".join(map(cell.words, [key, *following])) for cell in line]
    options = [pivot.words(k).removeprefix("with ") for k in held if k not in LOSS_AND_SIZE]
    name = _with_options(name, options)
    return Varied(rows, [name] * len(rows), values, key, varied._held_loss(rows, grid))


def _with_options(name: str, options: Sequence[str]) -> str:
    start = f"{name[:-1]}, " if name.endswith(")") else f"{name} ("
    return f"{start}{', '.join(options)})" if options else name


def _unset(row: Row, cells: Sequence[_Cell]) -> list[str]:
    """The empty parameters that another variant sets. Without them, a name would fit both."""
    others = [c.row.get("parameters", {}) for c in cells if c.row["protocol"] == row["protocol"]]
    empty = (key for key, value in row.get("parameters", {}).items() if value == "")
    return [f'{key} = ""' for key in empty if any(each.get(key) for each in others)]
