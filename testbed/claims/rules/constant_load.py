"""Tests whether the core's load is O(1), for any protocol and any constant.

`add_growth_test` also serves other growth rates of the load.
"""

import math
from collections.abc import Sequence
from dataclasses import replace

from testbed.analysis.stats import growth_tests
from testbed.analysis.stats.estimates import Interval
from testbed.analysis.stats.growth_classes import CONSTANT, Growth
from testbed.analysis.theory import target_laws
from testbed.verdicts import predicted_load, rules, size_series
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

_FLAT = 0.1
"""The highest predicted exponent that counts as O(1). log N has 0.25 over 16..256 nodes."""


def assess_constant_load(claim: Claim, part: str, arm: ComparableRuns) -> Finding:
    """Returns the finding on whether the core's load is O(1) in a series of saturated runs. It
    describes the load even without a verdict, unless `predicted_load.list_problems` rejects the
    runs."""
    expected = predicted_load.predict_core_load_by_size(arm, target_laws.NESTED)
    if problems := predicted_load.list_problems(arm, expected):
        return claim.finding(part, arm, no_verdict_reasons=problems)
    growth = predicted_load.measured_growth(arm)
    finding = (
        _skip_if_network_raises_load(claim, part, arm, growth)
        or size_series.report_too_few_sizes(claim, part, arm, rules.LEAST_SPAN)
        or assess_exponent(
            claim, part, arm, growth, predicted_load.fit_predicted_exponent(expected)
        )
    )
    return replace(finding, shown=predicted_load.describe_core_load(growth))


def assess_exponent(
    claim: Claim, part: str, arm: ComparableRuns, growth: Growth, predicted: float
) -> Finding:
    """Returns the finding on whether the core's load is O(1), judged by its log-log slope over N.
    `growth` has the measured loads, and `predicted` is the slope that theory gives."""
    if not growth.has_enough_sizes:
        idle = min(growth.means, key=lambda n: growth.means[n].value)
        return claim.finding(
            part, arm, no_verdict_reasons=(f"N={idle}: no packet crossed the core",)
        )
    sizes = growth.larger_sizes().size_range
    rising = f"the load still rises over {sizes}; larger sizes would show whether it levels off"
    return claim.finding(
        part,
        arm,
        predicted=predicted,
        measured=growth.exponent,
        margin=Interval(-math.inf, round(growth.max_flat_exponent, 3)),
        unit="growth exponent of core packets per round",
        no_support_reasons=(rising,) if growth.still_rises else (),
        refutation="the load is not O(1)",
        notes=(", ".join(f"N={n}: {load.value:.2f}" for n, load in growth.means.items()),),
        details=rules.tabulate_by_size(growth.means),
    )


def add_growth_test(finding: Finding, arm: ComparableRuns, law: str) -> Finding:
    """Returns a finding on the growth of an arm's saturated load, which now holds only if the load
    also passes the test of a user's claim of `law`, and is refuted if that test refutes it. The
    rules for built-in protocols rely on their theory, which says nothing about a replacement."""
    if finding.no_verdict_reasons or finding.skipped:
        return finding
    growth = predicted_load.measured_growth(arm)
    loads = growth.means
    decision = growth_tests.judge(loads, law)
    ends = " to ".join(f"{loads[n].value:.3g}" for n in (min(loads), max(loads)))
    shown = f"the core load is {ends} packets per round over {growth.size_range}"
    if decision.word == growth_tests.REFUTED and decision.p < finding.p_refute:
        refutation = f"the load grows faster than {law}"
        return replace(
            finding, p_support=1.0, p_refute=decision.p, refutation=refutation, shown=shown
        )
    if not growth_tests.estimate_run_factor(loads, law):
        reasons = (
            *finding.no_support_reasons,
            f"the load is not shown to be {law}: {decision.reason}",
        )
        return replace(finding, no_support_reasons=reasons, remedy="add larger sizes", shown=shown)
    further_test = f"growing more slowly than {growth_tests.describe_excluded_growth(law)}"
    if growth_tests.rises_significantly(loads, law):
        further_test = f"{law}, because the load with {max(loads):,} hosts is significantly higher"
    p_support = growth_tests.compute_p_support(loads, law)
    if p_support > finding.p_support:
        needed_nodes = max(growth_tests.list_uncertain_sizes(loads, law))
        finding = replace(finding, p_support=p_support, needed_nodes=needed_nodes)
    return replace(finding, further_test=further_test)


def _skip_if_network_raises_load(
    claim: Claim, part: str, arm: ComparableRuns, growth: Growth
) -> Finding | None:
    """Returns a skipped finding if theory itself predicts a growing load on the arm's networks;
    otherwise None. A protocol whose load is constant even there is judged as usual."""
    routes = predicted_load.predicted_growth(arm, target_laws.NESTED)
    if growth.law == CONSTANT or len(arm.sizes) < 2:
        return None
    if not (routes.exponent.value > _FLAT or (routes.has_enough_sizes and routes.still_rises)):
        return None
    here = f"the routes predict a load that grows like N^{routes.exponent.value:.2f}"
    first, last = arm.cells[0].graph, arm.cells[-1].graph
    if len(first.subnets) < len(last.subnets):
        assumed = "the number of subnets is fixed, because only then is the load O(1)"
        here = f"{len(first.subnets)} to {len(last.subnets)} subnets"
    elif last.lan == "routed" and any(map(last.subnets_of, last.cores)):
        assumed = "the core forwards no packets within a subnet"
        here = "a subnet is attached to the core; set lan=switched"
    else:
        assumed = "a fixed fraction of the packets between subnets reaches the core"
    return size_series.report_unmet_assumption(claim, part, arm, assumed, here)


def find_highest_constant_load(arms: Sequence[ComparableRuns]) -> float:
    """Returns the highest saturated load at any size, among the arms whose load is shown to be
    O(1); 0 if there is no such arm."""
    judged = [predicted_load.measured_growth(arm) for arm in arms if not arm.list_problems(least=1)]
    constant = [growth for growth in judged if growth.law == CONSTANT]
    return max((load.value for each in constant for load in each.means.values()), default=0.0)
