"""The mean that theory predicts for a metric in a cell, where the theory's assumptions hold."""

from __future__ import annotations

import math
from collections.abc import Callable

from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.summaries import figures
from testbed.analysis.theory._network_load import ExpectedLoad, network_load
from testbed.analysis.theory.final_size import infect_and_die_residue
from testbed.analysis.theory.target_laws import UNIFORM
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules
from testbed.analysis.verdicts._predicted_load import predicted_load
from testbed.records import _computed
from testbed.reports.plots import _reference_means
from testbed.reports.plots._general import by_router
from testbed.reports.plots._general.cells import Cell
from testbed.simulator.oracles._crossings import crossings_per_round

Predict = Callable[[Cell, str], float]

MAX_NODES = {"reference": 8192, "chain": 256, "residue": 2048}
MAX_ROUNDS = 300
"""Beyond `MAX_NODES` or `MAX_ROUNDS`, predicting one point would take more than about a second."""
_ONE_MULTICAST = (
    assume.setting("kind", "dissemination"),
    assume.setting("sources", "one"),
    assume.NO_FAULTS,
    assume.CONNECTED,
)


def of(cell: Cell, metric: str) -> float:
    """Returns the mean that theory predicts for a metric in a cell, or NaN if there is no
    prediction."""
    conditions = cell.conditions
    if cell.is_users or conditions.overlay or conditions.protocol not in ("push", "topology_aware"):
        return math.nan
    if metric in (figures.LOAD, by_router.PACKETS):
        return _predict_load(cell, metric) if metric in cell.row else math.nan
    if metric not in _THEORIES or (metric == "residue" and figures.stopped(cell.row)):
        return math.nan
    return _THEORIES[metric](conditions)


def _predict_rounds_to_all(cell: Conditions) -> float:
    if not _reaches_all(cell):
        return math.nan
    if cell.timing == "sync" and cell.protocol == "push" and cell.nodes <= MAX_NODES["chain"]:
        return rules.expected_time(cell.nodes, cell.settings).value
    if not _has_reference(cell):
        return math.nan
    aware = cell.protocol == "topology_aware"
    conditions = {**cell.settings, "subnets": len(cell.subnet_sizes) if aware else 2}
    return _reference_means.rounds_to_all(cell.nodes, conditions, aware=aware)


def _reaches_all(cell: Conditions) -> bool:
    needs = (*_ONE_MULTICAST, assume.KEEP_GOSSIPING, *assume.LOSS_RATIO_ONLY)
    return assume.hold(needs, [cell]) and assume.rounds_needed(cell) <= MAX_ROUNDS


def _has_reference(cell: Conditions) -> bool:
    if cell.timing != "free" or cell.nodes > MAX_NODES["reference"]:
        return False
    return cell.protocol == "push" or (
        assume.EQUAL_SUBNETS.holds(cell) and len(cell.subnet_sizes) > 1
    )


def _predict_residue(cell: Conditions) -> float:
    """Predicts the share of hosts that infect-and-die gossip misses. Link delays do not matter:
    they change the order of the infections, but not their number."""
    needs = (
        *_ONE_MULTICAST,
        assume.setting("protocol", "push"),
        assume.setting("retention", "infect_and_die"),
        *(assume.WITH_REPLACEMENT, assume.UNIFORM_LOSS, assume.WHOLE_MESSAGES),
        *(assume.NO_DUPLICATES, assume.SPARE_CAPACITY),
    )
    if cell.nodes > MAX_NODES["residue"] or not assume.hold(needs, [cell]):
        return math.nan
    return infect_and_die_residue(cell.nodes, cell.options["fan_out"], cell.loss_ratio)


def _predict_load(cell: Cell, metric: str) -> float:
    conditions = cell.conditions
    if (saturated := predicted_load(conditions)) is not None:
        return _select_load(saturated, cell, metric)
    if conditions.engine or conditions.run.linger_rounds or figures.stopped(cell.row):
        return math.nan
    if not assume.ONE_PACKET.holds(conditions):  # the reference counts messages, not packets
        return math.nan
    if (
        not (_reaches_all(conditions) and _has_reference(conditions))
        or conditions.options["retention"] != "forever"
    ):
        return math.nan
    fan_out, subnets = conditions.options["fan_out"], len(conditions.subnet_sizes)
    if conditions.protocol == "push":
        # Any pair of hosts is as likely as another, however long the run takes. So each router has
        # its saturated load, times the share of the hosts that gossip in an average round.
        gossiping = _reference_means.gossiping_hosts(
            conditions.nodes, {**conditions.settings, "subnets": 2}
        )
        saturated_load = _select_load(
            network_load(conditions.graph, UNIFORM, fan_out), cell, metric
        )
        return saturated_load * gossiping / conditions.nodes
    at_core = metric == figures.LOAD or cell.routers == conditions.graph.cores
    has_plain_core = (
        conditions.has_central_core
        and conditions.loses_only_at_receivers
        and conditions.nodes % subnets == 0
    )
    if not (at_core and has_plain_core and assume.WITH_REPLACEMENT.holds(conditions)):
        return math.nan
    arguments = (
        conditions.nodes,
        fan_out,
        subnets,
        conditions.loss_ratio,
        rules.reference_runs(conditions.nodes),
    )
    return _computed.prediction(("crossings", *arguments), lambda: crossings_per_round(*arguments))


def _select_load(load: ExpectedLoad, cell: Cell, metric: str) -> float:
    """Returns the part of a predicted load that the metric measures: that of the core, of the
    cell's group of routers, or of all routers."""
    if metric == figures.LOAD:
        return load.core
    if cell.routers is None:
        return sum(load.routers.values())
    inner = sum(each for ends, each in load.links.items() if cell.routers.issuperset(ends))
    return sum(load.routers[name] for name in cell.routers) - inner


_THEORIES: dict[str, Callable[[Conditions], float]] = {
    "rounds_to_all": _predict_rounds_to_all,
    "residue": _predict_residue,
}
