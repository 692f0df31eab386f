"""Decides which wireless nodes are in radio range of each other.

All nodes share the air, which is modelled as one subnet. A broadcast crosses the subnet once, and
only the neighbours of its sender receive it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import ceil, hypot, pi, sqrt
from random import Random

from topologies.model.errors import GraphError

Near = tuple[frozenset[int], ...]
"""For each node, the nodes that hear it."""
Field = Callable[[int], Near]
"""Returns the neighbours of each node, given the number of nodes."""

TRIES = 100
"""How often random places are drawn, until all nodes are connected."""


def in_grid(nodes: int) -> Near:
    """Returns each node's neighbours in a square grid that is filled row by row. A node hears its
    four neighbours, or fewer at the edges."""
    row = ceil(sqrt(nodes))
    neighbours: list[set[int]] = [set() for _ in range(nodes)]
    for node in range(nodes):
        for other in (node + 1, node + row):
            if other < nodes and (other == node + row or other % row):
                neighbours[node].add(other)
                neighbours[other].add(node)
    return tuple(map(frozenset, neighbours))


def scattered(nodes: int, neighbours: int) -> Near:
    """Returns each node's neighbours after placing the nodes at random in a square. The same number
    of nodes always gives the same places.

    The radius is such that a node away from the edges hears `neighbours` others on average. Raises
    `GraphError` if some nodes are out of reach in each of `TRIES` drawings.
    """
    radius = sqrt(neighbours / (pi * max(1, nodes - 1)))
    for attempt in range(TRIES):
        rng = Random(nodes * TRIES + attempt)
        places = sorted((rng.random(), rng.random()) for _ in range(nodes))
        near = _find_neighbours(places, radius)
        if _is_connected(near):
            return near
    raise GraphError(
        f"neighbours = {neighbours}: the {nodes} randomly placed nodes are not connected; "
        "increase neighbours"
    )


def _find_neighbours(places: Sequence[tuple[float, float]], radius: float) -> Near:
    """Finds the nodes within the radius of each node. `places` are sorted, so the search stops at
    the first place that is too far away in x."""
    neighbours: list[set[int]] = [set() for _ in places]
    for node, (x, y) in enumerate(places):
        for other in range(node + 1, len(places)):
            across, along = places[other]
            if across - x > radius:
                break
            if hypot(across - x, along - y) <= radius:
                neighbours[node].add(other)
                neighbours[other].add(node)
    return tuple(map(frozenset, neighbours))


def _is_connected(near: Near) -> bool:
    reached, edge = {0}, {0}
    while edge:
        edge = {other for node in edge for other in near[node]} - reached
        reached |= edge
    return len(reached) == len(near)
