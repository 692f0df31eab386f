"""The runner's side of `agents.runtime._skipping_process`: one process for all agents."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

from testbed.emulator.hosts._shared_processes import SharedProcesses, _wait

BUSY_S, BUSY_A_NODE_S = 2.0, 0.001
"""Skipping is given up if agents are never idle for so long, as when they answer each other without
end. A node needs a fifth of its part to begin a run or a round."""


class SkippingFleet(SharedProcesses):
    """A fleet whose clock is ahead of the monotonic one by `skipped_ns`."""

    module = "agents.runtime._skipping_process"
    skipped_ns = 0
    failure = ""
    """Why the runs since `forget_failure` need real time; empty if they do not."""
    _busy_since_s: float | None = None

    def forget_failure(self) -> None:
        self.failure, self._busy_since_s = "", None

    def reports(self) -> Iterator[dict[str, Any]]:
        for report in super().reports():
            if report["is"] == "overtaken":
                self.failure = "the clock jumped while the kernel still held a datagram"
            elif report["is"] == "skipped":
                self._note_skip(report["skipped_ns"])
            yield report

    def _note_skip(self, skipped_ns: int) -> None:
        limit_s = BUSY_S + BUSY_A_NODE_S * self._nodes
        if skipped_ns > self.skipped_ns:
            self.skipped_ns, self._busy_since_s = skipped_ns, None
        elif self._busy_since_s is None:
            self._busy_since_s = time.monotonic()
        elif time.monotonic() - self._busy_since_s > limit_s:
            self.failure = f"the agents had no idle time to skip for {limit_s:.0f} s"

    def _begin(self, drivers: int) -> None:
        super()._begin(1)

    def _replace(self, place: int) -> None:
        super()._replace(place)
        self.tell({"do": "inherit", "skipped_ns": self.skipped_ns}, None, _wait)
