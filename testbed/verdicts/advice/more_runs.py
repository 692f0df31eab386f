"""Estimates the value of `repeats` or `rounds` that would decide an open part of a claim."""

import math
from collections.abc import Mapping

from testbed.analysis.stats.estimates import Interval

MAX_FACTOR = 20
"""An estimate of more than so many times the runs may come from a value near a bound."""
UNKNOWN_FACTOR = 3
"""The advice if the runs that would decide cannot be estimated."""
RUN_SAFETY_FACTOR = 2
"""The estimated runs decide only every second time, so the advice is for so many times as many."""


def choose_factor(
    runs: int, more: int, interval: Interval | None, margin: Interval | None
) -> float:
    """Returns the factor by which to multiply the `runs` for a likely verdict. `more` is the
    estimated number of further runs, or 0 if there is no estimate.

    For a value near a bound, it is the factor that makes the interval half as wide as the margin,
    if that is less than the estimate. A one-sided margin counts as 10% to each side of its bound.
    If the interval is narrower already, the true value is at the edge of the margin, and the factor
    is below 1.
    """
    if not more or interval is None or margin is None:
        return UNKNOWN_FACTOR
    estimate = RUN_SAFETY_FACTOR * (1 + more / runs)
    if more <= MAX_FACTOR * runs:
        return estimate
    width = margin.high - margin.low
    if math.isinf(width):
        width = 0.2 * min(map(abs, margin))
    return min(estimate, (2 * (interval.high - interval.low) / width) ** 2) if width else 0.0


def scale_settings(settings: Mapping[str, int], factor: float) -> dict[str, int]:
    """Returns the settings times the factor, rounded up to two significant digits; {} if the factor
    is at most 1."""
    scaled = {}
    for name, value in settings.items() if factor > 1 else ():
        step = 10 ** max(0, len(str(math.ceil(factor * value))) - 2)
        scaled[name] = step * math.ceil(factor * value / step)
    return scaled


def describe_needed_runs(settings: Mapping[str, int]) -> str:
    """Returns advice such as "about 80 repeats per size may give a verdict"; "" without settings.
    It makes no promise, because the settings may come from `UNKNOWN_FACTOR`."""
    amounts = " and ".join(f"{value:,} {name}" for name, value in settings.items())
    return amounts and f"about {amounts} per size may give a verdict"
