"""Measures a program's idle traffic, and waits until its traffic is back at that rate.

A program does not say when it is done with a multicast, so the routers' counters must tell. They
are read in steps of equal length. All counts last whole steps, so a heartbeat whose period divides
the step cancels exactly.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

import numpy as np

from testbed.analysis.stats._idle_rate import IdleRate
from testbed.runner.emulation._load_meter import Snapshot

STEPS = 5
"""The steps of the idle count. It takes as many idle steps to show that a program is done."""

_LEVEL = 0.99
"""Of the interval for idle traffic. A lower level would often take chance for a resend."""

_OFFSET = 0.37
"""The idle count begins after this share of a step. Heartbeats are in phase with the program's
start, and one that meets a reading falls now on one side of it, now on the other."""


def step_s(idle_s: float, period_s: float | None) -> float:
    """A step is a whole number of the program's periods, if it has any."""
    least_s = idle_s / STEPS
    return math.ceil(round(least_s / period_s, 6)) * period_s if period_s else least_s


class IdleTraffic:
    """Of the program in one session. Times are monotonic nanoseconds."""

    def __init__(
        self,
        read_at: Callable[[int], Snapshot],
        packets: Callable[[Snapshot], Sequence[int]],
        step_s: float,
        start_ns: int,
    ) -> None:
        """Counts the idle traffic. `read_at` waits for a time and reads the routers. `packets`
        gives the totals of a reading that are watched, each by itself."""
        self._read_at, self._packets, self._step_ns = read_at, packets, round(step_s * 1e9)
        self._tail_steps: int | None = None
        """The longest that the program sent after a run. None until it is seen to stop."""
        self._was_cut_short = False
        self.readings: list[Snapshot] = []
        start_ns += round(_OFFSET * self._step_ns)
        for step in range(2 * STEPS + 1):
            self.readings = [*self.readings[-STEPS:], read_at(start_ns + step * self._step_ns)]
            if step >= STEPS and not self._begins_busy():
                break
        self._rates = self._rates_of(self.readings)

    def wait(
        self, before: Snapshot, ended: Snapshot, horizon_ns: int, *, is_last: bool, is_calm: bool
    ) -> tuple[Snapshot, bool]:
        """Continues a count whose runs have `ended`. Returns its last reading, and whether the
        traffic was idle by then. It gives up if the program keeps sending after the horizon.

        The first count waits long, and so learns the program's pauses. Later counts may be brief,
        because the next count gets any packets that they miss. That leaves the last count, unless
        the program has always been silent at once and the network `is_calm`.
        """
        is_silent = not any(each.rate for each in self._rates)
        is_known = is_silent and is_calm and self._tail_steps == 0
        patience = STEPS if self._tail_steps is None or (is_last and not is_known) else 1
        start_ns, quiet = ended.time_ns, [ended]
        if not is_silent:
            start_ns += (before.time_ns - start_ns) % self._step_ns
            quiet = [self._read_at(start_ns)]
        step = busy_step = 0
        while len(quiet) <= patience or step <= (self._tail_steps or 0):
            step += 1
            quiet.append(now := self._read_at(start_ns + step * self._step_ns))
            # A trickle shows only in the sum of all steps. A late heartbeat cancels in two.
            if any(self._exceeds(self._rates, at, now) for at in (quiet[0], quiet[-3:][0])):
                if self._was_cut_short or (busy_step and quiet[0].time_ns > horizon_ns):
                    self._was_cut_short, self._tail_steps = True, None
                    return now, False
                # A timer that backs off doubles its pause, which is known only to within a step.
                pause = step - busy_step
                patience = max(patience, 2 * (pause + 1) if pause > 1 else 1)
                quiet, busy_step = [now], step
        self._was_cut_short, self._tail_steps = False, max(self._tail_steps or 0, busy_step)
        return quiet[-1], True

    def _begins_busy(self) -> bool:
        """Whether the first steps still have the exchanges of the program's start."""
        return self._exceeds(self._rates_of(self.readings[STEPS // 2 :]), *self.readings[:2])

    def _rates_of(self, readings: Sequence[Snapshot]) -> list[IdleRate]:
        lengths = np.diff([each.time_ns for each in readings]) / self._step_ns
        counts = np.diff([self._packets(each) for each in readings], axis=0)
        return [IdleRate.from_counts(column, lengths) for column in counts.T]

    def _exceeds(self, rates: Sequence[IdleRate], before: Snapshot, after: Snapshot) -> bool:
        length = (after.time_ns - before.time_ns) / self._step_ns
        return any(
            new - old > rate.expected(length).interval(_LEVEL).high
            for rate, old, new in zip(rates, *map(self._packets, (before, after)), strict=True)
        )
