"""Lets settings refer to a router by its label in the user's file.

A router's name differs from its label if the label is not a valid name (`São Paulo`), or has the
form of a generated host or subnet (`h4`, `s2`).
"""

from __future__ import annotations

from topologies.model.errors import GraphError
from topologies.model.tree import Tree


def resolve_router(network: Tree, name: str) -> str:
    """Returns the name of the router that has this name or label, or else `name` unchanged."""
    if name in network.numbers:
        return name
    return network.names_by_title.get(name, name)


def check_unambiguous(network: Tree, setting: str, name: str) -> None:
    """Raises GraphError if `name` is both the label of a router, and the name of a generated host
    or of another router's subnet."""
    router = resolve_router(network, name)
    if router == name:
        return
    if any(host.name == name for host in network.hosts):
        kind = "host"
    elif any(each.name == name and each.router != router for each in network.subnets):
        kind = "subnet"
    else:
        return
    raise GraphError(
        f"{setting}: {name} is both a node of your file and a generated {kind}; write {router} for "
        "your node, or rename it in the file"
    )
