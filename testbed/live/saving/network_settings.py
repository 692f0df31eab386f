"""Keeps the settings of a script's network true while the script changes its links.

The user's own settings stay as long as they apply. Only the fields that the script has changed are
derived from the links, by the rules of `topologies.links.derived_settings`.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from testbed.analysis.queries.networks import UNIMPAIRED
from topologies.graph import Graph, GraphError
from topologies.links import derived_settings
from topologies.links.derived_settings import DEFAULTS, Fields, find_majority, format_fields
from topologies.links.directions import Direction, LinkNames, map_impairments
from topologies.links.impairments import parse
from topologies.links.link_settings import split_entries
from topologies.model.core_setting import parse_core_names, split_core
from topologies.parameters.setting_names import impairs_level, parse_level_number

_SINGLE_FIELDS = {
    "link_loss_ratio": ("core", "loss_ratio"),
    "core_delay_ms": ("core", "delay_ms"),
    "access_delay_ms": ("access", "delay_ms"),
}
"""The settings that are one number, with the group of links and the field that each sets."""
_NO_MAJORITY = object()


class NetworkSettings(NamedTuple):
    """A network, and the settings that give its impairments."""

    graph: Graph
    loss_ratio: float
    parameters: Mapping[str, Any]


def update_parameters(built: NetworkSettings, graph: Graph, loss_ratio: float) -> dict[str, Any]:
    """Returns the parameters that give `graph` together with `loss_ratio`. `built` is the same
    network before the script changed it."""
    has_levels = any(impairs_level(*each) for each in built.parameters.items())
    has_moved_levels = has_levels and graph.cores != built.graph.cores
    is_unchanged = map_impairments(graph) == map_impairments(built.graph)
    if is_unchanged and loss_ratio == built.loss_ratio and not has_moved_levels:
        return {**built.parameters}
    if not has_moved_levels and built.parameters.get("loss") != "per_link":
        updated = _add_changes(built, graph, loss_ratio)
        if updated is not None:
            return updated
    derived = derived_settings.derive_settings(graph, loss_ratio)
    return replace_impairments(_remove_impairments(built.parameters), derived)


def _add_changes(built: NetworkSettings, graph: Graph, loss_ratio: float) -> dict[str, Any] | None:
    """Returns the built network's parameters with the changed fields; None if a parameter that
    stays would override a change."""
    old = derived_settings.read_fields(built.graph, built.loss_ratio)
    new = derived_settings.read_fields(graph, loss_ratio)
    changed = {name for each in new for name, _ in new[each].items() ^ old[each].items()}
    parameters = {**built.parameters}
    kept, listed, released = _check_entries(graph, parameters.get("links", ""), new)
    exceptions: dict[Direction, Fields] = {}
    for name in (name for name in DEFAULTS if name in changed):
        default = DEFAULTS[name]
        values = {each: fields.get(name, default) for each, fields in new.items()}
        applied = {each: fields.get(name, default) for each, fields in old.items()}
        _remove_unused_field(parameters, graph, name, values)
        unknown = {each for each, fields in released.items() if name in fields}
        for group, directions in derived_settings.group_directions(graph).items():
            before = find_majority([applied[each] for each in directions], _NO_MAJORITY)
            value = find_majority([values[each] for each in directions], before)
            if value == before:
                continue
            # Unlike a level, the other groups yield to the topology and to classes of hosts.
            if parse_level_number(group) is None and any(name in old[each] for each in directions):
                return None
            _set_group_fields(
                parameters, group, _get_group_fields(parameters, group) | {name: value}
            )
            applied |= dict.fromkeys(directions, value)
            unknown.difference_update(directions)
        for each, value in values.items():
            is_listed = name in listed.get(each, {})
            if not is_listed and (value != applied[each] or each in unknown):
                exceptions.setdefault(each, {})[name] = value
    for each, fields in released.items():
        for name in fields.keys() - changed - listed.get(each, {}).keys():
            exceptions.setdefault(each, {})[name] = new[each].get(name, DEFAULTS[name])
    if loss_ratio and any(_spares_host(graph, each) for each in (listed, exceptions)):
        return None
    if exceptions or released:
        entries = LinkNames(graph).name_values(exceptions)
        parameters["links"] = derived_settings.format_links(entries, kept)
    return parameters


def _check_entries(
    graph: Graph, links: str, actual: Mapping[Direction, Mapping[str, Any]]
) -> tuple[list[str], dict[Direction, Fields], dict[Direction, Fields]]:
    """Returns the entries of `links` that are still true, the fields that these set in each
    direction, and the fields that the other entries set."""
    names, kept = LinkNames(graph), []
    listed: dict[Direction, Fields] = {}
    released: dict[Direction, Fields] = {}
    for name, text in split_entries(links):
        fields, directions = parse(text), names.find_directions(name)
        is_true = all(fields.items() <= {**DEFAULTS, **actual[each]}.items() for each in directions)
        if is_true:
            kept.append(f"{name} {text}")
        for each in directions:
            (listed if is_true else released).setdefault(each, {}).update(fields)
    return kept, listed, released


def _spares_host(graph: Graph, links: Mapping[Direction, Fields]) -> bool:
    """Returns whether these entries of `links` would keep `loss_ratio` away from a host."""
    return any(
        receiver not in graph.numbers and fields.get("loss_ratio") == 0
        for (_, receiver), fields in links.items()
    )


def _remove_unused_field(
    parameters: dict[str, Any], graph: Graph, field: str, values: Mapping[Direction, Any]
) -> None:
    """Removes a field from each setting for a group of links, if none of them has its value."""
    groups = derived_settings.group_directions(graph)
    groups["core"] = [each for each in values if all(end in graph.numbers for end in each)]
    for name, value in [*parameters.items()]:
        group, single_field = _SINGLE_FIELDS.get(name, (name, ""))
        directions = groups.get("core" if group == "core_up" else group)
        if directions is None:
            continue
        present, fields = {values[each] for each in directions}, _get_group_fields(parameters, name)
        if single_field == field and value not in present:
            parameters[name] = UNIMPAIRED[name]
        elif field in fields and fields.pop(field) not in present:
            _set_group_fields(parameters, name, fields)


def _remove_impairments(parameters: Mapping[str, Any]) -> dict[str, Any]:
    kept: dict[str, Any] = {}
    for name, value in parameters.items():
        if name == "core":
            kept[name] = ",".join(_split_group(value)[0])
        elif name == "loss" and value != "per_link":  # a Topo may have its own `loss`
            kept[name] = value
        elif not impairs_level(name, value):
            kept[name] = UNIMPAIRED.get(name, value)
    return kept


def replace_impairments(
    parameters: Mapping[str, Any], derived: Mapping[str, str]
) -> dict[str, Any]:
    """Returns the parameters with the `derived` settings in place of theirs."""
    replaced = {**parameters}
    for name, text in derived.items():
        if name == "links":
            replaced[name] = text
        else:
            _set_group_fields(replaced, name, parse(text))
    return replaced


def _split_group(value: Any) -> tuple[tuple[str, ...], Fields]:
    """Returns the routers that a group's setting names, which only `core` can, and its fields."""
    if isinstance(value, str):
        routers, fields = split_core(value)
        with suppress(GraphError):  # a topology's own parameter may have the name of a group
            return routers, parse(fields)
    return parse_core_names(value), {}


