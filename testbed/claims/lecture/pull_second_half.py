"""C10: the second half of pull takes O(log log N) rounds, and is faster than that of push.

Once half of the nodes are infected, the uninfected fraction is squared in each round (C9, k = 1),
so log2 ln N rounds are left. With hundreds of nodes log log N and log N look alike, and no machine
can run enough protocol objects to distinguish them. So the growth is sampled from the chain that C9
tests on runs, up to 2^30 nodes. Runs show that pull is faster than push. With a fixed loss, each
round leaves at least a fixed share of the nodes, and the second half takes O(log N).
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any

import numpy as np

from testbed.analysis.stats import estimates, growth_fit
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.chain import mean
from testbed.analysis.theory.pull_chain import pull_chain, pull_success_probability
from testbed.analysis.theory.push_chain import push_chain
from testbed.claims.lecture.unsynchronised import LARGEST
from testbed.claims.rules import target_check
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Curve, Finding

FORM, RUNS_FORM, FASTER, LOSSY = "form", "runs", "faster than push", "with loss"
PROTOCOLS = ("pull", "push")

SIZES = tuple(2**power for power in range(10, 31, 4))
RUNS, LOSSY_RUNS = 200, 100
LOSS = 0.5
_ROUNDS = "rounds to reach the second half of the hosts"
FROM = 16
"""The smallest size of runs. With 8 nodes, a single round is half of the time."""

CLAIM = Claim(
    id="C10",
    title="the second half of pull takes O(log log N) rounds",
    rests_on=(FORM, RUNS_FORM),
    statement=(
        "Once half of the nodes have the multicast, pull reaches the rest in O(log log N) rounds, "
        "faster than push."
    ),
    source='lecture, "Pull Gossip: Analysis": second half of pull gossip finishes in time '
    "O(log(log(N)), faster than push",
    relation=Relation(ADDED_ASSUMPTION, "rounds are synchronous, and no packets are lost"),
    assumptions=(
        "rounds are synchronous, all nodes answer, and k = 1",
        'the part "with loss" goes beyond the lecture, and drops 50% of both requests and replies',
    ),
    requires=assume.IN_STEP,
    parts={
        FORM: Part(
            says="the second half took {:.2f} more rounds for each doubling of ln N",
            margin=Interval(0.7, 1.3),
            reason="additional rounds for the second half per unit of log2 ln N. In addition, log "
            "log N must fit better than log N, by more than 10 in Akaike's information criterion. "
            "Rationale: if the rounds grew like log N, this would be at least 10",
        ),
        RUNS_FORM: Part(
            requires=(assume.setting("fan_out", 1),),
            margin=Interval(0.9, 1.1),
            reason="rounds for the second half in protocol runs with at least 16 nodes, divided by "
            "the exact theoretical mean. Rationale: `form` tests how that grows",
        ),
        FASTER: Part(
            summary="for the second half, pull needs {value:.2f} times as many rounds as push",
            says="the second half took {} times as long with pull as with push",
            margin=Interval(-math.inf, 1.0),
            reason="rounds that pull needs for the second half, divided by those that push needs. "
            "Rationale: theory says 0.60 at 16 nodes and 0.49 at 128",
        ),
        LOSSY: Part(
            margin=Interval(0.9, 1.1),
            reason="additional rounds per doubling of N, divided by 1 / log2(1/e'), where e' = 3/4 "
            "is the probability that a pull fails",
            source="Doerr & Kostrygin, ICALP 2017: with losses the second half takes O(log N)",
        ),
        target_check.CHECK: target_check.make_check_part(
            pull=target_check.UNIFORM, push=target_check.UNIFORM
        ),
    },
    refuted_if="the interval of the slope or of the ratio lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="least-squares slope of the mean number of rounds from half to all nodes, over "
    "log2 ln N or log2 N, unweighted; form is supported only if log log N beats log N by more than "
    f"{rules.DELTA_AIC:g} in Akaike's criterion; ratio of means, geometric mean over the sizes",
    expect=(
        "without loss: 2.1 to 3.3 rounds for N = 16..512, 5 at 2^30",
        "with loss: 1/log2(1/e') rounds for each doubling of N, where e' = 1 - (1-loss)^legs. At "
        "50% loss that is 2.4 if requests and answers can be lost, and 1 if only one of them can",
    ),
    family="pull",
    experiments=("in_step",),
    protocols={"in_step": PROTOCOLS},
)


def predict() -> dict[str, float]:
    """Returns 1 for the parts that are ratios to their formulas, and for `FASTER` the exact ratio
    of pull to push at 128 nodes."""
    return {FORM: 1.0, RUNS_FORM: 1.0, FASTER: 0.49, LOSSY: 1.0}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    pulls, pushes = (
        select_dissemination_arms(tables, replacements.get(name, name)) for name in PROTOCOLS
    )
    pulls, outside = CLAIM.split(pulls)
    findings = [
        assess(pull, push) for pull in pulls for push in pushes if _are_comparable(pull, push)
    ]
    findings += CLAIM.each(pulls, assess_form, RUNS_FORM) + outside
    because = "no runs of pull and push in synchronous rounds"
    return findings or CLAIM.not_run(FASTER, RUNS_FORM, because=because)


def _are_comparable(pull: ComparableRuns, push: ComparableRuns) -> bool:
    """Whether two arms differ only in the protocol, and in options that only one of them has."""
    lacking = {name: None for name, value in pull.conditions.items() if value is None}
    return pull.matches(replace(push, conditions={**push.conditions, **lacking}))


def assess_form(pull: ComparableRuns) -> Finding:
    """Returns the finding on the rounds from half of the nodes to all, divided by the exact
    chain's."""
    ratios = {
        f"N={n}": _estimate_second_half(pull, n).scaled(1 / _compute_exact_second_half(n))
        for n in pull.sizes
        if n >= FROM
    }
    unit = "rounds from half to all, divided by the exact mean"
    return CLAIM.compared(RUNS_FORM, [pull], ratios, predicted=1.0, unit=unit)


