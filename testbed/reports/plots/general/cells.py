"""Reads the cells of run directories for the general plot, and groups them by their settings.
Settings have the names that users type on the command line."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any
from weakref import WeakKeyDictionary

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.evaluation.rows import cell_summary, fault_names, long_values, optional_parameters
from testbed.evaluation.rows.cell_row import Row
from testbed.records.tables import RunTables
from testbed.reports.plots.general import censoring, verdicts
from testbed.verdicts import user_protocols
from topologies.graph import GraphError
from topologies.links.impairments import parse
from topologies.model.core_setting import split_core

_IMPAIRMENTS = ("access", "access_up", "core", "core_up")
"""The topology parameters that impair links. Each is a text with fields, such as
`loss_ratio=0.3,delay_ms=5`, and one of the fields may vary between cells."""
_WITH_PLACES = ("links", "host_classes", "impaired_links")
"""The parameters that impair some links only, such as `r0-r1 delay_ms=5; r0-r2 delay_ms=5`."""
RESULT = "result"
"""The setting that tells results apart if they have names or different code."""
SUBNET = "subnet"
"""The setting that `by_subnet` adds, unless the user has one of that name."""
REPETITION = "repetition"
"""An extra setting that numbers cells whose other settings are equal, as when one command was run
twice."""
_PRIMARY_SETTINGS = (
    "evidence",
    "engine",
    "protocol",
    RESULT,
    "topology",
    "label",
    "faults",
    "kind",
)
"""The settings that are listed first, because they decide which other settings a cell has."""
_DERIVED_SETTINGS = ("network", "round_s", "concurrent", "horizon_rounds", REPETITION)
"""The settings that are listed last, because other settings usually determine their values."""


@dataclass(frozen=True, eq=False)
class PlotCell:
    """The data that the plot needs of one cell. It holds no tables, so a sweep can keep thousands
    in memory."""

    conditions: Conditions
    row: Row
    """The cell's summary: the mean and interval of each metric, as in the terminal's table."""
    settings: Mapping[str, Any]
    lower_bounds: Mapping[str, censoring.LowerBound]
    is_users: bool
    """Whether the protocol comes from a user's file, even if it has the name of a built-in one."""
    routers: frozenset[str] | None = None
    """If `by_router` has split the cell, the routers whose load this part shows; otherwise None."""
    level: int | None = None
    """The level of these routers; None without a core."""
    metrics: frozenset[str] | None = None
    """The metrics that may be drawn for this cell; None for all."""
    claims: Mapping[verdicts.Claim, str] = field(default_factory=dict)
    """The user's claims about the cell, each with its verdict in a word."""
    cheapest: str = ""
    """If this is the cheapest cell that keeps all bounds, the sentence that says so."""
    has_final_verdicts: bool = False
    """Whether `claims` were evaluated together with cells that the plot leaves out."""
    subnet: str = ""
    """If `by_subnet` has split the cell, the subnet whose hosts this part shows."""

    def shows(self, metric: str) -> bool:
        return self.metrics is None or metric in self.metrics

    def key(self, settings: Iterable[str]) -> tuple[Any, ...]:
        """Returns the cell's values of these settings, with None for a setting that it lacks."""
        return tuple(map(self.settings.get, settings))


_cache: WeakKeyDictionary[RunTables, list[PlotCell]] = WeakKeyDictionary()
"""The cells of each run directory. They are cached because several plots need them."""


def cells_of(tables: Iterable[RunTables]) -> list[PlotCell]:
    """Returns the cells of some run directories."""
    tables, cells = [*tables], []
    for run_tables in tables:
        if run_tables not in _cache:
            _cache[run_tables] = make_cells(run_tables, cell_summary.summarize_cells(run_tables))
    for _, together in groupby(tables, _identify_question):
        cells += add_verdicts([cell for each in together for cell in _cache[each]])
    return cells


def keep_cells(tables: RunTables, cells: Sequence[PlotCell]) -> None:
    """Makes `cells_of` return these cells for a part of a result. They keep the verdicts of the
    whole result, which hiding a size or a baseline must not change."""
    _cache[tables] = [replace(cell, has_final_verdicts=True) for cell in cells]


