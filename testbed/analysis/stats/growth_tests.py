"""Tests whether a mean grows no faster than a growth rate, such as O(log N).

Two neighbouring sizes determine the coefficient b of a + b f(N). The rate f holds if b is shown to
rise more slowly than a small power of N, and does not rise significantly. It is refuted if b
outgrows a larger power twice in a row. O(1) has no a, so its b is the mean itself.
Every comparison is Welch's test of a weighted sum of the means at four sizes.

docs/internals/statistics.md has the error rates, and the curves that mislead the test.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np

from testbed.analysis.stats import estimates, growth_classes
from testbed.analysis.stats.estimates import Estimate, Floats
from testbed.analysis.stats.growth_classes import Growth
from testbed.experiment.expect import growth_laws
from testbed.experiment.expect.growth_laws import CONSTANT, LAWS, LINEAR, LOG, MIN_LOG_HOSTS

Means = Mapping[int, Estimate]
"""Independent means, by the number of hosts."""

HOLDS, REFUTED, OPEN = "holds", "refuted", "open"

LOOKS = 5
"""A claim is tested at most so many times while runs are added. They share the error rate."""
MIN_RUNS = 3
"""The fewest runs that give a useful interval. Two runs are too often equal by chance."""
_MIN_SHORT_RUNS = 10
"""Fewer single multicasts often take the same whole number of rounds by chance."""
_ALPHA, _SURE_ALPHA = 0.05, 0.001
_MIN_RELATIVE_ERROR = 1e-3
"""Equal runs have no variance, but growth rates are asymptotic and so never exact."""

_LEVELLING = 0.75
"""A curve may level off if a doubling of N adds less than this fraction of what an earlier one did.
The fraction is 1 for log N, and 0.71 for a - b / sqrt N."""

_SMALL_POWER, _LARGE_POWER = 0.0144, 0.1
"""The powers of N that add 1% and 7% with each doubling."""


class _Rate(NamedTuple):
    name: str
    shape: Callable[[Any], Any]
    """f(N)."""
    power: float
    """The further power of N that the verdict "holds" excludes. It is small if a factor of log N,
    which a large constant can hide, would give another rate."""


_RATES = {
    CONSTANT: _Rate("a constant", np.ones_like, _SMALL_POWER),
    LOG: _Rate("log N", np.log, _LARGE_POWER),
    "O(sqrt N)": _Rate("sqrt N", np.sqrt, _LARGE_POWER),
    LINEAR: _Rate("N", lambda n: n, _SMALL_POWER),
    "O(N log N)": _Rate("N log N", lambda n: n * np.log(n), _LARGE_POWER),
    # A host has N - 1 peers. Against N^2 itself, the b of any flood would rise.
    "O(N^2)": _Rate("N (N - 1)", lambda n: n * (n - 1), _SMALL_POWER),
}


class Decision(NamedTuple):
    word: str
    p: float = 1.0
    """The p-value of the test that decided, adjusted for the looks."""
    reason: str = ""
    """Why the claim is open."""
    hosts: int = 0
    """A size without which it stays open."""


def count_min_runs(*, is_saturated: bool) -> int:
    """Returns the fewest runs that each tested size needs. A saturated run averages many rounds."""
    return MIN_RUNS if is_saturated else _MIN_SHORT_RUNS


def judge(means: Means, law: str) -> Decision:
    """Decides whether finite means grow no faster than `law`, which is one of `LAWS`."""
    if lack := growth_laws.explain_too_few_sizes(means):
        return Decision(OPEN, reason=lack)
    if (p_refute := LOOKS * _compute_p_refute(means, law)) <= _ALPHA:
        return Decision(REFUTED, p_refute)
    if (p_support := LOOKS * compute_p_support(means, law)) <= _ALPHA:
        return Decision(HOLDS, p_support)
    if law == LOG and max(means) < MIN_LOG_HOSTS:
        reason = f"O(log N) needs {MIN_LOG_HOSTS:,} hosts"
        return Decision(OPEN, reason=reason, hosts=MIN_LOG_HOSTS)
    if rises_significantly(means, law):
        reason = "above the claimed growth rate, but not by enough to refute it"
        return Decision(OPEN, reason=reason)
    return Decision(OPEN, reason="faster growth is not ruled out")


def compute_p_support(means: Means, law: str) -> float:
    """Returns the p-value of a single look; a small one shows that the means keep `law`. They need
    enough sizes. A constant keeps every rate, but its b is 0 and cannot fall, so O(1) is also
    tried."""
    if not any(means[n].value for n in sorted(means)[-3:]):
        return 0.0
    rates = {CONSTANT} if law == LOG and max(means) < MIN_LOG_HOSTS else {CONSTANT, law}
    p_value = 1.0
    for rate in rates:
        if not rises_significantly(means, rate):
            first, *_, last = _list_weights(means, rate, _RATES[rate].power)
            p_value = min(p_value, len(rates) * _sum_means(means, last - first).p_below(0))
    return p_value


def rises_significantly(means: Means, law: str) -> bool:
    """Whether the coefficient b of `law` rises, so that the law cannot hold."""
    return _compute_p_rise(means, law) <= _ALPHA


def _compute_p_rise(means: Means, law: str) -> float:
    """Returns a p-value; a small one shows that the last b exceeds the first or the previous b."""
    b = _list_weights(means, law, 0)
    return min(_sum_means(means, b[-1] - earlier).p_above(0) for earlier in (b[0], b[-2]))


def _compute_p_refute(means: Means, law: str) -> float:
    """Returns a p-value; a small one shows that b is positive and outgrows the larger power in both
    of the last two steps, which a single step of a staircase does not. A curve that may level off
    does not refute O(1)."""
    *_, before, last = _list_weights(means, LOG, 0)
    if law == CONSTANT and _sum_means(means, last - _LEVELLING * before).p_below(0) <= _ALPHA:
        return 1.0
    *_, first, second, third = _list_weights(means, law, _LARGE_POWER)
    contrasts = [first, second - first, third - second]
    return max(_sum_means(means, weights).p_above(0) for weights in contrasts)


def _list_weights(means: Means, law: str, power: float) -> Floats:
    """Returns a row for each step between the tested sizes, or for each size if `law` is O(1). It
    has the weights that turn their means into b / N^power."""
    sizes = np.array(growth_laws.choose_tested_sizes(means), float)
    identity = np.eye(len(sizes))
    if law == CONSTANT:
        return np.asarray(identity / sizes[:, None] ** power)
    middles = np.sqrt(sizes[:-1] * sizes[1:])
    widths = np.diff(_RATES[law].shape(sizes)) * middles**power
    return np.asarray(np.diff(identity, axis=0) / widths[:, None])


def _sum_means(means: Means, weights: Floats) -> Estimate:
    tested = []
    for nodes in growth_laws.choose_tested_sizes(means):
        mean = means[nodes]
        tested.append(replace(mean, se=math.hypot(mean.se, _MIN_RELATIVE_ERROR * mean.value)))
    return estimates.combine(weights.tolist(), tested)


def estimate_run_factor(means: Means, law: str) -> int:
    """Returns the power of two by which the runs must be multiplied to decide an open claim; 0 if
    more runs would not help.

    The means may stay as they are. Unless they clearly exceed the rate, they may also move to its
    curve, so that one unlucky sample does not make a true claim look hopeless.
    """
    if growth_laws.lacks_sizes(means):
        return 0
    outcomes = [means]
    if _compute_p_rise(means, law) > _SURE_ALPHA and (line := fit_line(means, law)):
        outcomes.append({n: replace(mean, value=line(n)) for n, mean in means.items()})
    for factor in (2 << doublings for doublings in range(10)):
        for outcome in outcomes:
            finer = {
                n: Estimate(mean.value, mean.se / math.sqrt(factor), mean.df * factor)
                for n, mean in outcome.items()
            }
            if judge(finer, law).word != OPEN:
                return factor
    return 0


def list_uncertain_sizes(means: Means, law: str) -> list[int]:
    """Returns the tested sizes whose further runs may decide an open claim. While b does not rise,
    a size is omitted if it adds less than half as much error to the test as another size."""
    sizes = growth_laws.choose_tested_sizes(means)
    if rises_significantly(means, law):
        return sizes
    first, *_, last = _list_weights(means, law, _RATES[law].power)
    errors = np.abs(last - first) * [means[n].se for n in sizes]
    return [n for n, error in zip(sizes, errors, strict=True) if error >= errors.max() / 2]


def describe_excluded_growth(law: str) -> str:
    """Returns the slowest growth that the verdict "holds" excludes, such as "log N times N^0.1"."""
    return f"{_RATES[law].name} times N^{_RATES[law].power:g}"


def find_slowest(means: Means) -> str:
    """Returns the slowest law that holds; "" if none does."""
    return next((law for law in LAWS if judge(means, law).word == HOLDS), "")


def choose_law_for_table(means: Means, *, is_claimed: bool, is_saturated: bool = False) -> str:
    """Returns the growth law that a table states for three or more means; "" if none is clear, or
    `judge` would contradict it. If the user has claimed a law (`is_claimed`), the result must also
    be the slowest law that holds."""
    growth = Growth(means)
    law = {
        growth_classes.CONSTANT: CONSTANT,
        growth_classes.LOG: LOG,
        growth_classes.LINEAR: LINEAR,
    }.get(growth.law)
    if law is None or (law == LINEAR and _is_nearer_to_n_log_n(growth)):
        return ""
    if is_claimed:
        runs = min((means[n].df + 1 for n in growth_laws.choose_tested_sizes(means)), default=0)
        has_runs = runs >= count_min_runs(is_saturated=is_saturated)
        return law if has_runs and find_slowest(means) == law else ""
    is_too_fast = law != CONSTANT and judge(means, LAWS[LAWS.index(law) - 1]).word == HOLDS
    return "" if is_too_fast or judge(means, law).word == REFUTED else law


def _is_nearer_to_n_log_n(growth: Growth) -> bool:
    """Whether the slope in log-log axes is nearer to that of N log N than to 1. A line with a large
    negative intercept fits N log N over a few sizes."""
    growth = growth.larger_sizes() if len(growth.means) > growth_classes.MIN_SIZES else growth
    low, high = math.log(min(growth.means)), math.log(max(growth.means))
    return growth.exponent.value > 1 + math.log(high / low) / (high - low) / 2


def fit_line(means: Means, law: str) -> Callable[[float], float] | None:
    """Fits a + b f(N), with b >= 0, to the positive means of all sizes but the largest. Returns it
    as a function of N; None if there are too few sizes."""
    usable = [n for n, mean in means.items() if mean.value > 0 and math.isfinite(mean.se)]
    sizes = growth_laws.drop_close_sizes(usable)[:-1]
    if len(sizes) < 2:
        return None
    values = np.array([means[n].value for n in sizes])
    weights = 1 / np.hypot([means[n].se for n in sizes], _MIN_RELATIVE_ERROR * values)
    shape, a, b = _RATES[law].shape, np.average(values, weights=weights**2), 0.0
    if law != CONSTANT:
        slope, intercept = np.polyfit(shape(np.array(sizes, float)), values, 1, w=weights)
        a, b = (intercept, slope) if slope >= 0 else (values[-1], 0.0)
    return lambda nodes: float(a + b * shape(float(nodes)))
