"""Merges the parts in which a script measured one load, so that they count as one run."""

import numpy as np
import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import display, traits
from testbed.records.tables import RunTables

TOTALS = ("core_packets", "core_bytes")
"""The counts of a run that are not metrics."""


def merge_parts(tables: RunTables, runs: pd.DataFrame) -> pd.DataFrame:
    """Returns the runs with one row for each of a script's load measurements.

    A script may measure the load of one rumor in several time intervals (parts). Each is stored as
    a run of the kind "saturated", with the same seed. The merged row covers the valid parts, and is
    void if there are none.
    """
    if "script" not in tables.manifest:
        return runs
    names = runs.columns.intersection([*TOTALS, *metrics.names()])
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
    if is_count or name in (*TOTALS, "run_rounds", "window_rounds"):
        return float(values.sum())
    # A peak is the largest of the parts. Equal values skip the mean, to avoid rounding errors.
    smallest, largest = np.fmin.reduce(values), np.fmax.reduce(values)  # these ignore NaN
    if traits(name).kind == "peak" or smallest == largest:
        return float(largest)
    # Weight each part by the number of rounds that it measured.
    return float((values * rounds / np.nansum(rounds)).sum())
