"""Counts the datagrams of a simulated run at every router and link.

A datagram is counted once, for its whole way. If a link loses or copies it, the difference is
counted for the rest of the way. Only a reading adds the ways up by link, so the cost of a datagram
does not grow with its path.
"""

from __future__ import annotations

from array import array
from collections.abc import Container
from itertools import pairwise
from typing import TYPE_CHECKING

from testbed.simulator.events.hops import HEADERS_BYTES, Crossing
from topologies.graph import Graph

if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt


class Way:
    """Routers that forward a datagram one after the other. `stops` are their names, after the
    subnet or router that the datagram comes from, and before the one that it goes to."""

    __slots__ = ("exits", "first_link", "places", "returns", "stops")

    def __init__(self, graph: Graph, stops: tuple[str, ...], is_multicast: bool = False) -> None:
        self.stops = stops
        self.places = _list_places(graph, stops)
        self.first_link = 0
        """The place of the link by which it leaves its sender's router; 0 if that is not on it."""
        if len(stops) > 2 and stops[0] not in graph.numbers:
            self.first_link = graph.places.get((stops[1], stops[2]), 0)
        self.exits: tuple[tuple[str, str, str], ...] = ()
        """(router, input, output) wherever it leaves the core."""
        self.returns: tuple[tuple[str, str, str], ...] = ()
        """The same wherever a router sends a unicast datagram straight back into the core."""
        for at in range(1, len(stops) - 1) if graph.cores else ():
            if graph.leaves_core(stops[at], stops[at - 1], stops[at + 1]):
                self.exits += (_name_sides(graph, *stops[at - 1 : at + 2]),)
            elif not is_multicast and graph.returns_to_core(
                stops[at], stops[at - 1], stops[at + 1]
            ):
                self.returns += (_name_sides(graph, *stops[at - 1 : at + 2]),)

    @property
    def core(self) -> tuple[str, str, str] | None:
        """The last (router, input, output) at which the way leaves the core; None if it never
        does."""
        return self.exits[-1] if self.exits else None


def _name_sides(graph: Graph, came_from: str, router: str, goes_to: str) -> tuple[str, str, str]:
    """Returns a router with its input and output on a way, as the kernel's counters name them."""
    links = graph.adjacent(router)
    came, went = (links[end].side(router) if end in links else end for end in (came_from, goes_to))
    return router, came, went


def _list_places(graph: Graph, stops: tuple[str, ...]) -> array[int]:
    """Returns the routers of a way, and the links to which they forward, as numbers of
    `graph.places`."""
    routers = map(graph.numbers.__getitem__, stops[1:-1])
    onward = filter(None, map(graph.places.get, pairwise(stops[1:])))  # place 0 is a router
    return array("i", [*routers, *onward])


class Traffic(dict[tuple[Way, int, int], int]):
    """Datagrams by way, message type and size."""

    def count(self, way: Way, kind: int, size: int, datagrams: int) -> None:
        key = way, kind, size
        self[key] = self.get(key, 0) + datagrams

    def take(self, other: Traffic) -> None:
        """Adds the datagrams of `other` to this count, and empties `other`."""
        for key, datagrams in other.items():
            self[key] = self.get(key, 0) + datagrams
        other.clear()

    def at_core(self) -> dict[tuple[str, str, str], Crossing]:
        """Returns the datagrams that left the core, by (router, input, output). Datagrams that a
        router returned to the core are negative, so the sum is the core's load."""
        found: dict[tuple[str, str, str], Crossing] = {}
        for (way, kind, size), datagrams in self.items():
            for place in way.exits + way.returns:
                if place not in found:
                    found[place] = Crossing(*place[1:], {})
                tally = found[place].tally
                added = -datagrams if place in way.returns else datagrams
                tally[kind, size] = tally.get((kind, size), 0) + added
        return found

    def sum_by_place(
        self, graph: Graph, data: Container[int], *, with_own: bool = False
    ) -> npt.NDArray[np.int64]:
        """Returns the traffic of each router and link, with a row for each of `graph.places`: the
        packets and IP bytes of the message types in `data`, then the packets and IP bytes of other
        types. `with_own` adds the packets and bytes that a link got from its router's own subnets,
        or that a router returned to the core."""
        import numpy as np  # the simulator also runs in browsers, without numpy

        if not self:
            return np.zeros((len(graph.places), 6 if with_own else 4), np.int64)
        ways, kinds, sizes = zip(*self, strict=True)
        places = [way.places for way in ways]
        lengths = np.fromiter(map(len, places), np.intp)
        control = np.array([kind not in data for kind in kinds]).repeat(lengths)
        slots = 2 * np.frombuffer(b"".join(places), np.intc) + control
        packets = np.fromiter(self.values(), float)
        weights = packets, packets * (np.array(sizes) + HEADERS_BYTES)
        sums = [np.bincount(slots, each.repeat(lengths), 2 * len(graph.places)) for each in weights]
        traffic = np.stack(sums, axis=1).reshape(-1, 4)
        if with_own:
            links = np.array([way.first_link for way in ways])
            own = [np.bincount(links, each * (links > 0), len(graph.places)) for each in weights]
            traffic = np.column_stack([traffic, *own])
            for (way, _, size), datagrams in self.items() if graph.detour_routers else ():
                for router, *_ in way.returns:
                    row = traffic[graph.numbers[router]]
                    row[4:] += datagrams, datagrams * (size + HEADERS_BYTES)
        return traffic.astype(np.int64)
