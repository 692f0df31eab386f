"""Computes where a network's traffic flows if every subnet sends one packet to every other.

It counts subnets and not hosts, so it is the same for all sizes of an experiment. Where paths are
equally short, a router's packets arrive over each of them in equal shares.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import combinations
from typing import NamedTuple

import networkx as nx

Hop = tuple[str, str]


class Turn(NamedTuple):
    """The middle of all paths with the fewest hops between two routers."""

    routers: frozenset[str]
    on_link: bool
    """Whether the number of hops is odd. `routers` then has both ends of the middle link."""


@lru_cache(maxsize=32)
def compute_link_traffic(
    costs: tuple[tuple[str, str, int], ...],
    subnets: tuple[tuple[str, int], ...],
    skipped: frozenset[Hop] = frozenset(),
) -> Mapping[Hop, float]:
    """Returns the packets on each used link, keyed by its sorted ends, if every subnet sends one to
    every other on shortest paths.

    `costs` has each direction of each link, and `subnets` each router with its number of subnets.
    The `skipped` pairs of routers send nothing. Cached, because all sizes share their routers.
    """
    network, counts = nx.DiGraph(), dict(subnets)
    network.add_nodes_from(counts)
    network.add_weighted_edges_from(costs)
    stand_in = _find_representatives(
        network, counts, {router for pair in skipped for router in pair}
    )
    copies = Counter(stand_in.values())
    totals: defaultdict[Hop, float] = defaultdict(float)
    for source in (router for router in counts if router in copies):
        packets: defaultdict[str, float] = defaultdict(float)
        for target in (router for router in counts if (source, router) not in skipped):
            packets[target] = copies[source] * counts[source] * counts[target]
        previous, distance = nx.dijkstra_predecessor_and_distance(network, source)
        for router in sorted(distance, key=distance.get, reverse=True):
            for other in previous[router] if packets[router] else ():
                share = packets[router] / len(previous[router])
                packets[other] += share
                totals[stand_in[other], stand_in[router]] += share
    ends = ((a, b, stand_in[a], stand_in[b]) for a, b, _ in costs if a < b)
    return {
        (a, b): total / (copies[one] * copies[other])
        for a, b, one, other in ends
        if (total := totals[one, other] + totals[other, one])
    }


def _find_representatives(
    network: nx.DiGraph, subnets: Mapping[str, int], unique: set[str]
) -> dict[str, str]:
    """Maps each router to the first router with the same links and subnets. Such routers have the
    same traffic, so a fat-tree needs one search for each pod."""
    first: dict[object, str] = {}
    stand_in = {}
    for router in network:
        links = frozenset(
            (other, link["weight"], network[other][router]["weight"])
            for other, link in network[router].items()
        )
        kind = router if router in unique else (links, subnets.get(router))
        stand_in[router] = first.setdefault(kind, router)
    return stand_in


def count_turns(graph: nx.Graph, ends: Iterable[str]) -> dict[Turn, int]:
    """Returns the most frequent midpoints of the paths between `ends`, each with its number of
    pairs.

    A hierarchy has fewer turns than routers, but a mesh may have millions. The routers of a turn
    must be the ends of one link, or a layer: most of the `ends` are equally far from them all.
    """
    # Sets of routers are the bits of a number, because there may be two million pairs.
    bits = {router: 1 << number for number, router in enumerate(graph)}
    neighbours = {router: {*graph[router]} for router in graph}
    hops, around = {}, {}
    for end in sorted(ends):
        layers = [*_iterate_bfs_layers(neighbours, end)]
        hops[end] = {router: away for away, layer in enumerate(layers) for router in layer}
        around[end] = [sum(map(bits.__getitem__, layer)) for layer in layers]
    turns: Counter[tuple[int, bool]] = Counter()
    for a, b in combinations(around, 2):
        near, far = hops[a][b] // 2, (hops[a][b] + 1) // 2
        middle = around[a][near] & around[b][far] | around[a][far] & around[b][near]
        turns[middle, near < far] += 1
    frequent = {}
    for (middle, on_link), pairs in turns.most_common(len(bits)):
        routers = [router for router, bit in bits.items() if bit & middle]
        equally_far = sum(middle & ~around[end][hops[end][routers[0]]] == 0 for end in around)
        if len(routers) == 2 if on_link else 2 * equally_far > len(around):
            frequent[Turn(frozenset(routers), on_link)] = pairs
    return frequent


def _iterate_bfs_layers(neighbours: Mapping[str, set[str]], start: str) -> Iterator[set[str]]:
    """Yields the layers of a breadth-first search. It is faster in a dense fabric than
    `networkx.bfs_layers`."""
    previous, layer = set[str](), {start}
    while layer:
        yield layer
        reached = set[str]().union(*map(neighbours.__getitem__, layer))
        previous, layer = layer, reached - layer - previous
