"""Rumor mongering: a node spreads a rumor, and loses interest after useless contacts.

Model: Demers et al., Epidemic algorithms for replicated database maintenance (PODC 1987 and Xerox
CSL-89-1, section 1.4). Its cycle is the node's own round here. A rumor is *hot* at a node that
spreads it. A node has one partner a round. With push, nodes that have hot rumors call; with pull
and push-pull, every node calls. A hot rumor is sent to the partner whether the partner needs it or
not.

Each round may test a node's interest in a rumor. With `feedback` a round is a lost test if the node
sent the rumor and no receiver needed it. Without feedback (blind) every round in which the node
sent the rumor is a lost test. A lost test raises the counter, and at k the node stops; a useful
round sets the counter back to 0. With `interest=coin` the node instead stops with probability 1/k
after each lost test.

If two copies arrive at the same instant, both count as needed. So `timing = "sync"` is the
published model (see `testbed.simulator.rounds.rumor`; with a connection limit, that engine also
draws by chance which calls are rejected).

With a limit on connections, every contact is a conversation. A node accepts the first calls of its
round, and a rejected caller tries another partner. Left out: the backup by anti-entropy, which
`clearinghouse` has.

Reference: Demers et al., PODC 1987 and Xerox CSL-89-1, 1.4.
Timers: only the rounds.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass

from agents.api import Actions, Deliver, Message, MessageId
from agents.parts.rumor_mongering import (
    ANSWER,
    BUSY,
    COLD,
    WELCOME,
    Hot,
    Mongering,
    MongeringOptions,
)
from agents.wire import MAX_BODY

__all__ = [
    "ANSWER",
    "BUSY",
    "COLD",
    "WELCOME",
    "Hot",
    "Rumor",
    "RumorCall",
    "RumorFeedback",
    "RumorOptions",
    "RumorReply",
    "RumorUpdate",
]


@dataclass(frozen=True)
class RumorOptions(MongeringOptions):
    """The variants of rumor mongering."""


class RumorCall(Message):
    """Opens a conversation: asks for hot rumors, or for permission to push."""

    __slots__ = ()
    TYPE = 0x16
    DATA = False


class RumorUpdate(Message):
    """A hot rumor; the body is the payload."""

    __slots__ = ()
    TYPE = 0x17


class RumorFeedback(Message):
    """Says whether an update was needed, and the sender's own counter for the rumor."""

    __slots__ = ()
    TYPE = 0x18
    DATA = False


class RumorReply(Message):
    """Accepts or rejects a call if connections are limited."""

    __slots__ = ()
    TYPE = 0x19
    DATA = False


class Rumor(Mongering):
    """Spreads rumors to one partner a round, uniform over the other nodes."""

    Options = RumorOptions
    MESSAGES = (RumorCall, RumorUpdate, RumorFeedback, RumorReply)
    CALL, UPDATE, FEEDBACK, REPLY = MESSAGES

    @classmethod
    def stops_by_itself(cls, options: RumorOptions) -> bool:
        return options.direction == "push"

    def is_gossiping(self) -> bool:
        return self.pulls or bool(self.hot)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        self.heat(id, 0, payload)
        return [Deliver(id)]
