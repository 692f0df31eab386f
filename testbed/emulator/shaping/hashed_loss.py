"""Applies loss in virtual time: the kernel drops each datagram by a hash of a number in its header.

It delays nothing. `testbed.emulator.hosts.skipping_process` holds each datagram for its delay.
"""

import warnings
from dataclasses import replace

from testbed.emulator.shaping.backend import Nodes, ports
from testbed.emulator.shaping.backend_choice import BACKENDS, choose_for, probe_backend
from testbed.emulator.shaping.nftables import Nftables
from testbed.emulator.shaping.shaper import Shaper
from testbed.errors import Notice
from topologies.graph import Graph, Impairment


class HashedLoss(Nftables):
    _hashes_tickets = True


_BACKEND = HashedLoss()


def apply(net: Nodes, graph: Graph) -> Shaper:
    """Applies the losses of a graph, and reads them back. A kernel that cannot hash draws them at
    random, with a warning. Raises `ShapingError`."""
    lossy = [
        replace(port, impairment=Impairment(loss_ratio=port.impairment.loss_ratio))
        for port in ports(graph)
        if port.impairment.loss_ratio
    ]
    backend = choose_for(lossy, [_BACKEND, *BACKENDS]) if lossy else None
    if is_random(graph):
        warnings.warn(
            "warning: this kernel lacks the module nft_hash, so packet loss does not follow the "
            "seed, and runs with clock = skip are not reproducible",
            Notice,
            stacklevel=2,
        )
    shaper = Shaper(net, backend, lossy)
    shaper.apply()
    return shaper


def is_random(graph: Graph) -> bool:
    """Returns whether the graph's losses will differ between repetitions, because this kernel
    cannot drop datagrams by a hash."""
    is_lossy = any(0 < each.loss_ratio < 1 for each in graph.impairments())
    return is_lossy and probe_backend(_BACKEND) is not None
