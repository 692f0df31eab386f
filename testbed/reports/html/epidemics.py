"""Builds the replays ("epidemics") of a page, each of which shows one recorded multicast on its
network.

For each protocol and set of conditions, the page shows the largest size that can be drawn, with the
run whose time to the last host is the median. If that run hides that others missed hosts, it also
shows one of those. Of a stream it shows the first multicast. Times are in rounds from the moment at
which the source sends.
"""

import math
from cmath import rect
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any

import numpy as np
import pandas as pd

from agents.wire import MAX_DATAGRAM
from testbed.analysis.queries import (
    cell_conditions,
    networks,
    outcomes,
    played_faults,
    program_runs,
    spread,
)
from testbed.records.fidelity import multicast_reach
from testbed.records.tables import RunTables
from testbed.reports.html import network_layout
from testbed.reports.html.epidemic_model import Epidemic, Link, Partition, list_paths
from testbed.reports.html.network_layout import Layout
from testbed.reports.plots import map_layout
from topologies.graph import Graph, GraphError

MOST_HOSTS = 2048
"""A larger network makes a page slow and its dots too small to be told apart."""

GOLDEN_ANGLE = math.pi * (3 - math.sqrt(5))
FONT = 13
"""As in `page.css`."""


def lay_out(graph: Graph, links: Sequence[Link]) -> Layout:
    """Lays out a network as a map. If there is no room for all names, the routers at the busiest
    links get theirs."""
    members = {
        name: [node for subnet in graph.subnets_of(name) for node in graph.span(subnet.name)]
        for name in graph.numbers
    }
    # All discs together take about a tenth of the drawing.
    radius = min(7.0, 62 / math.sqrt(graph.nodes + len(members)))
    spots = {name: _arrange_dots(len(nodes)) for name, nodes in members.items()}
    discs = {name: radius * (max(map(abs, own)) + 1.4 if own else 1) for name, own in spots.items()}
    room = 1.5 if any(router.position for router in graph.routers) else 1.05
    drawn = map_layout.lay_out(graph, {name: room * disc for name, disc in discs.items()})
    hosts = [(0.0, 0.0)] * graph.nodes
    for name, (x, y) in drawn.routers.items():
        for node, spot in zip(members[name], spots[name], strict=True):
            hosts[node] = x + radius * spot.real, y + radius * spot.imag
    busy = sorted(links, key=lambda link: -link.packets)
    order = [(link.upper, link.lower) for link in busy]
    return Layout(
        *(drawn.height, radius, hosts, drawn.routers, []),
        discs=discs,
        labels=map_layout.place_labels(graph, drawn, discs, order, FONT),
        thickest=drawn.thickest,
    )


def _arrange_dots(count: int) -> list[complex]:
    """Returns the centres of `count` dots of radius 1, packed on a circle or like the seeds of a
    sunflower."""
    if count <= 1:
        return [0j] * count
    if count <= 6:
        return [rect(1.1 / math.sin(math.pi / count), math.tau * n / count) for n in range(count)]
    if count <= 9:
        return [
            0j,
            *(rect(0.37 * (count - 1), math.tau * n / (count - 1)) for n in range(1, count)),
        ]
    return [rect(1.35 * math.sqrt(n + 0.5), GOLDEN_ANGLE * n) for n in range(count)]


