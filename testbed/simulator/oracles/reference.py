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

from testbed.simulator.jit import compiled, uniforms
from testbed.simulator.oracles import _reference_loop

Floats = NDArray[np.float64]

SHORT = 20_000
"""The most nodes of a sample, in all its runs, for which Python runs the loop itself. That takes
0.1 s for 1,000 runs of 16 nodes. Loading Numba takes 1 s and 200 MB, and then 0.005 s."""

SMALL = 8
"""The same for a single epidemic. Callers may draw thousands of them, one by one."""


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
    group = nodes, fan_out, topology_aware, subnets, replacement
    conditions = _cast_conditions(
        *group, loss_ratio, rounds, horizon, crashed, crash_ratio, sources
    )
    (key,), (phase,), (in_order,) = _draw_keys_and_phases(rng, 1, nodes)
    infected_at, (parent, *scratch) = np.empty(nodes), _allocate_scratch(nodes)
    given = key, *conditions, phase, in_order, infected_at, parent, tuple(scratch)
    epidemic: Any = _reference_loop.epidemic if nodes <= SMALL else _compile_loop()
    times, ends = _allocate_sends(epidemic(*given, *_allocate_sends(0)))
    epidemic(*given, times, ends)  # the same key draws the same epidemic again
    sends = list(zip(times.tolist(), *ends.T.tolist(), strict=True))
    return Epidemic(infected_at.tolist(), parent.tolist(), sends, phase.tolist())


@cache
def _compile_loop() -> Any:
    return compiled(_reference_loop.epidemic)


def _is_python_faster(nodes: int) -> bool:
    """Returns whether plain Python draws this many nodes sooner than Numba. It never does once the
    compiled loop is loaded."""
    return nodes <= SHORT and not _compile_loop.cache_info().currsize


def _cast_conditions(*conditions: Any) -> list[Any]:
    """Converts an epidemic's conditions to the types of the loop. Numba would compile it again for
    5 and for 5.0."""
    kinds = int, int, bool, int, bool, float, float, float, int, float, int
    return [kind(value) for kind, value in zip(kinds, conditions, strict=True)]


def _draw_keys_and_phases(rng: Random, runs: int, nodes: int) -> list[Any]:
    """Returns three arrays with an entry for each run: its random key, the phases of its nodes, and
    the nodes sorted by phase."""
    keys = np.array([rng.getrandbits(64) for _ in range(runs)], np.uint64)
    phases = uniforms(keys, nodes)
    return [keys, phases, np.argsort(phases)]


def _allocate_scratch(nodes: int) -> list[Any]:
    """Returns empty arrays for the arguments `parent` and `scratch` of the loop."""
    return [np.empty(nodes, kind) for kind in (np.int64, float, np.int64, np.int64, np.int64)]


def _allocate_sends(sends: int) -> tuple[Floats, NDArray[np.int64]]:
    """Returns empty arrays for the times of datagrams, and for their senders and targets."""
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
    group = nodes, fan_out, topology_aware, subnets, replacement
    conditions = _cast_conditions(
        *group, loss_ratio, rounds, horizon, crashed, crash_ratio, sources
    )
    arrays = [
        *_draw_keys_and_phases(rng, runs, nodes),
        np.empty((runs, nodes)),
        *_allocate_scratch(nodes),
    ]
    if _is_python_faster(runs * nodes):
        epidemic, arrays = _reference_loop.epidemic, [each.tolist() for each in arrays]
    else:
        epidemic = _compile_loop()
    keys, phases, orders, infected_at, parent, *scratch = arrays
    shared: list[Any] = [parent, tuple(scratch), *_allocate_sends(0)]
    rows = zip(keys, phases, orders, infected_at, strict=True)
    sends = [epidemic(key, *conditions, *own, *shared) for key, *own in rows]
    return Sample(np.sort(infected_at), np.array(sends, float), nodes - crashed)


@lru_cache(maxsize=256)
def crossings_per_round(
    nodes: int, fan_out: int, subnets: int, loss_ratio: float, runs: int
) -> float:
    """Returns the mean number of datagrams a round between subnets in topology-aware epidemics.
    Each run counts until its last infection, and for a round at least.

    They cannot be taken as a share of all datagrams: a run in which they come late also lasts
    longer. Targets are drawn with replacement, and `subnets` must divide `nodes`.
    """
    conditions = _cast_conditions(
        nodes, fan_out, True, subnets, True, loss_ratio, np.inf, np.inf, 0, 0, 1
    )
    epidemic: Any = _reference_loop.epidemic if _is_python_faster(runs * nodes) else _compile_loop()
    infected_at, (parent, *scratch) = np.empty(nodes), _allocate_scratch(nodes)
    size, (times, ends), total = nodes // subnets, _allocate_sends(0), 0.0
    for key, *phases in zip(*_draw_keys_and_phases(Random(nodes), runs, nodes), strict=True):
        given = key, *conditions, *phases, infected_at, parent, tuple(scratch)
        while (sends := epidemic(*given, times, ends)) > len(times):
            times, ends = _allocate_sends(2 * sends)  # the same key draws the same epidemic again
        source, target = ends[:sends].T // size
        rest_of_round = -sends % fan_out  # the reference stops at once, and a host does not
        crossed = np.count_nonzero(source != target) + rest_of_round / size
        total += crossed / max(infected_at.max(), 1)
    return float(total / runs)
