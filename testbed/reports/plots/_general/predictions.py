"""The mean that theory predicts for a metric in a cell, where the theory's assumptions hold."""

from __future__ import annotations

import math
from collections.abc import Callable
from statistics import fmean

from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.summaries import figures
from testbed.analysis.theory.final_size import infect_and_die_residue
from testbed.analysis.theory.topology_aware_crossings import topology_aware_crossings
from testbed.analysis.theory.uniform_crossings import uniform_crossings
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules
from testbed.reports.plots._general.cells import Cell

Predict = Callable[[Cell, str], float]

MOST_NODES = {"reference": 8192, "chain": 256, "residue": 2048}
MOST_ROUNDS = 300
"""Beyond these, the prediction of one point would take more than about a second."""
_ONE_MULTICAST = (
    assume.setting("kind", "dissemination"),
    assume.setting("sources", "one"),
    assume.NO_FAULTS,
    assume.CONNECTED,
)


def of(cell: Cell, metric: str) -> float:
    """NaN if there is no prediction."""
    own = cell.conditions
    if cell.is_users or own.overlay or own.protocol not in ("push", "topology_aware"):
        return math.nan
    if metric not in _THEORIES or (metric == "residue" and figures.stopped(cell.row)):
        return math.nan
    return _THEORIES[metric](own)


def _rounds_to_all(cell: Conditions) -> float:
    needs = (*_ONE_MULTICAST, assume.KEEP_GOSSIPING, *assume.LOSS_RATIO_ONLY)
    if not assume.hold(needs, [cell]) or assume.rounds_needed(cell) > MOST_ROUNDS:
        return math.nan
    aware = cell.protocol == "topology_aware"
    if cell.timing == "sync" and not aware and cell.nodes <= MOST_NODES["chain"]:
        return rules.expected_time(cell.nodes, cell.settings).value
    if cell.timing != "free" or cell.nodes > MOST_NODES["reference"]:
        return math.nan
    if aware and not (assume.EQUAL_SUBNETS.holds(cell) and len(cell.subnet_sizes) > 1):
        return math.nan
    conditions = {**cell.settings, "subnets": len(cell.subnet_sizes) if aware else 2}
    sample = rules.reference_sample(cell.nodes, conditions, topology_aware=aware)
    return float(sample.rounds_to_all.mean())


def _residue(cell: Conditions) -> float:
    """Delays change the order of the infections, but not their number."""
    needs = (
        *_ONE_MULTICAST,
        assume.setting("protocol", "push"),
        assume.setting("retention", "infect_and_die"),
        *(assume.WITH_REPLACEMENT, assume.UNIFORM_LOSS, assume.WHOLE_MESSAGES),
        *(assume.NO_DUPLICATES, assume.NO_QUEUES),
    )
    if cell.nodes > MOST_NODES["residue"] or not assume.hold(needs, [cell]):
        return math.nan
    return infect_and_die_residue(cell.nodes, cell.options["fan_out"], cell.loss_ratio)


def _core_load(cell: Conditions) -> float:
    if not assume.hold((*assume.KNOWN_CORE_LOAD, assume.WITH_REPLACEMENT), [cell]):
        return math.nan
    crossings = uniform_crossings if cell.protocol == "push" else topology_aware_crossings
    return crossings(cell.subnet_sizes, cell.options["fan_out"]) * fmean(cell.reaching_core)


_THEORIES: dict[str, Callable[[Conditions], float]] = {
    "rounds_to_all": _rounds_to_all,
    "residue": _residue,
    figures.LOAD: _core_load,
}
