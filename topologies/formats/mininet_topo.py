"""Reads a Mininet `Topo` as a Graph: the tree of its routers, with its names and addresses.

A node with links to several subnets is a router, and the hosts around a switch are one subnet. Only
the shape is read. The commands of node classes are not run: a tree has a single path between two
hosts, so all routes follow from the shape. This module does not import Mininet.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Interface
from typing import Any, NamedTuple

from topologies.graph import Graph
from topologies.parts.elements import (
    PERFECT,
    GraphError,
    Host,
    Impairment,
    Link,
    Router,
    Subnet,
    mac_of,
    suggest_names,
)
from topologies.parts.impairments import of_tclink
from topologies.parts.layout import Parts, lay_out

MININETS_LENGTH = 8
"""The prefix length that Mininet gives an address without one."""

_ONE_PATH = "experiments need a single path between two hosts, so leave one link out"


class _End(NamedTuple):
    """The interface of a host or router in a segment."""

    node: str
    address: IPv4Interface | None
    out: Impairment
    """The impairment of packets that leave the node here."""
    into: Impairment


@dataclass(eq=False)
class _Segment:
    """What joins hosts and routers: switches with all their links, or a link without a switch."""

    name: str
    """The name of its first switch; "" if it has none."""
    ends: list[_End] = field(default_factory=list)

    def end(self, node: str) -> _End:
        return next(end for end in self.ends if end.node == node)


_Lans = Mapping[str, Sequence[_Segment]]
"""The subnets of each router."""
_Neighbours = Mapping[str, Mapping[str, _Segment]]
"""For each router, the routers that it is joined to, and by what."""


def read(topo: Any, name: str, core: str = "") -> Graph:
    """The Graph of a `Topo`. `core` names the core router; "" means the one in the middle.

    If a host or its router has no address in their subnet, all addresses are chosen anew. Raises
    GraphError for a shape that experiments cannot use, and says why.
    """
    nodes = [node for node in topo.nodes() if not topo.isSwitch(node)]
    segments = _segments(topo)
    joined: defaultdict[str, set[int]] = defaultdict(set)
    for place, segment in enumerate(segments):
        segment.ends.sort(key=lambda end: nodes.index(end.node))
        for end in segment.ends:
            joined[end.node].add(place)
    routers = [node for node in nodes if len(joined[node]) > 1]
    if not routers:
        raise GraphError(
            f"{name}: no node joins two subnets; experiments count packets at a core router, so "
            "put one between the hosts"
        )
    edges, lans = _sorted(segments, routers)
    neighbours = _joined(edges, routers)
    _check_tree(neighbours)
    if core and core not in neighbours:
        raise GraphError(f"core = {core!r}: no such router; {suggest_names(core, neighbours)}")
    tree = [*_walk(neighbours, core or _middle(neighbours, lans))]
    return Graph(name, *_parts(topo, tree, neighbours, lans), "switched")


def _segments(topo: Any) -> list[_Segment]:
    links = [info for *_, info in topo.iterLinks(withInfo=True)]
    above = {switch: switch for switch in topo.switches()}

    def first(switch: str) -> str:
        while above[switch] != switch:
            switch = above[switch]
        return switch

    for info in links:
        ends = info["node1"], info["node2"]
        if all(map(topo.isSwitch, ends)):
            if not (_impairment(info, 1).perfect and _impairment(info, 2).perfect):
                raise _misplaced(*ends)
            one, other = sorted(map(first, ends))
            above[other] = one
    found = {switch: _Segment(switch) for switch in above if first(switch) == switch}
    alone = []
    for info in links:
        sides = [side for side in (1, 2) if not topo.isSwitch(info[f"node{side}"])]
        mine = [_end(topo, info, side) for side in sides]
        if len(mine) == 2:
            alone.append(_Segment("", mine))
        elif mine:
            found[first(info[f"node{3 - sides[0]}"])].ends += mine
    return [*found.values(), *alone]


def _misplaced(one: str, other: str) -> GraphError:
    return GraphError(
        f"the link {one}-{other} has loss, delay or a rate; experiments have them on the links of "
        "hosts and on those between two routers, so move them there"
    )


def _end(topo: Any, info: Mapping[str, Any], side: int) -> _End:
    node = info[f"node{side}"]
    # As in Mininet, a node's own address belongs to its first interface.
    is_first = info[f"port{side}"] == min(topo.ports[node])
    text = (is_first and topo.nodeInfo(node).get("ip")) or _options(info, side).get("ip") or ""
    try:
        address = IPv4Interface(text if "/" in text else f"{text}/{MININETS_LENGTH}")
    except ValueError as error:
        if text:
            raise GraphError(
                f"{node}: ip = {text!r}: {error}; write it like 10.0.0.1/24"
            ) from error
        address = None
    return _End(node, address, _impairment(info, side), _impairment(info, 3 - side))


def _options(info: Mapping[str, Any], side: int) -> dict[str, Any]:
    return {**(info.get(f"params{side}") or {}), **info}


def _impairment(info: Mapping[str, Any], side: int) -> Impairment:
    """The impairment of packets that leave this side of a link."""
    return of_tclink(_options(info, side))


def _sorted(
    segments: Sequence[_Segment], routers: Sequence[str]
) -> tuple[list[_Segment], dict[str, list[_Segment]]]:
    """The segments between two routers, and the subnets of each router."""
    edges = []
    lans: dict[str, list[_Segment]] = {router: [] for router in routers}
    for segment in segments:
        mine = [end.node for end in segment.ends if end.node in lans]
        hosts = [end.node for end in segment.ends if end.node not in lans]
        if hosts and not mine:
            raise GraphError(f"{hosts[0]}: no router in its subnet; join the subnet to one")
        if len(mine) > 1 and hosts:
            raise GraphError(
                f"{hosts[0]}: two routers in its subnet, {mine[0]} and {mine[1]}; experiments need "
                "one, so join the routers by a link of their own"
            )
        if len(mine) > 2:
            raise GraphError(
                f"{segment.name}: joins {len(mine)} routers, {', '.join(mine)}; experiments need "
                "links of two routers, so put a router in its place"
            )
        if len(mine) == 2:
            edges.append(segment)
        elif hosts:
            lans[mine[0]].append(segment)
    return edges, lans


def _joined(edges: Sequence[_Segment], routers: Sequence[str]) -> _Neighbours:
    found: dict[str, dict[str, _Segment]] = {router: {} for router in routers}
    for edge in sorted(edges, key=lambda edge: [routers.index(end.node) for end in edge.ends]):
        one, other = (end.node for end in edge.ends)
        if one in found[other]:
            raise GraphError(f"{one} and {other}: joined by two links; {_ONE_PATH}")
        found[one][other] = found[other][one] = edge
    return found


def _check_tree(neighbours: _Neighbours) -> None:
    start = next(iter(neighbours))
    reached = {router.name for router in _walk(neighbours, start)}
    if apart := [router for router in neighbours if router not in reached]:
        raise GraphError(f"{apart[0]}: no way to {start}; join them by a link")
    ring = {router: set(others) for router, others in neighbours.items()}
    while ends := [router for router in ring if len(ring[router]) < 2]:
        for other in ring.pop(ends[0]):
            ring[other].remove(ends[0])
    if ring:
        raise GraphError(f"the routers {', '.join(ring)} form a ring; {_ONE_PATH}")


def _walk(neighbours: _Neighbours, core: str) -> Iterator[Router]:
    """The routers as a tree below one of them, level by level."""
    levels = {core: 0}
    queue = [Router(core, 0, None)]
    for router in queue:
        yield router
        for other in neighbours[router.name]:
            if other not in levels:
                levels[other] = router.level + 1
                queue.append(Router(other, levels[other], router.name))


def _middle(neighbours: _Neighbours, lans: _Lans) -> str:
    """The router whose farthest subnet is nearest. Of several, the one with the most links."""

    def place(core: str) -> tuple[int, int]:
        depth = max(router.level for router in _walk(neighbours, core) if lans[router.name])
        return depth, -len(neighbours[core]) - len(lans[core])

    return min(neighbours, key=place)


def _parts(topo: Any, tree: Sequence[Router], neighbours: _Neighbours, lans: _Lans) -> Parts:
    """The parts of the Graph. They are laid out first, and then get the names, addresses and
    impairments of the Topo."""
    sizes = [(router, len(lan.ends) - 1) for router in lans for lan in lans[router]]
    drawn = lay_out(tree, sizes, PERFECT, PERFECT)
    addressed = all(end.address for each in lans.values() for lan in each for end in lan.ends)
    left = {router: iter(each) for router, each in lans.items()}
    subnets: list[Subnet] = []
    hosts: list[Host] = []
    for subnet in drawn.subnets:
        lan = next(left[subnet.router])
        gateway = lan.end(subnet.router)
        members = [end for end in lan.ends if end is not gateway]
        if lan.name and not (gateway.out.perfect and gateway.into.perfect):
            raise _misplaced(subnet.router, lan.name)
        subnet = replace(subnet, name=lan.name or f"{members[0].node}-net")
        if addressed and gateway.address:
            subnet = replace(subnet, prefix=gateway.address.network, gateway=gateway.address.ip)
        subnets.append(subnet)
        for end in members:
            host = drawn.hosts[len(hosts)]
            address = end.address.ip if addressed and end.address else host.address
            mac = topo.nodeInfo(end.node).get("mac") or mac_of(address)
            ends = end.node, host.node, subnet.name, address, mac, end.into, end.out
            hosts.append(Host(*ends))
    links = [_link(link, neighbours[link.upper][link.lower], addressed) for link in drawn.links]
    return Parts(drawn.routers, tuple(subnets), tuple(hosts), tuple(links))


def _link(link: Link, edge: _Segment, addressed: bool) -> Link:
    upper, lower = edge.end(link.upper), edge.end(link.lower)
    link = replace(
        link, down=_one(edge, upper.out, lower.into), up=_one(edge, lower.out, upper.into)
    )
    if not (addressed and upper.address and lower.address):
        return link
    length = upper.address.network.prefixlen
    return replace(
        link, upper_address=upper.address.ip, lower_address=lower.address.ip, length=length
    )


def _one(edge: _Segment, leaving: Impairment, arriving: Impairment) -> Impairment:
    """The impairment of one direction. Without a switch in between, both ends describe the same."""
    if edge.name and not (leaving.perfect or arriving.perfect):
        raise GraphError(
            f"{edge.name}: both of its links to routers have loss, delay or a rate; leave the "
            "switch out, and give the routers one link with all of it"
        )
    return arriving if leaving.perfect else leaving
