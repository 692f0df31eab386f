"""Computes, draws and describes means with their confidence intervals."""

from collections.abc import Iterable
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from numpy.typing import ArrayLike

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.reports.plots.style.theme import SeriesStyle, join_distinct

LEVEL = 0.95
"""The confidence level of the intervals in all plots."""


def estimate_mean(values: ArrayLike) -> Estimate:
    """Returns the mean of some values with its standard error, which is 0 for a single value."""
    samples = np.asarray(values, dtype=float)
    return estimates.mean(samples) if len(samples) > 1 else Estimate(float(samples[0]), 0.0)


def make_interval_columns(column: str, mean: Estimate) -> dict[str, float]:
    """Returns a mean and the ends of its interval as the table columns `column`, `column_low` and
    `column_high`."""
    low, high = mean.interval(LEVEL)
    return {column: mean.value, f"{column}_low": low, f"{column}_high": high}


def draw_intervals(
    axes: Axes, positions: ArrayLike, means: Iterable[Estimate], style: SeriesStyle, **more: Any
) -> Any:
    """Draws means with error bars at these x positions. `more` is passed to `errorbar`."""
    numbers = [(mean.value, *mean.interval(LEVEL)) for mean in means]
    middle, low, high = np.array(numbers, dtype=float).reshape(-1, 3).T
    options: dict[str, Any] = {"marker": style.marker, "ls": style.line, "color": style.colour}
    options |= {"capsize": 3, **more}
    errors = np.abs([middle - low, high - middle])
    return axes.errorbar(positions, middle, yerr=errors, **options)


def describe_run_counts(counts: Iterable[int], level: float | None = None) -> str:
    """Returns a phrase on the number of runs behind a plot's means: `Means of 8 or 10 runs`.
    `level` is the confidence level of the error bars, or None if the plot has none."""
    different = set(counts)
    if different == {1}:
        return "Single runs"
    intervals = "" if level is None else f", with {level:.0%} CIs"
    return f"Means of {join_distinct(different)} runs{intervals}"
