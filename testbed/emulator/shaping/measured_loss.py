"""Sums the packets that a network's lossy links have dropped, by kind of link, for its manifest."""

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple

from testbed.emulator.shaping.backend import Later, Port, ports
from testbed.emulator.shaping.shaper import Shaper
from topologies.graph import Graph
from topologies.links import link_kinds


class LinkCounts(NamedTuple):
    """One direction of a lossy link."""

    kind: str
    ratios: Collection[float]
    """The loss ratios that it has had while it was counted."""
    counts: tuple[int, int] | None
    """The packets (dropped, offered); None if the backend has no count."""


def sum_by_kind(graph: Graph, shaper: Shaper, later: Later) -> dict[str, Any]:
    """Returns the manifest's field `link_loss`; nothing if no link has loss. Its entries are in the
    order in which a packet meets the kinds of links."""
    lossy = [port for port in ports(graph, later) if any(_list_ratios(port))]
    if not lossy:
        return {}
    router_links = link_kinds.classify_router_links(graph)
    counts, links = shaper.measure_loss(), []
    for port in lossy:
        if port.bridged:
            kind = link_kinds.SENDERS if port.inward else link_kinds.RECEIVERS
        else:
            kind = router_links[graph.link(port.router, port.to).name]
        links.append(LinkCounts(kind, _list_ratios(port), counts.get((port.router, port.way))))
    kinds = [*dict.fromkeys([link_kinds.SENDERS, *router_links.values(), link_kinds.RECEIVERS])]
    return {"link_loss": sum_counts(sorted(links, key=lambda link: kinds.index(link.kind)))}


def sum_counts(links: Iterable[LinkCounts]) -> list[dict[str, Any]]:
    """Returns an entry of the manifest's `link_loss` for each kind of link:

    - `links`: the kind, such as "level 1 links".
    - `configured`: the lowest and the highest loss ratio of these links, at any time.
    - `dropped`, `offered`: packets; None if the backend has no count.
    - `expected`: the mean of `dropped` at the configured ratios; None if these changed.
    """
    by_kind: dict[str, list[LinkCounts]] = {}
    for link in links:
        by_kind.setdefault(link.kind, []).append(link)
    return [{"links": kind, **_sum_links(own)} for kind, own in by_kind.items()]


def _list_ratios(port: Port) -> set[float]:
    return {each.loss_ratio for each in (port.impairment, *port.later)}


def _sum_links(links: list[LinkCounts]) -> dict[str, Any]:
    ratios = {ratio for link in links for ratio in link.ratios}
    entry: dict[str, Any] = {"configured": [min(ratios), max(ratios)]}
    entry |= {"dropped": 0, "offered": 0, "expected": 0.0}
    for link in links:
        if link.counts is None:
            return entry | {"dropped": None, "offered": None, "expected": None}
        dropped, offered = link.counts
        entry["dropped"] += dropped
        entry["offered"] += offered
        entry["expected"] += max(link.ratios) * offered
    if any(len(link.ratios) > 1 for link in links):
        entry["expected"] = None
    return entry
