"""An independent reference: draws epidemics with `free` timing, and shares no code with the agents.

Model: each node has a timer with period 1 and a uniformly random phase, which does not depend on
its infection. At each tick an infected node draws `fan_out` targets. A datagram arrives at once, or
is lost. This is the timing `free` of `agents.timing`. There is no formula for it, so runs on hosts
are compared with these draws.
"""

from __future__ import annotations

import math
from functools import cache, lru_cache
from random import Random
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from testbed.simulator import _free
from testbed.simulator.compiling import compiled

Floats = NDArray[np.float64]

SHORT = 10_000
"""The most nodes of a sample, in all its runs, for which Python runs the loop itself. That takes
0.13 s for 1,000 runs of 8 nodes. Loading Numba takes 1 s and 200 MB, and then 0.005 s."""


class Epidemic(NamedTuple):
    """One multicast. Times are in periods since the source had it; infinite for nodes that never
    get it."""

    infected_at: list[float]
    parent: list[int]
    sends: list[tuple[float, int, int]]
    """(time, sender, target) of each datagram, in the order sent, up to the end of the epidemic."""
    phase: list[float]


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
    """Draws one epidemic that starts at node 0 and ends when all are infected or silent.

    Subnets are equal blocks of consecutive nodes. A node stops after `rounds` rounds of its own.
    `crashed` other nodes are dead from the start, and no node knows that. In each period, the share
    `crash_ratio` of the nodes that are still up crashes, which may hit the source. Every epidemic
    has its crashes at the same times; chance only decides which node is hit at each. `sources`
    start together.
    """
    conditions = (
        _key(rng),
        nodes,
        fan_out,
        topology_aware,
        subnets,
        replacement,
        loss_ratio,
        rounds,
        horizon,
        crashed,
        crash_ratio,
        sources,
    )
    *_, count = _compiled()(*conditions, *_room(0))
    times, ends = _room(count)  # the same key draws the same epidemic again
    infected_at, parent, phase, _ = _compiled()(*conditions, times, ends)
    sends = [(time, *pair) for time, pair in zip(times.tolist(), ends.tolist(), strict=True)]
    return Epidemic(infected_at.tolist(), parent.tolist(), sends, phase.tolist())


@cache
def _compiled() -> Any:
    return compiled(_free.epidemic)


def _key(rng: Random) -> np.uint64:
    return np.uint64(rng.getrandbits(64))


def _room(sends: int) -> tuple[Floats, NDArray[np.int64]]:
    """Arrays for the times of datagrams, and for their senders and targets."""
    return np.empty(sends), np.empty((sends, 2), np.int64)


class Sample(NamedTuple):
    """Many epidemics under the same conditions, with a row or entry for each run."""

    infected_at: Floats
    """(runs, nodes), each row in ascending order: entry i is when i+1 nodes were infected."""
    sends: Floats
    """Datagrams sent up to the last infection, or to the end."""
    alive: int
    """The number of nodes that were not dead from the start."""

    @property
    def rounds_to_all(self) -> Floats:
        """The time until every node that was not dead from the start is infected."""
        return np.asarray(self.infected_at[:, self.alive - 1])

    @property
    def reach(self) -> Floats:
        """The share of all nodes that was infected at some time, 0..1."""
        return np.asarray(np.isfinite(self.infected_at).mean(axis=1))


@lru_cache(maxsize=256)
def sample(
    nodes: int,
    fan_out: int = 1,
    *,
    runs: int = 1000,
    seed: int = 1,
    topology_aware: bool = False,
    subnets: int = 2,
    replacement: bool = True,
    loss_ratio: float = 0.0,
    rounds: float = math.inf,
    horizon: float = math.inf,
    crashed: int = 0,
    crash_ratio: float = 0.0,
    sources: int = 1,
) -> Sample:
    """Draws `runs` epidemics. The same arguments give the same epidemics."""
    rng = Random(f"{nodes} {fan_out} {seed} {topology_aware}")
    conditions = (
        nodes,
        fan_out,
        topology_aware,
        subnets,
        replacement,
        loss_ratio,
        rounds,
        horizon,
        crashed,
        crash_ratio,
        sources,
    )
    nothing = _room(0)
    epidemic = _free.epidemic if runs * nodes <= SHORT else _compiled()
    drawn = [epidemic(_key(rng), *conditions, *nothing) for _ in range(runs)]
    times = np.sort(np.array([infected_at for infected_at, *_ in drawn]), axis=1)
    return Sample(times, np.array([float(sends) for *_, sends in drawn]), nodes - crashed)
