"""When multicasts arrive, in seconds, for single multicasts and streams alike."""

import math
from collections.abc import Iterator
from fractions import Fraction

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from agents.wire import MAX_DATAGRAM
from testbed.analysis.queries import outcomes, spread, streams
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    look_up_runs,
    select_event_columns,
)
from testbed.records.tables import RunTables, cached_frame


def has_sources(tables: RunTables) -> bool:
    """Returns whether a node sends a multicast in any run."""
    return spread.has_single_multicast(tables) or streams.has_streams(tables)


def count_packets(size: NDArray[np.int32]) -> NDArray[np.int64]:
    """Returns the number of packets of each message, from the column `bytes` of the events."""
    return -(-size.astype(np.int64) // MAX_DATAGRAM)


@cached_frame
def count_multicasts(tables: RunTables) -> pd.Series[float]:
    """Returns the number of multicasts that sources sent, by run; NaN if there was none."""
    sent = outcomes.tabulate_outcomes(tables)["multicasts"]
    held = spread.is_not_stream(tables) & (get_run_column(tables, "sources") == "all")
    return sent.where((sent > 0) & ~held)


@cached_frame
def tabulate_arrivals(tables: RunTables) -> pd.DataFrame:
    """Returns each arrival of a multicast at a correct node, as columns run, host, seconds and
    sent_s, sorted by run and seconds. A correct source has its own multicast after 0 seconds.
    `sent_s` is the time of sending in a stream, and otherwise 0."""
    single = spread.select_correct_nodes(tables, spread.tabulate_delays(tables))
    periods_s = look_up_runs(get_run_column(tables, "round_s"), single["run"])
    delays_s = single["delay"].to_numpy() * periods_s
    parts = [(single["run"], single["host"], delays_s, np.zeros(len(single)))]
    if streams.has_streams(tables):
        pairs, sent = streams.tabulate_first_deliveries(tables), streams.tabulate_multicasts(tables)
        own = spread.select_correct_nodes(tables, sent.rename(columns={"origin": "host"}))
        for rows in pairs, own.assign(delay_s=0.0):
            times_s = rows["delay_s"].to_numpy(), rows["sent_ns"].to_numpy() / 1e9
            parts.append((rows["run"], rows["host"], *times_s))
    run, host, seconds, sent_s = (np.concatenate(columns) for columns in zip(*parts, strict=True))
    order = np.lexsort((seconds, run))
    numbers = {"run": run[order].astype(int), "host": host[order].astype(int)}
    return pd.DataFrame({**numbers, "seconds": seconds[order].round(9), "sent_s": sent_s[order]})


def split_arrivals_by_run(tables: RunTables) -> Iterator[tuple[int, NDArray[np.float64], int]]:
    """Yields, for each run with a multicast: its number, its sorted arrival times in seconds, and
    the number of arrivals if every correct node got every multicast."""
    arrivals = tabulate_arrivals(tables)
    run, seconds = arrivals["run"].to_numpy(), arrivals["seconds"].to_numpy()
    due = (count_multicasts(tables) * get_run_column(tables, "survivors")).dropna()
    first, end = (np.searchsorted(run, due.index, side) for side in ("left", "right"))
    for number, low, high, wanted in zip(due.index, first, end, due, strict=True):
        yield number, seconds[low:high], int(wanted)


def compute_seconds_to_reach(tables: RunTables, percent: int | Fraction) -> pd.Series[float]:
    """Returns, by run, the seconds until `percent` of the due arrivals (rounded up) have happened;
    infinite if fewer happened, and NaN if none was due."""
    of_runs = {}
    for run, seconds, due in split_arrivals_by_run(tables):
        place = -(-percent * due // 100)
        if place:
            of_runs[run] = seconds[place - 1] if place <= len(seconds) else math.inf
    return pd.Series(of_runs, dtype=float).reindex(get_run_column(tables, "run").index)


@cached_frame
def tabulate_latencies(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each delivery that was due in a valid run, with the columns cell, run,
    sent_s, seconds and at_least_s.

    A missing delivery has infinite `seconds`. Unless its multicast died out, its latency is
    unknown, and `at_least_s` is how long the run waited for it. Otherwise the two are equal.
    """
    ends = outcomes.tabulate_outcomes(tables)
    arrivals, missing = tabulate_arrivals(tables), _tabulate_missing(tables)
    end_s = (ends["rounds"] * get_run_column(tables, "round_s")).mask(ends["died_out"] > 0, np.inf)
    waited_s = (look_up_runs(end_s, missing["run"]) - missing["sent_ns"] / 1e9).round(9)
    counts = missing["hosts"].to_numpy(int)
    run = np.append(arrivals["run"], np.repeat(missing["run"].to_numpy(int), counts))
    latencies = pd.DataFrame(
        {
            "cell": look_up_runs(get_run_column(tables, "cell"), run).astype(int),
            "run": run,
            "sent_s": np.append(arrivals["sent_s"], np.repeat(missing["sent_ns"] / 1e9, counts)),
            "seconds": np.append(arrivals["seconds"], np.full(counts.sum(), np.inf)),
            "at_least_s": np.append(arrivals["seconds"], np.repeat(waited_s.to_numpy(), counts)),
        }
    )
    # Thin run directories have no deliveries, not even the source's.
    is_counted = (count_per_run(tables, tables.deliveries["run"]) > 0) & (ends["missed"] >= 0)
    is_counted &= count_multicasts(tables).notna() & ~get_run_column(tables, "voided").astype(bool)
    return latencies[np.isin(run, is_counted.index[is_counted])]


def _tabulate_missing(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each multicast, with the columns run, sent_ns and hosts: the number of
    correct nodes that never delivered it."""
    single = spread.select_single_source_runs(tables)[["run", "survivors"]]
    run, time_ns = select_event_columns(tables, "multicast", "run", "time_ns")
    arrived = count_per_run(tables, tabulate_arrivals(tables)["run"])
    missing = single.assign(
        sent_ns=single["run"].map(pd.Series(time_ns).groupby(run).min()).fillna(0),
        hosts=single["survivors"] - single["run"].map(arrived),
    )
    if streams.has_streams(tables):
        due = streams.count_due_receivers(tables).set_index(streams.NAME)
        came = streams.tabulate_first_deliveries(tables).groupby(streams.NAME).size()
        due = due.assign(hosts=due["hosts"] - came.reindex(due.index, fill_value=0))
        missing = pd.concat([missing, due.reset_index()])
    return missing[["run", "sent_ns", "hosts"]].astype(float)
