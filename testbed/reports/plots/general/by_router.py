"""Splits the load of each cell by router, or by level, which is a router's distance from the core
in hops. The plot treats `router` and `level` like settings of the cells."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from testbed.analysis.queries.load import independent_runs, loads, router_groups
from testbed.errors import UsageError
from testbed.evaluation.rows import cell_row, cell_summary, figures, intervals
from testbed.records.tables import RunTables
from testbed.reports.plots.general.cells import PlotCell, cells_of
from testbed.reports.plots.general.layout import MAX_LINES
from testbed.reports.plots.view import View
from testbed.spelling import spell_option
from topologies.model.link_levels import group_routers_by_level

# The metrics of a router: packets per round, bytes per round, and packets per multicast.
PACKETS, _BYTES, _PER_MULTICAST = router_groups.MEASURES
_ROUTER_METRIC_FOR = {
    figures.CORE_LOAD_METRIC: PACKETS,
    "core_bytes_per_round": _BYTES,
    "core_packets_per_multicast": _PER_MULTICAST,
    "added_core_packets": _PER_MULTICAST,
}
"""Maps each metric of the core to the matching metric of a single router."""
_FOOTNOTES = {
    "router": "A router's load includes the packets within its own subnets.",
    "level": (
        "A level consists of the routers at that hop count from the core. Its load is their "
        "total: a packet is counted each time it leaves the level, even within a subnet."
    ),
}


def split_cells(tables: Sequence[RunTables], view: View) -> tuple[list[PlotCell], View, str]:
    """Returns the cells to draw, the view and a footnote. If the view names `router` or `level`,
    each cell is split into one per router or level. Raises `UsageError` if the runs or metrics do
    not allow that."""
    cells = cells_of(tables)
    user_options = {
        name: spell_option(role, name)
        for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col))
        if name in _FOOTNOTES and not any(name in cell.settings for cell in cells)
    }
    if not user_options:
        return cells, view, ""
    split_setting = "router" if "router" in user_options else "level"
    metric_names = _choose_metrics(cells, view, user_options[split_setting])
    note = _explain_split(split_setting, tables)
    graphs = [cell.conditions.graph for cell in cells if _has_router_counts(cell)]
    is_core_only = (
        split_setting == "router"
        and bool(view.y)
        and all(name in _ROUTER_METRIC_FOR for name in view.y)
    )
    if ("level" in user_options or is_core_only) and not all(graph.cores for graph in graphs):
        user_option = user_options.get("level", user_options[split_setting])
        raise UsageError(
            f"{user_option}: a network of these runs has no core; "
            f"name its core routers in the setting core, or try {spell_option('hue', 'router')} "
            "alone"
        )
    router_names = {router.name for graph in graphs for router in graph.routers}
    if (
        view.hue == "router"
        and len(router_names) > MAX_LINES
        and all(graph.cores for graph in graphs)
    ):
        is_core_only, note = (
            True,
            f"Only the core is drawn, because there are {len(router_names)} routers. {note}",
        )
    router_cells = [
        router_cell
        for run_tables in tables
        for router_cell in _make_router_cells(
            run_tables, [*user_options], metric_names, is_core_only
        )
    ]
    if omitted_count := len(cells) - len(graphs):
        note += (
            f" Not drawn: {omitted_count} of {len(cells)} cells, which have no per-router counters."
        )
    return router_cells, replace(view, y=metric_names), note


def _explain_split(split_setting: str, tables: Sequence[RunTables]) -> str:
    """Returns the footnote that says what the load of a router or a level includes."""
    note = _FOOTNOTES[split_setting]
    if split_setting == "level" and any(map(_has_returned_packets, tables)):
        note += (
            " However, a packet that the next router returns to the core is counted there only "
            "once."
        )
    return note


def _has_returned_packets(tables: RunTables) -> bool:
    return "returned_packets" in tables.routers and bool(tables.routers["returned_packets"].any())


def _has_router_counts(cell: PlotCell) -> bool:
    return "busiest_router" in cell.row


def _choose_metrics(cells: Sequence[PlotCell], view: View, user_option: str) -> tuple[str, ...]:
    """Returns the router metrics to draw. `user_option` is the option that asked for the split, for
    error messages."""
    if not any(map(_has_router_counts, cells)):
        raise UsageError(
            f"{user_option}: these runs have no per-router counters, because they are void, from "
            "an older version or from a round-based model; repeat them in emulation or in the "
            "event simulator"
        )
    for name in view.y:
        if name not in (load_metrics := [*router_groups.MEASURES, *_ROUTER_METRIC_FOR]):
            raise UsageError(
                f"{spell_option('y', name)}: {user_option} applies only to load metrics; choose "
                f"one of {', '.join(load_metrics)}"
            )
    default_metric = max(
        PACKETS, _PER_MULTICAST, key=lambda name: sum(name in cell.row for cell in cells)
    )
    return tuple(_ROUTER_METRIC_FOR.get(name, name) for name in view.y or [default_metric])


def _make_router_cells(
    tables: RunTables, split_settings: Sequence[str], metric_names: Sequence[str], only_core: bool
) -> Iterator[PlotCell]:
    """Yields a copy of each cell for each router or level, with the load of those routers in its
    row. `split_settings` holds `router`, `level` or both."""
    router_loads, link_loads = (
        {load.cell: load for load in loads.read_cell_loads(tables, kind)} for kind in loads.KINDS
    )
    returns = router_groups.count_returns_by_cell(tables)
    for cell in filter(_has_router_counts, cells_of([tables])):
        cell_loads = router_loads[cell.row["cell"]], link_loads.get(cell.row["cell"])
        for group_labels, router_group in _group_routers(
            cell, "router" in split_settings, only_core
        ):
            row: dict[str, Any] = dict(cell.row)
            cell_settings = {
                **cell.settings,
                **{name: group_labels[name] for name in split_settings},
            }
            group_cell = replace(
                cell,
                settings=cell_settings,
                lower_bounds={},
                routers=router_group,
                claims={},
                cheapest="",
            )
            for metric in (name for name in metric_names if name in row):
                values = router_groups.measure_group_load(metric, router_group, *cell_loads)
                if is_whole_core(group_cell) and row["cell"] in returns:
                    values -= router_groups.MEASURES[metric](returns[row["cell"]]).sum(axis=1)
                values = independent_runs.make_samples(tables, cell_loads[0].batches, values)
                row[metric] = row[metric] | cell_summary.summarize_values(values)
                row[metric] = intervals.fit_interval(
                    metric, row, values, cell_summary.CONFIDENCE_LEVEL
                )
            yield replace(group_cell, row=cell_row.merge(row))


def is_whole_core(cell: PlotCell) -> bool:
    """Returns whether a split cell stands for the whole core (level 0), and not for one router. A
    single router counts every pass of a packet."""
    return cell.routers == cell.conditions.graph.cores and "router" not in cell.settings


def _group_routers(
    cell: PlotCell, per_router: bool, only_core: bool
) -> Iterator[tuple[dict[str, str], frozenset[str]]]:
    """Yields the routers level by level from the core outwards, or one by one with `per_router`.
    Each group comes with its values of the settings `level` and `router`."""
    graph = cell.conditions.graph
    levels = group_routers_by_level(graph) or [frozenset(graph.numbers)]
    titles = [router.title for router in graph.routers]
    for hops, level in enumerate(levels[:1] if only_core else levels):
        group_labels = {"level": str(hops or "0 (core)")}
        if not per_router:
            yield group_labels, level
            continue
        for router in (router for router in graph.routers if router.name in level):
            title = router.title if titles.count(router.title) == 1 else router.name
            core_suffix = " (core)" if router.name in graph.cores else ""
            yield group_labels | {"router": title + core_suffix}, frozenset([router.name])
