"""Centralized multicast: the origin sends a separate copy to every other node.

The N-1 copies leave one after another at the rate of the sender's link, so the last receiver's
latency is proportional to N. With `mode=ack`, each receiver acknowledges its copy and the origin
retransmits lost ones. At a loss rate of eps, this takes (N-1)/(1-eps) transmissions on average if
only data is lost, and (N-1)/(1-eps)^2 if acknowledgements are lost too.

The origin abandons a copy after `max_tries` transmissions, so delivery is guaranteed only if the
loss ends before the last attempt. With the defaults, that attempt comes 37 s after the first for an
RTT of up to 50 ms, or 55 s if no RTT has been measured yet. Flow control is not modelled.

Implementation: each copy identifies the oldest multicast that its receiver can still get, so the
receiver stops waiting for older ones. An unresponsive receiver is still sent the next multicast,
since it may have recovered. The timeouts are specific to this testbed
(`agents.parts.retransmission`).

Reference: lecture, "Centralized".
Timers: one retransmission timer per receiver and multicast, and one pacing timer.
Order: FIFO by origin with mode=ack; the order of arrival with mode=fire_and_forget.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from random import Random
from struct import Struct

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
    SetTimer,
    View,
)
from agents.large_messages import count_bytes, packets, wire_bytes
from agents.options import option
from agents.parts.ordering import Fifo, Unordered
from agents.parts.retransmission import PendingAcks, RetryOptions
from agents.wire import MAX_BODY

LOW = Struct(">I")  # the oldest multicast that the receiver may still get
MAX_PAYLOAD = MAX_BODY - LOW.size
IP_UDP_BYTES = 28
PACE = "pace"
CLOCK_S = 1e-9
"""Tolerance for timers: a driver may fire a timer this much early."""


@dataclass(frozen=True)
class CentralizedOptions(RetryOptions):
    """The options of centralized multicast."""

    mode: str = option(
        "ack", choices=("ack", "fire_and_forget"), help="whether receivers acknowledge"
    )
    order: str = option(
        "random",
        choices=("random", "list"),
        help="order in which the origin sends to the receivers",
    )
    rate_mbit: float = option(
        0.0, unit="Mbit/s", low=0, high=1e6, help="pacing rate; 0 sends all copies at once"
    )


class CentralizedData(Message):
    """A copy from the origin. The body is the oldest number that the receiver may still get, and
    the payload."""

    __slots__ = ()
    TYPE = 0x20


class CentralizedAck(Message):
    """Says that the copy of a multicast has arrived."""

    __slots__ = ()
    TYPE = 0x21
    DATA = False


class Centralized(Protocol):
    """Sends each multicast to every other node, and again to nodes that do not acknowledge it."""

    Options = CentralizedOptions
    MESSAGES = (CentralizedData, CentralizedAck)
    FIFO = True
    RELIABLE = True

    def __init__(self, view: View, options: CentralizedOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.reliable = options.mode == "ack"
        self.outstanding = PendingAcks(options)
        self.payloads: dict[int, bytes] = {}
        self.missing: dict[int, int] = {}
        """For each multicast that is not settled: the number of missing acknowledgements."""
        self.queue: deque[tuple[NodeId, int]] = deque()
        self.free_at = 0.0
        """The time from which the pace allows the next send."""
        self.fifo = Fifo() if self.reliable else Unordered()

    @classmethod
    def promised(cls, options: CentralizedOptions) -> tuple[bool, bool]:
        answered = options.mode == "ack"
        return answered, answered and options.max_tries >= CentralizedOptions.max_tries

    @classmethod
    def check(cls, options: CentralizedOptions, nodes: int) -> None:
        options.check()

    @classmethod
    def stops_by_itself(cls, options: CentralizedOptions) -> bool:
        return True

    def multicast(self, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        me = self.view.me
        id, kept = self.new_id()
        others = [node for node in self.view.everyone if node != me]
        if self.options.order == "random":
            self.rng.shuffle(others)
        if others:
            self.payloads[id.sequence] = payload
            self.missing[id.sequence] = len(others)
        for to in others:
            self.outstanding.expect(to, id)
            self._enqueue_copy(to, id.sequence, now)
        return [Deliver(id), kept, *self._send_queued_copies(now)]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        self.fifo.add(id)
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, CentralizedAck):
            return self._handle_ack(message.id, sender, now)
        if len(message.body) < LOW.size:
            return [Note("short_body", len(message.body))]
        if sender != message.origin or sender == self.view.me:
            return [Note("not_from_origin", sender)]
        return self._handle_copy(message)

    def on_timer(self, name: str, now: float) -> Actions:
        if name == PACE:
            return self._send_queued_copies(now)
        due = self.outstanding.due(name)
        if due is None:
            return ()
        if due.over:
            self._count_settled_receiver(due.id.sequence)
            return [Note("gave_up", due.to)]
        self._enqueue_copy(due.to, due.id.sequence, now)
        return self._send_queued_copies(now)

    def _handle_copy(self, message: Message) -> Actions:
        """Handles a copy of a multicast, and delivers the multicasts that are next in order. With
        `mode=ack` it acknowledges the copy, also a repeated one."""
        id = message.id
        (low,) = LOW.unpack_from(message.body)
        done: list[Action] = [*self.fifo.give_up_below(id.origin, min(low, id.sequence))]
        if not self.fifo.reaches(id):
            return [*done, Note("too_far_ahead", id.sequence)]
        done += self.fifo.add(id)
        if self.reliable:
            done.append(Send(id.origin, CentralizedAck(*id, message.next_hop, message.round)))
        return done

    def _handle_ack(self, id: MessageId, sender: NodeId, now: float) -> Actions:
        cancelled = self.outstanding.answered(sender, id, now)
        if cancelled is None:
            return ()
        self._count_settled_receiver(id.sequence)
        return [cancelled]

    def _count_settled_receiver(self, sequence: int) -> None:
        """Counts a receiver that needs no further copy of a multicast. The payload is dropped after
        the last one."""
        self.missing[sequence] -= 1
        if not self.missing[sequence]:
            del self.missing[sequence], self.payloads[sequence]

    def _enqueue_copy(self, to: NodeId, sequence: int, now: float) -> None:
        """Adds a copy to the send queue. The pace makes up for a late timer, but not for a time in
        which the queue was empty."""
        if not self.queue:
            self.free_at = max(self.free_at, now)
        self.queue.append((to, sequence))

    def _send_queued_copies(self, now: float) -> list[Action]:
        """Sends the copies that the pace allows, without those that were acknowledged meanwhile."""
        done: list[Action] = []
        while self.queue and self.free_at <= now + CLOCK_S:
            to, sequence = self.queue.popleft()
            id = MessageId(self.view.me, sequence)
            if not self.outstanding.expects(to, id):
                continue
            payload = self.payloads[sequence]
            low = self.outstanding.of(to)[0].sequence if self.reliable else sequence
            copy = CentralizedData(*id, 0, 0, LOW.pack(low) + payload)
            done.append(Send(to, copy))
            if self.reliable:
                done.append(self.outstanding.sent(to, id, now))
            else:
                self._handle_ack(id, to, now)
            if self.options.rate_mbit:
                size = wire_bytes(count_bytes(copy.body, self.view.payload_bytes))
                bits = 8 * (size + IP_UDP_BYTES * packets(size))
                self.free_at += bits / (self.options.rate_mbit * 1e6)
        if self.queue:
            done.append(SetTimer(PACE, self.free_at))
        return done
