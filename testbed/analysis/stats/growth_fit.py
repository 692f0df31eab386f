"""Finds the growth rate, or *law*, of a dissemination time. It fits several laws and compares them
by Akaike's criterion.

Each law is fitted to the single runs, with the variance of each size. Up to a constant, that is the
same as chi-square on the means of the sizes [Burnham & Anderson 2002, 2.2]. So the number of runs
counts, and with hundreds of them the small-sample correction does not matter. With five means it
would decide everything.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import numpy as np
import scipy
from numpy.typing import NDArray

from testbed.analysis.stats import estimates

Floats = NDArray[np.float64]

_ONE = np.ones_like
AFFINE: dict[str, Callable[[Floats], Floats]] = {
    "log log N": lambda n: np.log(np.log(n)),
    "log N": np.log,
    "log^2 N": lambda n: np.log(n) ** 2,
    "N^0.25": lambda n: n**0.25,
    "sqrt N": np.sqrt,
    "N / log N": lambda n: n / np.log(n),
    "N": lambda n: n,
}
"""Laws a + b f(N); beside them a constant, and the power law c N^a."""

CONSTANT, POWER = "1", "N^a"


@dataclass(frozen=True)
class Fit:
    """The best fit of one law. `weight` is its share of the evidence among all laws."""

    law: str
    coefficients: tuple[float, ...]
    chi_square: float
    aic: float
    weight: float
    predict: Callable[[Floats], Floats]


def fit_laws(
    sizes: Sequence[int], means: Sequence[estimates.Estimate], *, with_power: bool = True
) -> dict[str, Fit]:
    """Fits every law of growth to the means, and returns the fits by the law's name. Needs at least
    three sizes, each at least 2 (log log N). The power law imports SciPy's optimizers, which takes
    half a second."""
    if len(sizes) < 3 or min(sizes) < 2:
        raise ValueError(
            f"fitting a growth rate needs three sizes of at least 2, not {list(sizes)}"
        )
    n = np.asarray(sizes, dtype=float)
    y = np.array([m.value for m in means])
    # If all runs take the same whole number of rounds, they have no scatter. They are not exact
    # even so. A mean of 0 has no scale of its own, and takes that of the largest mean.
    scale = np.where(y == 0, np.abs(y).max() or 1.0, np.abs(y))
    sd = np.maximum([m.se for m in means], 1e-3 * scale)
    fits = {CONSTANT: _fit_affine_law(CONSTANT, _ONE, n, y, sd)}
    fits |= {law: _fit_affine_law(law, shape, n, y, sd) for law, shape in AFFINE.items()}
    if with_power:
        fits[POWER] = _fit_power_law(n, y, sd)
    best = min(f.aic for f in fits.values())
    total = sum(math.exp((best - f.aic) / 2) for f in fits.values())
    return {
        law: Fit(
            law,
            f.coefficients,
            f.chi_square,
            f.aic,
            math.exp((best - f.aic) / 2) / total,
            f.predict,
        )
        for law, f in fits.items()
    }


def _fit_affine_law(
    law: str, shape: Callable[[Floats], Floats], n: Floats, y: Floats, sd: Floats
) -> Fit:
    columns = [np.ones_like(n)] if law == CONSTANT else [np.ones_like(n), shape(n)]
    design = np.column_stack(columns)
    solution = np.linalg.lstsq(design / sd[:, None], y / sd, rcond=None)[0]

    def predict(at: Floats) -> Floats:
        value = np.full_like(at, solution[0])
        return value if law == CONSTANT else value + solution[1] * shape(at)

    return _score_fit(law, tuple(float(c) for c in solution), predict, n, y, sd)


def _fit_power_law(n: Floats, y: Floats, sd: Floats) -> Fit:
    start = np.polyfit(np.log(n), np.log(np.maximum(y, 1e-9)), 1)
    scale, power = scipy.optimize.least_squares(
        lambda c: (c[0] * n ** c[1] - y) / sd, (math.exp(start[1]), start[0]), x_scale="jac"
    ).x
    return _score_fit(POWER, (float(scale), float(power)), lambda at: scale * at**power, n, y, sd)


def _score_fit(
    law: str,
    coefficients: tuple[float, ...],
    predict: Callable[[Floats], Floats],
    n: Floats,
    y: Floats,
    sd: Floats,
) -> Fit:
    """Returns a fit with its chi-square and AIC. Its weight is still 0."""
    chi_square = float((((y - predict(n)) / sd) ** 2).sum())
    return Fit(law, coefficients, chi_square, chi_square + 2 * len(coefficients), 0.0, predict)
