"""Lets settings refer to a router by its label in the user's file.

A router's name differs from its label if the label is not a valid name (`São Paulo`), or has the
form of a generated host or subnet (`h4`, `s2`).
"""

from __future__ import annotations

from topologies.parts.tree import Tree


def resolve_router(network: Tree, name: str) -> str:
    """Returns the name of the router that has this name or label, or else `name` unchanged."""
    if name in network.numbers:
        return name
    return next((router.name for router in network.routers if name == router.title), name)


def describe_namesake(network: Tree, name: str) -> str:
    """Explains that `name` selects a generated host or subnet, although it is also the label of a
    router. Returns "" if the name is unambiguous."""
    router = resolve_router(network, name)
    if router == name:
        return ""
    places = {
        **{host.name: ("host", network.router_of(host)) for host in network.hosts},
        **{each.name: ("subnet", network.router(each.router)) for each in network.subnets},
    }
    if name not in places:
        return ""
    kind, place = places[name]
    return (
        f"{name} means the generated {kind} {name} at router {place.title}; "
        f"your node {name} is the router {router}"
    )
