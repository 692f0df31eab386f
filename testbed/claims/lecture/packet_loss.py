"""C5: half of the packets lost is like half the fan-out, and the same reliability takes twice the
rounds.

The lecture compares rounds at equal reliability: the number of rounds until equally few nodes are
missing. By the exact chain, loss multiplies that number by 1.98 at 64 nodes and b = 1. The mean
time until the last node has the multicast is a different quantity. It doubles in free timing. In
synchronous rounds it grows only by 1.84, because there infection grows by the factor 1 + b q in a
round.

Runs on hosts are in free timing, samples of the engines in synchronous rounds.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.target_laws import UNIFORM
from testbed.claims.rules import fault_tolerance, predicted_time, target_check
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import infection_curves, rules, selection, size_series
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

FORM, HALVED, RELIABILITY = "form", "half the fan-out", "same reliability"
MESSAGES, TIME = "messages", "mean time"

PROTOCOL = "push"
LOSS, NODES = 0.5, 64
SIZES = (16, 32, 64, 128, 256, 512)
RUNS, GROWTH_RUNS = 4000, 200

LEFT = 1.0
"""Nodes missing on average at which reliability is compared, in groups of `FROM` nodes or more."""
FROM = 16
_MIN_HOSTS = 8
"""Without groups of `FROM` nodes, the largest one counts if it has this size. In smaller groups,
theory's own factor is near the margin or beyond: 2.4 with 4 nodes and b = 1, and 2.6 with 3."""
PERIODS = fault_tolerance.PERIODS
"""When the missing nodes of a run are counted."""

