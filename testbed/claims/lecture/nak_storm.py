"""C16: SRM's random delays and backoff keep requests from coming in a storm.

A storm is measured by its peak, the largest number of requests within one network delay. Without
randomness all G-1 receivers ask at once. A window of C2 d spreads the requests, and each backoff
doubles the window. So the peak falls to 1 + (G-1)/(C2 2^i), which is still proportional to G.
Suppression lowers the total but not the peak, because nodes that ask within the first delay cannot
know of each other. In runs of the protocol, these mechanisms are switched off one at a time.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from testbed.analysis.queries.protocols import srm_losses
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory import srm_star
from testbed.claims.rules import srm_arms
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

STORM, SPREAD, BACKOFF, SUPPRESSION = "storm", "random delays", "backoff", "suppression"
RUN_STORM, RUN_SPREAD, RUN_SUPPRESSION, RUN_BACKOFF = (
    f"{part}: runs" for part in (STORM, SPREAD, SUPPRESSION, BACKOFF)
)
RUN_DELAY = "delay: runs"
GROUP, C2 = 256, 2.0
BACKOFFS = (0, 1, 2, 3, 4)
RUNS = 400

CLAIM = Claim(
    id="C16",
    subject="NAK storms",
    title="random delays and exponential backoff avoid NAK storms",
    rests_on=(RUN_SPREAD, RUN_BACKOFF),
    statement=(
        "If all receivers lose a packet and their timers are not random, they all request it at "
        "once. Random timers in a window of C2 network delays divide the peak number of requests "
        "by C2, and each backoff halves the peak again. In a group of G nodes, the first request "
        "is sent after C1 + C2/G delays."
    ),
    source='lecture, "Tree-based Multicast Protocols": random delays and exponential backoff to '
    "avoid NAK storms; Floyd et al., IEEE/ACM ToN 5(6), 1997",
    relation=Relation(ADDED_ASSUMPTION, "delays are equal, and all receivers lose the same packet"),
    assumptions=(
        "the network is a star with equal delays, and all receivers detect the loss at the same "
        "time",
        "the peak is the largest number of requests within one network delay, counted before a "
        "repair arrives",
    ),
    requires=(*srm_arms.BY_ALL, assume.setting("c2", C2)),
    parts={
        STORM: Part(
            margin=Interval(0.999, 1.001),
            reason="peak in the model with C2 = 0, divided by G-1",
        ),
        SPREAD: Part(
            says="with random delays, the peak number of requests was {:.2f} times the prediction",
            margin=Interval(0.95, 1.05),
            reason="peak in the model, divided by 1 + (G-1)/C2",
        ),
        BACKOFF: Part(
            summary="each backoff halves the peak of SRM's NAKs for one lost multicast",
            margin=Interval(0.9, 1.1),
            reason="exponent with which the model's peak, excluding the first request, falls as "
            "the window grows. Rationale: it should halve with each backoff, which gives 1; a "
            "linear backoff would give 0.6",
        ),
        SUPPRESSION: Part(
            margin=Interval(0.95, 1.05),
            reason="factor by which suppression reduces the model's requests, divided by the "
            "predicted factor",
        ),
        RUN_STORM: Part(
            margin=Interval(0.95, 1.05),
            reason="peak in protocol runs without random timers, divided by G-1. Rationale: with "
            "random delays and C2 = 2 it would be half of them",
            plot="nak_implosion",
            experiments=("nak_storm",),
        ),
        RUN_SPREAD: Part(
            says="with random delays, the peak number of requests was {:.2f} times the prediction",
            summary="with random delays, about half of SRM's receivers send a NAK at once",
            margin=Interval(0.9, 1.1),
            reason="peak in protocol runs, divided by 1 + (G-1)/C2. Rationale: single losses "
            "scatter by 20% to 30%, and a validation has 420. Without random delays this would be "
            "1.4 at 6 nodes and 1.8 at 24",
            plot="nak_implosion",
            experiments=("nak_implosion",),
        ),
        RUN_SUPPRESSION: Part(
            margin=Interval(0.9, 1.1),
            reason="factor by which suppression reduces the requests in protocol runs, divided by "
            "the predicted factor. Rationale: if suppression had no effect, it would be off by a "
            "factor of 1.4 to 1.8",
            plot="nak_implosion",
        ),
        RUN_DELAY: Part(
            margin=Interval(0.7, 1.3),
            reason="time that the first request waits beyond C1 delays, divided by C2/G delays. "
            "Rationale: without random delays this would be 0, and with timers from half of the "
            "window 0.5. Single losses scatter by as much as the mean. A timer that is 1 ms late "
            "adds 0.05 at 6 nodes and 0.2 at 24",
            experiments=("nak_implosion",),
        ),
        RUN_BACKOFF: Part(
            summary="exponential backoff cuts SRM's repeated NAKs to {value:.0%}",
            requires=(assume.setting("c1", 2),),
            margin=Interval(-math.inf, 0.25),
            reason="requests with backoff, divided by requests without it, from the second backoff "
            "onwards. Rationale: by then the windows are 4 and 8 times as wide, so there are fewer "
            "requests",
            plot="nak_backoff",
            experiments=("nak_backoff",),
        ),
    },
    refuted_if="the interval of the peak, of its fall, or of the total lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="runs: means over the losses, geometric mean over the sizes; delay: (delay - C1) "
    "G/C2, mean over the losses of all sizes; engine: largest number of requests within any "
    "interval of one delay, mean over the losses, over the formula; its fall: log-log slope of "
    "that number minus 1 over the window",
    expect=(
        "with a fixed C2 the peak is O(G); to make it smaller, C2 must grow with G, or there "
        "must be more backoffs",
        "without suppression there are G-1 requests in total, and the peak is about the same",
    ),
    family="tree-based multicast",
    experiments=("nak_implosion", "nak_unsuppressed", "nak_storm", "nak_backoff"),
)


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """Returns 1 for the parts that are ratios to their formulas, and for `RUN_BACKOFF` the share of
    the requests that backoff leaves."""
    return {
        **dict.fromkeys(CLAIM.parts, 1.0),
        RUN_BACKOFF: predict_backoff_ratio(max(conditions["sizes"])),
    }


def predict_backoff_ratio(group: int, until: float = 60.0) -> float:
    """Returns the number of requests with backoff over that without, from the second backoff until
    the repair, which comes after `until` one-way delays.

    With backoff, window number i begins at C1 2^i, ends at (C1 + C2) 2^i, and has 1 + (G-1)/(C2
    2^i) requests. Without backoff a new window begins every C1 + C2 delays.
    predict_backoff_ratio(16) = 0.047
    """
    length, at = 4.0, srm_losses.LATE
    fewer, i = 0.0, 2
    while at < until:
        fewer += srm_star.expected_requests(group, C2 * 2.0**i) * min(
            1.0, (until - at) / (length * 2**i)
        )
        at += length * 2**i
        i += 1
    return fewer / (srm_star.expected_requests(group, C2) * (until - srm_losses.LATE) / length)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = srm_arms.select_shared_loss_arms(
        tables, replacements.get(srm_losses.PROTOCOL, srm_losses.PROTOCOL)
    )
    arms, outside = CLAIM.split(arms)
    soon = [arm for arm in arms if not srm_arms.has_late_repairs(arm)]
    late = [arm for arm in arms if srm_arms.has_late_repairs(arm)]
    findings = [
        assess_storm(arm) for arm in soon if srm_arms.has_standard_mechanisms(arm, but="randomness")
    ]
    findings += [assess_spread(arm) for arm in soon if srm_arms.has_standard_mechanisms(arm)]
    findings += [assess_delay(arm) for arm in soon if srm_arms.has_standard_mechanisms(arm)]
    findings += [
        assess_pair(RUN_SUPPRESSION, arm, other)
        for arm in soon
        if srm_arms.has_standard_mechanisms(arm)
        for other in soon
        if srm_arms.has_standard_mechanisms(other, but="suppression")
        and differ_only_in_switch(arm, other, "suppression")
    ]
    findings += [
        assess_pair(RUN_BACKOFF, arm, other)
        for arm in late
        if srm_arms.has_standard_mechanisms(arm)
        for other in late
        if srm_arms.has_standard_mechanisms(other, but="backoff")
        and differ_only_in_switch(arm, other, "backoff")
    ]
    judged = {finding.part for finding in findings}
    wanted = (RUN_STORM, RUN_SPREAD, RUN_DELAY, RUN_SUPPRESSION, RUN_BACKOFF)
    missing = [part for part in wanted if part not in judged]
    return [
        *findings,
        *outside,
        *CLAIM.not_run(*missing, because="no run of srm in which all receivers lost a packet"),
    ]


def differ_only_in_switch(arm: ComparableRuns, other: ComparableRuns, but: str) -> bool:
    """Whether two arms differ only in the option named by `but`, and perhaps in their sizes."""
    options, theirs = ({**each.options, but: None} for each in (arm, other))
    return options == theirs and replace(arm, options=options).matches(
        replace(other, options=theirs)
    )


def assess_storm(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether all receivers ask within one delay if timers are not
    random."""
    ratios = {
        n: estimates.mean(arm.values("peak", n) / (n - 1)) for n in _list_judgeable_sizes(arm)
    }
    return _make_ratio_finding(
        RUN_STORM, arm, ratios, "peak requests within one delay, divided by G-1"
    )


