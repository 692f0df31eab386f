"""The links of a network with `clock = "skip"`: the kernel drops datagrams by their tickets.

It delays nothing. `testbed.emulator.hosts._skipping_process` holds each datagram for its delay.
"""

from __future__ import annotations

from dataclasses import replace

from testbed.emulator.shaping.backend import Nodes, ports
from testbed.emulator.shaping.backend_choice import choose_for
from testbed.emulator.shaping.nftables import Nftables
from testbed.emulator.shaping.shaper import Shaper
from topologies.graph import Graph, Impairment


class HashedLoss(Nftables):
    _hashes_tickets = True


_BACKEND = HashedLoss()


def apply(net: Nodes, graph: Graph) -> Shaper:
    """Applies the losses of a graph, and reads them back. Raises `ShapingError`."""
    lossy = [
        replace(port, impairment=Impairment(loss_ratio=port.impairment.loss_ratio))
        for port in ports(graph)
        if port.impairment.loss_ratio
    ]
    shaper = Shaper(net, choose_for(lossy, [_BACKEND]) if lossy else None, lossy)
    shaper.apply()
    return shaper
