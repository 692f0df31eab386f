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
from testbed.reports.plots._general.layout import MOST_LINES
from testbed.reports.plots._view import View

PACKETS, _BYTES, _PER_MULTICAST = _router_groups.MEASURES
_OF_CORE = {
    figures.LOAD: PACKETS,
    "core_bytes_per_round": _BYTES,
    "core_packets_per_multicast": _PER_MULTICAST,
    "added_core_packets": _PER_MULTICAST,
}
"""The metric of single routers for each metric of the core."""
_NOTES = {
    "router": "A router's load includes the packets within its own subnets.",
    "level": "A level has the routers that are so many hops from the core. Its load is that of "
    "these routers together: a packet counts each time it leaves the level, even within a subnet.",
}


def divided(tables: Sequence[RunTables], view: View) -> tuple[list[Cell], View, str]:
    """The cells, the view and a note for the plot. If the view names `router` or `level`, there is
    a cell for each. Raises `UsageError` if the runs or the metrics cannot be divided so."""
    cells = cells_of(tables)
    roles = {
        name: option(role, name)
        for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col))
        if name in _NOTES and not any(name in cell.settings for cell in cells)
    }
    if not roles:
        return cells, view, ""
    by = "router" if "router" in roles else "level"
    y, note = _metrics(cells, view, roles[by]), _NOTES[by]
    graphs = [cell.conditions.graph for cell in cells if _is_counted(cell)]
    only_core = by == "router" and bool(view.y) and all(name in _OF_CORE for name in view.y)
    if ("level" in roles or only_core) and not all(graph.cores for graph in graphs):
        raise UsageError(
            f"{roles.get('level', roles[by])}: a network of these runs has no core; name its core "
            f"routers in the setting core, or try {option('hue', 'router')} alone"
        )
    names = {router.name for graph in graphs for router in graph.routers}
    if view.hue == "router" and len(names) > MOST_LINES and all(graph.cores for graph in graphs):
        only_core, note = True, f"Only the core is drawn, of {len(names)} routers. {note}"
    parts = [part for each in tables for part in _parts(each, [*roles], y, only_core)]
    if lacking := len(cells) - len(graphs):
        note += f" Not drawn: {lacking} of {len(cells)} cells, which have no counts of routers."
    return parts, replace(view, y=y), note


def _is_counted(cell: Cell) -> bool:
    return "busiest_router" in cell.row


def _metrics(cells: Sequence[Cell], view: View, asked: str) -> tuple[str, ...]:
    if not any(map(_is_counted, cells)):
        raise UsageError(
            f"{asked}: these runs have no counts of single routers, because they are void, old "
            "or of a model of rounds; run them again on hosts or in the event simulator"
        )
    for name in view.y:
        if name not in (known := [*_router_groups.MEASURES, *_OF_CORE]):
            raise UsageError(
                f"{option('y', name)}: {asked} divides only a load; name one of {', '.join(known)}"
            )
    commonest = max(PACKETS, _PER_MULTICAST, key=lambda name: sum(name in c.row for c in cells))
    return tuple(_OF_CORE.get(name, name) for name in view.y or [commonest])


def _parts(
    tables: RunTables, settings: Sequence[str], y: Sequence[str], only_core: bool
) -> Iterator[Cell]:
    routers, links = (
        {load.cell: load for load in loads.by_cell(tables, kind)} for kind in loads.KINDS
    )
    for cell in filter(_is_counted, cells_of([tables])):
        counts = routers[cell.row["cell"]], links.get(cell.row["cell"])
        for names, group in _groups(cell, "router" in settings, only_core):
            row = dict(cell.row)
            for metric in (name for name in y if name in row):
                values = _router_groups.measurements(metric, group, *counts)
                row[metric] = row[metric] | cell_summary.describe(values[~np.isnan(values)])
            own = {**cell.settings, **{name: names[name] for name in settings}}
            yield replace(cell, row=row, settings=own, lower_bounds={}, routers=group)


def _groups(
    cell: Cell, singly: bool, only_core: bool
) -> Iterator[tuple[dict[str, str], frozenset[str]]]:
    """Each level or router from the core down, with its values of the two settings."""
    graph = cell.conditions.graph
    levels = _router_groups.levels(graph) or [frozenset(graph.numbers)]
    titles = [router.title for router in graph.routers]
    for hops, level in enumerate(levels[:1] if only_core else levels):
        names = {"level": str(hops or "0 (core)")}
        if not singly:
            yield names, level
            continue
        for router in (each for each in graph.routers if each.name in level):
            title = router.title if titles.count(router.title) == 1 else router.name
            mark = " (core)" * (router.name in graph.cores)
            yield names | {"router": title + mark}, frozenset([router.name])