def make_epidemics(tables: RunTables, *, with_failed: bool = False) -> list[Epidemic]:
    """Returns the epidemics that a page can play for a run directory; empty if no events were
    recorded. `with_failed` adds runs that missed hosts."""
    runs = tables.valid_runs()
    runs = runs[(runs["sources"] != "all") & (runs["nodes"] <= MOST_HOSTS)]
    if runs.empty or tables.deliveries.empty or tables.hosts.empty:
        return []
    cells = {cell["index"]: cell for cell in tables.manifest["experiment"]["cells"]}
    runs = runs.set_index("run").assign(missed=outcomes.tabulate_outcomes(tables)["missed"])
    typical = {
        _find_median_run(tables, runs[runs["cell"] == index]): index
        for index in _find_largest_cells(runs, cells)
    }
    epidemics = [_make_epidemic(tables, runs, cells[index], run) for run, index in typical.items()]
    # The first multicast of a stream need not be the one that was missed.
    failed = runs[(runs["missed"] > 0) & (runs["kind"] != "stream")]
    for index in _find_largest_cells(failed, cells) if with_failed else ():
        missed = failed["missed"][failed["cell"] == index].sort_values(kind="stable")
        if typical.keys().isdisjoint(missed.index):
            epidemic = _make_epidemic(
                tables, runs, cells[index], int(missed.index[len(missed) // 2])
            )
            epidemics.append(epidemic and replace(epidemic, failed_runs=len(missed)))
    return [epidemic for epidemic in epidemics if epidemic is not None]


def _find_largest_cells(runs: pd.DataFrame, cells: Mapping[int, Mapping[str, Any]]) -> list[int]:
    """Returns, for each set of conditions, the index of the largest cell that has one of these
    runs."""
    by_size = sorted(set(runs["cell"]) & set(cells), key=lambda index: cells[index]["nodes"])
    return sorted({_make_conditions_key(cells[index]): index for index in by_size}.values())


def _make_conditions_key(cell: Mapping[str, Any]) -> str:
    """Returns a key for the conditions of a cell without its size."""
    names = ("protocol", "options", "topology", "parameters", "loss_ratio", "timing", "faults")
    return repr([cell.get("label"), *(cell[name] for name in names)])


def _make_epidemic(
    tables: RunTables, runs: pd.DataFrame, cell: Mapping[str, Any], run: int
) -> Epidemic | None:
    try:
        graph = networks.rebuild_graph(cell)
    except GraphError:  # a topology that has been renamed or changed since
        return None
    rooted = graph.follows_tree and graph.cores == {graph.core.name}
    places = network_layout.lay_out(graph) if rooted else None
    cell_runs = runs[runs["cell"] == cell["index"]]
    if int(cell_runs["nodes"].iloc[0]) != graph.nodes:
        return None
    row = cell_runs.loc[run]
    events = tables.events[tables.events["run"] == run]
    deliveries = tables.deliveries[tables.deliveries["run"] == run]
    if deliveries.empty:
        return None
    first = deliveries.sort_values("time_ns", kind="stable").iloc[0]
    named = (deliveries["origin"] == first["origin"]) & (
        deliveries["sequence"] == first["sequence"]
    )
    heard = deliveries[named].sort_values("time_ns", kind="stable").drop_duplicates("host")
    start, round_ns = int(first["time_ns"]), float(row["round_s"]) * 1e9
    times: list[float | None] = [None] * graph.nodes
    parents = [-1] * graph.nodes
    for host, at_ns, parent in heard[["host", "time_ns", "parent"]].itertuples(index=False):
        times[host], parents[host] = (at_ns - start) / round_ns, int(parent)
    stream = row["kind"] == "stream"
    until = heard["time_ns"].max()
    sends = events[(events["event"] == "send") & events["time_ns"].between(0, until)]
    links, core = _trace_traffic(graph, sends.assign(rounds=(sends["time_ns"] - start) / round_ns))
    layout = places or lay_out(graph, links)
    partitions = []
    disconnections = played_faults.find_disconnections(tables, run, int(first["host"]))
    for hosts, periods_s in disconnections.items():
        periods = []
        for begin_s, end_s in periods_s:
            begin_ns, end_ns = max(begin_s * 1e9, start), end_s * 1e9
            if begin_ns <= until and end_ns > start:
                periods.append(((begin_ns - start) / round_ns, (end_ns - start) / round_ns))
        if periods:
            partitions.append(Partition(len(hosts), periods, _frame_hosts(graph, layout, hosts)))
    return Epidemic(
        cell=cell["index"],
        run=int(run),
        runs=len(cell_runs),
        messages=int(row["messages"]) if stream else 1,
        times=times,
        parents=parents,
        faulty=frozenset(map(int, row["faulty"])),
        links=links,
        whole=not (
            row["faults"] or cell_conditions.read_conditions(tables)[cell["index"]].loses_packets
        ),
        core_router=graph.core.name if places else "",
        core=core,
        layout=layout,
        large=bool((sends["bytes"] > MAX_DATAGRAM).any()),
        traced=not program_runs.is_program_run(tables)[run],
        partitions=partitions,
    )


def _frame_hosts(
    graph: Graph, layout: Layout, hosts: frozenset[int]
) -> list[tuple[float, float, float, float]]:
    """Returns a rectangle around each block that has only these hosts, and around each other one of
    these hosts."""
    frames, others = [], set(hosts)
    for block in layout.blocks:
        if hosts.issuperset(graph.span(block.name)):
            frames.append((block.x - 4, block.y - 4, block.width + 8, block.height + 8))
            others.difference_update(graph.span(block.name))
    half = 1.25 * layout.radius  # so that the rectangles of adjacent hosts in a block do not touch
    for host in sorted(others):
        x, y = layout.hosts[host]
        frames.append((x - half, y - half, 2 * half, 2 * half))
    return frames


def _find_median_run(tables: RunTables, runs: pd.DataFrame) -> int:
    """Returns the run of median duration. Runs that missed a host count as the longest."""
    times = spread.find_last_infection_ns(tables).reindex(runs.index)
    order = times.sort_values(kind="stable").index.to_numpy(int)
    return int(order[(len(order) - 1) // 2])


def _trace_traffic(graph: Graph, sends: pd.DataFrame) -> tuple[list[Link], list[float]]:
    """Returns the links with the send times of their packets, and the send times of the packets
    that crossed the core router. Times are in rounds.

    This is computed from the hosts' sends and the usual routes. Routers copy a packet for a group,
    so it counts once on each link that it crosses.
    """
    subnets = multicast_reach.list_subnets(graph)
    homes = np.zeros(graph.nodes, int)
    for place, subnet in enumerate(subnets):
        span = graph.span(subnet)
        homes[span.start : span.stop] = place
    sender, receiver = sends["host"].to_numpy(int), sends["peer"].to_numpy(int)
    origin = np.array([graph.sender_groups[row][0] for row in graph.sender_group])[sender]
    # In a tree, all hosts of a subnet have the same routes. Groups keep their negative numbers.
    first = np.array([graph.span(subnet).start for subnet in subnets])
    alike = (receiver >= 0) & graph.follows_tree
    target = np.where(alike, first[homes[receiver.clip(0)]], receiver)
    pairs: dict[tuple[int, int], list[float]] = {}
    for here, there, time in zip(origin.tolist(), target.tolist(), sends["rounds"], strict=True):
        pairs.setdefault((here, there), []).append(time)
    multicast = graph
    if not graph.is_table_of_regions:
        branches = tuple(link for link in graph.links if link.in_tree)
        multicast = replace(graph, links=branches, core_routers=None, static_paths=())
    by_link: dict[str, list[float]] = {link.name: [] for link in graph.links}
    core = []
    for (here, there), times in pairs.items():
        if there < 0:
            paths = list_paths(multicast, subnets, int(homes[here]), there)
        else:
            paths = [graph.path(here, there)]
        for hop in {hop for path in paths for hop in pairwise(path)}:
            by_link[graph.link(*hop).name] += times
        if any(graph.core.name in path for path in paths):
            core += times
    links = []
    for link in graph.links:
        ends = (graph.router(end).title for end in sorted((link.lower, link.upper)))
        times = sorted(by_link[link.name])
        links.append(Link(link.lower, link.upper, len(times), times, " \N{EN DASH} ".join(ends)))
    return links, sorted(core)
