"""membership: whether a group notices the death of a member, and how much traffic that takes.

In SWIM, a member probes one other member in a round, whatever the size of the group. Cassandra's
digests name every member. In the runs that judge both, members die, pause and lose packets.
"""

import math
from collections.abc import Mapping, Sequence

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions
from testbed.experiment.faults import Fault
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

KNOWN, FALSE, CONSTANT, LINEAR = "deaths", "false alarms", "swim load", "cassandra load"
PROBING, DIGESTING = "swim", "cassandra"
LOAD = "core_bytes_per_node"
FROM = 16
"""The smallest group in which false alarms are judged. In a smaller one, too many members lose
packets."""


def _is_mild(fault: Fault) -> bool:
    """Whether a fault is no worse than the faults of the shipped experiment `membership`."""
    hit = fault.nodes if isinstance(fault.nodes, int) else math.inf
    lasts_s = fault.for_s or fault.for_rounds or math.inf
    if fault.kind == "kill":
        return hit == 1 and lasts_s >= 45
    most = {"leave": (1, math.inf), "pause": (1, 3), "loss": (4, 10)}.get(fault.kind, (0, 0))
    return hit <= most[0] and lasts_s <= most[1]


_MILD = assume.Assumption(
    "one member dies for 45 s or more, one may leave or pause for 3 s, "
    "and four may lose packets for 10 s",
    lambda cell: all(map(_is_mild, cell.faults)),
    lambda cell: next(str(fault) for fault in cell.faults if not _is_mild(fault)),
)

_ONE_OF_EACH = assume.Assumption(
    "there is at most one fault of each kind",
    lambda cell: len({fault.kind for fault in cell.faults}) == len(cell.faults),
)


def _outlasts_death(cell: Conditions) -> bool:
    """Whether a run goes on for 45 s after each kill. A round is assumed to last a second."""
    length_s = cell.run.sending_s() + min(cell.run.linger_rounds, cell.run.horizon_rounds)
    kills = (fault for fault in cell.faults if fault.kind == "kill")
    starts_s = (kill.at_round if kill.at_s is None else kill.at_s for kill in kills)
    return all(start_s is not None and start_s + 45 <= length_s for start_s in starts_s)


CLAIM = Claim(
    id="membership",
    title="all members detect a failure; probes cost O(1) per member, digests O(N)",
    rests_on=(KNOWN, CONSTANT, LINEAR),
    statement=(
        "All members detect a failed member, and they rarely declare a live one dead. With SWIM, "
        "the traffic per member does not depend on the group size. With Cassandra it grows, "
        "because every digest lists all members."
    ),
    source='lecture, "Some implementations": Cassandra; Das, Gupta & Motivala, SWIM, DSN 2002; '
    "apache/cassandra, gms/Gossiper.java",
    system="Cassandra",
    assumptions=(
        "each member sends one probe, or starts one digest exchange, per second",
        "one member leaves for 6 s, and then one fails for 45 s. Meanwhile, one pauses for 3 s, "
        "and four lose 80% of their packets for 10 s",
        "one multicast per second travels with the probes or digests, and counts as part of their "
        "traffic",
    ),
    requires=(
        _MILD,
        _ONE_OF_EACH,
        *assume.CLEAN_LINKS,
        assume.NEGLIGIBLE_DELAY,
        assume.ONE_PACKET,
        assume.setting("round_s", 1),
    ),
    parts={
        KNOWN: Part(
            requires=(
                assume.Assumption("a run lasts for 45 s after the failure", _outlasts_death),
            ),
            margin=Interval(0.75, math.inf),
            reason="fraction of failures that all members detect before the failed member returns. "
            "Rationale: it should be 1, and 11 to 15 runs can show this bound",
            plot="membership",
        ),
        FALSE: Part(
            margin=Interval(-math.inf, 0.05),
            reason="fraction of the other members that a member wrongly declares dead. Rationale: "
            "the four that lose 80% may take each other for dead, which is 0.05 among 16 members",
            plot="membership",
        ),
        CONSTANT: Part(
            needs_sizes=True,
            margin=Interval(-0.25, 0.25),
            reason="growth exponent of SWIM's bytes per member. Rationale: O(1) means 0; the "
            "number of copies of each piece of news grows like log N",
            plot="membership",
        ),
        LINEAR: Part(
            needs_sizes=True,
            margin=Interval(0.5, 1.1),
            reason="growth exponent of Cassandra's bytes per member. Rationale: O(N) means 1; "
            "headers, which do not grow, make it 0.7 to 0.9 for 16 to 64 members",
            plot="membership",
        ),
    },
    refuted_if="the interval of the share, or of the power, lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="share of the runs [Clopper-Pearson]; mean over the runs; slope of the bytes through "
    "the core router in a second and for each member, over N in log-log axes",
    expect=(
        "SWIM is sure after 8 to 12 s, later in larger groups: its suspicion lasts O(log N) rounds",
        "Cassandra is sure after 18 s of silence, times the mean gap between fresh heartbeats",
    ),
    family="membership",
    shown_only=("serf",),
    experiments=("membership",),
)


