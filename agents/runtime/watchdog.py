"""Interrupts a call of a protocol that hangs, so that other nodes and runs of the process go on.

A timer looks twice a second at what the process is doing. If it sees the same call `LOOKS` times,
it raises `Hung` there, and the driver treats that like any other exception of the protocol. The
driver's own work is never interrupted, because a send that stopped halfway could not be accounted
for. A single long step of Python's interpreter, such as one huge multiplication, cannot be
interrupted.
"""

from __future__ import annotations

import signal
from types import FrameType

LOOK_S = 0.5
LOOKS = 4
"""The timer follows the clock, so it also ends a call that sleeps. A process that has no processor
misses looks, so a pause of the machine counts as one."""

_AGAIN_S = 0.001
"""The time to the next look if an overdue call is in the driver's own work. A protocol that sends
without end is there most of the time."""


class Hung(BaseException):
    """A call took too long. It is not an `Exception`, so that a protocol's `except Exception` does
    not catch it."""


class Watchdog:
    """Watches the calls that one function makes. In the functions `driver` and `others`, the driver
    does its own work."""

    def __init__(self, function: object, driver: object, *others: object) -> None:
        self._call = getattr(function, "__code__", None)
        self._driver = [getattr(each, "__code__", None) for each in (driver, *others)]
        self._seen: FrameType | None = None
        self._looks = 0

    def start(self) -> None:
        """Starts the timer. A forked process must start its own."""
        signal.signal(signal.SIGALRM, self._look)
        signal.setitimer(signal.ITIMER_REAL, LOOK_S, LOOK_S)

    def _look(self, _: int, frame: FrameType | None) -> None:
        inner = None
        while frame is not None and frame.f_code is not self._call:
            inner, frame = frame, frame.f_back
        if frame is None or frame is not self._seen:
            self._seen, self._looks = frame, 0
            return
        self._looks += 1
        if self._looks < LOOKS:
            return
        if inner is not None and inner.f_code in self._driver:
            signal.setitimer(signal.ITIMER_REAL, _AGAIN_S, LOOK_S)
        else:
            self._seen = None
            raise Hung(f"one call took over {LOOK_S * LOOKS:.0f} s; return sooner")
