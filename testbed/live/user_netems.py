"""Finds the loss that a user has set or removed with `tc` on a kernel that has netem.

No shaper knows these queues. Their counts are left out, because `tc qdisc change` does not reset
them, so they may include packets of an earlier setting.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from testbed.emulator.kernel import queue_counts
from testbed.emulator.network.links import channel_of
from testbed.emulator.shaping.netem import Netem
from testbed.errors import TestbedError
from testbed.live.layout import get_peer_node
from topologies.links.impairments import PERFECT


class UserLosses(NamedTuple):
    queues: list[tuple[str, str, float]]
    """The sender, the receiver and the loss ratio of each lossy queue. The ratio is NaN if it
    cannot be derived from the queue's loss model."""
    replaced: set[tuple[str, str]]
    """The directions in which the loss that the testbed has set no longer applies."""


def read_losses(net: Any) -> UserLosses:
    is_netem = net.graph is not None and net.shaping and net.shaping.backend == Netem.name
    shaped = net._read_port_impairments() if is_netem else {}
    found = UserLosses([], set())
    for direction, queues in list_queues(net):
        ratios = Netem.list_loss_ratios(queues)
        own = shaped.get(direction, PERFECT)
        # netem rounds each probability to 32 bits, and a burst multiplies the error by its length.
        tolerance = Netem.resolution * (own.burst_packets or 1) * 2
        if not abs(sum(ratios) - own.loss_ratio) <= tolerance:
            found.queues.extend((*direction, ratio) for ratio in ratios)
            if direction in shaped:
                found.replaced.add(direction)
    return found


def list_queues(net: Any) -> Iterator[tuple[tuple[str, str], list[queue_counts.Queue]]]:
    """Yields each direction of a link, with the kernel's queues at its sender."""
    by_namespace: dict[Any, dict[str, list[queue_counts.Queue]]] = {}
    for node in (*net.hosts, *net.routers, *net.switches):
        namespace = node if node.inNamespace else None
        if namespace not in by_namespace:
            with suppress(OSError, TestbedError), channel_of(node) as channel:  # it may be stopped
                by_namespace[namespace] = queue_counts.read(channel)
        for intf in node.intfList() if namespace in by_namespace else ():
            link = intf.link
            if getattr(link, "intf1", None) and link.intf2:
                queues = by_namespace[namespace].get(intf.name, [])
                yield (node.name, get_peer_node(intf).name), queues
