"""Splits the arrival times and the coverage of each cell by the subnet of the receivers. The plot
treats `subnet` like a setting of the cells.

An experiment draws the source of each run at random. A subnet behind a bad link is the last to be
reached in most runs, but the first in those that begin in it. A mean over all runs would hide the
bad link, so the two kinds of run get separate points.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import subnet_arrivals
from testbed.analysis.queries.load import independent_runs
from testbed.errors import UsageError
from testbed.evaluation.rows import cell_row, cell_summary, figures, intervals
from testbed.records.tables import RunTables
from testbed.reports.plots.general import censoring, labels, name_lookup
from testbed.reports.plots.general.cells import SUBNET, PlotCell, cells_of
from testbed.reports.plots.view import View
from testbed.spelling import join_words, spell_option
from topologies.graph import Graph

LOCAL, REMOTE, SEVERAL = "source in the same subnet", "source in another subnet", "several sources"


def is_requested(tables: Sequence[RunTables], view: View) -> bool:
    """Returns whether the view asks for the subnets, and not for a user's setting of that name."""
    return SUBNET in (view.x, view.hue, view.col) and not name_lookup.match_settings(
        cells_of(tables), SUBNET
    )


def name_subnets(graph: Graph) -> dict[str, str]:
    """Returns the label of each subnet that has hosts: `s2`, or `s2 (Berlin)` if the user's network
    names its router."""
    names = {}
    for subnet in graph.subnets:
        if graph.span(subnet.name):
            router = graph.router(subnet.router).title
            is_numbered = re.fullmatch(r"r\d+", router)
            names[subnet.name] = subnet.name if is_numbered else f"{subnet.name} ({router})"
    return names


def split_cells(tables: Sequence[RunTables], view: View) -> tuple[list[PlotCell], View, str]:
    """Returns a cell for each cell and subnet, the view with its metrics, and a footnote. Raises
    `UsageError` if the runs or metrics do not allow that."""
    role = next(name for name in ("x", "hue", "col") if getattr(view, name) == SUBNET)
    option, whole_cells = spell_option(role, SUBNET), cells_of(tables)
    _check_other_roles(whole_cells, view, option)
    runs_by_cell = []
    source_subnets = set()
    for each in tables:
        for cell in cells_of([each]):
            if (table := _tabulate_runs(each, cell)) is not None:
                runs_by_cell.append((each, cell, table))
                source_subnets |= {*table[table["sources"] > 0].index.get_level_values(SUBNET)}
    cells: list[PlotCell] = []
    for each, cell, table in runs_by_cell:
        cells += _split_cell(each, cell, table, by_source=len(source_subnets) > 1)
    if not cells:
        raise UsageError(
            f"{option}: these runs have no deliveries from a source, because they are void or "
            "saturated, only detect failures, or stored no deliveries; run an experiment such as "
            "latency in emulation or in the event simulator"
        )
    available = [name for name in subnet_arrivals.METRICS if any(name in c.row for c in cells)]
    for name in view.y:
        if name not in available:
            raise UsageError(
                f"{spell_option('y', name)}: {option} applies only to arrival times and coverage; "
                f"choose one of {', '.join(available)}"
            )
    notes = ["Each point covers the hosts of one subnet."]
    if len(source_subnets) == 1:
        notes.append(f"The source is in {min(source_subnets)}, and counts as one of its hosts.")
    elif any(cell.settings[labels.SOURCE_SUBNET] == LOCAL for cell in cells):
        notes.append("The source differs between runs, and counts as a host of its subnet.")
    else:
        notes.append("Each run has several sources.")
    if not view.y:
        names, note = _choose_metrics(cells)
        view = replace(view, y=names)
        notes.append(note)
    has_misses = any(figures.count_hosts("missed", cell.row) > 0 for cell in whole_cells)
    if has_misses and {*view.y} & {*subnet_arrivals.TIMES_TO_RECEIVERS}:
        notes.append("The times exclude hosts that were missed.")
    if omitted := len(whole_cells) - len(runs_by_cell):
        notes.append(
            f"Not drawn: {omitted} of {len(whole_cells)} configurations without arrival times."
        )
    return cells, view, " ".join(filter(None, notes))


def _check_other_roles(cells: Sequence[PlotCell], view: View, option: str) -> None:
    for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col)):
        is_other_split = name in ("router", "level") or (role == "x" and name in metrics.names())
        if is_other_split and not name_lookup.match_settings(cells, name):
            options = join_words([option, spell_option(role, name)])
            raise UsageError(f"{options} cannot be combined; draw a plot for each")


