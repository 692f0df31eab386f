"""Tabulates the metrics of each run. A cell's summary row has the means of these values."""

import numpy as np
import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.load import single_runs
from testbed.records.tables import RunTables, cached_frame

_TOTALS = ("core_packets", "core_bytes")


@cached_frame
def tabulate_runs_with_loads(tables: RunTables) -> pd.DataFrame:
    """Returns the runs as users see them: `metrics.per_run` with the core's packets and bytes, and
    the metrics that are measured per batch (a group of runs whose packets are counted together).
    These loads are missing for a run that was counted together with others. A void run has no
    values."""
    runs, totals = metrics.per_run(tables), [*_TOTALS]
    # A metric's `OF` says whether it has a value per run or per batch.
    names = [name for name in metrics.names() if metrics.load(name).OF == "batch"]
    rows = metrics.per_batch(tables).reindex(columns=["first_run", *totals, *names])
    by_run = rows[single_runs.is_counted_alone(tables)].astype(float).groupby("first_run")
    loads = by_run[totals].sum(min_count=1).join(by_run[names].mean())
    loads = loads.reindex(runs["run"].astype(float)).set_axis(runs.index)
    runs = pd.concat([runs, loads.drop(columns=runs.columns, errors="ignore")], axis=1)
    is_void = runs["voided"].astype(bool)
    figures = runs.columns.intersection([*_TOTALS, *metrics.names()])
    runs[figures] = runs[figures].mask(is_void, axis=0)
    # If only some runs of a cell sent a multicast, clear the others' host counts and traffic.
    for _, valid in runs[~is_void].groupby("cell"):
        runs.loc[valid.index, figures] = outcomes.blank_runs_without_multicast(valid)[figures]
    return merge_parts(tables, runs).reset_index(drop=True)


def merge_parts(tables: RunTables, runs: pd.DataFrame) -> pd.DataFrame:
    """Returns the runs with one row for each of a script's load measurements.

    A script may measure the load of one rumor in several time intervals (parts). Each is stored as
    a run of the kind "saturated", with the same seed. The merged row covers the valid parts, and is
    void if there are none.
    """
    if "script" not in tables.manifest:
        return runs
    names = runs.columns.intersection([*_TOTALS, *metrics.names()])
    merged, dropped = runs.copy(), []
    figures = runs[names].to_numpy(float, copy=True)  # pandas is slow to set single values
    for _, parts in runs[runs["kind"] == "saturated"].groupby(["cell", "seed"]):
        valid = parts.index[~parts["voided"].astype(bool)]
        kept = (valid if len(valid) else parts.index)[0]
        dropped += [*parts.index.drop(kept)]
        if len(valid) > 1:
            merged.at[kept, "stop_ns"] = parts["stop_ns"][valid].max()
            rows = runs.index.get_indexer(valid)
            rounds = parts["window_rounds"][valid].to_numpy(float)
            for column, name in enumerate(names):
                figures[rows[0], column] = _merge_values(name, figures[rows, column], rounds)
    merged.loc[:, names] = figures
    return merged.drop(dropped)


@np.errstate(divide="ignore", invalid="ignore")  # the result is NaN if no round was measured
def _merge_values(name: str, values: np.ndarray, rounds: np.ndarray) -> float:
    """Returns the value of a metric for a whole run, from the values and lengths of its parts."""
    # A cost, such as the packets sent, adds up over the parts unless it is a fraction.
    is_count = display(name).cost and not traits(name).is_share
    if is_count or name in (*_TOTALS, "run_rounds", "window_rounds"):
        return float(values.sum())
    # A peak is the largest of the parts. Equal values skip the mean, to avoid rounding errors.
    smallest, largest = np.fmin.reduce(values), np.fmax.reduce(values)  # these ignore NaN
    if traits(name).kind == "peak" or smallest == largest:
        return float(largest)
    # Weight each part by the number of rounds that it measured.
    return float((values * rounds / np.nansum(rounds)).sum())
