"""HyParView: nodes flood multicasts over a sparse, self-repairing overlay.

Each node has a few neighbours and a list of backup nodes (`agents.parts.hyparview_views`). It
forwards each new multicast to all neighbours except the sender, so every node receives it if the
overlay is connected and no datagram is lost. The original runs over TCP, whereas this model does
not retransmit. The overlay starts as a random graph, and a restarted node rejoins it.

Reference: Leitao, Pereira & Rodrigues, HyParView, DSN 2007.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from random import Random

from agents.api import Actions, Deliver, Message, MessageId, NodeId, Send, View
from agents.parts.hyparview_views import Overlay, OverlayOptions
from agents.wire import MAX_BODY


class HyparviewLinks(Message):
    """Maintains the overlay: asks for links, ends them, and shows that a neighbour is alive."""

    __slots__ = ()
    TYPE = 0x68
    DATA = False


class HyparviewData(Message):
    """A multicast; the body is the payload."""

    __slots__ = ()
    TYPE = 0x69


class Hyparview(Overlay):
    """Floods multicasts over the active views."""

    Options = OverlayOptions
    MESSAGES = (HyparviewLinks, HyparviewData)
    LINKS = HyparviewLinks
    FORGETS = True
    KEPT_ROUNDS = 0

    def __init__(self, view: View, options: OverlayOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.heard: set[MessageId] = set()

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        return self._deliver_and_flood(HyparviewData(*id, 0, self.round, payload), self.view.me)

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, HyparviewLinks):
            return self.on_link(message.body, sender)
        if message.id in self.heard or message.origin == self.view.me:
            return ()
        copy = HyparviewData(*message.id, message.next_hop, self.round, message.body)
        return self._deliver_and_flood(copy, sender)

    def _deliver_and_flood(self, copy: HyparviewData, sender: NodeId) -> Actions:
        self.heard.add(copy.id)
        sends = (Send(node, copy) for node in self.active if node != sender)
        return [Deliver(copy.id), *sends]
