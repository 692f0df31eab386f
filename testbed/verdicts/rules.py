"""Decision rules that several claims use: logarithmic growth, and agreement with a reference model.

The rules and their bounds are those of the registered claims. A claim file puts them in words and
gives the reasons for its margins.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

import numpy as np

from testbed.analysis.queries.load.independent_runs import compute_run_rates
from testbed.analysis.stats import estimates, growth_classes
from testbed.analysis.theory.chain import Floats, mean
from testbed.analysis.theory.push_chain import push_chain
from testbed.experiment.expect import growth_laws
from testbed.simulator.oracles import reference
from testbed.verdicts import assumptions as assume
from testbed.verdicts import cut_short, infection_curves, log_law, size_tests
from testbed.verdicts.selection import ComparableRuns

COMPLETE = size_tests.COMPLETE
"""More than this share of the runs must reach every node, at each size."""

EXPONENT_SUPPORTS, EXPONENT_REFUTES = 0.4, 0.5
"""A power law through log N has the exponent 0.24..0.35 at feasible sizes; sqrt N has 0.5."""

DELTA_AIC = growth_classes.DELTA_AIC
"""The difference in AIC by which log N must beat sqrt N."""


LEAST_SIZES, LEAST_SPAN = 5, growth_laws.MIN_SPAN
"""The fewest sizes, and the smallest ratio of the largest to the smallest size. Over less than four
doublings log N and sqrt N look alike."""

LEAST_GROUP = 4
"""The smallest group whose time may refute log N, in fan-outs of 2 or more. Over 4..64 nodes, right
runs with b = 3 have the exponent 0.7."""

_FASTER = f"the time grows faster than sqrt N: its exponent is above {EXPONENT_REFUTES:g}"

ROUNDS_BY_SIZE = "rounds to reach all hosts"
CORE_BY_SIZE = "packets per round through the core router"
"""For `Part.by_size`. Parts with the same heading share a table."""
SAYS_LOG_GROWTH = (
    "on log-log axes, the time has a slope of {} (log N has about 0.3 here, and sqrt N has 0.5)"
)
"""For `Part.says`. A bare "N^0.28" would read like a refutation of O(log N)."""


@dataclass(frozen=True)
class LogGrowth:
    """The evidence of an arm's runs on T = O(log N)."""

    exponent: estimates.Estimate | None
    """The slope of the mean time over the sizes in log-log axes; None if too few runs reached every
    node."""
    complete: estimates.Proportion
    p_support: float
    p_refute: float
    no_verdict_reasons: tuple[str, ...]
    no_support_reasons: tuple[str, ...]
    refutation: str
    notes: tuple[str, ...]
    details: tuple[Mapping[str, Any], ...] = ()
    """The mean time of each size, see `tabulate_by_size`."""
    shown: str = ""
    remedy: str = ""
    """These two are for the finding."""
    reach: Mapping[str, Any] = field(default_factory=dict)
    """The finding's fields on the share of the runs that reach every node. They have its figure
    only if that share decides."""
    exceeds_log: bool = False
    """Whether log N surely does not fit."""

    def report(
        self, predicted: float, unit: str = "growth exponent of the time to reach all nodes"
    ) -> dict[str, Any]:
        """Returns the fields of a finding on the growth. Its measured value is the exponent, or the
        share of the runs that reached every node if that share decides the verdict."""
        return {
            "predicted": predicted,
            "measured": self.exponent,
            "unit": unit,
            **self.reach,
            "p_support": self.p_support,
            "p_refute": self.p_refute,
            "no_verdict_reasons": self.no_verdict_reasons,
            "no_support_reasons": self.no_support_reasons,
            "refutation": self.refutation,
            "notes": self.notes,
            "details": self.details,
            "shown": self.shown,
            "remedy": self.remedy,
        }


def tabulate_by_size(means: Mapping[int, estimates.Estimate]) -> tuple[Mapping[str, Any], ...]:
    """Returns the `details` of a finding on growth: the mean at each size, see `Part.by_size`."""
    return tuple({"nodes": int(n), "mean": float(mean.value)} for n, mean in means.items())


