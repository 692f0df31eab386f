"""Finds the lossy netem queues that a user has made with `tc` on a kernel that has netem.

No shaper knows these queues. Their counts are left out, because `tc qdisc change` does not reset
them, so they may include packets of an earlier setting.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from testbed._interactive.layout import get_peer_node
from testbed.emulator.network.links import channel_of
from testbed.emulator.shaping.netem import Netem


def list_losses(net: Any) -> Iterator[tuple[str, str, float]]:
    """Yields the sender, the receiver and the loss ratio of each queue. The ratio is NaN if it
    cannot be derived from the queue's loss model."""
    shaped = net._read_losses() if net.shaping and net.shaping.backend == Netem.name else {}
    by_namespace: dict[Any, dict[str, list[float]]] = {}
    for node in (*net.hosts, *net.routers, *net.switches):
        namespace = node if node.inNamespace else None
        if namespace not in by_namespace:
            with channel_of(node) as channel:
                by_namespace[namespace] = Netem._read_loss_ratios(channel)
        ratios = by_namespace[namespace]
        for intf in node.intfList() if ratios else ():
            if not intf.link:
                continue
            direction = node.name, get_peer_node(intf).name
            for ratio in ratios.get(intf.name, ()):
                # netem rounds each of the four probabilities of a burst model.
                if not math.isclose(ratio, shaped.get(direction, 0), rel_tol=1e-4, abs_tol=1e-9):
                    yield *direction, ratio
