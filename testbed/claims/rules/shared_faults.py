"""Counts independent draws instead of runs, if a script's runs share a seed, or if runs of a user's
protocol share their random faults.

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
    of random faults. A protocol that has passed the check of its targets is exempt.
    Intervals are also widened for any protocol whose runs shared a seed."""
    passed = {
        (each.own, each.evidence)
        for each in findings
        if each.part == target_check.CHECK and each.p_support <= ALPHA < each.p_refute
    }
    seeds = _count_runs_and_seeds(tables)
    widened = []
    for finding in findings:
        has_faults = finding.own and finding.conditions.get("faults")
        if has_faults and (finding.own, finding.evidence) not in passed:
            runs, draws = _count_runs_and_draws(finding, tables)
            if draws < runs:
                reason = fault_draws.describe_shortage(runs, draws)
                finding = _widen_interval(finding, runs, draws, reason)
        widened.append(_widen_for_seeds(finding, seeds))
    return widened


def _count_runs_and_seeds(tables: Sequence[RunTables]) -> list[tuple[str, int, int]]:
    """Returns the protocol, the runs and the seeds of each cell whose runs shared a seed."""
    counts = []
    for each in tables:
        for cell in sorted(fault_draws.find_cells_with_repeated_seeds(each)):
            runs = each.valid_runs().query(f"cell == {cell}")
            if seeds := fault_draws.count_shared(each, runs["run"]):
                counts.append((runs["protocol"].iloc[0], len(runs), seeds))
    return counts


def _widen_for_seeds(finding: Finding, counts: Sequence[tuple[str, int, int]]) -> Finding:
    """A finding may pool the cells of its protocol, so the cell with the most runs per seed decides
    for all of them."""
    protocol = finding.conditions.get("protocol")
    own = [(runs / seeds, runs, seeds) for name, runs, seeds in counts if protocol in (None, name)]
    if not own:
        return finding
    _, runs, seeds = max(own)
    return _widen_interval(finding, runs, seeds, fault_draws.describe_repeated_seeds(runs, seeds))


def _count_runs_and_draws(finding: Finding, tables: Sequence[RunTables]) -> tuple[int, int]:
    draws = []
    for directory, each in enumerate(tables):
        if each.evidence == finding.evidence and "script" not in each.manifest:
            runs = each.runs[each.runs["protocol"] == finding.conditions["protocol"]]
            runs = runs[(runs["faults"] != "") & ~runs["voided"].astype(bool)]
            draws += [(directory, label) for label in fault_draws.label_runs(each, runs["run"])]
    return len(draws), len({*draws})


def _widen_interval(finding: Finding, runs: int, draws: int, reason: str) -> Finding:
    """Returns the finding with the interval of `draws` independent samples, because its `runs`
    shared so few draws. It is blocked for the `reason` if it is then undecided, or cannot be
    widened."""
    measured, margin = finding.measured, finding.margin
    if finding.no_verdict_reasons or finding.skipped:
        return finding
    problems = (reason,)
    if not isinstance(measured, Estimate | Proportion) or margin is None or draws == 1:
        return replace(finding, no_verdict_reasons=problems)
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
    return (
        widened
        if min(p_support, p_refute) <= ALPHA
        else replace(widened, no_verdict_reasons=problems)
    )