def assess_spread(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether random timers lower the peak of the requests to 1 +
    (G-1)/C2."""
    ratios = {
        n: estimates.mean(arm.values("peak", n)).scaled(1 / srm_star.expected_requests(n, C2))
        for n in _list_judgeable_sizes(arm)
    }
    return _make_ratio_finding(
        RUN_SPREAD, arm, ratios, "peak requests within one delay, divided by 1 + (G-1)/C2"
    )


def assess_delay(arm: ComparableRuns) -> Finding:
    """Returns the finding on the time from the notice of a loss to the first request, minus C1, in
    one-way delays. C1 is subtracted because it is most of the delay: if C2/G were wrong by half,
    the whole delay would only change by 4%."""
    c1, c2 = (float(arm.options[name]) for name in ("c1", "c2"))
    beyond = {n: (arm.values("delay", n) - c1) * n / c2 for n in _list_judgeable_sizes(arm)}
    pooled = estimates.mean(np.concatenate(list(beyond.values()))) if beyond else None
    ratios = {n: estimates.mean(values) for n, values in beyond.items()}
    return _make_ratio_finding(
        RUN_DELAY, arm, ratios, "delay beyond C1, divided by C2/G", pooled=pooled
    )


def assess_pair(part: str, arm: ComparableRuns, other: ComparableRuns) -> Finding:
    """Returns the finding on the effect of suppression or backoff, which is on in `arm` and off in
    `other`."""
    ratios = {}
    for n in set(_list_judgeable_sizes(arm)) & set(_list_judgeable_sizes(other)):
        if part == RUN_SUPPRESSION:
            above, below = other.values("requests", n), arm.values("requests", n)
            formula = srm_star.expected_requests(n, C2) / (n - 1)
        else:
            above, below = arm.values("late", n), other.values("late", n)
            formula = 1.0
        ratios[n] = estimates.ratio(estimates.mean(above), estimates.mean(below)).scaled(formula)
    unit = "requests with backoff, divided by those without, from the second backoff onwards"
    if part == RUN_SUPPRESSION:
        unit = "requests without suppression, divided by those with it, divided by the formula"
    return _make_ratio_finding(part, arm, ratios, unit, problems=other.list_problems())


def _list_judgeable_sizes(arm: ComparableRuns) -> list[int]:
    """Returns the sizes of an arm, or none if the arm must not be judged."""
    return [] if arm.list_problems() else arm.sizes


def _make_ratio_finding(
    part: str,
    arm: ComparableRuns,
    ratios: Mapping[int, Estimate],
    unit: str,
    problems: tuple[str, ...] = (),
    pooled: Estimate | None = None,
) -> Finding:
    """Returns the finding on ratios by size. `pooled` is the value to judge for all sizes together;
    None means their geometric mean."""
    problems = (*arm.list_problems(), *problems)
    if problems or not ratios:
        return CLAIM.finding(part, arm, no_verdict_reasons=problems or ("no sizes in common",))
    pooled = _pool_ratios(list(ratios.values())) if pooled is None else pooled
    return CLAIM.finding(
        part,
        arm,
        predicted=predict({"sizes": arm.sizes})[part],
        measured=pooled,
        each_size={f"G={n}": ratio for n, ratio in ratios.items()},
        unit=unit,
        notes=(", ".join(f"G={n}: {ratio.value:.2f}" for n, ratio in sorted(ratios.items())),),
    )


def _pool_ratios(ratios: list[Estimate]) -> Estimate:
    return ratios[0] if len(ratios) == 1 else rules.pooled_ratio(ratios)


def model(engines: ModelSampler) -> list[Finding]:
    receivers = GROUP - 1
    peaks = {
        i: estimates.mean(engines.star(RUNS, group=GROUP, c2=C2, backoff=i).peak) for i in BACKOFFS
    }
    together = engines.star(RUNS, group=GROUP, c2=0.0, suppression=False).peak
    formula = [srm_star.expected_requests(GROUP, C2 * 2.0**i) for i in BACKOFFS]
    ratios = [p.scaled(1 / f) for p, f in zip(peaks.values(), formula, strict=True)]
    above = [Estimate(p.value - 1, p.se, p.df) for p in peaks.values()]
    fall = estimates.slope([i * math.log(2) for i in BACKOFFS], [estimates.log(p) for p in above])
    alone = estimates.mean(engines.star(RUNS, group=GROUP, c2=C2, suppression=False).sent)
    suppressed = estimates.mean(engines.star(RUNS, group=GROUP, c2=C2).sent)
    cut = estimates.ratio(alone, suppressed).scaled(
        srm_star.expected_requests(GROUP, C2) / receivers
    )
    stated = {"protocol": "srm", "topology": "star", "c2": C2, "sizes": [GROUP]}
    words = ", ".join(f"i={i}: {p.value:.1f}" for i, p in peaks.items())
    by_backoff = make_curve(
        f"peak requests from {receivers:,} receivers",
        peaks,
        "predicted: 1 + (N-1)/(C2 2^i)",
        dict(zip(BACKOFFS, formula, strict=True)).__getitem__,
        x="backoffs i",
        log="y",
    )
    measured = {
        STORM: (
            estimates.mean(together).scaled(1 / receivers),
            "peak, divided by G-1, without randomness",
        ),
        SPREAD: (rules.pooled_ratio(ratios), "peak, divided by 1 + (G-1)/(C2 2^i)"),
        BACKOFF: (
            fall.scaled(-1.0),
            "exponent with which the peak falls with the size of the window",
        ),
        SUPPRESSION: (
            cut,
            "requests without suppression, divided by those with it, divided by the formula",
        ),
    }
    return [
        CLAIM.modelled(
            part,
            stated,
            value,
            predicted=1.0,
            unit=unit,
            runs=engines.runs(RUNS),
            notes=(f"peak requests from {receivers} receivers: {words}",)
            if part == BACKOFF
            else (),
            curves=(by_backoff,) if part == BACKOFF else (),
        )
        for part, (value, unit) in measured.items()
    ]
