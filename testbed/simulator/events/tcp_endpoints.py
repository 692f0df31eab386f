"""The sender and the receiver of one direction of a TCP connection, without a network.

Model: Linux with its default settings. The sender finds losses by RACK and tail loss probes
[RFC 8985] and by a timeout [RFC 6298]. It reduces its window by PRR [RFC 6937], and restores the
window if the segment was only late [RFC 3522]. No constant is fitted to measurements.

Departure: an ACK names all segments that have arrived, where SACK has room for three ranges. Left
out: the receiver's window, pacing, Nagle's algorithm, and ACKs that ride on data.
"""

from collections import OrderedDict, deque
from collections.abc import Sequence
from copy import copy
from dataclasses import dataclass
from math import ceil, inf
from typing import NamedTuple

from testbed.simulator.events.cubic import HYSTART_WINDOW, INITIAL_WINDOW, Cubic, HyStart

MSS = 1448
"""Bytes of data in a packet of 1,500 bytes."""

NEVER = 1 << 62

MIN_RTO_NS, MAX_RTO_NS = 200_000_000, 120_000_000_000
MAX_TIMEOUTS = 15
"""After more timeouts in a row, which take a quarter of an hour, a sender gives up."""

PROBE_SLACK_NS = 2_000_000
"""A tail loss probe waits so much longer than two round trips."""

DUPLICATE_THRESHOLD = 3
"""So many segments behind a gap prove a loss, unless the path has reordered segments."""

DELAYED_ACK_NS = 40_000_000
QUICK_ACKS = 16
"""So many segments are acknowledged one by one: at the start, and after a pause or a gap."""


class Segment(NamedTuple):
    """One transmission of the bytes from `start` to `end`."""

    start: int
    end: int
    kind: int
    """The type of the message that has its first byte."""
    sent_ns: int
    serial: int


class Ack(NamedTuple):
    cumulative: int
    """All bytes before this offset have arrived."""
    behind_gap: int
    """The number of further segments that have arrived."""
    arrivals: int
    """The number of all arrivals so far. It stands for SACK, see `Receiver.news`."""


class Receiver:
    """Puts segments in order. It owes an `ack` at `deadline_ns`."""

    def __init__(self) -> None:
        self.cumulative = 0
        self.deadline_ns = NEVER
        self._behind_gap: dict[int, int] = {}
        self._unreported: list[Segment] = []
        self._reported = 0
        self._unacked_bytes = 0
        self._quick_acks = QUICK_ACKS
        self.last_ns = 0

    def on_segment(self, now_ns: int, segment: Segment) -> None:
        waiting = self._behind_gap
        if waiting or segment.start != self.cumulative or now_ns - self.last_ns > MIN_RTO_NS:
            self._quick_acks = QUICK_ACKS
        self.last_ns = now_ns
        self._unreported.append(segment)
        if segment.start >= self.cumulative:
            waiting[segment.start] = segment.end
        while self.cumulative in waiting:
            self.cumulative = waiting.pop(self.cumulative)
        self._unacked_bytes += segment.end - segment.start
        if self._quick_acks > 0 or self._unacked_bytes > MSS:
            self.deadline_ns = now_ns
        elif self.deadline_ns == NEVER:
            self.deadline_ns = now_ns + DELAYED_ACK_NS

    def ack(self) -> Ack:
        """Returns the ACK to send now, and clears the deadline for it."""
        self._quick_acks -= 1
        self._unacked_bytes, self.deadline_ns = 0, NEVER
        return Ack(self.cumulative, len(self._behind_gap), self._reported + len(self._unreported))

    def news(self, ack: Ack) -> list[Segment]:
        """Returns the arrived segments that this ACK is the first to report to the sender, as SACK
        would."""
        segments = self._unreported[: max(ack.arrivals - self._reported, 0)]
        del self._unreported[: len(segments)]
        self._reported += len(segments)
        return segments


@dataclass(slots=True)
class Recovery:
    """The time from a loss until all bytes before `end` are acknowledged."""

    end: int
    cause: Segment
    """If this transmission arrives after all, the sender returns to the window `before`."""
    before: Cubic
    timed_out: bool = False
    delivered: int = 0
    sent: int = 0


