"""Adapts the confidence interval of a mean to its metric, for all tables, files and plots.

Student's t interval is too short on the side of a long tail. So it is widened to include the
interval that corrects for skewness [Hall 1992], and then clipped to the metric's range. A metric
that is 0 or 1 in each run gets the exact binomial interval [Clopper and Pearson 1934]: 23 of 25
runs give 0.74 to 0.99. Any other metric gets no interval if all its values are equal, because they
say nothing about the variance.
"""

from collections.abc import Mapping
from typing import Any

from testbed.analysis.metrics.registry import traits
from testbed.analysis.stats.clustered import estimate_share
from testbed.analysis.stats.estimates import Floats, compute_hall_interval

STUDENT_KEYS = ("mean", "sd", "low", "high", "n", "infinite", "draws")
"""The keys of an entry with Student's interval; see `cell_row.Entry`."""

_MIN_SKEWED_SAMPLES = 10
"""The skewness of fewer samples is mostly noise."""
_EQUAL_TOLERANCE = 1e-8
"""Runs whose standard deviation is below this fraction of their mean differ only by rounding."""


def fit_interval(
    metric: str, row: Mapping[str, Any], samples: Floats, level: float
) -> dict[str, Any]:
    """Returns the row's entry for a metric, with an interval that suits the metric in place of
    Student's interval of the independent `samples`."""
    entry = {key: value for key, value in row[metric].items() if key in STUDENT_KEYS}
    if entry["low"] is None:
        return entry
    mean, low, high = entry["mean"], entry["low"], entry["high"]
    # Tests of differences still need the half-width of Student's interval. `binomial_trials` is 0
    # unless the new interval is binomial.
    replaced = entry | {"student_half_width": (high - low) / 2, "binomial_trials": 0}
    if traits(metric).kind == "run_share":  # the metric is 0 or 1 in each run
        runs = entry.get("n", len(samples))
        # `draws` is the number of independent samples, if runs shared their random faults.
        low, high = estimate_share(round(mean * runs), runs, entry.get("draws", 0)).interval(level)
        return replaced | {"low": low, "high": high, "binomial_trials": len(samples)}
    if high - low <= _EQUAL_TOLERANCE * abs(mean):
        return replaced | {"low": None, "high": None}
    if len(samples) >= _MIN_SKEWED_SAMPLES and entry["sd"] > _EQUAL_TOLERANCE * abs(mean):
        skewed = compute_hall_interval(samples, level)
        low, high = min(low, skewed.low), max(high, skewed.high)
    floor, ceiling = traits(metric).find_range(row["nodes"], samples)
    low, high = max(low, floor), min(high, ceiling)
    if (low, high) == (entry["low"], entry["high"]):
        return entry
    return replaced | {"low": low, "high": high}
