"""The loop of `testbed.simulator.oracles.reference`. Numba compiles it for large samples.

It calls nothing of numpy, because Numba would compile each such function too, for seconds. So the
caller makes the arrays, or lists if Python runs the loop.
"""

from __future__ import annotations

from math import inf, log, log1p
from typing import Any

from testbed.simulator.jit import uniform


def epidemic(
    key: Any,
    nodes: int,
    fan_out: int,
    topology_aware: bool,
    subnets: int,
    replacement: bool,
    loss_ratio: float,
    rounds: float,
    horizon: float,
    crashed: int,
    crash_ratio: float,
    sources: int,
    phase: Any,
    in_order: Any,
    infected_at: Any,
    parent: Any,
    scratch: tuple[Any, Any, Any, Any],
    times: Any,
    ends: Any,
) -> int:
    """Draws one epidemic for `reference.draw`. `key` is a key for `uniform`, whose first numbers
    are the phases. `in_order` has the nodes by their phases.

    Fills `infected_at` and `parent`, and returns the number of datagrams. Their times, and senders
    with targets, are written to `times` and `ends` as far as these reach.
    """
    blocks = subnets if topology_aware else 1
    dies_at, mortal, own_rounds, chosen = scratch
    for node in range(nodes):
        infected_at[node] = 0.0 if node < sources else inf
        parent[node] = chosen[node] = -1
        dies_at[node], mortal[node], own_rounds[node] = inf, node, 0
    drawn = nodes  # how many random numbers were used

    if crash_ratio > 0:
        for i in range(nodes):
            dies_at[i] = log(1 - (i + 0.5) / nodes) / log1p(-crash_ratio)
        for i in range(nodes - 1, 0, -1):  # a shuffle
            other = int(uniform(key, drawn) * (i + 1))
            drawn += 1
            dies_at[i], dies_at[other] = dies_at[other], dies_at[i]
    for i in range(sources, sources + crashed):
        other = i + int(uniform(key, drawn) * (nodes - i))
        drawn += 1
        mortal[i], mortal[other] = mortal[other], mortal[i]
        dies_at[mortal[i]] = 0.0

    left = nodes - crashed - sources
    sends, period, going = 0, 0, True
    while going and left > 0:
        going = False
        for me in in_order:
            now = period + phase[me]
            if infected_at[me] > now or now > horizon or now > dies_at[me]:
                continue
            if own_rounds[me] + 1 > rounds:
                continue
            own_rounds[me] += 1
            going = True
            block = ((me + 1) * blocks - 1) // nodes
            start = nodes * block // blocks
            size = nodes * (block + 1) // blocks - start
            count = 0
            while count < fan_out and left > 0:
                elsewhere = blocks > 1 and uniform(key, drawn) < 1 / size
                choice = uniform(key, drawn + 1)
                lost = loss_ratio > 0 and uniform(key, drawn + 2) < loss_ratio
                drawn += 3
                if elsewhere:
                    to = (start + size + int(choice * (nodes - size))) % nodes
                else:
                    to = start + (me - start + 1 + int(choice * (size - 1))) % size
                if not replacement:
                    if chosen[to] >= sends - count:  # by a datagram of this round
                        continue
                    chosen[to] = sends
                count += 1
                if sends < len(times):
                    times[sends] = now
                    ends[sends, 0], ends[sends, 1] = me, to
                sends += 1
                if not lost and infected_at[to] == inf and now < dies_at[to]:
                    infected_at[to], parent[to], left = now, me, left - 1
        period += 1
    return sends
