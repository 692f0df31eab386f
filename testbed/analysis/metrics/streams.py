"""A stream of multicasts: how much of it arrives, how steadily, and on which paths.

Missing for a run that is not a stream.
"""

import numpy as np
import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries import outcomes, streams
from testbed.analysis.queries.load import cost_period
from testbed.analysis.queries.protocols import cut_off_nodes, membership
from testbed.records.tables import RunTables


@metric(
    unit="ratio of (node, multicast) pairs",
    needs=streams.has_streams,
    words="multicasts delivered",
    shown_in={"stream": 10, "stream_at_once": 10, "program_stream": 10, "maelstrom": 10},
    better="more",
    kind="delivery_share",
)
def delivery_ratio(tables: RunTables) -> pd.Series[float]:
    """Fraction of a stream's multicasts that the correct nodes other than the source received.

    Multicasts that a dead source never sent do not count.
    """
    due = streams.count_due_receivers(tables).groupby("run")["hosts"].sum()
    came = (
        streams.tabulate_first_deliveries(tables)
        .groupby("run")
        .size()
        .reindex(due.index, fill_value=0)
    )
    return (came / due).reindex(tables.runs["run"])


@metric(
    unit="ratio of (node, multicast) pairs",
    needs=streams.has_streams,
    shown_in={"members": 10, "detectors": 10},
    better="more",
)
def delivery_while_up(tables: RunTables) -> pd.Series[float]:
    """Like `delivery_ratio`, but only for nodes that were up when the multicast was sent.

    A node on the other side of a partition does not count as up.
    """
    due = membership.list_due_deliveries(tables)
    came = due.merge(streams.tabulate_first_deliveries(tables), on=[*streams.NAME, "host"])
    wanted = due.groupby("run").size()
    share = came.groupby("run").size().reindex(wanted.index, fill_value=0) / wanted
    return share.reindex(tables.runs["run"]).astype(float)


@metric(
    unit="seconds",
    needs=streams.has_streams,
    words="time to the last receiver",
    head="mean ms to last",
    shown_as="ms",
    shown_in={"stream_at_once": 20, "program_stream": 20, "detectors": 20},
    mean_over="multicasts",
)
def seconds_to_last(tables: RunTables) -> pd.Series[float]:
    """Mean over the multicasts of the time until their last delivery.

    Multicasts that reached only their sender do not count.
    """
    return (
        _find_delays_to_last(tables).groupby("run").mean().reindex(tables.runs["run"]).astype(float)
    )


@metric(
    unit="seconds",
    needs=streams.has_streams,
    head="median ms to last",
    shown_as="ms",
    shown_in={"maelstrom": 50},
)
def median_to_last(tables: RunTables) -> pd.Series[float]:
    """Median over the multicasts of the time until their last delivery.

    The mean is `seconds_to_last`.
    """
    return (
        _find_delays_to_last(tables)
        .groupby("run")
        .median()
        .reindex(tables.runs["run"])
        .astype(float)
    )


@metric(
    unit="seconds",
    needs=streams.has_streams,
    head="max ms to last",
    shown_as="ms",
    shown_in={"stream_at_once": 30, "maelstrom": 80},
)
def longest_to_last(tables: RunTables) -> pd.Series[float]:
    """Longest delay between a multicast and its arrival at a node."""
    return (
        _find_delays_to_last(tables).groupby("run").max().reindex(tables.runs["run"]).astype(float)
    )


def _find_delays_to_last(tables: RunTables) -> pd.Series[float]:
    """Returns the delay of each multicast until the last node that it reaches."""
    return streams.tabulate_first_deliveries(tables).groupby(streams.NAME)["delay_s"].max()


@metric(unit="ratio of (node, multicast) pairs", needs=streams.has_streams, better="more")
def final_delivery_ratio(tables: RunTables) -> pd.Series[float]:
    """Like `delivery_ratio`, but only for the last quarter of the multicasts.

    By then a protocol has had time to repair what a fault at the start has broken.
    """
    due = streams.count_due_receivers(tables).sort_values("sent_ns")
    place = due.groupby("run").cumcount(ascending=False)
    due = due[place < due.groupby("run")["run"].transform("size") / 4]
    came = (
        streams.tabulate_first_deliveries(tables)
        .merge(due[streams.NAME], on=streams.NAME)
        .groupby("run")
        .size()
    )
    total = due.groupby("run")["hosts"].sum()
    return (came.reindex(total.index, fill_value=0) / total).reindex(tables.runs["run"])


@metric(unit="hops", traced=True, needs=streams.has_streams, words="longest path")
def last_hop(tables: RunTables) -> pd.Series[float]:
    """Largest hop count of any node's first copy, averaged over the multicasts.

    The literature on overlays calls it the last delivery hop.
    """
    deliveries = tables.deliveries[
        tables.deliveries["run"].isin(streams.select_streams(tables)["run"])
    ]
    furthest = deliveries.groupby(streams.NAME)["hop"].max()
    return furthest.groupby("run").mean().reindex(tables.runs["run"]).astype(float)


