"""Distinguishes a router from a host that merely has IP forwarding enabled."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping


def find_forwarding_hosts(kinds: Mapping[str, str], links: Iterable[tuple[str, str]]) -> set[str]:
    """Returns the nodes that are marked as routers but connect no two networks. Such a node is on a
    LAN, and its other links lead only to hosts of that LAN."""
    neighbours = defaultdict(list)
    for one, other in links:
        neighbours[one].append(other)
        neighbours[other].append(one)

    def find_segment(first: str) -> set[str]:
        """Returns the nodes that a frame for `first` can reach without a router."""
        reached, waiting = {first}, [first]
        while waiting:
            if kinds[node := waiting.pop()] == "switch":
                waiting += {*neighbours[node]} - reached
                reached.update(neighbours[node])
        return reached

    def joins_nothing(node: str) -> bool:
        segments = [find_segment(each) - {node} for each in neighbours[node]]
        if len(segments) < 2:
            return False
        *others, lan = sorted(segments, key=len)
        peers = {each for other in others for each in other if kinds[each] != "switch"}
        hosts = {each for each in lan if kinds[each] == "host"}
        # With two links to one LAN, a node may route between the prefixes of that LAN.
        return lan not in others and bool(peers) and peers <= hosts

    return {node for node, kind in kinds.items() if kind == "router" and joins_nothing(node)}
