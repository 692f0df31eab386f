"""Gives a verdict on each of a user's numeric limits in each cell.

A `Bound` is a parsed claim; see `testbed.experiment.expect.expectations`. Each one is tested on its
own, with the error rate `ALPHA`, for each protocol, size and set of conditions. This module chooses
the test, and leaves the claim open (inconclusive) if a flaw of the measurement could have caused
the result.

A bound has the lower limit `least` and the upper limit `most`. A `ComparableRuns` has the runs of
one protocol under one set of conditions, with their measurements in `rows` and their settings in
`cells`. A `Finding` is a test result. A `Change` is a suggestion that would decide an open claim.

A `Look` is an interim analysis: one test on the first `runs` runs of a cell, with a part of the
error rate. It ignores the `omitted_runs` that came later.
"""

import math
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any
from weakref import WeakKeyDictionary

from testbed.analysis.queries import cell_choice
from testbed.analysis.stats.estimates import Proportion
from testbed.experiment.expect.bound import Bound, has_numeric_limit, read_bounds
from testbed.experiment.expect.formulas import FormulaError
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.verdicts.advice import limit_advice
from testbed.verdicts.advice.remedies import Change, exceed_recorded_runs, serialize_change
from testbed.verdicts.bounds import (
    cell_obstacles,
    claim_scope,
    load_limits,
    looks,
    means,
    percentile_limits,
    reliability,
    run_limits,
    samples,
)
from testbed.verdicts.bounds.flaws import Bias, Flaw
from testbed.verdicts.bounds.looks import Look
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import INCONCLUSIVE, Finding, Verdict, decide

_TABLE_LEVEL = 0.95
"""The confidence level of the intervals in the results table."""
_verdict_cache: WeakKeyDictionary[RunTables, list[Verdict]] = WeakKeyDictionary()
"""The results of `evaluate`, which is called both for the results table and for the list of
verdicts."""


def evaluate(tables: RunTables, summary: Sequence[Mapping[str, Any]] = ()) -> list[Verdict]:
    """Returns a verdict for each bound with a numeric limit, in each cell that it applies to.

    A baseline protocol that ran only for comparison with a user's program is tested only against
    bounds that name it. If nothing else ran, the other bounds stay open. The `details` of a verdict
    have a row for each of its cells.

    `summary` has the rows of the results table. A verdict on a mean reports the confidence
    interval from its row.
    """
    if not summary:
        return _evaluate_bounds(tables, {})
    if tables not in _verdict_cache:
        _verdict_cache[tables] = _evaluate_bounds(tables, {row["cell"]: row for row in summary})
    return [*_verdict_cache[tables]]


def _evaluate_bounds(tables: RunTables, summary: Mapping[int, Mapping[str, Any]]) -> list[Verdict]:
    bounds = [*filter(has_numeric_limit, read_bounds(tables.manifest))]
    if not bounds:
        return []
    cells, verdicts = samples.list_cells(tables), []
    for bound in bounds:
        earlier_names = map(str, bounds[: bounds.index(bound)])
        suffix = ""
        if str(bound) in earlier_names:  # the two differ only in the required fraction of the runs
            suffix = f" in {100 * bound.share:.10g}% of the runs"
        for verdict in _evaluate_bound(bound, cells, tables, summary):
            verdicts.append(replace(verdict, part=verdict.part + suffix))
    return verdicts


def _evaluate_bound(
    bound: Bound,
    cells: Sequence[ComparableRuns],
    tables: RunTables,
    summary: Mapping[int, Mapping[str, Any]],
) -> list[Verdict]:
    """Returns the verdicts on one bound. Each is that of the first look that decides it, or else
    that of the last look for which there are runs."""
    recorded = samples.select_samples(bound, cells, tables)
    remaining = {}
    for index, sample in recorded.items():
        remaining[index] = [Look(sample.runs)]
        if means.needs_fixed_sample(bound, sample.cells[0]):
            remaining[index] = looks.list_looks(tables, index, bound)
    verdicts = {}
    while remaining:
        current = {index: cell_looks.pop(0) for index, cell_looks in remaining.items()}
        tested = _select_tested_runs(bound, current, recorded, tables)
        for index, look in current.items():
            row = looks.select_row(summary.get(index, {}), look)
            verdicts[index] = _evaluate_cell(bound, *tested[index], row.get(bound.metric, {}), look)
            if verdicts[index].verdict != INCONCLUSIVE or not remaining[index]:
                del remaining[index]
    return [*verdicts.values()]


