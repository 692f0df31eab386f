"""clearinghouse: comparing replicas repairs what mail and rumors miss.

Three sentences of the paper are judged: anti-entropy is a backup of mail and rumors; deletions need
death certificates; and near partners spare a long-distance link, here the links between the two
halves of a tree of routers.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.near_partners import far_share
from testbed.claims.rules import proportions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

MAIL, BACKUP = "mail alone", "backup"
RETURNS, DELETED = "no certificate", "certificates"
LINK = "long-distance link"
PROTOCOL = "clearinghouse"

_LOSSY = (assume.NO_FAULTS, assume.UNIFORM_LOSS, assume.ONE_PACKET)
_PARTED = (
    assume.only_faults("partition"),
    assume.faults_end(25),
    assume.NO_LOSS_ON_LINKS,
    assume.NEGLIGIBLE_DELAY,
)

_TWO_HALVES = assume.Assumption(
    "the core router joins two halves of a tree",
    lambda cell: (
        cell.graph.follows_tree
        and len(cell.graph.children(cell.graph.core.name)) == 2
        and not cell.graph.subnets_of(cell.graph.core.name)
    ),
    lambda cell: cell.topology,
)

CLAIM = Claim(
    id="clearinghouse",
    title="anti-entropy repairs what mail and rumors miss",
    rests_on=(MAIL, BACKUP),
    statement=(
        "Mail and rumors miss some replicas, and anti-entropy delivers the update to the rest. "
        "Without a death certificate, a node that missed a deletion brings the item back. "
        "Preferring nearby peers reduces the load on a long-distance link."
    ),
    source='lecture, "Some implementations": Clearinghouse; Demers et al., PODC 1987',
    system="Clearinghouse",
    assumptions=(
        'in the "backup" part, 10% of the datagrams are lost, and nodes compare replicas every '
        "fifth round",
        "in the certificate parts, some nodes are cut off during the deletion and return later",
        "in the link part, nodes compare mostly identical replicas in every round, and prefer "
        "nearby peers with distance_power = 2",
    ),
    requires=(assume.NO_DUPLICATES, assume.NO_QUEUES, assume.DELAY_WITHIN_ROUND),
    parts={
        MAIL: Part(
            requires=_LOSSY,
            margin=Interval(0.8, 1.2),
            reason="fraction of nodes that miss the update, divided by the loss ratio. Rationale: "
            "each node gets one datagram, and misses the update if it is lost",
            plot="missed_updates",
        ),
        BACKUP: Part(
            requires=(
                *_LOSSY,
                replace(assume.loss_up_to(0.1), if_unfinished=True),
                assume.watched(rounds=30),
            ),
            margin=Interval(-math.inf, 0.1),
            reason="fraction of runs with anti-entropy that still miss a node after 30 rounds. "
            "Rationale: it should be 0, and 60 runs can show this bound",
            plot="missed_updates",
        ),
        RETURNS: Part(
            requires=_PARTED,
            margin=Interval(0.9, math.inf),
            reason="fraction of runs without certificates that end with the deleted item present. "
            "Rationale: it should be 1, with the same bound",
            plot="deleted_item",
        ),
        DELETED: Part(
            requires=_PARTED,
            margin=Interval(-math.inf, 0.1),
            reason="fraction of runs with certificates that end with the deleted item on any node. "
            "Rationale: it should be 0, with the same bound",
            plot="deleted_item",
        ),
        LINK: Part(
            requires=(assume.NO_FAULTS, assume.NO_LOSS, assume.ONE_PACKET, _TWO_HALVES),
            margin=Interval(0.8, 1.25),
            reason="factor by which preferring nearby peers reduces the link's load, divided by "
            "the factor by which it reduces the calls across the link. Rationale: answers add some "
            "packets while the update spreads. With uniform choice the load would not fall",
            plot="long_distance_link",
        ),
    },
    refuted_if="the interval of a share or of a ratio lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="mean share of the nodes without the update, over the loss ratio; shares of runs "
    "[Clopper-Pearson]; packets at the core router in a round with uniform partners, over those "
    "with near partners",
    expect=(
        "mail alone misses a share of the nodes that equals the loss ratio",
        "with groups of 8, 16, 32 and 64 nodes, 51% of the partners are across the core with "
        "uniform choice, and 4.8% with a = 2",
    ),
    family="replicated data",
    experiments=("missed_updates", "deleted_item", "long_distance_link"),
)


def predict() -> dict[str, float]:
    return {MAIL: 1.0, BACKUP: 0.0, RETURNS: 1.0, DELETED: 0.0, LINK: 1.0}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    arms = proportions.select_arms(tables, protocol)
    backed, mailed, deleted, kept = (
        list[ComparableRuns](),
        list[ComparableRuns](),
        list[ComparableRuns](),
        list[ComparableRuns](),
    )
    for arm in arms:
        if arm.has_fault("partition"):
            (
                kept
                if keeps_death_certificate(proportions.find_manifest_cell(tables, arm))
                else deleted
            ).append(arm)
        elif arm.options.get("spread") != "none" and not arm.meets(assume.NO_LOSS_ON_LINKS):
            if arm.options.get("anti_entropy") != "none":
                backed.append(arm)
            elif arm.options.get("spread") == "mail":
                mailed.append(arm)
    findings = [
        *_assess_mail(mailed),
        *_assess_wrong_replicas(BACKUP, backed, "residue"),
        *_assess_wrong_replicas(RETURNS, deleted, "outdated"),
        *_assess_wrong_replicas(DELETED, kept, "outdated"),
        *_assess_long_distance_link(tables, protocol),
    ]
    missing = [part for part in CLAIM.parts if part not in {finding.part for finding in findings}]
    return [*findings, *CLAIM.not_run(*missing, because=f"no suitable runs of {protocol}")]


def _assess_mail(arms: Sequence[ComparableRuns]) -> list[Finding]:
    arms, findings = CLAIM.split(arms, MAIL)
    for arm in arms:
        if len(arm.valid_runs) < 2:
            continue
        left_out = estimates.mean(arm.valid_runs["residue"])
        nodes = arm.valid_runs["nodes"].iloc[0]
        others = (nodes - 1) / nodes * float(arm.conditions["loss_ratio"])
        unit = "fraction of nodes missed, divided by the loss ratio"
        share = left_out.scaled(1 / others)
        findings.append(_make_ratio_finding(MAIL, arm, share, unit))
    return findings


def _assess_wrong_replicas(part: str, arms: Sequence[ComparableRuns], metric: str) -> list[Finding]:
    """Returns findings on the share of the runs that end with a wrong replica (`metric` above
    0)."""

    def has_wrong_replica(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs[metric] > 0

    unit = "fraction of runs that end with a wrong replica"
    return proportions.assess_share(
        CLAIM, part, arms, has_wrong_replica, predicted=predict()[part], unit=unit
    )


def _assess_long_distance_link(tables: Sequence[RunTables], protocol: str) -> list[Finding]:
    fit, findings = CLAIM.split(select_anti_entropy_arms(tables, protocol), LINK)
    for arms in selection.group_comparable_arms(fit, but=("distance_power",)):
        powers = {distance_power(arm): arm for arm in arms}
        if not {0.0, 2.0} <= powers.keys():
            continue
        uniform, near = powers[0.0], powers[2.0]
        expected = expected_load(tables, uniform) / expected_load(tables, near)
        ratio = estimates.ratio(load(uniform), load(near)).scaled(1 / expected)
        words = ", ".join(f"a = {a:g}: {load(arm).value:.1f}" for a, arm in powers.items())
        unit = "load reduction, divided by the prediction"
        notes = (f"packets per round: {words}",)
        findings.append(_make_ratio_finding(LINK, near, ratio, unit, *notes))
    return findings


def select_anti_entropy_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Arms in which nodes compare replicas and nothing else spreads updates, with a row for each
    batch."""
    having = selection.tables_with_protocol(tables, protocol)
    frames = [selection.arm_rows(metrics.per_batch(t), t, i) for i, t in having]
    return [
        arm
        for arm in selection.group_into_arms(frames, protocol)
        if arm.options.get("spread") == "none" and not arm.conditions["faults"]
    ]