CLAIM = Claim(
    id="C5",
    title="50% packet loss doubles the number of rounds",
    rests_on=(RELIABILITY,),
    statement=(
        "If half of the packets are lost, push behaves as if its fan-out were halved. Latency is "
        "still O(log N), but the same reliability takes twice as many rounds."
    ),
    source='lecture, "Fault-tolerance": 50% packet loss: b replaced with b/2, the same reliability '
    "takes twice as many rounds",
    relation=Relation(ADDED_ASSUMPTION, "losses are independent, and timers are not synchronised"),
    assumptions=(
        "each datagram is lost independently, with an end-to-end probability of 1/2",
        "any other loss or delay on the links also applies to the baseline runs",
        "nodes gossip forever, and each ratio is computed for one timing mode, fan-out and size",
    ),
    requires=(
        assume.KEEP_GOSSIPING,
        assume.WITH_REPLACEMENT,
        assume.NO_FAULTS,
        *fault_tolerance.NETWORK,
        assume.setting("loss_ratio", 0, LOSS),
        assume.LONG_HORIZON,
    ),
    parts={
        FORM: Part(
            needs_sizes=True,
            margin=Interval(-math.inf, rules.EXPONENT_SUPPORTS),
            reason="growth exponent of the time to reach all nodes, by the O(log N) rule. "
            "Rationale: log N has the exponent 0.30 over 8..128 nodes, sqrt N has 0.5",
            plot="half_the_packets_die",
        ),
        HALVED: Part(
            margin=Interval(0.9, 1.1),
            reason="mean time with fan-out 2b and 50% loss, divided by the mean time with fan-out "
            "b and no loss. Rationale: theory says 1.02 to 1.09, because the datagrams that arrive "
            "are distributed less evenly. Half the fan-out without any compensation would make it "
            "1.84",
            plot="half_the_packets_die",
        ),
        RELIABILITY: Part(
            summary="{loss} the packets lost: {value:.1f} times as many rounds (lecture: 2)",
            says="with half of the packets lost, the same reliability took {} times as many rounds",
            margin=Interval(1.5, 2.5),
            reason="factor by which loss increases the number of rounds until an average of one "
            "node is missing. Rationale: the nearest whole number must be 2. Theory says 1.82 to "
            "2.2, depending on timing and fan-out",
            plot="half_the_packets_die",
        ),
        MESSAGES: Part(
            requires=(assume.NEGLIGIBLE_DELAY,),
            margin=Interval(1.9, 2.1),
            reason="factor by which loss increases the number of messages. Rationale: the coupon "
            "collector gives 2 for any timing; the margin is 5%",
            plot="half_the_packets_die",
        ),
        TIME: Part(
            margin=Interval(0.93, 1.07),
            reason="factor by which loss increases the mean time to reach all nodes, divided by "
            "the predicted factor (1.84 with synchronous rounds, 2.03 with free timing). "
            "Rationale: without loss, the result would be half as large",
            source="Fountoulakis, Huber & Panagiotou, INFOCOM 2010, for synchronous rounds",
            plot="half_the_packets_die",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="form: as for C1; other parts: the interval of the factor lies outside the margin",
    evidence=("emulated", "simulated"),
    estimator="rounds until one node is missing on average, mean times, or messages, each with "
    "loss over without loss. The runs are independent; delta method, geometric mean over the "
    "sizes. Form: as for C1",
    expect=(
        "same reliability, with one node missing, in synchronous rounds with N = 64: 1.98 for b "
        "= 1 and 1.83 for b = 2; with 1e-9 nodes missing: 2.01 and 1.96; free timing: 2.1",
        "mean time: 1.84, 1.70, 1.58 for b = 1, 2, 4 at N = 64 in synchronous rounds; 2.0 in "
        "free timing",
        "messages: 2 for any timing and fan-out",
    ),
    family="fault tolerance",
    looks=(0.3, 0.6, 1.0),
    baseline="latency",
    experiments=("half_the_packets_die",),
)


LIMITS = {HALVED: 1.0, RELIABILITY: 2.0, MESSAGES: 2.0, TIME: 1.0}
"""The factors for large groups in continuous time."""


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """Returns each part's predicted value: the exponent of the time at 50% loss over
    `conditions["sizes"]`, and for the other parts their factor in large groups."""
    sizes = conditions["sizes"]
    lossy = [rules.expected_time(n, {**conditions, "loss_ratio": LOSS}) for n in sizes]
    return {FORM: estimates.exponent(sizes, lossy).value, **LIMITS}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms, outside = CLAIM.split(
        fault_tolerance.select_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    )
    quick = all(each.manifest.get("experiment", {}).get("variant") == "quick" for each in tables)
    findings = [
        finding
        for alike in selection.group_comparable_arms(arms, but=("fan_out", "loss_ratio", "network"))
        for finding in _add_achieved_loss(assess(alike, quick=quick), tables, alike)
    ]
    because = "no runs of push with retention = forever, with and without 50% loss on every path"
    return findings + outside or CLAIM.not_run(RELIABILITY, because=because)


def model(engines: ModelSampler) -> list[Finding]:
    """Judges samples of synchronous rounds: fan-out 1 with and without loss, and fan-out 2 with
    it."""
    few, many = dict.fromkeys(SIZES, GROWTH_RUNS), {NODES: RUNS}
    lossy, clean, doubled = (
        engines.arm(runs, fan_out=b, loss_ratio=loss)
        for runs, b, loss in ((few | many, 1, LOSS), (many, 1, 0.0), (many, 2, LOSS))
    )
    return assess([lossy, clean, doubled])


def assess(arms: Sequence[ComparableRuns], *, quick: bool = False) -> list[Finding]:
    """The findings on arms with and without loss, of one evidence, timing and network.

    Times are compared at the smallest fan-out. At b = 4 the last of 64 nodes is reached after
    little more than two rounds, so whole rounds distort the factor (1.91). The messages of `quick`
    experiments are not judged: their margin needs three times the datagrams of the other parts.
    """
    clean = {arm.conditions["fan_out"]: arm for arm in arms if not arm.conditions["loss_ratio"]}
    lossy = {arm.conditions["fan_out"]: arm for arm in arms if arm.conditions["loss_ratio"]}
    both = [b for b in sorted(clean) if b in lossy]
    both = [b for b in both if fault_tolerance.have_same_network(lossy[b], clean[b])]
    if not both:
        return []
    b = both[0]
    pair = lossy[b], clean[b]
    findings = [
        _assess_time_growth(lossy[b]),
        _assess_factor(
            RELIABILITY, "rounds until one node is missing, divided by those without loss", pair
        ),
        _assess_factor(
            TIME, "mean time, divided by that without loss, divided by the predicted factor", pair
        ),
    ]
    if 2 * b in lossy:
        unit = "mean time at 2b and 50% loss, divided by that at b without loss"
        findings.append(_assess_factor(HALVED, unit, (lossy[2 * b], clean[b])))
    if quick:
        findings += CLAIM.skipped(
            MESSAGES, because="this part needs more runs than --quick provides"
        )
    elif "sends_to_last_infection" in lossy[b].rows:
        unit = "messages until the last infection, divided by those without loss"
        findings.append(
            _assess_factor(MESSAGES, unit, *((lossy[each], clean[each]) for each in both))
        )
    return findings


def _assess_time_growth(lossy: ComparableRuns) -> Finding:
    if not lossy.meets(*assume.LOSS_RATIO_ONLY):
        return CLAIM.finding(FORM, lossy, **predicted_time.report_time_growth(lossy, UNIFORM))
    predicted = predict({**fault_tolerance.make_reference_conditions(lossy), "sizes": lossy.sizes})[
        FORM
    ]
    return CLAIM.finding(FORM, lossy, **rules.assess_log_growth(lossy).report(predicted))


def _add_achieved_loss(
    findings: Sequence[Finding], tables: Sequence[RunTables], arms: Sequence[ComparableRuns]
) -> list[Finding]:
    """Returns the findings, with the share of the packets that the kernel dropped in these arms."""
    networks = {
        (int(place), int(network_id))
        for arm in arms
        if arm.conditions["evidence"] == "emulated" and arm.conditions["loss_ratio"]
        for place, network_id in arm.rows[["directory", "boot"]].drop_duplicates().to_numpy()
    }
    counts = [
        count
        for place, each in enumerate(tables)
        for network in each.manifest.get("boots", ())
        if (place, network["boot"]) in networks
        and (count := network.get("loss", {}).get(str(LOSS)))
    ]
    dropped, offered = (sum(count[name] for count in counts) for name in ("dropped", "offered"))
    if not offered:
        return list(findings)
    note = f"the kernel dropped {dropped / offered:.1%} of {offered:,} packets"
    return [
        replace(each, notes=(*each.notes, note), achieved_loss_ratio=dropped / offered)
        if each.runs
        else each
        for each in findings
    ]


def _assess_factor(part: str, unit: str, *pairs: tuple[ComparableRuns, ComparableRuns]) -> Finding:
    """Returns the finding on the ratio of a part's measure between the two arms of each pair, as a
    geometric mean over sizes and pairs."""
    cases = [
        (over, under, nodes)
        for over, under in pairs
        for nodes in sorted({*over.sizes} & {*under.sizes})
    ]
    if part == RELIABILITY and cases:
        largest = max(nodes for *_, nodes in cases)
        if largest < _MIN_HOSTS:
            assumed = (
                f"there are at least {_MIN_HOSTS} hosts, so that one missed host is a small "
                "fraction"
            )
            return size_series.report_unmet_assumption(
                CLAIM, part, pairs[0][0], assumed, f"{largest} hosts"
            )
        cases = [case for case in cases if case[-1] >= min(FROM, largest)]
    ratios = {
        f"b={over.conditions['fan_out']} N={nodes}": estimates.ratio(
            MEASURES[part](over, nodes), MEASURES[part](under, nodes)
        )
        for over, under, nodes in cases
    }
    predicted, expected = LIMITS[part], None
    if theory := _THEORY.get(part):
        factors = [theory(over, n) / theory(under, n) for over, under, n in cases]
        expected = dict(zip(ratios, factors, strict=True))
    arms = [arm for pair in pairs for arm in pair]
    finding = CLAIM.compared(part, arms, ratios, predicted=predicted, unit=unit, expected=expected)
    return fault_tolerance.skip_if_network_dominates(finding, arms[0])


def rounds_until(left: float, arm: ComparableRuns, nodes: int) -> Estimate:
    """Returns the measured rounds until `left` nodes are missing on average."""
    return infection_curves.time_until(
        infection_curves.count_missing(arm.curves(nodes), PERIODS), PERIODS, left
    )


def _estimate_sends(arm: ComparableRuns, nodes: int) -> Estimate:
    return rules.estimate_column_mean(arm, "sends_to_last_infection", nodes)


def _estimate_time_ratio_to_theory(arm: ComparableRuns, nodes: int) -> Estimate:
    return estimates.ratio(
        rules.mean_time(arm, nodes), fault_tolerance.predict_time_to_all(arm, nodes)
    )


MEASURES: dict[str, Callable[[ComparableRuns, int], Estimate]] = {
    HALVED: rules.mean_time,
    RELIABILITY: partial(rounds_until, LEFT),
    MESSAGES: _estimate_sends,
    TIME: _estimate_time_ratio_to_theory,
}
_THEORY: dict[str, Callable[[ComparableRuns, int], float]] = {
    HALVED: lambda arm, nodes: fault_tolerance.predict_time_to_all(arm, nodes).value,
    RELIABILITY: partial(fault_tolerance.predict_rounds_until, LEFT),
}
"""The expected measures of the parts whose factor depends on the size."""
