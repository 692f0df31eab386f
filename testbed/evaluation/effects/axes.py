"""Finds and names the cells to compare: series along a setting, and different protocols under equal
conditions.

An axis is a setting that varied for one protocol. A setting that changed only together with an
earlier axis, such as one with a separate value for each network size, is not an axis.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from testbed.evaluation.rows import row_settings
from testbed.evaluation.rows.cell_row import Row

BY_PROTOCOL = "protocol"
"""The axis of a comparison between two protocols."""
MAX_VALUES = 6
"""If a setting has more values than these, only some of their comparisons are shown."""
_SIZE_AND_LOSS = ("nodes", "loss_ratio")
_LEADING = (*_SIZE_AND_LOSS, "topology", "faults")
"""If another setting changes together with one of these, this one is the axis."""


@dataclass(frozen=True, eq=False)
class TableCell:
    """A row of a summary, with the settings in which it differs from other rows."""

    row: Row
    settings: row_settings.Settings

    def position(self, axis: str) -> float:
        """Returns the cell's position on a numeric axis. A fault hits a number of hosts, or a
        fraction of them."""
        value: float = self.settings[axis]
        is_share = axis.endswith(" nodes") and isinstance(value, float)
        return value * self.settings["nodes"] if is_share else value

    def label(self, name: str) -> str:
        """Returns the value of a setting in words; "" if the cell lacks it."""
        if name not in self.settings:
            return ""
        value = self.settings[name]
        if name == "loss_ratio":
            return f"{100 * value:.4g}%"
        return row_settings.format_setting(name, value, bare=True)

    def values(self, names: Iterable[str]) -> tuple[Any, ...]:
        return tuple(map(self.settings.get, names))


class Grid:
    """The cells of a result. Rows of a sweep also have the `swept` settings."""

    def __init__(self, rows: Sequence[Row], swept: Sequence[str] = ()) -> None:
        settings = row_settings.find_varied(rows, swept)
        self._rows, self.cells = rows, [*map(TableCell, rows, settings)]
        self.swept = [key.rpartition(".")[2] for key in swept]
        self._names: dict[frozenset[str], dict[TableCell, str]] = {}
        self.varied = row_settings.list_varied_within_protocol(settings)
        self.numeric = [
            name
            for name in self.varied
            if all(type(own.get(name, 0)) in (int, float) for own in settings)
        ]
        self.axes: list[str] = []
        """Options, links and faults come first, then the loss, then the size."""
        for name in dict.fromkeys([*_LEADING, *self.varied]):
            keys = [cell.values(["protocol", *self.axes]) for cell in self.cells]
            if row_settings.varies_within(settings, name, keys):
                self.axes.append(name)
        self.axes.sort(key=lambda name: (name == "nodes", name == "loss_ratio"))

    def series(self, axis: str, cells: Sequence[TableCell]) -> Iterator[list[TableCell]]:
        """Yields each list of cells of one protocol that differ only in `axis`, sorted by it.
        Values without an order, such as networks, give pairs: of the first value and each other
        one, and then, if they are few, of the later values. In a random search, where other
        settings change too, the lowest value is paired with each other one."""
        others = [name for name in self.axes if name != axis]
        for own in group_by((c for c in cells if axis in c.settings), lambda c: c.row["protocol"]):
            if axis not in self.numeric:
                values = [*dict.fromkeys(cell.settings[axis] for cell in own)]
                for at, value in enumerate(values if len(values) <= MAX_VALUES else values[:1]):
                    starts = [cell for cell in own if cell.settings[axis] == value]
                    ends = [cell for cell in own if cell.settings[axis] in values[at + 1 :]]
                    yield from (
                        [a, b]
                        for b in ends
                        for a in starts
                        if not _list_differing_settings([a, b], others)
                    )
                continue
            for line in group_by(own, lambda cell: cell.values(others)):
                line.sort(key=lambda cell: cell.position(axis))
                if axis != "nodes" and _list_differing_settings(line, self.varied) != [
                    axis
                ]:  # a random search
                    yield from ([line[0], cell] for cell in line[1:])
                elif len(line) > 1:
                    yield line

    def pair_protocols(
        self, cells: Sequence[TableCell], lacks: Callable[[TableCell], int]
    ) -> Iterator[list[TableCell]]:
        """Yields [reference, other] for cells of different protocols that ran under the same
        conditions. The reference is the first cell with the fewest untestable measures, which
        `lacks` counts."""
        shared = self.shared_by(BY_PROTOCOL)
        levels = group_by(cells, lambda cell: cell.values(shared))
        ordered = [
            a for a in reversed(self.axes) if a in self.numeric and self._is_shared(a, BY_PROTOCOL)
        ]
        for level in sorted(levels, key=lambda own: [own[0].settings.get(a, 0) for a in ordered]):
            first = min(level, key=lacks)
            for cell in level:
                is_same_protocol = cell.row["protocol"] == first.row["protocol"]
                if cell is not first and not (
                    is_same_protocol and _list_differing_settings([first, cell], self.axes)
                ):
                    yield [first, cell]

    def shared_by(self, name: str) -> list[str]:
        """Returns the settings that must be equal in two cells for a fair comparison of different
        values of the setting `name`."""
        shared = [*_SIZE_AND_LOSS, *(axis for axis in self.axes if self._is_shared(axis, name))]
        return [axis for axis in shared if axis != name]

    def _is_shared(self, axis: str, name: str) -> bool:
        """Returns whether every value of the setting `name` was run with the same values of
        `axis`."""
        candidates = group_by(self.cells, lambda cell: cell.settings.get(name))
        return len({frozenset(cell.settings.get(axis) for cell in own) for own in candidates}) == 1

    def is_typical(self, cells: Sequence[TableCell]) -> bool:
        """Returns whether the numeric settings that these cells share are at their typical values:
        the largest size, and the middle value of any other setting."""
        own = [cell for cell in self.cells if cell.row["protocol"] == cells[-1].row["protocol"]]
        for axis in {*self._list_common_settings(cells)} & {*self.axes} & {*self.numeric}:
            positions = sorted({cell.position(axis) for cell in own if axis in cell.settings})
            if (
                cells[-1].position(axis)
                != positions[-1 if axis == "nodes" else len(positions) // 2]
            ):
                return False
        return True

    def _list_common_settings(self, cells: Sequence[TableCell]) -> list[str]:
        """Returns the varied settings in which these cells agree. For a single cell, only the
        numeric ones count, because its name has the others."""
        return [
            name
            for name in (self.varied if len(cells) > 1 else self.numeric)
            if len({cell.settings.get(name) for cell in cells}) == 1 and name in cells[0].settings
        ]

    def conditions(self, cells: Sequence[TableCell], *, with_size: bool, more: str = "") -> str:
        """Describes the settings that these cells share and other rows of the table do not, as in
        `with 32 hosts and fan_out = 2 at 20% loss`. `more` is a further setting in words."""
        rows, first = [cell.row for cell in cells], cells[0]
        agreed = [name for name in self._list_common_settings(cells) if name not in _SIZE_AND_LOSS]
        words = [
            *(_format_setting(name, first.settings[name]) for name in agreed),
            *filter(None, [more]),
        ]
        if with_size and not _list_differing_settings(cells, ["nodes"]):
            words.insert(0, f"{first.row['nodes']:,} hosts")
        settings = f"with {' and '.join(words)}" if words else ""
        loss = row_settings.describe_shared_loss(rows, self._rows)
        return f"{settings} {loss} {row_settings.describe_path_loss(rows)}".strip()

    def names(self, cells: Sequence[TableCell], but: Sequence[str] = ()) -> list[str]:
        """Returns the cells' names in the table. The settings in `but` are left out, and so are
        those in which the cells agree, because `conditions` names them."""
        left_out = frozenset([*but, *self._list_common_settings(cells)])
        if left_out not in self._names:
            everywhere = row_settings.name_rows([cell.settings for cell in self.cells], left_out)
            self._names[left_out] = dict(zip(self.cells, everywhere, strict=True))
        return [self._names[left_out][cell] for cell in cells]

    def describe(self, axis: str, cells: Sequence[TableCell]) -> tuple[str, str]:
        """Returns two phrases for a comparison of `cells`: its subject, and what was varied or
        compared. Examples: ("push", "from 8 to 64 hosts"), and ("pull", "against push")."""
        if axis != BY_PROTOCOL:
            changed = [*dict.fromkeys([axis, *_list_differing_settings(cells, self.varied)])]
            # A parameter that only the first of two networks has is in no name.
            first_only = {*self.varied} & cells[0].settings.keys() - cells[-1].settings.keys()
            own = row_settings.format_settings(
                {n: cells[0].settings[n] for n in sorted(first_only)}
            )
            spans = [_describe_span(axis, cells, is_axis=True, variant=own)]
            spans += [_describe_span(name, cells, is_axis=False) for name in changed[1:]]
            return self.names(cells, but=changed)[-1], " and ".join(spans)
        first, second = (
            " ".join(
                [
                    name,
                    *(
                        describe_axis_values(key, [cell])
                        for key in _list_differing_settings(cells, _SIZE_AND_LOSS)
                    ),
                ]
            )
            for name, cell in zip(self.names(cells), cells, strict=True)
        )
        return second, f"against {first}"


def _list_differing_settings(cells: Sequence[TableCell], names: Iterable[str]) -> list[str]:
    """Returns the settings in which the cells differ. A cell that lacks one agrees with any
    value."""
    return [n for n in names if len({c.settings[n] for c in cells if n in c.settings}) > 1]


def _format_setting(name: str, value: Any) -> str:
    """Formats a setting with its value, as in `timing = free`. After "with" or "from", only faults
    are understood without the name of their setting."""
    text = row_settings.format_setting(name, value)
    return f"{name} = {text}" if name in row_settings.SELF_EXPLAINING and name != "faults" else text


def _describe_span(
    name: str, cells: Sequence[TableCell], *, is_axis: bool, variant: str = ""
) -> str:
    """Describes the range of a setting: `from fan_out = 0 to 8`, or `0 via 300 to 8` if the middle
    does not lie between the ends. `variant` follows the first value in parentheses."""
    if name in _SIZE_AND_LOSS:
        return describe_axis_values(name, [cells[0], cells[-1]], " to ", preposition="from")
    values = [cell.settings[name] for cell in cells if name in cell.settings]
    *middle, last = (row_settings.format_setting(name, value, bare=True) for value in values[1:])
    is_numeric = all(type(value) in (int, float) for value in values)
    is_ordered = is_axis or (is_numeric and sorted(values) in (values, values[::-1]))
    via = f" via {' and '.join(middle)}" if middle and not is_ordered else ""
    first = row_settings.format_label(_format_setting(name, values[0]), variant)
    return f"from {first}{via} to {last}"


def describe_axis_values(
    axis: str, cells: Sequence[TableCell], joint: str = "", preposition: str = ""
) -> str:
    """Describes the values of cells on an axis: `with 8 to 64 hosts`, `with fan_out = 1, 2`. Sizes
    and losses may get another `preposition`."""
    values = [cell.settings[axis] for cell in cells]
    if axis == "nodes":
        return f"{preposition or 'with'} {joint.join(f'{value:,}' for value in values)} hosts"
    if axis != "loss_ratio":
        return f"with {axis} = {joint.join(map(row_settings.format_value, values))}"
    if len(cells) == 1:
        return row_settings.describe_loss([cells[0].row])
    noun = row_settings.name_loss([cell.row for cell in cells])
    return f"{preposition or 'at'} {joint.join(f'{100 * value:.4g}%' for value in values)} {noun}"


def group_by[T](items: Iterable[T], key: Callable[[T], Any]) -> list[list[T]]:
    """Groups the items by their key, in the order in which the keys first occur."""
    groups: dict[Any, list[T]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return [*groups.values()]
