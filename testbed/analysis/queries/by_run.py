"""Fast numpy helpers that count table rows per run, and look up a run's value for each row.

A `groupby` or a `map` of pandas takes up to a millisecond even for ten rows, and a selection of
rows copies all columns. The metrics of a small run would spend most of their time there.
"""

from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike, NDArray

from testbed.records.tables import RunTables, cached_frame


@cached_frame
def get_run_column(tables: RunTables, column: str) -> pd.Series[Any]:
    """Returns a column of `tables.runs`, indexed by run number."""
    runs = tables.runs
    return runs[column].set_axis(pd.Index(runs["run"]))


def look_up_runs(values: pd.Series[float], runs: ArrayLike) -> NDArray[np.float64]:
    """Looks up each run number of `runs` in `values`, which is indexed by run. Gives NaN for a run
    that is not there."""
    padded: NDArray[np.float64] = np.append(values.to_numpy(float), np.nan)
    return padded[_find_positions(values, runs)]


def count_per_run(
    tables: RunTables, runs: ArrayLike, weights: NDArray[Any] | pd.Series[Any] | None = None
) -> pd.Series[float]:
    """Counts how often each run occurs in `runs`, the column `run` of some table. With `weights`,
    sums these instead."""
    all_runs = get_run_column(tables, "run")
    sums = np.bincount(_find_positions(all_runs, runs) + 1, weights, len(all_runs) + 1)
    return pd.Series(sums[1:], all_runs.index, float)


def max_per_host(tables: RunTables, runs: ArrayLike, hosts: ArrayLike) -> pd.Series[float]:
    """Returns, for each run, the largest number of rows that belong to a single host."""
    all_runs = get_run_column(tables, "run")
    pairs, rows = np.unique(
        pack_run_and_host(_find_positions(all_runs, runs) + 1, hosts), return_counts=True
    )
    maxima = np.zeros(len(all_runs) + 1)
    np.maximum.at(maxima, pairs >> 32, rows)
    return pd.Series(maxima[1:], all_runs.index)


def _find_positions(values: pd.Series[Any], runs: ArrayLike) -> NDArray[np.intp]:
    """Returns the position of each run in the index of `values`, or -1 if it is not there."""
    return values.index.get_indexer(pd.Index(np.asarray(runs)))


def select_event_columns(tables: RunTables, event: str, *columns: str) -> list[NDArray[Any]]:
    """Returns some columns of the events of one kind, as arrays."""
    events = tables.events
    rows = np.flatnonzero((events["event"] == event).to_numpy())
    return [events[name].to_numpy()[rows] for name in columns]


@cached_frame
def has_recorded_events(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each run, whether any event of it was recorded."""
    return count_per_run(tables, tables.events["run"].unique()) > 0


def pack_run_and_host(runs: ArrayLike, hosts: ArrayLike) -> NDArray[np.int64]:
    """Packs each run number and host number into one 64-bit key. The run is `key >> 32`."""
    return np.asarray(runs, np.int64) << 32 | np.asarray(hosts, np.int64)
