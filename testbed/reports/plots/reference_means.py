"""Computes mean spreading times with the reference simulation, for comparison in plots. A run
stores these means, so that redrawing its plots does not repeat the simulation."""

from collections.abc import Mapping
from typing import Any

import numpy as np

from testbed.records import computed
from testbed.verdicts import rules


def predict_rounds_to_all(nodes: int, conditions: Mapping[str, Any], *, aware: bool) -> float:
    """Returns the mean rounds to reach all hosts in the reference simulation. `aware` chooses
    topology-aware gossip in place of push."""

    def compute() -> float:
        sample = rules.reference_sample(nodes, conditions, topology_aware=aware)
        return float(sample.rounds_to_all.mean())

    return computed.memoize_prediction(
        ("rounds", aware, nodes, *make_cache_key(conditions)), compute
    )


def predict_gossiping_hosts(nodes: int, conditions: Mapping[str, Any]) -> float:
    """Returns the mean number of hosts that send in a round of push in the reference simulation,
    until all hosts are reached."""

    def compute() -> float:
        sample = rules.reference_sample(nodes, conditions, topology_aware=False)
        turns = np.ceil(sample.sends / conditions["fan_out"])
        return float((turns / np.maximum(sample.rounds_to_all, 1)).mean())

    return computed.memoize_prediction(("gossiping", nodes, *make_cache_key(conditions)), compute)


def make_cache_key(conditions: Mapping[str, Any]) -> list[float]:
    """Returns the values of the conditions that `rules.reference_sample` reads, as a cache key."""
    return [float(conditions[name]) for name in ("fan_out", "subnets", "replacement", "loss_ratio")]
