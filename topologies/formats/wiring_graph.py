"""Makes the Graph of a Mininet network, with its names and, where they fit, its addresses.

Switches with one router and perfect links between them are a subnet of that router. Any other
switch becomes a router of the Graph, with its own hosts as a subnet, so that its links can lose and
count packets. The ways of the script's packets become the static paths of the Graph.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from ipaddress import IPv4Interface
from itertools import count, groupby, pairwise
from typing import TYPE_CHECKING, Any, NamedTuple

from topologies.formats.wiring import (
    End,
    Wire,
    Wiring,
    abbreviate_distinct_names,
    extract_usable_network,
    list_nodes_of_kind,
)
from topologies.graph import Graph, Lan, Mesh
from topologies.links import impairment_effects
from topologies.links.impairments import PERFECT, Impairment
from topologies.model import mesh
from topologies.model.checks import NAME_LENGTH, check_path
from topologies.model.core_setting import check_core_names, parse_core_names
from topologies.model.elements import Edge, Router, mac_of
from topologies.model.errors import GraphError
from topologies.model.layout import lay_out
from topologies.model.next_hops import compute_link_cost
from topologies.model.static_paths import StaticPath, aggregate_paths

if TYPE_CHECKING:
    from topologies.model.core_search import Hierarchy


class Converted(NamedTuple):
    graph: Graph
    found: str
    """Such as "8 hosts, 2 routers, 30% loss on 8 links"."""
    left_out: list[str]
    problems: list[str]
    """Why the Graph would give other figures than the script's network, each with its remedy."""


_Walks = dict[tuple[str, str], tuple[str, ...]]


class _Lan(NamedTuple):
    name: str
    gateway: End
    hosts: list[str]


def convert(
    wiring: Wiring,
    name: str,
    core: Sequence[str] = "",
    spanning_tree: bool = True,
    grouping: str = "levels",
    *,
    links: Collection[str] = (),
    levels: Collection[int] = (),
) -> Converted:
    """Converts a Mininet wiring to a Graph, with a summary and the parts left out. `core` names the
    routers or switches of the core. Without names, the routes decide. `grouping` is "levels" or
    "subnets". Settings will impair the given `links` and `levels`, so their switches become
    routers if necessary. Raises GraphError."""
    net, left_out = extract_usable_network(wiring, spanning_tree)
    walks, named = _trace_walks(net, wiring), parse_core_names(core)
    layout = _Layout(net, name, named, walks, spanning_tree)
    if not named:
        layout = layout.choose_core()
    layout = layout.expose_links(links, levels)
    graph, unfit = layout.add_static_paths(layout.build_graph(grouping))
    left_out += graph.left_out
    problems = [*wiring.problems]
    linked = (node for wire in wiring.wires for node in wire.nodes)
    if apart := [node for node in linked if wiring.nodes[node] == "host" and node not in net]:
        problems.append(
            f"no link leads from {abbreviate_distinct_names(apart)} to the other hosts (add one)"
        )
    if pairs := abbreviate_distinct_names(unfit):
        left_out.append(f"its routes ({pairs}: approximated by shortest paths)")
        problems.append(f"an experiment cannot follow the route from {pairs} (remove its detours)")
    node = layout.map_node_numbers(graph)
    if graph.static_paths and wiring.untraced:
        problems.append(
            "packets have a choice of paths, and there are too many hosts to read the routes of "
            f"{abbreviate_distinct_names(wiring.untraced)} (use {len(wiring.untraced)} fewer hosts)"
        )
    gaps = (
        pair for pair, route in wiring.routes.items() if route is None and node.keys() >= {*pair}
    )
    if cut := [(a, b) for a, b in gaps if graph.path_loss(node[a], node[b]) < 1]:
        pairs = abbreviate_distinct_names(map(" to ".join, cut))
        left_out.append(
            f"the missing route from {pairs} (approximated by the path with the fewest hops)"
        )
        problems.append(
            f"there is no route, or only a tunnel, from {pairs} (add routes, and enable forwarding)"
        )
    if renamed := [f"{old} is {new}" for old, new in layout.names.items() if old != new]:
        left_out.append(f"unsupported names ({abbreviate_distinct_names(renamed)})")
    try:
        graph = layout.apply_script_addresses(graph)
    except ValueError:  # a GraphError is one, too
        left_out.append("its addresses (the experiment chooses others)")
    summary = ", ".join(_describe_network(net))
    return Converted(graph, summary, [*wiring.left_out, *left_out], problems)


