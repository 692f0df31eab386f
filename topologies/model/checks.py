"""Checks that parts form a network: a spanning tree, valid names and addresses, usable routes.

Each check relies on the checks before it, and reports the first wrong part with the remedy.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable
from itertools import pairwise
from typing import get_args

from agents.options import suggest_names
from topologies.model.addresses import NOT_HOSTS
from topologies.model.elements import bridge_device, host_device, router_port
from topologies.model.errors import GraphError
from topologies.model.next_hops import compute_link_cost
from topologies.model.static_paths import StaticPath
from topologies.model.tree import Tree
from topologies.parameters.signature import Metric

NAME_LENGTH = 15
"""IFNAMSIZ is 16, with the closing zero."""

BRIDGE_PORTS = 1023
"""BR_MAX_PORTS of a Linux bridge is 1024, and port 0 is not used."""

SUBNET_HOSTS = (1 << 16) - NOT_HOSTS
"""A /16. The kernel builds a subnet of more than `BRIDGE_PORTS` hosts from several bridges."""

LONGEST = 254
"""The most routers on a route: the highest TTL is 255, and each router lowers it by 1."""

DEEPEST = LONGEST - 1
"""The deepest level of the spanning tree."""

_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.-]*")
_MAC = re.compile(r"[0-9a-f][02468ace](:[0-9a-f]{2}){5}")


def check(graph: Tree) -> None:
    """Raises GraphError unless a graph's tree, subnets, hosts, names and routes are valid."""
    if graph.lan not in ("routed", "switched"):
        raise GraphError(f"lan = {graph.lan!r}: choose 'routed' or 'switched'")
    if len(graph.hosts) < 2:
        raise GraphError(f"{graph.name}: {len(graph.hosts)} hosts; gossip needs at least 2")
    _check_tree(graph)
    _check_subnets(graph)
    _check_hosts(graph)
    _check_names(graph)
    _check_numbering(graph)
    _check_routes(graph)
    for path in graph.static_paths:
        check_path(graph, path)


def _check_tree(graph: Tree) -> None:
    levels = {router.name: router.level for router in graph.routers}
    if len(levels) < len(graph.routers):
        _check_unique("router name", (router.name for router in graph.routers))
    cores = [router.name for router in graph.routers if router.parent is None]
    if len(cores) != 1:
        raise GraphError(
            f"{graph.name}: {len(cores)} core routers {cores}; exactly one router must have no "
            "parent"
        )
    parents = {}
    for router in graph.routers:
        # Each router is one level below its parent, so there can be no circle.
        above = -1 if router.parent is None else levels.get(router.parent)
        if above is None:
            raise GraphError(
                f"router {router.name}: its parent {router.parent!r} does not exist; add that "
                "router"
            )
        if router.level != above + 1:
            raise GraphError(
                f"router {router.name}: level {router.level} does not match its depth in the "
                f"tree; set it to {above + 1}"
            )
        if router.level > DEEPEST:
            raise GraphError(
                f"router {router.name}: level {router.level}; the maximum TTL allows {DEEPEST} "
                "levels, so use fewer"
            )
        parents[router.name] = router.parent
    joined = {frozenset(pair) for pair in parents.items()}
    for link in graph.links:
        if not link.in_tree:
            ends = frozenset((link.upper, link.lower))
            if len(ends & levels.keys()) != 2 or ends in joined:
                raise GraphError(
                    f"link {link.name}: a link must connect two of the network's routers, and "
                    "must not be repeated"
                )
            joined.add(ends)
        elif link.lower not in parents or parents.pop(link.lower) != link.upper:
            raise GraphError(
                f"link {link.upper}-{link.lower}: each router must have exactly one link to its "
                "parent"
            )
        if link.lower_address == link.upper_address or link.lower_address not in link.prefix:
            raise GraphError(
                f"link {link.upper}-{link.lower}: {link.upper_address} and {link.lower_address} "
                f"are not in the same /{link.length}; use two addresses with the same prefix"
            )
    missing = [name for name, parent in parents.items() if parent is not None]
    if missing:
        raise GraphError(f"router {missing[0]}: not linked to its parent; add the link")


def _check_subnets(graph: Tree) -> None:
    routers = {router.name for router in graph.routers}
    sizes = Counter(host.subnet for host in graph.hosts)
    for subnet in graph.subnets:
        if subnet.router not in routers:
            raise GraphError(
                f"subnet {subnet.name}: its router {subnet.router!r} does not exist; add that "
                "router"
            )
        size = sizes[subnet.name]
        if not 1 <= size <= SUBNET_HOSTS:
            raise GraphError(
                f"subnet {subnet.name}: {size} hosts; a subnet must have 1..{SUBNET_HOSTS} hosts, "
                "so use more subnets"
            )
        ends = (subnet.prefix.network_address, subnet.prefix.broadcast_address)
        if subnet.gateway not in subnet.prefix or subnet.gateway in ends:
            raise GraphError(
                f"subnet {subnet.name}: gateway {subnet.gateway} is not a host address of "
                f"{subnet.prefix}; choose another"
            )
    prefixes = [(subnet.prefix, subnet.name) for subnet in graph.subnets]
    prefixes += [(link.prefix, f"{link.upper}-{link.lower}") for link in graph.links]
    for (lower, one), (upper, other) in pairwise(sorted(prefixes)):
        if lower.overlaps(upper):
            raise GraphError(f"{one} {lower} and {other} {upper} overlap; move one of them")


