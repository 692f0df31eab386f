"""Waits for descriptors and for times, in the single thread of the driver."""

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from select import EPOLLIN, EPOLLOUT, epoll
from time import monotonic_ns

Work = Callable[[int], None]
"""Gets the time when it was due, or for a descriptor the time now, in monotonic nanoseconds."""


class EventLoop:
    """Calls work when a descriptor is ready, or when its time has come."""

    def __init__(self) -> None:
        self._epoll = epoll()
        self._handlers: dict[int, Work] = {}
        self._timers: list[tuple[int, int, Work]] = []
        self._serials = count()

    def read(self, source: int, reader: Work) -> None:
        """Registers `reader` to be called, with the time in ns, whenever the descriptor `source` is
        readable. `forget` unregisters it."""
        self._handlers[source] = reader
        self._epoll.register(source, EPOLLIN)

    def write(self, sink: int, writer: Work) -> None:
        """Registers `writer` to be called, with the time in ns, whenever the descriptor `sink` is
        writable. `forget` unregisters it."""
        self._handlers[sink] = writer
        self._epoll.register(sink, EPOLLOUT)

    def forget(self, source: int) -> None:
        if self._handlers.pop(source, None) is not None:
            self._epoll.unregister(source)

    def at(self, due_ns: int, work: Work) -> None:
        """Schedules `work` for a time on the monotonic clock."""
        heappush(self._timers, (due_ns, next(self._serials), work))

    def turn(self) -> None:
        """Runs the timers that are due, then waits for the next one and handles ready
        descriptors."""
        while self._timers[0][0] <= monotonic_ns():
            due_ns, _, work = heappop(self._timers)
            work(due_ns)
        patience_s = max(0.0, (self._timers[0][0] - monotonic_ns()) / 1e9)
        for source, _ in self._epoll.poll(patience_s):
            if source in self._handlers:  # the previous reader may have ended this one
                self._handlers[source](monotonic_ns())