def _trace_walks(net: Any, wiring: Wiring) -> _Walks:
    """Returns the nodes that packets pass between each pair of hosts, following the script's
    routes."""
    hosts, walks = {*list_nodes_of_kind(net, "host")}, {}
    stand_in = {host: f"{host}.sw" for host in hosts if f"{host}.sw" in net}
    middles = [node for node, link in net.nodes(data="parallel") if link]
    middle = {place: node for node, _, place in net.edges(middles, data="place")}
    for pair, routers in wiring.routes.items():
        if routers is None or not hosts >= {*pair}:
            continue
        nodes = [pair[0]] if pair in wiring.paths else [pair[0], *routers, pair[1]]
        for place in wiring.paths.get(pair, ()):
            following = wiring.wires[place].seen_from(nodes[-1])[1].node
            nodes += [middle[place], following] if place in middle else [following]
        walks[pair] = tuple(n for node in nodes if (n := stand_in.get(node, node)) not in pair)
    return walks


class _Layout:
    """The routers, links and subnets that the nodes of a usable network become."""

    def __init__(
        self,
        net: Any,
        name: str,
        core: Sequence[str],
        walks: _Walks,
        spanning_tree: bool,
        kept: Collection[str] = (),
    ) -> None:
        """The switches of the `core`, and the `kept` ones, become routers in any case."""
        import networkx as nx  # it takes 0.2 s

        self._net, self._name, self._walks = net, name, walks
        self._spanning_tree, self._core_is_chosen = spanning_tree, False
        self._cables: dict[frozenset[str], str] = {}
        """The switch that has become the link between two routers."""
        self._taken = {*net, "up"}
        self._hosts = {host: next(iter(net[host])) for host in list_nodes_of_kind(net, "host")}
        self._routers = list_nodes_of_kind(net, "router")
        self._backbone = net.copy()
        self._backbone.remove_nodes_from(self._hosts)
        self._lans: list[_Lan] = []
        for switches in nx.connected_components(net.subgraph(list_nodes_of_kind(net, "switch"))):
            self._place_switches(
                [node for node in self._backbone if node in switches], {*core, *kept}
            )
        self._lans.sort(key=lambda lan: [*self._hosts].index(lan.hosts[0]))
        for host, router in self._hosts.items():
            if router in self._routers:
                self._lans.append(
                    _Lan(
                        self._choose_subnet_name(f"{host}-net"),
                        self._get_host_link_ends(host)[1],
                        [host],
                    )
                )
        self.names = {node: self._choose_valid_name(node, "", "n") for node in self._backbone}
        self.names |= {host: self._choose_valid_name(host, "-eth0", "h") for host in self._hosts}
        check_core_names(core, self._backbone)
        self._core = [self.names[router] for router in core]

    def choose_core(self) -> _Layout:
        """Returns the layout with a core chosen from the traffic. A switch that was merged into a
        link becomes a router if it is chosen."""
        used, old = self._hierarchy, {new: old for old, new in self.names.items()}
        links = {**used.links}
        for a, b in used.links:
            if switch := self._cables.get(frozenset((old[a], old[b]))):
                links[a, switch] = links[b, switch] = links.pop((a, b))
        switches = {*used.switches, *self._cables.values()}
        core = replace(used, links=links, switches=switches).chosen_core
        if any(self.names.get(f"{host}.sw") in core for host in self._hosts):
            return self  # the switches that stand for hosts with several links are no core
        if core and core.isdisjoint(old):
            layout = _Layout(self._net, self._name, [*core], self._walks, self._spanning_tree)
        else:
            layout = self
            self._core = sorted(self._add_idle_spines(core & {*old}))
        layout._core_is_chosen = bool(core)
        return layout

    def expose_links(self, links: Collection[str], levels: Collection[int]) -> _Layout:
        """Returns a layout with the same core, in which switches become routers where that is
        needed to impair these `links` and `levels`. A link is named by its two ends or its lower
        switch."""
        core = [old for old, new in self.names.items() if new in self._core]
        switches = {*links}
        for a, b in self._net.edges if links else ():
            if self._hosts.keys().isdisjoint((a, b)) and {f"{a}-{b}", f"{b}-{a}"} & {*links}:
                switches |= {a, b}
        if levels and core:
            switches |= self._find_lans_for_level(core, max(levels))
        if not (kept := switches & {*list_nodes_of_kind(self._net, "switch")} - {*self._backbone}):
            return self
        layout = _Layout(self._net, self._name, core, self._walks, self._spanning_tree, kept)
        layout._core_is_chosen = self._core_is_chosen
        return layout

    def _find_lans_for_level(self, core: Sequence[str], level: int) -> set[str]:
        """Returns the LAN switches attached to the routers furthest from the core, if `level` lies
        beyond these routers; otherwise an empty set."""
        import networkx as nx

        layers = [*nx.bfs_layers(self._backbone, core)]
        if level < len(layers):
            return set()
        gateways = {lan.gateway.node for lan in self._lans}.intersection(layers[-1])
        merged = self._net.subgraph(self._net.nodes - self._backbone.nodes)
        lans = (part for part in nx.connected_components(merged) if part & self._hosts.keys())
        return {node for lan in lans for node in lan if gateways.intersection(self._net[node])}

    def _add_idle_spines(self, core: frozenset[str]) -> frozenset[str]:
        """Returns the core plus the parallel routers that static routes leave idle, such as further
        spines of a fabric."""
        used = self._hierarchy
        if not core or len(used.graph) == len(self._backbone):
            return core
        whole = replace(
            used, links=self._compute_shortest_path_traffic(used.subnets, "delay")
        ).chosen_core
        return whole if whole & {*used.graph} == core else core

    @cached_property
    def _hierarchy(self) -> Hierarchy:
        """The hierarchy of the traffic on the script's routes. Pairs without a route take shortest
        paths."""
        from topologies.model.core_search import Hierarchy  # it imports networkx

        home = {host: self.names[lan.gateway.node] for lan in self._lans for host in lan.hosts}
        subnets = Counter(self.names[lan.gateway.node] for lan in self._lans)
        routes = {walk: self._choose_route(walk, ()) for walk in {*self._walks.values()}}
        taken = Counter((home[a], home[b], routes[walk]) for (a, b), walk in self._walks.items())
        traced = Counter((a, b) for a, b, route in taken.elements() if route)
        links = {**self._compute_shortest_path_traffic(subnets, "hops", traced)}
        for (a, b, route), pairs in taken.items():
            for hop in ((min(ends), max(ends)) for ends in pairwise(route)):
                packets = (a != b) * subnets[a] * subnets[b] * pairs / traced[a, b]
                links[hop] = links.get(hop, 0) + packets
        switches = {self.names[node] for node in self._backbone if node not in self._routers}
        return Hierarchy(
            links, subnets, switches, {(a, b): ms for a, b, ms in self._list_link_delays()}
        )

    def _list_link_delays(self) -> list[tuple[str, str, float]]:
        """Returns (from, to, delay in ms) for each direction of each link between routers."""
        return [
            (self.names[near.node], self.names[far.node], near.out.delay_ms)
            for a, b, _ in self._list_backbone_wires()
            for near, far in ((a, b), (b, a))
        ]

    def _compute_shortest_path_traffic(
        self, subnets: Mapping[str, int], routing: str, skipped: Iterable[tuple[str, str]] = ()
    ) -> Mapping[tuple[str, str], float]:
        """Returns the traffic on shortest paths, if the `skipped` pairs of routers send nothing."""
        from topologies.model.traffic import compute_link_traffic  # it imports networkx

        costs = tuple(
            (a, b, compute_link_cost(ms, routing)) for a, b, ms in self._list_link_delays()
        )
        return compute_link_traffic(costs, tuple(subnets.items()), frozenset(skipped))

    def _place_switches(self, switches: list[str], kept: set[str]) -> None:
        """Turns a connected group of switches into a subnet, a link between two routers, or routers
        of their own."""
        hosts = [host for host, switch in self._hosts.items() if switch in switches]
        wires = [wire for *_, wire in self._backbone.edges(switches, data="wire")]
        uplinks = [w.seen_from(node) for w in wires for node in w.nodes if node not in switches]
        plain = kept.isdisjoint(switches) and len(wires) - len(uplinks) < len(switches)
        perfect = all(wire.a.out.perfect and wire.b.out.perfect for wire in wires)
        if (
            plain
            and perfect
            and len(uplinks) == 1
            and len(self._split_into_subnets(hosts, switches)) < 2
        ):
            self._backbone.remove_nodes_from(switches)
            if hosts:
                self._lans.append(
                    _Lan(self._choose_valid_name(min(switches)), uplinks[0][0], hosts)
                )
        elif (
            plain
            and not hosts
            and (wire := self._merge_uplinks(uplinks, perfect or len(wires) == 2))
        ):
            self._backbone.remove_nodes_from(switches)
            self._backbone.add_edge(*wire.nodes, wire=wire)
            self._cables[frozenset(wire.nodes)] = min(switches)
        else:
            for switch in switches:
                own = [host for host in hosts if self._hosts[host] == switch]
                for number, members in enumerate(self._split_into_subnets(own, [switch]), 1):
                    name = self._choose_subnet_name(f"{switch}-net{number if number > 1 else ''}")
                    self._lans.append(_Lan(name, End(switch), members))

    def _split_into_subnets(self, hosts: list[str], switches: list[str]) -> list[list[str]]:
        """Divides hosts into subnets, within which no packet leaves these switches."""
        inside = {*switches}
        subnets: list[list[str]] = []
        for host in hosts:
            for members in subnets:
                pairs = (pair for other in members for pair in ((host, other), (other, host)))
                if all(inside.issuperset(self._walks.get(pair, ())) for pair in pairs):
                    members.append(host)
                    break
            else:
                subnets.append([host])
        return subnets

    def _merge_uplinks(
        self, uplinks: Sequence[tuple[End, End]], perfect_between: bool
    ) -> Wire | None:
        """Returns one link to replace the links of two routers to a group of switches; None if no
        link is equivalent. `perfect_between` says that the switches add no impairment."""
        if len(uplinks) != 2 or not perfect_between:
            return None
        ends = []
        for (leaving, _), (_, arriving) in (uplinks, uplinks[::-1]):
            if not (leaving.out.perfect or arriving.out.perfect):
                return None
            ends.append(leaving._replace(out=arriving.out) if leaving.out.perfect else leaving)
        wire = Wire(ends[0], ends[1])
        return None if self._backbone.has_edge(*wire.nodes) or len({*wire.nodes}) < 2 else wire

    def _get_host_link_ends(self, host: str) -> tuple[End, End]:
        wire: Wire = self._net[host][self._hosts[host]]["wire"]
        return wire.seen_from(host)

    def _choose_valid_name(self, name: str, affix: str = "br-", stem: str = "net") -> str:
        """Returns `name` if it makes a valid interface name with `affix`, and otherwise a new name.
        Without an affix, it may have any length."""
        most = NAME_LENGTH - len(affix) - 1 if affix else ""
        pattern = rf"[A-Za-z][\w.-]{{0,{most}}}"
        if name != "up" and re.fullmatch(pattern, name, re.ASCII):
            return name
        others = (f"{stem}{number or name or 0}" for number in count())
        name = next(
            n for n in others if n not in self._taken and re.fullmatch(pattern, n, re.ASCII)
        )
        self._taken.add(name)
        return name

    def _choose_subnet_name(self, subnet: str) -> str:
        return self._choose_valid_name("" if subnet in self._taken else subnet)

    def _list_backbone_wires(self) -> list[Wire]:
        return [wire for *_, wire in self._backbone.edges(data="wire")]

    def _list_edges(self) -> list[Edge]:
        names = self.names
        return [
            Edge(names[a.node], names[b.node], a.out, b.out)
            for a, b, _ in self._list_backbone_wires()
        ]

    def build_graph(self, grouping: str) -> Graph:
        """Returns the Graph with its groups, and with addresses that the testbed chooses."""
        from topologies.model import groups  # it imports networkx

        names, edges = self.names, self._list_edges()
        routers = [Router(names[node], switch=node not in self._routers) for node in self._backbone]
        # Multicasts follow the spanning tree, so it prefers the links that the routes use.
        paths = map(self._convert_walk_to_path, {*self._walks.values()} if self._routers else ())
        used = {frozenset(hop) for path in paths for hop in pairwise(path)}
        costs = [Edge(e.a, e.b, Impairment(delay_ms=int({e.a, e.b} not in used))) for e in edges]
        tree = mesh.build_spanning_tree(Mesh(routers, costs, core=self._choose_roots()))
        graph = self._build_on_tree(sorted(tree, key=lambda router: router.level))
        if grouping == "subnets":
            return groups.assign_subnet_groups(graph)
        return groups.assign_groups(graph, self._hierarchy, self._build_on_tree)

    def _choose_roots(self) -> list[str]:
        """Returns the candidates for the root of the spanning tree; empty for the centre of the
        network. The root decides the hosts' numbers, so it does not follow the traffic: it is a
        named core, a backbone switch, or the router in the middle of a tree."""
        import networkx as nx

        if self._core and not self._core_is_chosen:
            return self._core
        if not (self._routers and nx.is_tree(self._backbone)):
            return []
        if self._core and {*self._core} <= {*self._hierarchy.switches}:
            return self._core

        def rank_by_remoteness(router: str) -> tuple[int, int]:
            hops = nx.single_source_shortest_path_length(self._backbone, router)
            return max(hops[lan.gateway.node] for lan in self._lans), -self._net.degree[router]

        used = (router for router in self._routers if self.names[router] in self._hierarchy.graph)
        return [self.names[router] for router in sorted(used, key=rank_by_remoteness)[:1]]

    def _build_on_tree(self, routers: list[Router]) -> Graph:
        """Returns the Graph whose spanning tree is given by the parents of `routers`."""
        names = self.names
        sizes = [(names[lan.gateway.node], len(lan.hosts)) for lan in self._lans]
        drawn = lay_out(routers, sizes, PERFECT, PERFECT, edges=self._list_edges())
        place = {subnet.router: at for at, subnet in enumerate(drawn.subnets)}
        lans = sorted(self._lans, key=lambda lan: place[names[lan.gateway.node]])
        members = [
            (lan.name, *self._get_host_link_ends(host)) for lan in lans for host in lan.hosts
        ]
        hosts = tuple(
            replace(host, name=names[near.node], subnet=subnet, receive=far.out, send=near.out)
            for host, (subnet, near, far) in zip(drawn.hosts, members, strict=True)
        )
        pairs = zip(drawn.subnets, lans, strict=True)
        subnets = tuple(replace(subnet, name=lan.name) for subnet, lan in pairs)
        # A switch also carries the packets between its own hosts, so it must count them.
        counts = all(len(lan.hosts) == 1 for lan in lans if lan.gateway.node in self._routers)
        routed = counts and any(router.switch for router in routers)
        parts = drawn._replace(hosts=hosts, subnets=subnets)
        kind: Lan = "routed" if routed else "switched"
        chosen = frozenset(self._core if self._core_is_chosen else ())
        graph = Graph(self._name, *parts, kind, chosen_core=chosen)
        if self._core == [graph.core.name] and not graph.has_cycles:
            return graph
        return replace(graph, core_routers=tuple(self._core), routing="hops")

    def apply_script_addresses(self, graph: Graph) -> Graph:
        """Returns the Graph with the script's addresses. Raises ValueError if they do not fit."""
        ends = {self.names[host]: self._get_host_link_ends(host)[0] for host in self._hosts}
        own = {name: IPv4Interface(end.address) for name, end in ends.items()}
        hosts = tuple(
            replace(host, address=address, mac=ends[host.name].mac or mac_of(address))
            for host in graph.hosts
            for address in [own[host.name].ip]
        )
        lans, subnets = {lan.name: lan for lan in self._lans}, []
        for subnet in graph.subnets:
            lan = lans[subnet.name]
            prefix = own[self.names[lan.hosts[0]]].network
            last = f"{prefix.broadcast_address - 1}/{prefix.prefixlen}"
            gateway = IPv4Interface(lan.gateway.address or last)
            subnets.append(replace(subnet, prefix=gateway.network, gateway=gateway.ip))
        old, links = {new: old for old, new in self.names.items()}, []
        for link in graph.links:
            wire = self._backbone[old[link.upper]][old[link.lower]]["wire"]
            if wire.a.address and wire.b.address:
                upper, lower = (IPv4Interface(e.address) for e in wire.seen_from(old[link.upper]))
                length = upper.network.prefixlen
                link = replace(link, upper_address=upper.ip, lower_address=lower.ip, length=length)
            links.append(link)
        return replace(graph, hosts=hosts, subnets=tuple(subnets), links=tuple(links))

    def map_node_numbers(self, graph: Graph) -> dict[str, int]:
        """Returns the node number of each host, by its name in the script."""
        node = {host.name: host.node for host in graph.hosts}
        return {host: node[self.names[host]] for host in self._hosts}

    def _convert_walk_to_path(self, walk: tuple[str, ...]) -> tuple[str, ...]:
        """Returns the Graph's routers among the script's nodes in `walk`, without the switches that
        have become a subnet or a link."""
        return tuple(self.names[node] for node in walk if node in self.names)

    def add_static_paths(self, graph: Graph) -> tuple[Graph, list[str]]:
        """Returns the Graph with the script's static paths, and the pairs of hosts whose paths do
        not fit."""
        node, paths, unfit = self.map_node_numbers(graph), {}, []
        for (sender, receiver), walk in self._walks.items():
            a, b = node[sender], node[receiver]
            if graph.hosts[a].subnet == graph.hosts[b].subnet:
                continue
            shortest = graph.path(a, b)
            path = self._choose_route(walk, shortest)
            # With cycles, a shortest path might change when any other link goes down.
            if path == shortest and not (graph.has_cycles and self._routers):
                continue
            try:
                check_path(graph, StaticPath((a,), (b,), path))
                paths[a, b] = path
            except GraphError:
                unfit.append(f"{sender} to {receiver}")
        return replace(graph, static_paths=aggregate_paths(paths, graph.hosts)), unfit

    def _choose_route(self, walk: tuple[str, ...], shortest: tuple[str, ...]) -> tuple[str, ...]:
        return (
            self._convert_walk_to_path(walk)
            if self._spanning_tree
            else self._shorten_switched_parts(walk, shortest)
        )

    def _shorten_switched_parts(
        self, walk: tuple[str, ...], shortest: tuple[str, ...]
    ) -> tuple[str, ...]:
        """Returns the routers that a packet passes if switches forward on shortest paths. `walk`
        has the nodes that it passes on their spanning tree, and `shortest` is the Graph's own
        path."""
        import networkx as nx

        def is_switch(node: str) -> bool:
            return bool(self._net.nodes.get(node) == {"kind": "switch"})

        if all(map(is_switch, walk)) and not {*shortest} & {*map(self.names.get, self._routers)}:
            return shortest  # the Graph spreads the load over equally short paths
        switches = self._net.subgraph(filter(is_switch, self._net))
        nodes: list[str] = []
        for switched, group in groupby(walk, is_switch):
            part = [*group]
            nodes += nx.shortest_path(switches, part[0], part[-1]) if switched else part
        return self._convert_walk_to_path(tuple(nodes))


