"""Measures an external program's idle traffic, and waits until its traffic returns to that rate.

A program does not report when it is done with a multicast, so this is inferred from the routers'
counters. They are read in steps of equal length. Every measurement lasts a whole number of steps,
so a periodic heartbeat adds the same count to each step if its period divides the step.
"""

import math
from collections.abc import Callable, Sequence

import numpy as np

from testbed.analysis.stats.idle_rate import IdleRate
from testbed.collector.snapshots import Snapshot

IDLE_STEPS = 5
"""The number of steps in which the idle traffic is measured. A program counts as done after the
same number of consecutive idle steps."""

_CONFIDENCE_LEVEL = 0.99
"""The confidence level of the interval for idle traffic. With a lower level, random variation would
often be mistaken for a retransmission."""

_START_OFFSET_STEPS = 0.37
"""The fraction of a step by which the idle measurement is delayed. Heartbeats are in phase with the
program's start. Without the delay, a heartbeat could coincide with a reading, and fall on either
side of it at random."""


def choose_step_s(idle_s: float, period_s: float | None) -> float:
    """Returns the seconds between two counter readings, so that the idle measurement lasts at least
    `idle_s`. It is a multiple of the program's period, if there is one."""
    min_step_s = idle_s / IDLE_STEPS
    return math.ceil(round(min_step_s / period_s, 6)) * period_s if period_s else min_step_s


class IdleTraffic:
    """The idle packet rate of the program on one network. Times are monotonic nanoseconds."""

    def __init__(
        self,
        read_at: Callable[[int], Snapshot],
        count_packets: Callable[[Snapshot], Sequence[int]],
        step_s: float,
        start_ns: int,
    ) -> None:
        """Measures the idle traffic. `read_at` waits until a time, and reads the routers.
        `count_packets` returns the packet totals of a reading; each total is watched separately."""
        self._read_at = read_at
        self._count_packets = count_packets
        self._step_ns = round(step_s * 1e9)
        self._tail_steps: int | None = None
        """The largest number of steps for which the program kept sending after a run. None until it
        is seen to stop."""
        self._gave_up_last_time = False
        """Whether the last call of `wait_until_idle` returned before the traffic was idle."""
        self.measure(start_ns, _START_OFFSET_STEPS)

    def measure(self, start_ns: int, offset_steps: float) -> None:
        """Measures the idle traffic of a program that has just started. The first reading is
        `offset_steps` steps after `start_ns`."""
        self.readings: list[Snapshot] = []
        start_ns += round(offset_steps * self._step_ns)
        for step in range(2 * IDLE_STEPS + 1):
            reading = self._read_at(start_ns + step * self._step_ns)
            self.readings = [*self.readings[-IDLE_STEPS:], reading]
            if step >= IDLE_STEPS and not self._has_startup_traffic():
                break
        self._rates = self._estimate_rates(self.readings)

    def wait_until_idle(
        self,
        before: Snapshot,
        after: Snapshot,
        horizon_ns: int,
        *,
        is_fault_free: bool,
    ) -> tuple[Snapshot, bool]:
        """Waits until the traffic is back at the idle rate. Returns the last reading, and whether
        the traffic was idle by then. It gives up if the program keeps sending after `horizon_ns`
        (the runs' time limit), or at the first extra traffic if it also gave up last time.

        `before` and `after` are the readings before and after the runs of this measurement.

        The first call waits for `IDLE_STEPS` idle steps, to learn how long the program pauses. So
        do later ones, unless the program has always stopped sending at once and the network
        `is_fault_free` (no faults and no loss).
        """
        is_silent = not any(each.rate for each in self._rates)
        is_known_to_stop = is_silent and is_fault_free and self._tail_steps == 0
        required_idle_steps = 1 if is_known_to_stop else IDLE_STEPS
        start_ns, idle_readings = after.time_ns, [after]
        if not is_silent:  # read a whole number of steps after `before`
            start_ns += (before.time_ns - start_ns) % self._step_ns
            idle_readings = [self._read_at(start_ns)]
        step = last_busy_step = 0
        while len(idle_readings) <= required_idle_steps or step <= (self._tail_steps or 0):
            step += 1
            idle_readings.append(reading := self._read_at(start_ns + step * self._step_ns))
            # Compare with the first idle reading, because a low rate of extra packets is
            # significant only over all steps. Also compare with the reading two steps ago, and not
            # one, so that a heartbeat which slips into the next step does not count as extra.
            two_steps_ago = idle_readings[-3:][0]
            if any(
                self._exceeds_idle_rate(self._rates, earlier, reading)
                for earlier in (idle_readings[0], two_steps_ago)
            ):
                is_past_horizon = last_busy_step and idle_readings[0].time_ns > horizon_ns
                if self._gave_up_last_time or is_past_horizon:
                    self._gave_up_last_time, self._tail_steps = True, None
                    return reading, False
                # With exponential backoff, the next pause is twice as long as this one. A pause is
                # measured in whole steps, so one step is added as a margin.
                pause = step - last_busy_step
                required_idle_steps = max(required_idle_steps, 2 * (pause + 1) if pause > 1 else 1)
                idle_readings, last_busy_step = [reading], step
        self._gave_up_last_time, self._tail_steps = (
            False,
            max(self._tail_steps or 0, last_busy_step),
        )
        return idle_readings[-1], True

    def _has_startup_traffic(self) -> bool:
        """Returns whether the first interval between readings exceeds the later idle rate."""
        return self._exceeds_idle_rate(
            self._estimate_rates(self.readings[IDLE_STEPS // 2 :]), *self.readings[:2]
        )

    def _estimate_rates(self, readings: Sequence[Snapshot]) -> list[IdleRate]:
        lengths = np.diff([each.time_ns for each in readings]) / self._step_ns
        counts = np.diff([self._count_packets(each) for each in readings], axis=0)
        return [IdleRate.from_counts(column, lengths) for column in counts.T]

    def _exceeds_idle_rate(
        self, rates: Sequence[IdleRate], before: Snapshot, after: Snapshot
    ) -> bool:
        length = (after.time_ns - before.time_ns) / self._step_ns
        return any(
            new - old > rate.expected(length).interval(_CONFIDENCE_LEVEL).high
            for rate, old, new in zip(
                rates, *map(self._count_packets, (before, after)), strict=True
            )
        )