class Sender:
    """After `write`, `on_ack` and `on_timer`, call `transmit`. Call `on_timer` at `deadline_ns`."""

    def __init__(self, now_ns: int, rtt_ns: int) -> None:
        """`rtt_ns` is the round trip that a handshake would have measured."""
        self.cubic = Cubic()
        self.written = self.sent = 0
        """Offsets in the stream, in bytes."""
        self.deadline_ns = NEVER
        self.timeouts = 0
        self._messages: deque[tuple[int, int]] = deque()
        """End and type of the messages that have unsent bytes."""
        self._ack = Ack(0, 0, 0)
        self._in_flight: OrderedDict[int, Segment] = OrderedDict()
        """By their start, in the order of sending."""
        self._lost: OrderedDict[int, Segment] = OrderedDict()
        self._recovery: Recovery | None = None
        self._hystart: HyStart | None = None
        self._serial = self._acked_serial = 0
        self._rtt_ns = self._min_rtt_ns = self._smoothed_rtt_ns = rtt_ns
        self._rtt_variation_ns = rtt_ns // 2
        self._sent_ns = self._timer_start_ns = self._validated_ns = now_ns
        self._reordering = False
        self._reordering_deadline_ns = NEVER
        self._probe: Segment | None = None
        self._probed: Segment | None = None
        """The transmission that the probe repeats, if it repeats one."""
        self._peak = self._peak_end = self._limited_end = 0
        """The most segments in flight, which counts until `_peak_end` is acknowledged; and the
        offset at which the window was last full."""

    def write(self, now_ns: int, size: int, kind: int) -> None:
        """Appends a message of `size` bytes and the type `kind` to the stream."""
        if self._ack.cumulative == self.written:
            pause_ns, timeout_ns = now_ns - self._sent_ns, self._compute_timeout_ns()
            self.cubic.after_pause(pause_ns, timeout_ns)
            self._timer_start_ns = now_ns
            if pause_ns > timeout_ns:
                self._validated_ns = now_ns
        self.written += size
        self._messages.append((self.written, kind))

    def transmit(self, now_ns: int) -> list[Segment]:
        """Sends and returns the segments for which the congestion window has room, lost ones
        first."""
        segments = []
        for _ in range(int(self.cubic.window) - len(self._in_flight)):
            if self._lost:
                segments.append(self._emit_segment(now_ns, *self._lost.popitem(last=False)[1][:3]))
            elif self.sent < self.written:
                segments.append(self._emit_new_segment(now_ns))
            else:
                break
        if self._recovery:
            self._recovery.sent += len(segments)
        if segments:
            self._validate_window(now_ns)
        self.deadline_ns = self._compute_deadline_ns()
        return segments

    def on_ack(self, now_ns: int, ack: Ack, segments: Sequence[Segment]) -> None:
        """Handles an ACK. `segments` are the newly acknowledged segments, at least one."""
        advanced = ack.cumulative > self._ack.cumulative
        limited = self._ack.cumulative < self._limited_end
        self._ack = ack
        self._sample_rtt(now_ns - segments[-1].sent_ns)
        delivered = sum(map(self._mark_acknowledged, segments))
        if advanced:
            self._timer_start_ns, self.timeouts = now_ns, 0
        if self._recovery and ack.cumulative >= self._recovery.end:
            if not self._recovery.timed_out:
                self.cubic.window = self.cubic.threshold
            self._recovery = None
        lost = self._detect_losses(now_ns)
        if self._recovery and not self._recovery.timed_out:
            self._reduce_window(self._recovery, delivered, advanced and not lost)
        elif advanced or self._reordering:
            self._grow_window(now_ns, delivered, limited)

    def on_timer(self, now_ns: int) -> Segment | None:
        """Handles the reordering, probe or retransmission timer. Returns a tail loss probe if one
        is due; a probe needs no room in the window."""
        if self._reordering_deadline_ns < NEVER:
            self._detect_losses(now_ns)
            if self._recovery and not self._recovery.timed_out:
                self._reduce_window(self._recovery, 0, False)
            return None
        self._timer_start_ns = now_ns
        if self._recovery or self._probe:
            self._handle_timeout()
            return None
        if self.sent < self.written:
            self._probed, self._probe = None, self._emit_new_segment(now_ns)
        else:
            _, self._probed = self._in_flight.popitem()
            self._probe = self._emit_segment(now_ns, *self._probed[:3])
        return self._probe

    def _emit_new_segment(self, now_ns: int) -> Segment:
        start, self.sent = self.sent, min(self.sent + MSS, self.written)
        while self._messages[0][0] <= start:
            self._messages.popleft()
        return self._emit_segment(now_ns, start, self.sent, self._messages[0][1])

    def _emit_segment(self, now_ns: int, start: int, end: int, kind: int) -> Segment:
        self._serial += 1
        self._sent_ns = now_ns
        if start == self._ack.cumulative:
            self._timer_start_ns = now_ns
        segment = self._in_flight[start] = Segment(start, end, kind, now_ns, self._serial)
        return segment

    # Timers

    def _sample_rtt(self, rtt_ns: int) -> None:
        error_ns = rtt_ns - self._smoothed_rtt_ns
        self._rtt_variation_ns += (abs(error_ns) - self._rtt_variation_ns) // 4
        self._smoothed_rtt_ns += error_ns // 8
        self._rtt_ns, self._min_rtt_ns = rtt_ns, min(self._min_rtt_ns, rtt_ns)

    def _compute_timeout_ns(self) -> int:
        timeout_ns = self._smoothed_rtt_ns + max(4 * self._rtt_variation_ns, MIN_RTO_NS)
        return min(timeout_ns << self.timeouts, MAX_RTO_NS)

    def _compute_deadline_ns(self) -> int:
        if self._ack.cumulative == self.sent or self._reordering_deadline_ns < NEVER:
            return self._reordering_deadline_ns
        deadline_ns = self._timer_start_ns + self._compute_timeout_ns()
        if self._recovery or self._probe:
            return deadline_ns
        # The ACK of a single segment may be delayed.
        slack_ns = MIN_RTO_NS if len(self._in_flight) == 1 else PROBE_SLACK_NS
        active_ns = max(self._timer_start_ns, self._sent_ns)
        return min(deadline_ns, active_ns + 2 * self._smoothed_rtt_ns + slack_ns)

    # Losses

    def _mark_acknowledged(self, segment: Segment) -> bool:
        """Marks a segment as acknowledged, and returns whether its bytes were not acknowledged
        before."""
        if self._recovery and segment is self._recovery.cause:
            self.cubic, self._recovery = self._recovery.before, None
            unacked = (self._lost | self._in_flight).items()
            self._in_flight = OrderedDict(sorted(unacked, key=lambda item: item[1].serial))
            self._lost.clear()
        if segment.serial < self._acked_serial:
            self._reordering = True
        else:
            self._acked_serial = segment.serial
        if self._probe and segment.start == self._probe.start:
            if self._probed and segment is self._probe:  # it has repaired a loss
                self._begin_recovery(self._probed)
            self._probe = None
        return bool(self._in_flight.pop(segment.start, None) or self._lost.pop(segment.start, None))

    def _detect_losses(self, now_ns: int) -> bool:
        """Marks segments as lost that a later segment has overtaken for long enough (RACK). Returns
        whether there were any."""
        self._reordering_deadline_ns, lost = NEVER, False
        certain = self._recovery or self._ack.behind_gap >= DUPLICATE_THRESHOLD
        patience_ns = 0 if certain and not self._reordering else self._min_rtt_ns // 4
        while self._in_flight:
            oldest = next(iter(self._in_flight.values()))
            if oldest.serial > self._acked_serial:
                break
            if (due_ns := oldest.sent_ns + self._rtt_ns + patience_ns) > now_ns:
                self._reordering_deadline_ns = due_ns
                break
            self._lost[oldest.start], lost = self._in_flight.pop(oldest.start), True
            self._begin_recovery(oldest)
        return lost

    def _begin_recovery(self, cause: Segment) -> Recovery:
        """Begins a loss recovery unless one is under way, and returns it. So the losses of one
        window count once."""
        if not self._recovery:
            self._recovery, self._probe = Recovery(self.sent, cause, copy(self.cubic)), None
            self.cubic.on_loss()
        return self._recovery

    def _handle_timeout(self) -> None:
        self._lost = OrderedDict(sorted((self._lost | self._in_flight).items()))
        self._in_flight.clear()
        first = self._lost[self._ack.cumulative]
        recovery = self._begin_recovery((first is self._probe and self._probed) or first)
        recovery.timed_out, recovery.end = True, self.sent
        self.cubic.on_timeout()
        self.timeouts += 1

    # The window

    def _reduce_window(self, recovery: Recovery, delivered: int, progress: bool) -> None:
        """Reduces the congestion window by one ACK's share of the recovery (PRR)."""
        recovery.delivered += delivered
        threshold, in_flight = self.cubic.threshold, len(self._in_flight)
        if in_flight > threshold:
            room = ceil(threshold * recovery.delivered / recovery.before.window) - recovery.sent
        else:
            room = max(recovery.delivered - recovery.sent, delivered) + progress
            room = min(room, int(threshold) - in_flight)
        self.cubic.window = in_flight + max(room, 0 if recovery.sent else 1)

    def _grow_window(self, now_ns: int, delivered: int, limited: bool) -> None:
        cubic = self.cubic
        if cubic.threshold == inf:
            if not self._hystart or self._ack.cumulative > self._hystart.end:
                self._hystart = HyStart(now_ns, self.sent)
            large = cubic.window >= HYSTART_WINDOW
            if large and self._hystart.path_is_full(now_ns, self._rtt_ns, self._min_rtt_ns):
                cubic.threshold = cubic.window
        if limited or cubic.window < min(cubic.threshold, 2 * self._peak):
            cubic.grow(now_ns, delivered, self._min_rtt_ns)

    def _validate_window(self, now_ns: int) -> None:
        """Notes how much of the window is used. The unused part halves with each timeout."""
        cubic, in_flight = self.cubic, len(self._in_flight)
        if in_flight > self._peak or self._ack.cumulative >= self._peak_end:
            self._peak, self._peak_end = in_flight, self.sent
        if in_flight >= int(cubic.window):
            self._limited_end, self._validated_ns = self.sent, now_ns
        elif self._recovery or cubic.window < min(cubic.threshold, 2 * self._peak):
            self._validated_ns = now_ns
        elif now_ns - self._validated_ns >= self._compute_timeout_ns():
            cubic.decay((cubic.window + max(self._peak, INITIAL_WINDOW)) // 2)
            self._validated_ns = now_ns
