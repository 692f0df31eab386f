"""Builds the network of a cell again from the manifest, and sums up its paths."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import pairwise
from math import prod
from statistics import fmean
from typing import Any

from topologies import catalog
from topologies.formats import manifest_json
from topologies.graph import Graph, Impairment
from topologies.parts import _rule_version

UNIMPAIRED = {
    "loss": "end_to_end",
    **dict.fromkeys(("link_loss_ratio", "access_delay_ms", "core_delay_ms"), 0.0),
    **dict.fromkeys(("access", "access_up", "core", "core_up", "links", "host_classes"), ""),
}
"""The parameters that impair links, with their defaults. Older manifests lack some of them."""


def graph(cell: Mapping[str, Any]) -> Graph:
    """Raises `GraphError` for a topology that is not known here."""
    if network := cell.get("network"):
        return manifest_json.from_text(network)
    own: Mapping[str, Any] = cell["parameters"]
    with _rule_version.using(impairment_rule(cell)):
        return catalog.build(
            cell["topology"], hosts=cell["nodes"], loss_ratio=cell["loss_ratio"], **own
        )


def impairment_rule(cell: Mapping[str, Any]) -> int:
    """The rule under which a cell ran. Version 2 is as old as the setting `max_horizon_rounds`,
    and older than the manifest's field for the version."""
    return int(cell.get("impairment_rule", 2 if "max_horizon_rounds" in cell.get("run", ()) else 1))


def path_loss(cell: Mapping[str, Any]) -> tuple[float, float] | None:
    """The smallest and the largest loss on the way between two hosts.

    None if every path has the cell's `loss_ratio`. The group may then be too large for a network.
    """
    if has_plain_links(cell.get("parameters", {}), cell.get("network", "")):
        return None
    ends = loss_range(graph(cell))
    return None if ends == (cell.get("loss_ratio", 0),) * 2 else ends


def has_plain_links(parameters: Mapping[str, Any], network: str) -> bool:
    """Whether `loss_ratio`, on the way into each host, is the only impairment."""
    usual = (parameters.get(name, default) == default for name, default in UNIMPAIRED.items())
    return not network and all(usual)


def loss_range(network: Graph) -> tuple[float, float]:
    """The smallest and the largest loss between two hosts."""
    pairs = _unlike_pairs(network, lambda way: way.loss_ratio)
    losses = [network.path_loss(*pair) for pair in pairs]
    return min(losses), max(losses)


def delay_range_ms(network: Graph) -> tuple[float, float]:
    """The shortest and the longest delay between two hosts, if each link adds its jitter once."""

    def late(way: Impairment) -> float:
        return way.delay_ms + way.jitter_ms

    delays = [
        late(network.host(a).send)
        + sum(map(late, _between(network, network.path(a, b))))
        + late(network.host(b).receive)
        for a, b in _unlike_pairs(network, late)
    ]
    return min(delays), max(delays)


def reaching_core(network: Graph) -> tuple[float, ...]:
    """For each subnet, the share of its packets for other subnets that gets to the core router.

    All such packets must pass one core router. Two links that lose 10% each: 0.81.
    """
    (core,) = network.cores
    firsts = [network.span(subnet.name)[0] for subnet in network.subnets]
    shares = []
    for place, subnet in enumerate(network.subnets):
        path = network.path(firsts[place], firsts[place - 1])
        ways = _between(network, path[: path.index(core) + 1])
        sent = fmean(1 - host.send.loss_ratio for host in network.hosts_of(subnet.name))
        shares.append(sent * prod(1 - way.loss_ratio for way in ways))
    return tuple(shares)


def _between(network: Graph, routers: tuple[str, ...]) -> Iterator[Impairment]:
    return (network.link(here, there).leaving(here) for here, there in pairwise(routers))


def _unlike_pairs(
    network: Graph, amount: Callable[[Impairment], float]
) -> Iterator[tuple[int, int]]:
    """A sender and a receiver for each kind of path. Paths are alike if they have the same routers,
    and the same `amount` on the links of both hosts."""
    across = any(amount(way) for link in network.links for way in (link.up, link.down))
    senders: dict[Any, list[int]] = {}
    receivers: dict[Any, list[int]] = {}
    for host in network.hosts:
        node = host.node
        row, column = (
            (network.sender_group[node], network.receiver_group[node]) if across else (0, 0)
        )
        senders.setdefault((row, amount(host.send)), []).append(node)
        receivers.setdefault((column, amount(host.receive)), []).append(node)
    for some in senders.values():
        for others in receivers.values():
            pairs = [(a, b) for a in some[:2] for b in others[:2] if a != b]
            yield from pairs[:1]
