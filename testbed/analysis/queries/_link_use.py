"""How near the runs of a cell came to the rates and queue limits of their links.

The figures are upper bounds, from the recorded sends of the busiest round. A host's link carries
the packets from or to that host. A link between routers is taken to carry all packets between
subnets, and a packet to a group is taken to pass every link.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np
import pandas as pd

from agents.wire import MAX_DATAGRAM
from testbed.analysis.queries._path_ranges import DELAY_MS, over_paths
from testbed.analysis.queries.by_run import by_row, events_of, of_run
from testbed.records.tables import RunTables
from topologies.graph import Graph, Impairment
from topologies.parts import _effects

IP_AND_UDP_BYTES = 28
ETHERNET_BYTES = 14
"""A rate counts this header, too."""


@dataclass(frozen=True)
class LinkUse:
    busy_ratio: float
    """The largest share of a round in which a link was sending."""
    may_overflow: bool
    """Whether a link got more packets within a round and its delay than its queue holds."""
    transmission_ms: float
    """The time that the links of the slowest path need for the bytes of the largest message."""


def measure_link_use(tables: RunTables, cell: int, graph: Graph) -> LinkUse | None:
    """Returns None if the cell has no recorded sends, or no rounds."""
    round_s = float(tables.runs.loc[tables.runs["cell"] == cell, "round_s"].min())
    if not round_s > 0 or tables.events.empty or (sends := _sends(tables, cell, round_s)).empty:
        return None
    busy_s, may_overflow = 0.0, False
    for link, packets, frame_bytes in _peak_loads(sends, graph):
        busy_s = max(busy_s, _transmission_s(link, frame_bytes))
        rounds = math.ceil(1 + _effects.delay_ms(link) / (1000 * round_s))
        may_overflow |= packets * rounds > (link.queue_packets or math.inf)
    largest = float(sends["frame_bytes"].max())
    of_path = DELAY_MS._replace(of_link=lambda link: 1000 * _transmission_s(link, largest))
    return LinkUse(busy_s / round_s, may_overflow, over_paths(graph, of_path)[1])


def _transmission_s(link: Impairment, frame_bytes: float) -> float:
    return 8 * frame_bytes / (1e6 * (link.rate_mbit or math.inf))


def _sends(tables: RunTables, cell: int, round_s: float) -> pd.DataFrame:
    """A row for each send of a cell. Sends that competed for the links have the same `period`."""
    run, time_ns, host, peer, size = events_of(
        tables, "send", "run", "time_ns", "host", "peer", "bytes"
    )
    round_ns = 1e9 * round_s
    if tables.evidence == "emulated":  # runs on hosts may share the links
        period = (by_row(of_run(tables, "start_ns"), run) + time_ns) // round_ns
    else:
        period = time_ns // round_ns + run * 2.0**32
    packets = np.ceil(size / MAX_DATAGRAM)
    frame_bytes = size + (IP_AND_UDP_BYTES + ETHERNET_BYTES) * packets
    sends = pd.DataFrame({"period": period, "host": host, "peer": peer, "packets": packets})
    sends["frame_bytes"] = frame_bytes
    return sends.take(np.flatnonzero(by_row(of_run(tables, "cell"), run) == cell))


def _peak_loads(sends: pd.DataFrame, graph: Graph) -> Iterator[tuple[Impairment, float, float]]:
    """Yields each direction of each link, with the most packets and bytes of a round."""

    def sum_by_round(rows: pd.DataFrame, *keys: str) -> pd.DataFrame:
        sums: pd.DataFrame = rows.groupby(["period", *keys])[["packets", "frame_bytes"]].sum()
        return sums

    def peak_by_host(rows: pd.DataFrame, column: str) -> pd.DataFrame:
        peaks: pd.DataFrame = sum_by_round(rows, column).groupby(column).max()
        return peaks.reindex(range(graph.nodes), fill_value=0)

    to_group = sends["peer"] < 0
    sent = peak_by_host(sends, "host")
    received = peak_by_host(sends[~to_group], "peer") + sum_by_round(sends[to_group]).max().fillna(
        0
    )
    for host, out, into in zip(graph.hosts, sent.to_numpy(), received.to_numpy(), strict=True):
        yield host.send, out[0], out[1]
        yield host.receive, into[0], into[1]

    subnet = np.unique([host.subnet for host in graph.hosts], return_inverse=True)[1]
    routed = to_group | (subnet[sends["host"]] != subnet[sends["peer"].clip(0, graph.nodes - 1)])
    packets, frame_bytes = sum_by_round(sends[routed]).max().fillna(0)
    for link in graph.links:
        yield link.up, packets, frame_bytes
        yield link.down, packets, frame_bytes