def _get_group_fields(parameters: Mapping[str, Any], group: str) -> Fields:
    return _split_group(parameters.get(group, ""))[1]


def _set_group_fields(parameters: dict[str, Any], group: str, fields: Fields) -> None:
    routers, _ = _split_group(parameters.get(group, ""))
    parameters[group] = ",".join(filter(None, [*routers, format_fields(fields)]))
    if not parameters[group] and group not in UNIMPAIRED:  # experiments store no empty level
        del parameters[group]


def complete_parameters(networks: Sequence[NetworkSettings]) -> list[dict[str, Any]]:
    """Returns the parameters of networks of one topology. If only some of them set a field of a
    group or link, the others state their actual value too, so that the field can be an axis."""
    completed = [{**each.parameters} for each in networks]
    _complete_links(networks, completed)
    for group in dict.fromkeys(name for each in completed for name in each):
        is_level = any(impairs_level(group, each.get(group)) for each in completed)
        if is_level or group in ("access", "access_up", "core"):
            _complete_group(group, networks, completed)
    return completed


def _complete_links(networks: Sequence[NetworkSettings], completed: list[dict[str, Any]]) -> None:
    """Adds an entry to `links`, if there is only one field of one link that some networks lack."""
    places: list[set[tuple[str, str]]] = []
    for parameters in completed:
        entries = split_entries(parameters.get("links", ""))
        places.append({(name, field) for name, text in entries for field in parse(text)})
    unshared = set.union(*places) - set.intersection(*places)
    if len(unshared) != 1:
        return
    ((name, field),) = unshared
    for network, parameters, own in zip(networks, completed, places, strict=True):
        if (name, field) in own:
            continue
        link_names = LinkNames(network.graph)
        if not link_names.has_name(name):
            continue
        directions = link_names.find_directions(name)
        fields = _find_common_field(network, directions, field)
        is_sparing = network.loss_ratio and _spares_host(
            network.graph, dict.fromkeys(directions, fields)
        )
        if fields and not is_sparing:
            kept = [" ".join(entry) for entry in split_entries(parameters.get("links", ""))]
            parameters["links"] = derived_settings.format_links({name: fields}, kept)


def _complete_group(
    group: str, networks: Sequence[NetworkSettings], completed: list[dict[str, Any]]
) -> None:
    given = [_get_group_fields(parameters, group) for parameters in completed]
    names = [*dict.fromkeys(name for fields in given for name in fields)]
    for network, parameters, fields in zip(networks, completed, given, strict=True):
        if [*fields] == names:
            continue
        actual = derived_settings.read_fields(network.graph, network.loss_ratio)
        _, listed, _ = _check_entries(network.graph, parameters.get("links", ""), actual)
        directions = derived_settings.group_directions(network.graph).get(group, ())
        for name in (name for name in names if name not in fields):
            unlisted = [each for each in directions if name not in listed.get(each, ())]
            fields |= _find_common_field(network, unlisted, name)
        if fields:
            _set_group_fields(parameters, group, {n: fields[n] for n in names if n in fields})


def _find_common_field(
    network: NetworkSettings, directions: Sequence[Direction], name: str
) -> Fields:
    """Returns a field with its value, if that is the same in all these directions; otherwise {}."""
    if network.parameters.get("loss") == "per_link":  # every link's loss includes `loss_ratio`
        return {}
    actual = derived_settings.read_fields(network.graph, network.loss_ratio)
    values = {actual[each].get(name, DEFAULTS[name]) for each in directions}
    return {name: values.pop()} if len(values) == 1 and None not in values else {}
