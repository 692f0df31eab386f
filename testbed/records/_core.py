"""Which of the routers' counts make the load of the core."""

from __future__ import annotations

from collections.abc import Iterable

from testbed.records.fidelity.packet_counts import Count
from topologies.graph import Graph


def leaving_core(graph: Graph, counts: Iterable[Count]) -> list[Count]:
    """The counts of packets where they leave the core. So a packet that crosses several core
    routers counts once."""
    cores = graph.cores
    return [each for each in counts if each.router in cores and each.target(graph) not in cores]
