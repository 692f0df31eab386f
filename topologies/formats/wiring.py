"""Represents a Mininet network as plain data, and finds the part that carries packets between
hosts.

Mininet allows more than a Graph: parallel links, hosts with several links, loops of switches.
If the script's routes use such a part, `extract_usable_network` adds a switch that makes it fit.
Otherwise it leaves the part out, and names it. `wiring_graph` makes a Graph of the rest.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Literal, NamedTuple

from topologies.links.impairments import PERFECT, Impairment
from topologies.model.errors import GraphError

Kind = Literal["host", "router", "switch"]

_NAMED = 6
"""The most names in one remark."""


class End(NamedTuple):
    """An interface. `out` impairs the packets that leave its node here."""

    node: str
    out: Impairment = PERFECT
    address: str = ""
    """With its prefix length; "" if it has none."""
    mac: str = ""
    """Empty unless the script has chosen one."""


class Wire(NamedTuple):
    a: End
    b: End
    up: bool = True

    @property
    def nodes(self) -> tuple[str, str]:
        return self.a.node, self.b.node

    @property
    def name(self) -> str:
        return "-".join(self.nodes)

    def seen_from(self, node: str) -> tuple[End, End]:
        """Returns the end at this node, and the other end."""
        return (self.a, self.b) if self.a.node == node else (self.b, self.a)


@dataclass(frozen=True)
class Wiring:
    nodes: Mapping[str, Kind]
    """Switches are in the order of their priority in the spanning tree."""
    wires: Sequence[Wire]
    routes: Mapping[tuple[str, str], tuple[str, ...] | None] = field(default_factory=dict)
    """For pairs of hosts, the routers that the script's routes pass; None if they lead nowhere."""
    left_out: Sequence[str] = ()
    paths: Mapping[tuple[str, str], tuple[int, ...]] = field(default_factory=dict)
    """For pairs of hosts, the links that their packets take, as places in `wires`."""
    problems: Sequence[str] = ()
    """What acts on the agents' packets and is missing here, each with its remedy in brackets."""
    untraced: Sequence[str] = ()
    """The hosts beyond the sample whose routes were read."""


def abbreviate_distinct_names(names: Iterable[str]) -> str:
    distinct = [*dict.fromkeys(names)]
    more = f" and {len(distinct) - _NAMED} more" if len(distinct) > _NAMED else ""
    return ", ".join(distinct[:_NAMED]) + more


def find_blocked_links(switches: Sequence[str], links: Sequence[tuple[str, str]]) -> list[int]:
    """Returns the indexes of the links between switches that the spanning tree blocks [IEEE
    802.1D].

    All links cost the same. So a switch keeps its link to the neighbour that is nearest to the
    root, and of several, to the one that is first in `switches`.
    """
    rank = {name: place for place, name in enumerate(switches)}
    unused = {place for place, ends in enumerate(links) if rank.keys() >= {*ends}}
    around = defaultdict(list)
    for place in sorted(unused):
        one, other = links[place]
        around[one].append((other, place))
        around[other].append((one, place))
    reached: set[str] = set()
    for root in switches:
        level = {root} - reached
        reached |= level
        while level:
            above, level = sorted(level, key=rank.__getitem__), set()
            for other, place in (each for switch in above for each in around[switch]):
                if other not in reached:
                    reached.add(other)
                    level.add(other)
                    unused.remove(place)
    return sorted(unused)


def extract_usable_network(wiring: Wiring, spanning_tree: bool = True) -> tuple[Any, list[str]]:
    """Returns the connected part of a wiring as a networkx graph, and remarks on the parts left
    out. Raises GraphError.

    Its nodes have a `kind`, its edges a `wire`. Each host has one link, to a router or a switch.
    An edge that the script's packets take has the `place` of its wire.
    """
    import networkx as nx  # it takes 0.2 s

    net = nx.Graph()
    net.add_nodes_from((name, {"kind": kind}) for name, kind in wiring.nodes.items())
    left: defaultdict[str, list[str]] = defaultdict(list)
    _add_live_links(net, wiring, spanning_tree, left)
    _add_down_links(net, wiring, left)
    hosts = {*list_nodes_of_kind(net, "host")}
    parts = nx.connected_components(net)
    main: set[str] = max(parts, key=lambda part: (len(part & hosts), len(part)), default=set())
    loose = left["nodes without a link to the others ({})"] = [n for n in net if n not in main]
    net.remove_nodes_from(loose)
    if (number := len(net) - len(list_nodes_of_kind(net, "switch"))) < 2:
        raise GraphError(f"connected hosts: {number}; gossip needs at least 2, so add more")
    single = net.copy()
    further = _reduce_multihomed_hosts(single, net)
    meshed = not list_nodes_of_kind(net, "switch", "router") and min(dict(net.degree).values()) > 1
    if meshed or len(single) == 2 or len(list_nodes_of_kind(single, "host")) < 2:
        _add_switches(net, list_nodes_of_kind(net, "host", "router"))
    else:
        left["additional links of multihomed hosts ({})"] = further
        left["routers behind these links ({})"] = [
            name for name in list_nodes_of_kind(net, "router") if name not in single
        ]
        net = single
    return net, [
        words.format(abbreviate_distinct_names(names)) for words, names in left.items() if names
    ]


