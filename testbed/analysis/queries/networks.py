"""Rebuilds a cell's network from the manifest, and computes the loss and delay of its paths."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import lru_cache
from itertools import pairwise
from math import prod
from statistics import fmean
from typing import Any

from testbed.experiment.probes.path_ranges import DELAY_MS, LOSS_RATIO, compute_path_range
from topologies import catalog
from topologies.formats import manifest_json
from topologies.graph import Graph, Impairment
from topologies.links import impairment_effects, rule_version
from topologies.parameters.setting_names import impairs_level

UNIMPAIRED = {
    "loss": "end_to_end",
    **dict.fromkeys(("link_loss_ratio", "access_delay_ms", "core_delay_ms"), 0.0),
    **dict.fromkeys(("access", "access_up", "core", "core_up", "links", "host_classes"), ""),
}
"""The parameters that impair links, with their defaults. Older manifests lack some of them."""


def rebuild_graph(cell: Mapping[str, Any]) -> Graph:
    """Builds the network of a manifest's cell. Raises `GraphError` for a topology that is not known
    here."""
    graph = _build_graph(cell)
    if cell.get("has_old_core_rule") and any(map(graph.subnets_of, graph.cores)):
        return _apply_old_core_rule(graph)
    return graph


@lru_cache(maxsize=64)
def _apply_old_core_rule(graph: Graph) -> Graph:
    return replace(graph, has_old_core_rule=graph.lan == "routed" and not graph.core_is_chosen)


def _build_graph(cell: Mapping[str, Any]) -> Graph:
    if network := cell.get("network"):
        return manifest_json.from_text(network)
    own: Mapping[str, Any] = cell["parameters"]
    with (
        rule_version.use_version(cell.get("impairment_rule", rule_version.LATEST)),
        rule_version.use_stored_grouping(own),
    ):
        return catalog.build(
            cell["topology"], hosts=cell["nodes"], loss_ratio=cell["loss_ratio"], **own
        )


def path_loss(cell: Mapping[str, Any]) -> tuple[float, float] | None:
    """Returns the smallest and the largest loss on the way between two hosts.

    None if every path has the cell's `loss_ratio`. With plain links, no network is built.
    """
    if has_plain_links(cell.get("parameters", {}), cell.get("network", "")):
        return None
    ends = compute_loss_range(rebuild_graph(cell))
    return None if ends == (cell.get("loss_ratio", 0),) * 2 else ends


def has_plain_links(parameters: Mapping[str, Any], network: str) -> bool:
    """Returns whether `loss_ratio`, on the way into each host, is the only impairment."""
    usual = (parameters.get(name, default) == default for name, default in UNIMPAIRED.items())
    return (
        not network and all(usual) and not any(map(impairs_level, parameters, parameters.values()))
    )


def compute_loss_range(network: Graph) -> tuple[float, float]:
    """Returns the smallest and the largest loss between two hosts."""
    return compute_path_range(network, LOSS_RATIO)


def compute_delay_range_ms(network: Graph) -> tuple[float, float]:
    """Returns the shortest and the longest delay between two hosts, if each link adds its jitter
    once."""
    return compute_path_range(
        network, DELAY_MS._replace(of_link=impairment_effects.compute_delay_ms)
    )


def compute_shares_reaching_core(network: Graph) -> tuple[float, ...]:
    """Returns, for each subnet, the share of its packets for other subnets that gets to the core
    router.

    All such packets must pass one core router. Two links that lose 10% each: 0.81.
    """
    (core,) = network.cores
    firsts = [network.span(subnet.name)[0] for subnet in network.subnets]
    shares = []
    for place, subnet in enumerate(network.subnets):
        path = network.path(firsts[place], firsts[place - 1])
        ways = _list_impairments(network, path[: path.index(core) + 1])
        sent = fmean(1 - host.send.loss_ratio for host in network.hosts_of(subnet.name))
        shares.append(sent * prod(1 - impairment.loss_ratio for impairment in ways))
    return tuple(shares)


def _list_impairments(network: Graph, routers: tuple[str, ...]) -> Iterator[Impairment]:
    return (network.link(here, there).leaving(here) for here, there in pairwise(routers))
