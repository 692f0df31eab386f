"""Decides when a network is at rest: no link holds a packet, and no count of datagrams changes.

A link with a rate may take long to send the packets that it holds. So the wait starts again
whenever links hold fewer packets than ever before. It gives up if agents go on sending, or if a
link does not release its packets.
"""

from __future__ import annotations

from math import inf


class QuiescenceWait:
    """Waits once for the network to come to rest, by the counts that the caller passes in."""

    def __init__(
        self, timeout_s: float, before: tuple[int, ...] | None = None, *, backlog: bool = False
    ) -> None:
        """`timeout_s` is the longest time to wait while links do not release packets. `before` are
        the counts of an earlier rest. If they have not changed, there is no wait. With a
        `backlog`, stopped agents still send the rest of large messages, so every datagram is
        progress."""
        self.error = ""
        """The reason why the network did not come to rest."""
        self._timeout_s = timeout_s
        self._deadline_s = self._min_held = inf
        self._datagrams = before
        self._backlog = backlog

    def should_wait(self, now_s: float, held: int, datagrams: tuple[int, ...]) -> bool:
        """Whether to go on waiting. `held` packets were counted before the `datagrams`."""
        has_changed, self._datagrams = datagrams != self._datagrams, datagrams
        if not (held or has_changed):
            return False
        if held < self._min_held or (has_changed and self._backlog):
            self._min_held, self._deadline_s = held, now_s + self._timeout_s
        if now_s <= self._deadline_s:
            return True
        self.error = (
            f"links held {held} packets after the end of a run, and no fewer for "
            f"{self._timeout_s:.0f} s: the rate of a link is too low, or agents continued to send"
            if held
            else f"datagrams were still sent {self._timeout_s:.0f} s after the end of a run: the "
            "agents had no processor time to notice the end"
        )
        return False
