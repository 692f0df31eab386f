"""The settings `router` and `level`, which divide the load of each cell among its routers."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

import numpy as np

from testbed._spelling import option
from testbed.analysis.queries import _router_groups, loads
from testbed.analysis.summaries import cell_summary, figures
from testbed.errors import UsageError
from testbed.records.tables import RunTables
from testbed.reports.plots._general.cells import Cell, cells_of
from testbed.reports.plots._general.layout import MAX_LINES
from testbed.reports.plots._view import View

PACKETS, _BYTES, _PER_MULTICAST = _router_groups.MEASURES
_ROUTER_METRIC_FOR = {
    figures.LOAD: PACKETS,
    "core_bytes_per_round": _BYTES,
    "core_packets_per_multicast": _PER_MULTICAST,
    "added_core_packets": _PER_MULTICAST,
}
"""Maps each metric of the core to the matching metric of a single router."""
_NOTES = {
    "router": "A router's load includes the packets within its own subnets.",
    "level": "A level has the routers that are so many hops from the core. Its load is that of "
    "these routers together: a packet counts each time it leaves the level, even within a subnet.",
}


def split_cells(tables: Sequence[RunTables], view: View) -> tuple[list[Cell], View, str]:
    """Returns the cells to draw, the view and a footnote. If the view names `router` or `level`,
    each cell is split into one per router or level. Raises `UsageError` if the runs or metrics do
    not allow that."""
    cells = cells_of(tables)
    user_options = {
        name: option(role, name)
        for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col))
        if name in _NOTES and not any(name in cell.settings for cell in cells)
    }
    if not user_options:
        return cells, view, ""
    by = "router" if "router" in user_options else "level"
    y, note = _choose_metrics(cells, view, user_options[by]), _NOTES[by]
    graphs = [cell.conditions.graph for cell in cells if _has_router_counts(cell)]
    only_core = (
        by == "router" and bool(view.y) and all(name in _ROUTER_METRIC_FOR for name in view.y)
    )
    if ("level" in user_options or only_core) and not all(graph.cores for graph in graphs):
        raise UsageError(
            f"{user_options.get('level', user_options[by])}: a network of these runs has no core; "
            f"name its core routers in the setting core, or try {option('hue', 'router')} alone"
        )
    names = {router.name for graph in graphs for router in graph.routers}
    if view.hue == "router" and len(names) > MAX_LINES and all(graph.cores for graph in graphs):
        only_core, note = True, f"Only the core is drawn, of {len(names)} routers. {note}"
    router_cells = [
        part for each in tables for part in _make_router_cells(each, [*user_options], y, only_core)
    ]
    if uncounted_cells := len(cells) - len(graphs):
        note += (
            f" Not drawn: {uncounted_cells} of {len(cells)} cells, which have no counts of routers."
        )
    return router_cells, replace(view, y=y), note


def _has_router_counts(cell: Cell) -> bool:
    return "busiest_router" in cell.row


def _choose_metrics(cells: Sequence[Cell], view: View, user_option: str) -> tuple[str, ...]:
    if not any(map(_has_router_counts, cells)):
        raise UsageError(
            f"{user_option}: these runs have no counts of single routers, because they are void, "
            "old or of a model of rounds; run them again on hosts or in the event simulator"
        )
    for name in view.y:
        if name not in (known := [*_router_groups.MEASURES, *_ROUTER_METRIC_FOR]):
            raise UsageError(
                f"{option('y', name)}: {user_option} divides only a load; "
                f"name one of {', '.join(known)}"
            )
    commonest = max(PACKETS, _PER_MULTICAST, key=lambda name: sum(name in c.row for c in cells))
    return tuple(_ROUTER_METRIC_FOR.get(name, name) for name in view.y or [commonest])


def _make_router_cells(
    tables: RunTables, settings: Sequence[str], y: Sequence[str], only_core: bool
) -> Iterator[Cell]:
    routers, links = (
        {load.cell: load for load in loads.by_cell(tables, kind)} for kind in loads.KINDS
    )
    for cell in filter(_has_router_counts, cells_of([tables])):
        counts = routers[cell.row["cell"]], links.get(cell.row["cell"])
        for names, group in _group_routers(cell, "router" in settings, only_core):
            row = dict(cell.row)
            for metric in (name for name in y if name in row):
                values = _router_groups.measurements(metric, group, *counts)
                row[metric] = row[metric] | cell_summary.describe(values[~np.isnan(values)])
            cell_settings = {**cell.settings, **{name: names[name] for name in settings}}
            yield replace(cell, row=row, settings=cell_settings, lower_bounds={}, routers=group)


def _group_routers(
    cell: Cell, per_router: bool, only_core: bool
) -> Iterator[tuple[dict[str, str], frozenset[str]]]:
    """Yields the routers level by level from the core outwards, or one by one with `per_router`.
    Each group comes with its values of the settings `level` and `router`."""
    graph = cell.conditions.graph
    levels = _router_groups.levels(graph) or [frozenset(graph.numbers)]
    titles = [router.title for router in graph.routers]
    for hops, level in enumerate(levels[:1] if only_core else levels):
        names = {"level": str(hops or "0 (core)")}
        if not per_router:
            yield names, level
            continue
        for router in (each for each in graph.routers if each.name in level):
            title = router.title if titles.count(router.title) == 1 else router.name
            mark = " (core)" * (router.name in graph.cores)
            yield names | {"router": title + mark}, frozenset([router.name])