def _check_hosts(graph: Tree) -> None:
    subnets = {subnet.name: subnet for subnet in graph.subnets}
    spans = {
        name: (int(subnet.prefix.network_address), int(subnet.prefix.broadcast_address))
        for name, subnet in subnets.items()
    }
    gateways = {int(subnet.gateway) for subnet in graph.subnets}
    for node, host in enumerate(graph.hosts):
        if host.node != node:
            raise GraphError(
                f"host {host.name}: node {host.node} is at position {node}; number the nodes "
                "consecutively from 0"
            )
        if host.subnet not in subnets:
            raise GraphError(
                f"host {host.name}: its subnet {host.subnet!r} does not exist; add that subnet"
            )
        low, high = spans[host.subnet]
        if not low < int(host.address) < high or int(host.address) in gateways:
            raise GraphError(
                f"host {host.name}: {host.address} is not free in "
                f"{subnets[host.subnet].prefix}; choose another address or a wider prefix"
            )
        if not _MAC.fullmatch(host.mac):
            raise GraphError(
                f"host {host.name}: {host.mac!r} is not a unicast MAC address; "
                "write it like 02:00:0a:00:00:01"
            )
    _check_unique("address", (host.address for host in graph.hosts))
    _check_unique("MAC address", (host.mac for host in graph.hosts))


def _check_names(graph: Tree) -> None:
    names = [router.name for router in graph.routers]
    names += [subnet.name for subnet in graph.subnets]
    names += [host.name for host in graph.hosts]
    for name in names:
        if not _NAME.fullmatch(name):
            raise GraphError(f"name {name!r}: use a letter, then letters, digits, '_', '.' or '-'")
    _check_unique("name", names)
    devices = [bridge_device(subnet) for subnet in graph.subnets]
    devices += [link.device(end) for link in graph.links for end in (link.upper, link.lower)]
    for host in graph.hosts:
        devices += [host_device(host), router_port(host)]
    for device in devices:
        if len(device) > NAME_LENGTH:
            raise GraphError(
                f"interface {device}: {len(device)} characters, but the kernel allows "
                f"{NAME_LENGTH}; shorten the name of the host or subnet"
            )


def _check_numbering(graph: Tree) -> None:
    members: defaultdict[str, list[int]] = defaultdict(list)
    for host in graph.hosts:
        members[host.subnet].append(host.node)
    for subnet in graph.subnets:
        members[subnet.router] += members[subnet.name]

    for router in sorted(graph.routers, key=lambda router: -router.level):
        if router.parent is not None:
            members[router.parent] += members[router.name]
    for name, nodes in members.items():
        if nodes and max(nodes) - min(nodes) + 1 != len(nodes):
            raise GraphError(
                f"{name}: its nodes are not consecutive; number the hosts subnet by subnet, "
                "router by router"
            )


def _check_routes(graph: Tree) -> None:
    if graph.routing not in get_args(Metric):
        hint = suggest_names(graph.routing, get_args(Metric))
        raise GraphError(f"routing = {graph.routing!r}: {hint}")
    for name in graph.cores:
        graph.router(name)
    _check_route_lengths(graph)
    if not graph.core_is_chosen and (ends := graph.find_reentry()):
        raise GraphError(
            f"the route from {ends[0]} to {ends[1]} leaves the core and enters it again; add the "
            "intermediate routers to the core"
        )


def _check_route_lengths(graph: Tree) -> None:
    # Finding the routes takes time, and most networks are too small to have a long one.
    if graph.most_hops <= LONGEST or _bound_route_length(graph) <= LONGEST:
        return
    length, *ends = graph.next_hops().longest
    if length > LONGEST:
        here, there = (graph.routers[end].name for end in ends)
        raise GraphError(
            f"the route from {here} to {there} has {length} routers; the maximum TTL allows "
            f"{LONGEST}, so add links or use fewer routers"
        )


def _bound_route_length(graph: Tree) -> float:
    """Returns an upper bound on the number of routers on a shortest path, from the cost of a path
    through the root."""
    ways = (way for link in graph.links for way in (link.up, link.down))
    costs = {compute_link_cost(way.delay_ms, graph.routing) for way in ways}
    return 2 * max(router.level for router in graph.routers) * max(costs) / min(costs) + 1


def check_path(graph: Tree, path: StaticPath) -> None:
    """Raises GraphError unless routers can follow a static path."""
    name = f"path {'-'.join(path.routers)}"
    subnets = [each for nodes in path[:2] for each in {graph.host(node).subnet for node in nodes}]
    gateways = tuple(graph.subnet(each).router for each in dict.fromkeys(subnets))
    if len(subnets) != 2 or len(gateways) != 2:
        raise GraphError(
            f"{name} does not join exactly two subnets; give it senders in one subnet, and "
            "receivers in another"
        )
    if gateways != path.routers[:1] + path.routers[-1:]:
        raise GraphError(
            f"{name} does not connect the routers of its senders and receivers; it must lead from "
            f"{gateways[0]} to {gateways[1]}"
        )
    hops = [*pairwise(path.routers)]
    for hop in hops:
        graph.link(*hop)
    if len({*hops}) < len(hops):
        raise GraphError(f"{name} has a loop; use each link at most once per direction")
    if len(path.routers) > LONGEST:
        raise GraphError(f"{name} is too long for the maximum TTL; use at most {LONGEST} routers")


def _check_unique(what: str, values: Iterable[object]) -> None:
    value, times = Counter(values).most_common(1)[0]
    if times > 1:
        raise GraphError(f"{what} {value}: given {times} times; make each unique")
