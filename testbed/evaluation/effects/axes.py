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
"""If a setting has more values than this, only some of their comparisons are shown."""
_SIZE_AND_LOSS = ("nodes", "loss_ratio")
_PREFERRED_AXES = (*_SIZE_AND_LOSS, "topology", "faults")
"""If another setting changes together with one of these, the setting listed here is the axis."""


@dataclass(frozen=True, eq=False)
class TableCell:
    """A cell as a row of the results table, with the settings in which it differs from other
    rows."""

    row: Row
    settings: row_settings.Settings

    def position(self, axis: str) -> float:
        """Returns the cell's position on a numeric axis. A fault's `nodes` may be a number of hosts
        or a fraction of them, so a fraction is converted to a number."""
        value: float = self.settings[axis]
        is_fraction = axis.endswith(" nodes") and isinstance(value, float)
        return value * self.settings["nodes"] if is_fraction else value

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
    """The cells of a result. `swept` names the settings that a parameter sweep has varied."""

    def __init__(self, rows: Sequence[Row], swept: Sequence[str] = ()) -> None:
        settings = row_settings.find_varied(rows, swept)
        self._rows, self.cells = rows, [*map(TableCell, rows, settings)]
        self.swept = [key.rpartition(".")[2] for key in swept]
        self._names: dict[frozenset[str], dict[TableCell, str]] = {}
        self.varied = row_settings.list_varied_within_protocol(settings)
        self.numeric = [
            name
            for name in self.varied
            if all(type(cell_settings.get(name, 0)) in (int, float) for cell_settings in settings)
        ]
        self.axes: list[str] = []
        """The names of the axes. Those of protocol options, links and faults come first, then the
        loss ratio, then the network size."""
        for name in dict.fromkeys([*_PREFERRED_AXES, *self.varied]):
            keys = [cell.values(["protocol", *self.axes]) for cell in self.cells]
            if row_settings.varies_within(settings, name, keys):
                self.axes.append(name)
        self.axes.sort(key=lambda name: (name == "nodes", name == "loss_ratio"))

    def series(self, axis: str, cells: Sequence[TableCell]) -> Iterator[list[TableCell]]:
        """Yields each list of cells of one protocol that differ only in `axis`, sorted by it.
        Non-numeric values, such as topologies, have no order, so their cells are yielded in pairs:
        the first value with each other one, and all remaining pairs too if there are at most
        `MAX_VALUES` values. In a sweep of randomly drawn settings, where other settings change too,
        the lowest value is paired with each other one."""
        others = [name for name in self.axes if name != axis]
        for protocol_cells in group_by(
            (c for c in cells if axis in c.settings), lambda c: c.row["protocol"]
        ):
            if axis not in self.numeric:
                values = [*dict.fromkeys(cell.settings[axis] for cell in protocol_cells)]
                for index, value in enumerate(values if len(values) <= MAX_VALUES else values[:1]):
                    starts = [cell for cell in protocol_cells if cell.settings[axis] == value]
                    ends = [
                        cell
                        for cell in protocol_cells
                        if cell.settings[axis] in values[index + 1 :]
                    ]
                    yield from (
                        [a, b]
                        for b in ends
                        for a in starts
                        if not _list_differing_settings([a, b], others)
                    )
                continue
            for series in group_by(protocol_cells, lambda cell: cell.values(others)):
                series.sort(key=lambda cell: cell.position(axis))
                if axis != "nodes" and _list_differing_settings(series, self.varied) != [
                    axis
                ]:  # the settings were drawn at random
                    yield from ([series[0], cell] for cell in series[1:])
                elif len(series) > 1:
                    yield series

    def pair_protocols(
        self, cells: Sequence[TableCell], lacks: Callable[[TableCell], int]
    ) -> Iterator[list[TableCell]]:
        """Yields [reference, other] for cells of different protocols that ran under the same
        conditions. `lacks` counts the table columns in which a cell cannot be tested, and the
        reference is the first cell with the lowest count."""
        shared = self.list_settings_to_match(BY_PROTOCOL)
        groups = group_by(cells, lambda cell: cell.values(shared))
        sort_axes = [
            a for a in reversed(self.axes) if a in self.numeric and self._is_shared(a, BY_PROTOCOL)
        ]
        for group in sorted(
            groups, key=lambda members: [members[0].settings.get(a, 0) for a in sort_axes]
        ):
            first = min(group, key=lacks)
            for cell in group:
                is_same_protocol = cell.row["protocol"] == first.row["protocol"]
                if cell is not first and not (
                    is_same_protocol and _list_differing_settings([first, cell], self.axes)
                ):
                    yield [first, cell]

    def list_settings_to_match(self, name: str) -> list[str]:
        """Returns the settings that must be equal in two cells for a fair comparison of different
        values of the setting `name`."""
        shared = [*_SIZE_AND_LOSS, *(axis for axis in self.axes if self._is_shared(axis, name))]
        return [axis for axis in shared if axis != name]

    def _is_shared(self, axis: str, name: str) -> bool:
        """Returns whether every value of the setting `name` was run with the same values of
        `axis`."""
        candidates = group_by(self.cells, lambda cell: cell.settings.get(name))
        return (
            len({frozenset(cell.settings.get(axis) for cell in group) for group in candidates}) == 1
        )

    def is_typical(self, cells: Sequence[TableCell]) -> bool:
        """Returns whether the numeric settings that these cells share are at their typical values:
        the largest size, and the middle value of any other setting."""
        protocol_cells = [
            cell for cell in self.cells if cell.row["protocol"] == cells[-1].row["protocol"]
        ]
        for axis in {*self._list_common_settings(cells)} & {*self.axes} & {*self.numeric}:
            positions = sorted(
                {cell.position(axis) for cell in protocol_cells if axis in cell.settings}
            )
            if (
                cells[-1].position(axis)
                != positions[-1 if axis == "nodes" else len(positions) // 2]
            ):
                return False
        return True

    def _list_common_settings(self, cells: Sequence[TableCell]) -> list[str]:
        """Returns the varied settings in which these cells agree. For a single cell, only the
        numeric ones count, because its name in the table already includes the others."""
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
            all_names = row_settings.name_rows([cell.settings for cell in self.cells], left_out)
            self._names[left_out] = dict(zip(self.cells, all_names, strict=True))
        return [self._names[left_out][cell] for cell in cells]

    def describe(self, axis: str, cells: Sequence[TableCell]) -> tuple[str, str]:
        """Returns two phrases for a comparison of `cells`: its subject, and what was varied or
        compared. Examples: ("push", "from 8 to 64 hosts"), and ("pull", "against push")."""
        if axis != BY_PROTOCOL:
            changed = [*dict.fromkeys([axis, *_list_differing_settings(cells, self.varied)])]
            # A parameter that only the first of two topologies has does not appear in the name of
            # the comparison, so it is added to the range.
            first_only = {*self.varied} & cells[0].settings.keys() - cells[-1].settings.keys()
            first_only_text = row_settings.format_settings(
                {n: cells[0].settings[n] for n in sorted(first_only)}
            )
            spans = [_describe_span(axis, cells, is_axis=True, variant=first_only_text)]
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
    """Formats a setting with its value, as in `timing = free`. The text follows "with" or "from" in
    a sentence, so a bare value such as `free` gets the name of its setting. Only a fault is clear
    without it."""
    text = row_settings.format_setting(name, value)
    return (
        f"{name} = {text}" if name in row_settings.SHOWN_WITHOUT_NAME and name != "faults" else text
    )


def _describe_span(
    name: str, cells: Sequence[TableCell], *, is_axis: bool, variant: str = ""
) -> str:
    """Describes the range of a setting: `from fan_out = 0 to 8`. Unless the setting is the axis or
    its values are sorted numbers, the intermediate values are listed too: `0 via 300 to 8`.
    `variant` is text to add in parentheses after the first value."""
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
    """Describes the values of cells on an axis: `with 8 to 64 hosts`, `with fan_out = 1, 2`.
    `joint` separates the values. For sizes and losses, `preposition` replaces the first word."""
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
