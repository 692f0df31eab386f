"""Generated hierarchies with another loss on each level, and their counts by hand."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import permutations
from math import prod
from random import Random
from statistics import fmean
from typing import Any, NamedTuple

from tests.network.traffic import plausible


class Hierarchy(NamedTuple):
    """It has one host in each subnet. Both lists begin with level 1."""

    fan_outs: list[int]
    losses: list[float]

    @property
    def hosts(self) -> int:
        return prod(self.fan_outs)

    @property
    def parameters(self) -> dict[str, Any]:
        levels = {f"level{k}": f"loss_ratio={loss}" for k, loss in enumerate(self.losses, 1)}
        return {"branches": "x".join(map(str, self.fan_outs)), "hosts_per_subnet": 1, **levels}

    def router_above(self, node: int, level: int) -> str:
        earlier = sum(prod(self.fan_outs[:upper]) for upper in range(level))
        return f"r{earlier + node // prod(self.fan_outs[level:])}"

    def shares(self, sender: int, receiver: int) -> Iterator[tuple[str, float]]:
        """The routers on the way and then the receiver, each with the share that gets there."""
        depth, share = len(self.fan_outs), 1.0
        level = depth
        while self.router_above(sender, level) != self.router_above(receiver, level):
            yield self.router_above(sender, level), share
            share *= 1 - self.losses[level - 1]
            level -= 1
        yield self.router_above(sender, level), share
        for lower in range(level + 1, depth + 1):
            share *= 1 - self.losses[lower - 1]
            yield self.router_above(receiver, lower), share
        yield f"h{receiver + 1}", share


def generate(seed: int) -> Hierarchy:
    """Three or four levels, with 8 to 18 hosts."""
    rng = Random(seed)
    fan_outs = rng.choice([[2, 2, 2], [2, 2, 3], [2, 3, 3], [1, 2, 2, 2], [2, 2, 2, 2]])
    rng.shuffle(fan_outs)
    return Hierarchy(fan_outs, rng.sample([0.05, 0.15, 0.25, 0.35, 0.45], len(fan_outs)))


def implausible(hierarchy: Hierarchy, datagrams: int, counts: Mapping[str, int]) -> list[str]:
    """The routers and hosts whose `counts` chance does not explain, if each host has sent so many
    `datagrams` to each other one. Unequal chances vary less than a binomial of their mean."""
    shares = defaultdict(list)
    for pair in permutations(range(hierarchy.hosts), 2):
        for name, share in hierarchy.shares(*pair):
            shares[name].append(share)
    assert shares.keys() <= counts.keys()
    return [
        f"{name}: {count} instead of {datagrams * sum(shares[name]):.0f}"
        for name, count in counts.items()
        if not plausible(
            count, datagrams * len(shares[name]), fmean(shares[name] or [0]), len(counts)
        )
    ]
