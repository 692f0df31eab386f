"""Streams: when each multicast was sent, when each node got it, and how many packets the network
carried.

A *pair* is a multicast and a node other than its origin. Only correct nodes count: those that are
up and connected at the end of the run.
"""

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike, NDArray

from testbed.analysis.queries import notes, program_runs
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    look_up_runs,
    pack_run_and_host,
    select_event_columns,
)
from testbed.analysis.queries.spread import select_correct_nodes
from testbed.experiment.programs.note_names import EXCHANGED, ONLY_DETECTS
from testbed.records.tables import RunTables, cached_frame

NAME = ["run", "origin", "sequence"]
"""The columns that identify a multicast."""


@cached_frame
def select_streams(tables: RunTables) -> pd.DataFrame:
    """Returns the runs that are streams."""
    return tables.runs[tables.runs["kind"] == "stream"]


def has_streams(tables: RunTables) -> bool:
    """Returns whether any run is a stream."""
    return not select_streams(tables).empty


@cached_frame
def is_detection_only(tables: RunTables) -> pd.Series[bool]:
    """Returns, by run, whether it measures only failure detection: no multicast was planned, or its
    program only detects failures."""
    planned = get_run_column(tables, "messages") == 0
    if not program_runs.get_programs(tables):
        return planned
    return planned | (notes.sum_notes(tables, ONLY_DETECTS) > 0)


def is_stream_batch(tables: RunTables) -> pd.Series[bool]:
    """Returns whether each row of `batches` belongs to streams."""
    kinds = tables.runs.drop_duplicates("cell").set_index("cell")["kind"]
    return tables.batches["cell"].map(kinds) == "stream"


@cached_frame
def tabulate_multicasts(tables: RunTables) -> pd.DataFrame:
    """Returns every multicast of a stream that was really sent, as columns run, origin, sequence
    and sent_ns."""
    events = tables.events
    if select_streams(tables).empty:
        return pd.DataFrame(columns=[*NAME, "sent_ns"], dtype="int64")
    selected = (events["event"] == "multicast") & events["run"].isin(select_streams(tables)["run"])
    sent = events[selected][[*NAME, "time_ns"]].rename(columns={"time_ns": "sent_ns"})
    return sent.drop_duplicates(NAME)


@cached_frame
def tabulate_first_deliveries(tables: RunTables) -> pd.DataFrame:
    """Returns the first delivery of each multicast at each correct node but its origin, as columns
    run, origin, sequence, host, sent_ns and delay_s."""
    sent = tabulate_multicasts(tables)
    if sent.empty:
        return pd.DataFrame(columns=[*NAME, "host", "sent_ns", "delay_s"], dtype="float64")
    of_streams = tables.deliveries[tables.deliveries["run"].isin(sent["run"])]
    first = of_streams.groupby([*NAME, "host"])["time_ns"].min().reset_index()
    deliveries = first[first["host"] != first["origin"]].merge(sent, on=NAME)
    deliveries["delay_s"] = (deliveries["time_ns"] - deliveries["sent_ns"]) / 1e9
    return select_correct_nodes(tables, deliveries.drop(columns="time_ns"))


@cached_frame
def find_complete_hosts(tables: RunTables) -> pd.DataFrame:
    """Returns the correct nodes that have every multicast of their stream, as columns run and host.
    A source has its own ones."""
    sent = tabulate_multicasts(tables)
    own = select_correct_nodes(tables, sent.rename(columns={"origin": "host"}))
    had = np.concatenate(
        [
            pack_run_and_host(each["run"], each["host"])
            for each in (tabulate_first_deliveries(tables), own)
        ]
    )
    hosts, counts = np.unique(had, return_counts=True)
    hosts = hosts[counts >= look_up_runs(count_per_run(tables, sent["run"]), hosts >> 32)]
    return pd.DataFrame({"run": hosts >> 32, "host": hosts & 0xFFFFFFFF})


@cached_frame
def tabulate_delays(tables: RunTables) -> pd.DataFrame:
    """Returns the first deliveries of streams with a column `delay`, in periods."""
    deliveries = tabulate_first_deliveries(tables)
    round_s = tables.runs.set_index("run")["round_s"]
    return deliveries.assign(delay=deliveries["delay_s"] / deliveries["run"].map(round_s))


@cached_frame
def count_due_receivers(tables: RunTables) -> pd.DataFrame:
    """Returns the sent multicasts with a column `hosts`: the number of correct nodes that should
    get each."""
    sent = tabulate_multicasts(tables)
    runs = select_streams(tables).set_index("run")
    origins = sent.rename(columns={"origin": "host"})[["run", "host"]]
    correct = pd.Series(
        sent.index.isin(select_correct_nodes(tables, origins).index), index=sent.index
    )
    return sent.assign(hosts=sent["run"].map(runs["survivors"]) - correct.astype(int))


@cached_frame
def count_per_multicast(
    tables: RunTables,
    event: str,
    *,
    data: bool,
    by_sources: bool = False,
    sending: bool = False,
) -> pd.Series[float]:
    """Returns the number of events of a kind for each multicast of a run; NaN if it is not a
    stream.

    `data` selects message types with data (`Message.DATA`) or without. `by_sources` counts only
    events at sources. `sending` counts only events from the first multicast to the last, and gives
    NaN if there is a single multicast. A send to a group counts once. Events while the protocol
    warms up do not count.
    """
    sent = tabulate_multicasts(tables)
    if sent.empty:
        return pd.Series(float("nan"), index=tables.runs["run"])
    run, host, time_ns, kind = select_event_columns(tables, event, "run", "host", "time_ns", "type")
    wanted = (time_ns >= 0) & (carry_data(tables, kind) == data)
    if by_sources:
        wanted &= np.isin(
            pack_run_and_host(run, host), pack_run_and_host(sent["run"], sent["origin"])
        )
    run = run[wanted]
    if sending:
        datagrams = select_while_sending(
            pd.DataFrame({"run": run, "time_ns": time_ns[wanted]}), sent
        )
        run, sent = datagrams["run"].to_numpy(), select_while_sending(sent, sent, "sent_ns")
    messages = count_per_run(tables, sent["run"])
    return count_per_run(tables, run) / messages.where(messages > 0)


