"""Judges whether a mean grows no faster than a law, such as O(log N).

A line a + b f(N), with b >= 0, through the smaller sizes predicts the mean at the largest size. The
law holds if the excess over that line is less than the next faster law would give. It is refuted by
a clear excess of over half that size, unless this is a single step. O(1) is judged by the slope in
log-log axes.
docs/internals/statistics.md has the error rates, and the curves that mislead the rule.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import Any, NamedTuple

import numpy as np

from testbed.analysis.stats import _growth, estimates
from testbed.analysis.stats._growth import MISFIT_ALPHA, TOLERANCE, Growth
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment import _growth_laws
from testbed.experiment._growth_laws import CONSTANT, LAWS, LINEAR, LOG, MIN_LOG_HOSTS, lacks_sizes

Means = Mapping[int, Estimate]
"""Independent means, by the number of hosts."""

HOLDS, REFUTED, OPEN = "holds", "refuted", "open"

MIN_RUNS = 3
"""Of each size. Two runs are too often equal by chance."""
_HOLD_ALPHA, _REFUTE_ALPHA = 0.025, 0.001
_FEW_RUNS = 10
"""Fewer runs often take the same whole number of rounds by chance."""
_LEVELLING = 0.75
"""A curve may level off if a doubling of N adds less than this share of what an earlier one did.
The share is 1 for log N, and 0.71 for a - b / sqrt N."""

_SHAPES: list[Callable[[Any], Any]] = [
    np.zeros_like,
    np.log,
    np.sqrt,
    lambda n: n,
    lambda n: n * np.log(n),
    np.square,
    lambda n: n**3,
]
"""f(N) for each of `LAWS`, and a rival for the last one."""


class Decision(NamedTuple):
    word: str
    p: float = 1.0
    """Of the test that decided."""
    reason: str = ""
    """Why it is open."""
    hosts: int = 0
    """A size without which it stays open."""


def judge(means: Means, law: str) -> Decision:
    """Decides whether finite means grow no faster than `law`, which is one of `LAWS`. A law also
    holds if a slower one does."""
    if not lacks_sizes(means) and not any(means[n].value for n in sorted(means)[-3:]):
        return Decision(HOLDS, 0.0)
    usable = _select_usable(means)
    if lacks_sizes(usable) or max(usable) < max(means):
        return Decision(OPEN, reason="too few sizes have a mean above 0")
    spaced = _select_spaced(usable)
    for each in LAWS[: LAWS.index(law) + 1]:
        decision = _judge_single_law(spaced, each)
        if each == law == LOG and decision.word != REFUTED and max(means) < MIN_LOG_HOSTS:
            return Decision(OPEN, reason="too few hosts to rule out sqrt N", hosts=MIN_LOG_HOSTS)
        if decision.word == HOLDS:
            break
    return decision


def find_slowest(means: Means) -> str:
    """Returns the slowest law that holds; "" if none does."""
    return next((law for law in LAWS if judge(means, law).word == HOLDS), "")


def choose_law_for_table(means: Means, *, is_claimed: bool) -> str:
    """Returns the growth law that a table states for three or more means; "" if none is clear, or
    `judge` would contradict it. If the user has claimed a law (`is_claimed`), the result must also
    be the slowest law that holds."""
    growth = Growth(means)
    law = {_growth.CONSTANT: CONSTANT, _growth.LOG: LOG, _growth.LINEAR: LINEAR}.get(growth.law)
    if law is None or _is_nearer_to_faster_law(growth, law):
        return ""
    if is_claimed:
        has_runs = all(mean.df + 1 >= MIN_RUNS for mean in means.values())
        return law if has_runs and find_slowest(means) == law else ""
    is_too_fast = law != CONSTANT and judge(means, LAWS[LAWS.index(law) - 1]).word == HOLDS
    return "" if is_too_fast or judge(means, law).word == REFUTED else law


def fit_line(means: Means, law: str) -> Callable[[float], float] | None:
    """Fits a + b f(N) for the law f to all sizes but the largest, and returns it as a function of
    N; None if there are too few sizes."""
    usable = _select_spaced(_select_usable(means))
    if len(usable) < _growth.MIN_SIZES:
        return None
    return lambda nodes: _predict_mean(usable, law, nodes).value


def _select_usable(means: Means) -> Means:
    """Returns the positive means, from the smallest size. A mean of a few equal runs has no error
    of its own, so it gets the average relative error of all sizes."""
    usable = {n: mean for n, mean in sorted(means.items()) if mean.value > 0 and n > 1}
    error = sum(mean.se / mean.value for mean in usable.values()) / max(1, len(usable))
    for nodes, mean in usable.items():
        if mean.se < 1e-9 * mean.value and mean.df + 1 < _FEW_RUNS:
            usable[nodes] = replace(mean, se=error * mean.value)
    return usable


def _select_spaced(means: Means) -> Means:
    return {nodes: means[nodes] for nodes in _growth_laws.drop_close_sizes(means)}


def _judge_single_law(means: Means, law: str) -> Decision:
    """Decides whether the means keep one law, without trying slower laws first."""
    growth = Growth(means)
    if law == CONSTANT:
        slope, flat = growth.larger_sizes().exponent, growth.max_flat_exponent
        p_hold, p_refute = slope.p_below(flat), slope.p_above(flat)
        *_, before, last = means.values()
        ends_higher = estimates.ratio(last, before).p_above(1 + 2 * TOLERANCE) < MISFIT_ALPHA
        is_above = growth.still_rises or ends_higher
    else:
        excess, of_rival = _find_excess(means, law), _find_rival_excess(means, law)
        p_hold = excess.p_below(min(of_rival, _growth.MAX_EXCESS))
        # A lesser term, as in N - sqrt N, also bends a curve upwards, but less than a faster law.
        p_refute = excess.p_above(TOLERANCE) if excess.value > of_rival / 2 else 1.0
        is_above = excess.value > TOLERANCE and excess.p_above(0) < MISFIT_ALPHA
        is_above = is_above or _is_nearer_to_faster_law(growth, law)
    if p_refute < _REFUTE_ALPHA:
        if _keeps_rising(means, law):
            return Decision(REFUTED, p_refute)
        return Decision(OPEN, reason="the increase may be a single step, or may level off")
    if is_above:
        return Decision(
            OPEN, reason="above the claimed growth rate, but not by enough to refute it"
        )
    if p_hold < _HOLD_ALPHA:
        return Decision(HOLDS, p_hold)
    return Decision(OPEN, reason="faster growth is not ruled out")


def _evaluate_law(law: str, sizes: Any, *, next_faster: bool = False) -> Any:
    """Returns f(N) of a law at these sizes, or that of the next faster law."""
    return _SHAPES[LAWS.index(law) + next_faster](np.asarray(sizes, float))


def _predict_mean(means: Means, law: str, nodes: float) -> Estimate:
    """Returns the mean at `nodes` hosts by the line a + b f(N) through all sizes but the largest.
    If that line falls, returns the last mean to which it was fitted."""
    sizes, smaller = [*means][:-1], [*means.values()][:-1]
    errors = np.array([max(mean.se, 1e-3 * mean.value) for mean in smaller])
    scale = _evaluate_law(law, sizes[-1]) or 1.0  # N^2 would dwarf the column of ones
    design = np.column_stack([np.ones(len(sizes)), _evaluate_law(law, sizes) / scale])
    intercept, slope = np.linalg.pinv(design / errors[:, None]) / errors
    if estimates.combine([*slope], smaller).value < 0:
        return smaller[-1]
    return estimates.combine([*(intercept + slope * _evaluate_law(law, nodes) / scale)], smaller)


def _find_excess(means: Means, law: str) -> Estimate:
    """Returns the share by which the mean at the largest size lies above the law's line through the
    smaller sizes."""
    predicted = _predict_mean(means, law, max(means))
    return estimates.combine([1, -1], [means[max(means)], predicted]).scaled(1 / predicted.value)


def _find_rival_excess(means: Means, law: str) -> float:
    """Returns the excess over this law of a curve that follows the next faster law, and has the
    same means at the smallest and the largest size."""
    faster = _evaluate_law(law, [*means], next_faster=True)
    values = np.interp(faster, faster[[0, -1]], [means[min(means)].value, means[max(means)].value])
    rival = {n: replace(means[n], value=value) for n, value in zip(means, values, strict=True)}
    return _find_excess(rival, law).value


def _is_nearer_to_faster_law(growth: Growth, law: str) -> bool:
    """Whether the slope in log-log axes is nearer to that of the next faster law. A line with a
    large negative intercept fits N log N over a few sizes. For log N, such lines are usual."""
    if law in (CONSTANT, LOG):
        return False
    growth = growth.larger_sizes() if len(growth.means) > _growth.MIN_SIZES else growth
    ends = [min(growth.means), max(growth.means)]
    low, high = np.sqrt(_evaluate_law(law, ends) * _evaluate_law(law, ends, next_faster=True))
    return growth.exponent.value > math.log(high / low) / math.log(ends[1] / ends[0])


def _keeps_rising(means: Means, law: str) -> bool:
    """Whether the means outgrow the law in both of the last two steps, and fastest in the last one.
    A staircase does not, nor does a curve that levels off."""
    x = _evaluate_law(LOG if law == CONSTANT else law, [*means])
    values = [*means.values()]
    *earlier, last = (
        estimates.combine([-1 / width, 1 / width], pair)
        for width, pair in zip(np.diff(x), pairwise(values), strict=True)
    )
    if law == CONSTANT:
        if Growth(means).larger_sizes().may_level_off():
            return False
        usual, factor, rivals = 0.0, _LEVELLING, earlier[1:]
    else:
        # After a floor or a fall, as in max(32, N), any rise lies above the line. So the mean
        # divided by f(N) must rise, too.
        rise = estimates.ratio(values[-1], values[-2]).scaled(x[-2] / x[-1])
        if earlier[0].p_above(0) >= _HOLD_ALPHA and rise.p_above(1 + TOLERANCE) >= _HOLD_ALPHA:
            return False
        usual = (values[-3].value - values[0].value) / (x[-3] - x[0])
        factor, rivals = 1 + TOLERANCE, earlier
    gains = (estimates.combine([1, -factor], [last, each]) for each in rivals)
    has_slowed = any(gain.p_below(0) < _HOLD_ALPHA for gain in gains)
    return not has_slowed and all(
        step.value > usual and step.p_above(0) < _HOLD_ALPHA for step in (earlier[-1], last)
    )
