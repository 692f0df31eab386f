"""One push epidemic with `free` timing, datagram by datagram.

It is the raw material of synthetic runs, and an independent check of
`testbed.simulator.oracles.reference`, whose `sample` takes the same conditions.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import count, islice
from random import Random
from typing import NamedTuple

import numpy as np


class Epidemic(NamedTuple):
    """One multicast. Times are in periods since the source had it; infinite for nodes that never
    get it."""

    infected_at: list[float]
    parent: list[int]
    sends: list[tuple[float, int, int]]
    """(time, sender, target) of each datagram, in the order sent, up to the end of the epidemic."""
    phase: list[float]


def uniforms(key: int) -> Iterator[float]:
    """Yields the random numbers of splitmix64 [Steele, Lea & Flood, OOPSLA 2014]."""
    for first in count(0, 1024):
        numbers = np.arange(first, first + 1024, dtype=np.uint64)
        z = np.uint64(key) + numbers * np.uint64(0x9E3779B97F4A7C15)
        z = (z ^ (z >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
        z = (z ^ (z >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
        yield from (((z ^ (z >> np.uint64(31))) >> np.uint64(11)) * 2.0**-53).tolist()


def draw_deaths(
    nodes: int, sources: int, crashed: int, crash_ratio: float, lots: Iterator[float]
) -> list[float]:
    dies_at, mortal = [math.inf] * nodes, list(range(nodes))
    if crash_ratio > 0:
        dies_at = [math.log(1 - (i + 0.5) / nodes) / math.log1p(-crash_ratio) for i in range(nodes)]
        for i in range(nodes - 1, 0, -1):
            other = int(next(lots) * (i + 1))
            dies_at[i], dies_at[other] = dies_at[other], dies_at[i]
    for i in range(sources, sources + crashed):
        other = i + int(next(lots) * (nodes - i))
        mortal[i], mortal[other] = mortal[other], mortal[i]
        dies_at[mortal[i]] = 0.0
    return dies_at


def draw(
    nodes: int,
    fan_out: int = 1,
    *,
    rng: Random,
    topology_aware: bool = False,
    subnets: int = 2,
    replacement: bool = True,
    loss_ratio: float = 0.0,
    rounds: float = math.inf,
    horizon: float = math.inf,
    crashed: int = 0,
    crash_ratio: float = 0.0,
    sources: int = 1,
) -> Epidemic:
    """Draws one epidemic, which ends when all nodes are infected or silent."""
    lots = uniforms(rng.getrandbits(64))
    phase = list(islice(lots, nodes))
    dies_at = draw_deaths(nodes, sources, crashed, crash_ratio, lots)
    infected_at = [0.0] * sources + [math.inf] * (nodes - sources)
    parent, own_rounds, sends = [-1] * nodes, [0] * nodes, []
    blocks = subnets if topology_aware else 1
    in_order = sorted(range(nodes), key=phase.__getitem__)
    left, period, going = nodes - crashed - sources, 0, True
    while going and left > 0:
        going = False
        for me in in_order:
            now = period + phase[me]
            if not infected_at[me] <= now <= min(horizon, dies_at[me]):
                continue
            if own_rounds[me] + 1 > rounds:
                continue
            own_rounds[me] += 1
            going = True
            block = ((me + 1) * blocks - 1) // nodes
            start = nodes * block // blocks
            size = nodes * (block + 1) // blocks - start
            chosen: list[int] = []
            while len(chosen) < fan_out and left > 0:
                leaving, choice, losing = next(lots), next(lots), next(lots)
                if blocks > 1 and leaving < 1 / size:
                    to = (start + size + int(choice * (nodes - size))) % nodes
                else:
                    to = start + (me - start + 1 + int(choice * (size - 1))) % size
                if not replacement and to in chosen:
                    continue
                chosen.append(to)
                sends.append((now, me, to))
                if losing >= loss_ratio and infected_at[to] == math.inf and now < dies_at[to]:
                    infected_at[to], parent[to], left = now, me, left - 1
        period += 1
    return Epidemic(infected_at, parent, sends, phase)
