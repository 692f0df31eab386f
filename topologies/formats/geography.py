"""Computes link delays from coordinates, at the speed of light in fibre along the great circle.

London to New York are 5,570 km, or 27.9 ms. Real cables are longer, so this is a lower bound.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

import networkx as nx

KM_PER_MS = 200
EARTH_RADIUS_KM = 6371
_SWEEPS = 200
"""Enough to space a chain of ten routers evenly, to a millionth of its length."""

Point = Sequence[float]
"""A unit vector from the centre of the Earth."""


def compute_delay_ms(km: float) -> float:
    """Returns the delay of `km` of fibre. It is rounded up to a microsecond, so that rounding never
    makes a detour the shorter path."""
    return max(1, math.ceil(km / KM_PER_MS * 1000)) / 1000


def compute_distance_km(a: Point, b: Point) -> float:
    return 2 * EARTH_RADIUS_KM * math.asin(min(1, math.dist(a, b) / 2))


def locate_routers(graph: nx.Graph, known: Mapping[str, tuple[float, float]]) -> dict[str, Point]:
    """Returns each router's position as a unit vector. A router without `known` coordinates is
    placed amid its neighbours."""
    points: dict[str, Point] = {}
    for name, degrees in known.items():
        east, north = map(math.radians, degrees)
        flat = math.cos(north)
        points[name] = flat * math.cos(east), flat * math.sin(east), math.sin(north)
    hops = nx.multi_source_dijkstra_path_length(graph, [*known])
    for name in sorted((name for name in graph if hops[name]), key=hops.get) * _SWEEPS:
        around = [points[other] for other in graph[name] if other in points]
        total = [*map(sum, zip(*around, strict=True))]
        length = math.hypot(*total)
        points[name] = [each / length for each in total] if length else around[0]
    return points
