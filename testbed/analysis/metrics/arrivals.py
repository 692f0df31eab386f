"""Arrival times in seconds, and what a multicast costs in bytes. For single multicasts and streams.

A percentile is over all pairs of a multicast and a correct node, the source included. It is
infinite if too few of them arrive. Bytes include the IP and UDP headers and all control messages,
but not a warm-up. They are totals if the protocol stops by itself. Other runs end when the last
node has everything, so set `linger_rounds` to count the copies that are still under way.
Over TCP, a node's bytes are those of all its segments and ACKs.
"""

from fractions import Fraction

import pandas as pd

from agents import tcp_notes
from agents.parts.buffer import DUPLICATES
from testbed.analysis.metrics import metric
from testbed.analysis.queries import arrival_times, notes, outcomes, program_runs, streams
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    has_recorded_events,
    pack_run_and_host,
    select_event_columns,
)
from testbed.analysis.queries.load import tcp_counts
from testbed.analysis.queries.load.link_utilization import IP_AND_UDP_BYTES
from testbed.analysis.queries.played_faults import count_started_hosts
from testbed.analysis.queries.protocols import membership
from testbed.experiment.expect.bound import DEFAULT_HOST_FRACTION
from testbed.experiment.programs.note_names import SENT_BYTES
from testbed.records.tables import RunTables


@metric(
    unit="seconds",
    needs=arrival_times.has_sources,
    words="time to reach 50% of the hosts",
    live_words="time to reach 50% of the live hosts",
    head="mean ms to 50%",
    shown_as="ms",
    shown_in={"at_once": 20},
    if_missed="infinite",
)
def seconds_to_p50(tables: RunTables) -> pd.Series[float]:
    """Time until half of the correct nodes have a multicast in one run; see `p50`."""
    return arrival_times.compute_seconds_to_reach(tables, 50)


@metric(
    unit="seconds",
    needs=arrival_times.has_sources,
    words="time to reach 95% of the hosts",
    live_words="time to reach 95% of the live hosts",
    head="mean ms to 95%",
    shown_as="ms",
    shown_in={"at_once": 30},
    if_missed="infinite",
)
def seconds_to_p95(tables: RunTables) -> pd.Series[float]:
    """Time until 95% of the correct nodes have a multicast in one run; see `p95`."""
    return arrival_times.compute_seconds_to_reach(tables, 95)


@metric(
    unit="seconds",
    needs=arrival_times.has_sources,
    words="time to reach 99% of the hosts",
    live_words="time to reach 99% of the live hosts",
    head="mean ms to 99%",
    shown_as="ms",
    if_missed="infinite",
)
def seconds_to_p99(tables: RunTables) -> pd.Series[float]:
    """Time until 99% of the correct nodes have a multicast in one run; see `p99`."""
    return arrival_times.compute_seconds_to_reach(tables, 99)


def _read_percent_of_hosts(name: str, tables: RunTables) -> Fraction:
    """Returns the `hosts` of the experiment's claim on a metric, in percent; 99.9 without a claim.
    It is a fraction, because floats would round 7% of 100 hosts up to 8."""
    bounds = tables.manifest.get("experiment", {}).get("expect", ())
    shares = (bound["hosts"] for bound in bounds if bound["metric"] == name)
    return 100 * Fraction(str(next(shares, DEFAULT_HOST_FRACTION)))


@metric(
    unit="seconds",
    needs=arrival_times.has_sources,
    words="time to reach most hosts",
    head="ms to reach",
    shown_as="ms",
    if_missed="infinite",
)
def seconds_to_reach(tables: RunTables) -> pd.Series[float]:
    """Time to reach the fraction of correct nodes that `hosts` in `[expect]` specifies.

    The number of nodes is rounded up, so 99.9% of 200 are all. Without a bound it is 99.9%.
    """
    return arrival_times.compute_seconds_to_reach(
        tables, _read_percent_of_hosts("seconds_to_reach", tables)
    )


@metric(
    unit="periods",
    needs=arrival_times.has_sources,
    words="time to reach most hosts",
    shown_as="round{s}",
    if_missed="infinite",
)
def rounds_to_reach(tables: RunTables) -> pd.Series[float]:
    """The same as `seconds_to_reach`, in rounds."""
    seconds = arrival_times.compute_seconds_to_reach(
        tables, _read_percent_of_hosts("rounds_to_reach", tables)
    )
    return program_runs.mask_runs_without_period(
        tables, (seconds / get_run_column(tables, "round_s")).round(6)
    )


@metric(
    unit="seconds",
    needs=arrival_times.has_sources,
    head="mean ms to arrival",
    shown_as="ms",
    mean_over="deliveries",
)
def seconds_to_arrival(tables: RunTables) -> pd.Series[float]:
    """Mean arrival time at the correct nodes that a multicast reaches, the source included."""
    arrivals = arrival_times.tabulate_arrivals(tables)
    total = count_per_run(tables, arrivals["run"], arrivals["seconds"])
    return total / count_per_run(tables, arrivals["run"])


