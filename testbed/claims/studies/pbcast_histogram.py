"""pbcast: Bimodal Multicast reaches almost no nodes or almost all, as often as theory predicts.

Birman et al. show how many nodes a multicast reaches. If the first copy is lost next to its source,
gossip reaches a few nodes. Otherwise it reaches nearly all, and numbers in between are rare. If all
nodes begin their rounds together, the exact distribution is known
(`testbed.analysis.theory.pbcast`). So the claim has two parts:

- *in between*: how often is it neither almost none nor almost all? This is the claim itself. It is
  judged by a bound on a proportion.
- *distribution*: a check of agents and network. It fails if a G-test of all counts rejects the
  exact distribution in some cell (Bonferroni over the cells). A test that finds no difference is
  not enough evidence, so the mean number of nodes must also lie within a margin (two one-sided
  tests).
"""

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from testbed.analysis.queries import cell_conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval, Proportion
from testbed.claims.rules import bimodal
from testbed.claims.rules.bimodal import PROTOCOL, Floats, Histogram, make_histograms
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns, arm_rows
from testbed.verdicts.verdict import ALPHA, Finding

BETWEEN, DISTRIBUTION = "in between", "distribution"
FEW, MOST = 0.25, 0.75
"""From the first share of the nodes to the second, both included, a result is neither almost none
nor almost all."""
ROUNDS, LOSS = (1, 3), 0.1
"""The rounds of gossip and the loss next to the source in the experiment."""

CLAIM = Claim(
    id="pbcast",
    title="Bimodal Multicast reaches almost none or almost all",
    rests_on=(BETWEEN,),
    statement=(
        "A pbcast multicast reaches almost no nodes if its first copy is lost on the source's "
        "link, and almost all nodes otherwise. An exact recurrence gives the distribution of the "
        "number of nodes reached."
    ),
    source='lecture, "Some implementations": Bimodal Multicast; Birman et al., ACM TOCS 17(2), '
    f"1999; {estimates.G_TEST}; {estimates.TWO_ONE_SIDED_TESTS}",
    system="Bimodal Multicast",
    assumptions=(
        "rounds are synchronous, age is measured in the origin's rounds, and retransmissions are "
        "unlimited",
        "the sender's and the receiver's link each lose 10% of the datagrams",
        "nodes buffer a multicast for only 1 or 3 rounds, so that gossip leaves some gaps",
    ),
    requires=(
        *bimodal.REQUIRES,
        assume.loss_up_to(1 - (1 - LOSS) ** 2 + 1e-9),
        assume.at_least("nodes", 32),  # with 8, the exact distribution has 11% between its modes
    ),
    parts={
        BETWEEN: Part(
            margin=Interval(-np.inf, 0.01),
            reason="fraction of multicasts that reach 25% to 75% of the nodes. Rationale: the "
            "exact distribution gives 0.06% for 1 and 3 rounds at 32 nodes; four rounds of gossip "
            "alone would give 17%",
            plot="pbcast_histogram",
        ),
        DISTRIBUTION: Part(
            margin=Interval(0.95, 1.05),
            reason="mean number of nodes reached, divided by the exact mean. The check also fails "
            "if a G-test rejects the exact distribution. Rationale: with 600 runs in each cell, "
            "the sampling error is 0.9%. Without the loss next to the sender it would be 1.1",
            plot="pbcast_histogram",
            check=True,
        ),
    },
    refuted_if="in between: the interval of the share lies above 1%. The distribution is a "
    "check; it fails if the G-test rejects the exact distribution in some cell, at 5% over all "
    "cells",
    evidence=("emulated",),
    estimator="share of the multicasts that reach 25% to 75% of the nodes [Clopper-Pearson]; "
    "G-test of all counts in each cell; mean number of nodes reached over the exact mean, "
    "geometric mean over the cells",
    expect=(
        "the distribution has two modes: 10% of the multicasts reach one node or a few, and 90% "
        "reach nearly all",
        "with the default of 10 rounds, or without loss next to the source, it has one mode",
    ),
    family="bimodal multicast",
    experiments=("pbcast_histogram",),
)