@metric(unit="ratio of multicasts", needs=streams.has_streams, better="more")
def atomicity(tables: RunTables) -> pd.Series[float]:
    """Fraction of multicasts that either all correct nodes or only the sender delivered.

    An atomic protocol promises all or none, a bimodal one almost all or almost none [Birman et al.,
    Bimodal multicast, ACM TOCS 17(2), 1999].
    """
    due = streams.count_due_receivers(tables).set_index(streams.NAME)["hosts"]
    came = (
        streams.tabulate_first_deliveries(tables)
        .groupby(streams.NAME)
        .size()
        .reindex(due.index, fill_value=0)
    )
    whole = (came == due) | (came == 0)
    share: pd.Series[float] = whole.astype(float).groupby("run").mean().reindex(tables.runs["run"])
    return share


@metric(unit="multicasts per second", needs=streams.has_streams, better="more")
def member_throughput(tables: RunTables) -> pd.Series[float]:
    """Rate at which the median member delivers, from its first delivery to its last.

    One slow member does not move the median. So this shows what the slow member does to the others.
    Sources are left out. Missing if the median member delivered fewer than two multicasts.
    """
    runs = streams.select_streams(tables)["run"]
    if runs.empty:
        return pd.Series(np.nan, index=tables.runs["run"])
    deliveries = tables.deliveries[tables.deliveries["run"].isin(runs)]
    deliveries = deliveries[deliveries["host"] != deliveries["origin"]]
    each = deliveries.groupby(["run", "host"])["time_ns"]
    span_s = (each.max() - each.min()) / 1e9
    rates = ((each.size() - 1) / span_s).where(span_s > 0)
    median = rates.groupby("run").median()
    return median.replace(np.inf, np.nan).reindex(tables.runs["run"]).astype(float)


@metric(unit="seconds", needs=streams.has_streams)
def longest_silence(tables: RunTables) -> pd.Series[float]:
    """Longest time in which a correct node delivered nothing while others did.

    This is the time from a node's delivery to its next one, or to the last delivery of the run.
    Sources are left out. In a tree, nodes below a dead one are silent until they have a parent
    again. Missing if a node never delivered anything.
    """
    runs = streams.select_streams(tables).set_index("run")
    if runs.empty:
        return pd.Series(float("nan"), index=tables.runs["run"])
    pairs = streams.tabulate_first_deliveries(tables)
    pairs["at_s"] = pairs["sent_ns"] / 1e9 + pairs["delay_s"]
    each = pairs.sort_values("at_s").groupby(["run", "host"])["at_s"]
    gaps = each.diff().groupby(pairs["run"]).max()
    last = each.max()
    ends = (last.groupby("run").transform("max") - last).groupby("run").max()
    longest = pd.concat([gaps, ends], axis=1).max(axis=1)
    heard = last.groupby("run").size()
    whole = heard.reindex(runs.index, fill_value=0) >= runs["survivors"] - 1
    return longest.reindex(runs.index).where(whole).reindex(tables.runs["run"]).astype(float)


@metric(unit="hops", traced=True, needs=streams.has_streams)
def most_hops(tables: RunTables) -> pd.Series[float]:
    """Largest hop count of any node's first copy, for multicasts sent before any node is killed.

    A node that hears the source itself is one hop away. In a tree, this is the depth.
    """
    deliveries = cut_off_nodes.select_rows_before_kill(tables, tables.deliveries)
    if deliveries.empty:
        return pd.Series(float("nan"), index=tables.runs["run"])
    return deliveries.groupby("run")["hop"].max().reindex(tables.runs["run"]).astype(float)


@metric(unit="nodes", traced=True, needs=streams.has_streams)
def most_receivers(tables: RunTables) -> pd.Series[float]:
    """Largest number of nodes to which one node sent a multicast, for multicasts sent before any
    node is killed.

    Only messages with data count. Further copies for the same node do not count, and a group is one
    receiver.
    """
    events = tables.events
    data = (events["event"] == "send") & streams.is_data_event(tables, events)
    columns = [*streams.NAME, "host", "peer"]
    sends = cut_off_nodes.select_rows_before_kill(
        tables, events.loc[data, columns].drop_duplicates()
    )
    if sends.empty:
        return pd.Series(float("nan"), index=tables.runs["run"])
    each = sends.groupby(columns[:-1]).size()
    return each.groupby("run").max().reindex(tables.runs["run"]).astype(float)


@metric(unit="datagrams per multicast", traced=True, needs=streams.has_streams)
def busiest_node(tables: RunTables) -> pd.Series[float]:
    """Datagrams that the busiest node sends and receives until a multicast has reached all nodes.

    Datagrams of a warm-up do not count. Missing for a run that is not a stream.
    """
    sent = streams.tabulate_multicasts(tables)
    events = tables.events
    selected = events["event"].isin(["send", "receive", "duplicate"]) & (events["time_ns"] >= 0)
    until_ns = cost_period.find_last_delivery_ns(tables).where(
        outcomes.tabulate_outcomes(tables)["missed"] == 0
    )
    selected &= ~(events["time_ns"] > events["run"].map(until_ns))
    busiest = events[selected].groupby(["run", "host"]).size().groupby("run").max()
    each = busiest / sent.groupby("run").size()
    return each.reindex(tables.runs["run"]).astype(float)
