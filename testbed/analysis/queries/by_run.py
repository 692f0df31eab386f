"""Counts rows by their run, and finds the value of a row's run, with numpy.

A `groupby` or a `map` of pandas takes up to a millisecond even for ten rows, and a selection of
rows copies all columns. The metrics of a small run would spend most of their time there.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike, NDArray

from testbed.records.tables import RunTables, cached_frame


@cached_frame
def of_run(tables: RunTables, column: str) -> pd.Series[Any]:
    """A column of `tables.runs`, by run."""
    runs = tables.runs
    return runs[column].set_axis(pd.Index(runs["run"]))


def by_row(values: pd.Series[float], runs: ArrayLike) -> NDArray[np.float64]:
    """The value of each row's run; NaN if the run has none."""
    return np.append(values.to_numpy(float), np.nan)[_places(values, runs)]


def count_per_run(
    tables: RunTables, runs: ArrayLike, weights: ArrayLike | None = None
) -> pd.Series[float]:
    """The number of rows that each run has, or the sum of their weights. `runs` is the column run
    of these rows."""
    known = of_run(tables, "run")
    sums = np.bincount(_places(known, runs) + 1, weights, len(known) + 1)
    return pd.Series(sums[1:], known.index, float)


def max_per_host(tables: RunTables, runs: ArrayLike, hosts: ArrayLike) -> pd.Series[float]:
    """The most rows that one host has in each run."""
    known = of_run(tables, "run")
    pairs, rows = np.unique(pair(_places(known, runs) + 1, hosts), return_counts=True)
    most = np.zeros(len(known) + 1)
    np.maximum.at(most, pairs >> 32, rows)
    return pd.Series(most[1:], known.index)


def _places(values: pd.Series[Any], runs: ArrayLike) -> NDArray[np.intp]:
    """The place of each run in a series by run; -1 if it is not there."""
    return values.index.get_indexer(pd.Index(np.asarray(runs)))


def events_of(tables: RunTables, event: str, *columns: str) -> list[NDArray[Any]]:
    """Some columns of the events of one kind."""
    events = tables.events
    rows = np.flatnonzero((events["event"] == event).to_numpy())
    return [events[name].to_numpy()[rows] for name in columns]


@cached_frame
def recorded(tables: RunTables) -> pd.Series[bool]:
    """Whether each run has any event, by run."""
    return count_per_run(tables, tables.events["run"].unique()) > 0


def pair(runs: ArrayLike, hosts: ArrayLike) -> NDArray[np.int64]:
    """One number for each run and host. The run is `pair >> 32`."""
    return np.asarray(runs, np.int64) << 32 | np.asarray(hosts, np.int64)
