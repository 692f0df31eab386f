"""FIFO delivery: the multicasts of one origin are delivered in the order of their numbers.

A multicast that arrives early waits for the earlier ones. A multicast that will never arrive is
skipped and reported as `Lost`. A node that starts again has forgotten everything. So it also
reports as lost the multicasts that it delivered before the restart and can no longer get. If nobody
repairs losses, a gap may stay for ever. For that case there is `Unordered`, where no multicast
waits.
"""

from __future__ import annotations

from agents.api import Deliver, Lost, MessageId, NodeId, Note

WINDOW = 1 << 16
"""Most multicasts of one origin that may wait. A number beyond that is an error."""
LOSSES = 4096
"""Most multicasts that are reported as `Lost` at once. The older ones of a longer gap share one
note. Otherwise a datagram that names a number near 2^32 would stop a node."""
FIRST = 1
"""The number of an origin's first multicast. Number 0 is the multicast that all nodes hold in a run
with `sources = "all"`."""


class Fifo:
    """The multicasts that one node has delivered or given up, by origin."""

    def __init__(self) -> None:
        self._next: dict[NodeId, int] = {}
        self._early: dict[NodeId, set[int]] = {}

    def next(self, origin: NodeId) -> int:
        """Returns the sequence number of an origin's next multicast to deliver. All below it are
        delivered or lost."""
        return self._next.get(origin, FIRST)

    def has(self, id: MessageId) -> bool:
        """Returns whether a multicast is delivered, given up, or waits for its turn."""
        return id.sequence < self.next(id.origin) or id.sequence in self._early.get(id.origin, ())

    def reaches(self, id: MessageId) -> bool:
        """Returns whether a multicast's sequence number is close enough to the next one to deliver
        that it may be buffered."""
        return id.sequence - self.next(id.origin) < WINDOW

    def resume(self, id: MessageId) -> None:
        """Skips this node's own multicasts from before a restart, so that `id` is delivered
        next."""
        self._next[id.origin] = max(id.sequence, self.next(id.origin))

    def add(self, id: MessageId) -> list[Deliver | Lost | Note]:
        """Adds an arrived multicast, and returns the deliveries that are now possible. Check with
        `reaches` first that it is not too far ahead."""
        if self.has(id):
            return []
        self._early.setdefault(id.origin, set()).add(id.sequence)
        return self._deliver_in_order(id.origin)

    def give_up_below(self, origin: NodeId, low: int) -> list[Deliver | Lost | Note]:
        """Stops waiting for an origin's multicasts below `low`. Returns a `Lost` for missing ones
        and a `Deliver` for buffered multicasts."""
        at = self.next(origin)
        if low <= at:
            return []
        early = self._early.setdefault(origin, set())
        told = max(at, low - LOSSES)
        passed = sorted(sequence for sequence in early if sequence < told)
        done: list[Deliver | Lost | Note] = [Deliver(MessageId(origin, each)) for each in passed]
        if told - at > len(passed):
            done.append(Note("gap", told - at - len(passed)))
        for sequence in range(told, low):
            id = MessageId(origin, sequence)
            done.append(Deliver(id) if sequence in early else Lost(id))
        self._early[origin] = {sequence for sequence in early if sequence >= low}
        self._next[origin] = low
        return done + self._deliver_in_order(origin)

    def _deliver_in_order(self, origin: NodeId) -> list[Deliver | Lost | Note]:
        early = self._early.get(origin)
        if not early:
            return []
        done: list[Deliver | Lost | Note] = []
        at = self.next(origin)
        while at in early:
            early.remove(at)
            done.append(Deliver(MessageId(origin, at)))
            at += 1
        self._next[origin] = at
        return done


class Unordered(Fifo):
    """Delivery in the order of arrival: no multicast waits, and none is given up."""

    def __init__(self) -> None:
        super().__init__()
        self._seen: set[MessageId] = set()

    def has(self, id: MessageId) -> bool:
        return id in self._seen

    def reaches(self, id: MessageId) -> bool:
        return True

    def add(self, id: MessageId) -> list[Deliver | Lost | Note]:
        if id in self._seen:
            return []
        self._seen.add(id)
        return [Deliver(id)]

    def give_up_below(self, origin: NodeId, low: int) -> list[Deliver | Lost | Note]:
        return []
