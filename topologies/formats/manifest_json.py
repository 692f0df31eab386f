"""Converts a Graph to and from JSON, for the manifest of a run whose topology came from a file.

Fields with their default are left out. A program that reads the manifest needs neither the file nor
Mininet.
"""

from __future__ import annotations

import json
from dataclasses import MISSING, fields
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network
from typing import Any

from topologies.graph import Graph
from topologies.links.impairments import Impairment
from topologies.model.elements import Host, Link, Router, Subnet
from topologies.model.static_paths import StaticPath

_PARTS = {"routers": Router, "subnets": Subnet, "hosts": Host, "links": Link}
_ADDRESSES = ("address", "gateway", "upper_address", "lower_address")
_IMPAIRMENTS = ("receive", "send", "down", "up", "link")


def to_text(graph: Graph) -> str:
    """Returns the JSON text of a Graph."""
    document: dict[str, Any] = {"name": graph.name, "lan": graph.lan}
    if graph.core_routers is not None or graph.has_cycles:
        core = sorted(graph.cores) if graph.core_routers is None else graph.core_routers
        document |= {"core_routers": core, "routing": graph.routing}
    if graph.core_is_chosen:
        document["core_is_chosen"] = True
    if graph.group_ranges is not None:
        document["group_ranges"] = graph.group_ranges
    if graph.static_paths:
        document["static_paths"] = graph.static_paths
    document |= {kind: [_serialize_part(part) for part in getattr(graph, kind)] for kind in _PARTS}
    return json.dumps(document | {"near": [sorted(nodes) for nodes in graph.near]})


def _serialize_part(part: Any) -> dict[str, Any]:
    values = {each.name: (getattr(part, each.name), each.default) for each in fields(part)}
    return {
        name: _serialize_part(value)
        if isinstance(value, Impairment)
        else str(value)
        if isinstance(value, IPv4Address | IPv4Network)
        else value
        for name, (value, default) in values.items()
        if default is MISSING or value != default
    }


@lru_cache(maxsize=64)
def from_text(text: str) -> Graph:
    """Returns the Graph of a JSON text. Equal texts share one object. Raises GraphError for wrong
    parts."""
    document = json.loads(text)
    parts: dict[str, Any] = {
        kind: tuple(_deserialize_part(cls, each) for each in document[kind])
        for kind, cls in _PARTS.items()
    }
    near = tuple(map(frozenset, document["near"]))
    if "core_routers" in document:
        parts |= {"core_routers": tuple(document["core_routers"]), "routing": document["routing"]}
    if document.get("core_is_chosen"):
        roots = (router.name for router in parts["routers"] if router.parent is None)
        parts["chosen_core"] = frozenset(parts.get("core_routers", roots))
    if "group_ranges" in document:
        parts["group_ranges"] = tuple(map(tuple, document["group_ranges"]))
    paths = tuple(StaticPath._make(map(tuple, path)) for path in document.get("static_paths", ()))
    return Graph(document["name"], **parts, lan=document["lan"], near=near, static_paths=paths)


def _deserialize_part(cls: type, values: dict[str, Any]) -> Any:
    for name, value in values.items():
        if name == "prefix":
            values[name] = IPv4Network(value)
        elif name == "position":
            values[name] = tuple(value)
        elif name in _ADDRESSES:
            values[name] = IPv4Address(value)
        elif name in _IMPAIRMENTS:
            values[name] = Impairment(**value)
    return cls(**values)
