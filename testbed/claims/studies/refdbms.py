"""refdbms: all replicas apply updates in one order, and a dead replica stops the purging of logs.

In the experiment, a replica fails while others write. It returns after two seconds, or never.
"""

import math
from collections.abc import Mapping, Sequence

import pandas as pd

from agents.api import MessageId
from agents.parts import database_operations
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions, replica_contents
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

ORDER, APPLIED, GROWS, PURGED = "one order", "applied", "dead replica", "returned replica"
PROTOCOL = "refdbms"

_ONE_KILL = assume.Assumption(
    "the only fault is a single kill, scheduled in seconds and before the last update",
    lambda cell: (
        len(cell.faults) == 1
        and cell.faults[0].at_s is not None
        and cell.faults[0].at_s < cell.run.sending_s()
    ),
)

CLAIM = Claim(
    id="refdbms",
    title="replicas apply updates in one order, and a dead replica stops the purging",
    rests_on=(ORDER, GROWS),
    statement=(
        "With timestamped anti-entropy, all replicas apply the same updates in the same order. An "
        "update is purged from the logs only when every replica has it, so the logs grow while a "
        "replica is dead."
    ),
    source='lecture, "Some implementations": refDBMS; Golding, PhD thesis, UC '
    "Santa Cruz, 1992; Golding, Long & Wilkes, USENIX 1994",
    system="refDBMS",
    assumptions=(
        "clocks are synchronised, and two nodes write updates, each to a different item",
        "the dead replica is never removed from the group",
    ),
    requires=(
        _ONE_KILL,
        *assume.CLEAN_LINKS,
        assume.NEGLIGIBLE_DELAY,
        assume.at_least("linger_rounds", 20),
        assume.at_least("horizon_rounds", 20),
    ),
    parts={
        ORDER: Part(
            margin=Interval(0.85, math.inf),
            reason="fraction of runs in which all replicas apply the updates in the same order. "
            "Rationale: it should be 1, and 40 runs can show this bound",
        ),
        APPLIED: Part(
            margin=Interval(0.8, math.inf),
            reason="fraction of runs in which every database ends up with all updates after the "
            "replica returns. Rationale: it should be 1, and 20 runs can show this bound",
        ),
        GROWS: Part(
            margin=Interval(0.95, 1.2),
            reason="final log length, divided by the number of updates since the failure. "
            "Rationale: the logs also keep a few earlier updates that the replica had not "
            "confirmed when it died",
            plot="dead_replica",
        ),
        PURGED: Part(
            margin=Interval(-math.inf, 0.05),
            reason="the same ratio, after the replica has returned and the writes have ended",
            plot="dead_replica",
        ),
    },
    refuted_if="the interval of a share lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="share of runs [Clopper-Pearson]; mean length of the logs at the end, over the "
    "updates since the failure",
    expect=("logs are empty soon after the last update if all replicas are there",),
    family="replicated data",
    experiments=("dead_replica",),
)


def predict() -> dict[str, float]:
    return {ORDER: 1.0, APPLIED: 1.0, GROWS: 1.0, PURGED: 0.0}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    killed = proportions.select_arms_with_fault(
        tables, replacements.get(PROTOCOL, PROTOCOL), "kill"
    )
    arms, outside = CLAIM.split([arm for arm in killed if len(arm.valid_runs) > 1])

    def have_one_order(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs["different_orders"] == 1

    findings = proportions.assess_share(
        *(CLAIM, ORDER, arms, have_one_order),
        predicted=1.0,
        unit="fraction of runs in which all replicas apply one order",
    )
    back = [arm for arm in arms if not arm.valid_runs["faulty"].map(len).any()]
    if back:
        findings += replica_contents.assess_final_contents(
            CLAIM,
            APPLIED,
            tables,
            back,
            lambda writes: [
                replica_contents.compute_checksum(_parse_item(*each) for each in writes.items())
            ],
            lambda id, payload: replica_contents.compute_checksum([_parse_item(id, payload)]),
        )
    for arm in arms:
        part = GROWS if arm.valid_runs["faulty"].map(len).all() else PURGED
        kept = estimates.mean(arm.valid_runs["log_length"]).scaled(
            1 / count_updates_since_failure(tables, arm)
        )
        unit = "updates in a log at the end, divided by those since the failure"
        expected, problems = predict()[part], arm.list_problems()
        findings.append(
            CLAIM.finding(
                part, arm, predicted=expected, measured=kept, unit=unit, no_verdict_reasons=problems
            )
        )
    missing = [part for part in CLAIM.parts if part not in {finding.part for finding in findings}]
    because = f"no run of {PROTOCOL} in which a replica is killed"
    return [*findings, *outside, *CLAIM.not_run(*missing, because=because)]


def _parse_item(id: MessageId, payload: bytes) -> tuple[bytes, bytes]:
    key, value = database_operations.read(id, payload)
    return key, value or b""


def count_updates_since_failure(tables: Sequence[RunTables], arm: ComparableRuns) -> int:
    """Returns the number of updates in a run after its first fault."""
    cell = arm.cells[0]
    run, at_s = cell.run, cell.faults[0].at_s or 0.0
    after = [n for n in range(run.messages) if n * run.interval_s >= at_s]
    return run.senders(cell.nodes) * len(after)
