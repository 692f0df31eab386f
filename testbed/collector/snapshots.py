"""The routers' cumulative packet counts at one time, and their sums for the core and each link.

The sums are computed on demand, because they take longer than the reading, and most callers need
only the core's.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from testbed.emulator.counters.by_run import RouterReading
from testbed.records import loads
from testbed.records.fidelity.packet_counts import Count, select_leaving_core
from topologies.graph import Graph


@dataclass(frozen=True)
class Snapshot:
    """The counters of some routers of `graph` at one time."""

    graph: Graph
    times_ns: Mapping[str, int]
    """When each router was read, on the agents' clock."""
    by_run: Mapping[str, RouterReading] = field(default_factory=dict)
    """Each router's counters by run. Empty if the counters cannot tell runs apart."""
    totals: Sequence[Count] = ()
    """The counts of all traffic since the session began, if they were read."""

    @property
    def time_ns(self) -> int:
        """The time of the earliest reading, which is a core router's."""
        return min(self.times_ns.values())


@dataclass(frozen=True)
class Load:
    """The traffic of one run in a snapshot, or all traffic if `run` is None."""

    snapshot: Snapshot
    run: int | None = None
    data_types: Container[int] = ()
    """The message types that carry a payload."""

    @cached_property
    def core(self) -> list[Count]:
        """The counts whose sum is the core's load."""
        graph = self.snapshot.graph
        return select_leaving_core(graph, self._list_counts(list_core_routers(graph)))

    @property
    def core_packets(self) -> int:
        return sum(count.packets for count in self.core)

    @cached_property
    def traffic(self) -> loads.TrafficCounts:
        """The packets and bytes of each router and link."""
        counts = self._list_counts(self.snapshot.by_run)
        return loads.sum_traffic_counts(self.snapshot.graph, counts, self.data_types, with_own=True)

    def _list_counts(self, routers: Iterable[str]) -> Sequence[Count]:
        """Returns this load's counts at these routers. The totals are not split by router."""
        if self.run is None:
            return self.snapshot.totals
        counts = []
        for router in routers:
            if reading := self.snapshot.by_run.get(router):
                counts += reading.counts.get(self.run, [])
        return counts


def list_core_routers(graph: Graph) -> list[str]:
    """Returns the routers whose counters give the core's load. The detour routers are outside the
    core, but send some packets back into it, which must count only once. A network without a core
    has its root router instead."""
    return [*sorted(graph.cores or [graph.core.name]), *sorted(graph.detour_routers)]
