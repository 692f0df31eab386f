"""Classifies how a mean grows with the number of hosts, and describes the result in words.

A *law* is a growth rate, such as log N. One is named only if it fits the means, and if the sizes
distinguish it from similar ones. It describes the sizes that ran, so its description includes their
range. docs/internals/statistics.md has the error rates. This module needs no `scipy.optimize`,
unlike `growth_fit`, because headlines use it.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property

import numpy as np
import scipy

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Floats

CONSTANT, LOG, LINEAR, POWER, UNDECIDED = "constant", "log N", "N", "power", "undecided"

MIN_SIZES, MIN_SPAN = 3, 4
"""The fewest sizes, and the smallest ratio of the largest to the smallest. Every law with two
coefficients fits two sizes."""

TOLERANCE = 0.03
"""A mean may be this far off a law, however many runs there are. Laws hold only for large N, and
late timers add up to 3% to a time on hosts."""

MAX_EXCESS = 0.15
"""log N fits only if the runs show that the largest size is less than this above it. Over 8..256
hosts, N^(1/4) is 15% above."""

DELTA_AIC = 10.0
"""A law that loses by this much has "essentially no support" [Burnham & Anderson 2002, 2.6]."""

LEVEL = 0.95
"""Of the intervals in words, and of the bounds that a law must keep."""

MISFIT_ALPHA = 0.01
"""The probability that chance makes a true law misfit."""

SURE_ALPHA = 0.0001
"""A faster law than log N is stated only at this p-value. A larger one earns a second look."""

LINEAR_EXPONENTS = (0.8, 1.2)
"""Over 16..256 hosts, N / log N has the exponent 0.75, and N log N has 1.25."""

SQRT, FOURTH_ROOT = "sqrt N", "N^(1/4)"
ALTERNATIVES: dict[str, Callable[[Floats], Floats]] = {
    "log log N": lambda n: np.log(np.log(n)),
    "log^2 N": lambda n: np.log(n) ** 2,
    FOURTH_ROOT: lambda n: n**0.25,
    "N^(1/3)": np.cbrt,
    SQRT: np.sqrt,
}
"""Laws a + b f(N) that look like log N if the groups are small."""


@dataclass(frozen=True)
class Growth:
    """The growth of independent means, which are given by the number of hosts.

    `law` and the words work for any means. The other members need `has_enough_sizes`.
    """

    means: Mapping[int, Estimate]

    @cached_property
    def law(self) -> str:
        """The growth rate that the means show: "constant", "log N", "N", "power" or
        "undecided"."""
        if not self.has_enough_sizes:
            return UNDECIDED
        low, high = self.exponent.interval(LEVEL)
        if -self.max_flat_exponent < low and high < self.max_flat_exponent and not self.still_rises:
            return CONSTANT
        if self._is_linear():
            return LINEAR
        if low > 0 and self.log_fits and self.log_lead(SQRT) > DELTA_AIC:
            return LOG
        if ((low > 0 and self.surely_exceeds_log) or high < 0) and self._fits_power_law():
            return POWER
        return UNDECIDED

    @property
    def words(self) -> str:
        """The growth in words that follow a subject, such as "grows like N" or "is constant"."""
        if self.law == CONSTANT:
            return "is constant"
        if self.is_only_bounded_by_log:
            return "grows no faster than log N"
        if self.law in (LOG, LINEAR):
            return f"grows like {self.law}"
        if not self.has_enough_sizes:
            return "has no growth rate that these sizes can identify"
        low, high = self.exponent.interval(LEVEL)
        if self.law == POWER:
            power = f"N^{self.exponent.value:.2f} [{low:.2f}, {high:.2f}]"
            return f"{'grows' if low > 0 else 'falls'} like {power}"
        if low > 0 and self.exceeds_log:
            return f"{'grows' if self.surely_exceeds_log else 'may grow'} faster than log N"
        if low > 0:
            return "grows at an undetermined rate"
        return "falls" if high < 0 else "may or may not grow"

    @property
    def is_only_bounded_by_log(self) -> bool:
        """Whether log N bounds the means, but they may grow more slowly."""
        return self.law == LOG and (self.may_level_off() or not self._fits_shape(np.log))

    def describe(self, subject: str) -> str:
        """Returns a sentence such as "the load grows like N over 8 to 128 hosts"."""
        return f"{subject} {self.words} over {self.size_range}"

    @property
    def size_range(self) -> str:
        """The smallest and the largest size in words, such as "8 to 1,024 hosts"."""
        ends = dict.fromkeys((min(self.means), max(self.means)))
        return f"{' to '.join(f'{nodes:,}' for nodes in ends)} hosts"

    @property
    def has_enough_sizes(self) -> bool:
        """Whether a law can be fitted. That also needs positive means with finite errors."""
        return (
            len(self.means) >= MIN_SIZES
            and max(self.means) >= MIN_SPAN * min(self.means) >= MIN_SPAN * 2
            and all(0 < m.value < math.inf and math.isfinite(m.se) for m in self.means.values())
        )

    @cached_property
    def exponent(self) -> Estimate:
        """The slope of the means over the number of hosts, in log-log axes."""
        return estimates.exponent([*self.means], [*self.means.values()])

    @property
    def max_flat_exponent(self) -> float:
        """The highest exponent that still counts as constant. It is half that of log N at these
        sizes, so 0.125 over 16..256 hosts."""
        logs = [Estimate(math.log(nodes), 0.0) for nodes in self.means]
        return estimates.exponent([*self.means], logs).value / 2

    @property
    def still_rises(self) -> bool:
        """Whether the means rise among the larger sizes, beyond chance and `TOLERANCE`. A constant
        may be lower in the smallest groups, but a term such as N/200 shows in the largest."""
        larger = self.larger_sizes()
        rise = larger.exponent.value * math.log(max(larger.means) / min(larger.means))
        return rise > 2 * TOLERANCE and larger.exponent.p_above(0) < MISFIT_ALPHA

    @cached_property
    def log_prediction(self) -> Estimate:
        """The mean at the largest size, as a + b ln N through the smaller sizes predicts it."""
        sizes, _, errors = self._arrays
        design = np.column_stack([np.ones_like(sizes), np.log(sizes)])
        weights = design[-1] @ np.linalg.pinv(design[:-1] / errors[:-1, None]) / errors[:-1]
        return estimates.combine([*weights], [self.means[n] for n in sorted(self.means)[:-1]])

    @cached_property
    def excess(self) -> Estimate:
        """The share by which the mean at the largest size lies above the line a + b ln N through
        the smaller sizes."""
        largest = self.means[max(self.means)]
        difference = estimates.combine([1.0, -1.0], [largest, self.log_prediction])
        return difference.scaled(1 / max(self.log_prediction.value, TOLERANCE * largest.value))

    @property
    def exceeds_log(self) -> bool:
        """Whether the mean at the largest size lies significantly, and by more than `TOLERANCE`,
        above the line a + b ln N through the smaller sizes."""
        return self.excess.value > TOLERANCE and self.excess.p_above(0) < MISFIT_ALPHA

    @property
    def surely_exceeds_log(self) -> bool:
        """Whether the means outgrow log N beyond doubt: sqrt N fits far better, or the excess over
        log N has a p-value below `SURE_ALPHA`."""
        return self.sqrt_wins or (self.exceeds_log and self.excess.p_above(0) < SURE_ALPHA)

    @property
    def sqrt_wins(self) -> bool:
        """Whether sqrt N fits far better than log N."""
        return bool(self.exponent.value > 0 and self.log_lead(SQRT) < -DELTA_AIC)

    @property
    def log_fits(self) -> bool:
        """Whether log N bounds the growth. The test is one-sided, because O(log N) is an upper
        bound, and the times of gossip bend downwards in small groups."""
        return not self.exceeds_log and self.excess.p_below(MAX_EXCESS) < 1 - LEVEL

    def log_lead(self, alternative: str) -> float:
        """Returns how much better log N fits than one of `ALTERNATIVES`, as a difference in AIC."""
        sizes, values, errors = self._arrays
        of_alternative = _line_chi_square(ALTERNATIVES[alternative](sizes), values, errors)
        return of_alternative - _line_chi_square(np.log(sizes), values, errors)

    @property
    def not_ruled_out(self) -> list[str]:
        """The `ALTERNATIVES` that fit nearly as well as log N, or better."""
        return [
            alternative for alternative in ALTERNATIVES if self.log_lead(alternative) <= DELTA_AIC
        ]

    @cached_property
    def _arrays(self) -> tuple[Floats, Floats, Floats]:
        """The sizes, means and standard errors as arrays, from the smallest size. An error is at
        least 0.1% of its mean, because runs without scatter do not make a mean exact."""
        rows = [(n, m.value, max(m.se, 1e-3 * m.value)) for n, m in sorted(self.means.items())]
        sizes, values, errors = np.array(rows, dtype=float).T
        return sizes, values, errors

    def larger_sizes(self) -> Growth:
        """Returns the growth without the smallest third of the sizes."""
        return Growth({n: self.means[n] for n in sorted(self.means)[len(self.means) // 3 :]})

    def may_level_off(self) -> bool:
        """Whether a - b / sqrt N, which has a limit, fits better than a + b log N. A test of fit
        alone would take 2 - 2/N over 4..32 hosts for log N, because it rises so little."""
        sizes, values, errors = self._arrays
        of_limit = _line_chi_square(1 / np.sqrt(sizes), values, errors)
        return of_limit < _line_chi_square(np.log(sizes), values, errors)

    def _is_linear(self) -> bool:
        within = self.larger_sizes().exponent.p_within(*LINEAR_EXPONENTS) < 1 - LEVEL
        return within and self._fits_shape(lambda sizes: sizes)

    def _fits_shape(self, shape: Callable[[Floats], Floats]) -> bool:
        """Whether a + b shape(N) fits the means, within their errors and `TOLERANCE`."""
        sizes, values, errors = self._arrays
        return _fits_line(shape(sizes), values, np.hypot(errors, TOLERANCE * values))

    def _fits_power_law(self) -> bool:
        sizes, values, errors = self._arrays
        return _fits_line(np.log(sizes), np.log(values), np.hypot(errors / values, TOLERANCE))


def _fits_line(x: Floats, y: Floats, errors: Floats) -> bool:
    """Whether points lie on a straight line, by the chi-square test of fit."""
    return bool(scipy.special.chdtrc(len(x) - 2, _line_chi_square(x, y, errors)) > MISFIT_ALPHA)


def _line_chi_square(x: Floats, y: Floats, errors: Floats) -> float:
    """Returns the chi-square of the weighted least-squares line through the points."""
    line = np.polyfit(x, y, 1, w=1 / errors)
    return float((((y - np.polyval(line, x)) / errors) ** 2).sum())
