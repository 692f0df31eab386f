"""The paths between all hosts of a network, with their losses and delays, as arrays."""

from collections.abc import Iterator, Set
from itertools import zip_longest
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from topologies.graph import Graph
from topologies.links import impairment_effects


class Paths(NamedTuple):
    """The paths to one group of receivers: a row for each hop, and a column for each of
    `Graph.sender_groups`. The links of the hosts are left out."""

    routers: NDArray[np.int64]
    links: NDArray[np.int64]
    """The router, and the link to which it forwards, as numbers of `Graph.places`; -1 for none."""
    arriving: NDArray[np.float64]
    """The share of the packets that gets to the router. The last row is for the whole path."""
    delay_ms: NDArray[np.float64]
    """Of each whole path."""


def trace_paths(graph: Graph) -> Iterator[Paths]:
    """Yields the paths to each of `Graph.receiver_groups`."""
    count = len(graph.routers)
    # The last entry is for -1.
    passing, delay_ms = np.ones(len(graph.places) + 1), np.zeros(len(graph.places) + 1)
    by_ends = {}
    for (here, there), place in graph.places.items():
        by_ends[graph.numbers[here] * count + graph.numbers[there]] = place
        if here != there:
            way = graph.link(here, there).leaving(here)
            passing[place], delay_ms[place] = (
                1 - way.loss_ratio,
                impairment_effects.compute_fixed_delay_ms(way),
            )
    ends, places = np.array(sorted(by_ends.items())).T
    for routers in (
        _trace_static_routes(graph) if graph.static_paths else _trace_shortest_routes(graph)
    ):
        links = np.full_like(routers, -1)
        found = places[np.searchsorted(ends, routers[:-1] * count + routers[1:])]
        links[:-1] = np.where(routers[1:] < 0, -1, found)
        arriving = np.cumprod(passing[np.roll(links, 1, axis=0)], axis=0, dtype=np.float64)
        yield Paths(routers, links, arriving, delay_ms[links].sum(axis=0))


def find_exits(graph: Graph, paths: Paths) -> NDArray[np.bool_]:
    """Returns, for each hop, whether the path leaves the core there. Unlike `Graph.leaves_core`,
    this includes paths within a subnet."""
    exits = _is_among(graph, paths, graph.cores)
    exits[:-1] &= ~exits[1:]
    return exits


def find_returns(graph: Graph, paths: Paths, counting: Set[str] | None) -> NDArray[np.bool_]:
    """Returns, for each hop, whether its router sends the packet straight back into the core. Only
    the routers in `counting` are marked; None means all."""
    routers = graph.detour_routers if counting is None else graph.detour_routers & counting
    in_core, returns = _is_among(graph, paths, graph.cores), _is_among(graph, paths, routers)
    returns[[0, -1]] = False
    returns[1:-1] &= in_core[:-2] & in_core[2:]
    return returns


def _is_among(graph: Graph, paths: Paths, routers: Set[str]) -> NDArray[np.bool_]:
    is_member = np.zeros(len(graph.routers) + 1, np.bool_)  # the last entry is for -1
    is_member[[graph.numbers[name] for name in routers]] = True
    return is_member[paths.routers]


def _trace_static_routes(graph: Graph) -> Iterator[NDArray[np.int64]]:
    for receiver, *_ in graph.receiver_groups:
        home = (graph.router_of(graph.hosts[receiver]).name,)
        paths = (graph.path(senders[0], receiver) or home for senders in graph.sender_groups)
        numbered = ([graph.numbers[router] for router in path] for path in paths)
        yield np.array([*zip_longest(*numbered, fillvalue=-1)])


def _trace_shortest_routes(graph: Graph) -> Iterator[NDArray[np.int64]]:
    """Yields the routers on the shortest paths to each group of receivers. All senders take each
    hop together, because 1,000 subnets have a million paths."""
    homes = [graph.numbers[graph.router_of(host).name] for host in graph.hosts]
    starts = np.array([homes[senders[0]] for senders in graph.sender_groups])
    parents = np.array([graph.numbers.get(router.parent or "", -1) for router in graph.routers])
    for receiver, *_ in graph.receiver_groups:
        if graph.has_cycles:
            table = graph.next_hops()
            following = np.append(table.targets[table.target_of[receiver]].hops, np.int64(-1))
        else:
            following, below = np.append(parents, -1), homes[receiver]
            while (above := int(parents[below])) >= 0:
                following[above], below = below, above
        following[homes[receiver]] = -1
        hops = [starts]
        while (routers := following[hops[-1]]).max() >= 0:
            hops.append(routers)
        yield np.array(hops)