def predict() -> dict[str, float]:
    return {KNOWN: 1.0, FALSE: 0.0, CONSTANT: 0.0, LINEAR: 1.0}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    names = [replacements.get(name, name) for name in (PROBING, DIGESTING)]
    with_deaths = [
        arm for name in names for arm in proportions.select_arms(tables, name) if _has_deaths(arm)
    ]
    findings = proportions.assess_share(
        *(CLAIM, KNOWN, with_deaths, _is_death_known_to_all),
        predicted=1.0,
        unit="fraction of the runs in which all members know of the death",
    )
    findings += [
        _assess_false_alarms(arm)
        for arm in with_deaths
        if (arm.valid_runs["nodes"] >= FROM).sum() > 1
    ]
    for part, name in zip((CONSTANT, LINEAR), names, strict=True):
        findings += [
            _assess_load_growth(part, arm)
            for arm in select_load_arms(tables, name)
            if len(arm.sizes) > 1
        ]
    missing = [part for part in CLAIM.parts if part not in {finding.part for finding in findings}]
    because = "no runs at several sizes in which a member fails; use `testbed run membership`"
    return [*findings, *CLAIM.not_run(*missing, because=because)]


def select_load_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns a protocol's arms in which a member is killed, with a row for each count of the core
    router."""
    frames = [selection.arm_rows(metrics.per_batch(t), t, i) for i, t in enumerate(tables)]
    return [
        arm
        for arm in selection.group_into_arms(
            [f[f[LOAD].notna()] for f in frames if LOAD in f], protocol
        )
        if arm.has_fault("kill")
    ]


def _has_deaths(arm: ComparableRuns) -> bool:
    return bool(arm.valid_runs["seconds_to_conviction"].notna().any())


def _is_death_known_to_all(runs: pd.DataFrame) -> pd.Series[bool]:
    return runs["seconds_to_conviction"] < math.inf


def _assess_false_alarms(arm: ComparableRuns) -> Finding:
    """Returns the finding on how often a member takes a living one for dead, in all runs with at
    least `FROM` members."""
    runs = arm.valid_runs[arm.valid_runs["nodes"] >= FROM]
    pairs = runs["nodes"] * (runs["nodes"] - 1)
    return CLAIM.finding(
        FALSE,
        arm,
        predicted=0.0,
        measured=estimates.mean(runs["false_convictions"] / pairs),
        unit="fraction of the members that are wrongly declared dead",
        no_verdict_reasons=arm.list_problems(),
    )


def _assess_load_growth(part: str, arm: ComparableRuns) -> Finding:
    """Judges how the load of a member grows with the group."""
    problems = arm.list_problems(least=2)
    if problems:
        return CLAIM.finding(part, arm, no_verdict_reasons=problems)
    means = {nodes: estimates.mean(arm.values(LOAD, nodes)) for nodes in arm.sizes}
    return CLAIM.finding(
        part,
        arm,
        predicted=predict()[part],
        measured=estimates.exponent(list(means), list(means.values())),
        unit="growth exponent of the bytes per member",
        notes=(", ".join(f"N={nodes}: {mean.value:.0f} B/s" for nodes, mean in means.items()),),
    )
