"""state_gossip: one flipped bit misleads all servers and keeps them busy, if nobody checks states.

Amazon published the symptoms of the outage: wrong states everywhere, and servers that did little
but gossip. A flip in the *name* of a state reproduces both. A flip in its value only reproduces the
first.
"""

import math
from collections.abc import Mapping, Sequence

import pandas as pd

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

MISLED, BUSY, CHECKED = "no checksum", "traffic", "checksum"
PROTOCOL = "state_gossip"
NAME_BITS = 32


def _flips_after_convergence(cell: Conditions) -> bool:
    """Whether each bit flips 5 to 15 rounds after the last update. All servers have the right
    states by then, and the run has 5 rounds left for a wrong one."""
    round_s = cell.run.planned_round_s
    times_s = (fault.at_s or (fault.at_round or 0) * round_s for fault in cell.faults)
    return all(5 <= (at_s - cell.run.sending_s()) / round_s <= 15 for at_s in times_s)


CLAIM = Claim(
    id="state_gossip",
    title="one flipped bit misleads all servers, unless states carry a checksum",
    rests_on=(MISLED, CHECKED),
    statement=(
        "If one bit flips in the state that a server gossips, all servers adopt the wrong state, "
        "and gossip can saturate their links. A checksum added by the origin prevents both "
        "problems."
    ),
    source='lecture, "Some implementations": AWS EC2 and S3 Cloud (rumored); Amazon S3 '
    "Availability Event: July 20, 2008",
    system="AWS EC2 and S3 Cloud (rumored)",
    assumptions=(
        "the bit flips in memory, in the state that a server publishes",
        "a server that receives a different state under its own name republishes its own state",
        'in the "traffic" part, the last bit of the name flips, which turns it into a neighbour\'s '
        "name",
    ),
    requires=(
        assume.only_faults("flip"),
        assume.Assumption(
            "the bit flips 5 to 15 rounds after the last update", _flips_after_convergence
        ),
        *assume.CLEAN_LINKS,
        assume.NEGLIGIBLE_DELAY,
        assume.at_least("linger_rounds", 20),
        assume.at_least("horizon_rounds", 20),
    ),
    parts={
        MISLED: Part(
            margin=Interval(0.75, math.inf),
            reason="fraction of runs without checksums in which all servers adopt the wrong state. "
            "Rationale: it should be 1, and 20 runs can show this bound",
            plot="flipped_bit",
        ),
        BUSY: Part(
            margin=Interval(0.25, 1.05),
            reason="new states that a server sends per round, divided by `news_limit`. Rationale: "
            "it is 0 before the flip, and 0.15 would be enough for one contradiction a round",
            plot="flipped_bit",
        ),
        CHECKED: Part(
            margin=Interval(-math.inf, 0.15),
            reason="fraction of runs with checksums in which any server adopts the wrong state. "
            "Rationale: it should be 0, and 40 runs can show this bound",
            plot="flipped_bit",
        ),
    },
    refuted_if="the interval of a share lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="shares of runs [Clopper-Pearson]; mean number of datagrams with data that a "
    "server sends in a round after the flip, over the limit",
    expect=(
        "flip in the value: all servers take the wrong state, and no further traffic follows",
        "flip in the name: two servers contradict each other for ever",
    ),
    family="replicated data",
    experiments=("flipped_bit",),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    flipped = proportions.select_arms_with_fault(
        tables, replacements.get(PROTOCOL, PROTOCOL), "flip"
    )
    arms, outside = CLAIM.split(flipped)
    bare = [arm for arm in arms if arm.options["checksum"] == "off"]
    checked = [arm for arm in arms if arm.options["checksum"] != "off"]

    def are_all_misled(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs["misled"] == 1

    def is_any_misled(runs: pd.DataFrame) -> pd.Series[bool]:
        return runs["misled"] > 0

    findings = [
        *proportions.assess_share(
            *(CLAIM, MISLED, bare, are_all_misled),
            predicted=1.0,
            unit="fraction of runs in which all servers are misled",
        ),
        *_assess_traffic_after_flip([arm for arm in bare if (arm.faults[0].bit or 0) < NAME_BITS]),
        *proportions.assess_share(
            *(CLAIM, CHECKED, checked, is_any_misled),
            predicted=0.0,
            unit="fraction of runs in which any server is misled",
        ),
    ]
    missing = [part for part in CLAIM.parts if part not in {finding.part for finding in findings}]
    return [
        *findings,
        *outside,
        *CLAIM.not_run(*missing, because="no run of state_gossip in which a bit flips"),
    ]


def _assess_traffic_after_flip(arms: Sequence[ComparableRuns]) -> list[Finding]:
    findings = []
    for arm in arms:
        limit = arm.options["news_limit"]
        if limit and len(arm.valid_runs) > 1:
            sent = estimates.mean(arm.valid_runs["data_after_flip"]).scaled(1 / limit)
            unit = "news sent after the flip, divided by the limit"
            problems = arm.list_problems(least=1)
            findings.append(
                CLAIM.finding(
                    BUSY, arm, predicted=1.0, measured=sent, unit=unit, no_verdict_reasons=problems
                )
            )
    return findings
