"""How a multicast spread in each run: when each node got it, and how many messages were sent.

Times count from the moment at which the source is told to multicast. Only deliveries of that
multicast count. A run must reach its correct nodes: those that are up and connected at its end.
A node that forgets the multicast in a restart is reached only if it gets it again. The time
to all nodes waits for that delivery. Curves and percentiles take the node's first one: otherwise a
multicast would seem to spread as slowly as churn restarts the nodes.
"""

from __future__ import annotations

import math

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis.queries.by_run import by_row, count_per_run, events_of, of_run, pair
from testbed.records.fidelity import unsent_deliveries
from testbed.records.tables import RunTables, cached_frame


@cached_frame
def single_source(tables: RunTables) -> pd.DataFrame:
    """The runs with a single multicast, which one source sends."""
    runs = tables.runs
    return runs[(runs["sources"] != "all") & (runs["kind"] != "stream")]


def has_single_multicast(tables: RunTables) -> bool:
    """Whether any run has a single multicast, which one source sends."""
    return not single_source(tables).empty


@cached_frame
def no_stream(tables: RunTables) -> pd.Series[bool]:
    """Whether each run has a single multicast, by run."""
    return of_run(tables, "kind") != "stream"


@cached_frame
def _from_one(tables: RunTables) -> pd.Series[bool]:
    """Whether each run is one of `single_source`, by run."""
    return no_stream(tables) & (of_run(tables, "sources") != "all")


@cached_frame
def _first_deliveries(tables: RunTables) -> pd.DataFrame:
    """Columns run, host, time_ns: when each node first delivered a multicast, sorted by run and
    host."""
    return _earliest(tables, np.ones(len(tables.deliveries), bool))


@cached_frame
def lasting_deliveries(tables: RunTables) -> pd.DataFrame:
    """The first deliveries, without those of a single multicast that a restart has undone."""
    if not tables.manifest.get("timelines"):
        return _first_deliveries(tables)
    run, host, time_ns, life = events_of(tables, "start", "run", "host", "time_ns", "round")
    again = (life > 0) & (
        by_row((forgets_on_restart(tables) & no_stream(tables)).astype(float), run) > 0
    )
    restarts = pd.Series(time_ns[again]).groupby(pair(run[again], host[again])).max()
    got = tables.deliveries
    restarted_ns = restarts.reindex(pair(got["run"], got["host"])).to_numpy(float)
    return _earliest(tables, ~(got["time_ns"].to_numpy() < restarted_ns))


def forgets_on_restart(tables: RunTables) -> pd.Series[bool]:
    """By run, whether a restarted node is known to lack its earlier multicasts."""
    memory = tables.manifest.get("memory", {})
    return of_run(tables, "protocol").isin([name for name in memory if memory[name]["forgets"]])


def _earliest(tables: RunTables, counts: NDArray[np.bool_]) -> pd.DataFrame:
    """Each node's first delivery among the rows of `deliveries` that count."""
    got = tables.deliveries
    sent = counts & ~unsent_deliveries.find(tables.events, got)
    run, host, time_ns = (got[name].to_numpy()[sent] for name in ("run", "host", "time_ns"))
    order = np.lexsort((time_ns, host, run))
    run, host, time_ns = run[order], host[order], time_ns[order]
    first = np.ones(len(order), bool)
    first[1:] = (run[1:] != run[:-1]) | (host[1:] != host[:-1])
    return pd.DataFrame({"run": run[first], "host": host[first], "time_ns": time_ns[first]})


def infections_ns(tables: RunTables, run: int) -> NDArray[np.int64]:
    """When each node of one run first delivered a multicast."""
    first = _first_deliveries(tables)
    low, high = np.searchsorted(first["run"].to_numpy(), [run, run + 1])
    return first["time_ns"].to_numpy(np.int64)[low:high]


@cached_frame
def delays(tables: RunTables) -> pd.DataFrame:
    """Columns run, host, delay: periods from the multicast to a node's first delivery of it."""
    return _in_periods(tables, _first_deliveries(tables))


@cached_frame
def lasting_delays(tables: RunTables) -> pd.DataFrame:
    """As `delays`, but up to the delivery that no restart has undone."""
    return _in_periods(tables, lasting_deliveries(tables))


@cached_frame
def has_forgotten(tables: RunTables) -> pd.Series[bool]:
    """By run, whether a correct node once had the multicast, and lacks it at the end."""
    had = count_per_run(tables, of_correct(tables, _first_deliveries(tables))["run"])
    return had > reached(tables)


