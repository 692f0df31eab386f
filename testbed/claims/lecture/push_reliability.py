"""C2: after c ln n rounds, push has missed at most a power of n, which falls as c b grows.

The lecture's bound, n^(2-cb), comes from a model in continuous time. It holds for nodes with
independent timers. In synchronous rounds infection grows by the factor 1+b in a round, and not by
e^b. So the first half of the nodes takes more rounds, and n^(1 + b/ln(1+b) - cb) nodes are missing
at round c ln n. The form also holds there, but the constant is not 2.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.claims.lecture.unsynchronised import LARGEST
from testbed.claims.rules import target_check
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import infection_curves, rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.predicted_load import HAS_FAN_OUT
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Curve, Finding

FORM, CONSTANT, SYNCHRONOUS = "form", "constant", "constant: synchronous"
PROTOCOL = "push"
FROM = 32
"""The smallest size. From here on, c ln n rounds are in the part of the curve that the formula
describes."""

CLAIM = Claim(
    id="C2",
    title="push misses about n^(2-cb) nodes after c ln n rounds",
    rests_on=(FORM, CONSTANT),
    needs_sizes=True,
    statement=(
        "If nodes send a multicast to b random peers per round, about n^(2 - cb) nodes are still "
        "missing it after c ln n rounds. Every further ln n rounds multiply that number by n^-b."
    ),
    source='lecture, "Analysis (contd.)": all but 1/n^(cb-2) nodes receive it [reliability]',
    relation=Relation(
        ADDED_ASSUMPTION, "timers are not synchronised, and the exponent 2 is approximate"
    ),
    assumptions=(
        "no packets are lost, and no node stops before the measured round",
        "rounds are counted from the start of the multicast, and timers are not synchronised",
    ),
    requires=(
        assume.setting("timing", "free", "sync"),
        assume.KEEP_GOSSIPING,
        *assume.UNDISTURBED,
        assume.LONG_HORIZON,
        HAS_FAN_OUT,
    ),
    parts={
        FORM: Part(
            summary="the number of missed hosts falls by a constant factor in each round",
            says="the number of missing hosts fell at {:.2f} times the lecture's rate",
            margin=Interval(0.75, 1.25),
            reason="decrease in ln(missing nodes) per round, divided by b, while the number of "
            "missing nodes falls from sqrt n to 1. Rationale: with b = 2, one target more or less "
            "would make it 1.5 or 0.5",
            experiments=("latency",),
        ),
        CONSTANT: Part(
            margin=Interval(1.75, 2.25),
            reason="fitted value of x in n^(x - cb). Rationale: the lecture says 2, and beyond "
            "this margin 1.5 or 2.5 would be nearer. Rare slow starts make it 2.1 with b = 2 and "
            "32 to 256 nodes",
            experiments=("latency",),
        ),
        SYNCHRONOUS: Part(
            margin=Interval(0.93, 1.07),
            reason="the same exponent x with synchronous rounds, divided by 1 + b/ln(1+b). "
            "Rationale: the divisor is 2.44 for b = 1, and the continuous-time exponent is 0.82 of "
            "that",
            source="Frieze & Grimmett, Discrete Appl. Math. 10, 1985, for the number of rounds",
            experiments=("in_step",),
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="form: in each round ln(missing nodes) falls by a number that differs from b by "
    "more than 25%; constants: the interval of the exponent lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="mean number of missing nodes after (2/b) ln n rounds and, for the form, also "
    "after (3/2b) ln n rounds; logarithms by the delta method, because the two numbers of a run "
    "depend on each other; means over the sizes",
    expect=(
        "free timing: n^(2-cb) in a typical run; rare slow starts dominate the mean",
        "synchronous or restarted timers: n^(1 + b/ln(1+b) - cb), where b/ln(1+b) is 1.44, 1.82, "
        "2.16 and 2.49 for b = 1..4. At N = 256, b = 2 and 11 rounds, that is 120 times the "
        "lecture's number",
    ),
    family="push analysis",
    experiments=("latency", "in_step"),
    protocols={"latency": (PROTOCOL,), "in_step": (PROTOCOL,)},
)


def _predict_part(part: str, conditions: Mapping[str, Any]) -> float:
    fan_out, sizes = int(conditions["fan_out"]), [n for n in conditions["sizes"] if n >= FROM]
    timed = {**conditions, "timing": "sync" if part == SYNCHRONOUS else "free"}

    def predict_at_size(n: int) -> float:
        if part == SYNCHRONOUS and n > LARGEST:
            return 1.0
        times = (
            np.array([_predict_last_round(n, fan_out)], dtype=float)
            if part == SYNCHRONOUS
            else _compute_probe_times(n, fan_out)
        )
        logs = np.log(rules.expected_missing(n, timed, times))
        if part == FORM:
            return float((logs[0] - logs[1]) / (fan_out * (times[1] - times[0])))
        exponent = float(logs[-1] + fan_out * times[-1]) / math.log(n - 1)
        return exponent / _synchronous_exponent(fan_out) if part == SYNCHRONOUS else exponent

    return sum(map(predict_at_size, sizes)) / len(sizes) if sizes else math.nan


def _compute_probe_times(nodes: int, fan_out: int) -> infection_curves.Floats:
    """Returns the two times at which the lecture's formula leaves sqrt n nodes and one node
    missing."""
    return np.array([1.5, 2.0]) / fan_out * math.log(nodes - 1)


def _synchronous_exponent(fan_out: int) -> float:
    return 1 + fan_out / math.log1p(fan_out)


def _predict_last_round(nodes: int, fan_out: int) -> int:
    """Returns the synchronous round after which about one node is missing."""
    return round(_synchronous_exponent(fan_out) / fan_out * math.log(nodes - 1))


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms, outside = CLAIM.split(
        select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    )
    free, synchronous = (
        [arm for arm in arms if arm.meets(timing) and max(arm.sizes) >= FROM]
        for timing in (assume.FREE_TIMING, assume.SYNC_TIMING)
    )
    findings = [finding for arm in free for finding in assess(arm)]
    findings = findings or CLAIM.not_run(FORM, CONSTANT, because="no runs of push with free timing")
    steps = [assess_synchronous(arm) for arm in synchronous]
    because = "no runs of push in synchronous rounds"
    return [*findings, *(steps or CLAIM.not_run(SYNCHRONOUS, because=because)), *outside]


def assess(arm: ComparableRuns) -> list[Finding]:
    """Returns the findings on the rate at which missing nodes fall, and on the exponent of n, for
    an arm in free timing."""
    fan_out, sizes = int(arm.conditions["fan_out"]), [n for n in arm.sizes if n >= FROM]
    problems = arm.list_problems()
    if problems:
        return [CLAIM.finding(part, arm, no_verdict_reasons=problems) for part in (FORM, CONSTANT)]
    falls, exponents = {}, {}
    for n in sizes:
        before, at = _compute_probe_times(n, fan_out).tolist()
        left = infection_curves.count_missing(arm.curves(n), np.array([before, at]))
        falls[n] = estimates.log_contrast(left, [1.0, -1.0]).scaled(1 / (fan_out * (at - before)))
        exponents[n] = _estimate_exponent(left[:, 1], n, fan_out * at)
    return [
        _assess_mean_over_sizes(
            FORM, arm, falls, "decrease in ln(missing nodes) per round, divided by b"
        ),
        _assess_mean_over_sizes(
            CONSTANT, arm, exponents, "exponent of n in the number of missed nodes, at c = 0"
        ),
    ]


def assess_synchronous(arm: ComparableRuns) -> Finding:
    """Returns the finding on the exponent of n in synchronous rounds. It is measured in the round
    after which about one node is missing."""
    if problems := arm.list_problems():
        return CLAIM.finding(SYNCHRONOUS, arm, no_verdict_reasons=problems)
    fan_out = int(arm.conditions["fan_out"])
    constant = _synchronous_exponent(fan_out)
    exponents = {}
    for n in [n for n in arm.sizes if n >= FROM]:
        at = _predict_last_round(n, fan_out)
        left = infection_curves.count_missing(
            arm.curves(n), np.array([at + 0.5])
        )  # a host may be late by a tenth
        exponents[n] = _estimate_exponent(left[:, 0], n, fan_out * at).scaled(1 / constant)
    return _assess_mean_over_sizes(
        SYNCHRONOUS,
        arm,
        exponents,
        "exponent of n in the number of missed nodes, divided by 1 + b/ln(1+b)",
    )


def _estimate_exponent(left: infection_curves.Floats, nodes: int, sent: float) -> Estimate:
    """Returns the exponent x for which the mean of `left`, the missing nodes of each run, is n^x
    e^-sent. `sent` is the fan-out times the rounds so far, and n is `nodes` - 1."""
    log = estimates.log(estimates.mean(left))
    return Estimate(log.value + sent, log.se, log.df).scaled(1 / math.log(nodes - 1))


def _assess_mean_over_sizes(
    part: str, arm: ComparableRuns, each: Mapping[int, Estimate], unit: str
) -> Finding:
    """Returns a part's finding on the unweighted mean of the estimates for `each` size."""
    if missing := [n for n, estimate in each.items() if not math.isfinite(estimate.value)]:
        because = (
            f"N={missing[0]}: every run had already reached all nodes by then; use more repeats"
        )
        return CLAIM.finding(part, arm, no_support_reasons=(because,))
    low, high = CLAIM.parts[part].margin  # theory itself may put a small group outside
    return CLAIM.finding(
        part,
        arm,
        predicted=_predict_part(part, {**arm.conditions, "sizes": arm.sizes}),
        measured=estimates.combine([1 / len(each)] * len(each), list(each.values())),
        each_size={
            f"N={n}": estimate
            for n, estimate in each.items()
            if low < _predict_part(part, {**arm.conditions, "sizes": [n]}) < high
        },
        unit=unit,
        notes=(", ".join(f"N={n}: {estimate.value:.2f}" for n, estimate in each.items()),),
        curves=()
        if part == CONSTANT
        else (_make_missing_curve(arm, max(each), part == SYNCHRONOUS),),
    )


def _make_missing_curve(arm: ComparableRuns, nodes: int, synchronous: bool) -> Curve:
    """Returns the curve of the missing nodes over the rounds, until the formula leaves e^-2 of a
    node."""
    fan_out, n = int(arm.conditions["fan_out"]), nodes - 1
    exponent = _synchronous_exponent(fan_out) if synchronous else 2
    times = np.arange(0, (exponent * math.log(n) + 2) / fan_out, 1 if synchronous else 1 / fan_out)
    left = infection_curves.count_missing(arm.curves(nodes), times + 0.5 * synchronous)

    def predict_missing(time: float) -> float:
        power = exponent - fan_out * time / math.log(n)
        return n**power if power <= 1 else math.nan

    return make_curve(
        f"hosts not yet reached, out of {nodes:,}",
        {t: estimates.mean(each) for t, each in zip(times, left.T, strict=True)},
        f"predicted: n^({exponent:.3g} - cb) after c ln n rounds",
        predict_missing,
        name=f"b = {fan_out}",
        x="synchronous rounds" if synchronous else "rounds",
        log="y",
    )
