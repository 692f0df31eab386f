"""C1: push gossip reaches everyone in O(log N) rounds.

At the sizes that can be emulated, log N looks like a power of N with an exponent of 0.24..0.35. So
the rule demands an exponent below 0.4, that log N fits the means, and that it fits better than
sqrt N. A default validation simulates larger groups, in which log N must also beat N^(1/4).

Emulated agents run in `free` timing, for which there is no formula. So the claim has two checks.
One compares the number of messages until the last infection with the coupon collector's count,
which holds for any timing. The other compares the times with those of an independent reference. If
a check fails, the agents or the network do not follow the model, and C1 cannot be supported. It can
still be refuted, because no model is needed to see that a multicast did not reach all nodes or took
too long.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.stats.growth_classes import Growth
from testbed.analysis.theory import coupon_collector, target_laws
from testbed.claims.rules import one_size, predicted_time, target_check
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import cut_short, larger_sizes, log_law, rules, user_protocols
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.relation import AS_STATED, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, Finding

PROTOCOL = "push"
PER_LN = 1 / math.log(2) + 1
"""Rounds for each unit of ln N with b = 1 [Frieze & Grimmett 1985]."""
FORM, LARGE, SENDS, TIME = "form", "large groups", "check: sends", "check: time"
SIZES = {2**power: 120 for power in range(4, 21, 4)}
"""Runs for each size of the model of rounds. With 30 of them, chance left the part open in one of
ten validations."""

CLAIM = Claim(
    id="C1",
    title="push reaches everyone in O(log N) rounds",
    rests_on=(FORM,),
    statement=(
        "If every node that has a multicast sends it to b random peers per round, the number of "
        "rounds needed to reach all N nodes grows like log N."
    ),
    source='lecture, "Analysis (contd.)": within c log(n) rounds [low latency]',
    relation=Relation(AS_STATED),
    assumptions=(
        "nodes gossip forever (retention = forever)",
        "there are no faults or queues, and the checks also need equal loss on all paths and no "
        "delay",
    ),
    requires=assume.SPREADS_TO_ALL,
    parts={
        FORM: Part(
            needs_sizes=True,
            summary="push needs O(log N) rounds",
            by_size=rules.ROUNDS_BY_SIZE,
            says=rules.SAYS_LOG_GROWTH,
            margin=Interval(-math.inf, rules.EXPONENT_SUPPORTS),
            reason="growth exponent of the time to reach all nodes, by the O(log N) rule. "
            "Rationale: log N has an exponent of 0.24 over 8..1024 nodes, and sqrt N has 0.5",
            plot="dissemination_time",
        ),
        LARGE: Part(
            margin=Interval(0.95, 1.05),
            reason="additional rounds per unit of ln N from 16 to 2^20 nodes, divided by 1/ln(1+b) "
            "+ 1/b. Rationale: these sizes distinguish log N from the other candidate growth "
            "rates, such as N^(1/4) and log^2 N",
        ),
        SENDS: Part(
            requires=assume.LOSS_RATIO_ONLY,
            margin=Interval(0.9, 1.1),
            reason="messages sent until the last node is reached, divided by the coupon "
            "collector's prediction. Rationale: late timers do not change this count, so 10% is "
            "for the sampling error. The check fails if nodes stop, lose a tenth of their "
            "datagrams or contact themselves",
            plot="dissemination_time",
            check=True,
        ),
        TIME: Part(
            requires=assume.LOSS_RATIO_ONLY,
            margin=Interval(0.9, 1.1),
            reason="mean time, divided by that of the reference model. Rationale: latency and late "
            "timers may add 3%. Another timing mode (restart, immediate) would change it by 20% or "
            "more",
            plot="dissemination_time",
            check=True,
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="at some size, fewer than 95% of the runs reach every node, or the exponent of T "
    "in N exceeds 0.5, at the family's level",
    evidence=("emulated", "simulated"),
    estimator="log-log slope of the mean number of rounds over the sizes, unweighted; share of "
    "the runs that reach every node; excess of the largest size over log N; Akaike's criterion "
    "between laws fitted to the runs",
    expect=(
        "b = 1: log2 N + ln N periods in synchronous rounds, nearly 2 ln N in free timing; any "
        "b: 1/ln(1+b) + 1/b for each unit of ln N in synchronous rounds",
        "an exponent between 0.24 and 0.35, by sizes and fan-out; log N itself has 0.28 over "
        "8..256 nodes",
        "loss multiplies the time by a constant factor (C5); nodes that stop may leave out some "
        "nodes",
    ),
    family="scaling",
    experiments=("latency",),
    protocols={"latency": (PROTOCOL,)},
    looks=(0.3, 0.6, 1.0),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    arms = larger_sizes.select_series(CLAIM, FORM, tables, protocol)
    if protocol in user_protocols.list_user_protocols(tables):
        findings = CLAIM.each(
            arms, lambda arm: assess_time_growth(user_protocols.fill_push_defaults(arm))
        )
    else:
        findings = CLAIM.each(arms, assess) or CLAIM.not_run(FORM, because=f"no run of {protocol}")
    return findings + one_size.judge_reach(CLAIM, FORM, arms)


def model(engines: ModelSampler) -> list[Finding]:
    """Judges the growth in samples of synchronous rounds with b = 1, for groups that are too large
    for the protocol's own code."""
    times = {
        n: estimates.mean(engines.rounds(runs, nodes=n).rounds_to_all) for n, runs in SIZES.items()
    }
    growth = Growth(times)
    untold = (f"these runs cannot distinguish log N from {law}" for law in growth.not_ruled_out)
    return [
        CLAIM.modelled(
            LARGE,
            make_conditions(sizes=list(SIZES)),
            estimates.slope([math.log(n) for n in SIZES], list(times.values())).scaled(1 / PER_LN),
            predicted=1.0,
            unit="rounds per ln N, divided by 1/ln 2 + 1",
            runs=sum(map(engines.runs, SIZES.values())),
            no_support_reasons=(*log_law.list_no_support_reasons(growth), *untold)[:1],
            notes=tuple(log_law.list_notes(growth)),
            shown=log_law.describe_growth(growth, "in the round-based model, the time"),
        )
    ]


