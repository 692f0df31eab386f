"""Keeps the rumors that a node knows, and sends copies of them in each round.

A rumor is *hot* while the node still sends it; `agents.parts.retention` decides for how long. The
protocols that use this module, such as `push` and `topology_aware`, differ only in how they draw
targets. Each datagram carries one rumor, and the targets are drawn separately for each rumor.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from struct import Struct

from agents.api import Actions, Deliver, Message, MessageId, NodeId, Note, Send
from agents.parts.retention import Retention, RetentionState, RumourOptions
from agents.wire import MAX_BODY

AGE = Struct(">H")
MAX_PAYLOAD = MAX_BODY - AGE.size


class HotRumor:
    """A rumor that this node still sends. `retention` tracks when the node stops sending it, and
    `hop` is the hop count that its copies carry."""

    __slots__ = ("hop", "payload", "retention")

    def __init__(self, retention: RetentionState, hop: int, payload: bytes) -> None:
        self.retention = retention
        self.hop = hop
        self.payload = payload


class Rumours:
    """The state of one node: the ids of all rumors it knows, and the rumors it still sends.

    `kind` is the message class of the copies, and `draw` returns the targets of one rumor in one
    round. The body of a copy is the rumor's age in rounds (two bytes, big-endian) and the payload.
    """

    def __init__(
        self,
        kind: type[Message],
        options: RumourOptions,
        nodes: int,
        rng: Random,
        draw: Callable[[], Sequence[NodeId]],
    ) -> None:
        self.kind = kind
        self.retention = Retention.of(options, nodes)
        self._expires_by_age = options.retention == "age"
        self._expires_by_copies = options.retention in ("counter", "coin")
        self.rng = rng
        self.draw = draw
        self.known: set[MessageId] = set()
        self.hot: dict[MessageId, HotRumor] = {}

    def begin(self, id: MessageId, payload: bytes) -> Actions:
        """Adds a rumor that starts at this node. Raises `ValueError` if the payload is too
        long."""
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        self._add_rumor(id, HotRumor(self.retention.hold(), 0, payload))
        return [Deliver(id)]

    def hear(self, message: Message) -> Actions:
        """Handles a received copy of a rumor: delivers and keeps a new one. Another copy of a known
        rumor can only increase its age."""
        body = message.body
        if len(body) < AGE.size:
            return [Note("short_body", len(body))]
        if (
            not self._expires_by_age and (message.origin, message.sequence) in self.known
        ):  # the common case
            return ()
        (age,) = AGE.unpack_from(body)
        id = message.id
        if id in self.known:
            rumor = self.hot.get(id)
            if rumor is not None:
                rumor.retention.heard(age)
                self._drop_if_cold(id, rumor)
            return ()
        self._add_rumor(id, HotRumor(self.retention.hold(age), message.next_hop, body[AGE.size :]))
        return [Deliver(id)]

    def begin_round(self, k: int) -> Actions:
        """Ages the hot rumors, and returns the sends of the node's k-th round, the oldest rumor
        first."""
        if not self.hot:  # common, because a node waits for the rumor in about half of the rounds
            return []
        sends = []
        for id, rumor in list(self.hot.items()):
            rumor.retention.begin_round()
            body = AGE.pack(rumor.retention.age) + rumor.payload
            copy = self.kind(id.origin, id.sequence, rumor.hop, k, body)
            for target in self.draw():
                sends.append(Send(target, copy))
                if self._expires_by_copies and not rumor.retention.sent(self.rng):
                    break
            self._drop_if_cold(id, rumor)
        return sends

    def _add_rumor(self, id: MessageId, rumor: HotRumor) -> None:
        self.known.add(id)
        self.hot[id] = rumor
        self._drop_if_cold(id, rumor)

    def _drop_if_cold(self, id: MessageId, rumor: HotRumor) -> None:
        """Stops sending a rumor whose retention has ended. The node still knows its id."""
        if not rumor.retention.active:
            del self.hot[id]
