"""Metrics of the datagrams that nodes send and receive.

Datagrams with data are of types with `Message.DATA = True`; the others are requests,
acknowledgements, digests and so on. A datagram for a group is sent once, and heard by each member.
Counts per multicast are missing for a run that is not a stream. A count is a total if the
protocol stops by itself; otherwise it ends when the last node has everything.
"""

from typing import Any

import pandas as pd
from numpy.typing import NDArray

from agents.parts.buffer import DUPLICATES
from agents.parts.retention import round_limit
from testbed.analysis.metrics import metric
from testbed.analysis.queries import arrival_times, notes, program_runs, streams
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    has_recorded_events,
    look_up_runs,
    max_per_host,
    select_event_columns,
)
from testbed.analysis.queries.load import cost_period
from testbed.analysis.queries.played_faults import count_started_hosts
from testbed.records.tables import RunTables

HEADERS = 28
"""Bytes of the IP and UDP headers."""


@metric(
    unit="messages per node",
    traced=True,
    shown_as="message{s} per host",
    shown_in={"rounds": 50},
    cost=True,
)
def traffic(tables: RunTables) -> pd.Series[float]:
    """Mean number of messages of all types that a node sends.

    Nodes that never ran do not count, as in every cost per node. Nor do messages sent while a
    protocol warms up. Missing if no event was recorded.
    """
    run, time_ns = select_event_columns(tables, "send", "run", "time_ns")
    return _count_per_node(tables, run[time_ns >= 0])


@metric(
    unit="messages per node",
    traced=True,
    words="traffic until the last host received it",
    shown_as="message{s} per host",
    axis_unit="messages per host",
    needs=arrival_times.has_sources,
)
def traffic_to_last(tables: RunTables) -> pd.Series[float]:
    """The part of `traffic` that is sent until the last delivery.

    It compares a protocol that stops by itself with one that does not.
    """
    run, time_ns = select_event_columns(tables, "send", "run", "time_ns")
    last_ns = cost_period.find_last_delivery_ns(tables)
    sent = _count_per_node(tables, run[(time_ns >= 0) & (time_ns <= look_up_runs(last_ns, run))])
    return sent.where(last_ns.notna())


@metric(
    unit="messages per node",
    traced=True,
    words="payload traffic",
    axis_unit="messages per host",
    cost=True,
)
def updates(tables: RunTables) -> pd.Series[float]:
    """Mean number of data messages that a node sends.

    This is m of [Demers et al. 1987, 1.4]. Missing if no event was recorded.
    """
    run, time_ns, kind = select_event_columns(tables, "send", "run", "time_ns", "type")
    data = _count_per_node(tables, run[(time_ns >= 0) & streams.carry_data(tables, kind)])
    return data if "data_types" in tables.manifest else data * float("nan")


@metric(unit="messages", traced=True, cost=True)
def most_sends(tables: RunTables) -> pd.Series[float]:
    """Largest number of messages that any one node sends in a run.

    Missing if no event was recorded.
    """
    run, time_ns, host = select_event_columns(tables, "send", "run", "time_ns", "host")
    return max_per_host(tables, run[time_ns >= 0], host[time_ns >= 0]).where(
        has_recorded_events(tables)
    )


@metric(unit="messages", traced=True, kind="peak")
def most_early_sends(tables: RunTables) -> pd.Series[float]:
    """Largest number of messages that one node sends in the first ceil(ln(N-1)) rounds.

    That is the lecture's c ln n with c = 1. Missing if no event was recorded.
    """
    rounds = [round_limit(1.0, nodes) for nodes in tables.runs["nodes"]]
    until_ns = get_run_column(tables, "round_s") * rounds * 1e9
    run, time_ns, host = select_event_columns(tables, "send", "run", "time_ns", "host")
    early = (time_ns >= 0) & (time_ns <= look_up_runs(until_ns, run))
    return max_per_host(tables, run[early], host[early]).where(has_recorded_events(tables))


