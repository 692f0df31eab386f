"""phi against worked numbers."""

from __future__ import annotations

from math import log

import pytest

from agents.parts.phi_accrual import WINDOW, PhiAccrualDetector


def test_after_gaps_of_a_second_phi_is_8_after_18_seconds() -> None:
    arrivals = PhiAccrualDetector(0.0, longest_s=2.0)
    for time in range(1, 2 * WINDOW):
        arrivals.arrive(float(time))
    assert arrivals.phi(arrivals.last_s + 8 * log(10)) == pytest.approx(8.0)
    assert 8 * log(10) == pytest.approx(18.42, abs=0.01)


def test_long_gaps_and_simultaneous_arrivals_are_not_sampled() -> None:
    arrivals = PhiAccrualDetector(0.0, longest_s=2.0)
    for time in (1.0, 1.0, 50.0, 51.0):
        arrivals.arrive(time)
    assert arrivals.gaps == [2.0, 1.0, 1.0] and arrivals.total_s == 4.0
