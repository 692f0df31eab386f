"""Buffered push: push gossip whose packets carry several rumors, from a bounded buffer.

Model: in each of its rounds a node chooses at most B of its rumors and sends them in one packet to
b random other nodes. (`push` sends each rumor by itself, to targets of its own.) So with a round
of P seconds, each node sends at most B b / P rumors a second. A node keeps at most M rumors and
evicts the rest. A single multicast spreads as with `push`, with the same random numbers.

Decided here: the policies and the eviction (`agents.parts.buffer`). A packet over 1,360 bytes is
split, in the order of choice (`agents.parts.bundles`). A multicast's priority is its number at its
origin modulo `priority_levels`, so every source sends multicasts of all levels in turn. A
datagram's header names no multicast. So the records of deliveries say which rumors a node got,
with their hops, and notes count the rumors that it knew already.

Left out: priorities set by an application, and senders that slow down when their buffer overflows.

Reference: lecture, "Epidemic Multicast"; bounded buffers: Eugster et al. (lpbcast, ACM TOCS 21(4),
2003); the age of lost rumors as a measure: Rodrigues et al. (DSN 2003).
Timers: only the rounds.
Order: the order of arrival.
"""

from __future__ import annotations

from random import Random

from agents.api import Actions, Message, MessageId, NodeId, Protocol, View
from agents.parts import targets
from agents.parts.buffer import Buffer, BufferOptions


class RumourBundle(Message):
    """Copies of several rumors; the body is a bundle."""

    __slots__ = ()
    TYPE = 0x1C
    DRAWN = "uniform"


class BufferedPush(Protocol):
    """Pushes bundles of rumors to targets that are uniform over the other nodes."""

    Options = BufferOptions
    MESSAGES = (RumourBundle,)

    def __init__(self, view: View, options: BufferOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.buffer = Buffer(RumourBundle, options, view.me, view.nodes, rng, self.draw)

    @classmethod
    def check(cls, options: BufferOptions, nodes: int) -> None:
        options.check(nodes)

    def draw(self) -> list[NodeId]:
        """Draws `fan_out` random targets for the packet of one round."""
        options = self.options
        return targets.others(self.rng, self.view, options.fan_out, options.replacement)

    @classmethod
    def stops_by_itself(cls, options: BufferOptions) -> bool:
        return options.retention != "forever"

    def is_gossiping(self) -> bool:
        return bool(self.buffer.held)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.buffer.begin(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        return self.buffer.begin(id, payload, now)

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self.buffer.hear(message, now)

    def on_round(self, k: int, now: float) -> Actions:
        return self.buffer.begin_round(k)
