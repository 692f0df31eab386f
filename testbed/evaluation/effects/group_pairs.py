"""Pairs the cells of two groups of runs, for `testbed compare`.

The two cells of a pair agree in all conditions except those that differ between the whole groups.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import (
    cell_summary,
    row_settings,
)
from testbed.evaluation.rows.cell_row import Row
from topologies.model.core_setting import split_core

CellSettings = dict[str, Any]
"""The conditions of a cell by name."""


@dataclass(frozen=True, eq=False)
class Pair:
    """A cell of each group, with its row of the summary."""

    rows: tuple[Row, Row]
    conditions: str
    """What distinguishes this pair from the others, besides the size."""
    names: tuple[str, str]
    """For each cell, its protocol, its size and what else distinguishes it within its group."""


class Pairing(NamedTuple):
    pairs: list[Pair]
    changed: dict[str, tuple[Any, Any]]
    """The conditions that differ between the whole groups, each with its two values."""
    unmatched: tuple[int, int]
    """For each group, the number of its cells that have no counterpart."""


def pair_cells(first: Group, second: Group) -> Pairing:
    """Finds the counterpart in the `second` group of each cell of the `first`."""
    one, other = _collect_cell_settings(first, second)
    changed = _find_changed_conditions([*one.values()], [*other.values()])
    if not any(_match_cells(one, other, changed)):
        # Some settings change with the number of hosts: a network from a file, and any setting for
        # which the experiment file lists one value per size. So compare the groups size by size.
        for nodes in sorted({cell["nodes"] for cell in one.values()}):
            sides = ([c for c in side.values() if c["nodes"] == nodes] for side in (one, other))
            changed |= _find_changed_conditions(*sides)
    indices = list(_match_cells(one, other, changed))
    first_rows = {row["cell"]: row for row in cell_summary.summarize_cells(first.tables)}
    second_rows = {row["cell"]: row for row in cell_summary.summarize_cells(second.tables)}
    labels = _label_cells([one[a] for a, _ in indices], omitted=(*changed, "network", "nodes"))
    first_names, second_names = _name_cells(one, first_rows), _name_cells(other, second_rows)
    pairs = []
    for (a, b), label in zip(indices, labels, strict=True):
        rows = first_rows[a], second_rows[b]
        pairs.append(Pair(rows, label, (first_names[a], second_names[b])))
    return Pairing(pairs, changed, (len(one) - len(pairs), len(other) - len(pairs)))


def _name_cells(cells: Mapping[int, CellSettings], rows: Mapping[int, Row]) -> dict[int, str]:
    """Returns the name of each cell of one group, such as "push, 16 hosts, loss 0.2"."""
    labels = _label_cells([*cells.values()], omitted=("protocol", "network", "nodes"))
    names = {}
    for index, label in zip(cells, labels, strict=True):
        parts = [rows[index]["protocol"], f"{rows[index]['nodes']:,} hosts", label]
        names[index] = ", ".join(filter(None, parts))
    return names


def _label_cells(cells: Sequence[CellSettings], omitted: Collection[str]) -> list[str]:
    """Returns a label for each cell, with the conditions that set it apart from the others."""
    differing = [name for name in row_settings.list_differing(cells) if name not in omitted]

    def format_condition(name: str, value: Any) -> str:
        is_bare = name == "protocol" or row_settings.is_choice(name, value)
        return (
            f"loss {value:g}"
            if name == "loss_ratio"
            else row_settings.format_setting(name, value, bare=is_bare)
        )

    return [
        ", ".join(format_condition(n, cell[n]) for n in differing if n in cell) for cell in cells
    ]


def _collect_cell_settings(*groups: Group) -> list[dict[int, CellSettings]]:
    """Returns, for each group, the size of each cell and the settings in which any cells differ."""
    sides = [
        {
            index: cell
            for index, cell in cell_conditions.read_conditions(group.tables).items()
            if group.has(index) and (group.tables.runs["cell"] == index).any()
        }
        for group in groups
    ]
    cores = [cell.parameters.get("core", "") for side in sides for cell in side.values()]
    # A user's topology may have a parameter of this name that is not a string.
    if all(isinstance(each, str) for each in cores) and any(split_core(each)[0] for each in cores):
        sides = [{index: _spell_out_core(cell) for index, cell in side.items()} for side in sides]
    differ = find_differences([cell for side in sides for cell in side.values()])
    names = dict.fromkeys([*differ, "nodes"])
    return [
        {
            index: {name: value for name in names if (value := cell.settings.get(name)) is not None}
            for index, cell in side.items()
        }
        for side in sides
    ]


def _spell_out_core(cell: Conditions) -> Conditions:
    """Returns the cell with the routers of its default core listed in the parameter `core`, so that
    it matches a cell in which the user named the same routers."""
    named_routers, impairments = split_core(cell.parameters.get("core", ""))
    # `engine` names a round-based model, and is empty if the protocol's own code ran.
    if named_routers or cell.engine:
        return cell
    core = ",".join(filter(None, [*sorted(cell.graph.cores), impairments]))
    return replace(cell, parameters={**cell.parameters, "core": core})


def _find_changed_conditions(
    one: Sequence[CellSettings], other: Sequence[CellSettings]
) -> dict[str, tuple[Any, Any]]:
    """Returns the conditions that have one value in each group, and not the same one."""
    changes = {}
    for name in dict.fromkeys(name for cell in (*one, *other) for name in cell):
        values = [{str(cell.get(name)): cell.get(name) for cell in side} for side in (one, other)]
        if len(values[0]) == len(values[1]) == 1 and values[0].keys() != values[1].keys():
            changes[name] = (next(iter(values[0].values())), next(iter(values[1].values())))
    return changes


def _match_cells(
    one: Mapping[int, CellSettings], other: Mapping[int, CellSettings], changed: Mapping[str, Any]
) -> Iterator[tuple[int, int]]:
    """Yields the indices of each two cells that agree in all conditions except the `changed`
    ones."""

    def make_match_key(cell: CellSettings) -> str:
        return repr(sorted((k, str(v)) for k, v in cell.items() if k not in changed))

    index_by_key = {make_match_key(cell): index for index, cell in other.items()}
    for index, cell in one.items():
        if make_match_key(cell) in index_by_key:
            yield index, index_by_key[make_match_key(cell)]
