"""The rate of a program's idle traffic, and the packets that it predicts for another time.

Model: the counts of successive steps are independent. That overstates the error for a heartbeat
whose period does not divide the step. It knows nothing of traffic that the steps have not seen.
"""

import math
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from testbed.analysis.stats.estimates import Estimate

_ROUNDING = 1 / 12
"""The variance of rounding to whole packets. Equal counts do not show a smaller one."""


@dataclass(frozen=True)
class IdleRate:
    """The mean `rate` and the `variance` of idle packets per unit of time, measured over a total
    time of `length`."""

    rate: float
    variance: float
    length: float
    df: float

    @classmethod
    def from_counts(cls, packets: npt.ArrayLike, lengths: npt.ArrayLike) -> IdleRate:
        """Estimates the rate from the packet counts and the durations of some idle intervals. A
        single count is assumed to come from a Poisson process."""
        counts, times = np.asarray(packets, float), np.asarray(lengths, float)
        rate, df = counts.sum() / times.sum(), len(counts) - 1
        if not (df and rate):
            return cls(rate, rate, times.sum(), math.inf)
        variance = ((counts - rate * times) ** 2 / times).sum() / df
        return cls(rate, max(variance, _ROUNDING / times.mean()), times.sum(), df)

    def expected(self, length: float) -> Estimate:
        """Returns the idle packets that are expected in a time of this length. The error includes
        the scatter of the count, and the uncertainty of the rate."""
        variance = self.variance * length * (1 + length / self.length)
        return Estimate(self.rate * length, math.sqrt(variance), self.df)

    def shared_error(self, length: float) -> float:
        """Returns the part of the standard error of `expected` that comes from the uncertain rate.
        All counts share it, so their scatter does not show it."""
        return length * math.sqrt(self.variance / self.length)