@metric(
    unit="bytes per node and multicast",
    traced=True,
    needs=arrival_times.has_sources,
    words="traffic",
    head="kB sent per host",
    shown_as="kB per host",
    axis_unit="kB per host per multicast",
    shown_in={"at_once": 50},
    cost=True,
)
def sent_bytes(tables: RunTables) -> pd.Series[float]:
    """Mean bytes that a node sends per multicast; a message to a group counts once.

    What still waits at a node's link at the end is left out; it is `backlog_bytes`.
    """
    return _average_per_node_and_multicast(tables, tcp_notes.SENT, _count_carried_bytes(tables))


@metric(
    unit="bytes per node and multicast", traced=True, needs=arrival_times.has_sources, cost=True
)
def received_bytes(tables: RunTables) -> pd.Series[float]:
    """Mean bytes that a node receives per multicast, counting only complete messages.

    Over TCP, all segments and ACKs that reach the node count.
    """
    datagrams = _sum_event_bytes(tables, "receive") + _sum_event_bytes(tables, "duplicate")
    return _average_per_node_and_multicast(tables, tcp_notes.RECEIVED, datagrams)


@metric(
    unit="bytes per second and node",
    needs=streams.has_streams,
    words="bandwidth per host",
    head="B/s sent per host",
    shown_as="byte{s} per second per host",
    axis_unit="bytes per second",
    shown_in={"detectors": 70},
)
def sent_bytes_per_second(tables: RunTables) -> pd.Series[float]:
    """Bytes that a node sends per second of uptime in a stream, including IP headers.

    Lost packets count, but no backlog. For a program, the host's interface counts all packets.
    """
    counted = notes.average_notes(tables, SENT_BYTES) * get_run_column(tables, "nodes")
    traced = tcp_counts.count_link_bytes(tables, tcp_notes.SENT, _count_carried_bytes(tables))
    total = counted.where(
        program_runs.is_program_run(tables), traced.where(has_recorded_events(tables))
    )
    return (total / membership.sum_host_seconds(tables)["all"]).where(
        get_run_column(tables, "kind") == "stream"
    )


def _count_carried_bytes(tables: RunTables) -> pd.Series[float]:
    return _sum_event_bytes(tables, "send") - outcomes.tabulate_outcomes(tables)[
        "backlog_bytes"
    ].fillna(0)


def _sum_event_bytes(tables: RunTables, event: str) -> pd.Series[float]:
    run, time_ns, size = select_event_columns(tables, event, "run", "time_ns", "bytes")
    size = size + IP_AND_UDP_BYTES * arrival_times.count_packets(size)
    return count_per_run(tables, run[time_ns >= 0], size[time_ns >= 0])


def _average_per_node_and_multicast(
    tables: RunTables, direction: str, datagrams: pd.Series[float]
) -> pd.Series[float]:
    total = tcp_counts.count_link_bytes(tables, direction, datagrams)
    each = total / count_started_hosts(tables) / arrival_times.count_multicasts(tables)
    return each.where(has_recorded_events(tables))


@metric(
    unit="ratio of copies",
    traced=True,
    needs=arrival_times.has_sources,
    words="duplicate copies",
    shown_in={"at_once": 60},
    cost=True,
    better="less",
)
def duplicate_share(tables: RunTables) -> pd.Series[float]:
    """Fraction of received copies that are duplicates.

    A flood over a mesh of degree D has about (D - 2) / (D - 1).
    """
    run, kind = select_event_columns(tables, "duplicate", "run", "type")
    spare = count_per_run(tables, run[streams.carry_data(tables, kind)])
    if notes.has_notes(tables):  # of datagrams with several multicasts
        spare += notes.sum_notes(tables, DUPLICATES)
    got = tables.deliveries
    useful = count_per_run(tables, got["run"].to_numpy()[got["host"] != got["origin"]])
    return (spare / (spare + useful)).where(
        has_recorded_events(tables) & arrival_times.count_multicasts(tables).notna()
    )


@metric(unit="ratio of nodes", traced=True, needs=arrival_times.has_sources)
def forwarded_at_once(tables: RunTables) -> pd.Series[float]:
    """Fraction of nodes that first send data at the instant of their first delivery.

    Nodes that send no data do not count. Above a half, the protocol does not wait for rounds, and
    tables and headlines give its times in milliseconds.
    """
    run, host, time_ns, kind = select_event_columns(
        tables, "send", "run", "host", "time_ns", "type"
    )
    data = streams.carry_data(tables, kind) & (time_ns >= 0)
    got = tables.deliveries
    sent_ns = pd.Series(time_ns[data]).groupby(pack_run_and_host(run[data], host[data])).min()
    got_ns = got["time_ns"].groupby(pack_run_and_host(got["run"], got["host"])).min()
    runs = sent_ns.index.to_numpy() >> 32
    at_once = count_per_run(tables, runs, sent_ns == got_ns.reindex(sent_ns.index))
    return (at_once / count_per_run(tables, runs)).where(
        arrival_times.count_multicasts(tables).notna()
    )