def count_exchanged_messages(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, the messages between nodes per multicast. NaN for programs other than
    Maelstrom nodes."""
    sent = notes.sum_notes(tables, EXCHANGED)
    carried = (sent / tabulate_multicasts(tables).groupby("run").size().reindex(sent.index)).where(
        sent > 0
    )
    data, control = (count_per_multicast(tables, "send", data=data) for data in (True, False))
    return carried.fillna((data + control).where(~program_runs.is_program_run(tables)))


def select_while_sending(
    rows: pd.DataFrame, sent: pd.DataFrame, column: str = "time_ns"
) -> pd.DataFrame:
    """Returns the rows between the first multicast of their run and its last one.

    The number of events after that depends on the length of the run, which depends on the slowest
    node.
    """
    each = sent.groupby("run")["sent_ns"]
    first, last = (rows["run"].map(at) for at in (each.min(), each.max()))
    return rows[(rows[column] >= first) & (rows[column] < last)]


def select_source_events(events: pd.DataFrame, sent: pd.DataFrame) -> pd.DataFrame:
    """Returns the events at the sources of their run. `sent` has the multicasts of all runs."""
    sources = sent[["run", "origin"]].drop_duplicates()
    return events.merge(sources.rename(columns={"origin": "host"}), on=["run", "host"])


def count_control_received(
    tables: RunTables, *, by_sources: bool = False, sending: bool = False
) -> pd.Series[float]:
    """Returns, by run, the datagrams without data that nodes received per multicast. `by_sources`
    counts only at sources, and `sending` only from the first multicast to the last."""
    heard = [
        count_per_multicast(tables, event, data=False, by_sources=by_sources, sending=sending)
        # An ACK names a multicast that its receiver has already.
        for event in ("receive", "duplicate")
    ]
    return heard[0] + heard[1]


def count_control_per_member(
    tables: RunTables, hosts: pd.Series[float], *, sending: bool = False
) -> pd.Series[float]:
    """Returns, by run, the mean datagrams without data that a non-source node receives per
    multicast; NaN without such a node. `hosts` is the number of nodes that ran. `sending` counts
    only from the first multicast to the last."""
    heard, at_sources = (
        count_control_received(tables, by_sources=by_sources, sending=sending)
        for by_sources in (False, True)
    )
    sources = tabulate_multicasts(tables).groupby("run")["origin"].nunique()
    members = hosts - sources
    return (heard - at_sources) / members.where(members > 0)


def is_data_event(tables: RunTables, events: pd.DataFrame) -> pd.Series[bool]:
    """Returns whether the type of each event is one that carries data (`Message.DATA`)."""
    return pd.Series(carry_data(tables, events["type"]), events.index, name="type")


def carry_data(tables: RunTables, types: ArrayLike) -> NDArray[np.bool_]:
    """Returns whether each of these message types carries data."""
    return np.isin(types, tables.manifest.get("data_types", ()))


@cached_frame
def tabulate_core_packets(tables: RunTables) -> pd.DataFrame:
    """Returns the packets that the core forwarded for streams, as columns batch, type, packets and
    per_multicast.

    A packet that leaves through several interfaces counts once for each. `per_multicast` divides by
    the number of multicasts that the sources of all runs of the batch should send.
    """
    batches = tables.batches[is_stream_batch(tables)]
    counters = tables.counters[tables.counters["batch"].isin(batches["batch"])]
    stood = counters[counters["level"] == 0].groupby(["batch", "time_ns", "type"])["packets"].sum()
    # A type without packets at the batch's start may have no row there.
    table = stood.unstack("type", fill_value=0)
    each = table.groupby(level="batch")
    grown = (each.last() - each.first()).reset_index()
    packets = grown.melt("batch", var_name="type", value_name="packets")
    per_run = batches["cell"].map(
        count_planned_multicasts(tables.runs.drop_duplicates("cell").set_index("cell"))
    )
    planned = (per_run * batches["runs"]).groupby(batches["batch"]).first()
    return packets.assign(per_multicast=packets["packets"] / packets["batch"].map(planned))


def count_core_per_multicast(tables: RunTables, *, data: bool) -> pd.Series[float]:
    """Returns the number of core packets with data, or without, for each multicast, by row of
    `batches`."""
    by_type = tabulate_core_packets(tables)
    counts = by_type[is_data_event(tables, by_type) == data].groupby("batch")["per_multicast"].sum()
    packets = tables.batches["batch"].map(counts).fillna(0).astype(float)
    return packets.where(
        is_stream_batch(tables)
        & ~program_runs.is_idle_batch(tables)
        & tables.batches["core_packets"].notna()
    )


def count_planned_multicasts(runs: pd.DataFrame) -> pd.Series[float]:
    """Returns the number of multicasts that a run of each cell should have."""
    words = runs["sources"].replace({"one": "1"})
    senders = words.where(words != "all", runs["nodes"]).astype(float)
    return senders * runs["messages"].astype(float)
