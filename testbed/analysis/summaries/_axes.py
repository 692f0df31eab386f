"""Chooses the cells that a headline compares: series along a setting, and rivals.

An axis is a numeric setting that varied. Settings that are no numbers, such as the topology, make
variants of a protocol. Along one axis the others are held: the size at its largest value, all
others at the middle one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from testbed.analysis.summaries import _settings
from testbed.analysis.summaries.figures import Row

_T = TypeVar("_T")


@dataclass(frozen=True, eq=False)
class Cell:
    """A row of a summary, with the settings in which it differs from other rows."""

    row: Row
    settings: _settings.Settings

    def position(self, axis: str) -> float:
        """Its position on an axis. A fault hits a number of hosts, or a share of them."""
        value: float = self.settings[axis]
        is_share = axis.endswith(" nodes") and isinstance(value, float)
        return value * self.settings["nodes"] if is_share else value


class Grid:
    """The cells of a result. Rows of a sweep also have the `swept` settings."""

    def __init__(self, rows: Sequence[Row], swept: Sequence[str] = ()) -> None:
        settings = _settings.of(rows, swept)
        self.cells = [*map(Cell, rows, settings)]
        self.varied = _settings.varied_by_protocol(settings)
        self.paired = _settings.paired(settings)
        numeric = [
            name
            for name in self.varied
            if name not in self.paired
            if all(type(own.get(name, 0)) in (int, float) for own in settings)
        ]
        self.axes = sorted(numeric, key=lambda name: (name == "nodes", name == "loss_ratio"))
        """The most telling one first: options, links and faults, then the loss, then the size."""

    def series(self, axis: str, cells: Sequence[Cell]) -> list[list[Cell]]:
        """For each variant, those of the cells that differ in that axis alone, sorted by it. A
        random search has none, because it changes all settings at once."""
        found = []
        for variant in group(cells, self.variant):
            if all(axis in cell.settings for cell in variant):
                line = self._hold(variant, [each for each in self.axes if each != axis])
                if 1 < len(line) == len({cell.position(axis) for cell in line}):
                    found.append(sorted(line, key=lambda cell: cell.position(axis)))
        return found

    def rivals(self, cells: Sequence[Cell]) -> list[Cell]:
        """The cells at one size and loss, and at the held value of each axis that all variants
        have. There are none if the variants share no size or loss."""
        variants = group(self.cells, self.variant)
        shared = [
            axis
            for axis in self.axes
            if axis in ("nodes", "loss_ratio")
            or len(self.series(axis, self.cells)) == len(variants)
        ]
        held = self._hold(cells, shared)
        is_level = len({(cell.row["nodes"], cell.row["loss_ratio"]) for cell in held}) == 1
        return held if is_level else []

    def variant(self, cell: Cell) -> Any:
        """A key that is equal for the cells of one variant."""
        along = (*self.axes, *self.paired, "nodes", "loss_ratio")
        return frozenset(item for item in cell.settings.items() if item[0] not in along)

    def _hold(self, cells: Sequence[Cell], axes: Sequence[str]) -> list[Cell]:
        """The cells that have the held value of each of the axes: if possible, one that all
        variants have."""
        cells = [*cells]
        for axis in reversed(axes):
            variants = group((cell for cell in cells if axis in cell.settings), self.variant)
            if not variants:
                continue
            own = [{cell.position(axis) for cell in variant} for variant in variants]
            common = set.intersection(*own)
            for variant, positions in zip(variants, own, strict=True):
                ordered = sorted(common or positions)
                held = ordered[-1 if axis == "nodes" else len(ordered) // 2]
                others = {cell for cell in variant if cell.position(axis) != held}
                cells = [cell for cell in cells if cell not in others]
        return cells


def group(items: Iterable[_T], key: Callable[[_T], Any]) -> list[list[_T]]:
    """The items with equal keys, in the order in which the keys first occur."""
    groups: dict[Any, list[_T]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return [*groups.values()]
