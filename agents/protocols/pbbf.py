"""PBBF: probability-based broadcast forwarding for wireless nodes that sleep most of the time.

Time is divided into frames. All nodes are awake at the start of a frame, and normally sleep for the
rest of it. Two probabilities trade energy against latency:

- With probability `p`, a node rebroadcasts a multicast immediately, even if its neighbours are
  asleep. Otherwise it waits for the next frame.
- With probability `q`, a node stays awake for the whole frame.

Setting p = 0 gives ordinary power saving, and q = 1 gives a network that never sleeps. During the
sleep period, a neighbour misses an immediate broadcast with probability 1 - q, so a multicast
crosses a link with probability 1 - p (1 - q).

In this model, an immediate broadcast waits an average of `access_s` for the channel. A deferred
broadcast is sent in the middle of the awake period, to allow for clock skew. Collisions and
broadcast announcements are not modelled.

Reference: Miller, Sengul & Gupta, ICDCS 2005.
Timers: one each for the next frame, its broadcasts and going to sleep, and one per multicast that
    is forwarded immediately.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import floor
from random import Random

from agents.api import (
    Action,
    Actions,
    Broadcast,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Radio,
    SetTimer,
    View,
)
from agents.options import OptionError, option
from agents.wire import MAX_BODY

AWAKE = "awake"
"""The kind of note with the share of a frame in which the node is awake."""


@dataclass(frozen=True)
class PbbfOptions:
    """How long nodes sleep, and how quick they are."""

    p: float = option(0.5, low=0, high=1, help="probability of rebroadcasting immediately")
    q: float = option(0.5, low=0, high=1, help="probability of staying awake for a whole frame")
    frame_s: float = option(1.0, unit="s", low=0.01, high=3600, help="length of a frame")
    awake_s: float = option(
        0.1, unit="s", low=0.001, high=3600, help="time per frame during which all nodes are awake"
    )
    access_s: float = option(0.05, unit="s", low=0, high=3600, help="mean wait for a free channel")


class PbbfData(Message):
    """A multicast; the body is the payload."""

    __slots__ = ()
    TYPE = 0x77


class Pbbf(Protocol):
    """One radio node that sleeps."""

    Options = PbbfOptions
    MESSAGES = (PbbfData,)
    GROUPS = True

    def __init__(self, view: View, options: PbbfOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.heard: set[MessageId] = set()
        self.waiting: list[PbbfData] = []
        """Multicasts for the next time when all are awake."""
        self.soon: dict[str, PbbfData] = {}
        """Multicasts that wait for the air to be free, by the names of their timers."""

    @classmethod
    def check(cls, options: PbbfOptions, nodes: int) -> None:
        if options.awake_s > options.frame_s:
            raise OptionError(
                f"awake_s={options.awake_s:g}: a frame lasts frame_s={options.frame_s:g}; choose "
                f"a shorter time (default {PbbfOptions.awake_s:g})"
            )

    def on_start(self, now: float) -> Actions:
        return self._schedule_frame(floor(now / self.options.frame_s) * self.options.frame_s)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        self.heard.add(id)
        self.waiting.append(PbbfData(*id, body=payload))
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if message.id in self.heard or message.origin == self.view.me:
            return ()
        self.heard.add(message.id)
        copy = PbbfData(*message.id, message.next_hop, 0, message.body)
        if self.rng.random() >= self.options.p:
            self.waiting.append(copy)
            return [Deliver(message.id)]
        name = f"{message.origin} {message.sequence}"
        self.soon[name] = copy
        free_s = now + 2 * self.options.access_s * self.rng.random()
        return [Deliver(message.id), SetTimer(name, free_s)]

    def on_timer(self, name: str, now: float) -> Actions:
        if name in self.soon:
            return [Broadcast(self.soon.pop(name))]
        if name == "send":
            waiting, self.waiting = self.waiting, []
            return [Broadcast(copy) for copy in waiting]
        if name == "sleep":
            return self._sleep_or_stay_awake()
        frame_s = self.options.frame_s
        return [Radio(True), *self._schedule_frame(round(now / frame_s) * frame_s)]

    def _schedule_frame(self, start_s: float) -> list[Action]:
        """Sets the timers of a frame: for its broadcasts, for going to sleep, and for the next
        frame."""
        frame_s, awake_s = self.options.frame_s, self.options.awake_s
        return [
            SetTimer("send", start_s + awake_s * self.rng.uniform(0.3, 0.7)),
            SetTimer("sleep", start_s + awake_s),
            SetTimer("frame", start_s + frame_s),
        ]

    def _sleep_or_stay_awake(self) -> Actions:
        """Switches the radio off for the rest of the frame, or with probability `q` stays awake."""
        if self.rng.random() < self.options.q:
            return [Note(AWAKE, 1.0)]
        return [Radio(False), Note(AWAKE, self.options.awake_s / self.options.frame_s)]
