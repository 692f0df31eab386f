"""Wrong estimators, each with the check that must notice it."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

import numpy as np
from scipy import special
from scipy import stats as sps

from testbed.analysis.metrics.spread import rounds_to_all
from testbed.analysis.stats import estimates
from testbed.analysis.theory import coupon_collector
from testbed.verdicts import selection
from tests.mutants.patching import put, wrapped


def _survivors(true: Any) -> Any:
    def periods(*given: Any) -> Any:
        found = true(*given)
        return found.where(np.isfinite(found), found[np.isfinite(found)].mean())

    return periods


def _lenient(self: Any, least: int = 1) -> tuple[str, ...]:
    return ()


def _plain(p_values: Any, family: int, alpha: float = 0.05) -> Any:
    return [estimates.Step(alpha, float(p), bool(p <= alpha)) for p in p_values]


def _one_sided(self: Any, level: float) -> estimates.Interval:
    reach = self.se * float(special.stdtrit(self.df, level))
    return estimates.Interval(self.value - reach, self.value + reach)


def _normal(self: Any, level: float) -> estimates.Interval:
    reach = self.se * float(special.ndtri((1 + level) / 2))
    return estimates.Interval(self.value - reach, self.value + reach)


def _spread_of_runs(true: Any) -> Any:
    def mean(sample: Any) -> Any:
        found = true(sample)
        return replace(found, se=found.se * math.sqrt(len(sample)))

    return mean


def _wald(self: Any, level: float) -> estimates.Interval:
    share = self.successes / self.trials
    reach = special.ndtri((1 + level) / 2) * math.sqrt(share * (1 - share) / self.trials)
    return estimates.Interval(share - reach, share + reach)


def _point_inside(self: Any, low: float, high: float) -> float:
    return 0.0 if low < self.value < high else 1.0


def _all_cells(observed: Any, probabilities: Any, least: float = 5.0) -> float:
    expected = np.asarray(probabilities) * np.sum(observed)
    return float(sps.power_divergence(observed, expected, ddof=2, lambda_="log-likelihood").pvalue)


def _all_nodes_to_collect(true: Any) -> Any:
    return lambda nodes, *loss: true(nodes, *loss) * 1.15


ESTIMATORS = (
    (
        "runs that never reached all nodes get the mean of the others",
        "incomplete",
        wrapped(rounds_to_all, "compute", _survivors),
    ),
    (
        "voided runs are judged too",
        "voided",
        put(selection.ComparableRuns, "list_problems", _lenient),
    ),
    (
        "levels are not adjusted for the number of claims",
        "familywise",
        put(estimates, "holm", _plain),
    ),
    (
        "intervals use the quantile for one side",
        "coverage",
        put(estimates.Estimate, "interval", _one_sided),
    ),
    (
        "intervals of four numbers use normal quantiles",
        "coverage",
        put(estimates.Estimate, "interval", _normal),
    ),
    (
        "the standard deviation of runs counts as the error of their mean",
        "coverage",
        wrapped(estimates, "mean", _spread_of_runs),
    ),
    ("rare events get normal intervals", "rare", put(estimates.Proportion, "interval", _wald)),
    (
        "a claim is supported even if its interval leaves the margin",
        "familywise",
        put(estimates.Estimate, "p_within", _point_inside),
    ),
    (
        "the G-test has too few degrees of freedom",
        "uniform p",
        put(estimates, "g_test", _all_cells),
    ),
    (
        "a prediction is 15% too high",
        "C1 recorded",
        wrapped(coupon_collector, "mean_sends", _all_nodes_to_collect),
    ),
)