def _describe_network(net: Any) -> Iterator[str]:
    """Yields phrases that count a network's nodes and impairments, such as "8 hosts"."""
    kinds = Counter(about["kind"] for about in net.nodes.values() if "added" not in about)
    for kind, several in (("host", "hosts"), ("router", "routers"), ("switch", "switches")):
        if kinds[kind]:
            yield f"{kinds[kind]:,} {kind if kinds[kind] == 1 else several}"
    if parallel := [f"{node} in {link}" for node, link in net.nodes(data="parallel") if link]:
        yield f"an added switch in each parallel link ({abbreviate_distinct_names(parallel)})"
    yield from _describe_impairments([wire for *_, wire in net.edges(data="wire")])


def _describe_impairments(wires: Sequence[Wire]) -> Iterator[str]:
    """Yields a phrase for each kind of impairment, such as "30% loss on 8 links"."""
    if all(end.out.perfect for wire in wires for end in wire[:2]):
        yield "no loss or delay"
    for name, field in impairment_effects.FIELDS.items():
        scale, words = 100 if name.endswith("_ratio") else 1, field.amount
        ways = ([getattr(end.out, name) for end in wire[:2]] for wire in wires)
        if words and (links := [each for each in ways if any(each)]):
            values = [value * scale for each in links for value in each if value]
            span = " to ".join(dict.fromkeys(f"{each:g}" for each in (min(values), max(values))))
            one_way = " (one way)" if len(values) == len(links) else ""
            noun = "links" if len(links) > 1 else "link"
            yield f"{words.format(span)} on {len(links):,} {noun}{one_way}"
