"""Finds the cells that no other cell beats in some metrics: the Pareto front.

A cell beats another if its means are worse in no metric, and significantly better in one. So cells
without a significant difference are all on the front.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from testbed.analysis.metrics.registry import traits
from testbed.evaluation.effects.comparability import find_mismatches
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import CONFIDENCE_LEVEL
from testbed.evaluation.rows.figures import Mean


class Candidate(NamedTuple):
    row: Row
    means: Mapping[str, Mean]
    """The mean of each metric. A lower bound is stored as a mean with zero variance."""
    lower_bounds: frozenset[str] = frozenset()
    """The metrics whose means are only lower bounds, because some runs did not finish."""


def get_cost_sign(metric: str) -> int:
    """Returns 1 if less of a metric is better, -1 if more is, and 0 if that is not known."""
    return {"less": 1, "more": -1, "neither": 0}[traits(metric).better]


def find_unbeaten(candidates: Sequence[Candidate]) -> list[bool]:
    """Returns for each candidate whether no other one beats it. All must have the same metrics, and
    for each metric it must be known whether higher or lower values are better."""
    signs = {
        metric: get_cost_sign(metric) for candidate in candidates[:1] for metric in candidate.means
    }
    costs = [
        candidate._replace(
            means={name: _convert_to_cost(candidate.means[name], signs[name]) for name in signs}
        )
        for candidate in candidates
    ]
    return [not any(_beats(other, candidate) for other in costs) for candidate in costs]


def _convert_to_cost(mean: Mean, sign: int) -> Mean:
    return mean if sign > 0 else replace(mean, value=-mean.value, low=-mean.high, high=-mean.low)


def _beats(winner: Candidate, loser: Candidate) -> bool:
    """Returns whether `winner` dominates `loser`, where lower means are better. It does not if
    there is a mismatch: a reason why the two rows cannot be compared, such as a biased mean."""
    pairs = [(mean, loser.means[metric]) for metric, mean in winner.means.items()]
    return (
        not winner.lower_bounds
        and all(own.value <= other.value for own, other in pairs)
        and not any(any(find_mismatches(name, [winner.row, loser.row])) for name in winner.means)
        and any(
            math.isinf(other.value) or own.is_below(other, (1 - CONFIDENCE_LEVEL) / 2)
            for own, other in pairs
        )
    )
