"""Lower bounds in place of the means that unfinished runs would falsify.

A run that was stopped counts with what it had by then: its horizon, or its cost so far. A run that
ended with hosts cut off has only the time of the other hosts. A run without any time, because its
multicast died out, is left out, so the bound is the mean of the other runs.
"""

from __future__ import annotations

import math
from typing import NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis.queries import outcomes
from testbed.analysis.summaries import _equal_terms, figures

_FROM_START = ("rounds_to_half", "rounds_to_all", "seconds_to_half", "seconds_to_all")
"""Times that exceed the horizon of a run that was stopped before them."""


class LowerBound(NamedTuple):
    value: float
    """In the unit of the metric; infinite if no run has a value."""
    unfinished: int
    left_out: int
    """The unfinished runs that are not in `value`."""


def lower_bounds(row: figures.Row, runs: pd.DataFrame) -> dict[str, LowerBound]:
    """For each metric that some of a cell's healthy `runs` did not finish."""
    flags = runs.reindex(columns=["censored", "hosts_cut_off"]).to_numpy(float).T > 0
    stopped, cut_off = flags[0] & bool(figures.stopped(row)), flags[1]
    is_single = "delivery_ratio" not in row
    growing = (*outcomes.ARRIVAL_TIMES, "traffic_to_last")
    bounds = {}
    for name, summary in row.items():
        if not (isinstance(summary, dict) and "infinite" in summary):
            continue
        if name not in growing and _equal_terms.is_lower_bound(name, row):
            bounds[name] = LowerBound(summary["mean"], min(row["runs_cut_short"], summary["n"]), 0)
        if name not in runs or name in bounds:
            continue
        values = runs[name].to_numpy(float, copy=True)
        unfinished = np.isinf(values) | (stopped & (name in growing))
        unfinished |= cut_off & (name in (*_FROM_START, *outcomes.ARRIVAL_TIMES))
        if name == "seconds_to_last_notice" and row.get("only_detects"):
            unfinished |= runs["noticed"].to_numpy(float) < 1
        unfinished &= ~np.isnan(values)
        if not unfinished.any():
            continue
        if name in _FROM_START and is_single and row.get("stopped_after_rounds"):
            period = row["round_s"] if name.startswith("seconds") else 1
            values[np.isinf(values) & stopped] = row["stopped_after_rounds"] * period
        known = values[np.isfinite(values)]
        value = float(known.mean()) if len(known) else math.inf
        bounds[name] = LowerBound(value, int(unfinished.sum()), int(np.isinf(values).sum()))
    if row.get("only_detects") and figures.figure("noticed").mean(row).value == 0:
        never = LowerBound(math.inf, len(runs), len(runs))
        bounds |= dict.fromkeys(("seconds_to_first_notice", "seconds_to_last_notice"), never)
    return bounds
