"""C11: uniform target choice loads the core router in proportion to N.

The core router's kernel counts the packets in both directions while all N nodes gossip
(a saturated run), each to b targets per round. With two equal subnets, N/2 of the N-1 possible
targets are across the core, so b N^2 / (2 (N-1)) datagrams cross it per round. This is slightly
more than b N/2, which is why the log-log slope from 16 to 256 nodes is 0.979 instead of 1.

On other networks, `theory.network_load` predicts the load and its exponent from the routes and
losses. If one side of the core does not grow with N, the exponent is far below 1, and only the
constant is tested. The growth rate does not depend on b, so it is tested for any protocol.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from statistics import fmean

from testbed.analysis.stats.estimates import Interval
from testbed.analysis.stats.growth_classes import LINEAR, LINEAR_EXPONENTS, Growth
from testbed.analysis.theory.target_laws import UNIFORM
from testbed.claims.rules import constant_load, target_check
from testbed.experiment.expect import growth_laws
from testbed.records.tables import RunTables
from testbed.verdicts import predicted_load, rules, size_series
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.relation import AS_STATED, Relation
from testbed.verdicts.selection import ComparableRuns, select_saturated_arms
from testbed.verdicts.verdict import Finding

PROTOCOL = "push"
FORM, CONSTANT = "form", "constant"
"""The parts of the claim: the load grows linearly, and its value matches the formula."""

CLAIM = Claim(
    id="C11",
    title="uniform choice puts O(N) load on the core router",
    # The parts that must hold for the claim as a whole to hold.
    rests_on=(FORM,),
    statement=(
        "If targets are chosen uniformly from the whole group, the number of packets per round "
        "through the core router grows in proportion to N."
    ),
    source='lecture, "Topology-Aware Gossip": core routers face O(N) load',
    # The claim is tested as the lecture states it.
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
            # The name of the quantity that the finding lists for each network size.
            by_size=rules.CORE_BY_SIZE,
            # The sentence for reports; the measured exponent replaces the braces.
            says="the load on the core router grew like N^{}",
            # The part holds if the measured value lies within this margin.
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
            # A user's protocol may have another constant, and still satisfy the claim.
            constant=True,
            # The constant depends on how the protocol chooses its targets.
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
    # The claims of one family share a correction for multiple testing.
    family="scaling",
    experiments=("core_load",),
    protocols={"core_load": (PROTOCOL,)},
    # A validation tests the claim after these fractions of its runs (interim analyses).
    looks=(0.3, 0.6, 1.0),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    """Returns the measurements for C11, from all saturated runs of push in the tables."""
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    # An arm holds the runs of one configuration at all network sizes.
    arms = size_series.join_size_series(select_saturated_arms(tables, protocol))
    findings = CLAIM.each(arms, partial(assess, is_replaced=PROTOCOL in replacements))
    return findings or CLAIM.not_run(FORM, CONSTANT, because="no saturated run of push")


def assess(arm: ComparableRuns, *, is_replaced: bool = False) -> list[Finding]:
    """Returns two findings (measurements, from which verdicts are decided) on the runs of one
    configuration: how their core load grows with N, and its ratio to the prediction. `is_replaced`
    means that a user's protocol ran instead of push."""
    predicted = predicted_load.predict_core_load_by_size(arm, UNIFORM)
    if problems := predicted_load.list_problems(arm, predicted):
        return [CLAIM.finding(part, arm, no_verdict_reasons=problems) for part in (FORM, CONSTANT)]
    growth = predicted_load.measured_growth(arm)
    growth_finding = _assess_growth(arm, growth)
    result_sentence = predicted_load.describe_core_load(growth)
    growth_finding = replace(growth_finding, shown=result_sentence)
    if is_replaced:  # a user's protocol must also pass the general test of O(N) growth
        growth_finding = constant_load.add_growth_test(growth_finding, arm, growth_laws.LINEAR)
    # A *registered* series has several sizes on the built-in `two_subnets`, split equally. Its
    # constant is tested only if it has enough sizes.
    if size_series.is_registered_series(arm) and (problems := size_series.list_size_problems(arm)):
        return [growth_finding, CLAIM.finding(CONSTANT, arm, no_verdict_reasons=problems)]

    comparisons, ratios = [], {}
    for nodes, load in growth.means.items():
        comparisons.append(f"N={nodes}: {load.value:.1f}, formula {predicted[nodes]:.1f}")
        if predicted[nodes]:
            ratios[f"N={nodes}"] = load.scaled(1 / predicted[nodes])
    constant_finding = CLAIM.finding(
        CONSTANT,
        arm,
        summary="the load is as predicted" if growth_finding.skipped else "",
        predicted=1.0,
        measured=predicted_load.estimate_ratio_to_prediction(arm, predicted),
        each_size=ratios,
        unit=f"packets per round, divided by {_describe_formula(arm)}",
        notes=(", ".join(comparisons),),
        details=rules.tabulate_by_size(growth.means),
    )
    return [growth_finding, constant_finding]


