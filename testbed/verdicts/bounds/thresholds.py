"""Gives a verdict on each of a user's numeric limits in each cell.

A `Bound` is a parsed claim; see `testbed.experiment.expect.expectations`. Each one is tested on its
own, with the error rate `ALPHA`, for each protocol, size and set of conditions. This module chooses
the test, and leaves the claim open (inconclusive) if a flaw of the measurement could have caused
the result.

A bound has the lower limit `least` and the upper limit `most`. An `Arm` has the runs of one
protocol under one set of conditions, with their measurements in `rows` and their settings in
`cells`. A `Finding` is a test result. Its `blocks` are reasons against any verdict, and its
`doubts` are reasons why the claim can be refuted but not confirmed. A `Change` is a suggestion that
would decide an open claim.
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
from testbed.records import planned_runs
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import (
    advice,
    cell_obstacles,
    claim_scope,
    load_limits,
    means,
    percentile_limits,
    reliability,
    run_limits,
    samples,
)
from testbed.verdicts.bounds.flaws import Bias
from testbed.verdicts.bounds.remedies import Change, serialize_change
from testbed.verdicts.selection import Arm
from testbed.verdicts.verdict import ALPHA, INCONCLUSIVE, Finding, Verdict, decide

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

    `summary` has the rows of the results table. A verdict on a mean reports their interval, and a
    claim on a load that begins with "mean" stays open without them.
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
    bound: Bound, cells: Sequence[Arm], tables: RunTables, summary: Mapping[int, Mapping[str, Any]]
) -> list[Verdict]:
    """Returns the verdicts on one bound. A test that needs a fixed sample size uses only the runs
    that were planned, and ignores those that were added for other claims."""
    recorded = samples.select_samples(bound, cells, tables)
    with_fixed_size = [
        index for index in recorded if means.needs_fixed_sample(bound, recorded[index].cells[0])
    ]
    planned_tables = planned_runs.select_planned_runs(tables) if with_fixed_size else tables
    planned = recorded
    if planned_tables is not tables:
        planned = samples.select_samples(bound, samples.list_cells(planned_tables), planned_tables)
    verdicts = []
    for index, sample in recorded.items():
        row = summary.get(index, {})
        if index in with_fixed_size and planned[index].runs < sample.runs:
            statistics = {**row, **row.get("planned", {})}.get(bound.metric, {})
            verdict = _evaluate_cell(bound, planned[index], planned_tables, statistics)
            verdicts.append(_note_ignored_runs(verdict, sample.runs))
        else:
            verdicts.append(_evaluate_cell(bound, sample, tables, row.get(bound.metric, {})))
    return verdicts


def _note_ignored_runs(verdict: Verdict, recorded_runs: int) -> Verdict:
    """Adds a note that the verdict uses only the planned runs among the `recorded_runs`."""
    note = planned_runs.describe_omission(recorded_runs - verdict.runs)
    details = tuple({**row, "recorded_runs": recorded_runs} for row in verdict.details)
    return replace(verdict, notes=(*verdict.notes, note), details=details)


def _evaluate_cell(
    bound: Bound, cell: Arm, tables: RunTables, statistics: Mapping[str, Any]
) -> Verdict:
    """Returns the verdict on one cell. If it is open, its details have the `change` to make.
    `statistics` is the entry for the bound's metric in the cell's row of the results table."""
    index = samples.get_cell_index(cell)
    computed_limit = {}
    with suppress(FormulaError):  # `find_obstacle` reports it
        if bound.formula:
            bound = cell_choice.apply_formula(bound, cell.cells[0])
            computed_limit["limit"] = bound.least if bound.most is None else bound.most
    finding, change = _test_with_flaws(bound, cell, tables, statistics)
    finding = replace(finding, notes=(*finding.notes, *advice.warn_of_percent_as_fraction(bound)))
    # An obstacle prevents a verdict whatever was measured, for example a missing metric.
    if obstacle := cell_obstacles.find_obstacle(bound, tables, index):
        finding = replace(
            finding, measured=None, blocks=(obstacle.reason,), doubts=(), needed_runs=0
        )
        change = obstacle.remedy

    [verdict] = decide([finding], {})
    if verdict.needed_runs:
        notes = (*verdict.notes, *means.suggest_median(bound, cell, tables))
        verdict = replace(verdict, notes=notes, more_runs=verdict.needed_runs - verdict.runs)
    verdict = _use_interval_of_table(verdict, bound, finding, statistics)
    if verdict.verdict != INCONCLUSIVE:
        change = None
    elif bound.of_mean and not (change or finding.blocks or finding.doubts):
        change = advice.suggest_runs_from_interval(verdict)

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
    if finding.measured and finding.details:
        shared_details |= finding.details[0]
    details = tuple({"cell": int(each), **shared_details} for each in cell.rows["cell"].unique())
    return replace(verdict, details=details)


def _use_interval_of_table(
    verdict: Verdict, bound: Bound, finding: Finding, statistics: Mapping[str, Any]
) -> Verdict:
    """Returns a verdict on a mean or percentile with the same interval as the results table."""
    # Only the sequential test of `means.py` (the betting test) records a cap on the values.
    has_betting_test = bool(finding.details) and "cap" in finding.details[0]
    if not (finding.measured and (bound.mean or has_betting_test or bound.metric in PERCENTILES)):
        return verdict
    low, high = statistics.get("low"), statistics.get("high")
    return replace(
        verdict,
        low=math.nan if low is None else low,
        high=math.nan if high is None else high,
        level=_TABLE_LEVEL,
    )


def _test_with_flaws(
    bound: Bound, cell: Arm, tables: RunTables, statistics: Mapping[str, Any]
) -> tuple[Finding, Change | None]:
    """Tests a bound, and rules out each verdict that a flaw of the figure could have caused."""
    flaws = [*reliability.find_flaws(bound, cell, tables)]
    if bound.of_mean:
        flaws += means.check_unfinished_values(bound, cell, tables)
    finding, change = _apply_test(bound, cell, tables, statistics)
    if bound.least is not None and any(flaw.bias is Bias.TOO_LOW for flaw in flaws):
        # A figure that is too low can refute only the upper limit.
        p_refute = 1.0
        if bound.most is not None:
            on_upper_limit, _ = _apply_test(replace(bound, least=None), cell, tables, statistics)
            p_refute = on_upper_limit.p_refute
        finding = replace(finding, p_refute=p_refute)
        if bound.most is None and finding.p_support <= ALPHA:
            flaws = [flaw for flaw in flaws if flaw.bias is not Bias.TOO_LOW]
    blocks = (*(flaw.reason for flaw in flaws if flaw.bias is Bias.UNKNOWN), *finding.blocks)
    doubts = tuple(flaw.reason for flaw in flaws if flaw.bias is not Bias.UNKNOWN)
    if flaws:
        fallback = change if finding.blocks else None  # more runs would have the same flaws
        change = next((flaw.remedy for flaw in flaws if flaw.remedy), fallback)
        finding = replace(finding, needed_runs=0)
    # Notes are always printed, so they explain why a figure within its limit leaves the claim open.
    notes = () if blocks or finding.p_refute <= ALPHA else doubts
    finding = replace(finding, blocks=blocks, doubts=doubts or finding.doubts)
    return replace(finding, notes=(*finding.notes, *notes)), change


def _apply_test(
    bound: Bound, cell: Arm, tables: RunTables, statistics: Mapping[str, Any]
) -> tuple[Finding, Change | None]:
    """Returns the result of the test that suits the bound, and a change to the experiment that
    would decide it, or None."""
    if not bound.of_mean:
        return run_limits.evaluate_runs(bound, cell, tables)
    if bound.metric in PERCENTILES:
        return percentile_limits.evaluate_percentile(bound, cell, tables)
    if means.is_load(bound.metric, cell.cells[0]):
        return load_limits.evaluate_load(bound, cell, tables, statistics)
    return means.evaluate_mean(bound, cell, tables)
