"""C3: a node sends no more than c b ln n messages until everybody has the multicast.

Each host counts its own messages. While no node stops, the source sends b messages a round, and no
node sends more. So the bound for c ln n rounds holds for every right implementation, and only a
wrong one can break it. Whether so few messages are enough is another question: then the messages
that the busiest host sends until everybody has the multicast grow like ln n. Nodes that stop after
c ln n of their own rounds send the same number in total, whenever they begin. The number of
received messages has no such bound: in each round some node gets about ln n / ln ln n messages.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from agents.parts.retention import round_limit
from testbed.analysis.queries.load import cost_period
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.claims.lecture import push_latency
from testbed.claims.rules import target_check
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import cut_short, rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.predicted_load import HAS_FAN_OUT
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Finding

ENOUGH, WITHIN, ALTOGETHER = "enough", "within c ln n rounds", "altogether"
PROTOCOL = "push"
COLUMNS = {WITHIN: "most_early_sends", ALTOGETHER: "most_sends"}
_COUNTED = (assume.ONE_PACKET, HAS_FAN_OUT)

CLAIM = Claim(
    id="C3",
    title="a node sends at most c b ln n messages",
    rests_on=(ALTOGETHER, WITHIN),
    statement=(
        "If nodes gossip a multicast for c ln n rounds, it reaches every node and no node sends it "
        "more than c b ln n times. The constant c does not depend on n."
    ),
    source='lecture, "Analysis (contd.)": no more than cb log(n) gossip messages [lightweight]',
    relation=Relation(ADDED_ASSUMPTION, "c ln n is rounded up to whole rounds"),
    assumptions=(
        'c ln n is rounded up to whole rounds, and the part "within c ln n rounds" uses c = 1, '
        "which reaches nearly all nodes with b = 2",
        "sent messages are counted from the start of the multicast, and received messages are not "
        "counted",
    ),
    requires=(assume.NO_FAULTS,),
    parts={
        ENOUGH: Part(
            needs_sizes=True,
            requires=(assume.FREE_TIMING, *assume.SPREADS_TO_ALL),
            margin=Interval(-math.inf, rules.EXPONENT_SUPPORTS),
            reason="growth exponent of the number of messages that the busiest host sends until "
            "all nodes are reached, by the O(log N) rule",
        ),
        WITHIN: Part(
            requires=(assume.FREE_TIMING, assume.KEEP_GOSSIPING, *_COUNTED),
            summary="in the first ln N rounds, no host sent more than b messages per round",
            says="in the first ln N rounds, the busiest host sent {note} allowed by the bound",
            margin=Interval(-math.inf, 1.0 + 1e-9),
            reason="largest number of messages that any host sends in any run during those rounds, "
            "divided by b ceil(c ln n). Rationale: the bound always holds, so one message too many "
            "at any host in any run refutes it",
        ),
        ALTOGETHER: Part(
            requires=_COUNTED,
            margin=Interval(-math.inf, 1.0 + 1e-9),
            reason="the same ratio over a whole run, if nodes stop after c ln n of their own "
            "rounds",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="some host sends more than b messages in a round on average; enough: as for C1",
    evidence=("emulated", "simulated"),
    estimator="most messages that any host sends in any run, over b ceil(c ln n), at the size "
    "where this is largest",
    expect=(
        "the source reaches the bound, and so does every node that stops after this number of "
        "its own rounds",
        "until all nodes have the multicast, a node sends (N-1) H_(N-1) / N messages on average, "
        "which is 6.1 at N = 256 (C1)",
    ),
    family="push analysis",
    experiments=("latency", "atomicity"),
    protocols={"latency": (PROTOCOL,)},
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = []
    for arm in select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL)):
        if arm.conditions["retention"] == "rounds":
            findings.append(assess(ALTOGETHER, arm, float(arm.options["c"])))
        else:
            findings += [
                *CLAIM.each([arm], assess_busiest_host_growth, ENOUGH),
                assess(WITHIN, arm, 1.0),
            ]
    missing = [part for part in COLUMNS if part not in {each.part for each in findings}]
    return findings + CLAIM.not_run(*missing, because="no suitable runs of push")


def assess_busiest_host_growth(arm: ComparableRuns) -> Finding:
    """Returns the finding on how the busiest host's messages until the last infection grow with
    N."""
    rows = arm.rows
    sent = rows["most_sends"].where(np.isfinite(rows["rounds_to_all"]), math.inf)
    finished = replace(arm, rows=rows.assign(most_sends=sent))
    grown = rules.assess_log_growth(finished, "most_sends", subject="the busiest host's load")
    predicted = push_latency.predict_exponent(arm)
    unit = "growth exponent of the maximum messages per host"
    return CLAIM.finding(ENOUGH, arm, **grown.report(predicted, unit))


def assess(part: str, arm: ComparableRuns, c: float) -> Finding:
    """Returns the finding on the most messages of any host in any run, over b ceil(c ln n)."""
    if outside := CLAIM.outside(part, arm):
        return outside
    sent = {n: float(arm.values(COLUMNS[part], n).max(initial=0.0)) for n in arm.sizes}
    allowed = {n: int(arm.conditions["fan_out"]) * round_limit(c, n) for n in arm.sizes}
    worst = max(sent, key=lambda n: sent[n] / allowed[n])
    busiest = make_curve(
        f"maximum messages per host {'in the first ln N rounds' if part == WITHIN else 'in total'}",
        {n: Estimate(most, 0.0) for n, most in sent.items() if most},
        f"bound: b ceil(c ln n) with c = {c:g}",
        allowed.__getitem__,
    )
    return CLAIM.finding(
        part,
        arm,
        predicted=1.0,
        measured=Estimate(sent[worst] / allowed[worst], 0.0),
        unit=f"maximum messages per host, divided by b ceil(c ln n) (the worst size, N={worst})",
        no_verdict_reasons=arm.list_problems(),
        **_doubt_short_counts(part, arm, c),
        notes=(f"{sent[worst]:g} of the {allowed[worst]} messages (at N = {worst})",),
        curves=(busiest,),
    )


def _doubt_short_counts(part: str, arm: ComparableRuns, c: float) -> dict[str, Any]:
    """Returns a finding's doubt and remedy if the time limit ended the counting. Such counts can
    exceed the bound, but cannot show that it is kept."""
    runs = arm.valid_runs
    if "censored" not in runs:
        return {}
    is_short = cost_period.is_cut_short(runs)
    if part == WITHIN:
        is_short &= runs["run_rounds"] < runs["nodes"].map(lambda n: round_limit(c, n))
    if not is_short.any():
        return {}
    doubt = (
        f"horizon_rounds ended {is_short.sum()} of {len(runs)} runs before the count was complete"
    )
    return {"no_support_reasons": (doubt,), "remedy": cut_short.REMEDY}
