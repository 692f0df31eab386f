"""Which of the routers' counts make the load of the core, and how often they are read."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from testbed.experiment import Cell
from testbed.experiment.settings import gossips_forever
from testbed.records.fidelity.packet_counts import Count
from topologies.graph import Graph

_FEW_WAYS = 64
"""So many counters of a run are cheap to read in any group. A router with 8 devices has them."""


def read_periods(cell: Cell, everywhere: Sequence[int]) -> Sequence[int]:
    """The periods of a saturated run after which the core is read; all routers are read after
    those of `everywhere`.

    A run has a counter for each way through the core. If these outnumber the hosts, a reading in
    each period would cost more than the gossip. Only hosts that may fall silent need it then.
    """
    graph = cell.graph()
    ways = sum((len(graph.adjacent(at)) + len(graph.subnets_of(at))) ** 2 for at in graph.cores)
    if ways > max(cell.nodes, _FEW_WAYS) and gossips_forever(cell.protocol, cell.options):
        return everywhere
    return range(everywhere[-1] + 1)


def leaving_core(graph: Graph, counts: Iterable[Count]) -> list[Count]:
    """The counts of packets where they leave the core. So a packet that crosses several core
    routers counts once."""
    return [c for c in counts if graph.leaves_core(c.router, c.input, c.target(graph))]
