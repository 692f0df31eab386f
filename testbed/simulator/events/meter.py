"""Reads the load of the core and of each router while a simulated run goes on."""

from collections.abc import Callable
from typing import Any

from testbed.simulator.events.hops import HEADERS_BYTES
from testbed.simulator.events.traffic import Traffic


class Meter:
    """Moves a run's new `traffic` to `total` at each reading, so that a reading costs no more than
    the datagrams since the last one.

    `find_next_ns` maps the time of a reading to that of the next one; both count from `start_ns`.
    `sum_by_place` returns an array with the traffic of each router and link; with None, only the
    core is read.
    """

    def __init__(
        self,
        traffic: Traffic,
        start_ns: int,
        find_next_ns: Callable[[int], int],
        sum_by_place: Callable[[Traffic], Any] | None,
    ) -> None:
        self._traffic, self._start_ns, self._find_next_ns = traffic, start_ns, find_next_ns
        self._sum_by_place = sum_by_place
        self.total = Traffic()
        self.readings = [(0, 0, 0, sum_by_place(self.total) if sum_by_place else None)]
        """The time since `start_ns`, and the core's packets, its IP bytes and the traffic of all
        routers and links so far."""
        self.due_ns = start_ns + find_next_ns(0)

    def read(self, time_ns: int | None = None) -> None:
        """Adds the reading that is due, or with `time_ns` the one at the end of the run."""
        _, packets, byte_count, by_place = self.readings[-1]
        for (way, _, size), datagrams in self._traffic.items():
            if crossings := len(way.exits) - len(way.returns):
                packets += crossings * datagrams
                byte_count += crossings * datagrams * (size + HEADERS_BYTES)
        if self._sum_by_place and self._traffic:
            by_place = by_place + self._sum_by_place(self._traffic)
        self.total.take(self._traffic)
        elapsed_ns = (self.due_ns if time_ns is None else time_ns) - self._start_ns
        self.readings.append((elapsed_ns, packets, byte_count, by_place))
        self.due_ns = self._start_ns + self._find_next_ns(elapsed_ns)