def distance_power(arm: ComparableRuns) -> float:
    return float(arm.options["distance_power"])


def load(arm: ComparableRuns) -> Estimate:
    """Packets at the core router per round and run."""
    return arm.core_load()


def expected_load(tables: Sequence[RunTables], arm: ComparableRuns) -> float:
    """Calls per round that cross the core router."""
    graph = arm.cells[0].graph
    groups = [[*map(len, graph.groups(host.node))] for host in graph.hosts]
    return sum(far_share(each, distance_power(arm)) for each in groups)


def _make_ratio_finding(
    part: str, arm: ComparableRuns, measured: Estimate, unit: str, *notes: str
) -> Finding:
    problems = arm.list_problems(least=1)
    return CLAIM.finding(
        part,
        arm,
        predicted=1.0,
        measured=measured,
        unit=unit,
        no_verdict_reasons=problems,
        notes=notes,
    )


def keeps_death_certificate(cell: Mapping[str, Any]) -> bool:
    """Whether a deleted item's death certificate still exists when the cell's last fault ends."""
    options, run = cell["options"], cell["run"]
    deleted_s = (run["messages"] - 1) * run["interval_s"]
    back_s = max((fault["at_s"] or 0) + (fault["for_s"] or 0) for fault in cell["faults"])
    if options["certificates"] == "expiring":
        return bool(back_s < deleted_s + options["certificate_s"])
    return bool(options["certificates"] == "dormant")
