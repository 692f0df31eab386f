"""Interrupts a protocol call that hangs, so that the other nodes and runs of the process go on.

A timer signal samples the call stack twice a second. If it finds the same call `MAX_SAMPLES` more
times, it raises `Hung` there, and the driver treats that like any other exception of the protocol.
The driver's own code is never interrupted, because a send that stopped halfway could not be
accounted for. A single long step of Python's interpreter, such as one huge multiplication, cannot
be interrupted.
"""

from __future__ import annotations

import signal
from types import FrameType

SAMPLE_INTERVAL_S = 0.5
"""The interval between two samples of the call stack."""
MAX_SAMPLES = 4
"""The number of further samples in the same call after which it counts as hung. The timer uses real
time, so it also ends a call that sleeps. A pause of the machine, however long, counts as one
sample."""

_RETRY_S = 0.001
"""The delay until the next sample if a hung call is inside the driver's code, which must not be
interrupted. A protocol that sends in an endless loop spends most of its time in that code."""


class Hung(BaseException):
    """A call took too long. It is not an `Exception`, so that a protocol's `except Exception` does
    not catch it."""


class Watchdog:
    """Raises `Hung` in a call of `function` that takes too long. `driver` and `others` are the
    driver's own functions that `function` calls, which must not be interrupted."""

    def __init__(self, function: object, driver: object, *others: object) -> None:
        self._watched_code = getattr(function, "__code__", None)
        self._driver_code = [getattr(each, "__code__", None) for each in (driver, *others)]
        self._last_call_frame: FrameType | None = None
        self._samples_in_call = 0

    def start(self) -> None:
        """Starts the timer. A forked process must start its own."""
        signal.signal(signal.SIGALRM, self._sample_stack)
        signal.setitimer(signal.ITIMER_REAL, SAMPLE_INTERVAL_S, SAMPLE_INTERVAL_S)

    def _sample_stack(self, _: int, frame: FrameType | None) -> None:
        callee_frame = None
        while frame is not None and frame.f_code is not self._watched_code:
            callee_frame, frame = frame, frame.f_back
        if frame is None or frame is not self._last_call_frame:
            self._last_call_frame, self._samples_in_call = frame, 0
            return
        self._samples_in_call += 1
        if self._samples_in_call < MAX_SAMPLES:
            return
        if callee_frame is not None and callee_frame.f_code in self._driver_code:
            signal.setitimer(signal.ITIMER_REAL, _RETRY_S, SAMPLE_INTERVAL_S)
        else:
            self._last_call_frame = None
            limit_s = SAMPLE_INTERVAL_S * MAX_SAMPLES
            raise Hung(f"one call took over {limit_s:.0f} s; protocol methods must return quickly")
