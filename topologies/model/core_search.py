"""Finds the core of a network and the groups below it, from the traffic between its subnets.

An edge router has hosts, and is not above other routers with hosts. A route between two edge
routers turns halfway: at the root of a tree, or at the spines of a fabric. The top is the place
where most routes turn, among the places that most of the traffic crosses. A distant subnet has few
routes, so it does not move the top. The core is the first of these that fits:

1. A backbone ring, whatever hangs below it; or the root of a tree that has rings in its branches.
2. A ring or a full mesh that has most of the routers with hosts, as a triangle of routers has.
3. A backbone switch: it joins three routers or more, and none has most subnets behind it.
4. The top, if the network has levels below it. Of a link between unequal routers, the busier end.
5. The busiest router, with the routers that are parallel to it, if they divide the network.
6. A ring or a full mesh with the busiest router, if most of the traffic crosses it.
7. The busiest router and its busiest neighbour, if they divide the network.

Any other network has no core. Without the core, a network falls into branches, which are the
largest groups. Without its top routers, each branch falls into smaller groups, and so on. On a
backbone ring, each router forms one largest group with all its branches.

The result depends on the routers' names only in a tie, and never on the order of a file.

Trees: if no top carries more than half of the traffic, the busiest router is the core, unless the
root joins rings of equal depth. Two equal routers with several branches each are both the core. The
top layer of a fabric includes routers that static routes leave idle. Switches behind a single
router belong to its LAN, and are never the core.

Rings may have non-crossing chords and dual-homed branches. These rules identify a backbone ring:

- It is central: none of its routers has most of the subnets behind it. One router, such as a
  capital's, may have more, provided that it has no more levels below it than the others.
- If only one ring has long links and most traffic crosses it, it is the backbone wherever it lies.
  Its links are long if each has more than twice the delay of any link that leaves the ring.
- A link between two branches of a balanced tree also forms a ring. The tree keeps its root unless
  that ring's links are long.
- A ring is merely a branch of a hub if the hub has at least half of the subnets, in several
  branches, and is the ring's only router with more than a star below it. This does not apply if the
  ring's links have more than twice the median delay of the links that leave it.

Known limit: two subnets and a distant third, or up to four and a distant pair, can look like an
unbalanced tree whose root lies on the long path. Of the 276 networks in the Internet Topology Zoo,
136 get a core, and each core's traffic is within 5 percentage points of the busiest router's or
higher. tests/unit/topologies/families.py generates networks with known cores.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from itertools import chain
from statistics import median

import networkx as nx

from topologies.model.next_hops import compute_link_cost
from topologies.model.rings import Routers, find_exits, find_rings, find_root, find_transit_rings
from topologies.model.traffic import Hop, Turn, compute_link_traffic, count_turns
from topologies.model.tree import Tree


def find_hierarchy(network: Tree, subnets: Mapping[str, int]) -> Hierarchy:
    """Returns the hierarchy of a network whose packets take shortest paths."""
    delays_ms = tuple(
        (router.name, other, link.leaving(router.name).delay_ms)
        for router in network.routers
        for other, link in network.adjacent(router.name).items()
    )
    switches = frozenset(router.name for router in network.routers if router.switch)
    return _build_hierarchy_cached(delays_ms, network.routing, tuple(subnets.items()), switches)


@lru_cache(maxsize=8)
def _build_hierarchy_cached(
    delays_ms: tuple[tuple[str, str, float], ...],
    routing: str,
    subnets: tuple[tuple[str, int], ...],
    switches: Routers,
) -> Hierarchy:
    """Builds a hierarchy once for all sizes of an experiment, because choosing a core among 2,000
    routers takes seconds."""
    links = compute_link_traffic(
        tuple((a, b, compute_link_cost(ms, routing)) for a, b, ms in delays_ms), subnets
    )
    return Hierarchy(links, dict(subnets), switches, {(a, b): ms for a, b, ms in delays_ms})


@dataclass(frozen=True)
class Hierarchy:
    """The part of a network that carries packets between hosts."""

    links: Mapping[Hop, float]
    """The packets on each link in use, if every subnet sends one to every other."""
    subnets: Mapping[str, int]
    """The number of subnets of each router that has hosts."""
    switches: Collection[str] = ()
    delays_ms: Mapping[Hop, float] = field(default_factory=dict)
    """By direction of a link. They tell a backbone ring from a tree of the same shape."""

    @cached_property
    def graph(self) -> nx.Graph:
        graph = nx.Graph((*link, {"packets": self.links[link]}) for link in sorted(self.links))
        graph.add_nodes_from(self.subnets)
        return graph

    @cached_property
    def chosen_core(self) -> Routers:
        """The routers that best serve as the core, judged by shape and traffic; empty if the
        network has no sensible core, or only one subnet."""
        if self._subnet_count < 2:
            return frozenset()
        backbone = self._merge_lan_switches()
        cables = backbone._find_cable_switches()
        links = {hop: n for hop, n in backbone.links.items() if cables.keys().isdisjoint(hop)}
        for switch, (a, b) in cables.items():
            links[a, b] = links.get((a, b), 0) + backbone.graph[switch][a]["packets"]
        plain = replace(backbone, links=links)
        core = plain._find_first_fitting_core()
        for switch, ends in cables.items():
            # In a tree, the switch between the two routers of the top is the backbone.
            if {*ends} == plain._top.routers and nx.is_tree(backbone.graph):
                return frozenset({switch})
        return core | {switch for switch, ends in cables.items() if core >= {*ends}}

    def choose_top_of_groups(self, core: Routers) -> Routers:
        """Returns the routers below which groups form: `core` if it divides the network, and
        otherwise `chosen_core`."""
        core = frozenset(router for router in core if router in self.graph)
        return core if core and self._can_head_levels(core) else self.chosen_core

    def groups(self, core: Routers) -> list[Routers]:
        """Returns the routers of each group below a core, with each group before its subgroups."""
        if not (core := self.choose_top_of_groups(core)):
            return []
        depth = self._compute_depths(core)
        falls_apart = len(self._find_branches(self.graph, core)) > 1
        graph = self.graph if falls_apart else self._drop_cross_links(depth)
        groups, waiting = [], self._find_branches(graph, core)
        if len(core) > 2 and core in self._merge_lan_switches()._transit_rings:
            waiting = self._find_ring_regions(core)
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

    def _find_first_fitting_core(self) -> Routers:
        if (
            core := self._find_evident_ring()
            or self._find_root_above_rings()
            or self._find_central_ring()
        ):
            return core
        rings = find_rings(self.graph)
        for ring in rings:
            has_most = ring <= self.subnets.keys() and 2 * len(ring) > len(self.subnets)
            if has_most and not self._is_below_hub(ring):
                return ring
        if backbone := self._find_backbone_switch():
            return frozenset({backbone})
        first = min(self.graph, key=self._rank_router)
        busiest, (top, on_link) = frozenset({first}), self._top
        if on_link and not self._are_twins(top):
            forks = sorted((end for end in top if len(self.graph[end]) > 2), key=self._rank_router)
            top = frozenset(forks[:1])
        if top and self._has_levels_below(top, busiest):
            return top
        hubs = filter(self._divides_network, (self._find_parallel_routers(first), busiest))
        central = (
            ring for ring in rings if first in ring and self._compute_traffic_share(ring) > 1 / 2
        )
        pair = busiest | {*sorted(self.graph[first], key=self._rank_router)[:1]}
        return next(chain(hubs, central, filter(self._divides_network, [pair])), frozenset())

    def _compute_traffic_share(self, core: Routers) -> float:
        """Returns the share of the packets between subnets that leave these routers."""
        border: float = sum(n for _, end, n in self.graph.edges(core, "packets") if end not in core)
        own = self._count_subnets(core) * (self._subnet_count - 1)
        # Rounded, so that floating-point errors do not break a tie.
        return round((border / 2 + own) / (self._subnet_count**2 - self._subnet_count), 9)

    def _rank_router(self, router: str) -> tuple[object, ...]:
        """Returns a key that sorts the best candidate for the core first: by traffic, then by
        whether most routes turn there, then routers before switches, then by branches."""
        place = -self._compute_traffic_share(frozenset({router})), router not in self._top.routers
        return (
            *place,
            router in self.switches,
            -self._count_links_and_subnets(router),
            _make_natural_sort_key(router),
        )

    def _count_links_and_subnets(self, router: str) -> int:
        return len(self.graph[router]) + self.subnets.get(router, 0)

    @cached_property
    def _top(self) -> Turn:
        """The routers or the link at the midpoint of most routes between edge routers. Routers that
        only a few subnets depend on do not count."""
        turns = count_turns(self.graph, self._edge_routers)
        shares = {turn: self._compute_traffic_share(turn.routers) for turn in turns}
        minor = {turn for turn in turns if turn.on_link and not self._is_trunk(turn.routers)}
        ranked = sorted(turns, key=lambda t: (-turns[t], t in minor, -shares[t], t.on_link))
        fitting = (t for t in ranked if shares[t] > 1 / 2 or not self._is_cut(t.routers))
        top = next(fitting, Turn(frozenset(), on_link=False))
        # Some routes can use only one of two parallel routers.
        wider = (t for t in ranked if t.routers > top.routers and not t.on_link)
        return next((t for t in wider if not self._count_subnets(t.routers - top.routers)), top)

    def _has_levels_below(self, top: Routers, busiest: Routers) -> bool:
        """Returns whether the network forms levels below the routers `top`. They can then be the
        core even if the `busiest` router lies below them."""
        depth, share = self._compute_depths(top), self._compute_traffic_share(top)
        has_transit_routers = not top | busiest <= self.subnets.keys()
        if has_transit_routers and share > 1 / 2:
            return len(self._find_branches(self._drop_cross_links(depth), top)) > 1
        return (
            self._has_uniform_depth(top) or share >= self._compute_traffic_share(busiest)
        ) and self._divides_network(top)

    def _are_twins(self, ends: Routers) -> bool:
        """Returns whether the two `ends` of a link are alike, have several branches each, and
        exchange most of the traffic. Both then belong to the core."""
        heights, fan_outs = self._heights, [*map(self._count_links_and_subnets, ends)]
        arms = [sum(heights[other] >= heights[end] for other in self.graph[end]) for end in ends]
        is_even = fan_outs[0] - fan_outs[1] in (0, arms[0] - arms[1]) and min(fan_outs) > 2
        forked = [
            b for b in self._find_branches(self.graph, ends) if len(b & self._edge_routers) > 1
        ]
        one, other = (sum(not b.isdisjoint(self.graph[end]) for b in forked) for end in ends)
        is_even &= one == other and len(ends.difference(*self._transit_rings)) != 1
        return is_even and len(ends - {*self.switches}) != 1 and self._is_trunk(ends)

    def _is_trunk(self, ends: Routers) -> bool:
        """Returns whether most of the traffic takes the link between two routers."""
        return bool(
            2 * self.graph.subgraph(ends).size("packets")
            > self._subnet_count**2 - self._subnet_count
        )

    def _find_backbone_switch(self) -> str | None:
        for switch in sorted({*self.switches} & {*self.graph}, key=_make_natural_sort_key):
            if sum(other not in self.switches for other in self.graph[switch]) > 2:
                branches = self._find_branches(self.graph, frozenset({switch}))
                if 2 * max(map(self._count_subnets, branches)) < self._subnet_count:
                    return switch
        return None

    def _find_parallel_routers(self, router: str) -> Routers:
        """Returns the layer of routers that are parallel to this one, such as the spines of a
        fabric. A parallel router is no nearer to the edge, and shares two neighbours or more with
        this one. In a mesh that happens by chance, so they must be half of its neighbours at
        least."""
        below, layer = {*self.graph[router]}, {router}
        for other, height in self._heights.items():
            own = {*self.graph[other]} - {router}
            is_high = height >= max(1, self._heights[router])
            if is_high and len(own & below) >= max(2, len(own) / 2):
                layer.add(other)
        # Two buildings are parallel, too, if the two linked cores between them have hosts.
        shared = below.intersection(*map(self.graph.__getitem__, layer))
        is_linked_pair = len(shared) == len(layer) == 2 and self.graph.has_edge(*shared)
        is_between = is_linked_pair and nx.node_boundary(self.graph, shared) == layer
        return frozenset(shared if is_between and not self.graph.has_edge(*layer) else layer)

    def _divides_network(self, core: Routers) -> bool:
        """Returns whether `core` splits the network into branches, as the top of a hierarchy does.
        In a mesh, it would cut off at most a small part."""
        depth = self._compute_depths(core)

        def is_one_level(routers: Iterable[str]) -> bool:
            return len({depth[router] for router in routers if router not in core}) == 1

        if is_one_level(self._edge_routers):
            if len(self._find_branches(self.graph, core)) > 1:
                return True
            # Links across the branches may carry a few packets past the core.
            upright = self._drop_cross_links(depth)
            is_regular = is_one_level(self.subnets) or nx.is_tree(upright)
            if is_regular and len(self._find_branches(upright, core)) > 1:
                return True
        if not self._is_cut(core):
            return False
        largest = max(
            self._find_branches(self.graph, core), key=self._count_subnets, default=frozenset()
        )
        tops = sum(depth[router] == 1 for router in largest)
        return tops < 2 or 2 * self._count_subnets(largest) < self._subnet_count

    def _can_head_levels(self, core: Routers) -> bool:
        """Returns whether groups can be formed below a core that the user has named."""
        return self._is_cut(core) and self._divides_network(core)

    def _is_cut(self, core: Routers) -> bool:
        """Returns whether some hosts can reach others only through the core."""
        return len(self._find_branches(self.graph, core)) + self._count_subnets(core) > 1

    # Backbone rings

    @cached_property
    def _transit_rings(self) -> list[Routers]:
        return find_transit_rings(self.graph, frozenset(self.subnets))

    def _find_ring_regions(self, ring: Routers) -> list[Routers]:
        """Returns a region for each router of a ring, with its branches. A dual-homed branch is a
        region by itself."""
        regions, dual_homed = {router: frozenset({router}) for router in sorted(ring)}, []
        for branch in self._find_branches(self.graph, ring):
            if len(homes := nx.node_boundary(self.graph, branch)) == 1:
                regions[homes.pop()] |= branch
            else:
                dual_homed.append(branch)
        return [*filter(self._count_subnets, regions.values()), *dual_homed]

    def _find_evident_ring(self) -> Routers:
        """Returns the ring that is clearly the backbone: it consists of exactly the routers without
        hosts, or it has long links and most of the traffic. Empty unless there is exactly one."""
        rings = [
            ring
            for ring in self._transit_rings
            if len(find_exits(self.graph, ring)) > 2
            if (ring == self.graph.nodes - self.subnets.keys() and not self._is_below_hub(ring))
            or (self._has_long_links(ring, max) and self._compute_traffic_share(ring) > 1 / 2)
        ]
        return rings[0] if len(rings) == 1 else frozenset()

    def _has_long_links(self, ring: Routers, statistic: Callable[[list[float]], float]) -> bool:
        """Returns whether each link of a ring has over twice the delay of the links that leave it,
        as summarised by `statistic`."""
        inner = (self.delays_ms.get((a, b), 0) for a in ring for b in self.graph[a] if b in ring)
        outer = (self.delays_ms.get(hop, 0) for hop in nx.edge_boundary(self.graph, ring))
        return min(inner) > 2 * statistic([*outer])

    def _find_root_above_rings(self) -> Routers:
        """Returns the root of a tree that has rings in its branches; otherwise empty. Routes turn
        off-centre if the rings differ in size, so `_top` misses that root. A triangle at the root
        is a link between two branches; a larger ring may be a backbone."""
        if not (root := find_root(self.graph)):
            return frozenset()
        core = frozenset({root})
        joins_rings = not {*self.graph[root]}.difference(*self._transit_rings)
        own = [ring for ring in self._transit_rings if root in ring]
        is_on_backbone = len(own) < 3 and any(len(ring) > 3 for ring in own)
        is_central = self._compute_traffic_share(core) > 1 / 2 or (joins_rings and not own)
        return core if is_central and not is_on_backbone else frozenset()

    def _find_central_ring(self) -> Routers:
        """Returns the central transit ring that touches the most other rings, or else the busiest;
        empty if there is no single one."""
        ranks = {
            ring: (
                sum(bool(ring & other) for other in self._transit_rings),
                self._compute_traffic_share(ring),
            )
            for ring in filter(self._is_central, self._transit_rings)
        }
        rings = [ring for ring, rank in ranks.items() if rank == max(ranks.values())]
        return rings[0] if len(rings) == 1 and not self._spans_levels(rings[0]) else frozenset()

    def _is_central(self, ring: Routers) -> bool:
        """Returns whether a ring could be the backbone: it joins three parts or more, and no branch
        below it outweighs the rest."""
        exits = find_exits(self.graph, ring)
        if len(exits | (ring & self.subnets.keys())) < 3 or self._is_below_hub(ring):
            return False
        behind = Counter({router: self.subnets.get(router, 0) for router in sorted(ring)})
        for branch in self._find_branches(self.graph, ring):
            subnets = self._count_subnets(branch)
            is_other_half = (
                2 * subnets == self._subnet_count and nx.cut_size(self.graph, branch) == 1
            )
            if 2 * subnets > self._subnet_count or is_other_half:
                return False
            behind.update(dict.fromkeys(nx.node_boundary(self.graph, branch), subnets))
        ((largest, subnets),) = behind.most_common(1)
        is_peer = self._heights[largest] <= max(self._heights[each] for each in ring - {largest})
        is_on_one_ring = sum(largest in other for other in self._transit_rings) == 1
        return 2 * subnets <= self._subnet_count or (exits == ring and is_peer and is_on_one_ring)

    def _is_below_hub(self, ring: Routers) -> bool:
        """Returns whether a ring is only one branch of a hub: a router of the ring that has several
        other branches, and at least half of the subnets."""
        branches = self._find_branches(self.graph, ring)
        large = (branch for branch in branches if self._count_subnets(branch) > 1)
        if len(hub := nx.node_boundary(self.graph, chain(*large))) != 1:
            return False
        own = [branch for branch in branches if nx.node_boundary(self.graph, branch) == hub]
        is_hub = len(own) > 1 and 2 * self._count_subnets(chain(hub, *own)) >= self._subnet_count
        return is_hub and not self._has_long_links(ring, median)  # one office may be distant

    def _spans_levels(self, ring: Routers) -> bool:
        """Returns whether a ring is only a cycle across the levels of a hierarchy: two routers that
        both serve the same two branches, or a shortcut in a tree of uniform depth."""
        exits = find_exits(self.graph, ring)
        if len(ring) == 4 and any(exits.issuperset(self.graph[each]) for each in ring - exits):
            return True
        top, on_link = self._top
        return bool(top) and top < ring and not on_link and self._has_uniform_depth(top)

    # Distances and branches

    def _has_uniform_depth(self, top: Routers) -> bool:
        depth = self._compute_depths(top)
        return len({depth[router] for router in self._edge_routers - top}) == 1

    @cached_property
    def _edge_routers(self) -> Routers:
        """The routers with hosts at the edge of the network. If higher routers have hosts too, the
        edge is where routers have fewest links."""
        degree, with_hosts = self.graph.degree, self.graph.subgraph(self.subnets)
        peers = nx.Graph((a, b) for a, b in with_hosts.edges if degree[a] == degree[b])
        peers.add_nodes_from(self.subnets)
        edge = frozenset(
            router
            for alike in nx.connected_components(peers)
            if all(degree[other] >= degree[each] for each in alike for other in with_hosts[each])
            for router in alike
        )
        # A router with a single branch has few links, too.
        edge -= {*nx.articulation_points(with_hosts)} & {*nx.articulation_points(self.graph)}
        return edge if len(edge) > 1 else frozenset(self.subnets)

    @cached_property
    def _heights(self) -> dict[str, int]:
        return self._compute_depths(self._edge_routers)

    def _compute_depths(self, start: Routers) -> dict[str, int]:
        """Returns each router's distance in hops from the nearest router in `start`."""
        layers = enumerate(nx.bfs_layers(self.graph, [*start]))
        return {router: depth for depth, layer in layers for router in layer}

    def _drop_cross_links(self, depth: Mapping[str, int]) -> nx.Graph:
        """Returns the graph without the links between routers of equal depth."""
        graph = nx.Graph((a, b) for a, b in self.graph.edges if depth[a] != depth[b])
        graph.add_nodes_from(self.graph)
        return graph

    def _find_branches(self, graph: nx.Graph, core: Routers) -> list[Routers]:
        """Returns the connected components with subnets that remain without the core."""
        parts = map(frozenset, nx.connected_components(graph.subgraph({*graph} - core)))
        return [part for part in parts if self._count_subnets(part)]

    @cached_property
    def _subnet_count(self) -> int:
        return sum(self.subnets.values())

    def _count_subnets(self, routers: Iterable[str]) -> int:
        return sum(self.subnets.get(router, 0) for router in routers)

    # Switches that are no level

    def _merge_lan_switches(self) -> Hierarchy:
        """Returns the hierarchy with the switches behind a single router merged into that
        router."""
        subnets, lan_switches = dict(self.subnets), set()
        for lan in nx.connected_components(self.graph.subgraph(self.switches)):
            if len(gateways := nx.node_boundary(self.graph, lan)) == 1:
                (router,) = gateways
                subnets[router] = subnets.get(router, 0) + sum(subnets.pop(s, 0) for s in lan)
                lan_switches |= lan
        links = {hop: n for hop, n in self.links.items() if lan_switches.isdisjoint(hop)}
        return replace(self, links=links, subnets={name: n for name, n in subnets.items() if n})

    def _find_cable_switches(self) -> dict[str, Hop]:
        """Returns the switches that only stand for a cable, each with its two routers."""
        return {
            switch: (ends[0], ends[1])
            for switch in self.switches
            if switch in self.graph and switch not in self.subnets
            if len(ends := sorted(self.graph[switch])) == 2 and {*ends}.isdisjoint(self.switches)
        }


def _make_natural_sort_key(name: str) -> list[tuple[int, str]]:
    """Returns a key that sorts r2 before r10."""
    return [(int(part), "") if part.isdecimal() else (0, part) for part in re.split(r"(\d+)", name)]