@cached_frame
def ends_with_second_delivery(tables: RunTables) -> pd.Series[bool]:
    """By run, whether the time to all correct nodes is longer than to their first deliveries."""
    first = of_correct(tables, delays(tables)).groupby("run")["delay"].max().astype(float)
    to_all = periods_to(tables, 1.0)
    return (to_all > first.reindex(to_all.index)) & (to_all < math.inf)


def _in_periods(tables: RunTables, first: pd.DataFrame) -> pd.DataFrame:
    selected = np.isin(first["run"].to_numpy(), single_source(tables)["run"].to_numpy())
    run, host, time_ns = (first[name].to_numpy()[selected] for name in ("run", "host", "time_ns"))
    _, starts, sizes = np.unique(run, return_index=True, return_counts=True)
    since_ns = time_ns - np.repeat(np.minimum.reduceat(time_ns, starts), sizes)
    sent, sent_ns = events_of(tables, "multicast", "run", "time_ns")
    if len(sent):
        since_ns = np.fmax(since_ns, time_ns - by_row(pd.Series(sent_ns).groupby(sent).min(), run))
    delay = since_ns / (by_row(of_run(tables, "round_s"), run) * 1e9)
    return pd.DataFrame({"run": run, "host": host, "delay": delay})


@cached_frame
def curves(tables: RunTables) -> pd.DataFrame:
    """Columns run, infected_at: an array of the times at which 1, 2, ... correct nodes had the
    multicast, in periods; infinite for those that never had it.

    Runs of which no delivery was recorded have no row.
    """
    arrivals = of_correct(tables, delays(tables)).sort_values(["run", "delay"])
    runs, first = np.unique(arrivals["run"].to_numpy(), return_index=True)
    survivors = of_run(tables, "survivors").reindex(runs).astype(int)
    times = np.split(arrivals["delay"].to_numpy(), first[1:]) if len(runs) else []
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
    keys = pd.MultiIndex.from_frame(frame[["run", "host"]].astype("int64"))
    return frame[~keys.isin(left_out)]


@cached_frame
def _faulty(tables: RunTables) -> pd.DataFrame:
    """Columns run, faulty: a row for each node that is not correct."""
    return of_run(tables, "faulty").explode().dropna().reset_index()


@cached_frame
def reached(tables: RunTables) -> pd.Series[float]:
    """The number of correct nodes that have the multicast at the end of each run."""
    return count_per_run(tables, of_correct(tables, lasting_deliveries(tables))["run"])


def ever_reached(tables: RunTables) -> pd.Series[float]:
    """The number of nodes that ever had the multicast, also of nodes that failed later."""
    return count_per_run(tables, _first_deliveries(tables)["run"])


@cached_frame
def periods_to(tables: RunTables, share: float) -> pd.Series[float]:
    """Periods until `share` (0..1) of the correct nodes are infected, their number rounded up."""
    needed = np.ceil(share * of_run(tables, "survivors").to_numpy(float))
    arrivals = lasting_delays(tables) if share == 1 else delays(tables)
    return _nth(tables, of_correct(tables, arrivals), "delay", needed)


def _nth(
    tables: RunTables, rows: pd.DataFrame, column: str, places: NDArray[np.float64]
) -> pd.Series[float]:
    """For each run, the value at its place among the sorted values of its rows, counted from 1.

    Infinite if the run has no such place, and NaN unless the run has a single source.
    """
    from_one = _from_one(tables)
    run, values = rows["run"].to_numpy(), rows[column].to_numpy(float)
    order = np.lexsort((values, run))
    first, end = (np.searchsorted(run[order], from_one.index, side) for side in ("left", "right"))
    there = (places >= 1) & (places <= end - first)
    times = np.full(len(places), math.inf)
    times[there] = values[order[first[there] + places[there].astype(int) - 1]]
    return pd.Series(np.where(from_one, times, np.nan), from_one.index)


def seconds_to(tables: RunTables, share: float) -> pd.Series[float]:
    """Seconds until `share` of the correct nodes are infected."""
    return periods_to(tables, share) * of_run(tables, "round_s")


@cached_frame
def last_infection_ns(tables: RunTables) -> pd.Series[float]:
    """When the last correct node was infected, on the run's clock; infinite if one never was."""
    survivors = of_run(tables, "survivors").to_numpy(float)
    places = np.maximum(reached(tables).to_numpy(), survivors)
    last = _nth(tables, of_correct(tables, lasting_deliveries(tables)), "time_ns", places)
    return last.where(places > 0)


def sends(tables: RunTables) -> pd.DataFrame:
    """The send events of all runs, from their time 0 on."""
    events = tables.events
    selected = (events["event"] == "send") & (events["time_ns"] >= 0)
    return events.loc[selected, ["run", "host", "time_ns", "type"]]
