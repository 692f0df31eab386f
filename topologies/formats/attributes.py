"""Reads the names, locations and host counts of the nodes in a network file.

Values may be numbers or texts. Units are those of Shadow's network graphs: "10 ms", "76200 Kibit".
"""

from __future__ import annotations

import math
import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from topologies.formats.units import MBIT
from topologies.graph import GraphError, Impairment, Router, Site

Attributes = Mapping[str, Any]
"""Those of a node have names in lower case."""

_AMOUNT = re.compile(r"([-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?)\s*(\D*)")

DEGREES = ("longitude", "lon", "latitude", "lat")
OF_RATES = re.compile(r"rate_mbit|(host_bandwidth_|bandwidth_?)(up|down)")
"""The attributes of nodes that set the rates of their hosts."""

_RESERVED = re.compile(r"[hs]\d+|up")
"""Hosts, subnets and the link to a router's parent have these names."""
_BLANKS = re.compile(r"[\s\x00-\x1f\x7f-\x9f]+")
"""With the control characters, which a terminal would obey."""
_NAME_LENGTH = 40
_LISTED = 3


def join_few(names: Iterable[str]) -> str:
    """Returns the first names of a list, such as "A, B, C and 5 more"."""
    every = [*names]
    more = f" and {len(every) - _LISTED} more" if every[_LISTED:] else ""
    return ", ".join(every[:_LISTED]) + more


@contextmanager
def prefix_errors(place: str) -> Iterator[None]:
    """Prefixes `place` to the message of a GraphError that the block raises."""
    try:
        yield
    except GraphError as error:
        raise GraphError(f"{place}: {error}") from None


def parse_amount(
    name: str, value: Any, units: Mapping[str, float], remedy: str, low: float = 0
) -> float:
    """Parses a value such as "10 ms", and returns its number times the unit's factor in `units`.
    Raises GraphError with `name` and `remedy` if it is malformed or below `low`."""
    match = _AMOUNT.fullmatch(str(value).strip().casefold())
    of_bytes = "Bps" in str(value)  # in lower case it would be bits
    if of_bytes or not (match and match[2] in units and low <= float(match[1]) < math.inf):
        raise GraphError(f"{name} = {value!r}: {remedy}")
    return float(match[1]) * units[match[2]]


def parse_number(name: str, value: Any) -> float:
    return parse_amount(name, value, {"": 1}, "use a non-negative number")


def normalize_id(name: object) -> str:
    """Returns a node's ID as text. pandas writes 2 as 2.0 if its column has an empty cell."""
    return re.sub(r"^(-?\d+)\.0+$", r"\1", str(name).strip())


def parse_coordinates(node: Attributes) -> tuple[float, float] | None:
    """Returns a node's (longitude, latitude) in degrees; None if it lacks either."""
    east, north = node.get("longitude", node.get("lon")), node.get("latitude", node.get("lat"))
    if east is None or north is None:
        return None
    return _parse_degrees("longitude", east, 360), _parse_degrees("latitude", north, 90)


def _parse_degrees(name: str, value: Any, most: int) -> float:
    remedy = (
        f"use degrees from -{most} to {most}, or name the attributes x and y if they are planar "
        "coordinates"
    )
    if (degrees := parse_amount(name, value, {"": 1, "°": 1}, remedy, -most)) > most:
        raise GraphError(f"{name} = {value!r}: {remedy}")
    return degrees


def make_routers(nodes: Mapping[Any, Attributes], notes: list[str]) -> dict[Any, Router]:
    """Returns a router for each node. Its name can be typed in a shell: São Paulo is Sao_Paulo."""
    labels = {
        key: _BLANKS.sub(" ", normalize_id(node.get("label", node.get("name", key)))).strip()
        for key, node in nodes.items()
    }
    stems = {key: _make_router_name(labels[key]) or f"r{at}" for at, key in enumerate(nodes)}
    taken, names, renamed = {*stems.values()}, {}, []
    seen: Counter[str] = Counter()
    for key, stem in stems.items():
        name, label = stem, "" if labels[key].isdecimal() else labels[key]
        seen[stem] += 1
        if seen[stem] > 1:
            while (name := f"{stem}_{seen[stem]}") in taken:
                seen[stem] += 1
            taken.add(name)
            renamed.append(name)
            label = label and f"{label} {seen[stem]}"
        with prefix_errors(f"node {label or name}"):
            place = parse_coordinates(nodes[key])
        names[key] = Router(name, label="" if label == name else label, position=place)
    if like_hosts := [label for label in labels.values() if re.fullmatch(r"h\d+", label)]:
        notes.append(
            f"every node becomes a router with its own hosts, including {join_few(like_hosts)}"
        )
    if renamed:
        notes.append(f"repeated labels are numbered: {join_few(renamed)}")
    return names


def _make_router_name(label: str) -> str:
    plain = unicodedata.normalize("NFKD", label).encode("ascii", "ignore").decode()
    name = "_".join(re.findall(r"[A-Za-z0-9]+", plain))[:_NAME_LENGTH]
    return f"r{name}" if name[:1].isdigit() else f"r_{name}" if _RESERVED.fullmatch(name) else name


def make_sites(nodes: Mapping[str, Attributes]) -> tuple[list[Site], int | None]:
    """Returns a site for each router, and the sum of the attribute `hosts`, or None if no node has
    it."""
    counted = any("hosts" in node for node in nodes.values())
    key, default = ("hosts", 0) if counted else ("weight", 1)
    placed = []
    for name, node in nodes.items():
        with prefix_errors(f"node {name}"):
            site = Site(name, parse_number(key, node.get(key, default)))
            placed.append(
                replace(
                    site, receive=_parse_host_rate(node, "down"), send=_parse_host_rate(node, "up")
                )
            )
    return placed, round(sum(site.weight for site in placed)) if counted else None


def _parse_host_rate(node: Attributes, direction: str) -> Impairment | None:
    remedy = 'give a rate with its unit, such as "50 Mbit"'
    for key in (f"host_bandwidth_{direction}", f"bandwidth_{direction}"):
        if key in node:
            return Impairment(rate_mbit=parse_amount(key, node[key], MBIT, remedy))
    if (key := f"bandwidth{direction}") in node:  # Shadow 1 counts KiB a second
        return Impairment(rate_mbit=parse_number(key, node[key]) * 8 * MBIT["kibit"])
    if "rate_mbit" in node:
        return Impairment(
            rate_mbit=parse_amount("rate_mbit", node["rate_mbit"], MBIT | {"": 1}, remedy)
        )
    return None
