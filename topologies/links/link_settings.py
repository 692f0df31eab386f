"""Finds the settings that apply to each link of a network, and combines them by `precedence`.

Classes of hosts give fractions of the hosts different links, such as homes and data centres:

    80% rate_mbit=50,up_rate_mbit=25; 20% rate_mbit=1000

The classes take turns along the node numbers, so every subnet has about the same mix. Nothing is
drawn: a network is built once for all runs, and each run draws its own sources and overlay.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from typing import Any, NamedTuple, TypeVar

from topologies.links.directions import Direction, LinkNames
from topologies.links.impairments import PERFECT, Impairment, parse
from topologies.links.precedence import Combined, General, Layer, combine, make_topology_layer
from topologies.model.elements import Host, Link
from topologies.model.errors import GraphError
from topologies.model.tree import Tree

_Network = TypeVar("_Network", bound=Tree)

UNSET = Impairment()
"""Of a link for which the topology sets nothing. It equals `PERFECT`, which sets every field."""

_UP = "up_"


class _HostClass(NamedTuple):
    text: str
    percent: Fraction
    receive: dict[str, Any]
    send: dict[str, Any]


def make_class_layers(text: str, hosts: int) -> list[tuple[Layer, Layer]]:
    """Returns the impairment layers (receive, send) that each host gets from its class. If the
    shares add up to less than 100%, the other hosts have no class. Raises GraphError."""
    classes = [_parse_host_class(part.strip()) for part in text.split(";") if part.strip()]
    total = sum(each.percent for each in classes)
    if total > 100:
        raise GraphError(
            f"host_classes: the percentages add up to {float(total):g}%; the maximum is 100%"
        )
    classes.append(_HostClass("", Fraction(100 - total), {}, {}))
    shares = [float(each.percent) for each in classes]
    places = list(_assign_classes(shares, hosts)) if text else [0] * hosts
    for place, each in enumerate(classes[:-1]):
        if each.percent and place not in places:
            raise GraphError(
                f"host_classes: {each.text!r} gets none of the {hosts} hosts; raise its "
                "percentage or the number of hosts"
            )
    name = "`host_classes`"
    by_class = [(Layer(name, each.receive), Layer(name, each.send)) for each in classes]
    return [by_class[place] for place in places]


def _parse_host_class(text: str) -> _HostClass:
    match = re.fullmatch(r"(\d+(?:\.\d+)?) ?%\s+([^%]+)", text)
    if match is None:
        raise GraphError(
            f"host_classes: {text!r}: write a percentage and impairments for each class, like 80% "
            "rate_mbit=50; 20% rate_mbit=1000"
        )
    fields = [field.strip() for field in match[2].split(",")]
    both = parse(",".join(field for field in fields if not field.startswith(_UP)))
    up = parse(",".join(field.removeprefix(_UP) for field in fields if field.startswith(_UP)))
    return _HostClass(text, Fraction(match[1]), both, both | up)


def _assign_classes(percents: Sequence[float], hosts: int) -> Iterator[int]:
    """Yields each host's class index: that of the class which is furthest behind its share."""
    behind = [0.0] * len(percents)
    for _ in range(hosts):
        behind = [each + percent for each, percent in zip(behind, percents, strict=True)]
        place = behind.index(max(behind))
        behind[place] -= 100
        yield place


def apply_settings(
    network: _Network,
    general: Mapping[str, General],
    classes: str,
    links: str,
    *,
    levels: Mapping[str, Layer],
    built: bool = False,
) -> _Network:
    """Returns the network with all impairment settings combined on each link. Raises GraphError.

    `general` applies to all links, by direction. `classes` and `links` are the texts of the
    settings `host_classes` and `links`, and `levels` has a layer by link name. If the network was
    `built` before, no link is exempt from the added loss, not even a `PERFECT` one.
    """
    single = _make_link_layers(network, links, spares=not built)
    combined: dict[tuple[object, ...], Combined] = {}

    def combine_layers(direction: str, own: Impairment, *later: Layer) -> Impairment:
        # Most links share their objects, and identities are much faster to hash than values.
        if (key := (direction, id(own), *map(id, later))) not in combined:
            earlier, added_loss = general[direction]
            layer = make_topology_layer(UNSET if built and own is PERFECT else own)
            combined[key] = combine([*earlier, layer, *later], added_loss)
        return combined[key].impairment

    def impair_host(host: Host, its_class: tuple[Layer, Layer]) -> Host:
        router = network.router_of(host).name if single else ""
        incoming, outgoing = (
            single.get((router, host.name), ()),
            single.get((host.name, router), ()),
        )
        receive = combine_layers("receive", host.receive, its_class[0], *incoming)
        send = combine_layers("send", host.send, its_class[1], *outgoing)
        return Host(host.name, host.node, host.subnet, host.address, host.mac, receive, send)

    def impair_link(link: Link) -> Link:
        level = [levels[link.name]] if levels and link.name in levels else []
        down = combine_layers(
            "across", link.down, *level, *single.get((link.upper, link.lower), ())
        )
        up = combine_layers("across_up", link.up, *level, *single.get((link.lower, link.upper), ()))
        return replace(link, down=down, up=up)

    of_classes = make_class_layers(classes, network.nodes)
    new_hosts = tuple(map(impair_host, network.hosts, of_classes))
    new_links = tuple(map(impair_link, network.links))
    overrides = [override for each in combined.values() for override in each.overrides]
    return replace(
        network, hosts=new_hosts, links=new_links, overrides=(*dict.fromkeys(overrides),)
    )


def _make_link_layers(network: Tree, links: str, *, spares: bool) -> dict[Direction, list[Layer]]:
    """Returns the layers that the setting `links` gives each direction. Raises GraphError."""
    layers: dict[Direction, list[Layer]] = {}
    if not links:
        return layers
    names = LinkNames(network)
    for name, text in split_entries(links):
        directions, part = names.find_directions(name), f"{name} {text}".strip()
        is_later = not layers.keys().isdisjoint(directions)
        place = f"the later entry {part!r}" if is_later else "`links`"
        layer = Layer(place, parse(text), spares=spares)
        for direction in directions:
            layers.setdefault(direction, []).append(layer)
    return layers


def split_entries(links: str) -> list[tuple[str, str]]:
    """Returns the name and the impairments of each entry of the setting `links`."""
    return [part.partition(" ")[::2] for part in map(str.strip, links.split(";")) if part]


def copy_link_impairments(same: Tree, network: _Network) -> _Network:
    """Returns `network` with the impairments of the links between routers copied from `same`, which
    has the same links but may have another spanning tree."""
    links = (
        replace(link, down=other.leaving(link.upper), up=other.leaving(link.lower))
        for link in network.links
        for other in [same.link(link.upper, link.lower)]
    )
    return replace(network, links=tuple(links), overrides=same.overrides)
