"""Replicas agree or not by the checksums that their nodes note."""

from __future__ import annotations

import math
from dataclasses import replace

import numpy as np
import pytest

from testbed.analysis import metrics
from testbed.analysis.queries.protocols import replica_agreement
from tests.synthetic import ROUND_S, flipped, replicated

OLD, NEW = 3.0, 4.0
SPREAD = [(100, 0, OLD), (120, 1, OLD), (130, 2, OLD), (130, 3, OLD), (200, 0, NEW), (230, 1, NEW)]
WHOLE = [*SPREAD, (240, 2, NEW), (250, 3, NEW)]
BACK = [*WHOLE, *((300 + host, host, OLD) for host in range(4))]


@pytest.mark.parametrize(
    ("said", "different", "outdated", "rounds", "orders"),
    [
        (WHOLE, 1, 0.0, 50e-9 / ROUND_S, 1),
        (SPREAD, 2, 0.5, math.inf, 2),
        (BACK, 1, 1.0, 103e-9 / ROUND_S, 1),
    ],
    ids=["all have the update", "two do not", "all lose it again"],
)
def test_metrics_of_replicas(
    said: list[tuple[int, int, float]], different: int, outdated: float, rounds: float, orders: int
) -> None:
    tables = replicated(*said)
    names = ("different_states", "outdated", "rounds_to_agreement", "different_orders")
    found = [metrics.load(name).compute(tables)[1] for name in names]
    assert found == pytest.approx([different, outdated, rounds, orders])


def test_the_share_of_wrong_replicas_over_time() -> None:
    times = np.array([0.0, 125.0, 235.0, 260.0, 302.0])
    found = replica_agreement.compute_wrong_share_curve(replicated(*BACK), 1, times, NEW)
    assert list(found) == [0.0, 0.5, 0.5, 0.0, 0.75]


def test_after_a_flip_nodes_are_misled_and_send_data() -> None:
    """Three datagrams go out at 200 ns, to four nodes, within a period of the flip."""
    agreed = [(100 + host, host, OLD) for host in range(4)]
    tables = flipped(*agreed, (160, 1, NEW), (170, 2, NEW), (180, 2, OLD))
    assert math.isnan(metrics.load("misled").compute(tables)[1])  # node 0 writes after the flip
    tables = replace(tables, events=tables.events[tables.events["event"] != "multicast"])
    names = ("misled", "data_after_flip")
    found = [metrics.load(name).compute(tables)[1] for name in names]
    assert found == pytest.approx([0.5, 3 / 4])
