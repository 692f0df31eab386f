"""Push gossip: in each round, a node sends every rumor that it holds to b random peers.

Every node knows all others and chooses its targets uniformly, with replacement by default. This is
Bailey's simple epidemic: with a fan-out of b and n nodes, a sender chooses a given node with
probability b/n per round. Each datagram carries one rumor; use `buffered_push` to send several
together.

Reference: lecture, "Epidemic Multicast"; Bailey, The Mathematical Theory of Infectious Diseases,
    2nd ed., 1975.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from random import Random

from agents.api import Actions, Message, MessageId, NodeId, Protocol, View
from agents.parts import targets
from agents.parts.retention import RumourOptions
from agents.parts.rumor_set import Rumours


class PushRumour(Message):
    """A copy of a rumor."""

    __slots__ = ()
    TYPE = 0x10
    DRAWN = "uniform"  # its receivers are drawn uniformly from all other nodes


class Push(Protocol):
    """Pushes rumors to targets that are drawn uniformly from all other nodes."""

    Options = RumourOptions
    MESSAGES = (PushRumour,)

    def __init__(self, view: View, options: RumourOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.rumours = Rumours(PushRumour, options, view.nodes, rng, self.draw)

    @classmethod
    def check(cls, options: RumourOptions, nodes: int) -> None:
        options.check(nodes)

    def draw(self) -> list[NodeId]:
        """Draws `fan_out` random targets for one rumor in one round."""
        options = self.options
        return targets.others(self.rng, self.view, options.fan_out, options.replacement)

    @classmethod
    def stops_by_itself(cls, options: RumourOptions) -> bool:
        return options.retention != "forever"

    def is_gossiping(self) -> bool:
        # A rumor is hot while the node still passes it on.
        return bool(self.rumours.hot)

    def multicast(self, payload: bytes, now: float) -> Actions:
        # `store_action` is a `Store` action: it saves the count of multicasts, so that no id is
        # reused after a crash.
        id, store_action = self.new_id()
        return [*self.rumours.begin(id, payload), store_action]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        return self.rumours.begin(id, payload)

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self.rumours.hear(message)

    def on_round(self, k: int, now: float) -> Actions:
        return self.rumours.begin_round(k)
