"""C7: an epidemic may die out, but only while it is small.

If nodes gossip for ever, loss alone never ends an epidemic, because the source keeps trying. If
nodes stop after one round, or crash, a branching process gives the probability that it dies out: q0
from one node, and q0^m from m nodes.

There are three kinds of runs on hosts: push with loss that never stops; infect-and-die on 64 nodes;
and SIGKILL for a fifth of the remaining hosts in every round. The last kind hits hosts at any time
of their round, infected or not, so the independent reference makes the prediction. The source's own
round shows that the probability falls like q0^m: afterwards m nodes have the multicast from the
source, and the source is silent.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import pandas as pd

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval, Proportion
from testbed.analysis.theory.branching import crash_extinction, infect_and_die_extinction
from testbed.claims.rules import target_check
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.experiment.faults import Fault
from testbed.records.tables import RunTables
from testbed.simulator.rounds.curves import InfectionCurves
from testbed.verdicts import assumptions as assume
from testbed.verdicts import selection
from testbed.verdicts.claim import WHOLE_CLAIM, Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.predicted_load import HAS_FAN_OUT
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Curve, Finding

NEVER, STOPPING, CRASHING, DECAY = "loss alone", "infect and die", "crashes", "decay"
STOPPING_HOSTS, CRASHING_HOSTS = "infect and die: hosts", "crashes: hosts"
DECAY_HOSTS = "decay: hosts"
SELDOM, ESTABLISHED = "possible, improbable", "a few infected"
A_FEW = 3
"""The number of nodes that the source must reach for an epidemic with "a few" infected nodes."""
PROTOCOL = "push"
HARRIS = "Harris 1963"
NODES, LOSS, CRASH = 1000, 0.5, 0.1
CRASHES = (Fault("kill", each_round=0.2, nodes="all", source="any"),)
"""The faults of the experiment early_death."""
CRASH_HOSTS_DIES = 0.114
"""With these faults, 64 nodes and b = 2, a share of 0.1141 +- 0.0018 of 30,000 reference epidemics
dies out."""
SMALL = 0.1
"""A multicast that reaches less than this share of the nodes has died out. All others reach over
half."""
RUNS, DECAY_RUNS = 4000, 8000

_SAYS_STOPPING = "with 50% loss and one gossip round per host, {:.1%} of the epidemics died out"
_BRANCHING = (
    assume.setting("replacement", False, text="a node's targets within a round are distinct"),
    assume.at_least("nodes", 64),  # so that an epidemic that dies out stays below `SMALL`
    assume.FREE_TIMING,
    assume.watched(rounds=8),
    HAS_FAN_OUT,
)
_STOPS = (
    assume.NO_FAULTS,
    assume.setting("loss_ratio", LOSS),
    assume.setting("fan_out", 3, 4),
    *_BRANCHING,
)
_CRASHES = (
    assume.Assumption("each round kills a fifth of the nodes", lambda cell: cell.faults == CRASHES),
    *(assume.NO_LOSS, assume.KEEP_GOSSIPING, assume.setting("fan_out", 2)),
    *(assume.setting("nodes", 64), *_BRANCHING),
)

CLAIM = Claim(
    id="C7",
    subject="dying out",
    title="epidemics can die out, but only rarely and early",
    rests_on=(SELDOM, ESTABLISHED),
    statement=(
        "Failures can make an epidemic die out, but this is unlikely. If it dies out with "
        "probability q0 from one infected node, it does so with probability about q0^m from m "
        "nodes. Packet loss alone never ends an epidemic as long as nodes keep gossiping."
    ),
    source='lecture, "Fault-tolerance": possible, but improbable, once a few nodes are infected; '
    "Harris, The Theory of Branching Processes, 1963",
    relation=Relation(
        ADDED_ASSUMPTION, "nodes crash during the spread, or gossip for only one round"
    ),
    assumptions=(
        'with "infect and die", each node gossips to distinct targets for one round only, under '
        "50% loss",
        'in the "crashes" model, an infected node fails with probability 0.1 at the start of each '
        "round",
        "an epidemic has died out if fewer than a tenth of the nodes were ever infected",
    ),
    requires=assume.LOSS_RATIO_ONLY,
    parts={
        SELDOM: Part(
            says="with hosts that crash or stop gossiping, {:.1%} of the epidemics died out",
            margin=Interval(0.0, 0.5),
            reason="fraction of runs that die out, which must be above zero. Rationale: possible "
            "means more than none, and improbable fewer than half. Theory says 0.09 if nodes "
            "gossip in one round only, and 0.11 if a fifth of the nodes crash in each round",
            plot="early_death",
        ),
        ESTABLISHED: Part(
            margin=Interval(-math.inf, 0.05),
            reason="fraction of runs that die out although the source reached at least three "
            "nodes. Rationale: with high probability means 95%, as for C1. Theory says 0.0007 for "
            "three nodes",
            experiments=("infect_and_die",),
        ),
        NEVER: Part(
            requires=(assume.LONG_HORIZON,),
            summary="packet loss alone never ends an epidemic while hosts keep gossiping",
            says="with 50% loss and hosts that keep gossiping, {:.1%} of the epidemics died out",
            margin=Interval(-math.inf, 0.005),
            reason="fraction of runs that miss a node if nodes gossip forever. Rationale: the true "
            "value is 0, and 4000 runs can show this bound at the family's level",
            experiments=("half_the_packets_die",),
        ),
        STOPPING: Part(
            summary="an epidemic seldom dies out: {value:.0%} do if each host gossips only once",
            says=_SAYS_STOPPING,
            margin=Interval(0.0587, 0.1161),
            reason="fraction of runs that die out in the model if nodes gossip for one round. "
            "Rationale: theory says 0.0874 for very large groups, and 0.004 more for a thousand "
            "nodes. 4000 runs can tell 0.014 more or less, half of the margin",
            source=HARRIS,
        ),
        CRASHING: Part(
            margin=Interval(0.0723, 0.1297),
            reason="fraction of runs that die out in the model if nodes crash. Rationale: theory "
            "says 0.101. If nodes gossiped only once it would be 0.19, and without crashes 0; both "
            "lie outside",
            source=HARRIS,
        ),
        DECAY: Part(
            margin=Interval(0.75, 1.25),
            reason="change in ln(fraction that dies out) per additional initially infected node in "
            "the model, divided by ln q0. Rationale: if the probability did not fall with m, this "
            "would be 0",
            source=HARRIS,
        ),
        STOPPING_HOSTS: Part(
            summary="an epidemic seldom dies out: {value:.0%} do if each host gossips only once",
            says=_SAYS_STOPPING,
            margin=Interval(0.055, 0.13),
            reason="fraction of protocol runs that die out if nodes gossip for one round. "
            "Rationale: theory says 0.092 at 64 nodes and 0.087 for very large groups, for any "
            "timing. With b = 3 it would be 0.24, and without loss 0; both lie outside",
            plot="early_death",
            source=HARRIS,
            experiments=("infect_and_die",),
        ),
        CRASHING_HOSTS: Part(
            margin=Interval(0.07, 0.155),
            reason="fraction of protocol runs that die out if a fifth of the nodes crash per "
            "round. Rationale: the reference gives 0.114. Without crashes it would be 0, and with "
            "crashes only at the start of a round 0.21; both lie outside",
            plot="early_death",
            source=HARRIS,
            experiments=("early_death",),
        ),
        DECAY_HOSTS: Part(
            margin=Interval(0.5, 1.5),
            reason="change in ln(fraction that dies out) from m = 1 to 2 in protocol runs, divided "
            "by ln q0. Rationale: if the probability did not fall with m, this would be 0",
            plot="early_death",
            source=HARRIS,
            experiments=("infect_and_die",),
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="the interval of the share that dies out, or of its fall with m, lies outside the "
    "margin",
    evidence=("emulated", "simulated"),
    estimator="share of the runs that reach less than a tenth of the nodes [Clopper-Pearson]; "
    "slope of its logarithm over m = 1, 2, 3 nodes at the start, or on hosts over the number of "
    "nodes that the source reached in its round; for loss alone on hosts: share of the runs that "
    "leave out a node",
    expect=(
        "forever, loss only: 0",
        "infect and die: 0.0123, 0.0010, 0.0001 for b = 2, 3, 4 at loss 0.1; 1, 0.236, 0.0874, "
        "0.0376 for b = 2..5 at loss 0.5",
        "crashes before sending, b = 2: 0.101, 0.207, 0.324, 0.618 for f = 0.1, 0.2, 0.3, 0.5",
        "crashes of any nodes at any time, b = 2: 0.11 for f = 0.2; in 0.10 of the runs the "
        "source crashes before its first round",
    ),
    family="fault tolerance",
    looks=(0.3, 0.6, 1.0),
    experiments=("infect_and_die", "early_death", "half_the_packets_die"),
)


def predict() -> dict[str, float]:
    """Returns the branching process's extinction probability for each part, and 1 for the parts
    that measure a ratio to ln q0."""
    return {
        NEVER: 0.0,
        STOPPING: infect_and_die_extinction(4, LOSS),
        CRASHING: crash_extinction(2, CRASH),
        DECAY: 1.0,
        STOPPING_HOSTS: infect_and_die_extinction(4, LOSS),
        CRASHING_HOSTS: CRASH_HOSTS_DIES,
        DECAY_HOSTS: 1.0,
        SELDOM: infect_and_die_extinction(4, LOSS),
        ESTABLISHED: infect_and_die_extinction(4, LOSS) ** A_FEW,
    }


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    return add_missing_parts(
        assess(arms, lambda arm, infected: count_died_out_after(tables, arm, infected))
    )


def add_missing_parts(findings: list[Finding]) -> list[Finding]:
    """Returns the findings, and a "not run" finding for each part on hosts that has none."""
    on_hosts = {SELDOM, ESTABLISHED, STOPPING_HOSTS, CRASHING_HOSTS, DECAY_HOSTS}
    missing = on_hosts - {f.part for f in findings}
    because = "no suitable runs of push"
    return findings + CLAIM.not_run(*(p for p in CLAIM.parts if p in missing), because=because)


def assess(
    arms: Sequence[ComparableRuns], after: Callable[[ComparableRuns, int], Proportion]
) -> list[Finding]:
    """Returns the findings on how often the epidemics of these arms die out. `after(arm, m)`
    returns the proportion that died out among the runs whose source itself infected m nodes."""
    arms, findings = CLAIM.split(arms)
    never: list[ComparableRuns] = []
    for arm in arms:
        c = arm.conditions
        stops = c["retention"] == "infect_and_die"
        part = ""
        if not (stops or arm.faults):
            never += [arm] if c["retention"] == "forever" and c["loss_ratio"] == LOSS else []
        elif outside := CLAIM.outside(WHOLE_CLAIM, arm, also=_STOPS if stops else _CRASHES):
            findings.append(outside)
        elif stops and c["fan_out"] == 3:
            findings.append(_assess_decay_in_runs(arm, {m: after(arm, m) for m in (1, 2)}))
        else:
            part = STOPPING_HOSTS if stops else CRASHING_HOSTS
        if part:
            unit = "fraction of runs that die out"
            died = _count_by_size([arm], SMALL)
            exact = _make_share_finding(part, arm, died, unit, arm.list_problems())
            seldom = _make_share_finding(SELDOM, arm, died, unit, arm.list_problems())
            findings += [exact, replace(seldom, predicted=exact.predicted)]
        if part == STOPPING_HOSTS:
            starts = range(A_FEW, int(c["fan_out"]) + 1)
            died = {
                n: _pool_proportions([after(arm.at_size(n), m) for m in starts]) for n in arm.sizes
            }
            unit = f"fraction that dies out if the source reached {A_FEW} nodes or more"
            few = _make_share_finding(ESTABLISHED, arm, died, unit, arm.list_problems())
            findings.append(replace(few, predicted=Interval(0.0, predict()[ESTABLISHED])))
    never, cut_off = CLAIM.split(never, NEVER)
    return [*_assess_loss_alone(never), *findings, *cut_off]


def count_died_out(arm: ComparableRuns) -> Proportion:
    reach = arm.valid_runs["reach"]
    return Proportion(int((reach < SMALL).sum()), len(reach))


def _pool_proportions(shares: Sequence[Proportion]) -> Proportion:
    return Proportion(sum(s.successes for s in shares), sum(s.trials for s in shares))


def _count_by_size(arms: Sequence[ComparableRuns], reach: float) -> dict[int, Proportion]:
    """Returns for each size the proportion of the runs that reached less than the share `reach` of
    the nodes."""
    runs = pd.concat([arm.valid_runs for arm in arms])
    by_size = (runs["reach"] < reach).groupby(runs["nodes"])
    return {int(str(n)): Proportion(int(below.sum()), len(below)) for n, below in by_size}


def _assess_loss_alone(arms: Sequence[ComparableRuns]) -> list[Finding]:
    """Returns findings on how often loss alone leaves out a node, pooled over fan-outs and sizes.
    Hosts and simulation are separate."""
    findings = []
    for group in selection.group_comparable_arms(arms, but=("fan_out",)):
        share = _count_by_size(group, 1)
        problems = tuple(dict.fromkeys(text for arm in group for text in arm.list_problems()))
        finding = _make_share_finding(
            NEVER, group[0], share, "fraction of runs that missed a node", problems
        )
        findings.append(replace(finding, runs=sum(arm.runs for arm in group)))
    return findings


def _make_share_finding(
    part: str,
    arm: ComparableRuns,
    shares: Mapping[int, Proportion],
    unit: str,
    problems: tuple[str, ...],
) -> Finding:
    return CLAIM.finding(
        part,
        arm,
        predicted=predict()[part],
        measured=_pool_proportions([*shares.values()]),
        each_size={f"N={n}": share for n, share in shares.items()},
        unit=unit,
        no_verdict_reasons=problems,
    )


def _assess_decay_in_runs(arm: ComparableRuns, shares: Mapping[int, Proportion]) -> Finding:
    """Returns the finding on how much less often a multicast dies out if its source has reached 2
    nodes instead of 1."""
    step = math.log(infect_and_die_extinction(3, LOSS))
    unit = f"change in ln(fraction that dies out) from m = 1 to 2, divided by ln q0 = {step:.3f}"
    problems = arm.list_problems()
    if problems:
        return CLAIM.finding(
            DECAY_HOSTS, arm, predicted=1.0, unit=unit, no_verdict_reasons=problems
        )
    if any(share.successes == 0 for share in shares.values()):
        few = ("too few runs died out to estimate the decrease; use more repeats",)
        return CLAIM.finding(DECAY_HOSTS, arm, predicted=1.0, unit=unit, no_support_reasons=few)
    fall = estimates.combine(
        [1.0, -1.0], [_estimate_log_share(shares[2]), _estimate_log_share(shares[1])]
    ).scaled(1 / step)
    return CLAIM.finding(
        DECAY_HOSTS,
        arm,
        predicted=1.0,
        measured=fall,
        unit=unit,
        notes=(", ".join(f"m={m}: {s.successes} of {s.trials}" for m, s in shares.items()),),
        curves=(_make_decay_curve(shares, step),),
    )


def count_died_out_after(
    tables: Sequence[RunTables], arm: ComparableRuns, infected: int
) -> Proportion:
    """Returns the proportion that died out among the runs in which the source itself reached
    exactly `infected` nodes."""
    died = trials = 0
    for place, rows in arm.valid_runs.groupby("directory"):
        deliveries = tables[int(str(place))].deliveries
        first = deliveries[deliveries["hop"] == 1].groupby("run")["host"].nunique()
        selected = rows[rows["run"].map(first).fillna(0) == infected]
        died += int((selected["reach"] < SMALL).sum())
        trials += len(selected)
    return Proportion(died, trials)


def model(engines: ModelSampler) -> list[Finding]:
    predicted = predict()
    unit = "fraction of runs that die out"
    stopping = {"retention": "infect_and_die", "replacement": False}
    cases: tuple[tuple[str, dict[str, Any], dict[str, Any]], ...] = (
        (NEVER, make_conditions(loss_ratio=LOSS), {"loss_ratio": LOSS}),
        (
            STOPPING,
            make_conditions(fan_out=4, loss_ratio=LOSS) | stopping,
            {"fan_out": 4, "loss_ratio": LOSS, "own_rounds": 1, "replacement": False},
        ),
        (
            CRASHING,
            make_conditions(fan_out=2, crash_ratio=CRASH, replacement=False),
            {"fan_out": 2, "crash_ratio": CRASH, "replacement": False},
        ),
    )
    findings = []
    for part, stated, settings in cases:
        outcome = engines.rounds(RUNS, nodes=NODES, **settings)
        findings.append(
            CLAIM.modelled(
                part,
                stated | {"sizes": [NODES]},
                _count_died_out_in_model(outcome),
                predicted=predicted[part],
                unit=unit,
                runs=outcome.runs,
                notes=(_describe_reach_gap(outcome),),
            )
        )
    return [*findings, _assess_decay_in_model(engines)]


def _assess_decay_in_model(engines: ModelSampler) -> Finding:
    """Returns the finding on whether the logarithm of the share that dies out changes by ln q0 with
    each further node that is infected at the start."""
    fan_out, starts = 3, (1, 2, 3)
    outcomes = [
        engines.rounds(
            DECAY_RUNS,
            nodes=NODES,
            fan_out=fan_out,
            loss_ratio=LOSS,
            own_rounds=1,
            replacement=False,
            sources=m,
        )
        for m in starts
    ]
    stated = make_conditions(
        fan_out=fan_out, loss_ratio=LOSS, retention="infect_and_die", sizes=[NODES]
    ) | {"replacement": False}
    shares = [_count_died_out_in_model(outcome) for outcome in outcomes]
    if any(share.successes == 0 for share in shares):
        return CLAIM.not_run(DECAY, because="too few runs died out to fit the decrease")[0]
    fall = estimates.slope(starts, [_estimate_log_share(share) for share in shares])
    step = math.log(infect_and_die_extinction(fan_out, LOSS))
    return CLAIM.modelled(
        DECAY,
        stated,
        fall.scaled(1 / step),
        predicted=1.0,
        unit="change in ln(fraction that dies out) per initially infected node, "
        f"divided by ln q0 = {step:.3f}",
        runs=sum(outcome.runs for outcome in outcomes),
        notes=(", ".join(f"m={m}: {s.value:.4f}" for m, s in zip(starts, shares, strict=True)),),
        curves=(_make_decay_curve(dict(zip(starts, shares, strict=True)), step),),
    )


def _make_decay_curve(shares: Mapping[int, Proportion], log_q0: float) -> Curve:
    return make_curve(
        "fraction of epidemics that die out",
        shares,
        f"predicted: {math.exp(log_q0):.3f}^m",
        lambda infected: math.exp(log_q0 * infected),
        name="each host gossips once, b = 3, 50% loss",
        x="initially infected hosts m",
        log="y",
    )


def _count_died_out_in_model(outcome: InfectionCurves) -> Proportion:
    return Proportion(int((1.0 - outcome.residue < SMALL).sum()), outcome.runs)


def _describe_reach_gap(outcome: InfectionCurves) -> str:
    reach = 1.0 - outcome.residue
    small, large = reach[reach < SMALL], reach[reach >= SMALL]
    return (
        f"fraction of hosts reached: at most {small.max() if len(small) else 0:.3f} in runs that "
        f"died out, and at least {large.min() if len(large) else 1:.3f} in the others"
    )


def _estimate_log_share(share: Proportion) -> Estimate:
    """Returns the natural logarithm of a share, with its error by the delta method."""
    error = math.sqrt((1 - share.value) / share.successes)
    return Estimate(math.log(share.value), error)