def assess_log_growth(
    arm: ComparableRuns,
    column: str = "rounds_to_all",
    higher_by: float = 0.0,
    *,
    subject: str = "the time",
    rule_out: str = growth_classes.SQRT,
) -> LogGrowth:
    """Tests whether an arm's time grows like log N. `subject` names the `column` in messages.

    Supported: more than `COMPLETE` of the runs reach every node, see `size_tests.Reach`; the
    exponent is below `EXPONENT_SUPPORTS`; and the means are constant, or log N fits them and beats
    `rule_out`. Refuted: at some size fewer runs reach every node, or the exponent is above
    `EXPONENT_REFUTES`. `higher_by` raises both bounds. Means that lack a run which the time limit
    ended are lower bounds: they support nothing, and refute only if they understate the exponent.
    """
    finished = {n: _sample_finished_runs(arm, column, n) for n in arm.sizes}
    reach = size_tests.Reach.from_arm(arm, column)
    notes = [reach.describe()]
    no_verdict_reasons = list(arm.list_problems())
    cut_sizes = [*cut_short.count_by_size(arm, column)]
    no_support_reasons = _explain_unproven_reach(arm, column, reach) or [
        *cut_short.list_reasons(arm, column)
    ]
    has_means = not no_verdict_reasons and all(len(t) > 1 for t in finished.values())
    means = {n: estimates.mean(t) for n, t in finished.items()} if has_means else {}
    growth = growth_classes.Growth(means)
    shown = ""
    if growth.has_enough_sizes and not no_support_reasons:
        shown = log_law.describe_growth(growth, subject)
    has_sizes = len(finished) >= LEAST_SIZES and max(finished) >= LEAST_SPAN * min(finished)
    if not has_sizes and reach.p_refute > growth_classes.SURE_ALPHA:  # missed hosts need no series
        no_verdict_reasons.append(
            f"sizes {arm.sizes}: needs at least {LEAST_SIZES} sizes, with the largest at least "
            f"{LEAST_SPAN} times the smallest"
        )
    measured, p_exponent = None, (1.0, 1.0)
    if means and has_sizes and not no_verdict_reasons:
        measured = growth.exponent
        no_support_reasons += log_law.list_no_support_reasons(growth, rule_out)
        notes += log_law.list_notes(growth)
        p_exponent = (
            measured.p_below(EXPONENT_SUPPORTS + higher_by),
            measured.p_above(EXPONENT_REFUTES + higher_by),
        )
        if cut_sizes and min(cut_sizes) < geometric_mean(arm.sizes):
            p_exponent = (1.0, 1.0)
    no_verdict_reasons += _list_small_group_problems(arm, measured)
    incomplete = reach.p_refute <= p_exponent[1]
    is_too_slow = not incomplete and p_exponent[1] < growth_classes.MISFIT_ALPHA
    of_reach = _report_reach(reach, column, has_exponent=bool(measured), is_too_slow=is_too_slow)
    remedy = cut_short.REMEDY if cut_sizes else log_law.suggest_remedy(growth)
    return LogGrowth(
        exponent=measured,
        complete=reach.pooled(),
        p_support=max(reach.p_support, p_exponent[0]),
        p_refute=min(1.0, 2 * min(reach.p_refute, p_exponent[1])),
        no_verdict_reasons=tuple(no_verdict_reasons),
        no_support_reasons=tuple(no_support_reasons),
        refutation=reach.refutation if incomplete else _FASTER,
        notes=tuple(notes),
        details=tabulate_by_size(means) if measured else (),
        shown=shown,
        remedy="" if no_verdict_reasons else remedy,
        reach=of_reach,
        exceeds_log=bool(measured) and growth.has_enough_sizes and growth.surely_exceeds_log,
    )


def _sample_finished_runs(arm: ComparableRuns, column: str, nodes: int) -> Floats:
    """Returns the finite values of a column at one size. Runs that shared a start of a program are
    averaged into one sample."""
    values = arm.values(column, nodes)
    is_finite = np.isfinite(values)
    if "draw" in arm.rows and len(draws := arm.label_draws(nodes)[is_finite]):
        return compute_run_rates(values[is_finite], np.ones(len(draws)), draws)
    return values[is_finite]


def _explain_unproven_reach(arm: ComparableRuns, column: str, reach: size_tests.Reach) -> list[str]:
    """Returns a reason against support if too few runs of some size reached every host. The
    finished runs of such a size are its fastest, so their mean would hide growth."""
    if not reach.unproven:
        return []
    nodes = reach.unproven[0]
    finished, total = reach.shares[nodes].successes, len(arm.values(column, nodes))
    goal = "half of the hosts" if column == "rounds_to_half" else "every host"
    return [f"only {finished} of {total} runs with {nodes:,} hosts reached {goal}"]


def _list_small_group_problems(
    arm: ComparableRuns, exponent: estimates.Estimate | None
) -> list[str]:
    """Returns a reason against any verdict if too small a group may explain a high exponent."""
    least = LEAST_GROUP * max(2, arm.conditions.get("fan_out") or 0)
    if exponent and exponent.value > EXPONENT_REFUTES and (smallest := min(arm.sizes)) < least:
        return [
            f"one round covers much of a group of {smallest}, so the time grows faster at first; "
            f"begin with {least:g} nodes or more"
        ]
    return []


def _report_reach(
    reach: size_tests.Reach, column: str, *, has_exponent: bool, is_too_slow: bool
) -> dict[str, Any]:
    """Returns a finding's fields on the share of the runs that reach every node. That share becomes
    the measured value if there is no exponent, or if that share is unproven and the exponent does
    not refute the part."""
    lacks_reach = reach.unproven and not is_too_slow
    fields: dict[str, Any] = {"further_test": reach.further_test}
    if column == "rounds_to_all":
        fields["reach_shown_up_to"] = reach.shown_up_to
    if reach.pooled().trials and (lacks_reach or not has_exponent):
        return reach.report()
    return fields


