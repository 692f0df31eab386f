"""Computes the static routes that are installed in the kernel.

Routes along the spanning tree reach every address, with one route for a whole subtree if its
addresses allow that. In a network with cycles, a subnet or a single host has a route of its own
wherever the table of next hops leaves the tree.

This module finds the routes of every router, and the blocks that it must refuse. Connected prefixes
are left out, because the kernel adds them. So are the default routes of hosts.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, collapse_addresses
from typing import NamedTuple

from topologies.model.elements import Link, Router, link_device
from topologies.model.tree import Tree

DEFAULT = IPv4Network("0.0.0.0/0")


class Route(NamedTuple):
    """`ip route add NETWORK via VIA dev DEVICE` in a router's namespace."""

    network: IPv4Network
    via: IPv4Address
    device: str


def routes(graph: Tree, router: str) -> list[Route]:
    """Returns a router's static routes: one for each router below it, a default route upwards, and
    the routes that leave the spanning tree.

    The core of `two_subnets` with 8 hosts has 10.0.0.0/29 and 10.0.0.8/29; the other two routers
    have the default route.
    """
    table = []
    for child in graph.children(router):
        link = graph.link_above(child.name)
        assert link is not None
        for network in _cover_subtree(graph, child):
            if network != link.prefix:
                table.append(Route(network, link.lower_address, link_device(link, "upper")))
    above = graph.link_above(router)
    if above:
        table.append(Route(DEFAULT, above.upper_address, link_device(above, "lower")))
    for network, link in _find_off_tree_routes(graph, router).items():
        via = link.lower_address if router == link.upper else link.upper_address
        table.append(Route(network, via, link.device(router)))
    return list({route.network: route for route in table}.values())


def unreachable(graph: Tree, router: str) -> list[IPv4Network]:
    """Returns the address blocks that other routers send down to a router, which must reject them
    if it has no better route.

    Otherwise a datagram to an unused address would travel down by the block's route and up by the
    default route until its TTL ends, and be counted each time. Give these routes the highest
    metric, because a connected subnet may have the same prefix.

    The routes that leave the spanning tree are here too. If their link is down, their packets must
    not take a wider route.
    """
    prefixes = list(_find_off_tree_routes(graph, router))
    if link := graph.link_above(router):
        prefixes += [
            net for net in _cover_subtree(graph, graph.router(router)) if net != link.prefix
        ]
    return list(dict.fromkeys(prefixes))


def _find_off_tree_routes(graph: Tree, router: str) -> dict[IPv4Network, Link]:
    """Returns the outgoing link for each subnet whose next hop leaves the spanning tree, and for
    each host whose next hop differs from its subnet's."""
    if not graph.has_cycles:
        return {}
    here, links = graph.numbers[router], graph.adjacent(router)
    children = [(graph.below(child.name), child.name) for child in graph.children(router)]
    parent = graph.router(router).parent
    entries, of_subnet = {}, {}
    for target in graph.next_hops().targets:
        subnet, first = graph.subnets[target.subnet], target.nodes[0]
        if subnet.router == router:
            continue
        hop = graph.routers[target.hops[here]].name
        for node in target.nodes:
            if target.subnet not in of_subnet:
                of_subnet[target.subnet] = hop
                if hop != next((name for below, name in children if first in below), parent):
                    entries[subnet.prefix] = links[hop]
            elif hop != of_subnet[target.subnet]:
                entries[IPv4Network(int(graph.hosts[node].address))] = links[hop]
    return entries


def _cover_subtree(graph: Tree, router: Router) -> list[IPv4Network]:
    """Returns address blocks that cover a router's uplink, and all subnets and links below it."""
    above = graph.link_above(router.name)
    prefixes = _list_subnet_prefixes_below(graph, router)
    links = [above.prefix, *_list_link_prefixes_below(graph, router)] if above else []
    return [
        *_cover_prefixes(prefixes, graph.starts),
        *_cover_prefixes(links, graph.starts),
    ]


def _cover_prefixes(wanted: Sequence[IPv4Network], starts: list[int]) -> list[IPv4Network]:
    """Returns one address block around the `wanted` prefixes if it contains no other prefix, or
    else the fewest exact blocks. `starts` are the sorted first addresses of all prefixes."""
    if not wanted:
        return []
    first = min(int(network.network_address) for network in wanted)
    last = max(int(network.broadcast_address) for network in wanted)
    bits = (first ^ last).bit_length()
    block = IPv4Network((first >> bits << bits, 32 - bits))
    inside = bisect_right(starts, int(block.broadcast_address)) - bisect_left(
        starts, int(block.network_address)
    )
    return [block] if inside == len(wanted) else list(collapse_addresses(wanted))


def _list_subnet_prefixes_below(graph: Tree, router: Router) -> list[IPv4Network]:
    prefixes = [subnet.prefix for subnet in graph.subnets_of(router.name)]
    for child in graph.children(router.name):
        prefixes += _list_subnet_prefixes_below(graph, child)
    return prefixes


def _list_link_prefixes_below(graph: Tree, router: Router) -> list[IPv4Network]:
    links = graph.adjacent(router.name).values()
    prefixes = [link.prefix for link in links if link.upper == router.name and not link.in_tree]
    for child in graph.children(router.name):
        link = graph.link_above(child.name)
        assert link is not None
        prefixes += [link.prefix, *_list_link_prefixes_below(graph, child)]
    return prefixes
