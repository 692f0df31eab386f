"""Counts the core's load from the senders' traces, and checks them against the core's counts."""

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis.queries import arrival_times, cell_conditions
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    look_up_runs,
    select_event_columns,
)
from testbed.analysis.queries.load.link_utilization import IP_AND_UDP_BYTES
from testbed.analysis.queries.spread import find_last_infection_ns
from testbed.records.tables import RunTables, cached_frame
from topologies.graph import Graph, GraphError

CORE_AVOIDING_PROTOCOLS = ("topology_aware", "subnet_first")
"""They stay within the groups below any core, so a busier router is no evidence against it."""

_TRACE_ERROR = 0.02
"""Traces agree with counts up to this share. A few packets are in flight when a run ends."""


@cached_frame
def count_crossings(tables: RunTables) -> pd.DataFrame:
    """Counts, by run, the datagrams sent to another subnet. The column `all` covers the whole run,
    and `to_last` ends at the last infection."""
    run, time_ns, host, peer = select_event_columns(
        tables, "send", "run", "time_ns", "host", "peer"
    )
    run_networks = look_up_runs(get_run_column(tables, "boot"), run)
    is_counted = (peer >= 0) & ~np.isnan(run_networks)  # the caller may have selected some runs
    run, time_ns, host, peer = (column[is_counted] for column in (run, time_ns, host, peer))
    subnet_of, network_ids = map_nodes_to_subnets(tables), run_networks[is_counted].astype(int)
    crosses = subnet_of[network_ids, host] != subnet_of[network_ids, peer]
    is_early = time_ns <= look_up_runs(find_last_infection_ns(tables), run)
    selections = {"all": crosses, "to_last": crosses & is_early}
    return pd.DataFrame({name: count_per_run(tables, run[s]) for name, s in selections.items()})


def map_nodes_to_subnets(tables: RunTables) -> np.ndarray[tuple[int, int], np.dtype[np.int64]]:
    """Returns the number of each node's subnet, in an array indexed by network and node."""
    hosts = tables.hosts
    if "boot" not in hosts:
        hosts = hosts.assign(boot=0)
    network_ids, nodes = hosts["boot"].to_numpy(int), hosts["node"].to_numpy(int)
    subnet_of = np.full((network_ids.max(initial=0) + 1, nodes.max(initial=0) + 1), -1)
    codes, _ = pd.factorize(hosts["subnet"])
    subnet_of[network_ids, nodes] = codes
    return subnet_of


def compute_peak_bytes(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, the bytes that hosts sent through the core in its busiest round, with IP
    headers.

    Routers have one count for a whole run, so this follows the usual routes. Missing without traces
    or a core, over TCP, and if a host sent to a group, because routers copy such a packet.
    """
    run, time_ns, host, peer, size = select_event_columns(
        tables, "send", "run", "time_ns", "host", "peer", "bytes"
    )
    cell_of_send = look_up_runs(get_run_column(tables, "cell"), run)
    peaks = pd.Series(np.nan, get_run_column(tables, "run").index)
    for index, cell in cell_conditions.read_conditions(tables).items():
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
        round_ns = np.rint(1e9 * look_up_runs(get_run_column(tables, "round_s"), run[sends]))
        ip_bytes = size[sends] + IP_AND_UDP_BYTES * arrival_times.count_packets(size[sends])
        by_round = pd.Series(ip_bytes).groupby([run[sends], time_ns[sends] // round_ns]).sum()
        peaks.update(by_round.groupby(level=0).max().astype(float))
    return peaks


def _crosses_core(
    graph: Graph, senders: NDArray[np.int64], receivers: NDArray[np.int64]
) -> NDArray[np.bool_]:
    """Returns whether the route of each packet leads through a core router."""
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


def confirms_inter_subnet_sends(
    tables: RunTables, runs: pd.DataFrame, batches: pd.DataFrame
) -> bool:
    """Returns whether the core's packet counts in `batches` match the datagrams that `runs` sent to
    other subnets.

    The counts are of whole runs. All of a difference may be from before the last infection, so it
    must be small beside the datagrams until then.
    """
    if tables.hosts.empty or tables.events.empty or batches.empty:
        return False
    sent = count_crossings(tables).loc[runs["run"]]
    counted = batches["core_packets"].to_numpy(float, na_value=np.nan)
    errors = counted.sum() - sent["all"].sum()
    if "first_run" in batches and np.array_equal(batches["first_run"], runs["run"]):
        errors = counted - sent["all"].to_numpy()
    return bool(np.abs(errors).sum() <= _TRACE_ERROR * sent["to_last"].sum())