def reference_runs(nodes: int) -> int:
    """The number of reference epidemics to draw for a size, so that the error of their mean is
    below 1%."""
    return int(np.clip(100_000 // nodes, 200, 1000))


def has_reference(arm: ComparableRuns) -> bool:
    """Whether the independent reference simulation models an arm: uniform or topology-aware push
    with unsynchronised timers that never stops, and has no fault and no impairment but uniform
    loss. Topology-aware push also needs equal subnets."""
    modelled = arm.meets(
        assume.FREE_TIMING,
        assume.KEEP_GOSSIPING,
        assume.NO_FAULTS,
        assume.CONNECTED,
        *assume.LOSS_RATIO_ONLY,
    )
    if arm.protocol == "topology_aware":
        return modelled and arm.meets(assume.EQUAL_SUBNETS)
    return modelled and arm.protocol == "push"


def estimate_column_mean(arm: ComparableRuns, column: str, nodes: int) -> estimates.Estimate:
    """Returns the mean of a column over the runs of a size; nan for fewer than two."""
    values = arm.values(column, nodes)
    return estimates.mean(values) if len(values) > 1 else estimates.Estimate(math.nan, math.nan)


def mean_time(arm: ComparableRuns, nodes: int) -> estimates.Estimate:
    """The mean time until a multicast has reached every node; infinite if a run left one out, and
    nan for fewer than two runs."""
    return estimate_column_mean(arm, "rounds_to_all", nodes)


def expected_time(
    nodes: int, conditions: Mapping[str, Any], crashed: int = 0
) -> estimates.Estimate:
    """The mean time until push has reached every live node; `crashed` nodes are dead from the
    start. It is exact in synchronous rounds, and otherwise estimated by the reference
    simulation."""
    if conditions["timing"] == "sync":
        time, _ = _solve_push_chain(nodes, crashed, *(conditions[name] for name in _OF_CHAIN))
        return estimates.Estimate(time, 0.0)
    drawn = reference_sample(nodes, conditions, topology_aware=False, crashed=crashed)
    return estimates.mean(drawn.rounds_to_all)


def expected_missing(
    nodes: int, conditions: Mapping[str, Any], times: Floats, crashed: int = 0
) -> Floats:
    """Returns the expected number of living nodes without the multicast at these times. It is exact
    in synchronous rounds, and otherwise estimated by the reference simulation."""
    if conditions["timing"] == "sync":
        _, missing = _solve_push_chain(nodes, crashed, *(conditions[name] for name in _OF_CHAIN))
        return np.asarray(missing[times.astype(int)])
    drawn = reference_sample(nodes, conditions, topology_aware=False, crashed=crashed)
    return np.asarray(
        infection_curves.count_missing(drawn.infected_at, times).mean(axis=0) - crashed
    )


_OF_CHAIN = ("fan_out", "replacement", "loss_ratio")
_CHAIN_ROUNDS = 100


@lru_cache(maxsize=64)
def _solve_push_chain(
    nodes: int, crashed: int, fan_out: int, replacement: bool, loss_ratio: float
) -> tuple[float, Floats]:
    """Returns the exact mean rounds until push has reached all nodes, and the mean number of
    missing nodes after each round."""
    chain = push_chain(
        nodes, int(fan_out), replacement=replacement, loss_ratio=loss_ratio, crashed=crashed
    )
    return mean(chain.rounds_to_all()), chain.mean_missing(_CHAIN_ROUNDS)


def reference_sample(
    nodes: int, conditions: Mapping[str, Any], *, topology_aware: bool, crashed: int = 0
) -> reference.Sample:
    """Returns push epidemics from the reference simulation, which shares no code with the
    agents."""
    return reference.sample(
        nodes,
        int(conditions["fan_out"]),
        runs=reference_runs(nodes),
        topology_aware=topology_aware,
        subnets=int(conditions["subnets"]),
        replacement=bool(conditions["replacement"]),
        loss_ratio=float(conditions["loss_ratio"]),
        crashed=crashed,
    )


def geometric_mean(ratios: Sequence[float]) -> float:
    """Returns the geometric mean of plain numbers; nan if there are none."""
    return math.exp(sum(map(math.log, ratios)) / len(ratios)) if ratios else math.nan


def pooled_ratio(ratios: Sequence[estimates.Estimate]) -> estimates.Estimate:
    """The geometric mean of independent positive ratios, all with the same weight."""
    middle = estimates.combine([1 / len(ratios)] * len(ratios), [estimates.log(r) for r in ratios])
    value = math.exp(middle.value)
    return estimates.Estimate(value, value * middle.se, middle.df)


def compute_oracle_ratios(
    arm: ComparableRuns, column: str, oracle: Callable[[int], estimates.Estimate]
) -> dict[int, estimates.Estimate]:
    """Returns the ratio of a column's measured mean to the prediction `oracle(size)`, for each size
    in which at least two runs finished and the mean is above 0."""
    ratios = {}
    for nodes in arm.sizes:
        values = arm.values(column, nodes)
        values = values[np.isfinite(values)]
        if len(values) >= 2 and values.mean() > 0:
            ratios[nodes] = estimates.ratio(estimates.mean(values), oracle(nodes))
    return ratios
