"""Defines `Epidemic`, the data for replaying one multicast: when each host received it, and which
packets crossed each link.

`epidemics` makes it from the tables of a run, and `testbed.teaching.site` from a run in a browser,
where there is no pandas.
"""

import math
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise

from agents.groups import ALL, NEIGHBOURS, encode_group_as_peer
from testbed.reports.html.network_layout import Layout
from topologies.graph import Graph

SHADES = 8
SAMPLES = 100


@dataclass(frozen=True)
class Link:
    """A link of two routers, and the packets that crossed it, both directions together."""

    lower: str
    upper: str
    packets: int
    times: Sequence[float] = ()
    """When they were sent, sorted; empty if that is not known."""
    title: str = ""
    """Its routers, as people call them."""


@dataclass(frozen=True)
class Partition:
    """Hosts that a partition or a failed link cut off from the source."""

    hosts: int
    periods: Sequence[tuple[float, float]]
    """The begin and end of each disconnection, in rounds. The end is infinite if the run ended
    first."""
    frames: Sequence[tuple[float, float, float, float]]
    """The x, y, width and height of the rectangles that enclose these hosts in the drawing."""

    def describe(self) -> str:
        begin, end = self.periods[0][0], self.periods[-1][1]
        who = "1 host was" if self.hosts == 1 else f"{self.hosts:,} hosts were"
        how_often = f" {len(self.periods)} times" if self.periods[1:] else ""
        since = f"round {round(begin, 1):g}" if begin else "the start"
        until = "the end" if math.isinf(end) else f"round {round(end, 1):g}"
        return f"{who} cut off from the source{how_often}, from {since} until {until}"


@dataclass(frozen=True)
class Epidemic:
    """One multicast: when each host got it, and which host sent it. Lists have an entry for each
    host."""

    cell: int
    run: int
    runs: int
    """The number of runs from which it was chosen."""
    messages: int
    """The number of multicasts, if the run is a stream. The packets on links are for all of
    them."""
    times: list[float | None]
    """When each host got the multicast, in rounds; None if it never did."""
    parents: list[int]
    """Who sent a host its first copy; -1 for the source."""
    faulty: frozenset[int]
    """Hosts that were dead, stopped or cut off at the end of the run."""
    links: list[Link]
    whole: bool
    """Whether no packet was meant to be lost, so that those sent also passed the routers."""
    core_router: str
    """Empty on a map, which counts at the busiest link instead."""
    core: list[float]
    """The times at which packets were sent that had to cross the core router, sorted."""
    layout: Layout
    traced: bool = True
    """Whether the packets are known. Nobody writes down those of programs."""
    large: bool = False
    """Whether some messages took several packets. Each of them counts as one."""
    failed_runs: int = 0
    """If it was chosen because it missed hosts: how many of the `runs` did."""
    partitions: Sequence[Partition] = ()

    @property
    def nodes(self) -> int:
        return len(self.times)

    @cached_property
    def last(self) -> float:
        """When the multicast reached the last host that it ever reached."""
        return max(self.curve, default=0.0)

    @property
    def curve(self) -> list[float]:
        """The times at which hosts had the multicast, sorted."""
        return sorted(time for time in self.times if time is not None)

    def shade(self, time: float) -> int:
        """Returns the index of the colour shade for a time. The epidemic is divided into `SHADES`
        equal intervals."""
        return min(int(SHADES * time / self.last), SHADES - 1) if self.last else 0

    def crossed(self, link: Link | None = None) -> list[int]:
        """Returns how many packets had crossed a link at the start, and after each of `SAMPLES`
        equal time steps. The default is the busiest link of a map, or else the core router."""
        link = link or self.busiest
        times = link.times if link else self.core
        steps = [self.last * step / SAMPLES for step in range(SAMPLES + 1)]
        return [bisect_right(times, step) for step in steps[:-1]] + [len(times)]

    @cached_property
    def busiest(self) -> Link | None:
        """The link with the most packets, if the network is drawn as a map; otherwise None."""
        used = (link for link in self.links if link.packets and not self.core_router)
        return max(used, key=lambda link: link.packets, default=None)

    @property
    def counted_at(self) -> str:
        """A phrase that says where `crossed` counts packets, such as "through the core router";
        empty if none are counted."""
        if self.busiest:
            return f"{self.way} this run's busiest link, {self.busiest.title}"
        return f"{self.way} the core router" if self.traced and self.core_router else ""

    @property
    def way(self) -> str:
        """Where packets went that had to cross the core router."""
        return "through" if self.whole else "towards"

    @property
    def reached(self) -> int:
        """The number of hosts that got the multicast."""
        return len(self.curve)


def list_paths(
    graph: Graph, subnets: Sequence[str], home: int, target: int
) -> list[tuple[str, ...]]:
    """Returns the routers on the paths from the subnet `home` to another subnet, or to the other
    subnets of a multicast group."""
    if target == NEIGHBOURS:
        targets = {home}
    elif target == encode_group_as_peer(ALL):
        targets = set(range(len(subnets)))
    else:
        targets = {target if target >= 0 else encode_group_as_peer(ALL) - 1 - target}
    first = [graph.span(subnet).start for subnet in subnets]
    return [graph.path(first[home], first[other]) for other in targets - {home}]


def find_route(
    graph: Graph, subnets: Sequence[str], home: int, target: int
) -> tuple[frozenset[str], bool]:
    """Returns the links of a tree from the subnet `home` to another subnet or a multicast group,
    and whether they pass the core. Each link is named by its lower router."""
    paths = list_paths(graph, subnets, home, target)
    links = {
        here if graph.router(here).parent == there else there
        for path in paths
        for here, there in pairwise(path)
    }
    return frozenset(links), any(graph.core.name in path for path in paths)
