"""Draws many push epidemics with `free` timing at once. It shares no code with the agents.

Model: each node has a timer with period 1 and a uniformly random phase, which does not depend on
its infection. At each tick an infected node draws `fan_out` targets. A datagram arrives after the
delay of its path, or is lost. This is the timing `free` of `agents.timing`.

Reference: lecture, "Topology-Aware Gossip", for the choice of targets in nested groups.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

Floats = NDArray[np.float64]
Ints = NDArray[np.int64]

_BLOCK = 1 << 16
"""The nodes of the runs that are drawn together. So many stay in the processor's cache."""

_APART = 2.0**-36
"""The periods between two datagrams of one tick, so that one of them is the last of an epidemic."""


class Targets:
    """Draws targets that lie outside a group of g nodes with probability 1/g."""

    def __init__(self, nested_groups: Sequence[Sequence[range]]) -> None:
        """`nested_groups` has the groups of each node, from its subnet up to all nodes. With
        uniform choice, all nodes are the only group."""
        self.nodes = len(nested_groups)
        depth = max(map(len, nested_groups))
        # Both have a row for each level and a column for each node. Level 0 is the node itself.
        self._starts = np.zeros((depth + 1, self.nodes), np.int64)
        self._sizes = np.full((depth + 1, self.nodes), self.nodes)
        for node, groups in enumerate(nested_groups):
            for level, group in enumerate([range(node, node + 1), *groups]):
                self._starts[level, node], self._sizes[level, node] = group.start, len(group)
        self._leaving = np.where(self._sizes < self.nodes, 1 / self._sizes, 0)

    def draw(self, senders: Ints, rng: np.random.Generator) -> Ints:
        """Returns one target for each sender."""
        if len(self._sizes) == 2:  # uniform choice needs no tables, and is a third faster without
            targets = rng.integers(self.nodes - 1, size=len(senders))
            return targets + (targets >= senders)
        lots, choices = rng.random((2, len(senders)))
        # The target is in the smallest group that it does not leave, and not in the one below.
        inner = senders.copy()
        for leaving in self._leaving[1:-1]:
            inner += self.nodes * (lots < leaving.take(senders))
        outer = inner + self.nodes
        skipped = self._sizes.take(inner)
        places = (choices * (self._sizes.take(outer) - skipped)).astype(np.int64)
        targets = self._starts.take(outer) + places
        return np.asarray(targets + skipped * (targets >= self._starts.take(inner)))

    def leave_subnet(self, senders: Ints, targets: Ints) -> NDArray[np.bool_]:
        """Returns for each datagram whether it leaves the smallest group of its sender."""
        return np.asarray(self._starts[1].take(senders) != self._starts[1].take(targets))


@dataclass(frozen=True)
class Model:
    """How the nodes gossip, and what the network does to their datagrams."""

    targets: Targets
    fan_out: int
    replacement: bool
    paths: Callable[[Ints, Ints], tuple[Floats | float, Floats | float]]
    """Takes senders and targets. Returns the probability of arriving, and the delay in periods."""
    rounds: float = math.inf
    """A node stops after this many ticks at which it has sent."""
    horizon: float = math.inf
    """No node sends after this many periods."""


class Epidemics(NamedTuple):
    """A row or an entry for each run."""

    infected_at: Floats
    """The period at which each node was infected; infinite if it never was."""
    sends: Floats
    """Datagrams sent until all nodes that were not dead from the start were infected, or to the
    end."""
    crossings: Floats
    """Those of the `sends` that left their subnet."""


def spread(
    model: Model, is_source: NDArray[np.bool_], dies_at: Floats, rng: np.random.Generator
) -> Epidemics:
    """Draws one epidemic for each row of `is_source` and `dies_at`, which have a column for each
    node. A node that dies at 0 is dead from the start, and no other node knows that."""
    size = math.ceil(_BLOCK / model.targets.nodes)
    blocks = []
    for first in range(0, len(is_source), size):
        rows = slice(first, first + size)
        blocks.append(_spread_block(model, is_source[rows], dies_at[rows], rng))
    return Epidemics(*map(np.concatenate, zip(*blocks, strict=True)))


def draw_dead(is_source: NDArray[np.bool_], dead: int, rng: np.random.Generator) -> Floats:
    """Returns times of death for `spread`: 0 for `dead` random nodes of each run that are no
    sources, and infinite for the others."""
    dies_at = np.full(is_source.shape, np.inf)
    if dead:
        lots = rng.random(is_source.shape) + is_source
        np.put_along_axis(dies_at, lots.argsort(axis=1)[:, :dead], 0, axis=1)
    return dies_at


def _spread_block(
    model: Model, is_source: NDArray[np.bool_], dies_at: Floats, rng: np.random.Generator
) -> Epidemics:
    """Draws epidemics together. Their nodes are numbered through all runs."""
    runs, nodes = is_source.shape
    infected_at = np.where(is_source, 0.0, np.inf)
    phase, ticks = rng.random((runs, nodes)), np.zeros(runs * nodes)
    last_tick, is_awaited = np.minimum(dies_at, model.horizon), dies_at > 0
    ends = infected_at.max(axis=1, where=is_awaited, initial=0)
    sends, crossings = np.zeros(runs), np.zeros(runs)
    for period in count():
        now = period + phase
        waiting = (now <= last_tick) & (now < ends[:, None])
        waiting &= ticks.reshape(runs, nodes) + 1 <= model.rounds
        if not (waiting & (infected_at < np.inf)).any():
            break
        sent = []
        # A node that is infected before its tick still sends in this period.
        while len(due := np.flatnonzero(waiting & (infected_at <= now))):
            waiting.put(due, False)
            ticks[due] += 1
            run = due // nodes
            senders = due - run * nodes
            for number, targets in enumerate(_draw_round(model, senders, rng)):
                passing, delay = model.paths(senders, targets)
                sent_at, receivers = now.take(due) + number * _APART, run * nodes + targets
                arrival = sent_at + delay
                arrives = (rng.random(len(due)) < passing) & (arrival < dies_at.take(receivers))
                np.minimum.at(infected_at.ravel(), receivers, np.where(arrives, arrival, np.inf))
                sent.append((run, sent_at, model.targets.leave_subnet(senders, targets)))
        ends = infected_at.max(axis=1, where=is_awaited, initial=0)
        for run, sent_at, crosses in sent:
            in_time = sent_at <= ends.take(run)
            sends += np.bincount(run, in_time, runs)
            crossings += np.bincount(run, in_time & crosses, runs)
    return Epidemics(infected_at, sends, crossings)


def _draw_round(model: Model, senders: Ints, rng: np.random.Generator) -> list[Ints]:
    """Returns an array for each datagram of a tick, with a target for each sender."""
    if model.replacement:
        return [model.targets.draw(senders, rng) for _ in range(model.fan_out)]
    drawn: list[Ints] = []
    for _ in range(min(model.fan_out, model.targets.nodes - 1)):
        targets = model.targets.draw(senders, rng)
        while drawn and (again := np.equal(drawn, targets).any(axis=0)).any():
            targets[again] = model.targets.draw(senders[again], rng)
        drawn.append(targets)
    return drawn
