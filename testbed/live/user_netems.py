"""Finds the loss that a user has set or removed with `tc` on a kernel that has netem.

The testbed does not manage such queues. It does not read their packet counts, because
`tc qdisc change` does not reset them, so they may include packets from an earlier setting.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from testbed.emulator.kernel import queue_counts
from testbed.emulator.network import Network
from testbed.emulator.network.links import open_netlink_socket
from testbed.emulator.shaping.netem import Netem
from testbed.errors import TestbedError
from testbed.live.impairments import Direction, LinkImpairments
from testbed.live.layout import get_peer_node
from topologies.links.impairments import PERFECT


class UserLosses(NamedTuple):
    queues: list[tuple[str, str, float]]
    """The sender, the receiver and the loss ratio of each lossy queue. The ratio is NaN if it
    cannot be derived from the queue's loss model."""
    replaced: set[Direction]
    """The directions in which the loss that the testbed has set no longer applies."""


def read_losses(links: LinkImpairments) -> UserLosses:
    """Returns the netem queues whose loss differs from the loss that the testbed has set."""
    net = links.net
    is_netem = net.shaping is not None and net.shaping.backend == Netem.name
    shaped = links.read_port_impairments() if is_netem else {}
    found = UserLosses([], set())
    for direction, queues in list_queues(net):
        ratios = Netem.list_loss_ratios(queues)
        expected = shaped.get(direction, PERFECT)
        # netem rounds each probability to 32 bits, and a burst multiplies the error by its length.
        tolerance = Netem.resolution * (expected.burst_packets or 1) * 2
        if not abs(sum(ratios) - expected.loss_ratio) <= tolerance:
            found.queues.extend((*direction, ratio) for ratio in ratios)
            if direction in shaped:
                found.replaced.add(direction)
    return found


def list_queues(net: Network) -> Iterator[tuple[Direction, list[queue_counts.Queue]]]:
    """Yields each direction of a link, with the kernel's queues at its sender."""
    by_namespace: dict[Any, dict[str, list[queue_counts.Queue]]] = {}
    for node in (*net.hosts, *net.routers, *net.switches):
        namespace = node if node.inNamespace else None
        if namespace not in by_namespace:
            # The node may have been stopped.
            with suppress(OSError, TestbedError), open_netlink_socket(node) as channel:
                by_namespace[namespace] = queue_counts.read(channel)
        for intf in node.intfList() if namespace in by_namespace else ():
            link = intf.link
            if getattr(link, "intf1", None) and link.intf2:
                queues = by_namespace[namespace].get(intf.name, [])
                yield (node.name, get_peer_node(intf).name), queues
