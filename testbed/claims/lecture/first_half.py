"""C8: the first half takes O(log N) rounds in all forms of gossip.

No form can be faster than a tree grows. With b messages a round, one infected node becomes at most
1 + b, so push needs log_(1+b) (N/2) rounds in each run. With pull, many nodes may ask the same one
in a round. So there a single run can be faster, but each doubling of the group still adds to the
mean.
"""

import math
from collections.abc import Mapping, Sequence
from functools import lru_cache, partial
from typing import Any

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.chain import mean
from testbed.analysis.theory.pull_chain import pull_chain
from testbed.analysis.theory.push_chain import push_chain
from testbed.analysis.theory.push_pull_chain import push_pull_chain
from testbed.claims.rules import concurrent_multicasts, target_check
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, size_series
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Finding

FORM, BOUND, FASTEST, EXACT = "form", "bound", "no faster", "constant"
CHAINS = {"push": push_chain, "pull": pull_chain, "push_pull": push_pull_chain}
HALF = "rounds_to_half"
LATE = 0.1
"""As a share of a round. If the first delivery is recorded late, the measured time is shorter by
this much."""

CLAIM = Claim(
    id="C8",
    title="all forms of gossip reach half the nodes in O(log N) rounds",
    rests_on=(FORM,),
    statement=(
        "With push, pull and push-pull, the number of rounds until half of the nodes have the "
        "multicast grows like log N. Push cannot take fewer than log_(1+b) (N/2) rounds."
    ),
    source='lecture, "Pull Gossip: Analysis": in all forms O(log(N)) rounds before about N/2 '
    "processes get the gossip",
    relation=Relation(ADDED_ASSUMPTION, "rounds are synchronous, and the fan-out is 1"),
    assumptions=(
        "rounds are synchronous, so a node never forwards a multicast in the round in which it "
        "arrived (with immediate timing, the lower bound applies to hops instead of rounds)",
        "nodes answer any number of pull requests",
    ),
    requires=(*assume.IN_STEP, assume.setting("fan_out", 1)),
    parts={
        FORM: Part(
            says="on log-log axes, the time to reach half of the hosts has a slope of {:.2f}",
            needs_sizes=True,
            summary="reaching the first half of the hosts takes O(log N) rounds",
            margin=Interval(-math.inf, rules.EXPONENT_SUPPORTS),
            reason="growth exponent of the rounds needed to reach half of the nodes, by the O(log "
            "N) rule, for each protocol. Rationale: the exact exponents over 16..256 nodes are "
            "0.26",
        ),
        EXACT: Part(
            says="reaching half of the hosts took {:.2f} times the predicted number of rounds",
            margin=Interval(0.9, 1.1),
            reason="mean number of rounds, divided by the exact theoretical mean. Rationale: one "
            "round more or less would change it by at least 12%",
        ),
        BOUND: Part(
            margin=Interval(-math.inf, 0.5),
            reason="number of push runs that beat the lower bound. Rationale: in synchronous "
            "rounds there can be none",
        ),
        FASTEST: Part(
            needs_sizes=True,
            margin=Interval(0.5, math.inf),
            reason="additional rounds per doubling of N, for each protocol. Rationale: it is 1 for "
            "push and pull and 0.63 for push-pull. If the time grew like log log N, it would be "
            "0.2 over 64 to 256 nodes",
        ),
        concurrent_multicasts.PART: Part(
            requires=concurrent_multicasts.REQUIRES,
            margin=Interval(0.9, 1.1),
            reason="the same ratio as `constant`, for each of eight concurrent multicasts. "
            "Rationale: push-pull that does not answer calls which bring a multicast would need "
            "1.4 times as long",
        ),
        target_check.CHECK: target_check.make_check_part(
            push=target_check.UNIFORM, pull=target_check.UNIFORM, push_pull=target_check.UNIFORM
        ),
    },
    refuted_if="form: as for C1, for any of the three protocols; constant: the interval of the "
    "ratio to the exact mean lies outside 10%; bound: any run of push is faster",
    evidence=("emulated", "simulated"),
    estimator="as for C1, with the rounds until half of the nodes are infected; mean over the "
    "exact mean, geometric mean over the sizes; number of runs below the bound",
    expect=(
        "synchronous rounds, b = k = 1, N = 64 and 256: 6.07 and 8.04 rounds for push, 6.29 and "
        "8.37 for pull, 4.02 and 5.31 for push-pull",
        "push and pull have the same mean number of infected nodes in every round, but their "
        "times differ",
    ),
    family="push analysis",
    experiments=("in_step", concurrent_multicasts.EXPERIMENT),
)


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """Returns each part's predicted value at `conditions["sizes"]`, from the exact Markov chain."""
    exact = [
        _compute_exact_rounds_to_half(conditions.get("protocol", "push"), n)
        for n in conditions["sizes"]
    ]
    exponent = estimates.exponent(conditions["sizes"], [Estimate(t, 1e-9) for t in exact])
    added = estimates.slope(
        [math.log2(n) for n in conditions["sizes"]], [Estimate(t, 0) for t in exact]
    )
    return {
        FORM: exponent.value,
        EXACT: 1.0,
        BOUND: 0.0,
        FASTEST: added.value,
        concurrent_multicasts.PART: 1.0,
    }


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings, several = [], []
    for form in CHAINS:
        protocol = replacements.get(form, form)
        findings += CLAIM.each(select_dissemination_arms(tables, protocol), partial(assess, form))
        arms = concurrent_multicasts.select_arms(tables, protocol)
        several += CLAIM.each(
            arms, partial(_compare_with_exact_chain, concurrent_multicasts.PART, form)
        )
    findings += several if replacements else [*several, *_report_missing_forms(tables)]
    missing = [part for part in CLAIM.parts if part not in {each.part for each in findings}]
    missing = [part for part in missing if part not in (BOUND, target_check.CHECK) or not findings]
    because = "no runs with synchronous rounds and one contact per round"
    return findings + CLAIM.not_run(*missing, because=because)