@lru_cache(maxsize=32)
def _compute_exact_second_half(nodes: int, fan_out: int = 1, *, push: bool = False) -> float:
    chain = (push_chain if push else pull_chain)(nodes, fan_out, replacement=True)
    return mean(chain.rounds_to_all()) - mean(chain.rounds_to_half())


def assess(pull: ComparableRuns, push: ComparableRuns) -> Finding:
    """Returns the finding on pull's rounds from half of the nodes to all, divided by push's, at the
    sizes that both arms have."""
    ratios = {
        f"N={n}": estimates.ratio(_estimate_second_half(pull, n), _estimate_second_half(push, n))
        for n in pull.sizes
        if n in push.sizes
    }
    unit = "rounds from half to all, divided by those of push"
    b, sizes = int(pull.conditions["fan_out"] or 1), sorted({*pull.sizes} & {*push.sizes})
    predicted = math.nan
    if max(sizes, default=0) <= LARGEST:
        predicted = rules.geometric_mean(
            [
                _compute_exact_second_half(n, b, push=False)
                / _compute_exact_second_half(n, b, push=True)
                for n in sizes
            ]
        )
    curves = (
        _make_second_half_curve(pull, sizes, push=False),
        _make_second_half_curve(push, sizes, push=True),
    )
    return CLAIM.compared(
        FASTER, [pull, push], ratios, predicted=predicted, unit=unit, curves=curves
    )


def _make_second_half_curve(arm: ComparableRuns, sizes: Sequence[int], *, push: bool) -> Curve:
    return make_curve(
        _ROUNDS,
        {n: _estimate_second_half(arm, n) for n in sizes},
        "predicted: exact mean",
        lambda n: (
            _compute_exact_second_half(n, int(arm.conditions["fan_out"] or 1), push=push)
            if n <= LARGEST
            else math.nan
        ),
        name=arm.protocol,
    )


def _estimate_second_half(arm: ComparableRuns, nodes: int) -> Estimate:
    """Returns the mean number of rounds from half of the nodes to all, measured in each run; nan
    for fewer than two runs."""
    times = arm.values("rounds_to_all", nodes) - arm.values("rounds_to_half", nodes)
    return estimates.mean(times) if len(times) > 1 else Estimate(math.nan, math.nan)


def model(engines: ModelSampler) -> list[Finding]:
    return [_assess_log_log_growth(engines), _assess_growth_under_loss(engines)]


def _assess_log_log_growth(engines: ModelSampler) -> Finding:
    tails = {n: _sample_second_half(engines, RUNS, n, "pull") for n in SIZES}
    lead = _compute_log_log_aic_lead(tails)
    stated = make_conditions("pull", sizes=list(SIZES))
    ranking = (
        "log log N fits better than log N" if lead >= 0 else "log N fits better than log log N"
    )
    doubt = "these runs do not show that log log N fits better than log N"
    return CLAIM.modelled(
        FORM,
        stated,
        _fit_slope(tails, _log_log),
        predicted=predict()[FORM],
        unit="rounds of the second half per log2 ln N",
        runs=engines.runs(RUNS) * len(SIZES),
        no_support_reasons=() if lead > rules.DELTA_AIC else (doubt,),
        notes=(f"{ranking} (AIC difference: {abs(lead):.0f})", _describe_means(tails)),
        curves=(make_curve(_ROUNDS, tails, "predicted slope: log2 ln N", _log_log, name="pull"),),
    )


def _log_log(nodes: int) -> float:
    return math.log2(math.log(nodes))


def _assess_growth_under_loss(engines: ModelSampler) -> Finding:
    tails = {n: _sample_second_half(engines, LOSSY_RUNS, n, "pull", LOSS) for n in SIZES}
    floor = -1 / math.log2(1 - pull_success_probability(LOSS, 2))
    return CLAIM.modelled(
        LOSSY,
        make_conditions("pull", loss_ratio=LOSS, legs=2, sizes=list(SIZES)),
        _fit_slope(tails, math.log2).scaled(1 / floor),
        predicted=1.0,
        unit=f"rounds per doubling of N, divided by {floor:.2f}",
        runs=engines.runs(LOSSY_RUNS) * len(SIZES),
        notes=(_describe_means(tails),),
    )


def _sample_second_half(
    engines: ModelSampler, runs: int, nodes: int, protocol: str, loss_ratio: float = 0.0
) -> Estimate:
    """Returns the mean rounds from half of the nodes to all, in samples of the model."""
    drawn = engines.rounds(runs, nodes=nodes, protocol=protocol, loss_ratio=loss_ratio)
    return estimates.mean(drawn.rounds_to_all - drawn.rounds_to_half)


def _fit_slope(tails: Mapping[int, Estimate], of: Any) -> Estimate:
    return estimates.slope([of(n) for n in tails], list(tails.values()))


def _compute_log_log_aic_lead(tails: Mapping[int, Estimate]) -> float:
    laws = growth_fit.fit_laws(list(tails), list(tails.values()))
    return float(np.clip(laws["log N"].aic - laws["log log N"].aic, -9999, 9999))


def _describe_means(tails: Mapping[int, Estimate]) -> str:
    return ", ".join(f"N=2^{round(math.log2(n))}: {t.value:.2f}" for n, t in tails.items())
