"""C19: push-pull reaches everyone in log3 N + O(log log N) rounds.

In each round every node calls one other, and news travels both ways. So at first the number of
infected nodes triples, and once half of them are infected, pulls square the remaining fraction.
Runs show the time. To see how it grows, and how many transmissions it takes until the median
counter has stopped all nodes, more nodes are needed than a machine can run. These are sampled from
models of the same rules.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

import numpy as np

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval, Proportion
from testbed.claims.rules import concurrent_multicasts, target_check
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, size_tests
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import OTHER_SOURCE, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Finding

FORM, CONSTANT, SENDS = "form", "constant", "transmissions"
PROTOCOL = "push_pull"
SIZES = tuple(2**power for power in range(10, 31, 4))
RUNS = 60
_FORMULA = "predicted: log3 N + log2 ln N"
FROM = 16
"""The smallest size. From here on the formula, which leaves out constant terms, is right within
5%."""
MEDIAN_SIZES, MEDIAN_RUNS = tuple(2**power for power in (6, 8, 10, 12, 14, 16)), 40

CLAIM = Claim(
    id="C19",
    title="push-pull takes log3 N + O(log log N) rounds",
    rests_on=(FORM, CONSTANT),
    statement=(
        "If every node calls a random peer in each round and data travels both ways, a multicast "
        "reaches all nodes in log3 N + O(log log N) rounds. With a termination rule, this takes "
        "O(N log log N) transmissions."
    ),
    source='Karp et al., FOCS 2000; lecture, "Push vs. Pull": push-pull',
    relation=Relation(OTHER_SOURCE, "Karp et al.; the lecture only names push-pull"),
    assumptions=(
        "rounds are synchronous, each node makes one call per round, all nodes answer, and no "
        "packets are lost",
    ),
    requires=(*assume.IN_STEP, assume.setting("fan_out", 1)),
    parts={
        FORM: Part(
            says="apart from the log log N term, tripling N added {:.2f} rounds",
            margin=Interval(0.9, 1.1),
            reason="slope of (rounds - log2 ln N) against log3 N. Rationale: push would give 2.7 "
            "and pull 1.6",
        ),
        CONSTANT: Part(
            says="reaching all hosts took {:.2f} times (log3 N + log2 ln N) rounds",
            margin=Interval(0.9, 1.1),
            reason="mean number of rounds, divided by log3 N + log2 ln N. Rationale: the exact "
            "mean is 4% larger at 16 nodes and 2% at 128. Pull alone would take 1.5 times as long",
        ),
        SENDS: Part(
            margin=Interval(-math.inf, 1.4),
            reason="exponent x if transmissions per node grow like (ln ln N)^x. In addition, 95% "
            "of runs must reach every node. Rationale: the claim allows up to 1, and growth like "
            "ln N would give 1.9. Stopping too early would also save transmissions",
        ),
        concurrent_multicasts.PART: Part(
            requires=concurrent_multicasts.REQUIRES,
            margin=Interval(0.9, 1.1),
            reason="the same ratio as `constant`, for each of eight concurrent multicasts",
        ),
        target_check.CHECK: target_check.make_check_part(push_pull=target_check.UNIFORM),
    },
    refuted_if="the interval of the slope or of a ratio lies outside its margin; transmissions: "
    "or fewer than 95% of the runs reach every node",
    evidence=("emulated", "simulated"),
    estimator="least-squares slope of the mean time minus log2 ln N, over log3 N, unweighted; "
    "mean time over the formula, geometric mean over the sizes; slope of the mean logarithm of "
    "the transmissions of a node, over log ln ln N",
    expect=("5.99 and 7.63 rounds at N = 64 and 256",),
    family="pull",
    experiments=("in_step", concurrent_multicasts.EXPERIMENT),
    protocols={"in_step": (PROTOCOL,), concurrent_multicasts.EXPERIMENT: (PROTOCOL,)},
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    findings = []
    for part, arms in (
        (CONSTANT, select_dissemination_arms(tables, protocol)),
        (concurrent_multicasts.PART, concurrent_multicasts.select_arms(tables, protocol)),
    ):
        judged = CLAIM.each(arms, partial(assess, part=part), part)
        because = "no runs of push_pull in synchronous rounds"
        findings += judged or CLAIM.not_run(part, because=because)
    return findings


def assess(arm: ComparableRuns, part: str = CONSTANT) -> Finding:
    """Returns the finding on the mean time, divided by log3 N + log2 ln N."""
    times = {n: rules.mean_time(arm, n) for n in arm.sizes if n >= FROM}
    ratios = {f"N={n}": time.scaled(1 / predict_rounds(n)) for n, time in times.items()}
    unit = "mean time, divided by log3 N + log2 ln N"
    rounds = make_curve(rules.ROUNDS_BY_SIZE, times, _FORMULA, predict_rounds)
    return CLAIM.compared(
        part, [arm], ratios, predicted=1.0, unit=unit, curves=(rounds,) if part == CONSTANT else ()
    )


def model(engines: ModelSampler) -> list[Finding]:
    return [_assess_growth_in_model(engines), _assess_transmissions(engines)]


def predict_rounds(nodes: int) -> float:
    """Returns the predicted rounds until all nodes are infected: log3 N + log2 ln N."""
    return math.log(nodes, 3) + math.log2(math.log(nodes))


def _assess_growth_in_model(engines: ModelSampler) -> Finding:
    times = {
        n: estimates.mean(engines.rounds(RUNS, nodes=n, protocol="push_pull").rounds_to_all)
        for n in SIZES
    }
    beyond = [Estimate(t.value - math.log2(math.log(n)), t.se, t.df) for n, t in times.items()]
    words = ", ".join(f"N=2^{round(math.log2(n))}: {t.value:.2f}" for n, t in times.items())
    return CLAIM.modelled(
        FORM,
        make_conditions("push_pull", sizes=list(SIZES)),
        estimates.slope([math.log(n, 3) for n in SIZES], beyond),
        predicted=1.0,
        unit="rounds minus log2 ln N, per log3 N",
        runs=engines.runs(RUNS) * len(SIZES),
        notes=(words,),
        curves=(make_curve(rules.ROUNDS_BY_SIZE, times, _FORMULA, predict_rounds),),
    )


def _assess_transmissions(engines: ModelSampler) -> Finding:
    """Returns the finding on how a node's transmissions grow with N, until the median counter has
    stopped all nodes. Calls do not count."""
    outcomes = {n: engines.median(MEDIAN_RUNS, nodes=n) for n in MEDIAN_SIZES}
    logs = [estimates.mean(np.log(each.transmissions / n)) for n, each in outcomes.items()]
    growth = estimates.slope([math.log(math.log(math.log(n))) for n in MEDIAN_SIZES], logs)
    runs = sum(len(each.missed) for each in outcomes.values())
    reach = size_tests.Reach(
        {n: Proportion(int((o.missed == 0).sum()), len(o.missed)) for n, o in outcomes.items()}
    )
    words = ", ".join(
        f"N=2^{round(math.log2(n))}: {each.transmissions.mean() / n:.1f}"
        for n, each in outcomes.items()
    )
    finding = CLAIM.modelled(
        SENDS,
        make_conditions("push_pull", termination="median_counter", sizes=list(MEDIAN_SIZES)),
        growth,
        predicted=Interval(-math.inf, 1.0),
        unit="exponent of the transmissions per node, as a power of ln ln N",
        runs=runs,
        notes=(f"transmissions per node: {words}",),
    )
    return replace(
        finding,
        p_support=max(finding.p_support, reach.p_support),
        p_refute=min(1.0, 2 * min(finding.p_refute, reach.p_refute)),
        further_test=reach.further_test,
        refutation=f"only {reach.describe()}" if reach.p_refute < finding.p_refute else "",
    )
