"""Splits the load of each cell by router, or by level, which is a router's distance from the core
in hops. The plot treats `router` and `level` like settings of the cells."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from testbed.errors import UsageError
from testbed.evaluation.rows import router_rows
from testbed.evaluation.rows.router_rows import PACKETS, PER_MULTICAST, has_router_counts
from testbed.records.tables import RunTables
from testbed.reports.plots.general.cells import PlotCell, cells_of
from testbed.reports.plots.general.layout import MAX_LINES
from testbed.reports.plots.view import View
from testbed.spelling import spell_option
from topologies.graph import Graph

FOOTNOTES = {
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
        if name in FOOTNOTES and not any(name in cell.settings for cell in cells)
    }
    if not user_options:
        return cells, view, ""
    split_setting = "router" if "router" in user_options else "level"
    metric_names = _choose_metrics(cells, view, user_options[split_setting])
    note = _explain_split(split_setting, tables)
    graphs = [cell.conditions.graph for cell in cells if has_router_counts(cell.row)]
    is_core_only = (
        split_setting == "router"
        and bool(view.y)
        and all(name in router_rows.ROUTER_METRIC_FOR for name in view.y)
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
    note = FOOTNOTES[split_setting]
    if split_setting == "level" and any(map(_has_returned_packets, tables)):
        note += (
            " However, a packet that the next router returns to the core is counted there only "
            "once."
        )
    return note


def _has_returned_packets(tables: RunTables) -> bool:
    return "returned_packets" in tables.routers and bool(tables.routers["returned_packets"].any())


def _choose_metrics(cells: Sequence[PlotCell], view: View, user_option: str) -> tuple[str, ...]:
    """Returns the router metrics to draw. `user_option` is the option that asked for the split, for
    error messages."""
    router_rows.check_router_counts([cell.row for cell in cells], user_option)
    default_metric = max(
        PACKETS, PER_MULTICAST, key=lambda name: sum(name in cell.row for cell in cells)
    )
    return tuple(
        router_rows.find_router_metric(name, spell_option("y", name), user_option)
        for name in view.y or [default_metric]
    )


def _make_router_cells(
    tables: RunTables, split_settings: Sequence[str], metric_names: Sequence[str], only_core: bool
) -> Iterator[PlotCell]:
    """Yields a copy of each cell for each router or level, with the load of those routers in its
    row. `split_settings` holds `router`, `level` or both."""
    counts = router_rows.RouterLoads(tables)
    for cell in (cell for cell in cells_of([tables]) if has_router_counts(cell.row)):
        labelled = label_groups(cell.conditions.graph, split_settings, only_core)
        rows = counts.summarize(cell.row, [*labelled], metric_names)
        for (group, labels), row in zip(labelled.items(), rows, strict=True):
            yield replace(
                cell,
                row=row,
                settings={**cell.settings, **labels},
                lower_bounds={},
                routers=group.routers,
                level=group.level,
                claims={},
                cheapest="",
            )


def label_groups(
    graph: Graph, split_settings: Sequence[str], only_core: bool
) -> dict[router_rows.RouterGroup, dict[str, str]]:
    """Maps each router or level to its values of the `split_settings`."""
    labelled = {}
    for group in router_rows.list_groups(graph, "router" in split_settings):
        if not (only_core and group.level):
            labels = {"level": str(group.level or "0 (core)"), "router": group.name}
            labelled[group] = {name: labels[name] for name in split_settings}
    return labelled
