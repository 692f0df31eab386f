"""Positions routers and their names on a map, for the map plot and for the replays in a report.

Routers stand at their coordinates, in the layers of a fabric or tree, or else so that distances
resemble hops (stress majorization [Gansner, Koren, North 2004]). The same graph gets the same map.
y grows downwards.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import chain

import numpy as np
import numpy.typing as npt
import scipy

from topologies.graph import Graph

WIDTH, HEIGHT, MARGIN = 720.0, 640.0, 44.0
EVENNESS = 0.55
"""0 keeps coordinates to scale, so that one far router squeezes the others into a corner. 1 keeps
only their order."""
STEPS = 80
MOST_NAMES, FEW_NAMES = 64, 12
"""A map of more than `MOST_NAMES` routers names `FEW_NAMES` places, or else two routers."""

Floats = npt.NDArray[np.float64]
Point = tuple[float, float]


@dataclass(frozen=True)
class Map:
    routers: dict[str, Point]
    height: float
    thickest: float
    """The width of the busiest link. It is less where links would cover each other."""


def lay_out(graph: Graph, radii: Mapping[str, float]) -> Map:
    """Positions the routers on a map. `radii` has the space that each router needs around it."""
    ends = np.array(
        [[graph.numbers[each.upper], graph.numbers[each.lower]] for each in graph.links]
    )
    ends = ends.reshape(-1, 2).astype(int)
    joined = np.zeros((len(graph.routers),) * 2)
    joined[ends[:, 0], ends[:, 1]] = joined[ends[:, 1], ends[:, 0]] = 1
    hops = scipy.sparse.csgraph.shortest_path(joined, "D", unweighted=True)
    places = _place_by_coordinates(graph, joined)
    ink = 0.17 if graph.cores or hops.max() <= 2 else 0.35  # few links of a backbone are thick
    if places is None:
        places = _place_in_layers(graph, hops)
    if places is None:
        places = _place_by_hops(hops)
    room = np.array([radii[name] for name in graph.numbers])
    margin = max(MARGIN, room.max() + 22)
    size = np.array([WIDTH, min(HEIGHT, 340 + 10 * len(room))]) - 2 * margin
    places -= (places.min(axis=0) + places.max(axis=0)) / 2
    places *= (size / np.ptp(places, axis=0).clip(1e-9)).min()
    _separate_routers(places, room, size[0] / 2)
    places += WIDTH / 2, margin - places[:, 1].min()
    height = float(places[:, 1].max() + margin)
    length = np.linalg.norm(places[ends[:, 0]] - places[ends[:, 1]], axis=1).sum()
    return Map(
        {name: (float(x), float(y)) for name, (x, y) in zip(graph.numbers, places, strict=True)},
        height,
        float(min(16, 9 + 300 / len(room), ink * WIDTH * height / max(length, 1))),
    )


def _place_by_coordinates(graph: Graph, joined: Floats) -> Floats | None:
    """Returns the routers' positions from their geographic coordinates; None unless more than half
    of the routers have distinct ones. `joined` is the adjacency matrix."""
    places = np.array([router.position or (np.nan, np.nan) for router in graph.routers], float)
    known = ~np.isnan(places[:, 0])
    if 2 * len(np.unique(places[known], axis=0)) <= len(places):
        return None
    east, north = places[known].T
    if np.ptp(east % 360) < 0.6 * np.ptp(east):  # around the Pacific
        east = east % 360
    flat = np.column_stack([east * math.cos(math.radians(north.mean())), -north])
    even = (flat[:, None] > flat).sum(axis=1) / len(flat) * np.ptp(flat, axis=0)
    places[known] = (1 - EVENNESS) * flat + EVENNESS * even
    # Each of the other routers is at the mean of its neighbours.
    rows = (np.diag(joined.sum(axis=1)) - joined)[~known]
    places[~known] = np.linalg.solve(rows[:, ~known], -rows[:, known] @ places[known])
    return places


def _place_in_layers(graph: Graph, hops: Floats) -> Floats | None:
    """Returns the routers' positions in layers, with the core on top or else the hosts below.
    Returns None if a link lies within a layer, or if the graph's shape does not suit layers."""
    start = graph.cores or {subnet.router for subnet in graph.subnets}
    layer = hops[[graph.numbers[name] for name in start]].min(axis=0).astype(int)
    layer = layer if graph.cores else layer.max() - layer
    sizes = np.bincount(layer)
    bushy = sizes.max() > MOST_NAMES and not graph.has_cycles
    if bushy or sizes.max() < len(sizes) or (layer[:, None] == layer)[hops == 1].any():
        return None
    numbers = np.arange(len(layer))
    x = np.zeros(len(layer))
    for depth, size in enumerate(sizes):
        row = numbers[layer == depth]
        above = (hops[row] == 1) & (layer < depth)
        if not graph.has_cycles:  # below their parents, so that no links cross
            row = row[np.argsort(above @ x, kind="stable")]
        x[row] = (np.arange(size) + 0.5) / size * WIDTH
    return np.column_stack([x, layer * HEIGHT / (len(sizes) + 1)])


