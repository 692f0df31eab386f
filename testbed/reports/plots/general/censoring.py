"""Computes a lower bound for each mean that is unknown because some runs did not finish.

The bound is a mean over the runs. A run that was stopped at its horizon contributes its value at
that moment. A run that ended with hosts cut off contributes the time to reach the other hosts. A
run whose multicast died out has no time, and is left out.
"""

import math
from typing import NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import outcomes
from testbed.evaluation.rows import cell_row, figures, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.verdicts.bounds.censoring import count_from_start

_REPORTED_SHARES = {"seconds_to_last_notice": "noticed", "seconds_to_pause_notice": "pause_noticed"}
"""For each time to the last failure report, the fraction of the due reports that were made."""


class LowerBound(NamedTuple):
    """A lower bound on the mean of one metric in one cell."""

    value: float
    """The bound, in the unit of the metric; infinite if no run has a value."""
    unfinished: int
    """The number of runs that did not finish."""
    left_out: int
    """The number of unfinished runs that do not contribute to `value`."""


def compute_lower_bounds(row: Row, runs: pd.DataFrame) -> dict[str, LowerBound]:
    """Returns, by metric, a lower bound for each mean of a cell that unfinished runs leave unknown.
    `row` is the cell's summary, and `runs` are its runs that are not void."""
    flag_columns = runs.reindex(columns=["censored", "hosts_cut_off"]).to_numpy(float).T > 0
    is_stopped, has_cut_off_hosts = (
        flag_columns[0] & bool(figures.count_stopped_runs(row)),
        flag_columns[1],
    )
    is_single_multicast = not cell_row.is_stream(row)
    time_dependent_metrics = (*outcomes.ARRIVAL_TIME_METRICS, "traffic_to_last")
    bounds = {}
    for name, summary in row.items():
        if not (isinstance(summary, dict) and "infinite" in summary):
            continue
        if summary.get("is_lower_bound"):
            bounds[name] = LowerBound(summary["mean"], row["stopped_runs"] or summary["n"], 0)
        elif name not in time_dependent_metrics and measurement_checks.is_lower_bound(name, row):
            bounds[name] = LowerBound(summary["mean"], min(row["runs_cut_short"], summary["n"]), 0)
        elif measurement_checks.omits_queued_bytes(name, row):
            bounds[name] = LowerBound(summary["mean"], int((runs["backlog_bytes"] > 0).sum()), 0)
        if name not in runs or name in bounds:
            continue
        values = runs[name].to_numpy(float, copy=True)
        is_unfinished = np.isinf(values) | (is_stopped & (name in time_dependent_metrics))
        is_spread_time = traits(name).is_infinite_if_missed and is_single_multicast
        is_unfinished |= has_cut_off_hosts & (
            is_spread_time or name in outcomes.ARRIVAL_TIME_METRICS
        )
        if name in _REPORTED_SHARES:
            is_unfinished |= runs[_REPORTED_SHARES[name]].to_numpy(float) < 1
        is_unfinished &= ~np.isnan(values)
        if not is_unfinished.any():
            continue
        ends_at_delivery = (
            traits(name).is_infinite_if_missed or name in outcomes.ARRIVAL_TIME_METRICS
        )
        if ends_at_delivery and (horizon := row.get("stopped_after_rounds")):
            round_length = row["round_s"] if measurement_checks.is_in_seconds(name) else 1
            so_far = count_from_start(name, horizon * round_length, runs)
            values = np.where(np.isinf(values) & is_stopped, so_far, values)
        finite_values = values[np.isfinite(values)]
        value = float(finite_values.mean()) if len(finite_values) else math.inf
        bounds[name] = LowerBound(value, int(is_unfinished.sum()), int(np.isinf(values).sum()))
    if cell_row.is_detector(row) and figures.make_figure("noticed").mean(row).value == 0:
        infinite_bound = LowerBound(math.inf, len(runs), len(runs))
        bounds |= dict.fromkeys(
            ("seconds_to_first_notice", "seconds_to_last_notice"), infinite_bound
        )
    return bounds
