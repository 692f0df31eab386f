"""RMTP's sender: a window of multicasts that are not acknowledged, and a congestion window in it.

Every `t_send_s` the sender sends up to `size` new multicasts. If receivers asked for more than
`threshold` retransmissions since the last time, `size` falls to 1. Otherwise it grows by 1, up to
the window. The sender looks at the nodes that report to it, and at the lowest number that one of
them still misses. It sends only numbers less than `window` above that.
"""

from __future__ import annotations

from collections import deque


class Sender:
    """The multicasts of a source, and how many of them have been sent."""

    def __init__(self, window: int, threshold: int) -> None:
        self.sent = 0
        self.size = 1
        """The congestion window."""
        self.running = False
        """Whether a timer for the next interval is set."""
        self.requests = 0
        self._window = window
        self._threshold = threshold
        self._waiting: deque[int] = deque()

    @property
    def waiting(self) -> int:
        """The number of multicasts that have not been sent yet."""
        return len(self._waiting)

    def create(self, number: int) -> None:
        """Queues the sequence number of a new multicast for sending."""
        self._waiting.append(number)

    def adapt(self) -> None:
        """Adapts the congestion window at the end of an interval."""
        congested = self.requests > self._threshold
        self.size = 1 if congested else min(self.size + 1, self._window)
        self.requests = 0

    def next(self, acknowledged: int) -> list[int]:
        """Dequeues and returns the sequence numbers that the windows allow to send in this
        interval. `acknowledged` is the lowest number that a receiver still misses."""
        room = acknowledged + self._window - 1 - self.sent
        numbers = [self._waiting.popleft() for _ in range(min(self.size, room, self.waiting))]
        if numbers:
            self.sent = numbers[-1]
        return numbers
