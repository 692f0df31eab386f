"""A timer that epoll can wait for. The timeout of epoll has only whole milliseconds in Python."""

from __future__ import annotations

import ctypes
import os
from struct import Struct

_CLOCK_MONOTONIC, _NONBLOCK, _CLOEXEC, _ABSOLUTE = 1, 0o4000, 0o2000000, 1

_ITIMERSPEC = Struct("4l")  # the interval and the time, each as seconds and nanoseconds

libc = ctypes.CDLL(None, use_errno=True)
# The timer is set for each round, which never blocks. So that call neither releases the GIL nor
# saves errno. Functions are looked up at their first call, because macOS lacks them.
_libc_with_gil = ctypes.PyDLL(None)


class Timer:
    """A wrapper around timerfd_create(2): a file descriptor that becomes readable at a set time."""

    def __init__(self) -> None:
        self.descriptor = libc.timerfd_create(_CLOCK_MONOTONIC, _NONBLOCK | _CLOEXEC)
        if self.descriptor < 0:
            raise OSError(ctypes.get_errno(), "timerfd_create")
        self._at_ns = 0

    def set(self, at_ns: int) -> None:
        """Makes the descriptor readable at a monotonic time, and not before. 0 disarms the
        timer."""
        if at_ns != self._at_ns:
            self._at_ns = at_ns
            setting = _ITIMERSPEC.pack(0, 0, at_ns // 1_000_000_000, at_ns % 1_000_000_000)
            if _libc_with_gil.timerfd_settime(self.descriptor, _ABSOLUTE, setting, None):
                raise OSError(f"timerfd_settime refuses the time {at_ns} ns")

    def clear(self) -> None:
        self._at_ns = 0
        try:
            os.read(self.descriptor, 8)
        except BlockingIOError:
            pass
