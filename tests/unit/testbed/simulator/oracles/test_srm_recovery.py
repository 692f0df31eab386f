"""Requests and repairs in an SRM star, against cases that have a formula."""

from __future__ import annotations

from random import Random

import pytest

from testbed.analysis.stats import estimates
from testbed.analysis.theory.srm_star import expected_requests
from testbed.simulator.oracles.srm_recovery import Timers, mean_messages, simulate_recovery

PATIENT = Timers(c1=100, c2=2, d1=2, d2=8, hold_down=3)
"""A repair comes long before a request is repeated."""


@pytest.mark.parametrize("losers", [1, 3, 7])
def test_without_further_losses_requests_and_repairs_follow_the_formula(losers: int) -> None:
    rng = Random(1)
    sent = estimates.mean([simulate_recovery(8, losers, 0.0, PATIENT, rng) for _ in range(2000)])
    exact = expected_requests(losers + 1, PATIENT.c2) + expected_requests(
        8 - losers + 1, PATIENT.d2
    )
    assert sent.value == pytest.approx(exact, abs=4 * sent.se)


@pytest.mark.long
def test_a_single_receiver_asks_until_request_and_repair_both_arrive() -> None:
    """Half of the packets need 1/q^2 = 4 requests and 1/q = 2 repairs."""
    assert mean_messages(2, 0.5, PATIENT) == pytest.approx(3.0, rel=0.03)
