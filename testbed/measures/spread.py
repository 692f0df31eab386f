"""How a multicast spread in each run: when each node got it, and how many messages were sent.

Times count from the first delivery of a run, which is that of its source. A run must reach its
correct nodes: those that are up and connected at its end.
"""

from __future__ import annotations

import math

import numpy as np
import pandas as pd

from testbed.records.tables import RunTables, once


@once
def single_source(tables: RunTables) -> pd.DataFrame:
    """The runs with a single multicast, which one source sends."""
    runs = tables.runs
    return runs[(runs["sources"] != "all") & (runs["kind"] != "stream")]


def no_stream(tables: RunTables) -> pd.Series[bool]:
    """Whether each run has a single multicast, by run."""
    return tables.runs.set_index("run")["kind"] != "stream"


@once
def delays(tables: RunTables) -> pd.DataFrame:
    """Columns run, host, delay: periods from the multicast to a node's first delivery of it."""
    runs = single_source(tables).set_index("run")
    mine = tables.deliveries[tables.deliveries["run"].isin(runs.index)]
    first = mine.groupby(["run", "host"])["time_ns"].min().reset_index()
    since = first["time_ns"] - first.groupby("run")["time_ns"].transform("min")
    first["delay"] = since / (first["run"].map(runs["round_s"]) * 1e9)
    return first.loc[:, ["run", "host", "delay"]]


@once
def curves(tables: RunTables) -> pd.DataFrame:
    """Columns run, infected_at: an array of the times at which 1, 2, ... correct nodes had the
    multicast, in periods; infinite for those that never had it.

    Runs of which no delivery was recorded have no row.
    """
    found = of_correct(tables, delays(tables)).sort_values(["run", "delay"])
    runs, first = np.unique(found["run"].to_numpy(), return_index=True)
    survivors = tables.runs.set_index("run")["survivors"].reindex(runs).astype(int)
    times = np.split(found["delay"].to_numpy(), first[1:]) if len(runs) else []
    filled = [
        np.append(each, np.full(nodes - len(each), math.inf))
        for each, nodes in zip(times, survivors, strict=True)
    ]
    return pd.DataFrame({"run": runs, "infected_at": pd.Series(filled, dtype=object)})


def of_correct(tables: RunTables, frame: pd.DataFrame) -> pd.DataFrame:
    """The rows of a frame that belong to correct nodes. It must have the columns run and host."""
    faulty = _faulty(tables)
    if faulty.empty or frame.empty:
        return frame
    left_out = pd.MultiIndex.from_frame(faulty.astype("int64"))
    mine = pd.MultiIndex.from_frame(frame[["run", "host"]].astype("int64"))
    return frame[~mine.isin(left_out)]


@once
def _faulty(tables: RunTables) -> pd.DataFrame:
    """Columns run, faulty: a row for each node that is not correct."""
    return tables.runs[["run", "faulty"]].explode("faulty").dropna()


def reached(tables: RunTables) -> pd.Series[float]:
    """The number of correct nodes that have the multicast at the end of each run."""
    hosts = of_correct(tables, tables.deliveries).groupby("run")["host"].nunique()
    return hosts.reindex(tables.runs["run"], fill_value=0).astype(float)


@once
def periods_to(tables: RunTables, share: float) -> pd.Series[float]:
    """Periods until `share` (0..1) of the correct nodes are infected, their number rounded up."""
    runs = single_source(tables).set_index("run")
    needed = np.ceil(share * runs["survivors"]).astype(int)
    ranked = _ranked(tables)
    at = ranked[ranked["rank"] == ranked["run"].map(needed)].set_index("run")["delay"]
    times = at.reindex(runs.index, fill_value=math.inf)
    return times.reindex(tables.runs["run"])


@once
def _ranked(tables: RunTables) -> pd.DataFrame:
    """`delays` of correct nodes with their `rank`: 1 for the first node of a run."""
    ranked = of_correct(tables, delays(tables)).sort_values(["run", "delay"])
    return ranked.assign(rank=ranked.groupby("run").cumcount() + 1)


def seconds_to(tables: RunTables, share: float) -> pd.Series[float]:
    """Seconds until `share` of the correct nodes are infected."""
    return periods_to(tables, share) * tables.runs.set_index("run")["round_s"]


@once
def last_infection_ns(tables: RunTables) -> pd.Series[float]:
    """When the last correct node was infected, on the run's clock; infinite if one never was."""
    runs = single_source(tables).set_index("run")
    mine = of_correct(tables, tables.deliveries)
    first = mine.groupby(["run", "host"])["time_ns"].min().groupby("run")
    last = first.max().reindex(runs.index).astype(float)
    whole = first.size().reindex(runs.index, fill_value=0) >= runs["survivors"]
    return last.where(whole, math.inf).reindex(tables.runs["run"])


def sends(tables: RunTables) -> pd.DataFrame:
    """The send events of all runs, from their time 0 on."""
    events = tables.events
    mine = (events["event"] == "send") & (events["time_ns"] >= 0)
    return events.loc[mine, ["run", "host", "time_ns", "type"]]
