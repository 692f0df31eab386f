"""Turns a tree of routers and the sizes of its subnets into the numbered parts of a Graph."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from topologies.links.impairments import PERFECT, Impairment
from topologies.links.precedence import overlay
from topologies.model.addresses import (
    HOST_SPACE,
    LINK_SPACE,
    NOT_HOSTS,
    Block,
    assign_prefixes,
    round_up_to_power_of_two,
)
from topologies.model.checks import DEEPEST, SUBNET_HOSTS
from topologies.model.elements import Edge, Host, Link, Router, Subnet, mac_of
from topologies.model.errors import GraphError


class Parts(NamedTuple):
    """The fields of a Graph after its name."""

    routers: tuple[Router, ...]
    subnets: tuple[Subnet, ...]
    hosts: tuple[Host, ...]
    links: tuple[Link, ...]


def lay_out(
    routers: Sequence[Router],
    sizes: Sequence[tuple[str, int]],
    receive: Impairment,
    across: Impairment,
    send: Impairment = PERFECT,
    across_up: Impairment | None = None,
    edges: Iterable[Edge] = (),
) -> Parts:
    """Names subnets s1.. and hosts h1.. and numbers them along the tree, depth first.

    `sizes` has (router, hosts) for each subnet. A host counts up from the first address of its
    prefix, so h1 is 10.0.0.1; the gateway has the last. Links of routers have the same impairment
    in both directions unless `across_up` is given. `edges` are further links, or links of the tree
    with impairments of their own. Raises GraphError if a subnet, or the whole network, is too
    large.
    """
    children: defaultdict[str | None, list[Router]] = defaultdict(list)
    for router in routers:
        children[router.parent].append(router)
        if router.level > DEEPEST:
            raise GraphError(
                f"{router.level} levels of routers: the maximum TTL allows {DEEPEST}; use fewer"
            )
    sizes_of: defaultdict[str, list[int]] = defaultdict(list)
    for name, size in sizes:
        if not 1 <= size <= SUBNET_HOSTS:
            raise GraphError(
                f"a subnet of {size} hosts: a subnet must have 1..{SUBNET_HOSTS} hosts; use more "
                "subnets or change their sizes"
            )
        sizes_of[name].append(size)
    levels = {router.name: router.level for router in routers}
    joined = {
        (router.parent, router.name): Edge(router.parent, router.name, router.link)
        for router in routers
        if router.parent is not None
    }
    tree = set(joined)
    for edge in edges:
        upper, lower = sorted((edge.a, edge.b), key=levels.__getitem__)
        joined[upper, lower] = edge
    further: defaultdict[str, list[Block]] = defaultdict(list)
    for upper, lower in joined:
        if (upper, lower) not in tree:
            further[upper].append(Block(f"{upper} {lower}", 2))
    planned: list[tuple[str, str, int]] = []

    def plan_host_blocks(router: Router) -> Block:
        parts = []
        for size in sizes_of[router.name]:
            name = f"s{len(planned) + 1}"
            planned.append((name, router.name, size))
            parts.append(Block(name, round_up_to_power_of_two(size + NOT_HOSTS)))
        return Block(parts=[*parts, *map(plan_host_blocks, children[router.name])])

    def plan_link_blocks(router: Router) -> Block:
        below = [
            Block(parts=[Block(c.name, 2), plan_link_blocks(c)]) for c in children[router.name]
        ]
        return Block(parts=[*below, *further[router.name]])

    core = children[None][0]
    prefixes = assign_prefixes(plan_host_blocks(core), HOST_SPACE, "hosts")
    pairs = assign_prefixes(plan_link_blocks(core), LINK_SPACE, "router links")
    subnets = []
    hosts: list[Host] = []
    for name, router_name, size in planned:
        prefix = prefixes[name]
        subnets.append(Subnet(name, router_name, prefix, prefix[-2]))
        first = prefix.network_address + 1
        for place in range(size):
            address = first + place
            node = len(hosts)
            hosts.append(Host(f"h{node + 1}", node, name, address, mac_of(address), receive, send))
    up = across if across_up is None else across_up
    links = []
    for (upper, lower), edge in joined.items():
        in_tree = (upper, lower) in tree
        first, second = pairs[lower if in_tree else f"{upper} {lower}"]
        ways = overlay(across, edge.leaving(upper)), overlay(up, edge.leaving(lower))
        links.append(Link(upper, lower, first, second, *ways, in_tree=in_tree))
    return Parts(tuple(routers), tuple(subnets), tuple(hosts), tuple(links))
