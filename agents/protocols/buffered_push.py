"""Buffered push: push gossip that sends several rumors per packet from a bounded buffer.

In each round, a node selects up to B of its rumors and sends them in one packet to b random peers.
By contrast, `push` sends each rumor separately, to its own targets. With rounds of P seconds, a
node sends at most B b / P rumors per second. It buffers at most M rumors and evicts the rest. A
single multicast spreads exactly as it does with `push`.

The selection and eviction policies are specific to this testbed (`agents.parts.buffer`). Packets
larger than 1,360 bytes are split. Application-defined priorities and backpressure are not modelled.

Implementation: a packet is split in the order in which its rumors were selected
(`agents.parts.bundles`). The datagram header does not identify a multicast. Instead, the delivery
records show which rumors a node received and their hop counts, and notes count the duplicates.
Every source cycles through all priority levels.

Reference: lecture, "Epidemic Multicast"; Eugster et al., ACM TOCS 21(4), 2003, for bounded buffers;
    Rodrigues et al., DSN 2003, for measuring the age of dropped rumors.
Timers: only the round timer.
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