def _identify_question(tables: RunTables) -> tuple[object, ...]:
    """Returns a key for the results whose claims are judged together, such as the trials of a
    sweep: their evidence, engine, claims and label."""
    claims = tables.manifest.get("experiment", {}).get("expect")
    labels = {cell.result for cell in cell_conditions.read_conditions(tables).values()}
    return tables.evidence, tables.manifest.get("engine"), claims, labels


def add_verdicts(cells: Sequence[PlotCell]) -> list[PlotCell]:
    """Returns the cells with the verdicts on the user's claims."""
    rows = [cell.row for cell in cells]
    has_claims = any(row.get(key) for row in rows for key in ("laws", "comparisons", "bounds"))
    if not has_claims or any(cell.has_final_verdicts for cell in cells):
        return [*cells]
    judged = verdicts.judge_rows(rows, [cell.conditions for cell in cells])
    cheapest = dict(verdicts.find_cheapest(rows))
    return [
        replace(cell, claims=claims, cheapest=cheapest.get(at, ""))
        for at, (cell, claims) in enumerate(zip(cells, judged, strict=True))
    ]


def make_cells(tables: RunTables, rows: Sequence[Row]) -> list[PlotCell]:
    """Returns the cells of a run directory, given its summary rows."""
    conditions_by_cell, runs = cell_conditions.read_conditions(tables), metrics.per_run(tables)
    user_protocol_names = user_protocols.list_user_protocols([tables])
    cells = []
    for row in rows:
        conditions = conditions_by_cell[row["cell"]]
        is_valid_run = (runs["cell"] == row["cell"]) & ~runs["voided"].astype(bool)
        bounds = censoring.compute_lower_bounds(row, runs[is_valid_run])
        settings = {name.replace(" ", "."): value for name, value in conditions.settings.items()}
        if conditions.is_live:
            settings["faults"] = fault_names.name_live_faults(conditions)
        cells.append(
            PlotCell(
                conditions,
                row,
                settings,
                bounds,
                conditions.protocol in user_protocol_names,
            )
        )
    return cells


def make_comparable(cells: Sequence[PlotCell]) -> list[PlotCell]:
    """Returns copies of the cells whose settings can be compared in one plot.

    A topology parameter that has the prefix `topology.` in one cell gets it in all cells. A field
    that varies within an impairment becomes a setting of its own, such as `core.delay_ms`. Cells
    whose settings are all equal are numbered in an extra setting.
    """
    parameters = [cell.conditions.parameters for cell in cells]
    settings = long_values.replace_digests([cell.settings for cell in cells], parameters)
    prefixed_names = {
        name for cell_settings in settings for name in cell_settings if name.startswith("topology.")
    }
    for cell, cell_settings in zip(cells, settings, strict=True):
        for name in cell.conditions.parameters:
            if f"topology.{name}" in prefixed_names - cell_settings.keys():
                cell_settings[f"topology.{name}"] = cell_settings.pop(name)
    optional_parameters.fill_in_parameters(settings, parameters)
    for name in (*_IMPAIRMENTS, *optional_parameters.find_levels(parameters)):
        setting = f"topology.{name}" if f"topology.{name}" in prefixed_names else name
        for varying, numbers in _find_varying_fields(cells, name).items():
            for cell_settings, number in zip(settings, numbers, strict=True):
                cell_settings.pop(setting, None)
                cell_settings[f"{name}.{varying}"] = number
    for name in _WITH_PLACES:
        if varied := long_values.find_varied_number([own.get(name) for own in parameters]):
            varying, numbers = varied
            for cell_settings, number in zip(settings, numbers, strict=True):
                cell_settings.pop(name, None)
                cell_settings[".".join([name, *varying.rsplit(" ", 1)])] = number
    for name in {
        name for cell_settings in settings for name in cell_settings if name.endswith(".nodes")
    }:
        _mark_node_shares(settings, name)
    repetition_counts: dict[frozenset[Any], int] = {}
    for cell, cell_settings in zip(cells, settings, strict=True):
        key = frozenset([*cell_settings.items(), cell.metrics]) - {(RESULT, cell.conditions.result)}
        cell_settings[REPETITION] = repetition_counts[key] = repetition_counts.get(key, 0) + 1
    return [
        replace(cell, settings=cell_settings)
        for cell, cell_settings in zip(cells, settings, strict=True)
    ]


