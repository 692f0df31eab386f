"""Sums the packets that a network's lossy links have dropped, by kind of link, for its manifest."""

from __future__ import annotations

from typing import Any

from testbed.emulator.shaping.backend import Later, Port, ports
from testbed.emulator.shaping.shaper import Shaper
from topologies.graph import Graph
from topologies.parts import _link_kinds


def sum_by_kind(graph: Graph, shaper: Shaper, later: Later) -> dict[str, Any]:
    """Returns the manifest's field `link_loss`; nothing if no link has loss. It has one entry for
    each kind of lossy link, in the order in which a packet meets them:

    - `links`: the kind, such as "level 1 links".
    - `configured`: the lowest and the highest loss ratio of these links, at any time.
    - `dropped`, `offered`: packets; None if the backend has no count.
    - `expected`: the mean of `dropped` at the configured ratios; None if these changed.
    """
    lossy = [port for port in ports(graph, later) if any(_list_ratios(port))]
    if not lossy:
        return {}
    router_links = _link_kinds.classify_router_links(graph)
    kinds = _link_kinds.SENDERS, *router_links.values(), _link_kinds.RECEIVERS
    by_kind: dict[str, list[Port]] = {kind: [] for kind in kinds}
    for port in lossy:
        if port.bridged:
            kind = _link_kinds.SENDERS if port.inward else _link_kinds.RECEIVERS
        else:
            kind = router_links[graph.link(port.router, port.to).name]
        by_kind[kind].append(port)
    counts = shaper._measure_loss()
    entries = [{"links": kind, **_sum_ports(own, counts)} for kind, own in by_kind.items() if own]
    return {"link_loss": entries}


def _list_ratios(port: Port) -> set[float]:
    return {each.loss_ratio for each in (port.impairment, *port.later)}


def _sum_ports(own: list[Port], counts: dict[tuple[str, str], tuple[int, int]]) -> dict[str, Any]:
    ratios = {ratio for port in own for ratio in _list_ratios(port)}
    entry: dict[str, Any] = {"configured": [min(ratios), max(ratios)]}
    if any((port.router, port.way) not in counts for port in own):
        return entry | {"dropped": None, "offered": None, "expected": None}
    entry |= {"dropped": 0, "offered": 0, "expected": 0.0}
    for port in own:
        dropped, offered = counts[port.router, port.way]
        entry["dropped"] += dropped
        entry["offered"] += offered
        entry["expected"] += port.impairment.loss_ratio * offered
    if any(len(_list_ratios(port)) > 1 for port in own):
        entry["expected"] = None
    return entry
