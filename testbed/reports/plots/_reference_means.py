"""Means of the reference's epidemics. A run stores them, so that its plots can be drawn again
without drawing the epidemics again."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from testbed.analysis.verdicts import rules
from testbed.records import _computed


def rounds_to_all(nodes: int, conditions: Mapping[str, Any], *, aware: bool) -> float:
    """The mean time to reach all hosts. `aware` chooses topology-aware gossip in place of push."""

    def compute() -> float:
        sample = rules.reference_sample(nodes, conditions, topology_aware=aware)
        return float(sample.rounds_to_all.mean())

    return _computed.prediction(("rounds", aware, nodes, *key_of(conditions)), compute)


def gossiping_hosts(nodes: int, conditions: Mapping[str, Any]) -> float:
    """The mean number of hosts that send in a round of push, until all hosts are reached."""

    def compute() -> float:
        sample = rules.reference_sample(nodes, conditions, topology_aware=False)
        turns = np.ceil(sample.sends / conditions["fan_out"])
        return float((turns / np.maximum(sample.rounds_to_all, 1)).mean())

    return _computed.prediction(("gossiping", nodes, *key_of(conditions)), compute)


def key_of(conditions: Mapping[str, Any]) -> list[float]:
    """The conditions that `rules.reference_sample` reads."""
    return [float(conditions[name]) for name in ("fan_out", "subnets", "replacement", "loss_ratio")]
