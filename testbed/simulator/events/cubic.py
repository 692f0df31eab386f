"""The congestion window of a TCP sender: slow start, then CUBIC.

Model: RFC 9438, with the constants of Linux. Slow start ends at a loss or by HyStart [Ha 2011]. A
window that is not used stops growing, and decays [RFC 2861]. Windows are counted in segments.
"""

from dataclasses import dataclass
from math import cbrt, inf

INITIAL_WINDOW = 10
"""RFC 6928."""

BETA = 0.7
"""The share of the window that remains after a loss."""

C = 0.4
"""The factor of the cubic curve, in segments per second cubed."""

ALPHA = 3 * (1 - BETA) / (1 + BETA)
"""The least growth in a round trip: 0.53 segments give the throughput of Reno."""

HYSTART_WINDOW, HYSTART_SAMPLES = 16, 8
"""HyStart needs a window of this size, and so many ACKs of a round trip."""

HYSTART_GAP_NS = 2_000_000
"""ACKs that are at most so far apart form a train."""

HYSTART_MIN_DELAY_NS, HYSTART_MAX_DELAY_NS = 4_000_000, 16_000_000
"""Slow start ends if the round trip grows by an eighth, within these limits."""


@dataclass(slots=True)
class Cubic:
    """`window` is cwnd, and `threshold` is ssthresh."""

    window: float = INITIAL_WINDOW
    threshold: float = inf
    _plateau: float = 0.0
    """W_max, the window at which the curve is flat; 0 before the first loss."""
    _plateau_ns: float | None = None
    """When the curve reaches its plateau; None until the window grows again after a loss."""
    _origin: float = 0.0
    _reno_window: float = 0.0

    def grow(self, now_ns: int, acked: int, min_rtt_ns: int) -> None:
        """Grows the congestion window after an ACK of `acked` segments."""
        if self.window < self.threshold:
            self.window = min(self.window + acked, self.threshold)
            return
        if self._plateau_ns is None:
            self._origin, self._reno_window = max(self._plateau, self.window), self.window
            self._plateau_ns = now_ns + 1e9 * cbrt((self._origin - self.window) / C)
        self._reno_window += ALPHA * acked / self.window
        curve = self._origin + C * ((now_ns + min_rtt_ns - self._plateau_ns) / 1e9) ** 3
        growth = max(curve, self._reno_window) / self.window - 1
        # In a round trip: at most 50%, and before the first loss at least 5%.
        self.window += acked * min(max(growth, 0.0 if self._plateau else 0.05), 0.5)

    def on_loss(self) -> None:
        """Lowers the slow-start threshold after a loss. The sender then brings the window down to
        it."""
        window = int(self.window)
        self._plateau = window * (1 + BETA) / 2 if window < self._plateau else window
        self._plateau_ns = None
        self.threshold = max(int(window * BETA), 2)

    def on_timeout(self) -> None:
        self.window, self._plateau, self._plateau_ns = 1, 0.0, None

    def after_pause(self, pause_ns: int, timeout_ns: int) -> None:
        """Halves the window for each timeout that fits into an idle period, and shifts the cubic
        curve by that period."""
        if pause_ns > timeout_ns:
            self.decay(int(self.window) >> pause_ns // timeout_ns)
        if self._plateau_ns is not None:
            self._plateau_ns += pause_ns

    def decay(self, window: float) -> None:
        """Lowers an unused window, but not below the initial one. Slow start may regain 3/4."""
        self.threshold = max(self.threshold, 3 * self.window // 4)
        self.window = min(self.window, max(window, INITIAL_WINDOW))


@dataclass(slots=True)
class HyStart:
    """Watches the ACKs of one round trip in slow start."""

    start_ns: int
    end: int
    """The round trip ends when bytes beyond this offset are acknowledged."""
    _train_ns: int = 0
    _samples: int = 0
    _rtt_ns: float = inf

    def path_is_full(self, now_ns: int, rtt_ns: int, min_rtt_ns: int) -> bool:
        """Records an ACK, and returns whether slow start should end: a train of ACKs lasts half a
        round trip, or a queue has formed."""
        if now_ns - self.start_ns - self._train_ns <= HYSTART_GAP_NS:
            self._train_ns = now_ns - self.start_ns
        self._samples += 1
        self._rtt_ns = min(self._rtt_ns, rtt_ns)
        allowed_ns = min(max(min_rtt_ns // 8, HYSTART_MIN_DELAY_NS), HYSTART_MAX_DELAY_NS)
        queued = self._samples > HYSTART_SAMPLES and self._rtt_ns > min_rtt_ns + allowed_ns
        return queued or self._train_ns > min_rtt_ns / 2
