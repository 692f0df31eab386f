"""C23: gossip suits large groups with losses: nobody's load grows much, and everything arrives.

This is the lecture's summary. The load is the number of datagrams that the busiest node sends and
receives for a multicast, including everything that a protocol adds to the data. An additional table
compares gossip with the other protocols. They also deliver, but the load of a central sender and of
RMTP's source grows in proportion to the group.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Any

from testbed.analysis import metrics
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.stats.growth_classes import Growth
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection, size_tests
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_series import list_size_problems
from testbed.verdicts.verdict import Curve, Finding, Verdict

LOAD, ARRIVES, CENTRAL = "load", "arrives", "central sender"
GOSSIP, SENDER = "push", "centralized"
OTHERS = (SENDER, "tree", "srm", "rmtp")
LOSS, LEVEL = 0.3, 0.95
LEAST_RUNS, SIZES, SPAN = 3, 3, 8

CLAIM = Claim(
    id="C23",
    subject="scalability",
    title="gossip is attractive at scale",
    rests_on=(LOAD, ARRIVES),
    statement=(
        "With 30% packet loss, gossip achieves a delivery ratio above 99%. The load per multicast "
        "on its busiest node grows more slowly than sqrt N, whereas the load on a central sender "
        "grows in proportion to N."
    ),
    source='lecture, "Summary": when concerned about scale and fault-tolerance, gossip is an '
    "attractive solution",
    relation=Relation(
        ADDED_ASSUMPTION, "attractive means 99% delivery at 30% loss, and load growth below sqrt N"
    ),
    assumptions=(
        "one source sends a stream of multicasts, and nodes gossip each one for c ln n rounds, "
        "with b = c = 2",
        "a node's load is the number of datagrams that it sends and receives until all deliveries "
        "are complete",
    ),
    requires=(
        assume.NO_FAULTS,
        assume.UNIFORM_LOSS,
        assume.setting("loss_ratio", LOSS),
        assume.ONE_PACKET,
        assume.NO_DUPLICATES,
        assume.SPARE_CAPACITY,
        assume.DELAY_WITHIN_ROUND,
        assume.setting("sources", "one"),
        assume.setting("retention", "rounds"),
        assume.at_least("fan_out", 2),
        assume.at_least("c", 2),
        assume.watched(rounds=40),
    ),
    parts={
        LOAD: Part(
            needs_sizes=True,
            summary="gossip scales: the busiest host's load grows only like N^{value:.2f}",
            says="the load of the busiest host grew like N^{}",
            margin=Interval(-math.inf, rules.EXPONENT_REFUTES),
            reason="growth exponent of the busiest node's load. Rationale: a load that grows like "
            "log N has the exponent 0.36 over 8 to 64 nodes",
        ),
        ARRIVES: Part(
            margin=Interval(0.99, math.inf),
            reason="delivery ratio of gossip",
        ),
        CENTRAL: Part(
            needs_sizes=True,
            margin=Interval(0.75, math.inf),
            reason="growth exponent of the load on a central sender that uses acknowledgements. "
            "Rationale: it sends N-1 copies and receives N-1 answers, which gives 1; a load like N "
            "/ log N would give 0.75",
        ),
    },
    refuted_if="the interval of the exponent or of the share lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="exponent: log-log slope of the mean load over the sizes; share: mean over runs",
    expect=(
        "the load of RMTP's source grows like that of the central sender, and the loads of "
        "SRM and of a tree as slowly as with gossip",
    ),
    family="comparison",
    experiments=("at_scale",),
)


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """Returns each part's predicted value: the exponents of ln(N-1) and of N-1 over
    `conditions["sizes"]` for the two loads, and a delivery ratio of 1."""
    sizes = conditions.get("sizes", (8, 16, 32, 64))
    gossip, central = (
        estimates.exponent(sizes, [Estimate(max(load, 1.0), 1e-9) for load in loads]).value
        for loads in ([math.log(n - 1) for n in sizes], [n - 1.0 for n in sizes])
    )
    return {LOAD: gossip, ARRIVES: 1.0, CENTRAL: central}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    frames = [selection.arm_rows(metrics.per_run(t), t, i) for i, t in enumerate(tables)]
    streams = [f[f["kind"] == "stream"] for f in frames]
    arms, outside = {}, []
    for name in (GOSSIP, *OTHERS):
        arms[name], unfit = CLAIM.split(
            selection.group_into_arms(streams, replacements.get(name, name))
        )
        outside += unfit if name in (GOSSIP, SENDER) else []
    if not (arms[GOSSIP] and arms[SENDER]):
        because = "no streams of push and of a central sender"
        return outside or CLAIM.not_run(LOAD, ARRIVES, CENTRAL, because=because)
    rows = tuple(
        _make_comparison_row(arm)
        for alike in arms.values()
        for arm in alike
        if not _list_problems(arm)
    )
    return [
        *(assess_load(LOAD, arm, rows) for arm in arms[GOSSIP]),
        *map(_assess_deliveries, arms[GOSSIP]),
        *(assess_load(CENTRAL, arm) for arm in arms[SENDER]),
        *outside,
    ]


def _list_problems(arm: ComparableRuns) -> tuple[str, ...]:
    return arm.list_problems(LEAST_RUNS) + list_size_problems(arm, SPAN, SIZES)


def _estimate_load_growth(arm: ComparableRuns) -> Growth:
    return Growth({n: rules.estimate_column_mean(arm, "busiest_node", n) for n in arm.sizes})


def assess_load(part: str, arm: ComparableRuns, rows: Sequence[Mapping[str, Any]] = ()) -> Finding:
    if problems := _list_problems(arm):
        return CLAIM.finding(part, arm, no_verdict_reasons=problems)
    each = ", ".join(f"N={n}: {arm.values('busiest_node', n).mean():.1f}" for n in arm.sizes)
    return CLAIM.finding(
        part,
        arm,
        predicted=predict({"sizes": arm.sizes})[part],
        measured=_estimate_load_growth(arm).exponent,
        shown=_estimate_load_growth(arm).describe(f"the load on {arm.protocol}'s busiest host"),
        unit="growth exponent of the datagrams of the busiest node per multicast",
        notes=(each,),
        details=tuple(rows),
        curves=(_make_load_curve(part, arm),),
    )


def _make_load_curve(part: str, arm: ComparableRuns) -> Curve:
    """Returns the curve of the busiest node's load over the sizes. Only the growth is predicted, so
    the prediction begins at the first mean."""

    def evaluate_law(nodes: int) -> float:
        return max(math.log(nodes - 1), 1.0) if part == LOAD else nodes - 1

    means, first = (
        {n: rules.estimate_column_mean(arm, "busiest_node", n) for n in arm.sizes},
        arm.sizes[0],
    )
    return make_curve(
        "datagrams per multicast at the busiest host",
        means,
        f"growth like {'ln N' if part == LOAD else 'N'} from the first point",
        lambda n: means[first].value * evaluate_law(n) / evaluate_law(first),
        name=arm.protocol,
        log="xy",
    )


def _assess_deliveries(arm: ComparableRuns) -> Finding:
    if problems := _list_problems(arm):
        return CLAIM.finding(ARRIVES, arm, no_verdict_reasons=problems)
    return CLAIM.finding(ARRIVES, arm, **size_tests.report_deliveries(arm))


def _make_comparison_row(arm: ComparableRuns) -> dict[str, Any]:
    """Returns one protocol's row for the table that compares loads and deliveries."""
    low, high = _estimate_load_growth(arm).exponent.interval(LEVEL)
    largest = max(arm.sizes)
    return {
        "protocol": arm.protocol,
        "exponent": _estimate_load_growth(arm).exponent.value,
        "low": low,
        "high": high,
        "busiest": float(arm.values("busiest_node", largest).mean()),
        "nodes": largest,
        "arrives": float(arm.valid_runs["delivery_ratio"].mean()),
    }


def table(verdicts: Sequence[Verdict]) -> list[list[str]]:
    """Returns a header, and a row for each protocol that ran, with the load of its busiest node."""
    rows = [row for verdict in verdicts for row in verdict.details]
    return [
        ["protocol", "busiest node", "grows like N to the", "arrives"],
        *(
            [
                row["protocol"],
                f"{row['busiest']:.0f} datagrams at {row['nodes']} nodes",
                f"{row['exponent']:.2f} [{row['low']:.2f}, {row['high']:.2f}]",
                f"{row['arrives']:.1%}",
            ]
            for row in rows
        ),
    ]
