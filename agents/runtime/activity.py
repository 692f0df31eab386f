"""Tracks which nodes of a run are still sending, so that the runner knows when all have stopped."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

MIN_REPORT_INTERVAL_NS = 10_000_000
"""The minimum interval between two reports of a node that is not busy."""


class ActivityReporter:
    """Reports to the runner whether one node is *busy*: whether it will send again even if it
    receives nothing."""

    __slots__ = ("_busy", "_last_ns", "_node", "_report", "_reported_ns", "_run")

    def __init__(self, report: Callable[[dict[str, Any]], None], node: int, run: int) -> None:
        self._report, self._node, self._run = report, node, run
        self._busy = False
        self._last_ns = self._reported_ns = 0

    def update(self, busy: bool, message_ns: int) -> None:
        """Sends a report if the node became busy or quiet, or has handled a new message while
        quiet. `message_ns` is the time of the last message that it sent or received."""
        last_ns = self._last_ns = max(self._last_ns, message_ns)
        if busy != self._busy or (
            not busy and last_ns > self._reported_ns + MIN_REPORT_INTERVAL_NS
        ):
            self._busy, self._reported_ns = busy, last_ns
            kind = "busy" if busy else "quiet"
            self._report({"is": kind, "node": self._node, "run": self._run, "at_ns": last_ns})


class Activity:
    """The runner's record of which nodes of one run are busy. Times are monotonic nanoseconds."""

    def __init__(self) -> None:
        self.busy: set[int] = set()
        self.last_message_ns = self.reported_ns = 0

    def update(self, report: Mapping[str, Any], now_ns: int) -> None:
        """Updates the record from a node's report, which arrived at `now_ns`."""
        if report["is"] == "busy":
            self.busy.add(report["node"])
        else:
            self.busy.discard(report["node"])
        self.last_message_ns = max(self.last_message_ns, report["at_ns"])
        self.reported_ns = now_ns
