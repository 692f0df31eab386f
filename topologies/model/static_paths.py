"""Paths that replace the shortest ones, such as those of a script's static routes.

Such a path may depend on the sender, and may pass a router twice. It takes each direction of a link
at most once. So a router can choose the next hop by source, destination and incoming interface.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from topologies.model.elements import Host


class StaticPath(NamedTuple):
    """The routers on the way from some nodes of one subnet to some nodes of another."""

    senders: tuple[int, ...]
    receivers: tuple[int, ...]
    routers: tuple[str, ...]


def aggregate_paths(
    paths: Mapping[tuple[int, int], tuple[str, ...]], hosts: Sequence[Host]
) -> tuple[StaticPath, ...]:
    """Merges the pairs (sender, receiver) with the same subnets and routers into static paths."""
    receivers, senders = defaultdict(list), defaultdict(list)
    for (sender, receiver), routers in sorted(paths.items()):
        receivers[sender, hosts[receiver].subnet, routers].append(receiver)
    for (sender, _, routers), nodes in receivers.items():
        senders[hosts[sender].subnet, tuple(nodes), routers].append(sender)
    return tuple(StaticPath(tuple(nodes), *key[1:]) for key, nodes in senders.items())


def refine_groups(
    groups: list[Sequence[int]], sets: Iterable[tuple[int, ...]]
) -> list[Sequence[int]]:
    """Splits groups of nodes until each group is inside or outside of each set."""
    member_of = defaultdict(list)
    for number, nodes in enumerate(set(sets)):
        for node in nodes:
            member_of[node].append(number)
    if not member_of:
        return groups
    parts = defaultdict(list)
    for number, group in enumerate(groups):
        for node in group:
            parts[number, *member_of[node]].append(node)
    return [*parts.values()]


def index_nodes_by_group(groups: Sequence[Sequence[int]]) -> list[int]:
    """Returns the index of each node's group."""
    numbers = [0] * sum(map(len, groups))
    for number, group in enumerate(groups):
        for node in group:
            numbers[node] = number
    return numbers
