"""The bytes that hosts sent through the core in the busiest round of each run.

Routers have one count for a whole run, so this comes from the senders' traces and the usual routes.
"""

from __future__ import annotations

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis.queries import _arrivals, cell_conditions
from testbed.analysis.queries._link_use import IP_AND_UDP_BYTES
from testbed.analysis.queries.by_run import by_row, events_of, of_run
from testbed.records.tables import RunTables
from topologies.graph import Graph, GraphError


def peak_bytes(tables: RunTables) -> pd.Series[float]:
    """By run, with IP headers. Missing without traces or a core, over TCP, and if a host sent to a
    group, because routers copy such a packet."""
    run, time_ns, host, peer, size = events_of(
        tables, "send", "run", "time_ns", "host", "peer", "bytes"
    )
    cell_of_send = by_row(of_run(tables, "cell"), run)
    peaks = pd.Series(np.nan, of_run(tables, "run").index)
    for index, cell in cell_conditions.of(tables).items():
        sends = np.flatnonzero((cell_of_send == index) & (time_ns >= 0))
        if not len(sends) or cell.over_tcp or not (peer[sends] >= 0).all():
            continue
        try:
            if not cell.graph.cores or cell.graph.nodes != cell.nodes:
                continue
        except GraphError:  # a topology that is not known here
            continue
        peaks[np.unique(run[sends])] = 0.0
        sends = sends[_crosses_core(cell.graph, host[sends].astype(int), peer[sends].astype(int))]
        round_ns = np.rint(1e9 * by_row(of_run(tables, "round_s"), run[sends]))
        ip_bytes = size[sends] + IP_AND_UDP_BYTES * _arrivals.packets(size[sends])
        by_round = pd.Series(ip_bytes).groupby([run[sends], time_ns[sends] // round_ns]).sum()
        peaks.update(by_round.groupby(level=0).max().astype(float))
    return peaks


def _crosses_core(
    graph: Graph, senders: NDArray[np.int64], receivers: NDArray[np.int64]
) -> NDArray[np.bool_]:
    """Whether the route of each packet leads through a core router."""
    spans = [graph.span(subnet.name) for subnet in graph.subnets]
    is_rooted = graph.follows_tree and graph.cores == {graph.core.name}
    if is_rooted:  # exactly the packets between the core's branches cross it
        spans += [graph.below(child.name) for child in graph.children(graph.core.name)]
    first_host = np.zeros(graph.nodes, np.int64)
    for span in spans:
        first_host[span.start : span.stop] = span.start
    crosses: NDArray[np.bool_] = first_host[senders] != first_host[receivers]
    if not is_rooted:
        routes = first_host[senders] * graph.nodes + first_host[receivers]
        distinct, positions = np.unique(routes, return_inverse=True)
        paths = (graph.path(*divmod(route, graph.nodes)) for route in distinct.tolist())
        crosses &= np.array([not graph.cores.isdisjoint(path) for path in paths])[positions]
    return crosses
