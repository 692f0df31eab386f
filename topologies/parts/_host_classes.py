"""Classes of hosts: shares of the hosts whose links differ, such as homes and data centres.

    80% rate_mbit=50,up_rate_mbit=25; 20% rate_mbit=1000

The classes take turns along the node numbers, so every subnet has about the same mix. Nothing is
drawn: a network is built once for all runs, and each run draws its own sources and overlay.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import Any, NamedTuple

from topologies.parts._precedence import Layer
from topologies.parts.errors import GraphError
from topologies.parts.impairments import parse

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
