"""The directions of a network's links, and their names in the setting `links`.

| Name | Directions |
|---|---|
| `h3` | both directions of a host's link |
| `r1-r3`, or `r3` in a tree | both directions of a link between routers |
| `s2` | both directions of the links of a subnet's hosts |
| `r3>r1`, `r3>h3`, `s2>r3` | only from the first node to the second |

A router takes precedence over a subnet of the same name.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import product
from typing import Any

from agents.options import suggest_names
from topologies.links.impairments import Impairment
from topologies.model.errors import GraphError
from topologies.model.labels import check_unambiguous, resolve_router
from topologies.model.tree import Tree

Direction = tuple[str, str]
"""The names of the sending node and the receiving node."""


def map_impairments(network: Tree) -> dict[Direction, Impairment]:
    """Returns the impairment of each direction of each link, including the hosts' links."""
    impairments = {}
    for link in network.links:
        impairments[link.upper, link.lower] = link.down
        impairments[link.lower, link.upper] = link.up
    for host in network.hosts:
        router = network.router_of(host).name
        impairments[router, host.name] = host.receive
        impairments[host.name, router] = host.send
    return impairments


class LinkNames:
    """Converts between names and directions in one network."""

    def __init__(self, network: Tree) -> None:
        self._network = network
        self._uplinks = {} if network.has_cycles else {link.lower: link for link in network.links}
        self._outgoing: dict[str, list[Direction]] = {}
        """The directions from each host, and from the hosts of each subnet, to their router."""
        for host in network.hosts:
            direction = host.name, network.router_of(host).name
            self._outgoing[host.name] = [direction]
            if host.subnet not in network.numbers:
                self._outgoing.setdefault(host.subnet, []).append(direction)
        self._hosts = {host.name for host in network.hosts}

    def find_directions(self, name: str) -> list[Direction]:
        """Returns the directions that a name stands for. Raises GraphError."""
        if name in self._hosts:
            return _add_reverse(self._find_outgoing(name))
        network = self._network
        link = self._uplinks.get(resolve_router(network, name))
        # A failed search reads all links, so it is left out for a name that cannot be a link's.
        if not link and ("-" in name or "\N{EN DASH}" in name):
            with suppress(GraphError):
                link = network.link_named(name)
        if link:
            return _add_reverse([(link.upper, link.lower)])
        if ">" in name:
            return self._find_one_way(name)
        if name in self._outgoing:
            return _add_reverse(self._find_outgoing(name))
        links = self._uplinks or [link.name for link in network.links]
        where = "above " if self._uplinks else ""
        known = suggest_names(name, [*links, *self._outgoing])
        raise GraphError(f"links: no link {where}{name!r}; {known}")

    def _find_outgoing(self, name: str) -> list[Direction]:
        check_unambiguous(self._network, "links", name)
        return self._outgoing[name]

    def _find_one_way(self, name: str) -> list[Direction]:
        first, _, second = name.partition(">")
        sender, receiver = (resolve_router(self._network, end) for end in (first, second))
        if sender in self._network.numbers and receiver in self._network.adjacent(sender):
            return [(sender, receiver)]
        if first in self._outgoing and self._outgoing[first][0][1] == receiver:
            return self._find_outgoing(first)
        if second in self._outgoing and self._outgoing[second][0][1] == sender:
            return _reverse(self._find_outgoing(second))
        known = suggest_names(name, [each for each, _ in self.list_names() if ">" in each])
        raise GraphError(f"links: {name!r} is no direction between adjacent nodes; {known}")

    def has_name(self, name: str) -> bool:
        try:
            self.find_directions(name)
        except GraphError:
            return False
        return True

    def name_values(
        self, values: Mapping[Direction, Mapping[str, Any]]
    ) -> dict[str, dict[str, Any]]:
        """Returns the same values by name instead of by direction, with few names."""
        remaining = {direction: {**fields} for direction, fields in values.items()}
        by_name = {}
        for name, members in self.list_names() if values else ():
            shared = {**remaining.get(members[0], {})}
            for member in members[1:]:
                own = remaining.get(member, {}).items()
                shared = {key: value for key, value in shared.items() if (key, value) in own}
            if shared:
                by_name[name] = shared
            for member, key in product(members, shared):
                del remaining[member][key]
        return by_name

    def list_names(self) -> Iterator[tuple[str, list[Direction]]]:
        """Yields each name with its directions, before the names for a part of these."""
        for link in self._network.links:
            both = _add_reverse([(link.upper, link.lower)])
            yield link.name, both
            for direction in both:
                yield ">".join(direction), [direction]
        taken = self._hosts | self._network.names_by_title.keys()
        subnets = [name for name in self._outgoing if name not in taken]
        for name in *subnets, *(host.name for host in self._network.hosts):
            outgoing = self._outgoing[name]
            router = outgoing[0][1]
            if len(outgoing) > 1 or name in self._hosts:
                yield name, _add_reverse(outgoing)
                yield f"{router}>{name}", _reverse(outgoing)
                yield f"{name}>{router}", outgoing


def _reverse(directions: list[Direction]) -> list[Direction]:
    return [(receiver, sender) for sender, receiver in directions]


def _add_reverse(directions: list[Direction]) -> list[Direction]:
    return directions + _reverse(directions)