def _select_tested_runs(
    bound: Bound,
    current: Mapping[int, Look],
    recorded: Mapping[int, ComparableRuns],
    tables: RunTables,
) -> dict[int, tuple[ComparableRuns, RunTables]]:
    """Returns the sample that each of the `current` looks tests, with its tables."""
    tested = {index: (recorded[index], tables) for index in current}
    counts: dict[int, int] = {}
    for index, look in current.items():
        if look.omitted_runs:
            counts |= dict.fromkeys(map(int, recorded[index].rows["cell"].unique()), look.runs)
    if counts:
        truncated = looks.select_first_runs(tables, counts)
        for index, sample in samples.select_samples(
            bound, samples.list_cells(truncated), truncated
        ).items():
            tested[index] = sample, truncated
    return tested


def _evaluate_cell(
    bound: Bound, cell: ComparableRuns, tables: RunTables, statistics: Mapping[str, Any], look: Look
) -> Verdict:
    """Returns the verdict on one cell. If it is open, its details have the `change` to make, and
    the `next_runs` if another look may decide it. `statistics` is the entry for the bound's metric
    in the results table of these runs."""
    index = samples.get_cell_index(cell)
    computed_limit = {}
    with suppress(FormulaError):  # `find_obstacle` reports it
        if bound.formula:
            bound = cell_choice.apply_formula(bound, cell.cells[0])
            computed_limit["limit"] = bound.least if bound.most is None else bound.most
    flaws = [*reliability.find_flaws(bound, cell, tables)]
    if bound.applies_to_mean:
        flaws += means.check_unfinished_values(bound, cell, tables)
    finding, change = _test_with_flaws(bound, cell, tables, flaws, look.alpha)
    finding = replace(
        finding, notes=(*finding.notes, *limit_advice.warn_of_percent_as_fraction(bound))
    )
    # An obstacle prevents a verdict whatever was measured, for example a missing metric.
    if obstacle := cell_obstacles.find_obstacle(bound, tables, index):
        finding = replace(
            finding,
            measured=None,
            no_verdict_reasons=(obstacle.reason,),
            no_support_reasons=(),
            needed_runs=0,
        )
        change = obstacle.remedy

    [verdict] = decide([finding], {}, alphas={"": look.alpha})
    if verdict.needed_runs:
        notes = (*verdict.notes, *means.suggest_median(bound, cell, tables))
        verdict = replace(verdict, notes=notes, more_runs=verdict.needed_runs - verdict.runs)
    verdict = _use_interval_of_table(verdict, bound, finding, statistics)
    if verdict.verdict != INCONCLUSIVE:
        change = None
    elif bound.applies_to_mean and not (
        change or finding.no_verdict_reasons or finding.no_support_reasons
    ):
        change = limit_advice.suggest_runs_from_interval(verdict)
    # A suggested number of runs must be larger than the number already recorded.
    change = change and exceed_recorded_runs(change, look.runs + look.omitted_runs)
    lacks_runs = verdict.verdict == INCONCLUSIVE and not (flaws or finding.no_verdict_reasons)
    lacks_runs &= change is None or change.only_adds_runs
    sample_notes = looks.describe_sample(
        look.runs, look.omitted_runs, is_exhausted=lacks_runs and look.is_last
    )

    runs = finding.measured.trials if isinstance(finding.measured, Proportion) else 0
    shared_details: dict[str, Any] = {
        "metric": bound.metric,
        "hosts": bound.hosts,
        "limits": (replace(bound, formula="") if computed_limit else bound).limits,
        **computed_limit,
        "runs": runs,
        "percentiles": [*run_limits.measure_percentiles(bound, cell, tables)] if runs else [],
        **claim_scope.describe_scope(bound, tables, index),
        "change": serialize_change(change),
    }
    if lacks_runs and look.next_runs:
        shared_details["next_runs"] = look.next_runs
    if finding.measured and finding.details:
        shared_details |= finding.details[0]
    details = tuple({"cell": int(each), **shared_details} for each in cell.rows["cell"].unique())
    return replace(verdict, details=details, notes=(*verdict.notes, *sample_notes))


