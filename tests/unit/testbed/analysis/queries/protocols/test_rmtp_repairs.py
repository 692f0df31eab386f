"""RMTP: what nodes miss comes from their nearest designated receiver, or from another node."""

from __future__ import annotations

import pytest

from testbed.analysis import metrics
from tests import synthetic


@pytest.mark.parametrize(
    ("repairs", "share"),
    [
        ([(1, 0), (5, 4), (7, 4)], 1.0),  # the source serves its subnet, node 4 the other one
        ([(4, 0)], 1.0),  # and the source serves node 4
        ([(5, 0), (5, 4)], 0.5),
        ([(5, 6)], 0.0),
    ],
)
def test_the_nearest_designated_receiver_repairs(
    repairs: list[tuple[int, int]], share: float
) -> None:
    assert metrics.load("designated_repairs").compute(synthetic.repaired(*repairs)).item() == share


def test_without_repairs_there_is_no_share() -> None:
    assert metrics.load("designated_repairs").compute(synthetic.reporting()).isna().all()
