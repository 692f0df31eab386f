"""A percentile of values that come in clusters, such as the deliveries of each run.

The interval is that of the fraction of values above the percentile, converted back to values
[Woodruff, JASA 47, 1952]. That fraction varies between clusters. It gets the exact binomial
interval of as many independent trials as would vary equally [Korn and Graubard, Survey Methodology
24, 1998].
"""

import math

import numpy as np
import scipy
from numpy.typing import NDArray

from testbed.analysis.stats.estimates import Floats, Interval


def compute_percentile(values: Floats, fraction: float) -> float:
    """Returns NumPy's default quantile, or infinity if it lies next to an infinite value."""
    higher = float(np.quantile(values, fraction, method="higher"))
    if math.isinf(higher):
        return higher
    return float(np.quantile(np.minimum(values, higher), fraction))


def estimate_interval(
    values: Floats, clusters: NDArray[np.intp], fraction: float, level: float
) -> Interval:
    """Returns the confidence interval of a percentile. `clusters` numbers the cluster of each value
    from 0, and there must be at least two."""
    percentile = np.quantile(values, fraction, method="inverted_cdf")
    is_above, is_tied = values > percentile, values == percentile
    tail = 1 - fraction
    # Values that equal the percentile share the rest of the tail.
    weights = is_above + is_tied * (tail * len(values) - is_above.sum()) / is_tied.sum()
    excess = np.bincount(clusters, weights - tail)
    variance = len(excess) * excess.var(ddof=1) / len(values) ** 2
    trials = min(len(values), fraction * tail / variance) if variance else len(values)
    ends = np.array([1 - level, 1 + level]) / 2
    # The variance is itself an estimate, as in Student's interval.
    trials *= (scipy.special.ndtri(ends[1]) / scipy.special.stdtrit(len(excess) - 1, ends[1])) ** 2
    below, above = fraction * trials, tail * trials
    fractions = scipy.special.betaincinv([below, below + 1], [above + 1, above], ends)
    low, high = np.quantile(values, fractions, method="inverted_cdf")
    return Interval(float(low), float(high))
