"""Gives a network the groups that `core_search` has found.

Protocols know a group as a range of nodes, and nodes are numbered along the spanning tree. If the
usual tree splits a group, the network is laid out again on a tree that keeps the groups together.
Subnets and hosts keep their names, so only node numbers and addresses change. A network without
cycles keeps its root, because users name a link by the router below it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import TypeVar

import networkx as nx

from topologies.links.link_settings import copy_link_impairments
from topologies.model.core_search import Hierarchy
from topologies.model.elements import Router
from topologies.model.rings import Routers
from topologies.model.tree import Tree

Network = TypeVar("Network", bound=Tree)


def assign_groups(
    network: Network, hierarchy: Hierarchy, lay_out: Callable[[list[Router]], Network]
) -> Network:
    """Returns the network with the hierarchy's groups, renumbered if a group's nodes are not
    consecutive. `lay_out` makes the same network on another spanning tree."""
    groups = hierarchy.groups(network.cores)
    if not groups:
        return assign_subnet_groups(network)
    if None in _find_node_ranges(network, groups):
        if network.has_cycles:
            routers = _build_grouped_spanning_tree(
                network, groups, hierarchy.choose_top_of_groups(network.cores)
            )
        else:
            routers = _sort_core_last(network, {*hierarchy.graph}.difference(*groups))
        network = _restore_names_and_impairments(network, lay_out(routers))
    ranges = _find_node_ranges(network, groups)
    if split := [min(group) for group, nodes in zip(groups, ranges, strict=True) if nodes is None]:
        remark = (
            f"the groups of {', '.join(sorted(split))} (their hosts cannot be numbered "
            "consecutively)"
        )
        network = replace(network, left_out=(*network.left_out, remark))
    return _set_group_ranges(network, [nodes for nodes in ranges if nodes])


def assign_subnet_groups(network: Network) -> Network:
    """Returns the network without levels: its only groups are the subnets, and all subnets of one
    router."""
    ranges = _find_node_ranges(network, [frozenset({subnet.router}) for subnet in network.subnets])
    return _set_group_ranges(network, [nodes for nodes in ranges if nodes])


def copy_groups(network: Network, other: Tree) -> Network | None:
    """Returns the network with the groups of `other`, which has the same host names. None if the
    hosts of a group are not numbered consecutively in `network`."""
    numbers = {host.name: host.node for host in network.hosts}
    ranges = []
    for group in {group for host in other.hosts for group in other.groups(host.node)}:
        nodes = [numbers[other.hosts[node].name] for node in group]
        ranges.append(range(min(nodes), max(nodes) + 1))
        if len(ranges[-1]) != len(nodes):
            return None
    return _set_group_ranges(network, ranges)


def _set_group_ranges(network: Network, ranges: Sequence[range]) -> Network:
    """Returns the network with these ranges of nodes as groups. It stays unchanged if it has them
    already, so that it equals its stored runs."""
    implied = {range(network.nodes), *(network.span(subnet.name) for subnet in network.subnets)}
    firsts = (network.span(subnet.name).start for subnet in network.subnets)
    if implied | {*ranges} == {group for node in firsts for group in network.groups(node)}:
        return network
    ends = sorted((nodes.start, nodes.stop) for nodes in {*ranges} - implied)
    return replace(network, group_ranges=tuple(ends))


def _find_node_ranges(network: Tree, groups: Sequence[Routers]) -> list[range | None]:
    """Returns the range of nodes of each group; None for a group whose nodes are not
    consecutive."""
    ranges: list[range | None] = []
    for group in groups:
        spans = [network.span(each.name) for router in group for each in network.subnets_of(router)]
        start = min((span.start for span in spans), default=0)
        nodes = range(start, max((span.stop for span in spans), default=0))
        ranges.append(nodes if len(nodes) == sum(map(len, spans)) else None)
    return ranges


def _sort_core_last(tree: Tree, core: Iterable[str]) -> list[Router]:
    """Returns the routers by level, with the routers between the root and the core after their
    siblings. The nodes of a group that contains the root are then consecutive."""
    on_the_way = {*core}
    for router in sorted(tree.routers, key=lambda router: -router.level):
        if router.name in on_the_way and router.parent is not None:
            on_the_way.add(router.parent)
    return sorted(tree.routers, key=lambda router: (router.level, router.name in on_the_way))


def _restore_names_and_impairments(usual: Tree, network: Network) -> Network:
    """Returns a renumbered network with the subnet names, host names and impairments of `usual`,
    the same network before renumbering."""
    names = {
        subnet.name: same.name
        for router in network.numbers
        for subnet, same in zip(network.subnets_of(router), usual.subnets_of(router), strict=True)
    }
    subnets = (replace(subnet, name=names[subnet.name]) for subnet in network.subnets)
    former = [host for subnet in network.subnets for host in usual.hosts_of(names[subnet.name])]
    hosts = (
        replace(same, node=host.node, address=host.address, mac=host.mac)
        for host, same in zip(network.hosts, former, strict=True)
    )
    return replace(
        copy_link_impairments(usual, network),
        subnets=tuple(subnets),
        hosts=tuple(hosts),
        ungrouped_nodes=tuple(host.node for host in former),
    )


def _build_grouped_spanning_tree(
    network: Tree, groups: Sequence[Routers], core: Routers
) -> list[Router]:
    """Returns the routers on a spanning tree in which each group is connected. Other routers that
    hang below a group come after all its own routers. The root is in no group, unless the `core` is
    a backbone ring."""
    member_of: defaultdict[str, list[int]] = defaultdict(list)
    for number, group in enumerate(groups):
        for router in group:
            member_of[router].append(number)
    grouped = {*member_of}
    root = min(
        ({*network.numbers} - grouped) | core,
        key=lambda name: (name not in network.cores, not network.adjacent(name), name),
    )

    def count_shared_groups(a: str, b: str) -> int:
        return len({*member_of[a]} & {*member_of[b]})

    def rank_link(link: tuple[str, str]) -> tuple[object, ...]:
        return -count_shared_groups(*link), len(grouped & ({*link} - core)), root not in link, link

    # Kruskal's algorithm. Only one router of a branch can come last, so the first pass lets only
    # one lead to further routers outside the branch.
    links = sorted(((link.upper, link.lower) for link in network.links), key=rank_link)
    tree, joined = nx.Graph(), nx.utils.UnionFind()
    exits: dict[int, str] = {}
    for is_strict in True, False:
        for link in (link for link in links if joined[link[0]] != joined[link[1]]):
            leaving = (
                grouped & {*link} if root not in link and not count_shared_groups(*link) else ()
            )
            if is_strict and any(
                exits.setdefault(member_of[end][0], end) != end for end in leaving
            ):
                continue
            joined.union(*link)
            tree.add_edge(*link)

    parents = {child: parent for parent, child in nx.bfs_edges(tree, root)}
    levels = nx.single_source_shortest_path_length(tree, root)
    # For each router, the fewest groups that a link in its subtree stays within.
    kept = {name: count_shared_groups(name, parent) for name, parent in parents.items()}
    for name in reversed(parents):
        if parents[name] in core and parents[name] in grouped:  # the ring goes on after its towns
            kept[name] = count_shared_groups(name, parents[name])
        elif parents[name] != root:
            kept[parents[name]] = min(kept[parents[name]], kept[name])
    routers = [
        replace(router, level=levels[router.name], parent=parents.get(router.name))
        for router in network.routers
    ]
    return sorted(routers, key=lambda router: (router.level, -kept.get(router.name, 0)))
