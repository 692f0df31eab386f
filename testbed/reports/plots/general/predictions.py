"""The mean that theory predicts for a metric in a cell, where the theory's assumptions hold."""

import math
from collections.abc import Callable

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.theory.final_size import infect_and_die_residue
from testbed.analysis.theory.network_load import ExpectedLoad, network_load
from testbed.analysis.theory.target_laws import UNIFORM
from testbed.evaluation.rows import figures, router_rows
from testbed.records import computed
from testbed.reports.plots import reference_means
from testbed.reports.plots.general.cells import PlotCell
from testbed.simulator.oracles.reference import crossings_per_round
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.predicted_load import predicted_load

Predict = Callable[[PlotCell, str], float]
"""A function that returns the predicted mean of a metric in a cell, or NaN."""

MAX_NODES = {"reference": 8192, "chain": 256, "residue": 2048}
"""The largest group for each method of prediction: the reference simulation, the exact Markov
chain, and the distribution of the residue. Beyond it, one point would take more than about a
second."""
MAX_ROUNDS = 300
"""No time is predicted for a multicast that needs more rounds, because that would be too slow."""
_ONE_MULTICAST = (
    assume.setting("kind", "dissemination"),
    assume.setting("sources", "one"),
    assume.NO_FAULTS,
    assume.CONNECTED,
)
"""The assumptions that one source sends one multicast in a connected network without faults."""


def predict_mean(cell: PlotCell, metric: str) -> float:
    """Returns the mean that theory predicts for a metric in a cell, or NaN if there is no
    prediction."""
    conditions = cell.conditions
    if cell.is_users or conditions.overlay or conditions.protocol not in ("push", "topology_aware"):
        return math.nan
    if metric in (figures.CORE_LOAD_METRIC, router_rows.PACKETS):
        return _predict_load(cell, metric) if metric in cell.row else math.nan
    if metric == "residue" and not figures.count_stopped_runs(cell.row):
        return _predict_residue(conditions)
    return _predict_rounds_to_all(conditions) if metric == "rounds_to_all" else math.nan


def _predict_rounds_to_all(conditions: Conditions) -> float:
    if not _reaches_all_in_time(conditions):
        return math.nan
    if (
        conditions.timing == "sync"
        and conditions.protocol == "push"
        and conditions.nodes <= MAX_NODES["chain"]
    ):
        return rules.expected_time(conditions.nodes, conditions.settings).value
    if not _has_reference_simulation(conditions):
        return math.nan
    is_topology_aware = conditions.protocol == "topology_aware"
    settings = {
        **conditions.settings,
        "subnets": len(conditions.subnet_sizes) if is_topology_aware else 2,
    }
    return reference_means.predict_rounds_to_all(
        conditions.nodes, settings, aware=is_topology_aware
    )


def _reaches_all_in_time(conditions: Conditions) -> bool:
    """Returns whether the cell's multicast is sure to reach all nodes under the theory's
    assumptions, and is expected to need at most `MAX_ROUNDS`."""
    assumptions = (*_ONE_MULTICAST, assume.KEEP_GOSSIPING, *assume.LOSS_RATIO_ONLY)
    return assume.hold(assumptions, [conditions]) and assume.rounds_needed(conditions) <= MAX_ROUNDS


def _has_reference_simulation(conditions: Conditions) -> bool:
    """Returns whether the reference simulation, a simple model of the epidemic that does not run
    the protocol's code, covers the cell's timing, size and network."""
    if conditions.timing != "free" or conditions.nodes > MAX_NODES["reference"]:
        return False
    return conditions.protocol == "push" or (
        assume.EQUAL_SUBNETS.holds(conditions) and len(conditions.subnet_sizes) > 1
    )


def _predict_residue(conditions: Conditions) -> float:
    """Predicts the share of hosts that infect-and-die gossip misses. Link delays do not matter:
    they change the order of the infections, but not their number."""
    assumptions = (
        *_ONE_MULTICAST,
        assume.setting("protocol", "push"),
        assume.setting("retention", "infect_and_die"),
        *(assume.WITH_REPLACEMENT, assume.UNIFORM_LOSS, assume.WHOLE_MESSAGES),
        *(assume.NO_DUPLICATES, assume.SPARE_CAPACITY),
    )
    if conditions.nodes > MAX_NODES["residue"] or not assume.hold(assumptions, [conditions]):
        return math.nan
    return infect_and_die_residue(
        conditions.nodes, conditions.options["fan_out"], conditions.loss_ratio
    )


def _predict_load(cell: PlotCell, metric: str) -> float:
    conditions = cell.conditions
    if (saturated_prediction := predicted_load(conditions)) is not None:
        return _select_load(saturated_prediction, cell, metric)
    if conditions.engine or conditions.run.linger_rounds or figures.count_stopped_runs(cell.row):
        return math.nan
    if not assume.ONE_PACKET.holds(conditions):  # the reference counts messages, not packets
        return math.nan
    if (
        not (_reaches_all_in_time(conditions) and _has_reference_simulation(conditions))
        or conditions.options["retention"] != "forever"
    ):
        return math.nan
    fan_out, subnets = conditions.options["fan_out"], len(conditions.subnet_sizes)
    if conditions.protocol == "push":
        # Any pair of hosts is as likely as another, however long the run takes. So each router has
        # its saturated load, times the share of the hosts that gossip in an average round.
        mean_gossiping_hosts = reference_means.predict_gossiping_hosts(
            conditions.nodes, {**conditions.settings, "subnets": 2}
        )
        saturated = network_load(conditions.graph, UNIFORM, fan_out, conditions.counting_returns)
        return _select_load(saturated, cell, metric) * mean_gossiping_hosts / conditions.nodes
    is_core_load = metric == figures.CORE_LOAD_METRIC or cell.routers == conditions.graph.cores
    has_plain_core = (
        conditions.has_central_core
        and conditions.loses_only_at_receivers
        and conditions.nodes % subnets == 0
    )
    if not (is_core_load and has_plain_core and assume.WITH_REPLACEMENT.holds(conditions)):
        return math.nan
    arguments = (
        conditions.nodes,
        fan_out,
        subnets,
        conditions.loss_ratio,
        rules.reference_runs(conditions.nodes),
    )
    return computed.memoize_prediction(
        ("crossings", *arguments), lambda: crossings_per_round(*arguments)
    )


def _select_load(load: ExpectedLoad, cell: PlotCell, metric: str) -> float:
    """Returns the part of a predicted load that the metric measures: that of the core, of the
    cell's group of routers, or of all routers."""
    if metric == figures.CORE_LOAD_METRIC:
        return load.core
    if cell.routers is None:
        return sum(load.routers.values())
    load_within_group = sum(
        link_load for ends, link_load in load.links.items() if cell.routers.issuperset(ends)
    )
    # The core as a level counts a returning packet once, but a single router counts every pass.
    returned = load.returned if cell.level == 0 and "router" not in cell.settings else 0.0
    return sum(load.routers[name] for name in cell.routers) - load_within_group - returned