def _add_live_links(
    net: Any, wiring: Wiring, spanning_tree: bool, left: defaultdict[str, list[str]]
) -> None:
    """Adds the links that are up. Records unused parallel or blocked ones in `left` instead."""
    live = [(place, wire) for place, wire in enumerate(wiring.wires) if wire.up]
    loops = {
        live[at][0]
        for at in find_blocked_links(list_nodes_of_kind(net, "switch"), [w.nodes for _, w in live])
    }
    used = {place for path in wiring.paths.values() for place in path}
    joined = {frozenset(wiring.wires[place].nodes) for place in used}
    for place, wire in live:
        if place in used:
            _add_used_link(net, wire, place)
        elif net.has_edge(*wire.nodes) or {*wire.nodes} in joined or wire.a.node == wire.b.node:
            left[f"parallel links {'that no route uses ' if used else ''}({{}})"].append(wire.name)
        elif spanning_tree and place in loops:
            remedy = "topology.loops=shortest_paths uses them"
            left[f"links that the spanning tree blocks ({{}}: {remedy})"].append(wire.name)
        else:
            net.add_edge(*wire.nodes, wire=wire)


def _add_down_links(net: Any, wiring: Wiring, left: defaultdict[str, list[str]]) -> None:
    """Adds each link that is down with a loss of 1, or records it in `left` if another path joins
    its ends."""
    import networkx as nx

    for wire in (wire for wire in wiring.wires if not wire.up):
        if nx.has_path(net, *wire.nodes):
            left["links that are down ({})"].append(wire.name)
        else:
            one, other = (end._replace(out=Impairment(loss_ratio=1.0)) for end in wire[:2])
            net.add_edge(*wire.nodes, wire=Wire(one, other))


def list_nodes_of_kind(net: Any, *kinds: Kind) -> list[str]:
    return [name for name, kind in net.nodes(data="kind") if kind in kinds]


def _add_used_link(net: Any, wire: Wire, place: int) -> None:
    """Adds a link that the script's routes use. A parallel link gets a switch in its middle,
    because a Graph has only one link between two nodes."""
    if not net.has_edge(*wire.nodes):
        net.add_edge(*wire.nodes, wire=wire, place=place)
        return
    switch = next(name for number in count(2) if (name := f"link{number}") not in net)
    net.add_node(switch, kind="switch", added=True, parallel=wire.name)
    for end in wire[:2]:
        net.add_edge(end.node, switch, wire=Wire(end, End(switch)), place=place)


def _reduce_multihomed_hosts(net: Any, ordered: Any) -> list[str]:
    """Leaves each host of `net` with one link, and returns the names of the removed links.

    A host that connects other hosts becomes a router. Any other keeps the links that its packets
    take, behind a new switch, or else its first link in `ordered`, the graph that `net` was copied
    from. Parts without hosts behind its other links are removed.
    """
    import networkx as nx

    def find_parts_with_hosts(without: str) -> list[set[str]]:
        parts = nx.connected_components(nx.restricted_view(net, [without], []))
        return [part for part in parts if any(net.nodes[each]["kind"] == "host" for each in part)]

    def is_needed(node: str) -> bool:
        return len(find_parts_with_hosts(node)) != 1

    several = [node for node in list_nodes_of_kind(net, "host") if net.degree[node] > 1]
    # A script that lets none of its routers forward does not tell routers from hosts.
    unconfigured = not list_nodes_of_kind(net, "router") and any(map(is_needed, several))
    removed, multihomed = [], []
    for node in several:
        if unconfigured or is_needed(node):
            net.nodes[node]["kind"] = "router"
            continue
        (main,) = find_parts_with_hosts(node)
        others = [other for other in ordered[node] if other in net[node]]
        others.sort(key=lambda other: (other not in main, net.nodes[other]["kind"] == "host"))
        used = [other for other in others if "place" in net[node][other]]
        kept = [other for other in others if other in used or other == others[0]]
        if any(other in main and net.nodes[other]["kind"] != "host" for other in used):
            kept = used
        for other in (other for other in others if other not in kept):
            removed.append(net[node][other]["wire"].name)
            net.remove_edge(node, other)
        net.remove_nodes_from(net.nodes - main - {node})
        if len(kept) > 1:
            multihomed.append(node)
    _add_switches(net, multihomed)
    return removed


def _add_switches(net: Any, nodes: Iterable[str]) -> None:
    """Turns each of these nodes into a host with a single link to a switch. If necessary, a new
    switch takes over its links."""
    for node in nodes:
        net.nodes[node]["kind"] = "host"
        if [net.nodes[other]["kind"] for other in net[node]] == ["switch"]:
            continue
        switch = f"{node}.sw"
        net.add_node(switch, kind="switch", added=True)
        ends = [wire.seen_from(node) for *_, wire in net.edges(node, data="wire")]
        for near, far in ends:
            moved = net[node][far.node] | {"wire": Wire(End(switch, near.out), far)}
            net.add_edge(switch, far.node, **moved)
            net.remove_edge(node, far.node)
        net.add_edge(node, switch, wire=Wire(ends[0][0]._replace(out=PERFECT), End(switch)))