def sum_between_modes(by_number: Floats) -> float:
    """Sums a histogram, indexed by the number of nodes reached, from 25% to 75% of the nodes."""
    numbers = np.arange(len(by_number))
    nodes = len(by_number) - 1
    return float(by_number[(numbers >= FEW * nodes) & (numbers <= MOST * nodes)].sum())


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings: list[Finding] = []
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    for evidence in dict.fromkeys(one.evidence for one in tables):
        alike = [one for one in tables if one.evidence == evidence]
        _, outside = CLAIM.split(selection.select_dissemination_arms(alike, protocol))
        selected = [
            (one, each)
            for one in alike
            for each in make_histograms(one, protocol)
            if assume.hold(
                CLAIM.requires, [cell_conditions.read_conditions(one)[each.cell["index"]]]
            )
        ]
        findings += outside
        if selected:
            findings += _assess_histograms(protocol, evidence, selected)
    because = f"no runs of {protocol} with synchronous rounds; use `testbed validate {CLAIM.id}`"
    return findings or CLAIM.not_run(*CLAIM.parts, because=because)


def _assess_histograms(
    protocol: str, evidence: str, histograms: Sequence[tuple[RunTables, Histogram]]
) -> list[Finding]:
    """Returns the findings on both parts, for cells on hosts or for simulated ones."""
    cells = [cell for _, cell in histograms]
    problems = {
        text: None
        for one, cell in histograms
        for text in ComparableRuns(protocol, {}, arm_rows(cell.runs, one, 0)).list_problems()
    }
    frame: dict[str, Any] = {
        "conditions": _merge_conditions(protocol, cells) | {"evidence": evidence},
        "evidence": evidence,
        "runs": sum(len(cell.runs) for cell in cells),
        "voided": int(sum(cell.runs["voided"].sum() for cell in cells)),
    }
    if problems:
        return [
            CLAIM.finding(part, no_verdict_reasons=tuple(problems), **frame) for part in CLAIM.parts
        ]
    total = sum(cell.multicasts for cell in cells)
    share = Proportion(
        sum(round(sum_between_modes(cell.counts.astype(float))) for cell in cells), total
    )
    means = rules.pooled_ratio([_estimate_mean_ratio(cell) for cell in cells])
    worst = min(cells, key=lambda cell: cell.p)
    p_differ = min(1.0, len(cells) * worst.p)
    at = f"{worst.cell['options']['buffer_rounds']} rounds, N={worst.nodes}"
    fails = f"the results differ from the exact distribution at {at}"
    return [
        CLAIM.finding(
            BETWEEN,
            **frame,
            predicted=sum(cell.multicasts * sum_between_modes(cell.exact) for cell in cells)
            / total,
            measured=share,
            unit=f"fraction of the multicasts that reach {FEW:.0%} to {MOST:.0%} of the nodes",
            no_support_reasons=(f"{DISTRIBUTION}: {fails}",) if p_differ <= ALPHA else (),
        ),
        CLAIM.finding(
            DISTRIBUTION,
            **frame,
            predicted=1.0,
            measured=means,
            unit="mean number of nodes reached, divided by the exact mean",
            p_support=means.p_within(*CLAIM.parts[DISTRIBUTION].margin),
            p_refute=p_differ,
            refutation=fails,
            notes=(f"worst fit to the exact distribution: {at}, p = {p_differ:.2g} (Bonferroni)",),
        ),
    ]


def _estimate_mean_ratio(cell: Histogram) -> estimates.Estimate:
    """Returns the mean number of nodes reached, divided by the exact distribution's mean."""
    numbers = np.arange(cell.nodes + 1)
    reached = estimates.mean(np.repeat(numbers, cell.counts))
    return reached.scaled(1 / float(numbers @ cell.exact))


def _merge_conditions(protocol: str, cells: Sequence[Histogram]) -> dict[str, Any]:
    """Returns the conditions of the cells. If a condition differs between cells, it is a list."""
    of_each: dict[str, list[Any]] = {
        "topology": [cell.cell["topology"] for cell in cells],
        "timing": [cell.cell["timing"] for cell in cells],
        "fan_out": [cell.cell["options"]["fan_out"] for cell in cells],
        "buffer_rounds": [cell.cell["options"]["buffer_rounds"] for cell in cells],
        "loss_ratio": [cell.loss_ratio for cell in cells],
        "send_loss_ratio": [cell.send_loss_ratio for cell in cells],
    }
    stated: dict[str, Any] = {"protocol": protocol}
    for name, values in of_each.items():
        different = sorted(set(values))
        stated[name] = different if len(different) > 1 else different[0]
    return stated | {"sizes": sorted({cell.nodes for cell in cells})}
