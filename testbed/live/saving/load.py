"""The packets that the routers have counted for live gossip."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from testbed.records import loads
from testbed.records.fidelity.packet_counts import Count


class Load(NamedTuple):
    """The kernel's cumulative packet counts at one moment."""

    core: Sequence[Count]
    """The counts whose sum is the core's load."""
    sum_amounts: Callable[[], loads.TrafficCounts]
    """Computes `amounts` on demand, because most callers need only the core's counts."""

    @property
    def amounts(self) -> loads.TrafficCounts:
        """The packets and bytes of each router and link."""
        return self.sum_amounts()

    @property
    def core_packets(self) -> int:
        return sum(count.packets for count in self.core)
