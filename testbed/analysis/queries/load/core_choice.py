"""Checks whether a router or a ring of routers carried more traffic than the automatically chosen
core."""

from collections.abc import Iterator, Set
from itertools import combinations

import networkx as nx
import numpy as np
import pandas as pd

from testbed.analysis.queries import program_runs
from testbed.analysis.queries.load import loads
from testbed.records.tables import RunTables
from topologies.graph import Graph
from topologies.model.rings import Routers, find_possible_backbones, find_transit_rings

_CLEARLY_MORE = 0.05
"""A router or ring is clearly busier than the core if it carries this fraction more packets."""
_MAX_NAMED = 8
"""The largest ring whose routers are all listed in its label. A longer list would fill several
lines."""


def find_busier_than_core(tables: RunTables, cell: int, graph: Graph, *, spares_core: bool) -> str:
    """Returns the label of the router or ring that carried most packets between subnets, if these
    are clearly more than the core's; otherwise "".

    A *branch* is a part of the network that remains connected if the core is removed. If the
    largest branch has the same shape as another, single routers are considered only if the core was
    idle, or if the protocol avoids the core by design (`spares_core`).
    """
    routers, links = (
        frame[frame["cell"] == cell]
        for frame in (loads.tabulate_routers(tables), loads.tabulate_links(tables))
    )
    # Leave out the traffic that an external program sent while idle, or after the end of its runs.
    is_left_out = program_runs.is_idle_batch(tables) | program_runs.is_tail_batch(tables)
    batches = tables.batches[~is_left_out & ~tables.batches["voided"].astype(bool)]
    core_packets = batches["core_packets"][batches["cell"] == cell].sum()
    in_use = links[links["packets"] > 0] if graph.has_cycles else links
    used_network = nx.Graph(zip(in_use["source"], in_use["target"], strict=True))
    candidates = [*_count_router_packets(graph, routers, links)]
    routers_with_hosts = frozenset(subnet.router for subnet in graph.subnets)
    # A transit ring is a cycle of routers of which two or more link to routers outside the ring.
    rings = _join_rings_at_core(graph, find_transit_rings(used_network, routers_with_hosts))
    if not _has_equal_branches(graph, used_network):
        # Also try all other rings, and meshes in which every router links to the outside.
        rings = find_possible_backbones(used_network, routers_with_hosts) + rings
    elif core_packets and not spares_core:
        candidates = []
    for ring in rings:
        if not ring <= graph.cores:
            packets = _count_ring_packets(graph, ring, routers, links, core_packets)
            candidates.append((_label_ring(graph, used_network.subgraph(ring)), packets))
    label, most_packets = max(candidates, key=lambda candidate: candidate[1], default=("", 0))
    # Small counts differ by chance. The standard deviation of the difference of two Poisson counts
    # is the square root of their sum.
    margin = max(_CLEARLY_MORE * core_packets, 2 * (most_packets + core_packets) ** 0.5)
    return label if most_packets > core_packets + margin else ""


def _join_rings_at_core(graph: Graph, rings: list[Routers]) -> list[Routers]:
    """Returns a list with the union of the core and the rings that touch it. It is empty unless
    several rings touch the core and none lies wholly within it."""
    touching = [ring for ring in rings if ring & graph.cores]
    should_join = len(touching) > 1 and not any(ring <= graph.cores for ring in touching)
    return [frozenset(graph.cores).union(*touching)] if should_join else []


def _has_equal_branches(graph: Graph, used: nx.Graph) -> bool:
    """Returns whether the largest branch off the core has the same shape as another branch. Their
    subnets may differ by one host, because hosts seldom divide evenly."""

    def count_links_hosts_subnets(router: str) -> tuple[int, int, int]:
        sizes = [len(graph.span(subnet.name)) for subnet in graph.subnets_of(router)]
        return len(used[router]), sum(sizes), len(sizes)

    parts = nx.connected_components(used.subgraph(used.nodes - graph.cores))
    branches = [np.array(sorted(map(count_links_hosts_subnets, routers))).T for routers in parts]
    if not branches:
        return False
    *others, (links, hosts, subnets) = sorted(branches, key=lambda branch: branch[1].sum())
    return any(
        np.array_equal(links, other_links) and all(abs(hosts - other_hosts) <= subnets.clip(1))
        for other_links, other_hosts, _ in others
    )


def _count_router_packets(
    graph: Graph, routers: pd.DataFrame, links: pd.DataFrame
) -> Iterator[tuple[str, float]]:
    """Returns the label and the packets of each router outside the core. If packets within a subnet
    also pass through its router (`lan = "routed"`), the router's count includes them. It is then
    capped by what the router's links to other routers carried in their busier direction."""
    routers = routers[~routers["router"].isin(graph.cores)]
    packets = routers["packets"].to_numpy(float)
    if graph.lan == "routed":
        sums = (links.groupby(end)["packets"].sum() for end in ("source", "target"))
        on_links = [routers["router"].map(each).fillna(0).to_numpy(float) for each in sums]
        busier = np.maximum(*on_links)
        packets = np.minimum(packets, busier)
    return zip(routers["label"], packets, strict=True)


def _count_ring_packets(
    graph: Graph, ring: Set[str], routers: pd.DataFrame, links: pd.DataFrame, core_packets: float
) -> float:
    """Returns the number of packets that left a ring of routers. Packets within a subnet, or a
    route that re-enters the core, may inflate that count. It is then capped at
    `core_packets * (routes through the ring) / (routes through the core)`."""
    inner = links["packets"][links["source"].isin(ring) & links["target"].isin(ring)]
    packets = float(routers["packets"][routers["router"].isin(ring)].sum() - inner.sum())
    has_routed_lans = graph.lan == "routed" and any(map(graph.subnets_of, ring))
    if packets > core_packets and (has_routed_lans or graph.find_reentry()):
        ratio = _count_routes(graph, ring) / max(1, _count_routes(graph, graph.cores))
        return min(packets, ratio * core_packets)
    return packets


def _count_routes(graph: Graph, routers: Set[str]) -> int:
    """Counts the pairs of hosts in different subnets whose route has one of these routers."""
    pairs = combinations((graph.span(subnet.name) for subnet in graph.subnets), 2)
    return sum(len(a) * len(b) for a, b in pairs if not routers.isdisjoint(graph.path(a[0], b[0])))


def _label_ring(graph: Graph, ring: nx.Graph) -> str:
    kind = "ring" if ring.size() == len(ring) else "mesh"
    titles = sorted(graph.router(name).title for name in ring)
    if len(titles) > _MAX_NAMED:
        return f"the {kind} of {titles[0]} and {len(titles) - 1} others"
    return f"the {kind} {', '.join(titles)}"
