"""RMTP's status messages while a source multicasts: in the whole network, and at the source.

Only messages between the first multicast of a run and its last one count. The number before and
after depends on how long the runner waits.
"""

import pandas as pd

from agents.protocols.rmtp import RmtpAckTxNow, RmtpData, RmtpStatus
from testbed.analysis.queries import message_types
from testbed.records.tables import RunTables

PROTOCOL = "rmtp"
STATUS = (RmtpStatus, RmtpAckTxNow)


def count_per_multicast(tables: RunTables, *, at_source: bool) -> pd.Series[float]:
    """Counts the status messages for each multicast of a run: all that were sent, or `at_source`
    all that the source received.

    NaN if a run is not RMTP, or has several sources or fewer than two multicasts.
    """
    carrying, reporting = (
        message_types.find_type_numbers(tables, RmtpData),
        message_types.find_type_numbers(tables, *STATUS),
    )
    events = tables.events[tables.events["type"].isin([*carrying, *reporting])]
    data = events[(events["event"] == "send") & events["type"].isin(carrying)]
    each = data.groupby("run")
    sources, first = each["host"].nunique(), each["time_ns"].min()
    last, sent = each["time_ns"].max(), each.size()
    status = events[events["type"].isin(reporting)]
    if at_source:
        source = status["run"].map(each["host"].min())
        heard = status["event"].isin(["receive", "duplicate"])
        status = status[heard & (status["host"] == source)]
    else:
        status = status[status["event"] == "send"]
    began, ended = status["run"].map(first), status["run"].map(last)
    inside = status[(status["time_ns"] >= began) & (status["time_ns"] < ended)]
    counts = inside.groupby("run").size().reindex(sent.index, fill_value=0)
    rates = (counts / (sent - 1)).where((sources == 1) & (sent > 1))
    return rates.reindex(tables.runs["run"]).astype(float)
