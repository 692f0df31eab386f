"""Decides when a network is idle: no link holds a packet, and no datagram counter changes.

A link with a rate limit may take long to empty its queue. So the timeout starts again whenever the
number of queued packets reaches a new minimum. The wait fails if agents go on sending, or if a link
does not release its packets.
"""

from math import inf


class QuiescenceWait:
    """Tracks one wait for the network to become idle. The caller polls the counters and passes them
    in."""

    def __init__(
        self, timeout_s: float, before: tuple[int, ...] | None = None, *, backlog: bool = False
    ) -> None:
        """`timeout_s` is the longest wait without progress. `before` are the datagram counts when
        the network was last idle; if they are unchanged, there is no wait. `backlog` means that
        agents may still be sending the remaining fragments of large messages after their run has
        ended. Any new datagram then counts as progress."""
        self.error = ""
        """The reason why the network did not become idle; empty unless the wait failed."""
        self._timeout_s = timeout_s
        self._deadline_s = self._min_held = inf
        self._datagrams = before
        self._backlog = backlog

    def should_wait(self, now_s: float, held: int, datagrams: tuple[int, ...]) -> bool:
        """Returns whether to go on waiting. `held` is the number of packets queued in links, and
        must be read before the counters in `datagrams`."""
        has_changed, self._datagrams = datagrams != self._datagrams, datagrams
        if not (held or has_changed):
            return False
        if held < self._min_held or (has_changed and self._backlog):
            self._min_held, self._deadline_s = held, now_s + self._timeout_s
        if now_s <= self._deadline_s:
            return True
        self.error = (
            f"{held} packets were still queued on links after a run, and the queues did not "
            f"shrink for {self._timeout_s:.0f} s: a link's rate is too low, or agents continued "
            "to send"
            if held
            else (
                f"agents were still sending {self._timeout_s:.0f} s after the end of a run, "
                "because they did not get enough CPU time to notice that it had ended"
            )
        )
        return False
