"""Counts the drops of a running network's lossy links in consecutive periods, for saved runs."""

import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from testbed.emulator.shaping.measured_loss import LinkCounts
from testbed.errors import TestbedError
from testbed.live.impairments import LinkImpairments
from testbed.live.link_losses import DirectionLoss, list_shaped_directions
from topologies.graph import Graph
from topologies.links import link_kinds


class LossPeriod(NamedTuple):
    """The dropped and offered packets of each lossy link direction in one time interval. `backend`
    is the mechanism that dropped them, such as netem."""

    since_ns: int
    until_ns: int
    backend: str
    links: list[LinkCounts]
    ended_ns: int
    """The end on the machine's monotonic clock, which serves as the period's unique ID. `since_ns`
    and `until_ns` are on the agents' clock, which may be virtual."""


class LossPeriods:
    """Divides the links' cumulative drop counts into periods. `hosts` are the hosts' names."""

    def __init__(
        self,
        links: LinkImpairments,
        hosts: set[str],
        now_ns: Callable[[], int],
        graph: Graph | None = None,
    ) -> None:
        """`now_ns` reads the agents' clock. Levels are counted from the core of `graph`, because a
        gossip may name another core than its network has."""
        self._links, self._hosts, self._now_ns = links, hosts, now_ns
        self._kinds: dict[frozenset[str], str] = {}
        """The category under which each link between routers is reported, keyed by the names of its
        two routers."""
        if graph and links.net.graph:
            kinds = link_kinds.classify_router_links(graph)
            self._kinds = {
                frozenset((each.upper, each.lower)): kinds[each.name] for each in graph.links
            }
        self._periods: list[LossPeriod] = []
        self._since_ns: int | None = None
        self._start_counts: dict[Any, tuple[int, int]] = {}
        """The counts (dropped, offered) of each link direction at the start of this period."""

    def end_period(self) -> None:
        """Ends the current period, and begins the next. If a link was changed during the period,
        only its packets since that change are counted."""
        # If the counters cannot be read, the module `packet_balance` reports the error.
        with suppress(TestbedError, OSError):
            directions = [*list_shaped_directions(self._links)]
            start_counts, self._start_counts = self._start_counts, {}
            links, occurrences = [], Counter[Any]()
            for each in directions:
                key = each.sender, each.receiver, each.loss_ratio
                occurrences[key] += 1  # numbers parallel links, to tell them apart
                if counts := each.counts:
                    self._start_counts[key, occurrences[key]] = counts
                    counts = _subtract(counts, start_counts.get((key, occurrences[key]), (0, 0)))
                links.append(LinkCounts(self._classify(each), (each.loss_ratio,), counts))
            now_ns = self._now_ns()
            if links and self._since_ns is not None:
                backends = {each.backend for each in directions}
                backend = "netem" if "netem" in backends else min(backends)
                self._periods.append(
                    LossPeriod(self._since_ns, now_ns, backend, links, time.monotonic_ns())
                )
            self._since_ns = now_ns

    def select(self, start_ns: int, stop_ns: int) -> list[LossPeriod]:
        """Returns the periods with lossy links that overlap an interval."""
        return [p for p in self._periods if p.since_ns < stop_ns and p.until_ns > start_ns]

    def _classify(self, direction: DirectionLoss) -> str:
        """Returns the category under which the loss of a link direction is reported."""
        if direction.receiver in self._hosts:
            return link_kinds.RECEIVERS
        if direction.sender in self._hosts:
            return link_kinds.SENDERS
        ends = frozenset((direction.sender, direction.receiver))
        return self._kinds.get(ends, "links between routers or switches")


def _subtract(counts: tuple[int, int], start_counts: tuple[int, int]) -> tuple[int, int]:
    """Returns the growth of the counts (dropped, offered), or the counts if they were reset."""
    dropped, offered = counts[0] - start_counts[0], counts[1] - start_counts[1]
    return (dropped, offered) if dropped >= 0 and offered >= 0 else counts
