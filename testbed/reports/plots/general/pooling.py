"""Joins cells that have the same conditions, such as the runs that a validation added later."""

import math
from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from testbed.analysis.stats.estimates import Estimate
from testbed.evaluation.rows import cell_row, figures
from testbed.reports.plots.general.cells import PlotCell
from testbed.reports.plots.general.censoring import LowerBound
from testbed.reports.plots.style import mean_intervals


def pool_cells(cells: Sequence[PlotCell], metrics: Sequence[str]) -> PlotCell:
    """Returns one cell with the runs of all these cells. Only the given metrics are updated."""
    cells = [cell for cell in cells if figures.has_result(cell.row)] or cells[:1]
    if len(cells) == 1:
        return cells[0]
    row, bounds = {**cells[0].row}, {}
    for count in ("runs", "voided", "stopped_runs"):
        row[count] = sum(cell_row.get_field(cell.row, count, 0) for cell in cells)
    for metric in metrics:
        if measured := [cell for cell in cells if metric in cell.row]:
            row[metric] = _pool_entries([cell_row.get_entry(cell.row, metric) for cell in measured])
        if any(metric in cell.lower_bounds for cell in measured):
            bounds[metric] = _pool_lower_bounds(measured, metric)
    return replace(cells[0], row=cell_row.merge(row), lower_bounds=bounds)


def _pool_entries(entries: Sequence[cell_row.Entry]) -> cell_row.Entry:
    """Returns the mean and Student's interval of the entries' samples taken together."""
    runs = sum(entry["n"] for entry in entries)
    if any(entry["mean"] is None for entry in entries):
        return {"mean": None, "n": runs}
    counts = np.array([entry.get("draws", entry["n"]) for entry in entries])
    means = np.array([entry["mean"] for entry in entries], float)
    deviations = np.array([entry["sd"] or 0.0 for entry in entries])
    samples, mean = int(counts.sum()), float(np.average(means, weights=counts))
    squares = (counts - 1) @ deviations**2 + counts @ (means - mean) ** 2
    error = math.sqrt(squares / (samples - 1) / samples)
    low, high = Estimate(mean, error, samples - 1).interval(mean_intervals.LEVEL)
    return {"mean": mean, "low": max(low, 0.0), "high": high, "n": runs, "draws": samples}


def _pool_lower_bounds(cells: Sequence[PlotCell], metric: str) -> LowerBound:
    """Returns the mean over the runs that have a value or a lower bound."""
    total, runs, unfinished, left_out = 0.0, 0, 0, 0
    for cell in cells:
        entry = cell_row.get_entry(cell.row, metric)
        bound = cell.lower_bounds.get(metric) or LowerBound(entry["mean"] or 0.0, 0, 0)
        unfinished += bound.unfinished
        left_out += bound.left_out
        if counted := entry["n"] - bound.left_out:
            total += counted * bound.value
            runs += counted
    return LowerBound(total / runs if runs else math.inf, unfinished, left_out)
