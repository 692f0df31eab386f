"""Evaluates the infection curves of many runs: how many nodes lack the multicast at a given time,
and when a given number is reached."""

import math

import numpy as np
from numpy.typing import NDArray

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate

Floats = NDArray[np.float64]


def count_missing(infected_at: Floats, times: Floats) -> Floats:
    """Returns the number of nodes without the multicast, by run and time.

    A row of `infected_at` has the times at which the nodes of a run got it, in ascending order.
    """
    reached = [len(row) - np.searchsorted(row, times, side="right") for row in infected_at]
    left: Floats = np.array(reached, dtype=float).reshape(-1, len(times))
    return left


def time_until(left: Floats, times: Floats, level: float) -> Estimate:
    """The time when the mean number of missing nodes has fallen to `level`, which is above 0.

    `left` is what `count_missing` returns. Between two times the logarithm of the mean is
    interpolated linearly. The result is nan for fewer than two runs, and if the mean never falls to
    that level, is there from the start, or falls from above it straight to 0.
    """
    if len(left) < 2:
        return Estimate(math.nan, math.nan)
    means = left.mean(axis=0)
    low = means <= level
    if not low.any() or low[0] or not means[low.argmax()] > 0:
        return Estimate(math.nan, math.nan)
    after = int(low.argmax())
    fall = math.log(means[after - 1] / means[after])
    share = math.log(means[after - 1] / level) / fall
    step = float(times[after] - times[after - 1])
    error = estimates.log_contrast(left[:, [after - 1, after]], [1 - share, share])
    return Estimate(float(times[after - 1]) + share * step, error.se * step / fall, error.df)
