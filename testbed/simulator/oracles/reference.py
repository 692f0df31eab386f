"""An independent reference for push with `free` timing, on equal subnets without delays.

Model: see `testbed.simulator.oracles.epidemics`. There is no formula for it, so emulated runs are
compared with these samples.
"""

import math
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from testbed.simulator.oracles.epidemics import Floats, Model, Targets, draw_dead, spread


class Sample(NamedTuple):
    """Many epidemics under the same conditions, with a row or entry for each run."""

    infected_at: Floats
    """(runs, nodes), each row in ascending order: entry i is when i+1 nodes were infected."""
    sends: Floats
    """Datagrams sent up to the last infection, or to the end."""
    crossings: Floats
    """Those of the `sends` that left their subnet; 0 unless the nodes are topology-aware."""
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
    """Draws `runs` epidemics. The same arguments give the same epidemics.

    The first `sources` nodes start together. Subnets are equal blocks of consecutive nodes. A node
    stops after `rounds` rounds of its own. `crashed` other nodes are dead from the start. In each
    period, the fraction `crash_ratio` of the nodes that are still up crashes, which may hit a
    source. Every epidemic has its crashes at the same times; only the nodes that they hit differ.
    """
    rng = np.random.default_rng([nodes, fan_out, seed, topology_aware])
    targets = _make_targets(nodes, subnets if topology_aware else 1)
    model = Model(targets, fan_out, replacement, lambda *_: (1 - loss_ratio, 0), rounds, horizon)
    is_source = np.tile(np.arange(nodes) < sources, (runs, 1))
    dies_at = draw_dead(is_source, crashed, rng)
    if crash_ratio > 0:
        crashes = np.log1p(-(np.arange(nodes) + 0.5) / nodes) / math.log1p(-crash_ratio)
        dies_at = np.minimum(dies_at, rng.permuted(np.tile(crashes, (runs, 1)), axis=1))
    drawn = spread(model, is_source, dies_at, rng)
    return Sample(np.sort(drawn.infected_at), drawn.sends, drawn.crossings, nodes - crashed)


def crossings_per_round(
    nodes: int, fan_out: int, subnets: int, loss_ratio: float, runs: int
) -> float:
    """Returns the mean number of datagrams per round between subnets in topology-aware epidemics.
    Each run counts until its last infection, and for a round at least.

    They cannot be taken as a fraction of all datagrams: a run in which they come late also lasts
    longer. Targets are drawn with replacement, and `subnets` must divide `nodes`.
    """
    drawn = sample(
        nodes, fan_out, runs=runs, topology_aware=True, subnets=subnets, loss_ratio=loss_ratio
    )
    rest_of_round = -drawn.sends % fan_out  # the reference stops at once, and a host does not
    crossings = drawn.crossings + rest_of_round / (nodes // subnets)
    return float(np.mean(crossings / np.maximum(drawn.rounds_to_all, 1)))


def _make_targets(nodes: int, subnets: int) -> Targets:
    everybody = range(nodes)
    if subnets == 1:
        return Targets([[everybody]] * nodes)
    nested_groups = []
    for start, stop in pairwise(nodes * number // subnets for number in range(subnets + 1)):
        nested_groups += [[range(start, stop), everybody]] * (stop - start)
    return Targets(nested_groups)
