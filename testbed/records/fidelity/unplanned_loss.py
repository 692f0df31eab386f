"""Counts packet losses that the experiment did not configure, at moments when no datagram is in
flight.

Each count covers the time since the previous one, because different losses may be excused in each.
`testbed.records.fidelity.conservation.unplanned_losses` says which losses count.
"""

from collections.abc import Mapping

from testbed.experiment.plan.void_reasons import summarize_errors
from testbed.records.fidelity import conservation
from testbed.records.fidelity.packet_counts import KernelCounts
from topologies.graph import Graph


class UnplannedLoss:
    """Collects messages on one network's unplanned losses, and which losses are expected."""

    def __init__(self, graph: Graph) -> None:
        self.errors: list[str] = []
        self.excused = 0
        """Datagrams that found a socket full while a fault had stopped its agent."""
        self.unplugged: set[str] = set()
        """Hosts and routers at links that faults took down. Losses there are expected."""
        self.overflow_remedy = ""
        self._graph = graph
        self._stood: KernelCounts | None = None

    def mark_losses(self, stood: KernelCounts, kills: Mapping[int, int]) -> None:
        """Adds a message to `errors` for each unplanned loss since the last count, and starts a new
        count at the reading `stood`."""
        self.errors += self.found(stood, kills)
        self.discard_losses(stood)

    def found(self, stood: KernelCounts, kills: Mapping[int, int]) -> list[str]:
        """Returns messages on the unplanned losses between the last count and the reading `stood`.
        `kills` has the number of kills by node."""
        added = stood if self._stood is None else stood.since(self._stood)
        losses = summarize_errors(
            conservation.unplanned_losses(self._graph, added, kills, self.unplugged)
        )
        overflows = sum(host.overflows for host in added.hosts.values()) - self.excused
        if overflows:
            losses.append(
                f"{overflows} datagrams were dropped because an agent's socket buffer was "
                f"full{self.overflow_remedy}"
            )
        return losses

    def discard_losses(self, stood: KernelCounts) -> None:
        """Starts a new count, and forgets the losses since the last one."""
        self._stood, self.excused = stood, 0
