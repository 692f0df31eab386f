"""SWIM: each member probes one peer per round, and membership updates piggyback on the probes.

A node pings the members in random order, and reshuffles after each pass. If no reply arrives within
`timeout_s`, it asks `helpers` other members to ping the target. If none of them gets a reply by the
next round, the target is *suspected*. It is declared dead unless it refutes the suspicion with a
higher incarnation number within `suspicion` x max(1, log10 N) rounds. A member that leaves notifies
all others directly.

Pings and replies carry both membership updates and multicasts. Each node transmits each item 4
ceil(log10(N + 1)) times, whereas the paper uses a factor of 3. As in memberlist, only a refutation
clears a suspicion, and a refutation also revives a member that was declared dead. memberlist's
separate gossip messages and full state exchange are not modelled.

In this model, every node knows all others from the start, and incarnation numbers survive a
restart. After each pass a node also pings one dead member, so that the two sides of a partition
find each other again.

Implementation: a node records a note when a member is declared dead, leaves or returns
(`agents.parts.membership_notes`). If a sender considers the receiver suspect or dead, that update
comes first in the message. A node that is still considered dead repeats its refutation, because an
update can miss a member. A suspicion of an earlier incarnation is not refuted again, as in the
paper and in memberlist. A helper relays a reply only until its own next round. `suspicion=0` gives
the paper's basic protocol.

Reference: Das, Gupta & Motivala, SWIM, DSN 2002; the constants follow hashicorp/memberlist.
Timers: one at a time, for the answer to the ping.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import ceil, inf, log10
from random import Random

from agents.api import (
    MAX_HOP,
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    SetTimer,
    Store,
    View,
)
from agents.options import option
from agents.parts import swim_news, targets
from agents.parts.buffer import DUPLICATES
from agents.parts.membership_notes import FAILED, JOINED, LEFT
from agents.parts.message_store import UNNAMED
from agents.parts.piggyback import Piggyback
from agents.parts.swim_news import (
    ABOUT,
    ALIVE,
    DEAD,
    GONE,
    MAX_PAYLOAD,
    ROOM,
    SUSPECT,
    Opinion,
)

INCARNATION = "incarnation"
"""The key under which a node stores its incarnation number."""
LAST = 0xFFFFFFFF
RETRANSMIT = 4
"""How often a node sends the same news, times log10 N. A lower number is cheaper, but misses
nodes."""
SAID = {DEAD: FAILED, GONE: LEFT}
"""The notes about members that are not there any more."""
WELL = Opinion(0, ALIVE)
"""The opinion about every member at the start."""


@dataclass(frozen=True)
class SwimOptions:
    """How a node probes members, and how long a suspicion lasts."""

    timeout_s: float = option(
        0.0,
        unit="s",
        low=0,
        high=1e6,
        help="ping timeout, which must be shorter than a round; 0 means a fifth of a round",
    )
    helpers: int = option(
        3, unit="members", low=0, help="members that are asked to ping an unresponsive target"
    )
    suspicion: int = option(
        4,
        low=0,
        high=1000,
        help="suspicion timeout, in multiples of log10 N rounds; 0 skips the suspicion",
    )


def _choose_timeout_s(options: SwimOptions, round_s: float) -> float:
    """Returns how long a node waits for the answer to a ping. The helpers need the rest of the
    round: two thirds by the paper, half in memberlist."""
    if not options.timeout_s:
        return round_s / 5
    return options.timeout_s if options.timeout_s < round_s else round_s / 2


class SwimPing(Message):
    """Asks a member for a sign of life. The body is news, see `agents.parts.swim_news`."""

    __slots__ = ()
    TYPE = 0x7C


class SwimAck(Message):
    """Says that a member is alive: the sender, or a member that the sender was asked to ping.
    `round` is the round of the ping."""

    __slots__ = ()
    TYPE = 0x7D


class SwimPingRequest(Message):
    """Asks a third member to ping one that is silent."""

    __slots__ = ()
    TYPE = 0x7E


class Swim(Protocol):
    """One member, with its opinions on the others."""

    Options = SwimOptions
    MESSAGES = (SwimPing, SwimAck, SwimPingRequest)
    REPORTS_FAILURES = True
    FORGETS = True
    KEPT_ROUNDS = RETRANSMIT * 4  # up to 9,999 nodes, a node's pings alone use up its repeats

    def __init__(self, view: View, options: SwimOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.patience = ceil(options.suspicion * max(1.0, log10(view.nodes)))
        self.news = Piggyback(RETRANSMIT * ceil(log10(view.nodes + 1)))
        self.timeout_s = _choose_timeout_s(options, view.round_s)
        self.incarnation = 0
        self.opinions: dict[NodeId, Opinion] = {}
        """Opinions that differ from `WELL`."""
        self.suspects: dict[NodeId, int] = {}
        """The period in which each suspicion began."""
        self.heard: set[MessageId] = set()
        self.turn: list[NodeId] = []
        """Members that this node has yet to ping before it draws a new order."""
        self.target: NodeId | None = None
        """The member that has not answered yet."""
        self.period = 0
        """Rounds in which this node has pinged."""
        self.round = 0
        self.due = -inf
        self.asked: dict[NodeId, dict[NodeId, int]] = {}
        """For each member that this node pings for others: who asked, and in which of their
        rounds."""

    @classmethod
    def misfits(cls, options: SwimOptions, round_s: float) -> dict[str, str]:
        used_s = _choose_timeout_s(options, round_s)
        return {} if options.timeout_s < round_s else {"timeout_s": f"waits {used_s:g} s"}

    def on_stored(self, key: str, value: bytes) -> None:
        if key == INCARNATION:
            self.incarnation = min(int(value) + 1, LAST)
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        return self._announce_alive()

    def on_leave(self, now: float) -> Actions:
        me = self.view.me
        goodbye = ABOUT.pack(me) + swim_news.opinion(me, Opinion(self.incarnation, GONE))
        message = SwimAck(me, UNNAMED, 0, self.round, goodbye)
        return [Send(node, message) for node in self.view.everyone if node != me]

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        self.heard.add(id)
        self.news.put(id, swim_news.multicast(id, 0, payload))
        return [Deliver(id)]

    # Probes

    def on_round(self, k: int, now: float) -> Actions:
        # A ping gets its time, although the rounds that a pause has delayed all begin at once.
        if self.target is not None and now < self.due:
            return ()
        self.due = now + self.timeout_s
        self.period += 1
        self.round = k
        self.asked = {}
        done: list[Action] = []
        if self.target is not None:
            done += self._suspect_member(self.target)
        for node in [
            node for node, since in self.suspects.items() if self._has_suspicion_expired(since)
        ]:
            done += self._merge_opinion(node, self.opinions[node]._replace(state=DEAD))
        self.target = self._choose_next_target()
        if self.target is not None:
            ping = self._send_with_news(self.target, SwimPing, self.target, k)
            done += [SetTimer("silent", self.due), ping]
        return done

    def on_timer(self, name: str, now: float) -> Actions:
        if self.target is None:
            return ()
        others = [
            node for node in self._draw_other_nodes(self.options.helpers + 1) if node != self.target
        ]
        helpers = others[: self.options.helpers]
        return [
            self._send_with_news(node, SwimPingRequest, self.target, self.round) for node in helpers
        ]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        try:
            news = swim_news.read(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        done: list[Action] = []
        for node, opinion in news.opinions:
            if node in self.view.everyone:
                done += self._merge_opinion(node, opinion)
        done += self._handle_multicasts(news.multicasts)
        if isinstance(message, SwimPing):
            return [*done, self._send_with_news(sender, SwimAck, self.view.me, message.round)]
        if news.about not in self.view.everyone or news.about == self.view.me:
            return done
        if isinstance(message, SwimPingRequest):
            self.asked.setdefault(news.about, {})[sender] = message.round
            return [*done, self._send_with_news(news.about, SwimPing, news.about, message.round)]
        if news.about == self.target and message.round == self.round:
            self.target = None
        for node, round_ in self.asked.pop(news.about, {}).items():
            done.append(self._send_with_news(node, SwimAck, news.about, round_))
        return done

    def _choose_next_target(self) -> NodeId | None:
        """Returns the next member to ping. After all living members, it is a dead one, if there is
        any."""
        while self.turn:
            node = self.turn.pop()
            if self._get_opinion(node).state < DEAD:
                return node
        self.turn = self._draw_other_nodes(self.view.nodes - 1)
        dead = [node for node in self.turn if self._get_opinion(node).state >= DEAD]
        return dead[0] if dead else self.turn.pop() if self.turn else None

    def _draw_other_nodes(self, number: int) -> list[NodeId]:
        most = min(number, self.view.nodes - 1)
        return targets.others(self.rng, self.view, most, replacement=False)

    def _send_with_news(
        self, node: NodeId, kind: type[Message], about: NodeId, round_: int
    ) -> Send:
        """Returns the send of a message that carries as much news as fits."""
        held = self._get_opinion(node)
        first = b"" if held.state == ALIVE else swim_news.opinion(node, held)
        news = first + self.news.take(ROOM - len(first))
        return Send(node, kind(self.view.me, UNNAMED, 0, round_, ABOUT.pack(about) + news))

    # Opinions

    def _get_opinion(self, node: NodeId) -> Opinion:
        return self.opinions.get(node, WELL)

    def _has_suspicion_expired(self, since: int) -> bool:
        return self.period - since >= self.patience

    def _suspect_member(self, node: NodeId) -> Actions:
        """Suspects a member that has not answered; with `suspicion=0`, declares it dead."""
        held = self._get_opinion(node)
        state = SUSPECT if self.patience else DEAD
        return self._merge_opinion(node, held._replace(state=max(state, held.state)))

    def _merge_opinion(self, node: NodeId, opinion: Opinion) -> Actions:
        """Adopts an opinion about a member if it overrides the present one. If it doubts this node
        itself, the node denies it."""
        if node == self.view.me:
            if opinion.state == ALIVE:
                return ()
            if opinion.incarnation < self.incarnation:  # the sender has missed the denial
                return self._announce_alive() if opinion.state >= DEAD else ()
            self.incarnation = min(opinion.incarnation + 1, LAST)
            return self._announce_alive()
        before = self._get_opinion(node)
        if opinion <= before:
            return ()
        self.opinions[node] = opinion
        self.news.put(node, swim_news.opinion(node, opinion))
        if opinion.state == SUSPECT:
            self.suspects[node] = self.period
        else:
            self.suspects.pop(node, None)
        if (opinion.state >= DEAD) == (before.state >= DEAD):
            return ()
        return [Note(SAID.get(opinion.state, JOINED), node)]

    def _announce_alive(self) -> Actions:
        """Tells the others that this node is alive, and stores its incarnation number for the next
        start."""
        me = self.view.me
        if self.incarnation:
            self.news.put(me, swim_news.opinion(me, Opinion(self.incarnation, ALIVE)))
        return [Store(INCARNATION, b"%d" % self.incarnation)]

    # Multicasts

    def _handle_multicasts(self, multicasts: list[tuple[MessageId, int, bytes]]) -> list[Action]:
        done: list[Action] = []
        again = 0
        for id, hop, payload in multicasts:
            if id in self.heard or id.origin == self.view.me:
                again += 1
            elif id.origin in self.view.everyone:
                hop = min(hop + 1, MAX_HOP)
                self.heard.add(id)
                self.news.put(id, swim_news.multicast(id, hop, payload))
                done.append(Deliver(id, hop))
        return [*done, Note(DUPLICATES, again)] if again else done
