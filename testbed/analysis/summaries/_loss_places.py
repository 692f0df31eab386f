"""Says on which links a network loses packets, and on which side of the core.

The side explains the core load: a packet that is lost after the core has already been counted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from topologies.graph import Graph
from topologies.parts import _levels, _link_kinds

_BEFORE, _AFTER, _NEITHER = "before", "after", ""


def describe_loss_places(graphs: Sequence[Graph]) -> str:
    """Returns a clause such as "loss applies on the receivers' links, after the core"; "" if no
    graph has loss."""
    kinds: dict[str, None] = {}
    sides = set()
    for graph in graphs:
        for kind, side in _find_lossy_links(graph):
            kinds[kind] = None
            sides.add(side if graph.cores and not graph.near else _NEITHER)
    if not kinds:
        return ""
    *others, last = kinds
    places = f"{', '.join(others)} and {last}" if others else last
    clause = f"loss applies on the {places}"
    if _NEITHER not in sides:
        clause += f", {' and '.join(sorted(sides, reverse=True))} the core"
    return clause + _describe_bursts(graphs)


def _describe_bursts(graphs: Sequence[Graph]) -> str:
    """Returns a clause on bursts, which slow gossip far more than independent loss; "" if there are
    none."""
    impairments = set()
    for graph in graphs:
        for host in graph.hosts:
            impairments |= {host.send, host.receive}
        for link in graph.links:
            impairments |= {link.up, link.down}
    in_bursts = {each.burst_packets is not None for each in impairments if each.loss_ratio}
    if True not in in_bursts:
        return ""
    return ", partly in bursts" if False in in_bursts else ", in bursts"


def _find_lossy_links(graph: Graph) -> Iterator[tuple[str, str]]:
    """Yields the kind, and the side of the core, of the lossy directions of links."""
    if any(host.send.loss_ratio for host in graph.hosts):
        yield _link_kinds.SENDERS, _BEFORE
    if any(link.up.loss_ratio or link.down.loss_ratio for link in graph.links):
        hops: dict[str, int] = {}
        for level, routers in enumerate(_levels.group_routers_by_level(graph)):
            hops |= dict.fromkeys(routers, level)
        links = {link.name: link for link in graph.links}
        for name, kind in _link_kinds.classify_router_links(graph).items():
            link = links[name]
            for sender, receiver in (link.upper, link.lower), (link.lower, link.upper):
                if not link.leaving(sender).loss_ratio:
                    continue
                if hops.get(sender) == hops.get(receiver):
                    yield kind, _NEITHER
                else:
                    yield kind, _BEFORE if hops[sender] > hops[receiver] else _AFTER
    if any(host.receive.loss_ratio for host in graph.hosts):
        yield _link_kinds.RECEIVERS, _AFTER
