"""A reference simulation of the time that push takes to reach all hosts of any network.

Model: `testbed.simulator.oracles.epidemics`, with the network's groups, and with the loss and the
mean delay of each path.

Reference: lecture, "Topology-Aware Gossip", for the choice of targets in nested groups.
"""

from collections.abc import Iterable
from functools import lru_cache

import numpy as np

from testbed.analysis.routed_paths import trace_paths
from testbed.analysis.theory.target_laws import NESTED, Floats, Ints, target_probabilities
from testbed.simulator.oracles.epidemics import Model, Targets, draw_dead, spread
from topologies.graph import Graph
from topologies.links import impairment_effects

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
    groups = [graph.groups(node) if law == NESTED else [range(nodes)] for node in range(nodes)]
    paths = _HostPaths(graph, round_s).compute_passing_and_delay
    model = Model(Targets(groups), fan_out, replacement, paths, horizon=MOST_ROUNDS)
    origins = rng.integers(nodes, size=runs)
    if sources:
        origins = np.take(sources, np.arange(runs) * len(sources) // runs)
    is_source = origins[:, None] == np.arange(nodes)
    drawn = spread(model, is_source, draw_dead(is_source, crashed, rng), rng)
    return np.sort(drawn.infected_at)[:, : nodes - crashed]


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


class _HostPaths:
    """The share of the packets that arrives, and their delay in rounds, from host to host."""

    def __init__(self, graph: Graph, round_s: float) -> None:
        self._round_ms = 1000 * round_s
        self._routed = np.empty((len(graph.sender_groups), len(graph.receiver_groups), 2))
        for place, paths in enumerate(trace_paths(graph)):
            self._routed[:, place] = np.transpose([paths.arriving[-1], paths.delay_ms])
        self._from, self._to = np.array([graph.sender_group, graph.receiver_group])
        self._send, self._receive = (
            np.array(
                [
                    (1 - way.loss_ratio, impairment_effects.compute_fixed_delay_ms(way))
                    for way in ways
                ]
            )
            for ways in zip(*((host.send, host.receive) for host in graph.hosts), strict=True)
        )

    def compute_passing_and_delay(self, senders: Ints, receivers: Ints) -> tuple[Floats, Floats]:
        routed = self._routed[self._from[senders], self._to[receivers]]
        parts = np.array([self._send[senders], routed, self._receive[receivers]])
        return parts[..., 0].prod(axis=0), parts[..., 1].sum(axis=0) / self._round_ms