def _count_per_node(tables: RunTables, run: NDArray[Any]) -> pd.Series[float]:
    """Returns the mean number of sends of a node in each run. `run` has the run number of each
    send."""
    return (count_per_run(tables, run) / count_started_hosts(tables)).where(
        has_recorded_events(tables)
    )


@metric(unit="bytes", traced=True)
def data_bytes(tables: RunTables) -> pd.Series[float]:
    """Mean size of a data message, including the IP and UDP headers of all its packets."""
    run, size, kind = select_event_columns(tables, "send", "run", "bytes", "type")
    data = streams.carry_data(tables, kind)
    total = count_per_run(
        tables, run[data], size[data] + HEADERS * arrival_times.count_packets(size[data])
    )
    return total / count_per_run(tables, run[data])


@metric(
    unit="datagrams per multicast",
    traced=True,
    needs=streams.has_streams,
    shown_in={"stream": 50, "stream_at_once": 40},
    cost=True,
)
def data_per_message(tables: RunTables) -> pd.Series[float]:
    """Data datagrams that all nodes send in total, repairs included."""
    return streams.count_per_multicast(tables, "send", data=True)


@metric(
    unit="datagrams per multicast",
    traced=True,
    needs=streams.has_streams,
    shown_in={"stream": 60, "stream_at_once": 50},
    cost=True,
)
def control_per_message(tables: RunTables) -> pd.Series[float]:
    """Control datagrams that all nodes send in total."""
    return streams.count_per_multicast(tables, "send", data=False)


@metric(
    unit="datagrams per multicast",
    traced=True,
    needs=streams.has_streams,
    cost=True,
    head="data datagrams from the source per multicast",
    words="data from the source",
)
def source_data_per_message(tables: RunTables) -> pd.Series[float]:
    """Data datagrams that the sources send."""
    return streams.count_per_multicast(tables, "send", data=True, by_sources=True)


@metric(unit="datagrams per multicast", traced=True, needs=streams.has_streams, cost=True)
def source_control_per_message(tables: RunTables) -> pd.Series[float]:
    """Control datagrams that the sources send."""
    return streams.count_per_multicast(tables, "send", data=False, by_sources=True)


@metric(
    unit="datagrams per multicast",
    traced=True,
    needs=streams.has_streams,
    cost=True,
    head="control datagrams to the source per multicast",
    words="control datagrams to the source",
)
def source_heard_control_per_message(tables: RunTables) -> pd.Series[float]:
    """Control datagrams that the sources receive.

    It grows with the group if every member acknowledges to the sender: ACK implosion.
    """
    return streams.count_control_received(tables, by_sources=True)


@metric(unit="datagrams per multicast", traced=True, needs=streams.has_streams, cost=True)
def control_heard_per_member(tables: RunTables) -> pd.Series[float]:
    """Mean number of control datagrams that a node receives, excluding the sources.

    A datagram for a group costs its sender one datagram, and every member one as well [Birman et
    al., TOCS 17(2), 1999, of SRM]. Missing also if every node multicasts.
    """
    return streams.count_control_per_member(tables, count_started_hosts(tables))


@metric(
    unit="copies per multicast",
    needs=streams.has_streams,
    shown_in={"program_stream": 30},
    cost=True,
)
def duplicates_per_message(tables: RunTables) -> pd.Series[float]:
    """Copies that arrive at nodes that already have the multicast.

    The driver finds them by the multicast that a datagram's envelope names. If a datagram carries
    several multicasts, the protocol notes how many it knew (`agents.parts.buffer`). Missing for a
    program, unless it reports a delivery twice.
    """
    sent = streams.tabulate_multicasts(tables).groupby("run").size()
    bundled = (notes.sum_notes(tables, DUPLICATES) / sent).reindex(tables.runs["run"]).fillna(0.0)
    duplicates = streams.count_per_multicast(tables, "duplicate", data=True) + bundled
    return duplicates.where((duplicates > 0) | ~program_runs.is_program_run(tables))