def _mark_node_shares(settings: Sequence[dict[str, Any]], name: str) -> None:
    """Marks the values of a fault's setting `nodes` that are shares of the nodes, so that they are
    not plotted as counts. If all values are shares, the setting gets the suffix `.ratio`. Otherwise
    each share becomes a text such as "25%"."""
    with_any_value = [cell_settings for cell_settings in settings if name in cell_settings]
    with_share = [
        cell_settings for cell_settings in with_any_value if isinstance(cell_settings[name], float)
    ]
    for cell_settings in with_share:
        if len(with_share) == len(with_any_value):
            cell_settings[f"{name}.ratio"] = cell_settings.pop(name)
        else:
            cell_settings[name] = f"{100 * cell_settings[name]:g}%"


def _find_varying_fields(cells: Sequence[PlotCell], parameter: str) -> dict[str, list[Any]]:
    """Returns each field of an impairment, such as `delay_ms`, that varies between cells, with its
    value in each cell.

    The result is empty unless all cells give the same fields, because the value of an omitted field
    is not known here. The exception is a core that is known to lose nothing: if it has no fields,
    it counts as `loss_ratio=0`.
    """
    routers_and_fields = [
        split_core(str(cell.conditions.parameters.get(parameter) or "")) for cell in cells
    ]
    if len({routers for routers, _ in routers_and_fields}) > 1:
        return {}
    try:
        impairments = [parse(fields) for _, fields in routers_and_fields]
    except GraphError:  # a user's own parameter of this name
        return {}
    if parameter.startswith("core") and any(impairments):
        impairments = [
            {"loss_ratio": 0.0}
            if not impairment and cell.conditions.loses_only_at_receivers
            else impairment
            for cell, impairment in zip(cells, impairments, strict=True)
        ]
    if any(
        impairment.keys() != impairments[0].keys() or None in impairment.values()
        for impairment in impairments
    ):
        return {}
    fields = {name: [impairment[name] for impairment in impairments] for name in impairments[0]}
    return {name: numbers for name, numbers in fields.items() if len(set(numbers)) > 1}


def list_distinct_values(cells: Iterable[PlotCell], setting: str) -> list[Any]:
    """Returns the distinct values of a setting: numbers in ascending order, and names in the
    experiment's order."""
    distinct = {cell.settings.get(setting): None for cell in cells}
    non_null_values = [value for value in distinct if value is not None]
    return sorted(non_null_values) if all(map(is_number, non_null_values)) else non_null_values


def is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and math.isfinite(value)


def is_numeric(cells: Iterable[PlotCell], setting: str) -> bool:
    """Returns whether all values of a setting are numbers, so that it can have a numeric axis."""
    return setting != REPETITION and all(map(is_number, list_distinct_values(cells, setting)))


def group_cells(
    cells: Sequence[PlotCell], settings: Sequence[str]
) -> dict[tuple[Any, ...], list[PlotCell]]:
    """Groups the cells by their values of some settings. The groups are sorted: numbers in
    ascending order, and names in the experiment's order."""
    ranks = [
        {value: index for index, value in enumerate(list_distinct_values(cells, name))}
        for name in settings
    ]

    def rank_cell(cell: PlotCell) -> list[int]:
        return [
            rank_of_value.get(value, -1)
            for rank_of_value, value in zip(ranks, cell.key(settings), strict=True)
        ]

    cells_by_key: dict[tuple[Any, ...], list[PlotCell]] = {}
    for cell in sorted(cells, key=rank_cell):
        cells_by_key.setdefault(cell.key(settings), []).append(cell)
    return cells_by_key


def count_combinations(cells: Iterable[PlotCell], settings: Sequence[str]) -> int:
    """Counts the distinct combinations of values that these settings have among the cells."""
    return len({cell.key(settings) for cell in cells})


def find_varied_settings(cells: Sequence[PlotCell]) -> list[str]:
    """Returns the settings in which the cells differ."""
    names = dict.fromkeys(name for cell in cells for name in cell.settings)
    ordered_names = [
        *_PRIMARY_SETTINGS,
        *(name for name in names if name not in (*_PRIMARY_SETTINGS, *_DERIVED_SETTINGS)),
        *_DERIVED_SETTINGS,
    ]
    return [name for name in ordered_names if count_combinations(cells, [name]) > 1]


def find_multivalued_settings(cells: Sequence[PlotCell]) -> list[str]:
    """Returns the varied settings that have several values, and are not only missing in some
    cells."""
    return [
        name for name in find_varied_settings(cells) if len(list_distinct_values(cells, name)) > 1
    ]
