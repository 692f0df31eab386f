"""Computes the delay of a datagram from one host to another, for runs in virtual time.

Random delays are derived from the datagram's *ticket*, a random number that it carries; see
`topologies.links.ticket_draws`.
"""

import pickle
from collections.abc import Iterable
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from topologies.links import impairment_effects
from topologies.links.ticket_draws import HashedLink
lazy from topologies.graph import Graph, Impairment

_FILE = "graph.pickle"


class _Delay(NamedTuple):
    """The delay of consecutive links: the sum of the constant delays, and the links whose delay is
    random."""

    fixed_ns: int
    varying: tuple[HashedLink, ...]


def _join_links(ports: Iterable[tuple[str, Impairment]]) -> _Delay:
    """Returns the total delay of consecutive links, each given by its name and impairment. A
    `HashedLink` derives its random delay from a hash of its name and the datagram's ticket."""
    links = [HashedLink(name, each) for name, each in ports if not each.perfect]
    fixed_ns = sum(link.fixed_ns or 0 for link in links)
    return _Delay(fixed_ns, tuple(link for link in links if link.fixed_ns is None))


class PathDelays:
    """The delays of one graph. Routes are looked up when they are first used."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        # In a link's name, ">" means "away from": "h1>" leaves h1, and "r1>r2" goes from r1 to r2.
        self._uplinks = [_join_links([(f"{host.name}>", host.send)]) for host in graph.hosts]
        self._downlinks = [_join_links([(host.name, host.receive)]) for host in graph.hosts]
        self._subnets = [host.subnet for host in graph.hosts]
        self._routes: dict[tuple[int, int, str], _Delay] = {}

    def delay_ns(self, sender: int, receiver: int, ticket: int) -> int:
        if sender == receiver:
            return 0
        parts = [self._uplinks[sender], self._downlinks[receiver]]
        if self._subnets[sender] != self._subnets[receiver]:
            parts.append(self._find_route_delay(sender, receiver))
        total_ns = 0
        for fixed_ns, varying in parts:
            total_ns += fixed_ns
            for link in varying:
                total_ns += link.delay_ns(ticket)
        return total_ns

    def _find_route_delay(self, sender: int, receiver: int) -> _Delay:
        graph = self._graph
        # The hosts of a sender group have the same routes to all others, and the hosts of a
        # receiver group have the same routes from all others.
        key = graph.sender_group[sender], graph.receiver_group[receiver], self._subnets[receiver]
        if key not in self._routes:
            hops = pairwise(graph.path(sender, receiver))
            self._routes[key] = _join_links(
                (f"{a}>{b}", graph.link(a, b).leaving(a)) for a, b in hops
            )
        return self._routes[key]


def save(graph: Graph, folder: Path) -> None:
    """Saves the graph in `folder`, for the agents' process to load. Does nothing if no link has a
    delay."""
    if impairment_effects.any_has_effect(graph.impairments(), "delays"):
        if not graph.follows_tree:
            graph.next_hops()  # caches the routes, because the agents' process lacks networkx
        (folder / _FILE).write_bytes(pickle.dumps(graph))


def load(folder: Path) -> PathDelays | None:
    """Returns the path delays of the graph saved in `folder`; None if no link has a delay."""
    path = folder / _FILE
    return PathDelays(pickle.loads(path.read_bytes())) if path.exists() else None