def _report_missing_forms(tables: Sequence[RunTables]) -> list[Finding]:
    """Returns a skipped finding if only some of push, pull and push-pull ran, because the claim's
    title says "in every form"."""
    arms = {form: select_dissemination_arms(tables, form) for form in CHAINS}
    absent = [form for form in CHAINS if not arms[form]]
    ran = next((arm for form in CHAINS for arm in arms[form]), None)
    if not (absent and ran):
        return []
    assumed, here = "the runs include push, pull and push_pull", f"no runs of {' or '.join(absent)}"
    return [size_series.report_unmet_assumption(CLAIM, FORM, ran, assumed, here)]


def assess(form: str, arm: ComparableRuns) -> list[Finding]:
    """The findings on one form of gossip: push, pull or push_pull."""
    predicted = predict({"protocol": form, "sizes": arm.sizes})
    grown = rules.assess_log_growth(
        arm, HALF, subject=f"{arm.protocol}'s time to reach half of the hosts"
    )
    times = {n: arm.values(HALF, n) for n in arm.sizes}
    findings = [
        CLAIM.finding(
            FORM,
            arm,
            **grown.report(predicted[FORM], "growth exponent of the rounds to reach half"),
        ),
        _compare_with_exact_chain(EXACT, form, arm),
        _assess_rounds_per_doubling(arm, predicted[FASTEST]),
    ]
    if form == "push":
        fast = sum(int((t < math.log2(n / 2) - LATE).sum()) for n, t in times.items())
        findings.append(
            CLAIM.finding(
                BOUND,
                arm,
                predicted=0.0,
                measured=Estimate(float(fast), 0.0),
                unit="runs that beat log2 (N/2)",
                no_verdict_reasons=arm.list_problems(),
            )
        )
    return findings


def _compare_with_exact_chain(part: str, form: str, arm: ComparableRuns) -> Finding:
    """Returns the finding on the mean rounds to half of the nodes, divided by the exact chain's."""
    means = {n: rules.estimate_column_mean(arm, HALF, n) for n in arm.sizes}
    ratios = {
        f"N={n}": each.scaled(1 / _compute_exact_rounds_to_half(form, n))
        for n, each in means.items()
    }
    unit = "mean rounds to reach half, divided by the exact mean"
    y = "rounds to reach half of the hosts"
    rounds = make_curve(
        y,
        means,
        "predicted: exact mean",
        partial(_compute_exact_rounds_to_half, form),
        name=arm.protocol,
    )
    return CLAIM.compared(
        part, [arm], ratios, predicted=1.0, unit=unit, curves=(rounds,) if part == EXACT else ()
    )


def _assess_rounds_per_doubling(arm: ComparableRuns, predicted: float) -> Finding:
    """Returns the finding on how many rounds each doubling of the group adds to the mean time."""
    means = [rules.estimate_column_mean(arm, HALF, n) for n in arm.sizes]
    unfinished = ("a run ended before it reached half of the nodes",)
    return CLAIM.finding(
        FASTEST,
        arm,
        predicted=predicted,
        measured=estimates.slope([math.log2(n) for n in arm.sizes], means),
        unit="rounds to reach half per doubling of N",
        no_verdict_reasons=arm.list_problems()
        or (unfinished if any(math.isinf(each.value) for each in means) else ()),
    )


@lru_cache(maxsize=64)
def _compute_exact_rounds_to_half(form: str, nodes: int) -> float:
    return mean(CHAINS[form](nodes, replacement=True).rounds_to_half())