def _use_interval_of_table(
    verdict: Verdict, bound: Bound, finding: Finding, statistics: Mapping[str, Any]
) -> Verdict:
    """Returns a verdict on a mean or percentile with the same interval as the results table."""
    # Only the sequential test of `means.py` records a `cap`, the upper limit it puts on the values.
    is_sequential = bool(finding.details) and "cap" in finding.details[0]
    if not (finding.measured and (bound.mean or is_sequential or bound.metric in PERCENTILES)):
        return verdict
    low, high = statistics.get("low"), statistics.get("high")
    return replace(
        verdict,
        low=math.nan if low is None else low,
        high=math.nan if high is None else high,
        level=_TABLE_LEVEL,
    )


def _test_with_flaws(
    bound: Bound, cell: ComparableRuns, tables: RunTables, flaws: Sequence[Flaw], alpha: float
) -> tuple[Finding, Change | None]:
    """Tests a bound, and rules out each verdict that a flaw of the measurement could have caused.
    `p_support` and `p_refute` are the p-values for confirming and for refuting the claim."""
    finding, change = _apply_test(bound, cell, tables, alpha)
    if bound.least is not None and any(flaw.bias is Bias.TOO_LOW for flaw in flaws):
        # A measurement that is too low can refute only the upper limit.
        p_refute = 1.0
        if bound.most is not None:
            upper_limit = replace(bound, least=None)
            on_upper_limit, _ = _apply_test(upper_limit, cell, tables, alpha)
            p_refute = on_upper_limit.p_refute
        finding = replace(finding, p_refute=p_refute)
        if bound.most is None and finding.p_support <= alpha:
            flaws = [flaw for flaw in flaws if flaw.bias is not Bias.TOO_LOW]
    no_verdict_reasons = (
        *(flaw.reason for flaw in flaws if flaw.bias is Bias.UNKNOWN),
        *finding.no_verdict_reasons,
    )
    no_support_reasons = tuple(flaw.reason for flaw in flaws if flaw.bias is not Bias.UNKNOWN)
    if flaws:
        # More runs would have the same flaws.
        fallback = change if finding.no_verdict_reasons else None
        change = next((flaw.remedy for flaw in flaws if flaw.remedy), fallback)
        finding = replace(finding, needed_runs=0)
    # Notes are always printed, so they explain why a value within its limit leaves the claim open.
    notes = () if no_verdict_reasons or finding.p_refute <= alpha else no_support_reasons
    finding = replace(
        finding,
        no_verdict_reasons=no_verdict_reasons,
        no_support_reasons=no_support_reasons or finding.no_support_reasons,
    )
    return replace(finding, notes=(*finding.notes, *notes)), change


def _apply_test(
    bound: Bound, cell: ComparableRuns, tables: RunTables, alpha: float
) -> tuple[Finding, Change | None]:
    """Returns the result of the test that suits the bound, and a change to the experiment that
    would decide it, or None."""
    if not bound.applies_to_mean:
        return run_limits.evaluate_runs(bound, cell, tables, alpha)
    if bound.metric in PERCENTILES:
        return percentile_limits.evaluate_percentile(bound, cell, tables)
    if means.is_load(bound.metric, cell.cells[0]):
        return load_limits.evaluate_load(bound, cell, tables, alpha)
    return means.evaluate_mean(bound, cell, tables)
