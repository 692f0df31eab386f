"""Multicasts that were sent and not acknowledged: when to send them again, and when to give up.

The time-out is four round trips. The round trip is measured for each receiver and smoothed (7/8
old, 1/8 new). Only first tries count, because an answer to a second try may belong to the first one
(Karn and Partridge, SIGCOMM 1987). Each further try doubles the time-out. Before the first
measurement it is 1 s (RFC 6298, 2.1).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from agents.api import CancelTimer, MessageId, NodeId, SetTimer
from agents.options import OptionError, option

PREFIX = "rto"
FIRST_S = 1.0
TRIPS = 4
SMOOTH = 1 / 8


@dataclass(frozen=True)
class RetryOptions:
    """How long a sender waits, and how often it tries."""

    rto_min_ms: float = option(
        200.0, unit="ms", low=1, high=60_000, help="minimum retransmission timeout"
    )
    rto_max_ms: float = option(
        8000.0, unit="ms", low=1, high=600_000, help="maximum retransmission timeout after backoff"
    )
    max_tries: int = option(
        10,
        unit="sends",
        low=1,
        high=1000,
        help="transmissions before the sender gives up on a receiver",
    )

    def check(self) -> None:
        """Raises `OptionError` if the longest wait is shorter than the shortest."""
        if self.rto_max_ms < self.rto_min_ms:
            raise OptionError(
                f"rto_max_ms={self.rto_max_ms:g}: choose at least rto_min_ms={self.rto_min_ms:g} "
                f"ms (defaults: {RetryOptions.rto_max_ms:g} and {RetryOptions.rto_min_ms:g})"
            )


class Due(NamedTuple):
    """A receiver that has not answered in time. `over` is true if it had all its tries."""

    to: NodeId
    id: MessageId
    over: bool
    has_it: bool = False
    """Whether the receiver has confirmed its own copy, so that only nodes below it lack one."""


class Try:
    """How often a multicast was sent to a receiver, and how often the receiver confirmed its
    copy."""

    __slots__ = ("first_s", "receipts", "tries")

    def __init__(self) -> None:
        self.first_s = 0.0
        self.tries = 0
        self.receipts = 0


class PendingAcks:
    """What one sender expects from its receivers."""

    def __init__(self, options: RetryOptions) -> None:
        self.options = options
        self._waiting: dict[NodeId, dict[MessageId, Try]] = {}
        self._trip_s: dict[NodeId, float] = {}

    def expect(self, to: NodeId, id: MessageId) -> None:
        """Notes, before the first send, that this receiver must acknowledge a multicast."""
        self._waiting.setdefault(to, {}).setdefault(id, Try())

    def expects(self, to: NodeId, id: MessageId) -> bool:
        """Returns whether a receiver's acknowledgement of a multicast is still missing."""
        return id in self._waiting.get(to, ())

    def of(self, to: NodeId) -> list[MessageId]:
        """Returns the multicasts that a receiver has not acknowledged, the oldest first."""
        return list(self._waiting.get(to, ()))

    def receivers(self, id: MessageId) -> list[NodeId]:
        """Returns the receivers that have not acknowledged a multicast."""
        return [to for to, waiting in self._waiting.items() if id in waiting]

    def sent(self, to: NodeId, id: MessageId, now: float, trips: float = 1.0) -> SetTimer:
        """Counts a copy or query that is sent now, and returns its retransmission timer. The answer
        takes `trips` round trips."""
        attempt = self._waiting[to][id]
        attempt.tries += 1
        if attempt.tries == 1:
            attempt.first_s = now
        return SetTimer(
            _format_timer_name(to, id), now + self._compute_timeout_s(to, attempt.tries, trips)
        )

    def received(self, to: NodeId, id: MessageId, now: float, levels: int) -> SetTimer:
        """Handles a receipt, and returns the new retransmission timer. A receipt says that the
        receiver has the multicast, but its subtree, `levels` deep, does not yet.

        The count of tries is reset. The timer waits a second for each level, and twice as long
        after each further receipt.
        """
        attempt = self._waiting[to][id]
        if not attempt.receipts:
            self._sample_round_trip(to, attempt, now)
        attempt.receipts += 1
        attempt.tries = 0
        wait_s = FIRST_S * max(levels, 1) * 2.0 ** min(attempt.receipts - 1, 30)
        return SetTimer(_format_timer_name(to, id), now + min(wait_s, self._max_wait_s))

    def answered(
        self, to: NodeId, id: MessageId, now: float, *, measures: bool = True
    ) -> CancelTimer | None:
        """Handles an acknowledgement, and returns the cancellation of its timer; None if it was not
        expected. With `measures`, its delay may serve as a sample of the round-trip time."""
        attempt = self._waiting.get(to, {}).pop(id, None)
        if attempt is None:
            return None
        if measures and not attempt.receipts:
            self._sample_round_trip(to, attempt, now)
        return CancelTimer(_format_timer_name(to, id))

    def due(self, name: str) -> Due | None:
        """Returns the receiver and multicast of a retransmission timer that fired. Returns None for
        any other timer, or if the acknowledgement has arrived.

        After the last try, the receiver is no longer expected to acknowledge.
        """
        if not name.startswith(PREFIX):
            return None
        to, origin, sequence = map(int, name.split("/")[1:])
        id = MessageId(origin, sequence)
        attempt = self._waiting.get(to, {}).get(id)
        if attempt is None:
            return None
        over = attempt.tries >= self.options.max_tries
        if over:
            del self._waiting[to][id]
        return Due(to, id, over, attempt.receipts > 0)

    def drop(self, to: NodeId) -> list[CancelTimer]:
        """Forgets a receiver and all acknowledgements that it owes."""
        return [CancelTimer(_format_timer_name(to, id)) for id in self._waiting.pop(to, ())]

    @property
    def _max_wait_s(self) -> float:
        return max(self.options.rto_max_ms, self.options.rto_min_ms) / 1e3

    def _sample_round_trip(self, to: NodeId, attempt: Try, now: float) -> None:
        if attempt.tries == 1:
            trip_s = now - attempt.first_s
            old_s = self._trip_s.get(to, trip_s)
            self._trip_s[to] = old_s + SMOOTH * (trip_s - old_s)

    def _compute_timeout_s(self, to: NodeId, tries: int, trips: float) -> float:
        known_s = self._trip_s.get(to)
        base_s = FIRST_S * trips if known_s is None else TRIPS * known_s
        base_s = max(base_s, self.options.rto_min_ms / 1e3)
        return min(base_s * 2.0 ** min(tries - 1, 30), self._max_wait_s)


def _format_timer_name(to: NodeId, id: MessageId) -> str:
    return f"{PREFIX}/{to}/{id.origin}/{id.sequence}"
