"""usenet: news servers that feed each other bring each article to all, and CHECK spares the core.

The first is judged from INN and from the small news server
`testbed/experiment/programs/shipped/nntp.py`, the second from the small one, which can do without
CHECK. Both run on hosts alone.
"""

import math
from collections.abc import Mapping, Sequence
from itertools import product

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules import proportions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

COMPLETE, SAVED = "every server", "CHECK"
INN, ASKING, BLIND = "inn", "nntp", "nntp_blind"
LOAD = "core_bytes_per_message"

CLAIM = Claim(
    id="usenet",
    title="articles reach every news server, and CHECK avoids most duplicates",
    rests_on=(COMPLETE, SAVED),
    statement=(
        "If servers forward each new article to their peers, it reaches every server. If they "
        "first ask whether a peer wants it (CHECK), fewer bytes cross the network."
    ),
    source='lecture, "Some implementations": Usenet; RFC 4644 (2006)',
    system="Usenet",
    assumptions=(
        "every server feeds every other server",
        "each article has a body of 1,200 bytes",
        "the INN servers also lose 10% of their packets, which TCP retransmits",
    ),
    requires=(
        assume.NO_FAULTS,
        assume.loss_up_to(0.1),
        assume.NO_BURSTS,
        assume.NO_CORRUPTION,
        assume.NO_QUEUES,
        assume.DELAY_WITHIN_ROUND,
        assume.watched(rounds=30),
    ),
    parts={
        COMPLETE: Part(
            margin=Interval(rules.COMPLETE, math.inf),
            reason="fraction of runs in which every article reaches every server. Rationale: C1 "
            "also requires 95%",
            plot="news_check",
        ),
        SAVED: Part(
            requires=(
                assume.NO_LOSS,
                assume.NEGLIGIBLE_DELAY,
                assume.at_least("payload_bytes", 1200),
            ),
            margin=Interval(-math.inf, 0.9),
            reason="bytes through the core with CHECK, divided by the bytes without it. Rationale: "
            "the questions also cost bytes, so a smaller saving would not be worth them",
            plot="news_check",
        ),
    },
    refuted_if="the interval of the share, or of the ratio, lies outside its margin",
    evidence=("emulated",),
    estimator="share of the runs [Clopper-Pearson]; bytes through the core router for each article "
    "over those without CHECK, geometric mean over the groups of more than two servers",
    expect=("with two servers CHECK saves nothing: nobody else could have brought the article",),
    family="usenet",
    experiments=("news", "news_check"),
    about_programs=True,
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    inn, asking, blind = (replacements.get(name, name) for name in (INN, ASKING, BLIND))
    findings = [
        finding
        for name in (inn, asking)
        for finding in proportions.assess_share(
            *(
                CLAIM,
                COMPLETE,
                [arm for arm in proportions.select_arms(tables, name) if len(arm.valid_runs)],
            ),
            _is_fully_delivered,
            predicted=1.0,
            unit="fraction of the runs in which all articles arrive everywhere",
        )
    ]
    pairs = product(select_load_arms(tables, asking), select_load_arms(tables, blind))
    for one, other in (pair for pair in pairs if pair[0].matches(pair[1])):
        sizes = [nodes for nodes in one.sizes if nodes > 2 and nodes in other.sizes]
        ratios = {
            f"N={nodes}": estimates.ratio(
                *(estimates.mean(arm.values(LOAD, nodes)) for arm in (one, other))
            )
            for nodes in sizes
            if min(len(arm.values(LOAD, nodes)) for arm in (one, other)) > 1
        }
        if ratios:
            unit = "bytes through the core per article, divided by those without CHECK"
            findings.append(CLAIM.compared(SAVED, [one, other], ratios, predicted=0.5, unit=unit))
    missing = [part for part in CLAIM.parts if part not in {finding.part for finding in findings}]
    because = "no runs of news servers with and without CHECK; use `testbed run news_check`"
    return [*findings, *CLAIM.not_run(*missing, because=because)]


def select_load_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns the arms of a program, with a row for each count of the core router."""
    frames = [
        selection.arm_rows(metrics.per_batch(t), t, i)
        for i, t in selection.tables_with_protocol(tables, protocol)
    ]
    return selection.group_into_arms([f[f[LOAD].notna()] for f in frames if LOAD in f], protocol)


def _is_fully_delivered(runs: pd.DataFrame) -> pd.Series[bool]:
    return runs["delivery_ratio"] == 1
