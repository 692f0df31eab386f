"""A test of a mean that is valid for any distribution, even if it is repeated as runs are added.

Each independent run settles a bet that cannot gain on average if the claim is false. The capital
therefore ever grows by a factor of 1/p with a probability of at most p (Ville's inequality).

The test needs a `worst` value that an unseen run may have, and shows that the mean lies on the
other side of the limit. With `worst` above the limit, it tests `mean < limit`; with `worst` below,
`mean > limit`. The guarantee is about the mean in which a run beyond `worst` counts as `worst`.
"""

import math

import numpy as np
import scipy
from numpy.typing import ArrayLike

from testbed.analysis.stats.estimates import Floats

_STAKES = 0.5 ** np.arange(8)
"""The fractions of its capital that each of eight bettors would lose in the worst run. The best
stake depends on the variance, which is unknown."""
_WEIGHTS = 1 / (np.arange(1, 9) * np.arange(2, 10))
"""Their initial capital, which is below 1 in total. High stakes usually win, so they get most."""


def compute_p(values: ArrayLike, limit: float, worst: float) -> float:
    """Returns a p-value; a small one shows that `limit` lies between the mean and `worst`. It is 1
    without values, or if `worst` equals `limit`."""
    if limit == worst:
        return 1.0
    log_capital = scipy.special.logsumexp(_settle_bets(values, limit, worst).sum(1), b=_WEIGHTS)
    return math.exp(-max(log_capital, 0))


def estimate_runs(values: ArrayLike, limit: float, worst: float, alpha: float) -> float:
    """Returns the total number of runs at which `compute_p` reaches `alpha`, if further runs
    resemble `values`. It is infinite if no number would do, as for a mean on the wrong side.

    For runs that vary little, it is about 3.7 (worst - limit) / (limit - mean) at an `alpha` of 5%.
    """
    if limit == worst or not np.size(values):
        return math.inf
    growth = _settle_bets(values, limit, worst).mean(1)
    wins = growth > 0
    runs = -np.log(alpha * _WEIGHTS[wins]) / growth[wins]
    return float(np.ceil(runs.min(initial=math.inf)))


def _settle_bets(values: ArrayLike, limit: float, worst: float) -> Floats:
    """Returns the logarithm of the factor by which each run (column) changes the capital of each
    bettor (row). A run beyond `worst` loses more than the stake, which only makes the test safer.
    """
    gains = np.outer(_STAKES, (limit - np.asarray(values, float)) / (worst - limit))
    with np.errstate(divide="ignore"):
        return np.log1p(np.maximum(gains, -1))
