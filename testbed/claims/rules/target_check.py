"""Checks that nodes choose their targets with the distribution (`law`) that a claim assumes.

Times, message counts and the load of the core can look right although nodes draw their targets
wrongly. The recorded sends reveal that. A claim states as data how it assumes that the nodes of a
protocol choose (`Choice`), and every protocol that takes part in the claim is compared with that,
whatever its messages are and whatever it declares.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

import pandas as pd

from testbed.analysis.queries.protocols import target_choice
from testbed.analysis.stats.estimates import Deviation, Interval
from testbed.analysis.theory.target_laws import Fit
from testbed.records.tables import RunTables
from testbed.verdicts.claim import Choice, Claim, Part
from testbed.verdicts.verdict import ALPHA, Finding

CHECK = "check: targets"
SURE = 50
"""The law is exact, so chance may fail the checks of a validation only once in 50 / 5% = 1,000
validations, not once in 20."""

COUNTED = ("targets", "distances", "steps")
"""The tables whose deviation from the law is measured. The others can only fail."""

MEANING = {
    "targets": "some nodes are chosen too often",
    "distances": "some distances are chosen too often",
    "steps": "a choice depends on the one before",
    "repeats": "nodes choose the same targets repeatedly, as if they knew only a few peers",
    "other runs": "nodes choose the same targets in several runs",
    "other nodes": (
        "several nodes choose the same targets, as if they shared a random number generator"
    ),
    "rounds": "the number of contacts per round differs from the fan-out",
}
"""What a failed table shows, by the beginning of its name."""


UNIFORM, NESTED = Choice("uniform"), Choice("nested")


PART = Part(
    margin=Interval(-math.inf, 0.25),
    reason="root mean square deviation of the target counts from the assumed distribution. The "
    "check also fails if a contact is impossible under that distribution, if nodes repeat choices "
    "too often, if the number of contacts per round differs from the fan-out, or if the choices "
    "would occur by chance in fewer than one of 1,000 validations",
    check=True,
    choices={"push": UNIFORM, "pull": UNIFORM, "push_pull": UNIFORM, "topology_aware": NESTED},
)


def make_check_part(**choices: Choice) -> Part:
    """Returns the part of a claim that checks how nodes choose their targets. Each keyword is a
    protocol, with the choice that the claim assumes for it."""
    return replace(PART, choices=choices)


def assess_declared_laws(
    claim: Claim, tables: Sequence[RunTables], protocols: Iterable[str]
) -> list[Finding]:
    """Returns findings on whether each protocol's targets follow the distribution that it declares,
    separately for hosts and simulation. It is for claims that assume no distribution."""
    fits = [target_choice.fit_declared_laws(one).assign(evidence=one.evidence) for one in tables]
    if not fits:
        return []
    rows = pd.concat(fits, ignore_index=True)
    rows = rows[rows["protocol"].isin({*protocols}) & (rows["draws"] > 0)]
    groups = rows.groupby(["protocol", "evidence"])
    return [_make_check_finding(claim, own, str(evidence), 1) for (_, evidence), own in groups]


def target_findings(
    claim: Claim, tables: Sequence[RunTables], replacements: Mapping[str, str], among: int = 1
) -> list[Finding]:
    """Returns findings on whether each protocol chooses its targets as the claim assumes,
    separately for hosts and simulation. `among` is the number of such checks in the whole
    validation."""
    findings = []
    for name, choice in claim.parts[CHECK].choices.items():
        for evidence in sorted({each.evidence for each in tables}):
            selected = [each for each in tables if each.evidence == evidence]
            findings += _check_protocol(
                claim, selected, replacements.get(name, name), choice, among
            )
    return findings


def _check_protocol(
    claim: Claim, tables: Sequence[RunTables], protocol: str, choice: Choice, among: int
) -> list[Finding]:
    fits = [target_choice.fit_protocol(one, protocol, choice.law, choice.steady) for one in tables]
    rows = pd.concat(fits, ignore_index=True)
    rows = _sum_over_directories(rows[rows["draws"] > 0])
    if len(rows):
        return [_make_check_finding(claim, rows, tables[0].evidence, among)]
    if not any(target_choice.has_recorded_rounds(one, protocol) for one in tables):
        return []
    why = f"{protocol} contacts no peers at the start of its rounds"
    stated = {"protocol": protocol, "evidence": tables[0].evidence}
    return [
        claim.finding(
            CHECK, conditions=stated, evidence=stated["evidence"], no_verdict_reasons=(why,)
        )
    ]


def _sum_over_directories(rows: pd.DataFrame) -> pd.DataFrame:
    """Adds up the counts of several run directories. Each alone may have too few draws."""
    alike = ["protocol", "law", "nodes", "table"]
    added = ["runs", "chi_square", "freedom", "draws", "impossible"]
    total = rows.groupby(alike, sort=False)[added].sum().reset_index()
    fits = (Fit(*each) for each in zip(*(total[name] for name in added[1:]), strict=True))
    return total.assign(p=[fit.p for fit in fits])


def _make_check_finding(claim: Claim, rows: pd.DataFrame, evidence: str, among: int) -> Finding:
    """Returns the finding on whether one protocol chooses its targets as assumed. `rows` are its
    chi-square fits, and `among` is the number of checks that share the error rate."""
    counted = rows[rows["table"].isin(COUNTED)]
    sizes = zip(counted["chi_square"], counted["freedom"], counted["draws"], strict=True)
    deviations = [Deviation(*each) for each in sizes]
    worst, p = rows.iloc[int(rows["p"].argmin())], min(1.0, len(rows) * rows["p"].min())
    meaning = next(text for name, text in MEANING.items() if worst["table"].startswith(name))
    if worst["table"] == "targets" and worst["impossible"]:
        meaning = (
            f"{worst['impossible']} choices are impossible under that assumption, such as a node "
            "choosing itself"
        )
    whole = rows[rows["table"] == "targets"]
    return claim.finding(
        CHECK,
        conditions={
            "protocol": worst["protocol"],
            "evidence": evidence,
            "sizes": sorted({*map(int, rows["nodes"])}),
        },
        evidence=evidence,
        predicted=0.0,
        measured=max(deviations, key=lambda each: each.value),
        unit=f"deviation of the targets from {worst['law']} choice",
        p_support=max(each.p_below(PART.margin.high) for each in deviations),
        p_refute=min(1.0, SURE * among * p),
        refutation=f"the claim assumes {worst['law']} choice, but at N={worst['nodes']} {meaning}",
        runs=int(whole["runs"].sum()),
        notes=(f"{whole['draws'].sum()} choices; the worst fit has p = {p:.2g}",),
    )


def with_target_checks(findings: Sequence[Finding], checks: Sequence[Finding]) -> list[Finding]:
    """Returns the findings, followed by the checks. A check that is not passed adds a doubt to the
    findings on its protocol and evidence. If there is no such finding, the protocol is a baseline,
    and all findings of the same evidence get the doubt."""
    judged = {_get_evidence_and_protocol(each) for each in findings}
    reasons: dict[tuple[str, str], list[str]] = {}
    for each in checks:
        if each.p_refute <= ALPHA or each.p_support > ALPHA:
            doubt = f"{CHECK} did not pass: {each.refutation or each.no_verdict_reasons[0]}"
            if each.p_refute > ALPHA and not each.no_verdict_reasons:
                doubt = f"{CHECK}: there are too few contacts to test; use more repeats"
            whose = _get_evidence_and_protocol(each)
            for other in [whose] if whose in judged else judged:
                if other[0] == whose[0]:
                    reasons.setdefault(other, []).append(doubt)
    return [
        replace(each, no_support_reasons=(*each.no_support_reasons, *own_reasons))
        if (own_reasons := reasons.get(_get_evidence_and_protocol(each)))
        else each
        for each in findings
    ] + list(checks)


def _get_evidence_and_protocol(finding: Finding) -> tuple[str, str]:
    return finding.evidence, str(finding.conditions.get("protocol"))
