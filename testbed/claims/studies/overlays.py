"""overlays: a few neighbours for each node are enough, even if most nodes die at once.

HyParView floods its overlay, and Plumtree finds a tree in it. In the runs that judge both, 10% to
90% of the nodes die before the first multicast.

Without loss, a repaired overlay needs no gossip. So Plumtree's grafts and GossipSub's gossip are
judged in other runs, at 10% loss. There GossipSub's mesh is a ring: its usual mesh of six has so
many spare paths that gossip adds little, even at 50% loss.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

import pandas as pd

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

Measure = Callable[[pd.DataFrame], "pd.Series[float]"]

REPAIR, TREE, ARRIVES = "repair", "one copy", "tree: repair"
GRAFTS, GOSSIP = "loss: grafts", "loss: gossip"
FLOOD, PLUMTREE, GOSSIPSUB = "hyparview", "plumtree", "gossipsub"

UNDER_LOSS = {GRAFTS: (PLUMTREE, 0.1), GOSSIP: (GOSSIPSUB, 0.1)}
"""The protocol and the loss ratio of each part under loss."""

_DEATHS = (
    assume.only_faults("kill"),
    assume.NO_LOSS,
    assume.Assumption(
        "multicasts continue for more than 30 rounds",
        lambda cell: cell.run.sending_s() > 30 * cell.run.planned_round_s,
    ),
)
_LOSSY = (assume.NO_FAULTS, assume.UNIFORM_LOSS, assume.WHOLE_MESSAGES)

CLAIM = Claim(
    id="overlays",
    title="a sparse overlay repairs itself, and gossip finds a tree in it",
    rests_on=(REPAIR, TREE),
    statement=(
        "If up to 90% of the nodes fail at once, HyParView soon delivers multicasts to all "
        "survivors again. On the same overlay, Plumtree delivers a single copy to each node. "
        "Gossip compensates for 10% packet loss, both in Plumtree and in a GossipSub mesh of "
        "degree 2."
    ),
    source="Leitao, Pereira & Rodrigues, DSN 2007 (HyParView) and SRDS 2007 (Plumtree)",
    assumptions=(
        "nodes fail before the first multicast, without their neighbours knowing",
        "one multicast is sent per round, and the overlay has 30 rounds to recover",
        "failures are detected by three rounds of silence instead of by TCP",
    ),
    requires=(assume.NO_DUPLICATES, *assume.INSTANT, assume.watched(rounds=10)),
    parts={
        REPAIR: Part(
            requires=_DEATHS,
            margin=Interval(rules.COMPLETE, math.inf),
            reason="HyParView's delivery ratio for the last quarter of the multicasts. Rationale: "
            "C1 also requires 95%",
            plot="most_nodes_die",
        ),
        TREE: Part(
            requires=_DEATHS,
            margin=Interval(0.95, 1.25),
            reason="copies received per delivery with Plumtree. Rationale: flooding over five "
            "neighbours gives three or more. The first multicast of a run is flooded, which adds "
            "0.1",
            plot="most_nodes_die",
        ),
        ARRIVES: Part(
            requires=_DEATHS,
            margin=Interval(rules.COMPLETE, math.inf),
            reason="Plumtree's delivery ratio for the last quarter of the multicasts",
        ),
        GRAFTS: Part(
            requires=(*_LOSSY, assume.setting("loss_ratio", UNDER_LOSS[GRAFTS][1])),
            margin=Interval(rules.COMPLETE, math.inf),
            reason="Plumtree's delivery ratio at 10% loss. Rationale: a tree without grafts gives "
            "at most 90%",
        ),
        GOSSIP: Part(
            requires=(*_LOSSY, assume.setting("loss_ratio", UNDER_LOSS[GOSSIP][1])),
            margin=Interval(rules.COMPLETE, math.inf),
            reason="GossipSub's delivery ratio at 10% loss. Rationale: without gossip a multicast "
            "makes 9 hops each way round the ring on average, and so reaches at most 58% of 31 "
            "receivers",
        ),
    },
    refuted_if="the interval of the mean over the runs lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="mean over the runs, with all numbers of dead nodes together: share of the (node, "
    "multicast) pairs delivered; copies of payloads that arrive, over those delivered",
    expect=("the more nodes die, the longer the repair takes: most spare nodes are dead, too",),
    family="overlays",
    experiments=("most_nodes_die", "lossy_overlays"),
    shown_only=("lpbcast", "push"),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = []
    for part, protocol, measure, unit in (
        (
            REPAIR,
            FLOOD,
            _get_final_delivery_ratio,
            "fraction of the survivors that get the last multicasts",
        ),
        (TREE, PLUMTREE, count_copies_per_delivery, "copies of a multicast that a node gets"),
        (
            ARRIVES,
            PLUMTREE,
            _get_final_delivery_ratio,
            "fraction of the survivors that get the last multicasts",
        ),
    ):
        arms = [
            arm
            for arm in proportions.select_arms(tables, replacements.get(protocol, protocol))
            if get_killed_share(arm) is not None
        ]
        arms, outside = CLAIM.split(arms, part)
        findings += outside
        for group in selection.group_comparable_arms(arms, but=("kill nodes",)):
            arm = _merge_arms(group)
            if len(arm.valid_runs) > 1:
                findings.append(
                    CLAIM.finding(
                        part,
                        arm,
                        predicted=1.0,
                        measured=estimates.mean(measure(arm.valid_runs)),
                        unit=unit,
                        no_verdict_reasons=arm.list_problems(),
                        notes=(_describe_means(group, measure),),
                    )
                )
    missing = [part for part in (REPAIR, TREE, ARRIVES) if all(f.part != part for f in findings)]
    because = "no runs in which a fraction of the nodes dies before the first multicast"
    findings += CLAIM.not_run(*missing, because=because)
    for part, (protocol, loss) in UNDER_LOSS.items():
        findings += _assess_deliveries_under_loss(
            part, proportions.select_arms(tables, replacements.get(protocol, protocol)), loss
        )
    return findings


def _assess_deliveries_under_loss(
    part: str, arms: Sequence[ComparableRuns], loss: float
) -> list[Finding]:
    """Returns a finding on the delivery ratio of each arm of streams on lossy links. `loss` is the
    ratio that the part assumes."""
    findings = []
    for arm in arms:
        if arm.meets(assume.NO_LOSS_ON_LINKS) or arm.rows["kind"].iloc[0] != "stream":
            continue
        finding = partial(
            CLAIM.finding, part, arm, predicted=1.0, no_verdict_reasons=arm.list_problems()
        )
        if len(arm.valid_runs) < 2:
            findings.append(finding())
            continue
        unit = f"fraction of the nodes that get a multicast at {loss:.0%} loss"
        findings.append(
            finding(measured=estimates.mean(arm.valid_runs["delivery_ratio"]), unit=unit)
        )
    return findings or CLAIM.not_run(part, because=f"no streams with {loss:.0%} loss and no faults")


def get_killed_share(arm: ComparableRuns) -> float | None:
    """Returns the share of the nodes that die before the first multicast of a stream, or None if no
    such fault was planned."""
    if len(arm.faults) != 1 or arm.rows["kind"].iloc[0] != "stream":
        return None
    fault = arm.faults[0]
    early = fault.kind == "kill" and 0 in (fault.at_round, fault.at_s) and fault.for_s is None
    return fault.nodes if early and isinstance(fault.nodes, float) else None


def count_copies_per_delivery(runs: pd.DataFrame) -> pd.Series[float]:
    """For each run, the copies of a multicast's payload that reach a node, among the nodes that get
    it."""
    delivered = runs["delivery_ratio"] * (runs["survivors"] - 1)
    return 1 + runs["duplicates_per_message"] / delivered


def _get_final_delivery_ratio(runs: pd.DataFrame) -> pd.Series[float]:
    return runs["final_delivery_ratio"]


def _merge_arms(arms: Sequence[ComparableRuns]) -> ComparableRuns:
    """Joins the runs with all shares of dead nodes in one arm."""
    killed = [get_killed_share(arm) for arm in arms]
    conditions = {**arms[0].conditions, "faults": f"kill {', '.join(map(str, killed))} at_round 0"}
    rows = pd.concat([arm.rows for arm in arms], ignore_index=True)
    return replace(arms[0], rows=rows, conditions=conditions)


def _describe_means(arms: Sequence[ComparableRuns], measure: Measure) -> str:
    """Returns a note with the measure's mean for each share of dead nodes."""
    means = {
        get_killed_share(arm): measure(arm.valid_runs).mean() for arm in arms if len(arm.valid_runs)
    }
    return ", ".join(f"{share:.0%} dead: {mean:.3f}" for share, mean in means.items())
