"""The rumors that a node knows, and the copies it sends of them.

`push` and `topology_aware` share this. The protocol adds how targets are drawn. Each datagram
carries one rumor, and each rumor has targets of its own.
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


class Held:
    """One rumor that this node still sends. `hop` is the hop of its copies."""

    __slots__ = ("hold", "hop", "payload")

    def __init__(self, hold: RetentionState, hop: int, payload: bytes) -> None:
        self.hold = hold
        self.hop = hop
        self.payload = payload


class Rumours:
    """The state of one node: the names of all rumors it knows, and the rumors it still sends.

    `draw` returns the targets of one rumor in one round. The body of a copy is the rumor's age in
    rounds (two bytes, big-endian) and the payload.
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
        self._by_age = options.retention == "age"
        self._by_copies = options.retention in ("counter", "coin")
        self.rng = rng
        self.draw = draw
        self.known: set[MessageId] = set()
        self.hot: dict[MessageId, Held] = {}

    def begin(self, id: MessageId, payload: bytes) -> Actions:
        """Adds a rumor that starts at this node. Raises `ValueError` if the payload is too
        long."""
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        self._add_rumor(id, Held(self.retention.hold(), 0, payload))
        return [Deliver(id)]

    def hear(self, message: Message) -> Actions:
        """Handles a received copy of a rumor: delivers and keeps a new one. Another copy of a known
        rumor can only increase its age."""
        body = message.body
        if len(body) < AGE.size:
            return [Note("short_body", len(body))]
        if not self._by_age and (message.origin, message.sequence) in self.known:  # most copies
            return ()
        (age,) = AGE.unpack_from(body)
        id = message.id
        if id in self.known:
            held = self.hot.get(id)
            if held is not None:
                held.hold.heard(age)
                self._drop_if_cold(id, held)
            return ()
        self._add_rumor(id, Held(self.retention.hold(age), message.next_hop, body[AGE.size :]))
        return [Deliver(id)]

    def begin_round(self, k: int) -> Actions:
        """Ages the hot rumors, and returns the sends of the node's k-th round, the oldest rumor
        first."""
        if not self.hot:  # half of all rounds, while one rumor spreads
            return []
        sends = []
        for id, held in list(self.hot.items()):
            held.hold.begin_round()
            body = AGE.pack(held.hold.age) + held.payload
            copy = self.kind(id.origin, id.sequence, held.hop, k, body)
            for target in self.draw():
                sends.append(Send(target, copy))
                if self._by_copies and not held.hold.sent(self.rng):
                    break
            self._drop_if_cold(id, held)
        return sends

    def _add_rumor(self, id: MessageId, held: Held) -> None:
        self.known.add(id)
        self.hot[id] = held
        self._drop_if_cold(id, held)

    def _drop_if_cold(self, id: MessageId, held: Held) -> None:
        if not held.hold.active:
            del self.hot[id]
