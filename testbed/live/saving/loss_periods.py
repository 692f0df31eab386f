"""Counts the drops of a running network's lossy links in consecutive periods, for saved runs."""

import time
from collections import Counter
from contextlib import suppress
from typing import Any, NamedTuple

from testbed.emulator.shaping.measured_loss import LinkCounts
from testbed.errors import TestbedError
from testbed.live.link_losses import Direction, list_shaped_directions
from topologies.links import link_kinds


class LossPeriod(NamedTuple):
    since_ns: int
    until_ns: int
    backend: str
    links: list[LinkCounts]


class LossPeriods:
    def __init__(self, net: Any, hosts: set[str]) -> None:
        self._net, self._hosts = net, hosts
        self._kinds: dict[frozenset[str], str] = {}
        """The kinds of the topology's own links between routers, by their ends."""
        if net.graph:
            kinds = link_kinds.classify_router_links(net.graph)
            self._kinds = {
                frozenset((each.upper, each.lower)): kinds[each.name] for each in net.graph.links
            }
        self._periods: list[LossPeriod] = []
        self._since_ns = 0
        self._before: dict[Any, tuple[int, int]] = {}

    def end_period(self) -> None:
        """Ends the present period, and begins the next. A link that has been changed in a period
        contributes its packets since then."""
        with suppress(TestbedError, OSError):  # the packet balance reports it
            directions = [*list_shaped_directions(self._net)]
            before, self._before = self._before, {}
            links, places = [], Counter[Any]()
            for each in directions:
                place = each.sender, each.receiver, each.loss_ratio
                places[place] += 1  # it tells parallel links apart
                if counts := each.counts:
                    self._before[place, places[place]] = counts
                    counts = _subtract(counts, before.get((place, places[place]), (0, 0)))
                links.append(LinkCounts(self._classify(each), (each.loss_ratio,), counts))
            now_ns = time.monotonic_ns()
            if links and self._since_ns:
                backends = {each.backend for each in directions}
                backend = "netem" if "netem" in backends else min(backends)
                self._periods.append(LossPeriod(self._since_ns, now_ns, backend, links))
            self._since_ns = now_ns

    def select(self, start_ns: int, stop_ns: int) -> list[LossPeriod]:
        """Returns the periods with lossy links that overlap an interval."""
        return [p for p in self._periods if p.since_ns < stop_ns and p.until_ns > start_ns]

    def _classify(self, direction: Direction) -> str:
        if direction.receiver in self._hosts:
            return link_kinds.RECEIVERS
        if direction.sender in self._hosts:
            return link_kinds.SENDERS
        ends = frozenset((direction.sender, direction.receiver))
        return self._kinds.get(ends, "links between routers or switches")


def _subtract(counts: tuple[int, int], before: tuple[int, int]) -> tuple[int, int]:
    """Returns the growth of the counts (dropped, offered), or all of them if they began anew."""
    dropped, offered = counts[0] - before[0], counts[1] - before[1]
    return (dropped, offered) if dropped >= 0 and offered >= 0 else counts
