"""Rumor mongering, shared by several protocols: the contacts, and the loss of interest.

A protocol inherits from `Mongering` and names its own messages. It also decides what to do with a
new item: see `learn`. `agents.protocols.rumor` describes the model.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from random import Random
from struct import Struct
from typing import Any, ClassVar

from agents.api import (
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    View,
)
from agents.options import OptionError, option
from agents.parts import targets
from agents.parts.message_store import UNNAMED

ANSWER = Struct(">BH")  # whether it was needed, and the sender's own counter
COLD = 0xFFFF
"""The counter of a node that does not spread the rumor."""
BUSY, WELCOME = b"\0", b"\1"


@dataclass(frozen=True)
class MongeringOptions:
    """The variants of rumor mongering."""

    direction: str = option(
        "push_pull",
        choices=("push", "pull", "push_pull"),
        help="direction in which rumors travel during a contact",
    )
    feedback: bool = option(
        True, help="true: a round is redundant only if no receiver needed the rumor; false: always"
    )
    interest: str = option(
        "counter",
        choices=("counter", "coin"),
        help="counter: stop after k redundant rounds; coin: stop with probability 1/k after each",
    )
    k_counter: int = option(
        3,
        low=1,
        high=1000,
        help="redundant rounds before a node stops (k); an average if interest is coin",
    )
    connection_limit: int = option(
        0, unit="calls", low=0, help="maximum calls accepted per round; 0 means no limit"
    )
    hunt_limit: int = option(
        0, unit="partners", low=0, help="other partners to try when one is busy"
    )
    minimization: bool = option(
        False, help="if both peers are spreading the rumor, increment only the smaller counter"
    )


class Hot:
    """A rumor that this node spreads, and the results of this round."""

    __slots__ = ("counter", "hop", "payload", "sent", "unneeded", "useful")

    def __init__(self, hop: int, payload: bytes) -> None:
        self.hop = hop
        self.payload = payload
        self.counter = 0
        self.sent = self.useful = self.unneeded = False


class Mongering(Protocol):
    """Spreads rumors to one partner a round."""

    CALL: ClassVar[type[Message]]
    """Opens a conversation: asks for hot rumors, or for permission to push."""
    UPDATE: ClassVar[type[Message]]
    """A hot rumor; the body is the payload."""
    FEEDBACK: ClassVar[type[Message]]
    """Says whether an update was needed, and the sender's own counter for the rumor."""
    REPLY: ClassVar[type[Message]]
    """Accepts or rejects a call if connections are limited."""

    def __init__(self, view: View, options: Any, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.pushes = options.direction != "pull"
        self.pulls = options.direction != "push"
        self.known: dict[MessageId, float] = {}
        """When this node learnt each rumor."""
        self.hot: dict[MessageId, Hot] = {}
        self.round = 0
        self.taken = 0
        self.hunts = 0

    @classmethod
    def check(cls, options: Any, nodes: int) -> None:
        if options.minimization and not (
            options.direction == "push_pull" and options.feedback and options.interest == "counter"
        ):
            raise OptionError(
                "minimization=True: this option compares counters; choose direction=push_pull, "
                "feedback=true and interest=counter (default false)"
            )
        if options.hunt_limit and not options.connection_limit:
            raise OptionError(
                f"hunt_limit={options.hunt_limit}: has no effect without a connection limit; set "
                "connection_limit (default 0)"
            )

    def learn(self, message: Message, now: float) -> Actions:
        """Handles a received update: if it is new, delivers it and makes it a hot rumor."""
        if message.id in self.known:
            return ()
        self.heat(message.id, message.next_hop, message.body, now)
        return [Deliver(message.id)]

    def heat(self, id: MessageId, hop: int, payload: bytes, since: float = -inf) -> None:
        """Makes a rumor hot, so that this node spreads it. `since` is when the node learnt it."""
        self.known[id] = since
        self.hot[id] = Hot(hop, payload)

    def partner(self) -> NodeId:
        """Draws the partner of a contact: uniformly from all other nodes."""
        view = self.view
        return targets.pick(self.rng, view.everyone, range(view.me, view.me + 1))

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        self._test_interest()
        self.taken = 0
        self.hunts = self.options.hunt_limit
        return self._contact_partner() if self.pulls or self.hot else ()

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, self.UPDATE):
            return self._handle_update(message, sender, now)
        if isinstance(message, self.FEEDBACK):
            return self._handle_feedback(message)
        if isinstance(message, self.REPLY):
            if message.body == WELCOME:
                return self._send_hot_rumors(sender, now) if self.pushes else ()
            self.hunts -= 1
            return self._contact_partner() if self.hunts >= 0 else ()
        return self._answer_call(sender, now)

    def _contact_partner(self) -> Actions:
        """Contacts the partner of this round, or another one after a rejection."""
        partner = self.partner()
        limited = self.options.connection_limit > 0
        sends: list[Send] = []
        if self.pulls or limited:
            sends.append(Send(partner, self.CALL(self.view.me, UNNAMED, 0, self.round)))
        if self.pushes and not limited:
            sends += self._send_hot_rumors(partner, inf)
        return sends

    def _answer_call(self, caller: NodeId, now: float) -> Actions:
        """Answers a node that opens a contact: sends it the hot rumors if the protocol pulls, and
        an acceptance or a rejection if connections are limited."""
        limit = self.options.connection_limit
        updates = (
            self._send_hot_rumors(caller, now) if self.pulls and self.taken < (limit or inf) else []
        )
        if not limit:
            return updates
        self.taken += 1
        body = WELCOME if self.taken <= limit else BUSY
        return [Send(caller, self.REPLY(self.view.me, UNNAMED, 0, self.round, body)), *updates]

    def _send_hot_rumors(self, partner: NodeId, now: float) -> list[Send]:
        """Sends a partner the hot rumors that this node learnt before `now`, and marks them as
        sent."""
        sends = []
        for id, hot in self.hot.items():
            if self.known[id] < now:
                hot.sent = True
                copy = self.UPDATE(id.origin, id.sequence, hot.hop, self.round, hot.payload)
                sends.append(Send(partner, copy))
        return sends

    def _handle_update(self, message: Message, sender: NodeId, now: float) -> Actions:
        id = message.id
        done: list[Action] = [*self.learn(message, now)]
        if self.options.feedback:
            needed = self.known.get(id, -inf) >= now
            hot = self.hot.get(id)
            body = ANSWER.pack(needed, hot.counter if hot else COLD)
            done.append(Send(sender, self.FEEDBACK(*id, message.hop, self.round, body)))
        return done

    def _handle_feedback(self, message: Message) -> Actions:
        """Records whether the receiver needed an update that this node sent."""
        if len(message.body) != ANSWER.size:
            return [Note("short_body", len(message.body))]
        needed, counter = ANSWER.unpack(message.body)
        hot = self.hot.get(message.id)
        if hot is not None:
            if needed:
                hot.useful = True
            elif not (self.options.minimization and counter < hot.counter):
                hot.unneeded = True
        return ()

    def _test_interest(self) -> None:
        """Updates the counter of each hot rumor at the end of a round, and drops the rumors in
        which the node loses interest."""
        options = self.options
        for id, hot in list(self.hot.items()):
            if options.feedback and hot.useful:
                hot.counter = 0
            elif hot.unneeded if options.feedback else hot.sent:
                hot.counter += 1
                if options.interest == "coin":
                    cold = self.rng.random() < 1 / options.k_counter
                else:
                    cold = hot.counter >= options.k_counter
                if cold:
                    del self.hot[id]
            hot.sent = hot.useful = hot.unneeded = False
