"""The player's drawing of a network as a map: each router is a disc that holds its hosts."""

from __future__ import annotations

import math
from cmath import rect
from collections.abc import Sequence

from testbed.reports import _map_layout
from testbed.reports.html.epidemic_model import Link
from testbed.reports.html.network_layout import Layout
from topologies.graph import Graph

GOLDEN_ANGLE = math.pi * (3 - math.sqrt(5))
FONT = 13
"""As in `page.css`."""


def lay_out(graph: Graph, links: Sequence[Link]) -> Layout:
    """Lays out a network as a map. If there is no room for all names, the routers at the busiest
    links get theirs."""
    members = {
        name: [node for subnet in graph.subnets_of(name) for node in graph.span(subnet.name)]
        for name in graph.numbers
    }
    # All discs together take about a tenth of the drawing.
    radius = min(7.0, 62 / math.sqrt(graph.nodes + len(members)))
    spots = {name: _arrange_dots(len(nodes)) for name, nodes in members.items()}
    discs = {name: radius * (max(map(abs, own)) + 1.4 if own else 1) for name, own in spots.items()}
    room = 1.5 if any(router.position for router in graph.routers) else 1.05
    drawn = _map_layout.lay_out(graph, {name: room * disc for name, disc in discs.items()})
    hosts = [(0.0, 0.0)] * graph.nodes
    for name, (x, y) in drawn.routers.items():
        for node, spot in zip(members[name], spots[name], strict=True):
            hosts[node] = x + radius * spot.real, y + radius * spot.imag
    busy = sorted(links, key=lambda link: -link.packets)
    order = [(link.upper, link.lower) for link in busy]
    return Layout(
        *(drawn.height, radius, hosts, drawn.routers, []),
        discs=discs,
        labels=_map_layout.place_labels(graph, drawn, discs, order, FONT),
        thickest=drawn.thickest,
    )


def _arrange_dots(count: int) -> list[complex]:
    """Returns the centres of `count` dots of radius 1, packed on a circle or like the seeds of a
    sunflower."""
    if count <= 1:
        return [0j] * count
    if count <= 6:
        return [rect(1.1 / math.sin(math.pi / count), math.tau * n / count) for n in range(count)]
    if count <= 9:
        return [
            0j,
            *(rect(0.37 * (count - 1), math.tau * n / (count - 1)) for n in range(1, count)),
        ]
    return [rect(1.35 * math.sqrt(n + 0.5), GOLDEN_ANGLE * n) for n in range(count)]
