"""Applies loss in virtual time: the kernel drops each datagram by a hash of a number in its header.

It delays nothing. `testbed.emulator.hosts.skipping_process` holds each datagram for its delay.
"""

import warnings
from collections.abc import Iterable
from dataclasses import replace

from testbed.emulator.shaping.backend import Nodes, Port, ports
from testbed.emulator.shaping.backend_choice import BACKENDS, choose_for, probe_backend
from testbed.emulator.shaping.nftables import Nftables
from testbed.emulator.shaping.reshaping import reshape
from testbed.emulator.shaping.shaper import Shaper
from testbed.errors import Notice
from topologies.graph import Graph, Impairment


class HashedLoss(Nftables):
    _hashes_tickets = True


_BACKEND = HashedLoss()


def apply(net: Nodes, graph: Graph) -> Shaper:
    """Applies the losses of a graph, and reads them back. Raises `ShapingError`."""
    return change(Shaper(net, None, []), net, ports(graph))


def change(old: Shaper, net: Nodes, wanted: Iterable[Port]) -> Shaper:
    """Gives the ports their losses, and returns the shaper that now has them. A kernel that cannot
    hash draws them at random, with a warning. Raises `ShapingError`."""
    shaped = [
        replace(port, impairment=Impairment(loss_ratio=port.impairment.loss_ratio))
        for port in wanted
        if port.impairment.loss_ratio or (port.router, port.way) in old.wanted
    ]
    if not shaped:
        return old
    check_hash(port.impairment.loss_ratio for port in shaped)
    return reshape(old, net, choose_for(shaped, [_BACKEND, *BACKENDS]), shaped, seed=0)


def check_hash(loss_ratios: Iterable[float]) -> bool:
    """Returns whether these losses can follow the seed on this kernel, and warns if they cannot."""
    if not _needs_missing_hash(loss_ratios):
        return True
    warnings.warn(
        "warning: this kernel lacks the module nft_hash, so packet loss does not follow the "
        "seed, and runs with clock = skip are not reproducible",
        Notice,
        stacklevel=4,
    )
    return False


def is_random(graph: Graph) -> bool:
    """Returns whether the graph's losses will differ between repetitions, because this kernel
    cannot drop datagrams by a hash."""
    return _needs_missing_hash(each.loss_ratio for each in graph.impairments())


def _needs_missing_hash(loss_ratios: Iterable[float]) -> bool:
    is_lossy = any(0 < ratio < 1 for ratio in loss_ratios)
    return is_lossy and probe_backend(_BACKEND) is not None
