"""Handles node positions that are given as x and y coordinates on a plane. They have no unit, so
they serve the map and never give a delay."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any

from topologies.formats.attributes import DEGREES, Attributes

_Place = tuple[float, float]
_Edge = tuple[Any, Any, Attributes]

_NUMBER = re.compile(r"(?<![\w.])[-+]?\d+\.?\d*(?:e[-+]?\d\d?)?")
_MOST_STRETCH = 2
"""Lengths fit a drawing if no link is stretched more than twice as much as another."""


def find_plane_positions(
    nodes: Mapping[Any, Attributes], edges: Sequence[_Edge], notes: list[str]
) -> dict[Any, _Place]:
    """Returns the nodes' plane coordinates, scaled into one degree at the equator. Empty if the
    nodes have true degrees.

    TopoHub writes plane coordinates as `lon` and `lat`. If a delay depends on them, they are taken
    for wrong degrees instead.
    """
    plane = _read_positions(nodes, *DEGREES)
    delays_known = all("delay_ms" in edge or "length_km" in edge for _, _, edge in edges)
    if plane and (_could_be_degrees(plane) or not delays_known):
        return {}
    plane = plane or _read_positions(nodes, "pos") or _read_positions(nodes, "x", "y")
    if not _could_be_degrees(plane):
        notes.append("the coordinates are not degrees, so only the map uses them")
        if not _do_lengths_fit_positions(plane, edges):
            notes.append("the edge lengths do not match these coordinates, and may not be in km")
    size = max((abs(value) for place in plane.values() for value in place), default=0) or 1
    return {name: (x / size, y / size) for name, (x, y) in plane.items()}


def _extract_numbers(attributes: Attributes, *keys: str) -> list[float]:
    return [float(each) for key in keys for each in _NUMBER.findall(attributes.get(key, ""))]


def _read_positions(nodes: Mapping[Any, Attributes], *keys: str) -> dict[Any, _Place]:
    numbers = {name: _extract_numbers(node, *keys) for name, node in nodes.items()}
    return {name: (pair[0], pair[1]) for name, pair in numbers.items() if len(pair) == 2}


def _could_be_degrees(plane: Mapping[Any, _Place]) -> bool:
    return all(abs(x) <= 360 and abs(y) <= 90 for x, y in plane.values())


def _do_lengths_fit_positions(plane: Mapping[Any, _Place], edges: Sequence[_Edge]) -> bool:
    stretches = [
        edge["length_km"] / math.dist(plane[a], plane[b])
        for a, b, edge in edges
        if a in plane and b in plane and plane[a] != plane[b] and "length_km" in edge
    ]
    return not stretches or max(stretches) <= _MOST_STRETCH * min(stretches)
