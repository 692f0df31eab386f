"""Counts independent draws of random faults instead of runs, when a claim is tested on a user's
protocol.

Claims count runs, because it does not matter which hosts die if targets are uniform. A program or
a user's protocol may have special hosts. At worst, all runs of a draw then have the same result.
"""

import math
from collections.abc import Sequence
from dataclasses import replace

from testbed.analysis.queries import fault_draws
from testbed.analysis.stats.clustered import estimate_share
from testbed.analysis.stats.estimates import Estimate, Proportion, margin_p_values
from testbed.claims.rules import target_check
from testbed.records.tables import RunTables
from testbed.verdicts.verdict import ALPHA, Finding


def widen_for_shared_faults(
    findings: Sequence[Finding], tables: Sequence[RunTables]
) -> list[Finding]:
    """Returns the findings, with wider intervals where runs of a replacement protocol shared a draw
    of random faults. A protocol that has passed the check of its targets is exempt."""
    passed = {
        (each.own, each.evidence)
        for each in findings
        if each.part == target_check.CHECK and each.p_support <= ALPHA < each.p_refute
    }
    return [
        _widen_interval(each, *_count_runs_and_draws(each, tables))
        if each.own and each.conditions.get("faults") and (each.own, each.evidence) not in passed
        else each
        for each in findings
    ]


def _count_runs_and_draws(finding: Finding, tables: Sequence[RunTables]) -> tuple[int, int]:
    draws = []
    for directory, each in enumerate(tables):
        if each.evidence == finding.evidence:
            runs = each.runs[each.runs["protocol"] == finding.conditions["protocol"]]
            runs = runs[(runs["faults"] != "") & ~runs["voided"].astype(bool)]
            draws += [(directory, label) for label in fault_draws.label_runs(each, runs["run"])]
    return len(draws), len({*draws})


def _widen_interval(finding: Finding, runs: int, draws: int) -> Finding:
    """Returns the finding with the interval of `draws` independent samples, because its `runs`
    shared so few draws of random faults. It is blocked if it is then undecided, or cannot be
    widened."""
    measured, margin = finding.measured, finding.margin
    if draws == runs or finding.blocks or finding.skipped:
        return finding
    blocks = (fault_draws.describe_shortage(runs, draws),)
    if not isinstance(measured, Estimate | Proportion) or margin is None or draws == 1:
        return replace(finding, blocks=blocks)
    if isinstance(measured, Proportion):
        clusters = math.ceil(measured.trials * draws / runs)
        measured = estimate_share(measured.successes, measured.trials, clusters)
    else:
        error = measured.se * math.sqrt(runs / draws)
        measured = Estimate(measured.value, error, min(measured.df, draws - 1))
    # The finding's own p-values may include further tests, such as one for each size.
    p_support, p_refute = map(
        max, margin_p_values(measured, margin), (finding.p_support, finding.p_refute)
    )
    widened = replace(finding, measured=measured, p_support=p_support, p_refute=p_refute)
    return widened if min(p_support, p_refute) <= ALPHA else replace(widened, blocks=blocks)