def _assess_growth(arm: ComparableRuns, growth: Growth) -> Finding:
    """Returns the finding on whether the load grows in proportion to N, whatever its constant."""
    if too_few_sizes := size_series.report_too_few_sizes(CLAIM, FORM, arm):
        return too_few_sizes
    predicted_growth = predicted_load.predicted_growth(arm, UNIFORM)
    predicted = round(predicted_growth.exponent.value, 9)
    # `law` is the growth rate that fits the loads.
    is_linear = growth.law == LINEAR
    low, high = LINEAR_EXPONENTS
    if not is_linear and not low < predicted_growth.larger_sizes().exponent.value < high:
        assumption = "a fixed fraction of the hosts is on each side of the core"
        actual = f"the routes predict a load that grows like N^{predicted:.2f}"
        return size_series.report_unmet_assumption(CLAIM, FORM, arm, assumption, actual)

    # The margin is the range of exponents that support the claim. On networks other than the
    # lecture's two equal subnets, it is centred on the predicted exponent instead of 1.
    margin = CLAIM.parts[FORM].margin
    if not (margin.low < predicted < margin.high and arm.meets(*predicted_load.LECTURES_NETWORK)):
        margin = Interval(predicted + margin.low - 1, predicted + margin.high - 1)
    measured, unit = growth.exponent, "growth exponent of packets per round"
    if is_linear and not margin.low < measured.value < margin.high:
        # In a load of a + c N, the constant a distorts the exponent less at the larger sizes.
        measured, margin = growth.larger_sizes().exponent, Interval(low, high)
        predicted, unit = 1.0, f"{unit}, for {growth.larger_sizes().size_range}"
    is_unexpectedly_nonlinear = not is_linear and predicted_growth.law == LINEAR
    return CLAIM.finding(
        FORM,
        arm,
        predicted=predicted,
        measured=measured,
        margin=margin,
        unit=unit,
        no_support_reasons=(predicted_load.NOT_LINEAR,) if is_unexpectedly_nonlinear else (),
        notes=(", ".join(f"N={n}: {load.value:.1f}" for n, load in growth.means.items()),),
        details=rules.tabulate_by_size(growth.means),
    )


def _describe_formula(arm: ComparableRuns) -> str:
    if not arm.meets(*predicted_load.LECTURES_NETWORK):
        return "the prediction from routes and losses"
    lossy = any(_compute_fraction_reaching_core(arm, nodes) < 1 for nodes in arm.sizes)
    return f"b N^2 / (2 (N-1)){', adjusted for loss before the core' if lossy else ''}"


def _compute_fraction_reaching_core(arm: ComparableRuns, nodes: int) -> float:
    """Returns the fraction of the packets between the two subnets that is not lost before the core.
    Both subnets send equally many."""
    return fmean(arm.cell(nodes).compute_core_fractions) if arm.cells else 1.0
