"""bayou: replicas that accept conflicting writes on their own still end with one result.

In the experiment, all servers book the same room while the network is partitioned.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from itertools import permutations

import pandas as pd

from agents.api import MessageId
from agents.parts.digests import NAME
from agents.parts.replicas import MODULUS
from agents.parts.write_log import BOOK
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions, replica_contents
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.verdict import Finding

PARTED, AGREED, COMMITTED, BOOKED = "while parted", "in the end", "committed", "every hour"
PROTOCOL = "bayou"
REASON = "Rationale: it should be 1, and 40 runs can demonstrate this bound"

CLAIM = Claim(
    id="bayou",
    title="conflicting writes on both sides of a partition become one result",
    rests_on=(PARTED, AGREED, COMMITTED),
    statement=(
        "Servers accept writes during a network partition, so their databases diverge. After the "
        "partition heals, all servers agree on the order of the writes, and therefore on the "
        "result of each write. No write is ignored."
    ),
    source='lecture, "Some implementations": Bayou; Terry et al., SOSP 1995; Petersen et al., SOSP '
    "1997",
    system="Bayou",
    assumptions=(
        "all servers try to book a meeting room at once, with the same alternative hours",
        "the primary stays up, and there are no writes after the partition",
    ),
    requires=(
        assume.only_faults("partition"),
        assume.faults_end(30),
        assume.at_least("linger_rounds", 30),  # writes are committed after all servers have them
        *assume.CLEAN_LINKS,
        assume.NEGLIGIBLE_DELAY,
    ),
    parts={
        PARTED: Part(
            margin=Interval(0.85, math.inf),
            reason=f"fraction of runs whose databases differ when the partition ends. {REASON}",
            plot="meeting_room",
        ),
        AGREED: Part(
            margin=Interval(0.85, math.inf),
            reason=f"fraction of runs that end with identical databases. {REASON}",
            plot="meeting_room",
        ),
        COMMITTED: Part(
            margin=Interval(0.85, math.inf),
            reason=f"fraction of runs that end with no tentative writes. {REASON}",
            plot="meeting_room",
        ),
        BOOKED: Part(
            margin=Interval(0.85, math.inf),
            reason=f"fraction of runs in which each hour is booked by a different server. {REASON}",
            plot="meeting_room",
        ),
    },
    refuted_if="the interval of a share lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="share of the runs that have different databases at the end of the partition, a "
    "single database at the end of the run, no tentative write left then, and each hour booked by "
    "another server [Clopper-Pearson]",
    expect=("two databases while the network has two sides, one afterwards",),
    family="replicated data",
    experiments=("meeting_room",),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    arms, outside = CLAIM.split(proportions.select_arms_with_fault(tables, protocol, "partition"))

    def differ_while_parted(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs["states_while_parted"] > 1

    def agree_in_the_end(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs["different_states"] == 1

    def are_committed(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs["tentative_writes"] == 0

    asked = {PARTED: differ_while_parted, AGREED: agree_in_the_end, COMMITTED: are_committed}
    findings = [
        finding
        for part, happened in asked.items()
        for finding in proportions.assess_share(
            *(CLAIM, part, arms, happened), predicted=1.0, unit="fraction of runs"
        )
    ]
    if arms:
        findings += replica_contents.assess_final_contents(
            CLAIM, BOOKED, tables, arms, list_valid_checksums, _compute_booking_checksum
        )
    because = f"no run of {protocol} with a partition"
    return findings + outside or CLAIM.not_run(*CLAIM.parts, because=because)


def list_valid_checksums(writes: replica_contents.Writes) -> Iterable[int]:
    """Returns the checksums of all calendars in which each hour is booked by another server. All
    servers name the same hours."""
    hours = _parse_hours(next(iter(writes.values())))
    each = [
        [replica_contents.compute_checksum([(hour, NAME.pack(*id))]) for id in writes]
        for hour in hours
    ]
    return {
        sum(each[hour][who] for hour, who in enumerate(chosen)) % MODULUS
        for chosen in permutations(range(len(writes)), min(len(hours), len(writes)))
    }


def _compute_booking_checksum(id: MessageId, payload: bytes) -> int:
    """Returns the checksum of a calendar with a single booking."""
    return replica_contents.compute_checksum([(_parse_hours(payload)[0], NAME.pack(*id))])


def _parse_hours(payload: bytes) -> list[bytes]:
    return [hour.strip() for hour in payload.removeprefix(BOOK).split(b"|")]
