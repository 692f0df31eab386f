"""Positions the routers and hosts in a drawing of a network, with the core on top and the hosts in
blocks below.

A subnet is a block of dots, one for each host in the order of their numbers. Its router stands
above it, and the routers of each level in one row. The layout depends on the graph alone.
"""

import math
from dataclasses import dataclass, field

from topologies.graph import Graph

WIDTH = 720.0
BLOCKS = 250.0
"""Height that the blocks of hosts may take."""
TREE = 210.0
"""Height that the routers may take."""
STEP = 74.0
"""Distance of two levels of routers, where there is room for it."""
MARGIN = 34.0
SPACING = 30.0
"""Distance of two dots in a small network."""
LEAST = 3.0
"""Dots that stand closer cannot be told apart."""

Point = tuple[float, float]


@dataclass(frozen=True)
class Block:
    """A subnet: the frame around its hosts."""

    name: str
    router: str
    x: float
    y: float
    width: float
    height: float


@dataclass(frozen=True)
class Layout:
    """Places in a drawing that is `WIDTH` wide; `hosts` by their number."""

    height: float
    radius: float
    hosts: list[Point]
    routers: dict[str, Point]
    blocks: list[Block]
    discs: dict[str, float] = field(default_factory=dict)
    """On a map, the radius of each router. Its hosts are inside it, and there are no blocks."""
    labels: list[tuple[str, Point]] = field(default_factory=list)
    """On a map, names of routers with their centres."""
    thickest: float = 14.0
    """The width of the busiest link."""


def lay_out(graph: Graph) -> Layout | None:
    """Positions a graph's routers, subnets and hosts. Returns None if it has too many hosts or
    subnets to be drawn."""
    share = (WIDTH - 2 * MARGIN) / len(graph.subnets)
    gap = min(28.0, share / 5)
    largest = max(len(graph.span(subnet.name)) for subnet in graph.subnets)
    columns = min(largest, math.ceil(math.sqrt(largest * (share - gap) / BLOCKS)))
    spacing = min(SPACING, (share - gap) / columns, BLOCKS / math.ceil(largest / columns))
    if spacing < LEAST:
        return None
    deepest = max(router.level for router in graph.routers)
    step = min(STEP, TREE / max(deepest, 1))
    top = MARGIN + deepest * step + STEP * 0.7
    hosts = [(0.0, 0.0)] * graph.nodes
    blocks = []
    centres: dict[str, list[float]] = {router.name: [] for router in graph.routers}
    for place, subnet in enumerate(graph.subnets):
        centre = MARGIN + (place + 0.5) * share
        centres[subnet.router].append(centre)
        nodes = graph.span(subnet.name)
        wide = min(columns, len(nodes)) * spacing
        tall = math.ceil(len(nodes) / columns) * spacing
        left = centre - wide / 2
        blocks.append(Block(subnet.name, subnet.router, left, top, wide, tall))
        for n, node in enumerate(nodes):
            row, column = divmod(n, columns)
            hosts[node] = (left + (column + 0.5) * spacing, top + (row + 0.5) * spacing)
    routers: dict[str, Point] = {}
    for router in sorted(graph.routers, key=lambda router: -router.level):
        # A router with hosts of its own stands above them, another one above those below it.
        above = centres[router.name] or [routers[c.name][0] for c in graph.children(router.name)]
        x = sum(above) / len(above) if above else WIDTH / 2
        routers[router.name] = (x, MARGIN + router.level * step)
    height = max((block.y + block.height for block in blocks), default=top) + MARGIN
    return Layout(height, 0.38 * spacing, hosts, routers, blocks)
