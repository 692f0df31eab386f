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
"""The setting that numbers cells with equal settings, as of two runs of one command."""


@dataclass(frozen=True, eq=False)
class Cell:
    """All that the plot needs of a cell. It keeps no tables, so a sweep may have thousands."""

    conditions: Conditions
    row: Row
    """The row from which the terminal's table is made."""
    settings: Mapping[str, Any]
    lower_bounds: Mapping[str, censoring.LowerBound]
    is_users: bool
    """Whether the protocol is from a user's file, whatever its name."""
    signed: frozenset[str] = frozenset()
    """The metrics that are negative in some run."""
    routers: frozenset[str] | None = None
    """The routers whose load the row has, if `by_router` has divided the cell."""
    metrics: frozenset[str] | None = None
    """The only metrics that are drawn of it; None for all."""

    def shows(self, metric: str) -> bool:
        return self.metrics is None or metric in self.metrics

    def key(self, settings: Iterable[str]) -> tuple[Any, ...]:
        """Its values of these settings; None for a setting that it lacks."""
        return tuple(map(self.settings.get, settings))


_cells: WeakKeyDictionary[RunTables, list[Cell]] = WeakKeyDictionary()
"""Several plots and their tables need the summary of one directory."""


def cells_of(tables: Iterable[RunTables]) -> list[Cell]:
    cells = []
    for each in tables:
        if each not in _cells:
            _cells[each] = from_rows(each, cell_summary.rows(each))
        cells += _cells[each]
    return cells


def from_rows(tables: RunTables, rows: Sequence[Row]) -> list[Cell]:
    """The cells of a run directory whose summary is at hand."""
    conditions, runs = cell_conditions.of(tables), metrics.per_run(tables)
    users = user_protocols.protocols([tables])
    negative = runs.select_dtypes("number").lt(0).any()
    signed = frozenset(negative.index[negative])
    cells = []
    for row in rows:
        own = conditions[row["cell"]]
        healthy = (runs["cell"] == row["cell"]) & ~runs["voided"].astype(bool)
        bounds = censoring.lower_bounds(row, runs[healthy])
        settings = {name.replace(" ", "."): value for name, value in own.settings.items()}
        cells.append(Cell(own, row, settings, bounds, own.protocol in users, signed))
    return cells


def comparable(cells: Sequence[Cell]) -> list[Cell]:
    """The cells with settings that mean the same in all of them, and tell any two apart."""
    settings = [dict(cell.settings) for cell in cells]
    qualified = {name for each in settings for name in each if name.startswith("topology.")}
    for cell, each in zip(cells, settings, strict=True):
        for name in cell.conditions.parameters:
            if f"topology.{name}" in qualified - each.keys():
                each[f"topology.{name}"] = each.pop(name)
    for name in _IMPAIRMENTS:
        for field, numbers in _varied_fields(cells, name).items():
            for each, number in zip(settings, numbers, strict=True):
                each.pop(name, None)
                each[f"{name}.{field}"] = number
    for name in {name for each in settings for name in each if name.endswith(".nodes")}:
        _mark_shares(settings, name)
    copies: dict[frozenset[Any], int] = {}
    for cell, each in zip(cells, settings, strict=True):
        key = frozenset([*each.items(), cell.metrics])
        each[COPY] = copies[key] = copies.get(key, 0) + 1
    return [replace(cell, settings=each) for cell, each in zip(cells, settings, strict=True)]


def _mark_shares(settings: Sequence[dict[str, Any]], name: str) -> None:
    """The `nodes` of a fault are a count or a share, and the two fit on no common axis."""
    having = [each for each in settings if name in each]
    shares = [each for each in having if isinstance(each[name], float)]
    for each in shares:
        if len(shares) == len(having):
            each[f"{name}.ratio"] = each.pop(name)
        else:
            each[name] = f"{100 * each[name]:g}%"


def _varied_fields(cells: Sequence[Cell], parameter: str) -> dict[str, list[Any]]:
    """The values of the fields of an impairment that vary; empty unless all cells name the same
    fields, because a field that is left out need not be 0. Only a plain core is known to lose
    nothing."""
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
    """The different values of a setting: numbers ascending, and names as the experiment lists
    them."""
    different = {cell.settings.get(setting): None for cell in cells}
    present = [value for value in different if value is not None]
    return sorted(present) if all(map(is_number, present)) else present


def is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and math.isfinite(value)


def is_numeric(cells: Iterable[Cell], setting: str) -> bool:
    return setting != COPY and all(map(is_number, values(cells, setting)))


def groups(cells: Sequence[Cell], settings: Sequence[str]) -> dict[tuple[Any, ...], list[Cell]]:
    """The cells by their values of some settings, in the order of `values`."""
    ranks = [{value: at for at, value in enumerate(values(cells, name))} for name in settings]

    def rank(cell: Cell) -> list[int]:
        return [each.get(value, -1) for each, value in zip(ranks, cell.key(settings), strict=True)]

    grouped: dict[tuple[Any, ...], list[Cell]] = {}
    for cell in sorted(cells, key=rank):
        grouped.setdefault(cell.key(settings), []).append(cell)
    return grouped


def count(cells: Iterable[Cell], settings: Sequence[str]) -> int:
    """The number of `groups`."""
    return len({cell.key(settings) for cell in cells})
