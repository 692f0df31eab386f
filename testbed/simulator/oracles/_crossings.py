"""The datagrams between subnets in the reference's topology-aware epidemics.

They cannot be taken as a share of all datagrams: a run in which they come late also lasts longer.
"""

from __future__ import annotations

from functools import lru_cache
from random import Random
from typing import Any

import numpy as np

from testbed.simulator.oracles import _reference_loop
from testbed.simulator.oracles.reference import (
    _begin,
    _compiled,
    _is_for_python,
    _room,
    _scratch,
    _typed,
)


@lru_cache(maxsize=256)
def crossings_per_round(
    nodes: int, fan_out: int, subnets: int, loss_ratio: float, runs: int
) -> float:
    """The mean of the runs, each until its last infection and for a round at least. Targets are
    drawn with replacement, and `subnets` must divide `nodes`."""
    conditions = _typed(nodes, fan_out, True, subnets, True, loss_ratio, np.inf, np.inf, 0, 0, 1)
    epidemic: Any = _reference_loop.epidemic if _is_for_python(runs * nodes) else _compiled()
    infected_at, (parent, *scratch) = np.empty(nodes), _scratch(nodes)
    size, (times, ends), total = nodes // subnets, _room(0), 0.0
    for key, *phases in zip(*_begin(Random(nodes), runs, nodes), strict=True):
        given = key, *conditions, *phases, infected_at, parent, tuple(scratch)
        while (sends := epidemic(*given, times, ends)) > len(times):
            times, ends = _room(2 * sends)  # the same key draws the same epidemic again
        source, target = ends[:sends].T // size
        rest_of_round = -sends % fan_out  # the reference stops at once, and a host does not
        crossed = np.count_nonzero(source != target) + rest_of_round / size
        total += crossed / max(infected_at.max(), 1)
    return float(total / runs)
