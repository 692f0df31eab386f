"""C18: the analysis holds without synchronised rounds.

If timers run independently, a node that learns a multicast waits for half a period on average, not
a whole one, and passes it on within the same round of its sender. So infection grows at the rate b
and not ln(1+b), and the time is O(log N) with a smaller factor. Runs in free timing are compared
with the exact chain of synchronous rounds.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.analysis.theory.coupon_collector import mean_sends
from testbed.claims.rules import target_check
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.predicted_load import HAS_FAN_OUT
from testbed.verdicts.relation import CORRECTED, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Curve, Finding

FORM, PERIODS, MESSAGES = "form", "periods", "messages"
PROTOCOL = "push"
LARGEST = 256
"""The largest size for the exact chain. With 1,024 nodes it takes several seconds."""

CLAIM = Claim(
    id="C18",
    title="the analysis holds without synchronised rounds",
    rests_on=(FORM, PERIODS),
    statement=(
        "Push still reaches all nodes in O(log N) rounds if their timers are not synchronised. It "
        "needs no more rounds than synchronous push, and the same number of messages."
    ),
    source='lecture, "Analysis (contd.)": continuous time process',
    relation=Relation(
        CORRECTED, "the growth rate carries over, but the constants depend on timing"
    ),
    assumptions=(
        "each node's timer has a random phase, which does not depend on when the node is infected",
        "the synchronous baseline has the same fan-out, no packets are lost, and no node stops",
    ),
    requires=(
        assume.FREE_TIMING,
        assume.KEEP_GOSSIPING,
        assume.WITH_REPLACEMENT,
        *assume.UNDISTURBED,
        assume.LONG_HORIZON,
        HAS_FAN_OUT,
    ),
    parts={
        FORM: Part(
            needs_sizes=True,
            margin=Interval(-math.inf, rules.EXPONENT_SUPPORTS),
            reason="growth exponent of the time to reach all nodes, by the O(log N) rule. "
            "Rationale: log N has the exponent 0.24 over 8..1024 nodes",
        ),
        PERIODS: Part(
            summary="unsynchronised push takes {value:.2f} times as long as synchronous push",
            says="without synchronised rounds, reaching all hosts took {} times as long",
            margin=Interval(-math.inf, 1.0),
            reason="mean time, divided by the exact mean for synchronous rounds. Rationale: for "
            "large groups this is 2/b over 1/ln(1+b) + 1/b, which is 0.82 for b = 1 and 0.71 for b "
            "= 2",
        ),
        MESSAGES: Part(
            margin=Interval(0.9, 1.1),
            reason="messages sent until the last node is reached, divided by the coupon "
            "collector's prediction (N-1) H_(N-1). Rationale: this count does not depend on the "
            "timing",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="form: as for C1; other parts: the interval of the ratio lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="as for C1; mean time in free timing over the exact mean in synchronous rounds; "
    "messages until the last infection over the coupon collector's count; geometric means over "
    "the sizes",
    expect=(
        "mean periods to reach all of 256 nodes with b = 1: sync 14.67, restart 14.78, free "
        "11.84, poisson 12.31, immediate 8.06",
        "growth in a period: 1+b in synchronous or restarted rounds, e^b in free timing",
    ),
    family="push analysis",
    experiments=("latency",),
    protocols={"latency": (PROTOCOL,)},
)


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """Returns each part's value at the `sizes` of these conditions, from the reference and the
    exact chain."""
    sizes = conditions["sizes"]
    free = [rules.expected_time(n, {**conditions, "timing": "free"}) for n in sizes]
    ratios = [
        time.value / rules.expected_time(n, {**conditions, "timing": "sync"}).value
        for n, time in zip(sizes, free, strict=True)
        if n <= LARGEST
    ]
    return {
        FORM: estimates.exponent(sizes, free).value,
        PERIODS: rules.geometric_mean(ratios),
        MESSAGES: 1.0,
    }


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = CLAIM.each(
        select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL)), assess
    )
    because = "no runs of push with free timing and retention = forever"
    return findings or CLAIM.not_run(FORM, PERIODS, MESSAGES, because=because)


def assess(arm: ComparableRuns) -> list[Finding]:
    """Returns the findings on an arm's growth, on its time compared with synchronous rounds, and on
    its messages."""
    predicted = predict({**arm.conditions, "sizes": arm.sizes})
    synchronous = {**arm.conditions, "timing": "sync"}
    times = {
        f"N={n}": estimates.ratio(rules.mean_time(arm, n), rules.expected_time(n, synchronous))
        for n in arm.sizes
        if n <= LARGEST
    }
    sends = {
        f"N={n}": rules.estimate_column_mean(arm, "sends_to_last_infection", n).scaled(
            1 / mean_sends(n)
        )
        for n in arm.sizes
    }
    shown = {
        PERIODS: ("mean time, divided by that in synchronous rounds", times),
        MESSAGES: ("messages until the last infection, divided by (N-1) H_(N-1)", sends),
    }
    return [
        CLAIM.finding(FORM, arm, **rules.assess_log_growth(arm).report(predicted[FORM])),
        *(
            CLAIM.compared(
                part,
                [arm],
                ratios,
                predicted=predicted[part],
                unit=unit,
                curves=_make_time_curves(arm) if part == PERIODS else (),
            )
            for part, (unit, ratios) in shown.items()
        ),
    ]


def _make_time_curves(arm: ComparableRuns) -> tuple[Curve, ...]:
    def make_predictor(timing: str) -> Callable[[int], float]:
        return lambda n: rules.expected_time(n, {**arm.conditions, "timing": timing}).value

    y, times = rules.ROUNDS_BY_SIZE, {n: rules.mean_time(arm, n) for n in arm.sizes if n <= LARGEST}
    return (
        make_curve(y, times, "predicted", make_predictor("free"), name="unsynchronised"),
        make_curve(
            y, dict.fromkeys(times), "predicted for synchronous rounds", make_predictor("sync")
        ),
    )
