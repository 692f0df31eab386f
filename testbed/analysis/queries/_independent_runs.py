"""Turns the routers' counts into independent samples, and finds what an interval leaves out.

A saturated run has a row of `batches` for each of its rounds, but it is only one sample: a burst of
loss, a queue or a view lasts longer than a round. Every interval of a load comes from `samples`.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.by_run import of_run
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Floats
from testbed.experiment._steady_state import LONG_RUN_ROUNDS
from testbed.records.tables import RunTables, cached_frame

_TREND_ALPHA = 0.001
"""The chance that a steady load is taken for a changing one. A table may have dozens of cells."""


@cached_frame
def numbers(tables: RunTables) -> pd.Series[Any]:
    """Returns the number of the sample to which each row of `batches` belongs.

    A script stores a long count of one rumor as several runs. These have the same seed, so they are
    one sample. So are the runs of an older version that share one count.
    """
    batches, runs = tables.batches, tables.runs
    is_saturated = batches["cell"].isin(runs["cell"][runs["kind"] == "saturated"])
    draws = batches["batch"]
    if "script" in tables.manifest:
        draws = batches["first_run"].map(of_run(tables, "seed").astype(str))
    positions = pd.Series(np.arange(len(batches)), batches.index)
    first_rows = positions.groupby([batches["cell"], draws], dropna=False).transform("first")
    return first_rows.where(is_saturated, positions)


def samples(tables: RunTables, rows: ArrayLike, values: ArrayLike) -> Floats:
    """Returns a value for each independent run, from the `values` at these positions of `batches`.
    Missing values are left out. A single run has nothing but its rounds, so these are returned."""
    measured: Floats = np.asarray(values, float)
    is_known = ~np.isnan(measured)
    measured = measured[is_known]
    runs = numbers(tables).to_numpy()[np.asarray(rows, int)[is_known]]
    if len(np.unique(runs)) in (1, len(runs)) or np.isinf(measured).any():
        return measured
    return rates_by_run(measured, np.ones(len(runs)), runs)


def rates_by_run(counts: ArrayLike, lengths: ArrayLike, runs: ArrayLike) -> Floats:
    """Returns the rate of each run, from counts over these lengths of time.

    If the runs differ in length, each rate's distance from the overall rate is weighted by that
    length. The mean of the results is then the overall rate, and their standard error is that of a
    ratio estimator. 10 packets in 1 round and 6 in 3 rounds give 7 and 1, around the rate 4.
    """
    _, groups = np.unique(np.asarray(runs), return_inverse=True)
    total, length = (np.bincount(groups, np.asarray(each, float)) for each in (counts, lengths))
    rates: Floats = (total - total.sum() / length.sum() * (length - length.mean())) / length.mean()
    return rates


def omissions(tables: RunTables, cell: int, batches: pd.DataFrame) -> list[str]:
    """Returns what the intervals of a cell leave out; see `interval_omits` in
    docs/reference/json.md. `batches` are the cell's valid rows of `metrics.per_batch`."""
    conditions = cell_conditions.of(tables)[cell]
    runs = numbers(tables).to_numpy()[batches.index]
    is_concurrent = (conditions.run.concurrent or 1) > 1 and not conditions.skips_idle_time
    shares_faults = any(
        timeline["cell"] == cell and len(timeline["runs"]) > 1
        for timeline in tables.manifest.get("timelines", ())
    )
    is_divided = conditions.run.kind == "saturated" and len({*runs}) > 1
    is_short = is_divided and round(batches["rounds"].sum() / len({*runs})) < LONG_RUN_ROUNDS
    is_omitted = {
        "other_runs": len({*runs}) == 1 < len(runs),
        "later_rounds": is_divided and _has_trend(batches, runs),
        "slow_timers": is_short and conditions.may_have_timers,
        "faults": shares_faults and any(fault.is_random for fault in conditions.faults),
        "field": conditions.topology == "random_geometric" and conditions.run.repeats != 1,
        "links": is_concurrent and conditions.counts("concurrent") and conditions.has_bursts,
    }
    return [name for name, applies in is_omitted.items() if applies]


def _has_trend(batches: pd.DataFrame, runs: ArrayLike) -> bool:
    """Returns whether the core's load clearly differs between the halves of the runs."""
    changes = []
    for _, rates in batches["core_packets_per_round"].groupby(np.asarray(runs)):
        known = rates.dropna().to_numpy()
        if half := len(known) // 2:
            changes.append(known[-half:].mean() - known[:half].mean())
    margin = 0.05 * batches["core_packets_per_round"].mean()  # as that of the claims on loads
    return len(changes) >= 5 and estimates.mean(changes).p_outside(-margin, margin) < _TREND_ALPHA
