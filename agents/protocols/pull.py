"""Pull gossip: in each round, a node asks k random peers for the multicasts that it is missing.

A request carries a digest. The peer replies with one datagram per multicast that is missing from
the digest, and stays silent if there is none. The fraction of nodes without a multicast follows the
recurrence p_{i+1} = p_i^(k+1). For k = 1, this is the pull anti-entropy of Demers et al.

Nodes cannot know whether there is a new multicast, so they never stop asking: an idle group of N
nodes sends N*k requests per round. A pull crosses the network twice, so at a loss rate of eps in
each direction it succeeds with probability (1-eps)^2. Nodes keep every multicast forever.

Reference: lecture, "Push vs. Pull"; Demers et al., PODC 1987, 1.3.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from agents.api import Actions, Deliver, Message, MessageId, NodeId, Note, Protocol, Send, View
from agents.options import option
from agents.parts import targets
from agents.parts.message_store import UNNAMED, Store
from agents.parts.retention import check_fan_out
from agents.wire import MAX_BODY


@dataclass(frozen=True)
class PullOptions:
    """The options of pull."""

    fan_out: int = option(1, unit="targets", low=1, help="peers asked per round (k)")
    replacement: bool = option(
        False, help="whether a node can ask the same peer twice in one round"
    )


class PullRequest(Message):
    """Asks for all multicasts that are not in the digest, which is its body."""

    __slots__ = ()
    TYPE = 0x12
    DRAWN = "uniform"
    DATA = False


class PullAnswer(Message):
    """A multicast that the request's digest lacks. The body is the payload."""

    __slots__ = ()
    TYPE = 0x13


class Pull(Protocol):
    """Fetches multicasts from targets that are uniform over the other nodes."""

    Options = PullOptions
    MESSAGES = (PullRequest, PullAnswer)

    def __init__(self, view: View, options: PullOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.store = Store()
        self.round = 0

    @classmethod
    def check(cls, options: PullOptions, nodes: int) -> None:
        check_fan_out(options.fan_out, nodes, PullOptions.fan_out)

    def draw(self) -> list[NodeId]:
        """Draws the `fan_out` nodes to ask in one round."""
        options = self.options
        return targets.others(self.rng, self.view, options.fan_out, options.replacement)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        self.store.add(id, 0, payload)
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, PullRequest):
            return self._answer_request(message.body, sender, now)
        if self.store.add(message.id, message.next_hop, message.body, now):
            return [Deliver(message.id)]
        return ()

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        digest = self.store.digest(self.rng, MAX_BODY)
        request = PullRequest(self.view.me, UNNAMED, 0, k, digest)
        return [Send(target, request) for target in self.draw()]

    def _answer_request(self, digest: bytes, sender: NodeId, now: float) -> Actions:
        try:
            missing = self.store.missing(digest, now)
        except ValueError:
            return [Note("bad_digest", len(digest))]
        return [Send(sender, self._make_answer(id)) for id in missing]

    def _make_answer(self, id: MessageId) -> PullAnswer:
        item = self.store.items[id]
        return PullAnswer(id.origin, id.sequence, item.hop, self.round, item.payload)
