"""The cells of some run directories, with their settings under the names that users type."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any
from weakref import WeakKeyDictionary

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.summaries import cell_summary
from testbed.analysis.summaries.figures import Row
from testbed.analysis.verdicts import user_protocols
from testbed.records.tables import RunTables
from testbed.reports.plots._general import censoring
from topologies.parts._core import split_core
from topologies.parts.impairments import parse

_IMPAIRMENTS = ("access", "access_up", "core", "core_up")
"""Parameters whose text, such as `loss_ratio=0.3,delay_ms=5`, may hold the number that varies."""
COPY = "repetition"
"""An extra setting that numbers cells whose other settings are equal, as when one command was run
twice."""


@dataclass(frozen=True, eq=False)
class Cell:
    """The data that the plot needs of one cell. It holds no tables, so a sweep can keep thousands
    in memory."""

    conditions: Conditions
    row: Row
    """The cell's summary: the mean and interval of each metric, as in the terminal's table."""
    settings: Mapping[str, Any]
    lower_bounds: Mapping[str, censoring.LowerBound]
    is_users: bool
    """Whether the protocol is from a user's file, whatever its name."""
    signed: frozenset[str] = frozenset()
    """The metrics that are negative in some run."""
    routers: frozenset[str] | None = None
    """The routers whose load the row has, if `by_router` has divided the cell."""
    metrics: frozenset[str] | None = None
    """The metrics that may be drawn for this cell; None for all."""

    def shows(self, metric: str) -> bool:
        return self.metrics is None or metric in self.metrics

    def key(self, settings: Iterable[str]) -> tuple[Any, ...]:
        """Returns the cell's values of these settings, with None for a setting that it lacks."""
        return tuple(map(self.settings.get, settings))


_cache: WeakKeyDictionary[RunTables, list[Cell]] = WeakKeyDictionary()
"""The cells of each run directory, which several plots need."""


def cells_of(tables: Iterable[RunTables]) -> list[Cell]:
    """Returns the cells of some run directories."""
    cells = []
    for each in tables:
        if each not in _cache:
            _cache[each] = from_rows(each, cell_summary.rows(each))
        cells += _cache[each]
    return cells


def from_rows(tables: RunTables, rows: Sequence[Row]) -> list[Cell]:
    """Returns the cells of a run directory, given its summary rows."""
    conditions, runs = cell_conditions.of(tables), metrics.per_run(tables)
    user_protocol_names = user_protocols.protocols([tables])
    negative = runs.select_dtypes("number").lt(0).any()
    signed = frozenset(negative.index[negative])
    cells = []
    for row in rows:
        cell_setup = conditions[row["cell"]]
        healthy = (runs["cell"] == row["cell"]) & ~runs["voided"].astype(bool)
        bounds = censoring.lower_bounds(row, runs[healthy])
        settings = {name.replace(" ", "."): value for name, value in cell_setup.settings.items()}
        cells.append(
            Cell(
                cell_setup,
                row,
                settings,
                bounds,
                cell_setup.protocol in user_protocol_names,
                signed,
            )
        )
    return cells


def comparable(cells: Sequence[Cell]) -> list[Cell]:
    """Returns copies of the cells whose settings can be compared in one plot.

    Each setting gets the same name in all cells, and a field that varies within an impairment, such
    as `delay_ms`, becomes a setting itself. `COPY` numbers the cells that are otherwise equal.
    """
    settings = [dict(cell.settings) for cell in cells]
    qualified = {
        name for cell_settings in settings for name in cell_settings if name.startswith("topology.")
    }
    for cell, cell_settings in zip(cells, settings, strict=True):
        for name in cell.conditions.parameters:
            if f"topology.{name}" in qualified - cell_settings.keys():
                cell_settings[f"topology.{name}"] = cell_settings.pop(name)
    for name in _IMPAIRMENTS:
        for field, numbers in _find_varying_fields(cells, name).items():
            for cell_settings, number in zip(settings, numbers, strict=True):
                cell_settings.pop(name, None)
                cell_settings[f"{name}.{field}"] = number
    for name in {
        name for cell_settings in settings for name in cell_settings if name.endswith(".nodes")
    }:
        _mark_node_shares(settings, name)
    copies: dict[frozenset[Any], int] = {}
    for cell, cell_settings in zip(cells, settings, strict=True):
        key = frozenset([*cell_settings.items(), cell.metrics])
        cell_settings[COPY] = copies[key] = copies.get(key, 0) + 1
    return [
        replace(cell, settings=cell_settings)
        for cell, cell_settings in zip(cells, settings, strict=True)
    ]


def _mark_node_shares(settings: Sequence[dict[str, Any]], name: str) -> None:
    """Marks the values of a fault's `nodes` that are shares and not counts, because the two cannot
    share an axis."""
    with_setting = [each for each in settings if name in each]
    shares = [each for each in with_setting if isinstance(each[name], float)]
    for each in shares:
        if len(shares) == len(with_setting):
            each[f"{name}.ratio"] = each.pop(name)
        else:
            each[name] = f"{100 * each[name]:g}%"


def _find_varying_fields(cells: Sequence[Cell], parameter: str) -> dict[str, list[Any]]:
    """Returns each field of an impairment, such as `delay_ms`, that varies between cells, with its
    value in each cell.

    The result is empty unless all cells name the same fields, because a missing field need not be
    0. The exception is a core without impairments, whose loss is known to be 0.
    """
    texts = [split_core(cell.conditions.parameters.get(parameter) or "") for cell in cells]
    if len({routers for routers, _ in texts}) > 1:
        return {}
    parsed = [parse(fields) for _, fields in texts]
    if parameter.startswith("core") and any(parsed):
        parsed = [
            {"loss_ratio": 0.0} if not each and cell.conditions.loses_only_at_receivers else each
            for cell, each in zip(cells, parsed, strict=True)
        ]
    if any(each.keys() != parsed[0].keys() or None in each.values() for each in parsed):
        return {}
    fields = {name: [each[name] for each in parsed] for name in parsed[0]}
    return {name: numbers for name, numbers in fields.items() if len(set(numbers)) > 1}


def values(cells: Iterable[Cell], setting: str) -> list[Any]:
    """Returns the distinct values of a setting: numbers in ascending order, and names in the
    experiment's order."""
    different = {cell.settings.get(setting): None for cell in cells}
    present = [value for value in different if value is not None]
    return sorted(present) if all(map(is_number, present)) else present


def is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and math.isfinite(value)


def is_numeric(cells: Iterable[Cell], setting: str) -> bool:
    return setting != COPY and all(map(is_number, values(cells, setting)))


def groups(cells: Sequence[Cell], settings: Sequence[str]) -> dict[tuple[Any, ...], list[Cell]]:
    """Groups the cells by their values of some settings. The groups are in the order of
    `values`."""
    ranks = [{value: index for index, value in enumerate(values(cells, name))} for name in settings]

    def rank(cell: Cell) -> list[int]:
        return [each.get(value, -1) for each, value in zip(ranks, cell.key(settings), strict=True)]

    grouped: dict[tuple[Any, ...], list[Cell]] = {}
    for cell in sorted(cells, key=rank):
        grouped.setdefault(cell.key(settings), []).append(cell)
    return grouped


def count(cells: Iterable[Cell], settings: Sequence[str]) -> int:
    """Counts the distinct combinations of values that these settings have among the cells."""
    return len({cell.key(settings) for cell in cells})
