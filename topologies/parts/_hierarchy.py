"""Finds the core of a network and the groups below it, from the links that the routes use.

An edge router has hosts, and is not above other routers with hosts. The centre consists of the
routers whose farthest edge router is nearest. The core is the first of these that fits:

1. A ring or a full mesh that has most of the routers with hosts, as a triangle of routers has.
2. A backbone switch: it joins three routers or more, and none has most subnets behind it.
3. A router of the centre, together with the routers that are parallel to it. This is the root of a
   tree, both cores of a campus, or the spines of a fabric.
4. The whole centre, if it is one layer, such as the top layer of a fat-tree.
5. A ring or a full mesh at the centre.

Any other network has no core. Without the core, a network falls into branches, which are the
largest groups. Without its top routers, each branch falls into smaller groups, and so on.

The result depends on the routers' names only in a tie, and never on the order of a file.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property, lru_cache

import networkx as nx

from topologies.parts._next_hops import cost
from topologies.parts.tree import Tree

Routers = frozenset[str]
Hop = tuple[str, str]


@lru_cache(maxsize=32)
def links_on_shortest_paths(
    costs: tuple[tuple[str, str, int], ...], pairs: tuple[tuple[str, Routers], ...]
) -> frozenset[Hop]:
    """The links of all shortest paths. `costs` has each direction of each link, and `pairs` has
    each source with its targets. Cached, because the sizes of an experiment share their routers."""
    network = nx.DiGraph()
    network.add_nodes_from(source for source, _ in pairs)
    network.add_weighted_edges_from(costs)
    used: set[Hop] = set()
    for source, targets in pairs:
        previous, _ = nx.dijkstra_predecessor_and_distance(network, source)
        waiting, seen = [*targets], {*targets}
        while waiting:
            router = waiting.pop()
            used.update((min(router, other), max(router, other)) for other in previous[router])
            waiting += (other for other in previous[router] if other not in seen)
            seen.update(previous[router])
        if 2 * len(used) == len(costs):
            break
    return frozenset(used)


def of_network(network: Tree, subnets: Mapping[str, int]) -> Hierarchy:
    """The hierarchy of a network whose packets take shortest paths."""
    costs = tuple(
        (router.name, other, cost(link.leaving(router.name).delay_ms, network.routing))
        for router in network.routers
        for other, link in network.adjacent(router.name).items()
    )
    targets = frozenset(subnets)
    links = links_on_shortest_paths(costs, tuple((source, targets) for source in subnets))
    switches = frozenset(router.name for router in network.routers if router.switch)
    return _shared_hierarchy(links, tuple(subnets.items()), switches)


@lru_cache(maxsize=8)
def _shared_hierarchy(
    links: frozenset[Hop], subnets: tuple[tuple[str, int], ...], switches: Routers
) -> Hierarchy:
    """One for all sizes of an experiment, because the choice among 2,000 routers takes seconds."""
    return Hierarchy(links, dict(subnets), switches)


@dataclass(frozen=True)
class Hierarchy:
    """The part of a network that carries packets between hosts."""

    links: Collection[Hop]
    subnets: Mapping[str, int]
    """The number of subnets of each router that has hosts."""
    switches: Collection[str] = ()

    @cached_property
    def graph(self) -> nx.Graph:
        graph = nx.Graph(sorted(self.links))
        graph.add_nodes_from(self.subnets)
        return graph

    def choose_core(self) -> Routers:
        """Empty if the network has no sensible core, or only one subnet."""
        return self._chosen_core

    @cached_property
    def _chosen_core(self) -> Routers:
        if sum(self.subnets.values()) < 2:
            return frozenset()
        backbone = self._without_lan_switches()
        cables = backbone._switches_between_two_routers()
        links = [link for link in backbone.links if cables.keys().isdisjoint(link)]
        plain = Hierarchy([*links, *cables.values()], backbone.subnets, self.switches)
        core = plain._first_fitting_core()
        for switch, ends in cables.items():
            # In a tree, the switch between the two routers of the centre is the backbone.
            if {*ends} == plain._centre and nx.is_tree(backbone.graph):
                return frozenset({switch})
        return core | {switch for switch, ends in cables.items() if core >= {*ends}}

    def groups(self, core: Routers) -> list[Routers]:
        """The routers of each group, a group before the groups inside it. If `core` does not
        divide the network, the groups are those of the core that `choose_core` finds."""
        core = frozenset(router for router in core if router in self.graph)
        if not (core and self._is_top(core)):
            core = self.choose_core()
        if not core:
            return []
        depth = self._depths(core)
        falls_apart = len(self._branches(self.graph, core)) > 1
        graph = self.graph if falls_apart else self._without_cross_links(depth)
        groups, waiting = [], self._branches(graph, core)
        while waiting:
            group = waiting.pop()
            groups.append(group)
            top = min(depth[router] for router in group)
            lower = graph.subgraph(router for router in group if depth[router] > top)
            waiting += map(frozenset, nx.connected_components(lower))
        return groups

    def is_tree_below(self, router: str) -> bool:
        """Whether the links in use form a tree, and packets between subnets pass this router."""
        is_used = router in self.graph and self._is_cut(frozenset({router}))
        return is_used and nx.is_tree(self.graph)

    # The choice of the core

    def _first_fitting_core(self) -> Routers:
        rings = [*self._central_rings()]
        for ring in rings:
            if ring <= self.subnets.keys() and 2 * len(ring) > len(self.subnets):
                return ring
        if backbone := self._backbone_switch():
            return frozenset({backbone})
        layers = sorted(map(self._with_parallel_routers, self._centre), key=self._rank)
        if self._has_twin_centre():
            layers.insert(0, self._centre)
        if self._is_one_layer(self._centre):
            layers.append(self._centre)
        return next(
            (core for core in layers if self._divides(core)), next(iter(rings), frozenset())
        )

    def _rank(self, layer: Routers) -> tuple[object, ...]:
        """Redundant routers come first, then routers before switches, then more branches."""
        first = min(layer, key=_natural_order)
        return -len(layer), first in self.switches, -self._fan_out(first), _natural_order(first)

    def _fan_out(self, router: str) -> int:
        return len(self.graph[router]) + self.subnets.get(router, 0)

    def _has_twin_centre(self) -> bool:
        """Whether the centre is two equal routers with several branches each. Either of them alone
        would miss the packets between the branches of the other."""
        if len(self._centre) != 2 or not self.graph.has_edge(*self._centre):
            return False
        one, other = ((each in self.switches, self._fan_out(each)) for each in self._centre)
        return one == other and one[1] > 2

    def _backbone_switch(self) -> str | None:
        total = sum(self.subnets.values())
        for switch in sorted({*self.switches} & {*self.graph}, key=_natural_order):
            if sum(other not in self.switches for other in self.graph[switch]) > 2:
                branches = self._branches(self.graph, frozenset({switch}))
                if 2 * max(map(self._count_subnets, branches)) < total:
                    return switch
        return None

    def _central_rings(self) -> Iterator[Routers]:
        """The rings and full meshes that have a router of the centre, the largest first."""
        blocks = map(frozenset, nx.biconnected_components(self.graph))
        for block in sorted(blocks, key=lambda block: (-len(block), sorted(block))):
            if len(block) > 2 and block >= self._centre:
                degrees = {degree for _, degree in self.graph.subgraph(block).degree}
                if degrees in ({2}, {len(block) - 1}):
                    yield block

    def _with_parallel_routers(self, router: str) -> Routers:
        """A parallel router is no nearer to the edge, and shares two neighbours or more with this
        one. In a mesh that happens by chance, so they must be half of its neighbours at least."""
        below, layer = {*self.graph[router]} - self._centre, {router}
        for other, height in self._heights.items():
            own = {*self.graph[other]} - self._centre
            is_high = height >= max(1, self._heights[router])
            if is_high and len(own & below) >= max(2, len(own) / 2):
                layer.add(other)
        return frozenset(layer)

    def _is_one_layer(self, routers: Routers) -> bool:
        """Whether each edge router is equally far from all these routers."""
        return all(len({hops[each] for each in routers}) == 1 for hops in self._hops.values())

    def _divides(self, core: Routers) -> bool:
        """Whether the network is a hierarchy below these routers. In a mesh, they would cut off
        at most a small part from the rest."""
        depth = self._depths(core)

        def is_one_level(routers: Iterable[str]) -> bool:
            return len({depth[router] for router in routers if router not in core}) == 1

        if is_one_level(self._edge_routers):
            if len(self._branches(self.graph, core)) > 1:
                return True
            # Links across the branches may carry a few packets past the core.
            upright = self._without_cross_links(depth)
            is_regular = is_one_level(self.subnets) or nx.is_tree(upright)
            if is_regular and len(self._branches(upright, core)) > 1:
                return True
        if not self._is_cut(core):
            return False
        largest = max(
            self._branches(self.graph, core), key=self._count_subnets, default=frozenset()
        )
        tops = sum(depth[router] == 1 for router in largest)
        return tops < 2 or 2 * self._count_subnets(largest) < sum(self.subnets.values())

    def _is_top(self, core: Routers) -> bool:
        """Whether the levels can follow a core that the user has named."""
        return self._is_cut(core) and self._divides(core)

    def _is_cut(self, core: Routers) -> bool:
        """Whether some hosts can reach others only through the core."""
        return len(self._branches(self.graph, core)) + self._count_subnets(core) > 1

    # Distances and branches

    @cached_property
    def _edge_routers(self) -> Routers:
        """If routers above others have hosts too, the edge is where routers have fewest links."""
        degree, with_hosts = self.graph.degree, self.graph.subgraph(self.subnets)
        peers = nx.Graph((a, b) for a, b in with_hosts.edges if degree[a] == degree[b])
        peers.add_nodes_from(self.subnets)
        edge = frozenset(
            router
            for alike in nx.connected_components(peers)
            if all(degree[other] >= degree[each] for each in alike for other in with_hosts[each])
            for router in alike
        )
        return edge if len(edge) > 1 else frozenset(self.subnets)

    @cached_property
    def _heights(self) -> dict[str, int]:
        return self._depths(self._edge_routers)

    @cached_property
    def _hops(self) -> dict[str, dict[str, int]]:
        """From each edge router to each router."""
        shortest = nx.single_source_shortest_path_length
        return {router: shortest(self.graph, router) for router in self._edge_routers}

    @cached_property
    def _centre(self) -> Routers:
        farthest = {each: max(hops[each] for hops in self._hops.values()) for each in self.graph}
        radius = min(farthest.values())
        return frozenset(router for router, hops in farthest.items() if hops == radius)

    def _depths(self, start: Routers) -> dict[str, int]:
        """The hops of each router from the nearest of these."""
        layers = enumerate(nx.bfs_layers(self.graph, [*start]))
        return {router: depth for depth, layer in layers for router in layer}

    def _without_cross_links(self, depth: Mapping[str, int]) -> nx.Graph:
        """Without the links between routers of one level."""
        graph = nx.Graph((a, b) for a, b in self.graph.edges if depth[a] != depth[b])
        graph.add_nodes_from(self.graph)
        return graph

    def _branches(self, graph: nx.Graph, core: Routers) -> list[Routers]:
        parts = map(frozenset, nx.connected_components(graph.subgraph({*graph} - core)))
        return [part for part in parts if self._count_subnets(part)]

    def _count_subnets(self, routers: Iterable[str]) -> int:
        return sum(self.subnets.get(router, 0) for router in routers)

    # Switches that are no level

    def _without_lan_switches(self) -> Hierarchy:
        """Switches behind a single router are the LAN of that router."""
        subnets, lan_switches = dict(self.subnets), set()
        for lan in nx.connected_components(self.graph.subgraph(self.switches)):
            if len(gateways := nx.node_boundary(self.graph, lan)) == 1:
                (router,) = gateways
                subnets[router] = subnets.get(router, 0) + sum(subnets.pop(s, 0) for s in lan)
                lan_switches |= lan
        links = [link for link in self.links if lan_switches.isdisjoint(link)]
        return Hierarchy(links, {name: n for name, n in subnets.items() if n}, self.switches)

    def _switches_between_two_routers(self) -> dict[str, Hop]:
        """The switches that only stand for a cable, each with its two routers."""
        return {
            switch: (ends[0], ends[1])
            for switch in self.switches
            if switch in self.graph and switch not in self.subnets
            if len(ends := [*self.graph[switch]]) == 2 and {*ends}.isdisjoint(self.switches)
        }


def _natural_order(name: str) -> list[tuple[int, str]]:
    """A key that sorts r2 before r10."""
    return [(int(part), "") if part.isdecimal() else (0, part) for part in re.split(r"(\d+)", name)]
