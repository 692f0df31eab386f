"""Tests whether one mean is at most, or at least, a factor times another.

The test is Welch's on `own - factor * baseline`, which is 0 at the ends of Fieller's interval of
the ratio [Fieller 1954]. A claim holds if every pair of cells shows it, which needs no correction
[Berger 1982]. One pair refutes it, by Bonferroni's correction. Each test is one-sided at 2.5%.
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

from testbed.analysis.stats.estimates import Estimate, combine


class Side(NamedTuple):
    """A mean with its error downwards and upwards. They differ for a share near 0 or 1."""

    down: Estimate
    up: Estimate
    samples: int


class PairTest(NamedTuple):
    """The one-sided p-values of one pair, for the claim and against it."""

    p_support: float
    p_refute: float


def estimate_gaps(own: Side, baseline: Side, factor: float) -> tuple[Estimate, Estimate]:
    """Returns `own - factor * baseline` twice: with its error downwards, and upwards."""
    weights = 1.0, -factor
    return combine(weights, [own.down, baseline.up]), combine(weights, [own.up, baseline.down])


def compute_p_values(
    own: Side, baseline: Side, factor: float, *, upper: bool, strict: bool
) -> PairTest:
    """Returns the p-values for and against `own <= factor * baseline` if `upper`, and else for and
    against `>=`. `strict` excludes equality."""
    down, up = estimate_gaps(own, baseline, factor)
    scale = abs(own.up.value) + abs(factor * baseline.up.value)
    if max(down.se, up.se) > 1e-8 * scale:
        below, above = up.p_below(0), down.p_above(0)
        return PairTest(below, above) if upper else PairTest(above, below)
    # Whole rounds often agree by chance. This is the p of the exact permutation test.
    p = 1 / math.comb(own.samples + baseline.samples, own.samples)
    is_equal = abs(up.value) <= 1e-8 * scale
    keeps = not strict if is_equal else (up.value < 0) == upper
    return PairTest(p, 1.0) if keeps else PairTest(1.0, p)


def join_tests(tests: Sequence[PairTest], among: int) -> PairTest:
    """Combines the tests of several pairs of cells into the p-values of one claim, to be compared
    with 5%. Support needs every pair, and refutation one of `among` pairs (Bonferroni)."""
    p_support = max(test.p_support for test in tests)
    p_refute = among * min(test.p_refute for test in tests)
    return PairTest(min(1.0, 2 * p_support), min(1.0, 2 * p_refute))
