"""Estimates a fraction of runs that come in clusters, such as runs with the same dead hosts.

At worst, all runs of a cluster have the same result. So the exact interval and test take the share
of all runs, but only as many trials as there are clusters. The successes may then be a fraction.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import scipy

from testbed.analysis.stats.estimates import Interval, Proportion


@dataclass(frozen=True)
class ClusteredProportion(Proportion):
    """A share of runs whose interval and tests count each cluster as one trial. 80 of 80 runs in 10
    `clusters` give the 95% interval of 10 of 10: 0.69 to 1."""

    clusters: int

    @property
    def _effective_counts(self) -> tuple[float, float]:
        """The successes and the failures, scaled so that they add up to `clusters`."""
        return self.value * self.clusters, (1 - self.value) * self.clusters

    def interval(self, level: float) -> Interval:
        (successes, failures), tail = self._effective_counts, (1 - level) / 2
        return Interval(
            float(scipy.special.betaincinv(successes, failures + 1, tail)) if successes else 0.0,
            float(scipy.special.betainccinv(successes + 1, failures, tail)) if failures else 1.0,
        )

    def p_above(self, bound: float) -> float:
        successes, failures = self._effective_counts
        return float(scipy.special.betainc(successes, failures + 1, bound)) if successes else 1.0

    def p_below(self, bound: float) -> float:
        successes, failures = self._effective_counts
        return float(scipy.special.betaincc(successes + 1, failures, bound)) if failures else 1.0


def estimate_share(successes: int, trials: int, clusters: int) -> Proportion:
    """Returns the share of successes, with an interval that allows for so many `clusters`. 0
    clusters means that the trials are independent."""
    if 0 < clusters < trials:
        return ClusteredProportion(successes, trials, clusters)
    return Proportion(successes, trials)


def pool_shares(shares: Sequence[Proportion]) -> Proportion:
    """Returns the share of successes in all trials of several independent shares."""
    clusters = sum(s.clusters if isinstance(s, ClusteredProportion) else s.trials for s in shares)
    return estimate_share(sum(s.successes for s in shares), sum(s.trials for s in shares), clusters)
