"""Computes a lower bound for each mean that is unknown because some runs did not finish.

A run that was stopped at its horizon counts with its value at that time. A run that ended with
hosts cut off counts with the time of the other hosts. A run whose multicast died out has no time,
and is left out.
"""

from __future__ import annotations

import math
from typing import NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis.queries import outcomes
from testbed.analysis.summaries import _equal_terms, figures

_SPREAD_TIMES = ("rounds_to_half", "rounds_to_all", "seconds_to_half", "seconds_to_all")
"""The time metrics for which the horizon of a stopped run is a lower bound."""


class LowerBound(NamedTuple):
    value: float
    """The bound, in the unit of the metric; infinite if no run has a value."""
    unfinished: int
    left_out: int
    """The number of unfinished runs that do not contribute to `value`."""


def lower_bounds(row: figures.Row, runs: pd.DataFrame) -> dict[str, LowerBound]:
    """Returns a lower bound for each metric that is unfinished in some of a cell's valid `runs`."""
    flags = runs.reindex(columns=["censored", "hosts_cut_off"]).to_numpy(float).T > 0
    stopped, cut_off = flags[0] & bool(figures.stopped(row)), flags[1]
    is_single_multicast = "delivery_ratio" not in row
    growing_metrics = (*outcomes.ARRIVAL_TIMES, "traffic_to_last")
    bounds = {}
    for name, summary in row.items():
        if not (isinstance(summary, dict) and "infinite" in summary):
            continue
        if name not in growing_metrics and _equal_terms.is_lower_bound(name, row):
            bounds[name] = LowerBound(summary["mean"], min(row["runs_cut_short"], summary["n"]), 0)
        if name not in runs or name in bounds:
            continue
        values = runs[name].to_numpy(float, copy=True)
        unfinished = np.isinf(values) | (stopped & (name in growing_metrics))
        unfinished |= cut_off & (name in (*_SPREAD_TIMES, *outcomes.ARRIVAL_TIMES))
        if name == "seconds_to_last_notice" and row.get("only_detects"):
            unfinished |= runs["noticed"].to_numpy(float) < 1
        unfinished &= ~np.isnan(values)
        if not unfinished.any():
            continue
        if name in _SPREAD_TIMES and is_single_multicast and row.get("stopped_after_rounds"):
            period = row["round_s"] if name.startswith("seconds") else 1
            values[np.isinf(values) & stopped] = row["stopped_after_rounds"] * period
        finite_values = values[np.isfinite(values)]
        value = float(finite_values.mean()) if len(finite_values) else math.inf
        bounds[name] = LowerBound(value, int(unfinished.sum()), int(np.isinf(values).sum()))
    if row.get("only_detects") and figures.figure("noticed").mean(row).value == 0:
        never = LowerBound(math.inf, len(runs), len(runs))
        bounds |= dict.fromkeys(("seconds_to_first_notice", "seconds_to_last_notice"), never)
    return bounds
