"""Rumor mongering: a node spreads a rumor until redundant contacts make it lose interest.

A rumor is *hot* at a node that is still spreading it. Each node contacts one peer per round. With
push, only nodes with hot rumors make calls; with pull and push-pull, every node does. A hot rumor
is sent whether or not the peer needs it.

With `feedback`, a round counts as *redundant* if the node sent the rumor and no receiver needed it.
Without feedback (the blind variant), every round in which it sent the rumor counts. The node stops
after k redundant rounds, and a useful round resets the count. With `interest=coin`, it instead
stops with probability 1/k after each redundant round.

Two copies that arrive at the same instant both count as needed, so `timing = "sync"` reproduces the
published model. With a connection limit, a node accepts the first calls of its round, and a
rejected caller can try other peers. For anti-entropy as a backup, use `clearinghouse`.

Implementation: the paper's cycle is the node's own round. With a connection limit, every contact
begins with a call and a reply. The round-based engine (`testbed.simulator.rounds.rumor`) chooses
the rejected calls at random.

Reference: Demers et al., PODC 1987 and Xerox CSL-89-1, section 1.4.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass

from agents.api import Actions, Deliver, Message, MessageId
from agents.parts.rumor_mongering import (
    Mongering,
    MongeringOptions,
)
from agents.wire import MAX_BODY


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
