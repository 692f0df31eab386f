"""Chooses the cells that a headline compares: series along a setting, and rivals. It also has the
words that say which cells a sentence is about.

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
        self._rows, self.cells = rows, [*map(Cell, rows, settings)]
        varied = _settings.varied_by_protocol(settings)
        self.paired = _settings.paired(settings)
        numeric = [
            name
            for name in varied
            if name not in self.paired
            if all(type(own.get(name, 0)) in (int, float) for own in settings)
        ]
        self.axes = sorted(numeric, key=lambda name: (name == "nodes", name == "loss_ratio"))
        """The most telling one first: options, links and faults, then the loss, then the size."""
        self.variant_count = len({*map(self._variant, self.cells)})

    def series(self, axis: str, cells: Sequence[Cell]) -> list[list[Cell]]:
        """For each variant, those of the cells that differ in that axis alone, sorted by it. A
        random search has none, because it changes all settings at once."""
        found = []
        for variant in group(cells, self._variant):
            if all(axis in cell.settings for cell in variant):
                line = self._hold(variant, [each for each in self.axes if each != axis])
                if 1 < len(line) == len({cell.position(axis) for cell in line}):
                    found.append(sorted(line, key=lambda cell: cell.position(axis)))
        return found

    def rivals(self, cells: Sequence[Cell]) -> list[Cell]:
        """The cells at one size and loss, and at the held value of each axis that all variants
        have. There are none if the variants share no size or loss."""
        shared = [
            axis
            for axis in self.axes
            if axis in ("nodes", "loss_ratio")
            or len(self.series(axis, self.cells)) == self.variant_count
        ]
        held = self._hold(cells, shared)
        is_level = len({(cell.row["nodes"], cell.row["loss_ratio"]) for cell in held}) == 1
        return held if is_level else []

    def _variant(self, cell: Cell) -> Any:
        """A key that is equal for the cells of one variant."""
        along = (*self.axes, *self.paired, "nodes", "loss_ratio")
        return frozenset(item for item in cell.settings.items() if item[0] not in along)

    def _hold(self, cells: Sequence[Cell], axes: Sequence[str]) -> list[Cell]:
        """The cells that have the held value of each of the axes: if possible, one that all
        variants have."""
        cells = [*cells]
        for axis in reversed(axes):
            variants = group((cell for cell in cells if axis in cell.settings), self._variant)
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

    def _held(self, cells: Sequence[Cell]) -> list[str]:
        """The axes, and the settings paired with the size, in which these cells agree."""
        return [
            name
            for name in (*self.axes, *self.paired)
            if len({cell.settings.get(name) for cell in cells}) == 1 and name in cells[0].settings
        ]

    def conditions(self, cells: Sequence[Cell], but: Sequence[str], *, with_size: bool) -> str:
        """`with 32 hosts and fan_out = 2 at 20% loss`: what other rows of the table lack."""
        rows, first = [cell.row for cell in cells], cells[0]
        held = [name for name in self._held(cells) if name not in (*but, "nodes", "loss_ratio")]
        words = [_settings.words(name, first.settings[name]) for name in held]
        needs_size = len({row["nodes"] for row in self._rows}) > 1 or with_size
        if needs_size and "nodes" not in but and len({row["nodes"] for row in rows}) == 1:
            words.insert(0, f"{first.row['nodes']:,} hosts")
        settings = f"with {' and '.join(words)}" if words else ""
        loss = _settings.shared_loss(rows, self._rows)
        return f"{settings} {loss} {_settings.total_loss(rows)}".strip()

    def names(self, cells: Sequence[Cell], but: str = "", *, in_full: bool = False) -> list[str]:
        """Their names in the table, without what the conditions of their sentence say. `in_full`,
        they also have a size or a loss in which they differ."""
        left_out = [but, *self._held(cells), *self.paired * (but == "nodes")]
        everywhere = _settings.names([cell.settings for cell in self.cells], left_out)
        name_of = dict(zip(self.cells, everywhere, strict=True))
        names = [name_of[cell] for cell in cells]
        for axis in ("nodes", "loss_ratio") if in_full else ():
            if len({cell.row[axis] for cell in cells}) > 1:
                names = [f"{n} {along(axis, [c])}" for n, c in zip(names, cells, strict=True)]
        return names


def along(axis: str, cells: Sequence[Cell], joint: str = "") -> str:
    """The values of cells on an axis: `with 8 to 64 hosts`, `with fan_out = 1, 2`."""
    values = [cell.settings[axis] for cell in cells]
    if axis == "nodes":
        return f"with {joint.join(f'{value:,}' for value in values)} hosts"
    if axis != "loss_ratio":
        return f"with {axis} = {joint.join(map(_settings.value_words, values))}"
    if len(cells) == 1:
        return _settings.loss_words([cells[0].row])
    noun = _settings.loss_noun([cell.row for cell in cells])
    return f"at {joint.join(f'{100 * value:.4g}%' for value in values)} {noun}"


def group(items: Iterable[_T], key: Callable[[_T], Any]) -> list[list[_T]]:
    """The items with equal keys, in the order in which the keys first occur."""
    groups: dict[Any, list[_T]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return [*groups.values()]
