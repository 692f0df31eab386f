"""A timer that epoll can wait for. In Python, epoll's own timeout has only millisecond
resolution."""

from __future__ import annotations

import ctypes
import os

_CLOCK_MONOTONIC, _NONBLOCK, _CLOEXEC, _ABSOLUTE = 1, 0o4000, 0o2000000, 1

libc = ctypes.CDLL(None, use_errno=True)


class Timer:
    """A wrapper around timerfd_create(2): a file descriptor that becomes readable at a set time."""

    def __init__(self) -> None:
        self.descriptor = libc.timerfd_create(_CLOCK_MONOTONIC, _NONBLOCK | _CLOEXEC)
        if self.descriptor < 0:
            raise OSError(ctypes.get_errno(), "timerfd_create")
        self._itimerspec = (ctypes.c_long * 4)()
        self._at_ns = 0

    def set(self, at_ns: int) -> None:
        """Makes the descriptor readable at a monotonic time, and not before. 0 disarms the
        timer."""
        if at_ns != self._at_ns:
            self._at_ns = at_ns
            self._itimerspec[2], self._itimerspec[3] = divmod(at_ns, 1_000_000_000)
            if libc.timerfd_settime(self.descriptor, _ABSOLUTE, self._itimerspec, None):
                raise OSError(ctypes.get_errno(), "timerfd_settime")

    def clear(self) -> None:
        """Acknowledges that the timer has fired, so that the descriptor is no longer readable."""
        self._at_ns = 0
        try:
            os.read(self.descriptor, 8)
        except BlockingIOError:
            pass
