"""Finds the cells that no rival beats in some metrics: the Pareto front.

A cell beats a rival if its means are worse in no metric, and its advantage in one of them is no
chance. So cells that differ only by chance are all on the front.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from testbed.analysis.metrics.registry import traits
from testbed.evaluation.effects.comparability import find_mismatches
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import LEVEL
from testbed.evaluation.rows.figures import Mean


class Rival(NamedTuple):
    row: Row
    means: Mapping[str, Mean]
    """By metric. A lower bound is a mean without scatter."""
    lower_bounds: frozenset[str] = frozenset()
    """The metrics whose means are only lower bounds, because some runs did not finish."""


def get_cost_sign(metric: str) -> int:
    """Returns 1 if less of a metric is better, -1 if more is, and 0 if that is not known."""
    return {"less": 1, "more": -1, "neither": 0}[traits(metric).better]


def find_unbeaten(rivals: Sequence[Rival]) -> list[bool]:
    """Returns for each rival whether no other one beats it. All have the same metrics, and each of
    these has a better direction."""
    signs = {metric: get_cost_sign(metric) for rival in rivals[:1] for metric in rival.means}
    costs = [
        rival._replace(
            means={name: _convert_to_cost(rival.means[name], signs[name]) for name in signs}
        )
        for rival in rivals
    ]
    return [not any(_beats(other, rival) for other in costs) for rival in costs]


def _convert_to_cost(mean: Mean, sign: int) -> Mean:
    return mean if sign > 0 else replace(mean, value=-mean.value, low=-mean.high, high=-mean.low)


def _beats(winner: Rival, loser: Rival) -> bool:
    pairs = [(mean, loser.means[metric]) for metric, mean in winner.means.items()]
    return (
        not winner.lower_bounds
        and all(own.value <= other.value for own, other in pairs)
        and not any(any(find_mismatches(name, [winner.row, loser.row])) for name in winner.means)
        and any(
            math.isinf(other.value) or own.is_below(other, (1 - LEVEL) / 2) for own, other in pairs
        )
    )
