"""The percentile of clustered values, and the coverage of its interval."""

import math

import numpy as np
import pytest

from testbed.analysis.stats import percentiles
from testbed.experiment.expect.metric_traits import PERCENTILES

pytestmark = pytest.mark.long

HOSTS = 16


@pytest.mark.parametrize(
    ("values", "fraction", "expected"),
    [
        ([1, 2, 3, 4], 0.5, 2.5),
        ([1, 2, 3, math.inf], 0.5, 2.5),
        ([1, 2, math.inf], 0.5, 2),
        ([1, 2, math.inf, math.inf], 0.5, math.inf),
        ([1, 2, math.inf, math.inf], 0.99, math.inf),
    ],
)
def test_a_percentile_is_infinite_only_next_to_an_infinite_value(values, fraction, expected):
    assert percentiles.compute_percentile(np.array(values, float), fraction) == expected


def draw_latencies(shape: str, runs: int, random: np.random.Generator) -> np.ndarray:
    own = random.exponential(size=(runs, HOSTS))
    if shape == "slow starts":
        return random.lognormal(size=(runs, 1)) + 0.1 * own
    if shape == "rare slow runs":
        return own + 10 * (random.random((runs, 1)) < 0.02)
    return own


@pytest.mark.parametrize("shape", ["independent", "slow starts", "rare slow runs"])
@pytest.mark.parametrize("name", ["p50", "p99"])
def test_about_95_percent_of_the_intervals_contain_the_true_percentile(name, shape):
    random, (fraction, runs) = np.random.default_rng(1), PERCENTILES[name]
    truth = np.quantile(draw_latencies(shape, 100_000, random), fraction)
    clusters, hits = np.repeat(np.arange(runs), HOSTS), 0
    for _ in range(200):
        values = draw_latencies(shape, runs, random).ravel()
        low, high = percentiles.estimate_interval(values, clusters, fraction, 0.95)
        hits += low <= truth <= high
    assert hits >= 181  # three standard deviations below 190


def test_copies_within_a_run_do_not_narrow_the_interval():
    values, runs = np.random.default_rng(1).random(50), np.arange(50)
    single = percentiles.estimate_interval(values, runs, 0.5, 0.95)
    copied = percentiles.estimate_interval(values.repeat(20), runs.repeat(20), 0.5, 0.95)
    assert copied == single
