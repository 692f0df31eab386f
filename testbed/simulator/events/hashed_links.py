"""Links that lose and delay the same datagrams as an emulation in virtual time (`clock =
"skip"`)."""

from collections.abc import Iterator
from typing import cast

from agents.api import NodeId
from topologies.links.link_model import LinkModel
from topologies.links.ticket_draws import HashedLink, generate_tickets


class Tickets:
    """The tickets of one run's datagrams, see `topologies.links.ticket_draws`."""

    def __init__(self, seed: int) -> None:
        self.current = 0
        """Of the datagram that is being sent."""
        self._seed = seed
        self._sequences: dict[tuple[NodeId, int], Iterator[int]] = {}

    def issue(self, sender: NodeId, restarts: int) -> None:
        """Makes the sender's next ticket the current one."""
        key = sender, restarts
        if key not in self._sequences:
            self._sequences[key] = generate_tickets(self._seed, sender, restarts)
        self.current = next(self._sequences[key])

    def link(self, link: HashedLink) -> LinkModel:
        """Returns a stand-in for a plain `LinkModel`, which draws from the current ticket."""
        return cast(LinkModel, _PlainLink(link, self))


class _PlainLink:
    __slots__ = ("_link", "_tickets")
    plain = True

    def __init__(self, link: HashedLink, tickets: Tickets) -> None:
        self._link, self._tickets = link, tickets

    def pass_ns(self) -> int:
        return self._link.pass_ns(self._tickets.current)
