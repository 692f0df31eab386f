"""Finds properties that distinguish the structures of a script's networks.

The properties become topology parameters, so that a row of the results table can show
`subnets = 4`.
"""

import zlib
from collections import defaultdict
from collections.abc import Collection, Hashable, Sequence
from functools import lru_cache
from typing import Any

from testbed.live.layout import natural_sort_key
from topologies.graph import Graph


def name_differences(
    graphs: Sequence[Graph], groups: Sequence[Hashable], taken: Collection[str] = ()
) -> dict[str, list[Any]]:
    """Returns properties that distinguish the networks within each group, with their value for each
    graph. `groups` has a key for each graph. The core is never used as a property, and neither is
    any name in `taken`.

    A property with few values is preferred. One that grows with the network size would put each
    size into a separate series of a plot.
    """
    chosen: dict[str, list[Any]] = {}

    def count_distinct(*columns: Sequence[Any]) -> int:
        return len({*zip(groups, *chosen.values(), *columns, strict=True)})

    wanted = count_distinct([*map(_make_structure_key, graphs)])
    if wanted == count_distinct():
        return chosen
    candidates = _list_candidate_properties(graphs, groups)
    candidates = {name: values for name, values in candidates.items() if name not in taken}
    while candidates and count_distinct() < wanted:
        name = max(
            candidates, key=lambda n: (count_distinct(candidates[n]), -len({*candidates[n]}))
        )
        if count_distinct(candidates[name]) == count_distinct():
            break
        chosen[name] = candidates.pop(name)
    return chosen


def make_digest(text: str) -> str:
    """Returns a short checksum of a text, to label networks whose difference has no name."""
    return f"#{zlib.crc32(text.encode()):08x}"


@lru_cache(maxsize=256)
def _make_structure_key(graph: Graph) -> Hashable:
    """Returns a key that is equal for graphs that differ only in their impairments and their core,
    even if the choice of core has changed their spanning trees."""
    # `lan` is how a subnet connects its hosts, and `near` has each node's radio neighbours.
    return _list_link_names(graph), graph.lan, graph.routing, graph.near, graph.static_paths


def _list_candidate_properties(
    graphs: Sequence[Graph], groups: Sequence[Hashable]
) -> dict[str, list[Any]]:
    link_names = [*map(_list_link_names, graphs)]
    rewired = _find_unshared_elements(link_names, groups)
    sizes = [[len(graph.span(subnet.name)) for subnet in graph.subnets] for graph in graphs]
    return {
        "subnets": [len(graph.subnets) for graph in graphs],
        "routers": [len(graph.routers) for graph in graphs],
        "router_links": [len(graph.links) for graph in graphs],
        "largest_subnet": [*map(max, sizes)],
        "lan": [graph.lan for graph in graphs],
        "routing": [graph.routing for graph in graphs],
        # The links that this graph has, and that some other graph of a group lacks.
        "own_links": [
            ",".join(sorted(names & rewired, key=natural_sort_key)) or "none"
            for names in link_names
        ],
    }


def _find_unshared_elements(
    sets: Sequence[Collection[Any]], groups: Sequence[Hashable]
) -> set[Any]:
    """Returns the elements that some set of a group has, and another one lacks."""
    by_group: defaultdict[Hashable, list[set[Any]]] = defaultdict(list)
    for group, elements in zip(groups, sets, strict=True):
        by_group[group].append({*elements})
    return {x for each in by_group.values() for x in set.union(*each) - set.intersection(*each)}


def _list_link_names(graph: Graph) -> frozenset[str]:
    host_links = (f"{host.name}-{graph.router_of(host).name}" for host in graph.hosts)
    return frozenset([*host_links, *(link.name for link in graph.links)])
