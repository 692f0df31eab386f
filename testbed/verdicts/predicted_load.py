"""Predicts the load of a cell or an arm from theory, and lists the prediction's assumptions."""

import math
from collections.abc import Mapping

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.loss_text import describe_loss
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.stats.growth_classes import Growth
from testbed.analysis.theory.network_load import ExpectedLoad, network_load
from testbed.analysis.theory.target_laws import NESTED, UNIFORM
from testbed.analysis.theory.topology_aware_crossings import topology_aware_crossings
from testbed.analysis.theory.uniform_crossings import uniform_crossings
from testbed.verdicts import assumptions as assume
from testbed.verdicts import load_samples
from testbed.verdicts.selection import ComparableRuns
from topologies.model.core_setting import suggest_core

LAWS = {"push": UNIFORM, "topology_aware": NESTED}

LEAST_PACKETS = 20
"""The error of a smaller count is far from normal, so chance could refute a true claim."""

NOT_LINEAR = "the runs do not show that a straight line fits the loads"

INDEPENDENT_LOSS = assume.Assumption(
    "links before a router lose packets independently",
    lambda cell: (
        not cell.other_link_losses and (cell.loses_only_at_receivers or not cell.has_bursts)
    ),
    lambda cell: describe_loss([cell]),
)
INDEPENDENT_TARGETS = assume.Assumption(
    "targets are drawn with replacement, or a subnet has more than 20 (b - 1) hosts",
    lambda cell: (
        assume.WITH_REPLACEMENT.holds(cell)
        or min(cell.subnet_sizes) > 20 * (cell.options.get("fan_out", 2) - 1)
    ),
    lambda cell: f"a subnet of {min(cell.subnet_sizes)} hosts",
)
"""For topology-aware choice. A target that is drawn again may lie in another subnet. With n hosts a
subnet, that adds about (b - 1) / 2n to the load. The limit keeps it within half of C12's margin."""
USED_CORE = assume.Assumption(
    "packets between hosts cross a core router",
    lambda cell: _predict_core_load(cell, UNIFORM, 1) > 0,
    lambda cell: (
        f"no packets pass through {', '.join(sorted(cell.graph.cores))}"
        if not cell.engine and cell.graph.cores
        else f"{cell.topology} has no core{'' if cell.engine else suggest_core(cell.graph)}"
    ),
)
HAS_FAN_OUT = assume.Assumption(
    "the protocol has a fan_out, which the prediction needs",
    lambda cell: cell.options.get("fan_out") is not None,
    lambda cell: f"{cell.protocol} has none",
)
KNOWN_LOAD = (*assume.SATURATED, INDEPENDENT_LOSS)
LECTURES_NETWORK = (assume.TWO_SUBNETS, assume.EQUAL_SUBNETS)


def explain_missing_prediction(cell: Conditions) -> str:
    """Why a cell has no prediction, as "assumes that ..."; empty if it has one."""
    own = [INDEPENDENT_TARGETS] if LAWS.get(cell.protocol) == NESTED else []
    return assume.unmet((assume.setting("protocol", *LAWS), *KNOWN_LOAD, *own), [cell])


def predicted_load(cell: Conditions) -> ExpectedLoad | None:
    """Returns the expected load of a cell; None if an assumption of the prediction fails. A model
    of rounds has only a load of the core."""
    if explain_missing_prediction(cell):
        return None
    law, fan_out = LAWS[cell.protocol], int(cell.options["fan_out"])
    if cell.engine:
        return ExpectedLoad(_predict_core_load(cell, law, fan_out), {}, {})
    return network_load(cell.graph, law, fan_out, cell.counting_returns)


def predict_core_load_by_size(arm: ComparableRuns, law: str) -> dict[int, float]:
    """Returns the predicted packets a round through the core, by size, if all hosts choose targets
    by `law` ("uniform" or "nested"), whatever the arm's protocol does. It assumes two equal subnets
    for an arm without cells, and a fan-out of 1 for an arm without a fan-out."""
    cells = arm.cells or [Conditions(nodes=nodes) for nodes in arm.sizes]
    fan_out = int(arm.conditions["fan_out"] or 1)
    return {cell.nodes: _predict_core_load(cell, law, fan_out) for cell in cells}


def _predict_core_load(cell: Conditions, law: str, fan_out: int) -> float:
    shipped = cell.topology == "two_subnets" and not cell.network
    if shipped and cell.has_central_core and cell.loses_only_at_receivers:
        # The closed form needs no graph, which a model of rounds may be too large for.
        crossings = uniform_crossings if law == UNIFORM else topology_aware_crossings
        return crossings(cell.subnet_sizes, fan_out)
    if cell.engine:
        return math.nan
    return network_load(cell.graph, law, fan_out, cell.counting_returns).core


def fit_predicted_exponent(predicted: Mapping[int, float]) -> float:
    """Returns the log-log slope of predictions over two sizes or more."""
    exact = [Estimate(load, 0.0) for load in predicted.values()]
    return round(estimates.exponent([*predicted], exact).value, 9) + 0.0  # never -0


def predicted_growth(arm: ComparableRuns, law: str) -> Growth:
    """Returns how the predicted load of the core grows with the arm's sizes."""
    return Growth(
        {n: Estimate(load, 0.0) for n, load in predict_core_load_by_size(arm, law).items()}
    )


def measured_growth(arm: ComparableRuns) -> Growth:
    """Returns how the counted load of the core grows with the arm's sizes. Call it only if
    `list_problems` finds nothing."""
    return Growth({n: arm.core_load(n) for n in arm.sizes})


def describe_core_load(growth: Growth) -> str:
    """Returns a sentence on the core's load, with its law of growth if the sizes can show one."""
    first, last = (growth.means[n].value for n in (min(growth.means), max(growth.means)))
    ends = dict.fromkeys(f"{load:,.{0 if load >= 10 else 1}f}" for load in (first, last))
    loads = f"{' to '.join(ends)} packets per round"
    if not growth.has_enough_sizes:
        return f"the core load is {loads} with {growth.size_range}"
    return growth.describe("the core load") + f" ({loads})"


def estimate_ratio_to_prediction(arm: ComparableRuns, predicted: Mapping[int, float]) -> Estimate:
    """Returns the ratio of the counted packets through the core to the predicted ones, for all
    sizes together."""
    rows = load_samples.select_measured(arm.valid_runs)
    expected = rows["rounds"] * rows["runs"] * rows["nodes"].map(predicted)
    return load_samples.estimate_rate(rows, rows["core_packets"], expected)


def list_problems(arm: ComparableRuns, predicted: Mapping[int, float]) -> tuple[str, ...]:
    """Returns the reasons against any verdict on the load of the core."""
    if reasons := arm.list_problems(least=1):
        return reasons
    for nodes in arm.sizes:
        counted = arm.values("core_packets", nodes).sum()
        rounds = arm.values("rounds", nodes) @ arm.values("runs", nodes)
        if math.isnan(counted):
            return (f"N={nodes}: the packets through the core were not counted",)
        if max(counted, rounds * predicted[nodes]) < LEAST_PACKETS:
            return (f"N={nodes}: fewer than {LEAST_PACKETS} packets at the core; raise rounds",)
    return ()
