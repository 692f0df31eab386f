"""Topology-aware push over subnets, sites and so on. It draws every node, and counts router
crossings.

Model: rounds with a barrier. A node draws each target independently. At every level, the target is
outside the node's group of g members with probability 1/g. It is uniform in the ring between two
levels [the lecture's topology-aware gossip; for one level of subnets P(outside) = 1/n_i].
`aware=False` draws uniform targets over the same groups. Targets may repeat. A crossing is counted
where it leaves the sender's group, before loss.
"""

from dataclasses import dataclass
from itertools import pairwise

import numpy as np
from numpy.typing import NDArray

from testbed.errors import UsageError
from testbed.simulator.memory_limit import check_memory
from testbed.simulator.rounds.curves import InfectionCurves, join
from testbed.simulator.rounds.parameters import LAST_ROUND
from testbed.simulator.rounds.population import CHUNK, Population
from testbed.simulator.rounds.uniform import split_into_blocks

Ints = NDArray[np.int64]


@dataclass(frozen=True, slots=True, kw_only=True)
class NestedParameters:
    """One multicast over nested groups. UsageError for a value outside its domain."""

    levels: tuple[tuple[int, ...], ...]
    """Sizes of the groups, innermost level first: ((8, 8),) is two subnets of 8. The group of all
    nodes is not listed. Members have consecutive numbers."""
    fan_out: int = 1
    aware: bool = True
    loss_ratio: float = 0.0
    """The probability that a datagram is lost, 0..1, independently of others."""
    crashed: int = 0
    """Nodes that are dead from the start, drawn for each run. The source is never dead."""
    saturated: bool = False
    """Whether all nodes are infected at the start, to measure the load. Otherwise only node 0
    is."""
    max_rounds: int = LAST_ROUND

    def __post_init__(self) -> None:
        if not self.levels or any(len(level) < 2 for level in self.levels):
            raise UsageError(f"levels = {self.levels}: each level needs two groups or more")
        if len({sum(level) for level in self.levels}) > 1 or min(map(min, self.levels)) < 1:
            raise UsageError(f"levels = {self.levels}: sizes must be positive, with equal sums")
        for inner, outer in pairwise(self.levels):
            if not set(np.cumsum(outer)) <= set(np.cumsum(inner)):
                raise UsageError(
                    f"levels = {self.levels}: each group must lie inside one group of the next "
                    "level"
                )
        for name, low, high in (
            ("fan_out", 1, 2**16),
            ("loss_ratio", 0.0, 1.0),
            ("crashed", 0, self.nodes - 1),
            ("max_rounds", 1, LAST_ROUND),
        ):
            if not low <= getattr(self, name) <= high:
                raise UsageError(f"{name} = {getattr(self, name)} is not within {low}..{high}")
        if (self.saturated or self.loss_ratio == 1.0) and self.max_rounds == LAST_ROUND:
            raise UsageError("a saturated run, or a run with loss_ratio = 1, needs max_rounds")

    @property
    def nodes(self) -> int:
        return sum(self.levels[0])


def two_subnets(nodes: int) -> tuple[tuple[int, ...], ...]:
    """Returns the levels of two subnets of equal size, the second one larger by 1 if nodes is
    odd."""
    return ((nodes // 2, nodes - nodes // 2),)


def spread(nested: NestedParameters, runs: int = 1, seed: int = 0) -> tuple[InfectionCurves, Ints]:
    """Simulates independent runs. Returns their outcome, and the crossings [run, round, level].

    A crossing of level l is a datagram that leaves the sender's group of that level. Each round is
    counted separately. The same (nested, runs, seed) gives the same result.
    """
    check_memory(nested.nodes, 26 + 16 * len(nested.levels))
    parts, crossings = [], []
    for size, rng in split_into_blocks(runs, nested.nodes, seed):
        people, crossed = _simulate_block(nested, size, rng)
        parts.append(people.outcome(keep_nodes=False))
        crossings.append(crossed)
    length = max(part.shape[1] for part in crossings)
    padded = [np.pad(part, ((0, 0), (0, length - part.shape[1]), (0, 0))) for part in crossings]
    return join(nested.nodes - nested.crashed, parts), np.concatenate(padded)


def _simulate_block(
    nested: NestedParameters, runs: int, rng: np.random.Generator
) -> tuple[Population, Ints]:
    nodes = nested.nodes
    dead = np.zeros((runs, nodes), dtype=np.bool_)
    for run in range(runs if nested.crashed else 0):
        dead[run, 1 + rng.choice(nodes - 1, nested.crashed, replace=False)] = True
    first = np.arange(runs, dtype=np.int64) * nodes
    sources = np.flatnonzero(~dead) if nested.saturated else first
    people = Population(runs, nodes, dead.ravel(), sources, run_on=nested.saturated)
    starts, sizes = _tabulate_groups(nested)
    crossings = [np.zeros((runs, len(nested.levels)), dtype=np.int64)]
    while len(people.active) and people.round < nested.max_rounds:
        sends = people.gossiping * nested.fan_out
        crossed = np.zeros_like(crossings[0])
        new = [np.empty(0, np.int64)]
        for start in range(0, len(people.active), CHUNK):
            senders = np.repeat(people.active[start : start + CHUNK], nested.fan_out)
            base = people.base(senders)
            me = senders - base
            targets = _draw_targets(nested, rng, me, starts, sizes)
            for level in range(len(nested.levels)):
                outside = starts[level][targets] != starts[level][me]
                crossed[:, level] += people.per_run(senders.compress(outside))
            targets += base
            if nested.loss_ratio:
                targets = targets[rng.random(len(targets)) >= nested.loss_ratio]
            new.append(people.infect(targets))
        crossings.append(crossed)
        people.end_round(np.concatenate(new), sends)
    return people, np.stack(crossings, axis=1)


def _tabulate_groups(nested: NestedParameters) -> tuple[list[Ints], list[Ints]]:
    """Returns the first node and the size of each node's group, for each level."""
    starts, sizes = [], []
    for level in nested.levels:
        members = np.asarray(level, dtype=np.int64)
        starts.append(np.repeat(np.cumsum(members) - members, members))
        sizes.append(np.repeat(members, members))
    return starts, sizes


def _draw_targets(
    nested: NestedParameters,
    rng: np.random.Generator,
    me: Ints,
    starts: list[Ints],
    sizes: list[Ints],
) -> Ints:
    """Draws one target for each sender, uniformly from the ring between an inner and an outer
    group."""
    inner_start, inner_size = me, np.ones_like(me)
    outer_start, outer_size = np.zeros_like(me), np.full_like(me, nested.nodes)
    if nested.aware:
        # One number decides the ring: it is outside the group of g members if below 1/g.
        u = rng.random(len(me))
        settled = np.zeros(len(me), dtype=np.bool_)
        inner_start = me.copy()
        for level_start, level_size in zip(starts, sizes, strict=True):
            start, size = level_start[me], level_size[me]
            outside = u * size < 1.0
            here = ~outside & ~settled
            outer_start[here], outer_size[here] = start[here], size[here]
            inner_start[outside], inner_size[outside] = start[outside], size[outside]
            settled |= here
    targets: Ints = outer_start + rng.integers(0, outer_size - inner_size)
    targets += np.where(targets >= inner_start, inner_size, 0)
    return targets
