"""Measures the data that is still queued on the hosts' links when a run ends.

Model: a link with a rate is a queue that sends first in, first out. Its backlog at the end is the
largest excess of the bytes since some send over what the rate carries since then [Lindley 1952].
Packets that a full queue has dropped are in it, too: the link has not carried them either. Over
TCP, the simulator counts the backlog, with the bytes that wait for a window.
"""

import numpy as np
import pandas as pd

from agents import tcp_notes
from agents.wire import MAX_DATAGRAM
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    look_up_runs,
    select_event_columns,
)
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import tcp_counts
from testbed.analysis.queries.load.link_utilization import ETHERNET_BYTES, IP_AND_UDP_BYTES
from testbed.records.tables import RunTables, cached_frame


def has_fixed_rates(cell: Conditions) -> bool:
    """Returns whether a link has a rate, and no fault changes the rates during a run."""
    rated = any(impairment.rate_mbit for impairment in cell.impairments)
    rows = [row for fault in cell.faults for row in fault.profile or ()]
    return rated and not any("rate_mbit" in dict(row.fields) for row in rows)


def find_early_counting_cells(tables: RunTables) -> set[int]:
    """Returns the cells whose routers counted each packet before it had waited in any queue. Only
    results of version 1.0.0 or earlier have such cells."""
    ids = [each["boot"] for each in tables.manifest.get("boots", ()) if each.get("counted_early")]
    return set(tables.runs.loc[tables.runs["boot"].isin(ids), "cell"]) if ids else set()


@cached_frame
def compute_host_backlogs(tables: RunTables) -> pd.DataFrame:
    """Returns the backlog of each host that has one, with IP headers, as columns run, host, bytes
    and packets."""
    rates = {
        (index, host.node): host.send.rate_mbit / 8e3  # bytes a nanosecond
        for index, cell in cell_conditions.read_conditions(tables).items()
        if has_fixed_rates(cell) and not (cell.over_tcp or cell.skips_idle_time)
        for host in cell.graph.hosts
        if host.send.rate_mbit
    }
    if not rates or tables.events.empty:
        return pd.DataFrame(columns=["run", "host", "bytes", "packets"], dtype="int64")
    columns = ("run", "host", "time_ns", "bytes", "peer")
    sends = pd.DataFrame(
        dict(zip(columns, select_event_columns(tables, "send", *columns), strict=True))
    )
    sends = sends[(sends["peer"] != sends["host"]) & (sends["time_ns"] >= 0)]
    sends = sends.sort_values("time_ns", kind="stable").iloc[::-1]  # also those of one moment
    sends["packets"] = np.ceil(sends["bytes"] / MAX_DATAGRAM)
    sends["bytes"] = sends["bytes"] + IP_AND_UDP_BYTES * sends["packets"]
    sends["frames"] = sends["bytes"] + ETHERNET_BYTES * sends["packets"]
    cell = np.nan_to_num(look_up_runs(get_run_column(tables, "cell"), sends["run"]), nan=-1).astype(
        int
    )
    rate = pd.Series(rates).reindex(pd.MultiIndex.from_arrays([cell, sends["host"]])).to_numpy()
    end_ns = look_up_runs(
        get_run_column(tables, "stop_ns") - get_run_column(tables, "start_ns"), sends["run"]
    )
    since = sends.groupby(["run", "host"])[["frames"]].cumsum()
    waiting = since["frames"] - rate * np.maximum(end_ns - sends["time_ns"], 0)
    backlog = waiting.groupby([sends["run"], sends["host"]]).transform("max")
    # It consists of the latest messages, and of a part of the message before them.
    share = (1 - (since["frames"] - backlog) / sends["frames"]).clip(upper=1)
    frame: pd.DataFrame = sends[["run", "host"]].assign(
        bytes=sends["bytes"] * share, packets=sends["packets"] * share
    )
    by_host: pd.DataFrame = frame[share > 0].groupby(["run", "host"], as_index=False).sum()
    return by_host


@cached_frame
def sum_backlog_bytes(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, the backlog of all hosts in bytes; NaN for runs without traces on links with
    a rate."""
    backlog = compute_host_backlogs(tables)
    total = count_per_run(tables, backlog["run"], backlog["bytes"])
    total = tcp_counts.count_link_bytes(tables, tcp_notes.BACKLOG, total)
    rated = [
        index for index, cell in cell_conditions.read_conditions(tables).items() if cell.has_queues
    ]
    if not rated:
        return total
    (sent,) = select_event_columns(tables, "send", "run")
    return total.where(
        (count_per_run(tables, sent) > 0) | ~get_run_column(tables, "cell").isin(rated)
    )
