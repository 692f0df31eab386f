"""C17: rumor mongering misses a fraction of the nodes that falls exponentially with its patience k.

The differential equations give s = e^(-(k+1)(1-s)) for push with feedback and coin. They describe
contacts that happen one at a time, each clearly useful or not, as on hosts with timers of their
own. There the fractions are judged, by runs of the protocol.

The paper's own simulations have cycles. In a cycle several contacts may reach a node at once, and
all of them are useful, so fewer nodes are missed. A recurrence says how many, and a model that
draws whole cycles is compared with it. The formula s = e^(-m) for traffic m holds for any push
without a connection limit.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.demers_1987 import SITES, get_table_rows
from testbed.analysis.theory.rumor import feedback_coin_residue, push_coin_residue
from testbed.claims.rules import target_check
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.records.tables import RunTables
from testbed.simulator.rounds.rumor import RumorOutcome
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection
from testbed.verdicts.claim import Choice, Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import OTHER_SOURCE, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Curve, Finding

FORM, CYCLES, TRAFFIC, TABLE = "form", "cycles", "traffic", "published"
FREE_FORM, FREE_CONSTANT, FREE_TRAFFIC = "free: form", "free: constant", "free: traffic"
PROTOCOL = "rumor"
PATIENCE = (1, 2, 3)
RUNS = 400

CLAIM = Claim(
    id="C17",
    subject="missed hosts",
    title="rumor mongering misses a fraction e^(-(k+1)(1-s))",
    rests_on=(FREE_FORM, FREE_CONSTANT),
    statement=(
        "If nodes stop spreading a rumor after about k redundant contacts, a fraction s of the "
        "nodes never receives it, where s = e^(-(k+1)(1-s)). If each node sends m updates on "
        "average, then s = e^(-m) for any stopping rule."
    ),
    source="Demers et al., PODC 1987, section 1.4",
    relation=Relation(OTHER_SOURCE, "Demers et al."),
    assumptions=(
        "1000 nodes push to uniformly chosen peers, with feedback and interest = coin, and without "
        "loss or a connection limit",
        "in synchronous cycles, a contact is useful if the receiver did not know the rumor when "
        "the cycle began",
        'the "published" part uses interest = counter, as in table 1 of the paper',
        'the "free" parts run the protocol on 256 nodes with unsynchronised timers',
        "the other parts sample a model with synchronous cycles",
    ),
    requires=(
        assume.FREE_TIMING,
        *assume.UNDISTURBED,
        assume.at_least("nodes", 128),
        assume.watched(rounds=24),
    ),
    parts={
        FORM: Part(
            margin=Interval(0.9, 1.1),
            reason="-ln s, divided by (k+1)(1-s). Rationale: the recurrence for cycles gives 1.05. "
            "The next value of k would change it by 25% or more",
        ),
        CYCLES: Part(
            summary="rumor mongering misses a few hosts: {value:.2f} times the prediction",
            says="the fraction of missed nodes was {:.2f} times the prediction",
            margin=Interval(0.95, 1.05),
            reason="s, divided by the prediction for synchronous cycles (0.175, 0.050 and 0.016 "
            "for k = 1, 2 and 3). Rationale: the equations for single contacts give 0.203, 0.060 "
            "and 0.020, which is 16 to 20% more",
        ),
        TRAFFIC: Part(
            margin=Interval(0.97, 1.03),
            reason="-ln s, divided by m. Rationale: with a connection limit it would be 1.58",
        ),
        TABLE: Part(
            margin=Interval(0.9, 1.1),
            reason="s, divided by the published value. Rationale: the published residues have two "
            "digits and no error bars",
        ),
        FREE_FORM: Part(
            margin=Interval(0.95, 1.05),
            reason="-ln s, divided by (k+1)(1-s). Rationale: in cycles it would be above 1.05",
        ),
        FREE_CONSTANT: Part(
            says="the fraction of missed nodes was {:.2f} times the prediction",
            margin=Interval(0.9, 1.1),
            reason="s, divided by the solution of the equation above. Rationale: in cycles it "
            "would be 0.87, 0.82 and 0.81",
        ),
        FREE_TRAFFIC: Part(
            margin=Interval(0.95, 1.05),
            reason="-ln s, divided by m. Rationale: hundreds of runs have an error of 1%",
        ),
        target_check.CHECK: target_check.make_check_part(rumor=Choice("uniform", steady=False)),
    },
    refuted_if="the interval of the ratio (geometric mean over k) lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="mean residue, and its logarithm, over runs; ratios by the delta method",
    expect=(
        "the equations give 0.2032, 0.0595, 0.0198, 0.0070, 0.0025 for k = 1..5 with feedback "
        "and coin",
        "blind and coin: e^(-k(1-s)); counter in cycles: 0.175, 0.037, 0.011 (table 1)",
        "any push without a connection limit, for any k: s = e^(-m)",
        "free timing, on hosts: the solutions of the equations",
    ),
    family="rumor mongering",
    experiments=("rumor_residue",),
)


def predict() -> dict[str, float]:
    """Returns each part's predicted ratio to its formula. It is 1, except for the part "form",
    whose model runs in synchronous cycles."""
    in_cycles = [
        _estimate_exponent_ratio(Estimate(push_coin_residue(k, SITES), 0.0), k).value
        for k in PATIENCE
    ]
    ratios = {part: 1.0 for part in CLAIM.parts if part != target_check.CHECK}
    return ratios | {FORM: rules.geometric_mean(in_cycles)}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    """Judges the parts for free timing, from runs on hosts of push with feedback and coin."""
    every = select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    fit, findings = CLAIM.split([arm for arm in every if _has_claimed_options(arm)])
    for alike in selection.group_comparable_arms(fit, but=("k_counter",)):
        arms = {int(arm.options["k_counter"]): arm for arm in alike}
        if set(arms) == set(PATIENCE):
            for size in sorted(set.intersection(*({*arm.sizes} for arm in arms.values()))):
                findings += _assess_residues(
                    {k: arm.at_size(size) for k, arm in arms.items()}, size
                )
    because = f"no runs of push with feedback and interest = coin for k in {PATIENCE}"
    return findings or CLAIM.not_run(FREE_FORM, FREE_CONSTANT, FREE_TRAFFIC, because=because)


def _assess_residues(arms: Mapping[int, ComparableRuns], size: int) -> list[Finding]:
    """Returns the findings on the residue at one size. `arms` has an arm for each value of
    `k_counter`."""
    parts = (FREE_FORM, FREE_CONSTANT, FREE_TRAFFIC)
    counts = {
        "runs": sum(arm.runs for arm in arms.values()),
        "voided": sum(arm.voided for arm in arms.values()),
    }
    if problems := tuple(text for arm in arms.values() for text in arm.list_problems()):
        return [
            CLAIM.finding(part, arms[1], no_verdict_reasons=problems, **counts) for part in parts
        ]
    residue = {k: estimates.mean(arm.values("residue", size)) for k, arm in arms.items()}
    traffic = {k: estimates.mean(arm.values("updates", size)) for k, arm in arms.items()}
    if whole := [k for k in PATIENCE if residue[k].value <= 0]:
        because = "no run missed a node; use more nodes or more runs"
        unjudged = CLAIM.not_run(FREE_FORM, FREE_TRAFFIC, because=because)
        return [_assess_zero_residue(arms[whole[0]], whole[0], size), *unjudged]
    ratios = {
        FREE_FORM: [_estimate_exponent_ratio(residue[k], k) for k in PATIENCE],
        FREE_CONSTANT: [residue[k].scaled(1 / feedback_coin_residue(k)) for k in PATIENCE],
        FREE_TRAFFIC: [_divide_minus_log_by_traffic(residue[k], traffic[k]) for k in PATIENCE],
    }
    words = ", ".join(f"k={k}: s = {s.value:.4f}" for k, s in residue.items())
    findings = []
    for part, each in ratios.items():
        finding = CLAIM.finding(
            part,
            arms[1],
            predicted=1.0,
            measured=rules.pooled_ratio(each),
            each_size={f"k={k}": ratio for k, ratio in zip(PATIENCE, each, strict=True)},
            unit="ratio to the prediction, geometric mean across k",
            notes=(words,),
            curves=(_make_residue_curve(residue, feedback_coin_residue),)
            if part == FREE_CONSTANT
            else (),
            **counts,
        )
        options = {**finding.conditions["options"], "k_counter": PATIENCE}
        findings.append(replace(finding, conditions={**finding.conditions, "options": options}))
    return findings


def _assess_zero_residue(arm: ComparableRuns, k: int, size: int) -> Finding:
    """Returns the finding for a k at which all runs reached every node, so that the residue has no
    logarithm.

    A residue is at most 1. So if its mean is s, a run misses a node with probability s or more.
    """
    least = CLAIM.parts[FREE_CONSTANT].margin.low * feedback_coin_residue(k)
    runs = len(arm.values("residue", size))
    return CLAIM.finding(
        FREE_CONSTANT,
        arm,
        predicted=1.0,
        p_support=1.0,
        p_refute=min(1.0, len(PATIENCE) * (1 - least) ** runs),
        refutation=f"none of {runs} runs with k = {k} missed a node",
    )


def _has_claimed_options(arm: ComparableRuns) -> bool:
    wanted = {"direction": "push", "feedback": True, "interest": "coin", "connection_limit": 0}
    asked = all(arm.options.get(name) == value for name, value in wanted.items())
    return asked and arm.options.get("k_counter") in PATIENCE


def model(engines: ModelSampler) -> list[Finding]:
    coin = {k: engines.rumor(RUNS, nodes=SITES, k=k, coin=True) for k in PATIENCE}
    counter = {k: engines.rumor(RUNS, nodes=SITES, k=k) for k in PATIENCE}
    published = {row.k: row.residue for row in get_table_rows(1)}
    residue = {k: estimates.mean(outcome.residue) for k, outcome in coin.items()}
    limit = {k: push_coin_residue(k, SITES) for k in PATIENCE}
    exponent = [_estimate_exponent_ratio(residue[k], k) for k in PATIENCE]
    tables = [estimates.mean(counter[k].residue).scaled(1 / published[k]) for k in PATIENCE]
    measured = {
        FORM: (exponent, "-ln s, divided by (k+1)(1-s)", "coin"),
        CYCLES: (
            [residue[k].scaled(1 / limit[k]) for k in PATIENCE],
            "s, divided by the prediction for synchronous cycles",
            "coin",
        ),
        TRAFFIC: (
            [_estimate_traffic_ratio(coin[k]) for k in PATIENCE],
            "-ln s, divided by m",
            "coin",
        ),
        TABLE: (tables, "s, divided by the published value", "counter"),
    }
    words = ", ".join(f"k={k}: {s.value:.4f} for {limit[k]:.4f}" for k, s in residue.items())
    return [
        CLAIM.modelled(
            part,
            make_conditions("rumor", retention=retention, k=list(PATIENCE), sizes=[SITES]),
            rules.pooled_ratio(ratios),
            predicted=predict()[part],
            unit=unit,
            runs=engines.runs(RUNS) * len(PATIENCE),
            notes=(words,) if part == CYCLES else (),
            curves=(_make_residue_curve(residue, limit.__getitem__),) if part == CYCLES else (),
        )
        for part, (ratios, unit, retention) in measured.items()
    ]


def _make_residue_curve(residue: Mapping[int, Estimate], theory: Callable[[int], float]) -> Curve:
    x = "k (a host stops with probability 1/k)"
    return make_curve("fraction of hosts missed", residue, "predicted", theory, x=x, log="y")


def _estimate_exponent_ratio(residue: Estimate, k: int) -> Estimate:
    """Returns -ln s / ((k+1)(1-s)) for the residue s, with its error by the delta method."""
    value = -math.log(residue.value) / ((k + 1) * (1 - residue.value))
    slope = (1 / residue.value + math.log(residue.value) / (1 - residue.value)) / (
        (k + 1) * (1 - residue.value)
    )
    return Estimate(value, abs(slope) * residue.se, residue.df)


def _estimate_traffic_ratio(outcome: RumorOutcome) -> Estimate:
    """Returns -ln s / m for the mean residue s and the mean traffic m of a sample."""
    return _divide_minus_log_by_traffic(
        estimates.mean(outcome.residue), estimates.mean(outcome.traffic)
    )


def _divide_minus_log_by_traffic(residue: Estimate, traffic: Estimate) -> Estimate:
    exponent = Estimate(-math.log(residue.value), residue.se / residue.value, residue.df)
    return estimates.ratio(exponent, traffic)
