"""Describes in words how the network of some cells loses packets."""

from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from functools import lru_cache
from typing import Any

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.networks import has_plain_links
from topologies.graph import Graph
from topologies.links.derived_settings import (
    derive_fields,
    find_added_loss,
    group_directions,
    read_fields,
)
from topologies.links.directions import LinkNames
from topologies.parameters.setting_names import parse_level_number

_GROUPS = {
    "core": "between routers",
    "access": "at the hosts' links",
    "access_up": "from the hosts",
}
"""The places of the settings for groups of links, apart from the levels."""
_ON_LINK = "on "
_ADDED = "added at every receiver"
_MAX_LINKS = 3
"""More single links would not fit into a line, so they are counted."""


def describe_loss(
    cells: Sequence[Conditions], *, name_faults: bool = True, with_links: bool = False
) -> str:
    """Returns a phrase for a footnote, such as "loss 10%", "loss 0% to 36% between hosts, in
    bursts" or "packets lost by the fault partition". Without `name_faults`, the last one is
    "packets lost by faults". `with_links` adds the loss of the levels and links."""
    low = min(cell.path_loss[0] for cell in cells)
    high = max(cell.path_loss[1] for cell in cells)
    phrases = []
    if high:
        loss_range = " to ".join(dict.fromkeys(f"{100 * end:.3g}%" for end in (low, high)))
        # The figure needs qualifying if the end-to-end loss differs from the setting `loss_ratio`.
        if any(cell.uniform_loss != cell.loss_ratio for cell in cells):
            loss_range += " between hosts"
        if with_links and (links := _describe_cell_links(cells)):
            loss_range += f" ({links})"
        phrases.append(f"loss {loss_range}")
        if any(cell.has_bursts for cell in cells):
            phrases.append("in bursts")
    if causes := list_other_losses(cells, name_faults=name_faults):
        phrases.append(f"{'more ' if high else ''}packets lost by {' and '.join(causes)}")
    return ", ".join(phrases) or "no loss"


def list_other_losses(cells: Sequence[Conditions], *, name_faults: bool = True) -> list[str]:
    """Returns a phrase for each cause of loss that is not included in `Conditions.path_loss`, the
    lowest and highest loss ratio between two hosts."""
    causes = [*dict.fromkeys(cause for cell in cells for cause in cell.other_link_losses)]
    if any(cell.may_lose_in_queues for cell in cells):
        causes.append("any full queue")
    kinds = dict.fromkeys(fault.kind for cell in cells for fault in cell.lossy_faults)
    if kinds and name_faults:
        causes.append(f"the fault{'s' if len(kinds) > 1 else ''} {' and '.join(kinds)}")
    elif kinds:
        causes.append("faults")
    return causes


def describe_lossy_links(networks: Iterable[tuple[Graph, float, Mapping[str, Any]]]) -> str:
    """Returns the loss of the links, as in "20% at level 1, and 70% on r2-r6". Each network comes
    with its `loss_ratio` and its parameters. A loss in which they differ reads "up to 70%". Returns
    "" if `loss_ratio` is the only loss."""
    listed = []
    for graph, loss_ratio, parameters in networks:
        added_loss = find_added_loss(graph, loss_ratio, parameters)
        listed.append((graph, added_loss, _map_losses(graph, added_loss)))
    ratios: dict[str, set[float]] = {place: set() for *_, own in listed for place in own}
    if ratios.keys() <= {_ADDED}:
        return ""
    for graph, added_loss, own in listed:
        losses = own | _find_unlisted_losses(graph, added_loss, ratios.keys() - own.keys())
        for place in ratios:
            ratios[place].add(losses.get(place, 0.0))
    phrases = {place: f"{_format_highest(each)} {place}" for place, each in ratios.items()}
    links = [place for place in ratios if place.startswith(_ON_LINK)]
    ordered = [phrases[place] for place in sorted(ratios.keys() - {*links, _ADDED})]
    if len(links) > _MAX_LINKS:
        highest = _format_highest({ratio for place in links for ratio in ratios[place]})
        ordered.append(f"{highest} in {len(links):,} {'other places' if ordered else 'places'}")
    else:
        ordered += [phrases[place] for place in links]
    *others, last = [*ordered, *filter(None, [phrases.get(_ADDED)])]
    return f"{', '.join(others)}, and {last}" if others else last


def _format_highest(ratios: Collection[float]) -> str:
    return f"{'up to ' if len(ratios) > 1 else ''}{100 * max(ratios):.4g}%"


def _find_unlisted_losses(graph: Graph, added_loss: float, places: Set[str]) -> dict[str, float]:
    """Returns the highest loss in those `places` that lie within a larger one. A link without a
    setting of its own, for example, has the loss of its level."""
    if not places:
        return {}
    directions = {_GROUPS["access_up"]: group_directions(graph)["access_up"]}
    for name, members in LinkNames(graph).list_names():
        directions[f"{_ON_LINK}{name}"] = members
    fields, losses = read_fields(graph, added_loss), {}
    for place in places & directions.keys():
        losses[place] = max(fields[each].get("loss_ratio", 0.0) for each in directions[place])
    return losses


@lru_cache(maxsize=64)
def _map_losses(graph: Graph, added_loss: float) -> dict[str, float]:
    """Returns the loss ratios of a network, by the words for their place."""
    groups, links = derive_fields(graph, added_loss, ["loss_ratio"])
    losses = {}
    for group, fields in groups.items():
        losses[_GROUPS.get(group) or f"at level {parse_level_number(group)}"] = fields["loss_ratio"]
    for name, fields in links.items():
        losses[f"{_ON_LINK}{name}"] = fields["loss_ratio"]
    return losses | ({_ADDED: added_loss} if added_loss else {})


def _describe_cell_links(cells: Sequence[Conditions]) -> str:
    """Returns the result of `describe_lossy_links` for some cells. It builds no network if
    `loss_ratio` is their only impairment."""
    if all(has_plain_links(cell.parameters, cell.network) for cell in cells):
        return ""
    return describe_lossy_links((cell.graph, cell.loss_ratio, cell.parameters) for cell in cells)
