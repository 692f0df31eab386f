"""radio: gossip in place of flooding, among nodes that hear only their neighbours.

Judged are what Haas, Halpern & Li say of their networks in the paper's summary, and the trade that
PBBF makes for nodes that sleep.
"""

import math
from collections.abc import Mapping, Sequence

import pandas as pd

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

ALMOST, HUMPS, SAVED, AWAKE = "almost all", "two humps", "broadcasts", "awake"
PATIENT = "next frame"
GOSSIP, SLEEPING = "flood_gossip", "pbbf"
FEW, MOST, NEARLY = 0.25, 0.75, 0.95
"""Shares of the nodes: between FEW and MOST are no humps, from NEARLY on almost all have it."""
HIGH, MIDDLE = 0.8, 0.7
"""The probability that must suffice, and one at which both humps may occur."""

CLAIM = Claim(
    id="radio",
    title="wireless gossip reaches almost all nodes with fewer broadcasts than flooding",
    rests_on=(ALMOST, SAVED),
    statement=(
        "If nodes rebroadcast a multicast with a probability between 0.6 and 0.8, it reaches "
        "almost every node in almost every run, with up to 35% fewer broadcasts than flooding. "
        "When it fails, it reaches hardly any nodes. If nodes sleep, coverage improves as they "
        "stay awake longer, and is almost complete if broadcasts wait until all nodes are awake."
    ),
    source='lecture, "Some implementations": sensor networks; Haas, Halpern & Li, INFOCOM 2002 '
    "(arXiv cs/0209011); Miller, Sengul & Gupta, ICDCS 2005",
    system="sensor networks",
    assumptions=(
        "there are no collisions or losses",
        "225 nodes are placed on a grid, or at random with an average of 10 neighbours",
        'in the "awake" part, 100 nodes on a grid forward 75% of the multicasts immediately',
    ),
    requires=(
        assume.setting("topology", "grid", "random_geometric"),
        assume.at_least("neighbours", 10),
        *assume.UNDISTURBED,
    ),
    parts={
        ALMOST: Part(
            margin=Interval(0.9, math.inf),
            reason="fraction of runs that reach 95% of the nodes with p = 0.8. Rationale: the "
            "upper end of the claimed range must be sufficient",
            plot="radio_flood",
        ),
        HUMPS: Part(
            margin=Interval(-math.inf, 0.15),
            reason="fraction of runs that reach 25% to 75% of the nodes with p = 0.7. Rationale: "
            "if all numbers were equally likely, it would be 0.5",
            plot="radio_flood",
        ),
        SAVED: Part(
            margin=Interval(0.15, 0.4),
            reason="fraction of broadcasts that p = 0.8 saves compared with flooding. Rationale: "
            "it is 0.2 by the definition of p, and more if nodes are missed",
            plot="radio_flood",
        ),
        AWAKE: Part(
            margin=Interval(0.1, 1.0),
            reason="fraction of nodes that `pbbf` reaches with q = 0.75, minus the fraction with q "
            "= 0.25. Rationale: if staying awake did not help, it would be 0",
            plot="radio_sleep",
        ),
        PATIENT: Part(
            margin=Interval(0.75, math.inf),
            reason="fraction of `pbbf` runs that reach 95% of the nodes with p = 0, which defers "
            "every broadcast until all nodes are awake. Rationale: it should be 1, and 20 runs can "
            "show this bound",
            plot="radio_sleep",
        ),
    },
    refuted_if="the interval of the share, or of the mean, lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="shares of runs [Clopper-Pearson]; means over the runs",
    expect=(
        "the grid needs a higher p than random places: a node has four neighbours there, and site "
        "percolation begins at 0.593",
    ),
    family="radio",
    experiments=("radio_flood", "radio_sleep"),
)


def predict() -> dict[str, float]:
    return {ALMOST: 1.0, HUMPS: 0.0, SAVED: 1 - HIGH, AWAKE: 0.5, PATIENT: 1.0}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = proportions.select_arms(tables, replacements.get(GOSSIP, GOSSIP))
    gossip, outside = CLAIM.split(arms, also=(assume.at_least("nodes", 100),))
    high = _filter_by_options(gossip, p=HIGH, copies=0)
    findings = [
        *_assess_almost_all_reached(ALMOST, high),
        *proportions.assess_share(
            *(CLAIM, HUMPS, _filter_by_options(gossip, p=MIDDLE, copies=0), _is_between_humps),
            predicted=0.0,
            unit=f"fraction of the runs that reach {FEW:.0%} to {MOST:.0%} of the nodes",
        ),
        *_assess_mean_difference(
            *(SAVED, high, _filter_by_options(gossip, p=1.0, copies=0), "traffic"),
            "broadcasts saved per node",
            sign=-1,
        ),
    ]
    arms = proportions.select_arms(tables, replacements.get(SLEEPING, SLEEPING))
    sleeping, cut_off = CLAIM.split(arms, also=(assume.watched(seconds=20),))
    findings += _assess_mean_difference(
        *(
            AWAKE,
            _filter_by_options(sleeping, p=0.75, q=0.75),
            _filter_by_options(sleeping, p=0.75, q=0.25),
            "reach",
        ),
        "further nodes reached, as a fraction of all",
    )
    findings += _assess_almost_all_reached(PATIENT, _filter_by_options(sleeping, p=0.0))
    missing = [part for part in CLAIM.parts if part not in {finding.part for finding in findings}]
    because = "no runs with these probabilities; see the experiments radio_flood and radio_sleep"
    return [*findings, *outside, *cut_off, *CLAIM.not_run(*missing, because=because)]


def _filter_by_options(arms: Sequence[ComparableRuns], **options: float) -> list[ComparableRuns]:
    """Returns the arms that have these options, and healthy runs."""
    return [
        arm
        for arm in arms
        if len(arm.valid_runs)
        and all(arm.options.get(name) == value for name, value in options.items())
    ]


def _assess_almost_all_reached(part: str, arms: Sequence[ComparableRuns]) -> list[Finding]:
    return proportions.assess_share(
        *(CLAIM, part, arms, lambda runs: runs["reach"] >= NEARLY),
        predicted=1.0,
        unit=f"fraction of the runs that reach {NEARLY:.0%} of the nodes",
    )


def _is_between_humps(runs: pd.DataFrame) -> pd.Series[bool]:
    return runs["reach"].between(FEW, MOST)


def _assess_mean_difference(
    part: str,
    ones: Sequence[ComparableRuns],
    others: Sequence[ComparableRuns],
    column: str,
    unit: str,
    sign: int = 1,
) -> list[Finding]:
    """Returns findings on a column's mean in `ones` minus its mean in the comparable `others`. A
    `sign` of -1 reverses the difference."""
    findings = []
    for group in proportions.group_by_conditions(ones):
        alike = [a for a in others if len(proportions.group_by_conditions([group[0], a])) == 1]
        samples = [
            pd.concat([arm.valid_runs[column] for arm in arms]) for arms in (group, alike) if arms
        ]
        if len(samples) == 2 and min(map(len, samples)) > 1:
            difference = estimates.combine(
                [sign, -sign], [estimates.mean(each) for each in samples]
            )
            findings.append(
                CLAIM.finding(
                    part,
                    group[0],
                    predicted=predict()[part],
                    measured=difference,
                    unit=unit,
                    **proportions.pool_arm_fields([*group, *alike]),
                )
            )
    return findings
