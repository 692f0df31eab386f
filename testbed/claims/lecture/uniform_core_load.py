"""C11: uniform target choice loads the core router in proportion to N.

The core router's kernel counts the packets in both directions while every node spreads the
multicast. With two equal subnets, N/2 of the N-1 possible targets are across the core, so
b N^2 / (2 (N-1)) datagrams cross it per round. This is slightly more than b N/2, which is why the
log-log slope from 16 to 256 nodes is 0.979 instead of 1.

On other networks, `theory.network_load` predicts the load and its exponent from the routes and
losses. If one side of the core does not grow with N, the exponent is far below 1, and only the
constant is tested. The growth rate does not depend on a fan-out, so it is tested for any protocol.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from statistics import fmean

from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.stats.growth_classes import LINEAR, LINEAR_EXPONENTS, Growth
from testbed.analysis.theory.target_laws import UNIFORM
from testbed.claims.rules import constant_load, target_check
from testbed.experiment.expect import growth_laws
from testbed.records.tables import RunTables
from testbed.verdicts import predicted_load, rules, size_series
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.relation import AS_STATED, Relation
from testbed.verdicts.selection import Arm, select_saturated_arms
from testbed.verdicts.verdict import Finding

PROTOCOL = "push"
FORM, CONSTANT = "form", "constant"

CLAIM = Claim(
    id="C11",
    title="uniform choice puts O(N) load on the core router",
    rests_on=(FORM,),
    statement=(
        "If targets are chosen uniformly from the whole group, the number of packets per round "
        "through the core router grows in proportion to N."
    ),
    source='lecture, "Topology-Aware Gossip": core routers face O(N) load',
    relation=Relation(AS_STATED),
    assumptions=(
        "the network has a core of one or more routers",
        "every node spreads the multicast (saturated rounds)",
        "each message is one packet, and the prediction accounts for loss before the core",
    ),
    requires=(predicted_load.USED_CORE, *predicted_load.KNOWN_LOAD),
    parts={
        FORM: Part(
            needs_sizes=True,
            summary="uniform choice: O(N)",
            by_size=rules.CORE_BY_SIZE,
            says="the load on the core router grew like N^{}",
            margin=Interval(0.9, 1.1),
            reason="growth exponent of core packets per round. Unless the network has two equal "
            "subnets, the range is centred on the exponent that its routes predict. A load of a + "
            "c N with a large constant a also passes, if that line fits and the larger sizes have "
            "an exponent of 0.8 to 1.2. A replacement must also pass the test of a claimed O(N). "
            "Rationale: the nearest slower growth rate, N / log N, has "
            "an exponent of 0.75 over 16..256 nodes",
            plot="core_load",
        ),
        CONSTANT: Part(
            constant=True,
            set_by_targets=True,
            requires=(predicted_load.HAS_FAN_OUT,),
            margin=Interval(0.97, 1.03),
            reason="core packets per round, divided by the prediction, which is b N^2 / (2 (N-1)) "
            "for two equal subnets. Rationale: if nodes also chose themselves, the rate would "
            "change by 1/N; a margin of 3% is narrow enough to notice that at the small sizes",
            plot="core_load",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="form: the interval of the exponent lies outside 0.9..1.1; constant: the interval "
    "of the ratio to the formula, pooled over the sizes or at one size, lies outside 0.97..1.03",
    evidence=("emulated", "simulated"),
    estimator="the router's count for each round and multicast, with a Poisson error, or with "
    "its own scatter if that is larger; log-log slope over the sizes, unweighted",
    expect=(
        "for two equal subnets and any timing, b N^2 / (2 (N-1)) packets a round: 128.5 at N = "
        "256 and b = 1; for m subnets, slightly more than b N (1 - 1/m)",
        "an exponent of 0.979 over 16..256 nodes, because nodes do not contact themselves",
        "loss after the core, such as that of loss_ratio, does not matter",
    ),
    family="scaling",
    experiments=("core_load",),
    protocols={"core_load": (PROTOCOL,)},
    looks=(0.3, 0.6, 1.0),
)


def judge(tables: Sequence[RunTables], stand_in: Mapping[str, str]) -> list[Finding]:
    arms = size_series.join_size_series(
        select_saturated_arms(tables, stand_in.get(PROTOCOL, PROTOCOL))
    )
    findings = CLAIM.each(arms, partial(assess, is_replaced=PROTOCOL in stand_in))
    return findings or CLAIM.not_run(FORM, CONSTANT, because="no saturated run of push")


def assess(arm: Arm, *, is_replaced: bool = False) -> list[Finding]:
    """Returns the findings on the growth of an arm's core load, and on its ratio to the
    prediction."""
    formula = predicted_load.predict_core_load_by_size(arm, UNIFORM)
    if blocks := predicted_load.list_blocks(arm, formula):
        return [CLAIM.finding(part, arm, blocks=blocks) for part in (FORM, CONSTANT)]
    growth = predicted_load.measured_growth(arm)
    form = replace(_assess_growth(arm, growth), shown=predicted_load.describe_core_load(growth))
    if is_replaced:
        form = constant_load.add_growth_test(form, arm, growth_laws.LINEAR)
    if size_series.is_registered_series(arm) and (blocks := size_series.list_size_blocks(arm)):
        return [form, CLAIM.finding(CONSTANT, arm, blocks=blocks)]
    each = (
        f"N={n}: {load.value:.1f}, formula {formula[n]:.1f}" for n, load in growth.means.items()
    )
    constant = CLAIM.finding(
        CONSTANT,
        arm,
        summary="the load is as predicted" if form.skipped else "",
        predicted=1.0,
        measured=predicted_load.estimate_ratio_to_prediction(arm, formula),
        each_size={
            f"N={n}": load.scaled(1 / formula[n]) for n, load in growth.means.items() if formula[n]
        },
        unit=f"packets per round, divided by {_describe_formula(arm)}",
        notes=(", ".join(each),),
        details=rules.tabulate_by_size(growth.means),
    )
    return [form, constant]


def _assess_growth(arm: Arm, growth: Growth) -> Finding:
    """Returns the finding on whether the load grows in proportion to N, whatever its constant."""
    if too_few := size_series.report_too_few_sizes(CLAIM, FORM, arm):
        return too_few
    routes = predicted_load.predicted_growth(arm, UNIFORM)
    predicted, margin = round(routes.exponent.value, 9), CLAIM.parts[FORM].margin
    low, high = LINEAR_EXPONENTS
    if growth.law != LINEAR and not low < routes.larger_sizes().exponent.value < high:
        assumed = "a fixed fraction of the hosts is on each side of the core"
        here = f"the routes predict a load that grows like N^{predicted:.2f}"
        return size_series.report_unmet_assumption(CLAIM, FORM, arm, assumed, here)
    if not (margin.low < predicted < margin.high and arm.meets(*predicted_load.LECTURES_NETWORK)):
        margin = Interval(*(predicted + bound - 1 for bound in margin))
    measured, unit = growth.exponent, "growth exponent of packets per round"
    if growth.law == LINEAR and not margin.low < measured.value < margin.high:
        measured, margin = growth.larger_sizes().exponent, Interval(low, high)
        predicted, unit = 1.0, f"{unit}, for {growth.larger_sizes().size_range}"
    misfit = growth.law != LINEAR and routes.law == LINEAR
    return CLAIM.finding(
        FORM,
        arm,
        predicted=predicted,
        measured=measured,
        margin=margin,
        unit=unit,
        doubts=(predicted_load.NOT_LINEAR,) if misfit else (),
        notes=(", ".join(f"N={n}: {load.value:.1f}" for n, load in growth.means.items()),),
        details=rules.tabulate_by_size(growth.means),
    )


def _describe_formula(arm: Arm) -> str:
    if not arm.meets(*predicted_load.LECTURES_NETWORK):
        return "the prediction from routes and losses"
    lossy = any(share_reaching_core(arm, nodes) < 1 for nodes in arm.sizes)
    return f"b N^2 / (2 (N-1)){', adjusted for loss before the core' if lossy else ''}"


def load(arm: Arm, nodes: int) -> Estimate:
    """Returns the measured packets through the core in a round of one multicast, at one size."""
    return arm.core_load(nodes)


def share_reaching_core(arm: Arm, nodes: int) -> float:
    """Returns the share of the packets between the two subnets that is not lost before the core.
    Both subnets send equally many."""
    return fmean(arm.cell(nodes).reaching_core) if arm.cells else 1.0
