"""The betting test keeps its error rate for any distribution, and under repeated looks."""

import math

import numpy as np
import pytest

from testbed.analysis.stats import betting


def test_the_capital_of_equal_runs_matches_a_calculation_by_hand():
    capital = sum((1 + 0.5**k) ** 6 / ((k + 1) * (k + 2)) for k in range(8))
    assert betting.compute_p([0.0] * 6, 0.5, 1) == pytest.approx(1 / capital)
    assert betting.compute_p([1.0] * 6, 0.5, 0) == pytest.approx(1 / capital)


@pytest.mark.parametrize(
    ("values", "limit", "worst"),
    [([], 1, 2), ([0] * 99, 1, 1), ([3] * 99, 2, 40), ([2] * 99, 2, 40), ([1, math.inf], 2, 40)],
)
def test_runs_without_evidence_show_nothing_however_many_are_added(values, limit, worst):
    assert betting.compute_p(values, limit, worst) == 1
    assert betting.estimate_runs(values, limit, worst, 0.05) == math.inf


@pytest.mark.parametrize("rare", [0.5, 0.05, 0.005])
def test_a_mean_at_its_limit_rarely_passes_at_any_of_many_looks(rare):
    rng, passed = np.random.default_rng(1), 0
    for _ in range(200):
        values = np.where(rng.random(640) < rare, 40.0, 4.0)
        looks = (betting.compute_p(values[:n], 4 + 36 * rare, 40) for n in (10, 40, 160, 640))
        passed += min(looks) <= 0.05
    assert passed <= 0.05 * 200


@pytest.mark.parametrize(("limit", "worst"), [(10, 40), (5.5, 40), (4, 0)])
def test_the_estimated_runs_decide_and_half_as_many_do_not(limit, worst):
    values = [4.0, 5.0, 6.0, 5.0]
    runs = int(betting.estimate_runs(values, limit, worst, 0.05))
    assert betting.compute_p(np.resize(values, runs + 3), limit, worst) <= 0.05
    assert betting.compute_p(np.resize(values, runs // 2), limit, worst) > 0.05
