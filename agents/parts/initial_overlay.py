"""The overlay in which a group starts: random cycles through all nodes, the same at every node.

Protocols with partial views are made for groups that have run for a long time. With this overlay, a
run need not begin with a thousand nodes that join at once. Two cycles give each node four
neighbours. The result is a connected random regular graph with a diameter of O(log N).
"""

from __future__ import annotations

from functools import lru_cache
from random import Random

from agents.api import NodeId


@lru_cache(maxsize=4)  # the nodes of a simulation share it
def neighbours(nodes: int, cycles: int) -> tuple[frozenset[NodeId], ...]:
    """The neighbours of every node: two for each cycle, fewer where cycles meet."""
    rng = Random(nodes)
    found: list[set[NodeId]] = [set() for _ in range(nodes)]
    for _ in range(cycles):
        order = rng.sample(range(nodes), nodes)
        for one, other in zip(order, (*order[1:], order[0]), strict=True):
            found[one].add(other)
            found[other].add(one)
    return tuple(frozenset(each - {node}) for node, each in enumerate(found))
