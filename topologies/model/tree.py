"""Defines `Tree`, which holds the elements of a network, and looks up its spanning tree, links and
routes.

`topologies.graph.Graph` adds the checks and the routes, which both read a `Tree`.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise, product
from typing import TypeVar

from agents.options import suggest_names
from topologies.model.elements import Host, Link, Router, Subnet, format_link_label
from topologies.model.errors import GraphError
from topologies.model.next_hops import NextHops, compute_link_cost, compute_next_hops
from topologies.model.radio import Near
from topologies.model.static_paths import StaticPath, index_nodes_by_group, refine_groups
from topologies.parameters.signature import Lan, Metric


@dataclass(frozen=True)
class Tree:
    """A network that is not checked yet. Its look-ups assume that the parts fit together."""

    name: str
    routers: tuple[Router, ...]
    subnets: tuple[Subnet, ...]
    hosts: tuple[Host, ...]
    links: tuple[Link, ...]
    lan: Lan = "routed"
    near: Near = ()
    """For each node, the nodes that its multicasts reach. Empty if they reach all members of the
    group, as they do in all networks except radio fields."""
    core_routers: tuple[str, ...] | None = None
    """None: the root of the spanning tree alone."""
    routing: Metric = "delay"
    static_paths: tuple[StaticPath, ...] = ()
    """The paths of a script's own routes. All other pairs of nodes take shortest paths."""
    overrides: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """A sentence for each impairment that has replaced another one on some link."""
    left_out: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The parts of a script's network that it lacks."""
    chosen_core: frozenset[str] = frozenset()
    """The core that the testbed has found, because nobody had named one."""
    group_ranges: tuple[tuple[int, int], ...] | None = None
    """(start, stop) of the nodes of each group between the subnets and the whole network.
    None: the groups follow the spanning tree, and a network with cycles has no levels."""
    ungrouped_nodes: tuple[int, ...] = field(default=(), compare=False, repr=False)
    """For each node, the number that it has with `grouping=subnets`. Empty if the groups have
    changed no number."""
    assumptions: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The assumed values and ignored attributes of the network's data file."""
    has_old_core_rule: bool = False
    """True for a result from before 2.0.0 whose named core also counted local packets."""

    @property
    def nodes(self) -> int:
        return len(self.hosts)

    @property
    def core(self) -> Router:
        """The root of the spanning tree. Unless `core_routers` are given, it is the core."""
        return next(router for router in self.routers if router.parent is None)

    @cached_property
    def cores(self) -> frozenset[str]:
        """The routers of the core; there may be none."""
        return frozenset((self.core.name,) if self.core_routers is None else self.core_routers)

    @property
    def core_is_chosen(self) -> bool:
        return bool(self.chosen_core) and self.chosen_core == self.cores

    def leaves_core(self, router: str, came_from: str, goes_to: str) -> bool:
        """Returns whether a packet that goes from `came_from` to `goes_to` adds 1 to the core's
        load at this router. Both are subnets or routers."""
        if router not in self.cores or goes_to in self.cores:
            return False
        return came_from != goes_to or goes_to not in self._subnets or self.counts_local_packets

    @property
    def counts_local_packets(self) -> bool:
        """Whether the core's load includes the packets within a subnet of a core router."""
        return len(self.subnets) == 1 or self.has_old_core_rule

    def returns_to_core(self, router: str, came_from: str, goes_to: str) -> bool:
        """Returns whether `router` lies outside the core, and passes a packet from one core router
        to another. The core would count that packet twice, so 1 is subtracted here."""
        return came_from in self.cores and goes_to in self.cores and router not in self.cores

    @cached_property
    def detour_routers(self) -> frozenset[str]:
        """The routers at which a packet may return to the core, whichever links are down."""
        neighbours = Counter(name for core in self.cores for name in self._adjacent[core])
        between = {name for name, links in neighbours.items() if links > 1} - self.cores
        return frozenset(between).union(
            router
            for *_, path in self.static_paths
            for came_from, router, goes_to in zip(path, path[1:], path[2:], strict=False)
            if self.returns_to_core(router, came_from, goes_to)
        )

    def find_reentry(self) -> tuple[str, ...]:
        """Returns the two end routers of a shortest path that leaves the core and enters it again;
        () if there is none."""
        # Finding the routes takes time, and most cores can be ruled out without them.
        tops = sum(self._routers[name].parent not in self.cores for name in self.cores)
        if len(self.cores) in (0, 1, len(self.routers)) or (tops == 1 and not self.has_cycles):
            return ()
        return tuple(self.routers[end].name for end in self.next_hops().twice or ())

    @property
    def has_cycles(self) -> bool:
        return len(self.links) >= len(self.routers)

    @property
    def follows_tree(self) -> bool:
        """Whether every packet takes the direct way along the spanning tree."""
        return not (self.has_cycles or self.static_paths)

    @property
    def is_table_of_regions(self) -> bool:
        """Whether each pair of routers has a link, and packets take it even if a detour is faster.
        IP multicasts do so too, instead of following the spanning tree."""
        return self.routing == "direct" and len(self.links) == math.comb(len(self.routers), 2)

    @property
    def most_hops(self) -> int:
        """An upper bound on the number of routers on a route, whichever links are down."""
        if not self.follows_tree:
            return max([len(self.routers), *(len(path.routers) for path in self.static_paths)])
        return min(len(self.routers), 2 * max(router.level for router in self.routers) + 1)

    def adjacent(self, router: str) -> Mapping[str, Link]:
        """Returns all links of a router, by the router at their other end."""
        return _look_up(self._adjacent, router, "router")

    def link(self, a: str, b: str) -> Link:
        """The link between two routers."""
        return _look_up(self._adjacent[self.router(a).name], b, f"link from {a} to")

    def link_named(self, name: str) -> Link:
        """Returns the link "A-B" or "B-A", by the names of its routers or by their labels."""
        for at in (at for at, letter in enumerate(name) if letter == "-"):
            if link := self._adjacent.get(name[:at], {}).get(name[at + 1 :]):
                return link
        labelled = [
            link
            for here, links in self._adjacent.items()
            for there, link in links.items()
            for titles in [(self._routers[here].title, self._routers[there].title)]
            if name in ("-".join(titles), format_link_label(*titles))
        ]
        if len(labelled) == 1:
            return labelled[0]
        known = (link.name for link in labelled or self.links)
        raise GraphError(f"no link {name!r}; {suggest_names(name, known)}")

    def router(self, name: str) -> Router:
        return _look_up(self._routers, name, "router")

    def subnet(self, name: str) -> Subnet:
        return _look_up(self._subnets, name, "subnet")

    def host(self, node: int) -> Host:
        if not 0 <= node < self.nodes:
            raise GraphError(f"node {node}: valid nodes are 0..{self.nodes - 1}")
        return self.hosts[node]

    def children(self, router: str) -> tuple[Router, ...]:
        """Returns a router's children in the spanning tree."""
        return self._children[self.router(router).name]

    def list_multicast_hops(self, router: str, came: str | None = None) -> tuple[str, ...]:
        """Returns the routers to which a router may copy an IP multicast that came from the router
        `came`, or from one of its own hosts if that is None."""
        if self.is_table_of_regions:
            return tuple(self.adjacent(router)) if came is None else ()
        neighbours = [child.name for child in self.children(router)]
        if (above := self.router(router).parent) is not None:
            neighbours.append(above)
        return tuple(name for name in neighbours if name != came)

    def span(self, subnet: str) -> range:
        """Returns the range of a subnet's node numbers."""
        return self._spans[self.subnet(subnet).name]

    def below(self, router: str) -> range:
        """Returns the nodes below a router, including the nodes of its own subnets."""
        return self._spans[self.router(router).name]

    def subnets_of(self, router: str) -> tuple[Subnet, ...]:
        return self._subnets_of[self.router(router).name]

    def hosts_of(self, subnet: str) -> tuple[Host, ...]:
        span = self._spans[self.subnet(subnet).name]
        return self.hosts[span.start : span.stop]

    def router_of(self, host: Host) -> Router:
        """The host's gateway."""
        return self._routers[self._subnets[host.subnet].router]

    def groups(self, node: int) -> tuple[range, ...]:
        """Returns the nested groups of a node, from its subnet to all nodes. Each appears once.

        In a tree they are all nodes below its router, below the next router, and so on. A network
        without a core has only the subnet, all subnets of the same router, and all nodes.
        """
        host = self.host(node)
        if self.group_ranges is not None:
            return self._groups_of_subnets[host.subnet]
        spans = [self._spans[host.subnet]]
        if self.has_cycles:
            own = [self._spans[each.name] for each in self._subnets_of[self.router_of(host).name]]
            together = range(min(each.start for each in own), max(each.stop for each in own))
            return tuple(dict.fromkeys((*spans, together, range(self.nodes))))
        for router in self._walk_to_root(self.router_of(host)):
            if self._spans[router.name] != spans[-1]:
                spans.append(self._spans[router.name])
        return tuple(spans)

    def next_hops(self, avoided: frozenset[Link] = frozenset()) -> NextHops:
        """The next hops of the shortest paths, without the links that are `avoided`."""
        if avoided not in self._next_hops:
            number = self.numbers
            ways = tuple(
                (
                    number[here],
                    number[there],
                    compute_link_cost(link.leaving(here).delay_ms, self.routing),
                )
                for here, links in self._adjacent.items()
                for there, link in links.items()
                if not (avoided and link in avoided)
            )
            subnets = tuple((number[each.router], self._spans[each.name]) for each in self.subnets)
            core = frozenset(number[name] for name in self.cores)
            direct = self.routing == "direct"
            self._next_hops[avoided] = compute_next_hops(len(number), ways, subnets, core, direct)
        return self._next_hops[avoided]

    def path(self, a: int, b: int, avoided: frozenset[Link] = frozenset()) -> tuple[str, ...]:
        """The routers that a datagram of node a to node b crosses, in order.

        It goes around the links that are `avoided`. If it cannot, it takes its usual path.
        """
        here, there = self.host(a), self.host(b)
        if a == b or (self.lan == "switched" and here.subnet == there.subnet):
            return ()
        if (static := self._static_path_by_pair.get((a, b))) and not (
            avoided
            and self.has_cycles
            and any(self.link(*hop) in avoided for hop in pairwise(static))
        ):
            return static
        if self.has_cycles:
            table = self.next_hops(avoided)
            hops = table.targets[table.target_of[b]].hops
            path = [self.numbers[self._subnets[here.subnet].router]]
            if hops[path[0]] < 0:
                return self.path(a, b)
            while hops[path[-1]] != path[-1]:
                path.append(hops[path[-1]])
            return tuple(self.routers[number].name for number in path)
        up = [router.name for router in self._walk_to_root(self.router_of(here))]
        down = [router.name for router in self._walk_to_root(self.router_of(there))]
        # The two ways to the core have the same end. The first router that both have is the turning
        # point.
        while len(up) > 1 and len(down) > 1 and up[-2] == down[-2]:
            up.pop()
            down.pop()
        return (*up, *reversed(down[:-1]))

    def islands(self, down: frozenset[Link]) -> list[int]:
        """Returns the number of each node's connected component while the links in `down` are
        down."""
        if down not in self._islands:
            import networkx as nx  # it takes 0.2 s, and trees do not need it

            left = nx.Graph((link.upper, link.lower) for link in self.links)
            left.remove_edges_from((link.upper, link.lower) for link in down)
            parts = enumerate(nx.connected_components(left))
            numbers = {router: number for number, routers in parts for router in routers}
            self._islands[down] = [numbers[self.router_of(host).name] for host in self.hosts]
        return self._islands[down]

    def path_loss(self, a: int, b: int) -> float:
        """The share of the datagrams of node a to node b that is lost, on all links together.

        Two links that lose half each: 0.75. A node hears itself without loss.
        """
        if a == b:
            return 0.0
        lost = self.host(b).receive.loss_ratio
        lost += (1 - lost) * self.host(a).send.loss_ratio
        for here, there in pairwise(self.path(a, b)):
            lost += (1 - lost) * self._adjacent[here][there].leaving(here).loss_ratio
        return lost

    def link_above(self, router: str) -> Link | None:
        """The link that joins a router to the one above it; None for the core."""
        return self._link_above.get(self.router(router).name)

    def _walk_to_root(self, router: Router) -> Iterator[Router]:
        yield router
        while router.parent is not None:
            router = self._routers[router.parent]
            yield router

    # Indexes, made on first use

    @cached_property
    def sender_groups(self) -> list[Sequence[int]]:
        """Groups of nodes of one subnet that have the same path to every other node."""
        spans: list[Sequence[int]] = [self._spans[subnet.name] for subnet in self.subnets]
        return refine_groups(spans, (path.senders for path in self.static_paths))

    @cached_property
    def receiver_groups(self) -> list[Sequence[int]]:
        """Groups of nodes of one subnet that have the same path from every other node."""
        groups: list[Sequence[int]] = [self._spans[subnet.name] for subnet in self.subnets]
        if self.has_cycles:
            groups = [target.nodes for target in self.next_hops().targets]
        return refine_groups(groups, (path.receivers for path in self.static_paths))

    @cached_property
    def sender_group(self) -> list[int]:
        """The index of each node's group in `sender_groups`."""
        return index_nodes_by_group(self.sender_groups)

    @cached_property
    def receiver_group(self) -> list[int]:
        """The index of each node's group in `receiver_groups`."""
        return index_nodes_by_group(self.receiver_groups)

    @cached_property
    def _groups_of_subnets(self) -> dict[str, tuple[range, ...]]:
        ranges = [*sorted((range(*ends) for ends in self.group_ranges or ()), key=len)]
        ranges.append(range(self.nodes))
        return {
            name: tuple(dict.fromkeys([span, *(each for each in ranges if span.start in each)]))
            for name in self._subnets
            for span in [self._spans[name]]
        }

    @cached_property
    def _static_path_by_pair(self) -> dict[tuple[int, int], tuple[str, ...]]:
        return {
            pair: routers
            for senders, receivers, routers in self.static_paths
            for pair in product(senders, receivers)
        }

    @cached_property
    def subnet_starts(self) -> list[int]:
        """The first addresses of all subnets, sorted."""
        return sorted(int(subnet.prefix.network_address) for subnet in self.subnets)

    @cached_property
    def link_starts(self) -> list[int]:
        """The first addresses of all links, sorted."""
        return sorted(int(link.prefix.network_address) for link in self.links)

    @cached_property
    def starts(self) -> list[int]:
        """The first addresses of all subnets and links, sorted."""
        return sorted(self.subnet_starts + self.link_starts)

    @cached_property
    def _routers(self) -> dict[str, Router]:
        return {router.name: router for router in self.routers}

    @cached_property
    def _subnets(self) -> dict[str, Subnet]:
        return {subnet.name: subnet for subnet in self.subnets}

    @cached_property
    def _link_above(self) -> dict[str, Link]:
        return {link.lower: link for link in self.links if link.in_tree}

    @cached_property
    def _adjacent(self) -> dict[str, dict[str, Link]]:
        adjacent: dict[str, dict[str, Link]] = {router.name: {} for router in self.routers}
        for link in self.links:
            adjacent[link.upper][link.lower] = adjacent[link.lower][link.upper] = link
        return adjacent

    @cached_property
    def _next_hops(self) -> dict[frozenset[Link], NextHops]:
        return {}

    @cached_property
    def _islands(self) -> dict[frozenset[Link], list[int]]:
        return {}

    @cached_property
    def numbers(self) -> dict[str, int]:
        """The index of each router in `routers`, by its name."""
        return {router.name: number for number, router in enumerate(self.routers)}

    @cached_property
    def names_by_title(self) -> dict[str, str]:
        """The name of the first router that has each title."""
        return {router.title: router.name for router in reversed(self.routers)}

    @cached_property
    def places(self) -> dict[tuple[str, str], int]:
        """An index for each router and link direction whose load is counted: first each router as
        (name, name), then both directions (from, to) of each link."""
        routers = [(name, name) for name in self.numbers]
        ends = [(link.upper, link.lower) for link in self.links]
        directions = [each for a, b in ends for each in ((a, b), (b, a))]
        return {place: number for number, place in enumerate(routers + directions)}

    @cached_property
    def _children(self) -> dict[str, tuple[Router, ...]]:
        by_parent: dict[str, list[Router]] = {router.name: [] for router in self.routers}
        for router in self.routers:
            if router.parent is not None:
                by_parent[router.parent].append(router)
        return {name: tuple(children) for name, children in by_parent.items()}

    @cached_property
    def _subnets_of(self) -> dict[str, tuple[Subnet, ...]]:
        by_router: dict[str, list[Subnet]] = {router.name: [] for router in self.routers}
        for subnet in self.subnets:
            by_router[subnet.router].append(subnet)
        return {name: tuple(subnets) for name, subnets in by_router.items()}

    @cached_property
    def _spans(self) -> dict[str, range]:
        """The range of nodes in each subnet and below each router, by its name."""
        by_name: dict[str, range] = {}
        for host in self.hosts:
            first = by_name[host.subnet].start if host.subnet in by_name else host.node
            by_name[host.subnet] = range(first, host.node + 1)
        # The deepest first: a router's span is made of those below it.
        for router in sorted(self.routers, key=lambda router: -router.level):
            spans = [by_name[subnet.name] for subnet in self._subnets_of[router.name]]
            spans += [by_name[child.name] for child in self._children[router.name]]
            starts = [span.start for span in spans if span]
            stops = [span.stop for span in spans if span]
            by_name[router.name] = range(min(starts, default=0), max(stops, default=0))
        return by_name


_Part = TypeVar("_Part")


def _look_up(parts: dict[str, _Part], name: str, what: str) -> _Part:
    if name not in parts:
        raise GraphError(f"no {what} {name!r}; {suggest_names(name, parts)}")
    return parts[name]
