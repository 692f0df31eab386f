"""A reference for push if every host's link loses packets in bursts.

Model: each host has a timer with period 1 and a uniformly random phase, and draws its targets
uniformly with replacement. The link to each host is a two-state Markov chain that takes one step
per packet, and drops every packet in the bad state [Gilbert, Bell System Technical Journal 39,
1960]. It starts in its stationary distribution.

The simulator shares its link model with the emulator's userspace queue, so it could not reveal an
error in that model. This module shares no code with either of them. It omits delays.
"""

from functools import cache
from random import Random

import numpy as np

from testbed.analysis.theory.chain import Floats


@cache
def sample_infection_times(
    nodes: int, fan_out: int, loss_ratio: float, burst_packets: float, runs: int
) -> Floats:
    """Returns a row for each epidemic, with the rounds at which 1, 2, ... hosts had the multicast.

    `loss_ratio` is the long-run average, below 1, and `burst_packets` is the mean length of a
    burst. The same arguments give the same times.
    """
    rng = Random(nodes)
    recovery = 1 / burst_packets
    onset = recovery * loss_ratio / (1 - loss_ratio)
    rows = []
    for _ in range(runs):
        is_bad = [rng.random() < loss_ratio for _ in range(nodes)]
        phases = sorted(rng.random() for _ in range(nodes))
        infected_at = {rng.randrange(nodes): 0.0}
        period = 0
        while len(infected_at) < nodes:
            for sender, phase in enumerate(phases):
                if sender not in infected_at:
                    continue
                for _ in range(fan_out):
                    target = (sender + rng.randrange(1, nodes)) % nodes
                    if not is_bad[target]:
                        infected_at.setdefault(target, period + phase)
                    if rng.random() < (recovery if is_bad[target] else onset):
                        is_bad[target] = not is_bad[target]
            period += 1
        rows.append([*infected_at.values()])
    return np.array(rows)