def _place_by_hops(hops: Floats) -> Floats:
    """Returns positions whose distances approximate the hop counts between the routers."""
    count = len(hops)
    if hops.max() <= 1:
        angles = 2 * np.pi * np.arange(count) / count
        return np.column_stack([-1.7 * np.cos(angles), -np.sin(angles)])
    squares = hops**2 - (hops**2).mean(axis=0)
    squares -= squares.mean(axis=1, keepdims=True)
    values, vectors = np.linalg.eigh(-squares / 2)
    places: Floats = vectors[:, :-3:-1] * np.sqrt(values[:-3:-1].clip(0)) + _make_jitter(count)
    weights = np.divide(1, hops**2, where=hops > 0, out=np.zeros_like(hops))
    inverse = np.linalg.inv(np.diag(weights.sum(axis=1)) - weights + 1 / count)
    for _ in range(STEPS):
        pull = weights * hops / scipy.spatial.distance.cdist(places, places).clip(1e-9)
        places = inverse @ (pull.sum(axis=1, keepdims=True) * places - pull @ places)
    if values[-2] > 0.999 * values[-1]:  # as wide as high, like a ring: the first router is left
        angle = math.atan2(places[0, 1], places[0, 0])
        x, y = math.cos(angle), math.sin(angle)
        places = places @ np.array([[-x, y], [-y, -x]])
    return places


def _make_jitter(count: int) -> Floats:
    """Returns small, reproducible offsets that separate routers at the same position."""
    return np.random.default_rng(0).uniform(-0.01, 0.01, (count, 2))


def _separate_routers(places: Floats, radii: Floats, half_width: float) -> None:
    """Moves the routers in `places` apart until their radii do not overlap."""
    places += _make_jitter(len(places))
    for _ in range(5 * STEPS):
        a, b = scipy.spatial.KDTree(places).query_pairs(2 * radii.max(), output_type="ndarray").T
        apart = places[a] - places[b]
        distance = np.linalg.norm(apart, axis=1).clip(1e-9)
        lacking = (radii[a] + radii[b] - distance).clip(0)
        if lacking.max(initial=0) < 0.1:
            return
        push = apart * (lacking / distance / 2)[:, None]
        np.add.at(places, a, push)
        np.add.at(places, b, -push)
        places[:, 0] = places[:, 0].clip(-half_width, half_width)


def place_labels(
    graph: Graph, drawn: Map, radii: Mapping[str, float], busy: list[tuple[str, str]], size: float
) -> list[tuple[str, Point]]:
    """Returns the routers' titles with their centre points, for a font of this size. `busy` has the
    links, the busiest first, whose routers are labelled first. A title without free space is left
    out."""
    centres = np.array([*drawn.routers.values()])
    halves = np.array([[0.8 * radii[name]] * 2 for name in drawn.routers])
    # The busiest links count several times, and of very many links only the busy ones count.
    wires = np.array([[drawn.routers[end] for end in ends] for ends in busy[:3] * 20 + busy[:999]])
    starts, stops = wires.reshape(-1, 2, 2).swapaxes(0, 1)
    wires = np.linspace(starts, stops, 40).reshape(-1, 2)
    around = np.array([(0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)])
    page = np.array([WIDTH, drawn.height])
    most = len(centres)
    if most > MOST_NAMES:
        most = FEW_NAMES if any(router.position for router in graph.routers) else 2
    placed: list[tuple[str, Point]] = []
    for name in dict.fromkeys(chain(*busy, drawn.routers)):
        title = shorten_title(graph.router(name).title)
        half = np.array([0.32 * len(title) + 0.15, 0.55]) * size
        spots = drawn.routers[name] + around * (half + radii[name] + 1)
        spots[4:] -= around[4:] * 0.15 * radii[name]
        hits = (abs(spots[:, None] - centres) < half + halves).all(axis=2)
        # On a crowded map, the first names matter more than the routers that they cover.
        forced = len(placed) < 2
        free = ~hits[:, len(radii) * forced :].any(axis=1)
        free &= ((spots >= half) & (spots <= page - half)).all(axis=1)
        if free.any():
            covered = (abs(spots[:, None] - wires) < half + 2).all(axis=2).sum(axis=1)
            # A title between two routers could belong to either.
            near = abs(spots[:, None] - centres[: len(radii)]) < half + radii[name] + size
            cost = covered + 100 * (hits.sum(axis=1) + near.all(axis=2).sum(axis=1))
            x, y = spots[free][cost[free].argmin()]
            placed.append((title, (float(x), float(y))))
            centres, halves = np.vstack([centres, (x, y)]), np.vstack([halves, half])
        if len(placed) == most:
            break
    return placed


def shorten_title(title: str) -> str:
    return title if len(title) <= 24 else f"{title[:16]}…{title[-7:]}"
