"""Describes the impairments of a network as the settings with which an experiment would set them.

Applying the settings to the unimpaired network gives the same links. Each field is described by
itself, so a level keeps its one loss even if its links differ in their delays.

1. `loss_ratio` acts on top of the loss into each host, so it is divided out first.
2. A value that more than half of a group's directions have becomes that group's setting: `levelK`,
   `access`, `access_up`, or `core` in a network without levels.
3. `links` lists the remaining directions.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import asdict
from functools import lru_cache
from typing import Any

from topologies.links.directions import Direction, LinkNames, map_impairments
from topologies.links.impairments import PERFECT, Impairment
from topologies.links.precedence import make_layer
from topologies.model.link_levels import group_links_by_level
from topologies.model.tree import Tree
from topologies.parameters.setting_names import set_impairment_fields

Fields = dict[str, Any]
"""Values by the name of a field of `Impairment`."""

DEFAULTS: Mapping[str, Any] = asdict(PERFECT)


def derive_settings(network: Tree, loss_ratio: float = 0.0) -> dict[str, str]:
    """Returns the non-empty settings, such as {"level1": "loss_ratio=0.2"}, that give the network's
    impairments together with `loss_ratio`. Every host must have at least that incoming loss."""
    groups, links = derive_fields(network, loss_ratio)
    settings = {name: format_fields(fields) for name, fields in groups.items()}
    return settings | ({"links": format_links(links)} if links else {})


def derive_fields(
    network: Tree, loss_ratio: float = 0.0, names: Collection[str] = DEFAULTS
) -> tuple[dict[str, Fields], dict[str, Fields]]:
    """Returns the fields of each group's setting, and of each entry of `links`. Only the fields in
    `names` are described."""
    actual = read_fields(network, loss_ratio)
    used = {name for fields in actual.values() for name in fields}
    incoming = [(router, host) for host, router in _list_outgoing(network)]
    directions_by_group = group_directions(network)
    groups: dict[str, Fields] = {}
    exceptions: dict[Direction, Fields] = {}
    for name in (name for name in DEFAULTS if name in used and name in names):
        values = {each: fields.get(name, DEFAULTS[name]) for each, fields in actual.items()}
        applied = dict.fromkeys(values, DEFAULTS[name])
        # An entry of `links` that resets a host's incoming loss would remove `loss_ratio` too.
        must_omit_access = (
            name == "loss_ratio" and loss_ratio and not all(values[each] for each in incoming)
        )
        for group, directions in directions_by_group.items():
            value = find_majority([values[each] for each in directions], applied[directions[0]])
            if value != applied[directions[0]] and not (group == "access" and must_omit_access):
                groups.setdefault(group, {})[name] = value
                applied |= dict.fromkeys(directions, value)
        for direction, value in values.items():
            if value != applied[direction]:
                exceptions.setdefault(direction, {})[name] = value
    ordered = {group: groups[group] for group in directions_by_group if group in groups}
    return ordered, LinkNames(network).name_values(exceptions)


def find_added_loss(network: Tree, loss_ratio: float, parameters: Mapping[str, Any]) -> float:
    """Returns the `loss_ratio` of a network's settings if it applies on the way into every host,
    and only there. Otherwise returns 0, so that this loss is described with the links."""
    least_loss = min(host.receive.loss_ratio for host in network.hosts)
    is_incoming = parameters.get("loss") != "per_link" and loss_ratio <= least_loss + 1e-9
    return loss_ratio if is_incoming else 0.0


@lru_cache(maxsize=16)
def read_fields(network: Tree, loss_ratio: float) -> Mapping[Direction, Mapping[str, Any]]:
    """Returns the fields that each direction sets, apart from `loss_ratio` into the hosts."""
    hosts = {host.name for host in network.hosts}
    return {
        direction: _read_own_fields(impairment, loss_ratio if direction[1] in hosts else 0.0)
        for direction, impairment in map_impairments(network).items()
    }


@lru_cache(maxsize=1024)
def _read_own_fields(impairment: Impairment, added_loss: float) -> Mapping[str, Any]:
    fields = {}
    for name, value in make_layer("", impairment, added_loss).values.items():
        # Losses in series, and percentages, leave rounding errors in the last digits.
        value = round(value, 12) if isinstance(value, float) else value
        if value != DEFAULTS[name]:
            fields[name] = value
    return fields


def group_directions(network: Tree) -> dict[str, list[Direction]]:
    """Returns the directions to which each group's setting applies. A later one overrides an
    earlier one."""
    links = {
        link.name: [(link.upper, link.lower), (link.lower, link.upper)] for link in network.links
    }
    by_level = sorted(group_links_by_level(network).items())
    names_by_group = {f"level{level}": names for level, names in by_level} or {"core": [*links]}
    groups = {}
    for group, names in names_by_group.items():
        if names:
            groups[group] = [direction for name in names for direction in links[name]]
    outgoing = _list_outgoing(network)
    groups["access"] = [*outgoing, *((router, host) for host, router in outgoing)]
    groups["access_up"] = outgoing
    return groups


def _list_outgoing(network: Tree) -> list[Direction]:
    return [(host.name, network.router_of(host).name) for host in network.hosts]


def find_majority(values: Collection[Any], default: Any) -> Any:
    """Returns the value that more than half of the values have, or else `default`."""
    ((value, count),) = Counter(values).most_common(1)
    return value if 2 * count > len(values) else default


def format_fields(fields: Mapping[str, Any]) -> str:
    return set_impairment_fields("", "", fields)


def format_links(links: Mapping[str, Fields], kept: Iterable[str] = ()) -> str:
    """Returns the setting `links`, with these entries after the `kept` ones."""
    return "; ".join([*kept, *(f"{name} {format_fields(each)}" for name, each in links.items())])
