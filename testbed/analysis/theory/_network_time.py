"""A reference for the time that push takes to reach all hosts of any network.

Model: that of `simulator.oracles.reference`, with nested groups of any size, any sources, and
the loss and the mean delay of each path. It shares no code with the agents.

Reference: lecture, "Topology-Aware Gossip", for the choice of targets in nested groups.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

import numpy as np

from testbed.analysis._routed_paths import trace_paths
from testbed.analysis.theory.target_laws import NESTED, Floats, Ints, target_probabilities
from topologies.graph import Graph
from topologies.parts import _effects

MOST_ROUNDS = 1000
"""An epidemic that takes longer has an infinite time."""


@lru_cache(maxsize=64)
def sample_rounds_to_all(
    graph: Graph,
    law: str,
    fan_out: int,
    replacement: bool,
    round_s: float,
    runs: int,
    sources: tuple[int, ...] = (),
) -> Floats:
    """Simulates `runs` epidemics, and returns the rounds that each took to reach all hosts. The
    same arguments give the same times."""
    return sample_infection_times(graph, law, fan_out, replacement, round_s, runs, 0, sources)[
        :, -1
    ]


@lru_cache(maxsize=64)
def sample_infection_times(
    graph: Graph,
    law: str,
    fan_out: int,
    replacement: bool,
    round_s: float,
    runs: int,
    crashed: int = 0,
    sources: tuple[int, ...] = (),
) -> Floats:
    """Simulates `runs` epidemics, and returns a row for each: the rounds at which 1, 2, ... living
    hosts had the multicast.

    `crashed` random hosts are dead from the start, but not the source. The epidemics begin at the
    `sources` in equal shares, or else at random hosts.
    """
    nodes, rng = graph.nodes, np.random.default_rng([graph.nodes, law == NESTED])
    targets, paths = _Targets(graph, law, rng), _HostPaths(graph)
    phase, infected_at = rng.random((runs, nodes)), np.full((runs, nodes), np.inf)
    origins = rng.integers(nodes, size=runs)
    if sources:
        origins = np.take(sources, np.arange(runs) * len(sources) // runs)
    source = np.arange(runs), origins
    infected_at[source] = 0
    if crashed:
        lots = rng.random((runs, nodes))
        lots[source] = 1
        dead = lots.argsort(axis=1).argsort(axis=1) < crashed
        infected_at[dead], phase[dead] = -1, np.inf  # nobody waits for them, and they never send
    for number in range(MOST_ROUNDS):
        tick = number + phase
        waiting = tick < infected_at.max(axis=1, keepdims=True)
        if not waiting.any():
            break
        # A host that is infected before its tick still sends in this round.
        while (due := waiting & (infected_at < tick)).any():
            waiting &= ~due
            run, sender = np.nonzero(due)
            for receiver in targets.draw(sender, fan_out, replacement):
                passing, delay_ms = paths.compute_passing_and_delay(sender, receiver)
                arrival = tick[run, sender] + delay_ms / (1000 * round_s)
                arrival[rng.random(len(run)) >= passing] = np.inf
                np.minimum.at(infected_at.ravel(), run * nodes + receiver, arrival)
    return np.sort(infected_at, axis=1)[:, crashed:]


def find_longest_wait(
    nested_groups: Iterable[tuple[range, ...]], fan_out: int
) -> tuple[float, int]:
    """Finds the group that gets the fewest datagrams from outside under topology-aware choice, and
    returns the mean rounds between two of them and the group's size. Loss is left out.

    `nested_groups` has the groups of each host or subnet, from the subnet up to all hosts.
    Beside two subnets of 95 hosts, a subnet of 2 waits (95 + 2) / 8 rounds if b = 2:
    find_longest_wait([(g, range(192)) for g in map(range, (0, 2, 97), (2, 97, 192))], 2)[0] = 12.1.
    """
    nested = {*nested_groups}
    inflow = {group: 0.0 for groups in nested for group in groups if group != groups[-1]}
    for groups in nested:
        subnet = groups[0]
        sent = np.append(
            0, np.cumsum(len(subnet) * target_probabilities(NESTED, subnet.start, groups))
        )
        for group in inflow.keys() - groups:
            inflow[group] += fan_out * float(sent[group.stop] - sent[group.start])
    return max(((1 / rate, len(group)) for group, rate in inflow.items() if rate), default=(0.0, 0))


class _Targets:
    """Draws targets that lie outside a group of g hosts with probability 1/g. With uniform choice,
    the only groups of a host are itself and all hosts."""

    def __init__(self, graph: Graph, law: str, rng: np.random.Generator) -> None:
        everybody = range(graph.nodes)
        nested = [
            [range(node, node + 1), *(graph.groups(node) if law == NESTED else [everybody])]
            for node in everybody
        ]
        depth = max(map(len, nested))
        nested = [groups + [everybody] * (depth - len(groups)) for groups in nested]
        self._starts = np.array([[group.start for group in groups] for groups in nested])
        self._sizes = np.array([[len(group) for group in groups] for groups in nested])
        self._leaving = np.where(self._sizes < graph.nodes, 1 / self._sizes, 0)
        self._rng = rng

    def draw(self, senders: Ints, fan_out: int, replacement: bool) -> list[Ints]:
        """Returns an array for each of a round's sends, with a target for each sender."""
        drawn: list[Ints] = []
        for _ in range(fan_out if replacement else min(fan_out, len(self._sizes) - 1)):
            targets = self._draw_one_each(senders)
            while (
                drawn and not replacement and (again := np.equal(drawn, targets).any(axis=0)).any()
            ):
                targets[again] = self._draw_one_each(senders[again])
            drawn.append(targets)
        return drawn

    def _draw_one_each(self, senders: Ints) -> Ints:
        level = (self._rng.random((len(senders), 1)) < self._leaving[senders]).sum(axis=1)
        outer, inner = (senders, level), (senders, level - 1)
        targets = self._starts[outer] + self._rng.integers(self._sizes[outer] - self._sizes[inner])
        return np.asarray(targets + self._sizes[inner] * (targets >= self._starts[inner]))


class _HostPaths:
    """The share of the packets that arrives, and their delay in ms, from host to host."""

    def __init__(self, graph: Graph) -> None:
        self._routed = np.empty((len(graph.sender_groups), len(graph.receiver_groups), 2))
        for place, paths in enumerate(trace_paths(graph)):
            self._routed[:, place] = np.transpose([paths.arriving[-1], paths.delay_ms])
        self._from, self._to = np.array([graph.sender_group, graph.receiver_group])
        self._send, self._receive = (
            np.array([(1 - way.loss_ratio, _effects.compute_fixed_delay_ms(way)) for way in ways])
            for ways in zip(*((host.send, host.receive) for host in graph.hosts), strict=True)
        )

    def compute_passing_and_delay(self, senders: Ints, receivers: Ints) -> tuple[Floats, Floats]:
        routed = self._routed[self._from[senders], self._to[receivers]]
        parts = np.array([self._send[senders], routed, self._receive[receivers]])
        return parts[..., 0].prod(axis=0), parts[..., 1].sum(axis=0)
