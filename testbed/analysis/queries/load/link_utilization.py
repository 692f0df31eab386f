"""Measures how close a cell's runs came to the rate and queue limits of their links.

The figures are upper bounds, from the recorded sends of the busiest round. A host's link carries
the packets from or to that host. A link between routers is taken to carry all packets between
subnets, and a packet to a group is taken to pass every link. A burst may span the end of a round,
so rounds that begin halfway count, too.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from agents.wire import MAX_DATAGRAM
from testbed.analysis.queries.by_run import get_run_column, look_up_runs, select_event_columns
from testbed.experiment.probes.path_ranges import DELAY_MS, compute_path_range
from testbed.records.tables import RunTables
from topologies.graph import Graph, Impairment
from topologies.links import impairment_effects

IP_AND_UDP_BYTES = 28
ETHERNET_BYTES = 14
"""A rate counts this header, too."""

_COLUMNS = ["run", "time_ns", "host", "peer", "bytes"]


@dataclass(frozen=True)
class LinkUse:
    busy_ratio: float
    """The largest share of a round in which a link was sending."""
    may_overflow: bool
    """Whether a link got more packets within a round and its delay than its queue holds."""
    transmission_ms: float
    """The time that the links of the slowest path need for the bytes of the largest message."""


def measure_link_use(
    tables: RunTables, cell: int, graph: Graph, period_s: float = 0, *, in_virtual_time: bool
) -> LinkUse | None:
    """Returns how close a cell's runs came to the limits of its links; None if the cell has no
    recorded sends, or no rounds. `period_s` replaces the round as the measurement window."""
    round_s = period_s or float(tables.runs.loc[tables.runs["cell"] == cell, "round_s"].min())
    if not round_s > 0 or tables.events.empty:
        return None
    sends = pd.DataFrame(
        dict(zip(_COLUMNS, select_event_columns(tables, "send", *_COLUMNS), strict=True))
    )
    sends = sends[look_up_runs(get_run_column(tables, "cell"), sends["run"]) == cell]
    if sends.empty:
        return None
    may_share_links = tables.evidence == "emulated"
    if "script" in tables.manifest:  # in virtual time, all gossips of a script start at time 0
        may_share_links = not in_virtual_time
    start_ns = (
        look_up_runs(get_run_column(tables, "start_ns"), sends["run"]) if may_share_links else None
    )
    return compute_use(tabulate_sends(sends, round_s, start_ns), round_s, graph)


def compute_use(sends: pd.DataFrame, round_s: float, graph: Graph) -> LinkUse:
    """Returns how close the `sends`, from `tabulate_sends`, came to the rates and queue limits of
    the links."""
    busy_s, may_overflow = 0.0, False
    by_round = (sends.assign(period=(sends["half_round"] + shift) // 2) for shift in (0, 1))
    for link, packets, frame_bytes in chain(*(_find_peak_loads(rows, graph) for rows in by_round)):
        busy_s = max(busy_s, _compute_transmission_s(link, frame_bytes))
        rounds = math.ceil(1 + impairment_effects.compute_delay_ms(link) / (1000 * round_s))
        may_overflow |= packets * rounds > (link.queue_packets or math.inf)
    largest = float(sends["frame_bytes"].to_numpy().max(initial=0))
    of_path = DELAY_MS._replace(of_link=lambda link: 1000 * _compute_transmission_s(link, largest))
    return LinkUse(busy_s / round_s, may_overflow, compute_path_range(graph, of_path)[1])


def _compute_transmission_s(link: Impairment, frame_bytes: float) -> float:
    return 8 * frame_bytes / (1e6 * (link.rate_mbit or math.inf))


def tabulate_sends(
    sends: pd.DataFrame, round_s: float, start_ns: npt.NDArray[Any] | None = None
) -> pd.DataFrame:
    """Returns the send events with the columns `packets`, `frame_bytes` and `half_round`, the index
    of the half round in which each falls. With `start_ns`, the start of each send's run, all runs
    are on one time axis and so share the links; without it, no two runs overlap."""
    half_ns = 1e9 * round_s / 2
    if start_ns is None:
        half_round = sends["time_ns"] // half_ns + sends["run"] * 2.0**32
    else:
        half_round = (start_ns + sends["time_ns"]) // half_ns
    packets = np.ceil(sends["bytes"] / MAX_DATAGRAM)
    frame_bytes = sends["bytes"] + (IP_AND_UDP_BYTES + ETHERNET_BYTES) * packets
    return sends[_COLUMNS].assign(half_round=half_round, packets=packets, frame_bytes=frame_bytes)


def estimate_longest_wait_ms(sends: pd.DataFrame, graph: Graph) -> float:
    """Estimates the longest queueing delay of a packet: the sum of the longest waits on the way out
    of a host, between routers, and into a host. Only packets of the same run queue together, each
    at the time of its sending.

    Ten frames of 125 bytes at once make the last one wait 0.9 ms at 10 Mbit/s.
    """
    sends = sends.sort_values(["run", "time_ns"], kind="stable")

    def compute_wait_ms(rows: pd.DataFrame, links: Sequence[Impairment], by: str = "") -> float:
        """Returns the longest wait of these sends in a queue. `by` is the column that selects a
        link; without it, the slowest carries all rows."""
        byte_s = np.array([_compute_transmission_s(link, 1) for link in links])
        takes_s = rows["frame_bytes"] * (byte_s[rows[by]] if by else byte_s.max(initial=0))
        queues = [rows[column] for column in ("run", by) if column]
        ahead_s = takes_s.groupby(queues).cumsum() - takes_s - rows["time_ns"] / 1e9
        waits_s = ahead_s - ahead_s.groupby(queues).cummin()  # Lindley's recursion, unrolled
        return 1000 * float(waits_s.to_numpy().max(initial=0))

    to_group, into_hosts = sends["peer"] < 0, [host.receive for host in graph.hosts]
    between_routers = [way for link in graph.links for way in (link.up, link.down)]
    return (
        compute_wait_ms(sends, [host.send for host in graph.hosts], "host")
        + compute_wait_ms(sends[_is_routed(sends, graph)], between_routers)
        + compute_wait_ms(sends[~to_group], into_hosts, "peer")
        + compute_wait_ms(sends[to_group], into_hosts)
        + compute_path_range(graph, DELAY_MS._replace(of_link=_estimate_ordering_wait_ms))[1]
    )


def _estimate_ordering_wait_ms(link: Impairment) -> float:
    """Returns the longest time that a packet waits for an earlier one with more delay. A link with
    a rate keeps the order of its packets, so the least delayed one may wait for the most delayed
    one. Jitter that is not uniform reaches four times `jitter_ms`."""
    if not link.rate_mbit:
        return 0.0
    reach_ms = link.jitter_ms * (1 if link.jitter_distribution == "uniform" else 4)
    return reach_ms + (link.delay_ms if link.reorder_ratio else min(link.delay_ms, reach_ms))


def _is_routed(sends: pd.DataFrame, graph: Graph) -> pd.Series[bool]:
    subnet = np.unique([host.subnet for host in graph.hosts], return_inverse=True)[1]
    peers = sends["peer"].clip(0, graph.nodes - 1)
    leaves_subnet = subnet[sends["host"]] != subnet[peers]
    return pd.Series((sends["peer"] < 0) | leaves_subnet)


def _find_peak_loads(
    sends: pd.DataFrame, graph: Graph
) -> Iterator[tuple[Impairment, float, float]]:
    """Yields each direction of each link, with its peak packets and peak bytes in one round."""

    def sum_by_round(rows: pd.DataFrame, *keys: str) -> pd.DataFrame:
        sums: pd.DataFrame = rows.groupby(["period", *keys])[["packets", "frame_bytes"]].sum()
        return sums

    def find_host_peaks(rows: pd.DataFrame, column: str) -> pd.DataFrame:
        peaks: pd.DataFrame = sum_by_round(rows, column).groupby(column).max()
        return peaks.reindex(range(graph.nodes), fill_value=0)

    to_group = sends["peer"] < 0
    sent = find_host_peaks(sends, "host")
    received = find_host_peaks(sends[~to_group], "peer") + sum_by_round(
        sends[to_group]
    ).max().fillna(0)
    for host, out, into in zip(graph.hosts, sent.to_numpy(), received.to_numpy(), strict=True):
        yield host.send, out[0], out[1]
        yield host.receive, into[0], into[1]

    packets, frame_bytes = sum_by_round(sends[_is_routed(sends, graph)]).max().fillna(0)
    for link in graph.links:
        yield link.up, packets, frame_bytes
        yield link.down, packets, frame_bytes