def _choose_metrics(cells: Sequence[PlotCell]) -> tuple[tuple[str, ...], str]:
    """Returns the default metrics, and a sentence if the coverage needs no panel."""
    rows = [cell.row for cell in cells]
    time = figures.choose_summary_figures(rows).time
    is_scaled_to_ms = time is not None and time.factor == 1000
    is_in_rounds = all("t_ave" in row for row in rows) and not is_scaled_to_ms
    names = ["t_ave" if is_in_rounds else "seconds_to_arrival"]
    # Hosts that are down or cut off do not count as missed, so `reach` shows them.
    for name, best in (("residue", 0), ("delivery_ratio", 1), ("reach", 1)):
        if name == "reach" and not any(map(figures.count_removed_hosts, rows)):
            continue
        if any(figures.make_figure(name).mean(row).value != best for row in rows if name in row):
            names.append(name)
    return tuple(names), "" if names[1:] else "No host was missed in any run."


def _tabulate_runs(tables: RunTables, cell: PlotCell) -> pd.DataFrame | None:
    """Returns the metrics of a cell's valid runs by run and subnet, with the columns that say why a
    run did not finish; None if the cell has no deliveries from a source."""
    runs = metrics.per_run(tables)
    runs = runs[(runs["cell"] == cell.row["cell"]) & ~runs["voided"].astype(bool)]
    if "seconds_to_arrival" not in cell.row or not tables.deliveries["run"].isin(runs["run"]).any():
        return None
    table = subnet_arrivals.tabulate_metrics(tables, runs, cell.conditions.graph)
    whole = runs.set_index("run").reindex(table.index.get_level_values("run"))
    is_incomplete = table["hosts_reached"] < table["correct"]
    table["censored"] = is_incomplete & (whole["censored"].to_numpy() > 0)
    table["backlog_bytes"] = whole["backlog_bytes"].to_numpy()
    has_absent_hosts = table["correct"] < table["hosts"]
    table["hosts_cut_off"] = has_absent_hosts & (whole["hosts_cut_off"].to_numpy() > 0)
    is_dead = (table["correct"] == 0) & ~table["hosts_cut_off"]
    table[is_dead] = table[is_dead].replace(np.inf, np.nan)  # no delivery was due there
    return table


def _split_cell(
    tables: RunTables, cell: PlotCell, table: pd.DataFrame, *, by_source: bool
) -> Iterator[PlotCell]:
    has_one_source = table["sources"].groupby("run").transform("sum") <= 1
    places = np.where(has_one_source, np.where(table["sources"] > 0, LOCAL, REMOTE), SEVERAL)
    parts: list[tuple[dict[str, str], pd.DataFrame]] = [({}, table)]
    if by_source:
        parts = [({labels.SOURCE_SUBNET: p}, table[places == p]) for p in (REMOTE, LOCAL, SEVERAL)]
    for subnet, label in name_subnets(cell.conditions.graph).items():
        for settings, part in parts:
            runs = part[part.index.get_level_values(SUBNET) == subnet].droplevel(SUBNET)
            if len(runs):
                yield _make_cell(tables, cell, runs, subnet, {SUBNET: label, **settings})


def _make_cell(
    tables: RunTables, cell: PlotCell, runs: pd.DataFrame, subnet: str, settings: dict[str, str]
) -> PlotCell:
    """Returns the part of a cell that shows one subnet in these `runs`."""
    # The user's claims are about the whole network.
    row: dict[str, Any] = {**cell.row, "bounds": [], "laws": [], "comparisons": []}
    for name in subnet_arrivals.METRICS:
        if row.pop(name, None) and name in runs and runs[name].notna().any():
            row[name] = _summarize(tables, name, runs)
    subnet_row = cell_row.merge(row)
    return replace(
        cell,
        row=subnet_row,
        settings={**cell.settings, **settings},
        lower_bounds=censoring.compute_lower_bounds(subnet_row, runs),
        subnet=subnet,
        claims={},
        cheapest="",
    )


def _summarize(tables: RunTables, metric: str, runs: pd.DataFrame) -> dict[str, Any]:
    """Returns the entry of a summary row for a metric in one subnet's `runs`."""
    values, hosts = runs[metric].dropna(), int(runs["hosts"].iloc[0])
    samples = independent_runs.merge_draws(tables, values.index, values)
    entry: dict[str, Any] = cell_summary.summarize_values(samples)
    entry |= {"n": len(values), "infinite": int(np.isinf(values).sum())}
    if len(samples) < len(values):
        entry["draws"] = len(samples)
    return intervals.fit_interval(
        metric, {metric: entry, "nodes": hosts}, samples, cell_summary.CONFIDENCE_LEVEL
    )