def assess(arm: ComparableRuns) -> list[Finding]:
    """The findings on one arm: the claim, and its two checks."""
    form = assess_time_growth(arm)
    problems = form.no_verdict_reasons or arm.list_problems() or cut_short.list_reasons(arm)
    checks = [_check_sends(arm, problems), _check_time(arm, problems)]
    failed = tuple(
        f"{check.part} did not pass"
        for check in checks
        if check and not check.skipped and check.p_support > ALPHA
    )
    form = replace(form, no_support_reasons=(*form.no_support_reasons, *failed))
    return [form, *(check for check in checks if check)]


def assess_time_growth(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether an arm's time grows like log N."""
    return CLAIM.finding(FORM, arm, **predicted_time.report_time_growth(arm, target_laws.UNIFORM))


def predict_exponent(arm: ComparableRuns) -> float:
    """Returns the predicted exponent of an arm's time in N; nan for one size, or on a network that
    the reference does not model."""
    if len(arm.sizes) < 2 or not arm.meets(*predicted_time.MODELLED):
        return math.nan
    return predicted_time.reference_exponent(arm, target_laws.UNIFORM)


def _check_sends(arm: ComparableRuns, problems: tuple[str, ...]) -> Finding | None:
    """Compares the messages until the last infection with the coupon collector's count.

    That count does not hold if targets are drawn without replacement within a round.
    """
    if not arm.conditions["replacement"]:
        return None
    loss = float(arm.conditions["loss_ratio"])
    return _make_check_finding(
        arm,
        SENDS,
        "messages until the last infection, divided by (N-1) H_(N-1) / q",
        rules.compute_oracle_ratios(
            arm,
            "sends_to_last_infection",
            lambda nodes: Estimate(coupon_collector.mean_sends(nodes, loss), 0.0),
        ),
        problems,
    )


def _check_time(arm: ComparableRuns, problems: tuple[str, ...]) -> Finding | None:
    """Compares the times with the reference, which only models `free` timing."""
    if arm.conditions["timing"] != "free":
        return None
    ratios = rules.compute_oracle_ratios(
        arm,
        "rounds_to_all",
        lambda nodes: predicted_time.reference_time(arm, nodes, target_laws.UNIFORM),
    )
    return _make_check_finding(
        arm, TIME, "mean time, divided by that of the reference model", ratios, problems
    )


def _make_check_finding(
    arm: ComparableRuns,
    part: str,
    unit: str,
    ratios: Mapping[int, Estimate],
    problems: tuple[str, ...],
) -> Finding:
    if set(ratios) != set(arm.sizes):
        problems = problems or ("too few runs reached every node",)
        return CLAIM.finding(part, arm, predicted=1.0, unit=unit, no_verdict_reasons=problems)
    pooled = rules.pooled_ratio(list(ratios.values()))
    return CLAIM.finding(
        part,
        arm,
        predicted=1.0,
        measured=pooled,
        unit=unit,
        no_verdict_reasons=problems,
        notes=(", ".join(f"N={n}: {r.value:.2f}" for n, r in ratios.items()),),
    )
