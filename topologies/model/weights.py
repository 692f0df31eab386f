"""The setting `weights`, which divides the hosts among the subnets in proportion: "s1=1,s2=3"."""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from fractions import Fraction
from itertools import accumulate, pairwise
from typing import Annotated

from agents.options import suggest_names
from topologies.links import rule_version
from topologies.model.elements import Subnet
from topologies.model.errors import GraphError
from topologies.parameters.signature import OptionalDomain

Weights = Annotated[
    str,
    OptionalDomain(
        help="relative number of hosts in each subnet (default 1), by its name or its router's, "
        "such as s1=1,s2=3 or edge1*=2"
    ),
]
CONFLICT = "weights and hosts_per_subnet both place the hosts; remove one"


def parse_weights(text: str, aliases: Mapping[str, str], noun: str) -> dict[str, float]:
    """Returns the weight of each subnet or router (the `noun`) that `text` selects. `aliases` maps
    the name of each one to a second name. Raises GraphError."""
    weights: dict[str, float] = {}
    named: dict[str, str] = {}  # the entries that have selected only one name, without a wildcard
    for part in filter(str.strip, re.split("[,;]", text)):
        pattern, _, number = map(str.strip, part.rpartition("="))
        if not (pattern and re.fullmatch(r"-?(\d+|\d*\.\d+)", number)):
            raise GraphError(f"weights: {part.strip()!r}: write {noun}=number, separated by commas")
        weight = float(number)
        if not 0 <= weight < math.inf:
            raise GraphError(f"weights: {part.strip()!r}: use a positive number")
        chosen = [
            name
            for name, alias in aliases.items()
            if fnmatchcase(name, pattern) or fnmatchcase(alias, pattern)
        ]
        if not chosen:
            raise GraphError(f"weights: no {noun} {pattern!r}; {suggest_names(pattern, aliases)}")
        if name := next(filter(named.get, chosen), None):
            raise GraphError(
                f"weights: {named[name]!r} and {part.strip()!r} both set the {noun} {name}; keep "
                "one, and put entries with a wildcard first"
            )
        if pattern in (chosen[0], aliases[chosen[0]]) and len(chosen) == 1:
            named[chosen[0]] = part.strip()
        weights |= dict.fromkeys(chosen, weight)
    return weights


def divide_in_proportion(hosts: int, weights: Sequence[float]) -> list[int]:
    """Returns the number of hosts for each weight, by the method of largest remainders. So a larger
    weight never gets fewer hosts."""
    if rule_version.get_current_version() < rule_version.LARGEST_REMAINDERS:
        return _round_running_sum(hosts, weights)
    total = sum(map(Fraction, weights))
    quotas = [hosts * Fraction(weight) / total for weight in weights]
    sizes = [*map(math.floor, quotas)]
    by_remainder = defaultdict(list)
    for index, quota in enumerate(quotas):
        by_remainder[quota % 1].append(index)
    left = hosts - sum(sizes)
    for _, tied in sorted(by_remainder.items(), reverse=True):
        taken = min(left, len(tied))
        left -= taken
        for index, extra in zip(tied, _round_running_sum(taken, [1] * len(tied)), strict=True):
            sizes[index] += extra
    return sizes


def _round_running_sum(hosts: int, weights: Sequence[float]) -> list[int]:
    """Divides the hosts so that few of them are spread widely: with 4 equal weights, 2 hosts go to
    the first and the third."""
    sums = [*accumulate(map(Fraction, weights), initial=Fraction(0))]
    ends = [math.floor(hosts * each / sums[-1] + Fraction(1, 2)) for each in sums]
    return [stop - start for start, stop in pairwise(ends)]


def size_subnets(subnets: Sequence[Subnet], hosts: int, text: str) -> list[tuple[str, int]]:
    """Returns the router and the number of hosts of each subnet. Raises GraphError if a subnet
    would be empty, because the later ones would then get other names."""
    routers = {subnet.name: subnet.router for subnet in subnets}
    weights = dict.fromkeys(routers, 1.0) | parse_weights(text, routers, "subnet")
    smallest = min(weights, key=weights.__getitem__)
    if not weights[smallest]:
        raise GraphError(
            f"weights: {smallest} has the weight 0, but each subnet needs a host; use a positive "
            "number"
        )
    sizes = divide_in_proportion(hosts, [*weights.values()])
    if 0 in sizes:
        enough = math.ceil(sum(weights.values()) / weights[smallest])
        raise GraphError(
            f"hosts = {hosts}: weights = {text} leaves {subnets[sizes.index(0)].name} without a "
            f"host; use {enough} or more, or raise its weight"
        )
    return [*zip(routers.values(), sizes, strict=True)]
