"""One source's multicasts at one node in RMTP, both as a receiver and as a designated receiver."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from agents.api import Deliver, Lost, MessageId, NodeId, Note, View
from agents.parts.ordering import Fifo
from agents.parts.rmtp_status import Status
from agents.parts.rmtp_tree import list_designated_ancestors, list_served_groups


class Session:
    """One source's multicasts at one node.

    A designated receiver (DR) must be able to repair all of them, so none is forgotten.
    """

    def __init__(self, view: View, source: NodeId) -> None:
        self.source = source
        self.way_up = list_designated_ancestors(view, source)
        self.served = list_served_groups(view, source)
        self.fifo = Fifo()
        self.cache: dict[int, tuple[int, bytes]] = {}
        """By number: the hop of the copies to send, and the payload."""
        self.came: dict[int, float] = {}
        self.highest = 0
        """The highest sequence number that is known to exist."""
        self.news = -inf
        """When this node last heard of a new multicast."""
        self.reporting = False
        """Whether a timer for the next status message is set."""
        self.asked: dict[int, dict[NodeId, None]] = {}
        """By number: the nodes that asked for it since the last retransmission. A dictionary keeps
        their order."""
        self.resent: dict[int, float] = {}
        self.leaves = 0
        """How often this node must still tell the source that it reports to another node."""
        self.children: dict[NodeId, tuple[int, float]] = {}
        """For each node that reports here: the first number that it misses, and when it last
        reported."""

    @property
    def low(self) -> int:
        """The lowest sequence number that this node misses."""
        return self.fifo.next(self.source)

    @property
    def whole(self) -> bool:
        """Whether this node has every multicast that is known to exist."""
        return self.low > self.highest

    def status(self) -> Status:
        return Status(self.low, frozenset(number for number in self.cache if number > self.low))

    def add(self, number: int, hop: int, payload: bytes, now: float) -> list[Deliver | Lost | Note]:
        """Stores a copy of a multicast that has arrived. Returns the deliveries that are now
        possible."""
        if number in self.cache:
            return []
        self.cache[number] = hop, payload
        self.came[number] = self.news = now
        self.highest = max(self.highest, number)
        return self.fifo.add(MessageId(self.source, number))

    def exists(self, number: int, now: float) -> None:
        """Records that the source has sent a multicast with this sequence number."""
        if number > self.highest:
            self.highest = number
            self.news = now

    def lacks(self, status: Status, window: int, before: float) -> list[int]:
        """Returns the sequence numbers that this node has and another node's status lacks, at most
        `window` from the first missing one.

        Above the status's highest number, multicasts that arrived here after the time `before` are
        left out: they may still be on their way to the other node.
        """
        end = min(status.low + window, self.highest + 1)
        return [
            number
            for number in range(status.low, end)
            if number in self.cache
            and number not in status.held
            and (number < status.end or self.came[number] <= before)
        ]

    def report(self, child: NodeId, low: int, now: float) -> None:
        """Records that a child has reported now, and the lowest sequence number that it misses."""
        self.children[child] = low, now

    def ask(self, child: NodeId, numbers: Iterable[int], since: float) -> None:
        """Records a child's request for these sequence numbers. Numbers that were sent again after
        `since` are left out, because they may still be on their way."""
        for number in numbers:
            if self.resent.get(number, -inf) <= since:
                self.asked.setdefault(number, {})[child] = None

    def acknowledged(self, since: float) -> int | None:
        """Returns the lowest number missing at any node that has reported after `since`; None if
        none has."""
        return min((low for low, at in self.children.values() if at > since), default=None)
