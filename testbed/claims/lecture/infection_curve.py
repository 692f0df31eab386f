"""C21: the number of infected nodes follows a logistic curve with rate b.

The lecture solves the equations of the simple epidemic. Its curve has one parameter, the rate b,
and two halves that mirror each other. Runs differ mostly in the time when they take off, which the
equations do not model. So each run is aligned at the time when half of its nodes have the
multicast. How long before that did a tenth of the nodes have it, and how long after that nine
tenths?
"""

import math
from collections.abc import Mapping, Sequence

import numpy as np

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.claims.rules import target_check
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.predicted_load import HAS_FAN_OUT
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Finding

RISE, FALL = "growth", "saturation"
PROTOCOL = "push"
SPANS = {RISE: (0.1, 0.5), FALL: (0.5, 0.9)}
FROM = 64
"""The smallest size. In smaller groups a tenth of the nodes would be only a few."""

CLAIM = Claim(
    id="C21",
    title="the infected fraction follows a logistic curve with rate b",
    rests_on=(RISE, FALL),
    statement=(
        "The fraction of nodes that have a multicast grows at rate b until it reaches one half. "
        "After that, the fraction without the multicast falls at the same rate."
    ),
    source='lecture, "Epidemic Multicast Analysis": y = (n+1) / (1 + n e^(-b t)); Bailey, The '
    "Mathematical Theory of Infectious Diseases, 1975",
    relation=Relation(
        ADDED_ASSUMPTION, "timers are not synchronised, and the random start is left out"
    ),
    assumptions=(
        "timers are not synchronised, no packets are lost, and no node stops",
        "runs are aligned at the moment when half of the nodes are infected, because their early "
        "growth varies randomly",
    ),
    requires=(
        assume.FREE_TIMING,
        assume.KEEP_GOSSIPING,
        *assume.UNDISTURBED,
        assume.LONG_HORIZON,
        HAS_FAN_OUT,
    ),
    parts={
        RISE: Part(
            summary="the number of infected hosts follows the logistic curve",
            says="spreading from 10% to 50% of the hosts took {:.2f} times as long as on the "
            "logistic curve",
            margin=Interval(0.9, 1.1),
            reason="rounds needed to go from 10% to 50% of the nodes, divided by (ln 9)/b. "
            "Rationale: synchronous rounds, whose rate is ln(1+b), would take 1.4 to 1.8 times as "
            "long",
            plot="infection_curve",
        ),
        FALL: Part(
            margin=Interval(0.9, 1.1),
            reason="rounds needed to go from 50% to 90% of the nodes, divided by (ln 9)/b. "
            "Rationale: the curve is symmetric",
            plot="infection_curve",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="the interval of the ratio lies outside 10%",
    evidence=("emulated", "simulated"),
    estimator="mean over the runs of each size, geometric mean over the sizes",
    expect=("0.98 to 1.01 at 64 to 512 nodes, by the independent reference",),
    family="push analysis",
    experiments=("latency",),
    protocols={"latency": (PROTOCOL,)},
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    findings = CLAIM.each([arm for arm in arms if max(arm.sizes) >= FROM], assess)
    because = f"no runs of push with free timing and at least {FROM} nodes"
    return findings or CLAIM.not_run(RISE, FALL, because=because)


def assess(arm: ComparableRuns) -> list[Finding]:
    """Returns the findings on how fast the infection goes from 10% to 50%, and from 50% to 90%."""
    findings = []
    for part, span in SPANS.items():
        ratios = {f"N={n}": _estimate_span_ratio(arm, n, span) for n in arm.sizes if n >= FROM}
        unit = f"rounds from {span[0]:.0%} to {span[1]:.0%} of the nodes, divided by (ln 9)/b"
        findings.append(CLAIM.compared(part, [arm], ratios, predicted=1.0, unit=unit))
    return findings


def _estimate_span_ratio(arm: ComparableRuns, nodes: int, span: tuple[float, float]) -> Estimate:
    """Returns the mean time in which the infected share crosses `span`, divided by the logistic
    curve's ln 9 / b."""
    times = arm.curves(nodes)
    if len(times) < 2:
        return Estimate(math.nan, math.nan)
    first, last = (times[:, math.ceil(share * nodes) - 1] for share in span)
    return estimates.mean(last - first).scaled(int(arm.conditions["fan_out"]) / float(np.log(9)))
