"""Counts rows by their run, and finds the value of a row's run, with numpy.

A `groupby` or a `map` of pandas takes up to a millisecond even for ten rows, and a selection of
rows copies all columns. The metrics of a small run would spend most of their time there.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike, NDArray

from testbed.records.tables import RunTables, once


@once
def of_run(tables: RunTables, column: str) -> pd.Series[Any]:
    """A column of `tables.runs`, by run."""
    runs = tables.runs
    return runs[column].set_axis(pd.Index(runs["run"]))


def by_row(values: pd.Series[float], runs: ArrayLike) -> NDArray[np.float64]:
    """The value of each row's run; NaN if the run has none."""
    return np.append(values.to_numpy(float), np.nan)[
        values.index.get_indexer(pd.Index(np.asarray(runs)))
    ]


def counted(
    tables: RunTables, runs: ArrayLike, weights: ArrayLike | None = None
) -> pd.Series[float]:
    """The number of rows that each run has, or the sum of their weights. `runs` is the column run
    of these rows."""
    index = of_run(tables, "run").index
    places = index.get_indexer(pd.Index(np.asarray(runs))) + 1  # 0 for a row of no run
    return pd.Series(np.bincount(places, weights, len(index) + 1)[1:], index, float)


def events_of(tables: RunTables, event: str, *columns: str) -> list[NDArray[Any]]:
    """Some columns of the events of one kind."""
    events = tables.events
    rows = np.flatnonzero((events["event"] == event).to_numpy())
    return [events[name].to_numpy()[rows] for name in columns]


@once
def recorded(tables: RunTables) -> pd.Series[bool]:
    """Whether each run has any event, by run."""
    return counted(tables, tables.events["run"].unique()) > 0


def pair(runs: ArrayLike, hosts: ArrayLike) -> NDArray[np.int64]:
    """One number for each run and host. The run is `pair >> 32`."""
    return np.asarray(runs, np.int64) << 32 | np.asarray(hosts, np.int64)
