"""limits: claims of the lecture fail under five conditions that it does not analyse.

The lecture analyses continuous time, independent loss and two equal subnets. Each limit departs
from that in one way, so it is not an error in the lecture. The limit of the small subnet comes from
how `topology_aware` draws its targets. The package `testbed.claims.limits` has the conditions and
their margins, and benchmarks/limits_power.py calculates the numbers of runs.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from testbed.analysis.queries import host_clock
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.claims.limits import remedies
from testbed.claims.limits.cases import CONTROL, FAILS, LIMITS, PREDICTION, Limit
from testbed.claims.limits.measurements import MissingRunsError, Runs
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.verdict import CURVE_LEVEL, Finding


def _declare_parts() -> Iterator[tuple[str, Part]]:
    for limit in LIMITS:
        fails = Part(
            margin=Interval(limit.fails_above, math.inf),
            reason=f"{limit.claim}, {limit.condition}: {limit.quantity}",
            plot="limits",
            experiments=limit.experiments,
        )
        prediction = Part(
            margin=Interval(1 / limit.tolerance, limit.tolerance),
            reason=f"that value, divided by the prediction from {limit.model}",
            experiments=limit.experiments,
        )
        control = Part(
            margin=limit.accepted,
            reason=f"the same quantity with {limit.control}",
            experiments=limit.experiments[1:],
        )
        yield limit.name_part(FAILS), fails
        yield limit.name_part(PREDICTION), prediction
        yield limit.name_part(CONTROL), control


_PARTS = dict(_declare_parts())

CLAIM = Claim(
    id="limits",
    title="claims of the lecture fail under five conditions, as predicted",
    rests_on=tuple(_PARTS),
    statement=(
        "A limit is reproduced if the measurement contradicts the lecture's claim and agrees with "
        "an independent prediction, while the claim holds in a control without the condition."
    ),
    source="the conditions that the lecture's analysis assumes",
    assumptions=(
        "the experiments `limit_*` run with their own settings, and only if you name this claim",
    ),
    parts=_PARTS,
    refuted_if="the interval of a measurement or of a control lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="means over independent runs, and their ratios by the delta method",
    expect=("see testbed.claims.limits.predictions",),
    family="limits",
    shown_only=("push_pull", "subnet_first"),
    experiments=(*(name for limit in LIMITS for name in limit.experiments), *remedies.EXPERIMENTS),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = []
    for limit in LIMITS:
        runs, control = limit.select_runs(tables, replacements)
        try:
            findings += _assess(limit, runs, control)
        except MissingRunsError as error:
            parts = map(limit.name_part, (FAILS, PREDICTION, CONTROL))
            findings += CLAIM.not_run(*parts, because=str(error))
    return findings


def _assess(limit: Limit, runs: Runs, control: Runs) -> list[Finding]:
    measured, of_control = limit.measure(runs, control), limit.measure(control, control)
    predicted = limit.predict()
    agreement = Estimate(0.0, 0.0) if measured.value == 0 else estimates.ratio(measured, predicted)
    low, high = measured.interval(CURVE_LEVEL)
    # A second analysis may decide only one of the two parts, so both carry the summary's figures.
    figures = {"measured": measured.value, "low": low, "high": high, "expected": predicted.value}
    return [
        _report(
            limit.name_part(FAILS),
            measured,
            runs,
            control,
            predicted=predicted.value,
            unit=limit.quantity,
            details=(figures,),
            notes=tuple(filter(None, [limit.caveat])),
        ),
        _report(
            limit.name_part(PREDICTION),
            agreement,
            runs,
            control,
            predicted=1.0,
            unit="measurement divided by prediction",
            details=(figures,),
        ),
        _report(
            limit.name_part(CONTROL),
            of_control,
            control,
            control,
            predicted=limit.lecture,
            unit=limit.quantity,
        ),
    ]


def _report(part: str, measured: Estimate, runs: Runs, control: Runs, **fields: Any) -> Finding:
    """Returns a finding on some runs. An unreliable control prevents a verdict too, because it
    may supply their baseline."""
    no_verdict_reasons: list[str] = []
    no_support_reasons: list[str] = []
    for arm in (*runs.arms, *control.arms):
        no_verdict_reasons += arm.list_problems()
        no_support_reasons += load_samples.list_no_support_reasons(arm.valid_runs)
    if not (no_verdict_reasons or math.isfinite(measured.value)):
        no_verdict_reasons.append("some runs ended too early to measure this")
    if no_verdict_reasons:
        fields |= {"no_verdict_reasons": tuple(dict.fromkeys(no_verdict_reasons)), "details": ()}
    else:
        fields |= {
            "measured": measured,
            "no_support_reasons": tuple(dict.fromkeys(no_support_reasons)),
        }
    evidence = runs.arms[0].conditions["evidence"]
    return CLAIM.finding(
        part,
        conditions={"evidence": evidence, "sizes": runs.sizes},
        evidence=evidence,
        runs=sum(arm.runs for arm in runs.arms),
        voided=sum(arm.voided for arm in runs.arms),
        clock=host_clock.name_cell_clocks(cell for arm in runs.arms for cell in arm.cells),
        **fields,
    )
