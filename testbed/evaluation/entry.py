"""Turns the tables of an experiment, a script or a sweep into rows, comparisons and verdicts.

Every command and the Python API call `evaluate`, so they agree on a result.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

from testbed import spelling
from testbed.evaluation.effects.comparison_table import Table, make_table
from testbed.evaluation.expect import remedy_commands, remedy_text, user_claims
from testbed.evaluation.rows import cell_row, cell_summary, figures, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.stored import run_verdicts
from testbed.records.tables import RunTables
from testbed.verdicts.verdict import Verdict


class SweepTrial(NamedTuple):
    tables: RunTables
    point: Mapping[str, Any]
    """The value of each swept setting."""
    fields: Mapping[str, Any] = {}
    """Further fields for each of the trial's rows, such as its number."""


@dataclass(frozen=True)
class Evaluation:
    """The rows and verdicts of a result. It needs no tables to compare the rows, so a caller that
    has kept only the rows and verdicts can make one from them."""

    rows: list[Row]
    verdicts: Sequence[Verdict] = ()
    swept: Sequence[str] = ()
    """The settings that a sweep has varied."""

    @cached_property
    def rows_by_kind(self) -> dict[str, Sequence[Row]]:
        """The rows of each kind of run. Only a script can save several kinds in one result."""
        return run_kinds.split_for_answer(self.rows)

    @cached_property
    def comparisons(self) -> dict[str, Table]:
        """The tested differences between the rows, for each kind of run that has a result."""
        tables = {}
        for kind, rows in self.rows_by_kind.items():
            if any(map(figures.has_result, rows)):
                label = kind if kind == run_kinds.SATURATED else ""
                tables[kind] = make_table(rows, self.swept, label)
        return tables

    @cached_property
    def series_verdicts(self) -> list[Verdict]:
        """The verdicts on the user's growth rates and comparisons, each of which spans several
        cells. If `verdicts` has none, they are computed from the rows."""
        known = [*filter(user_claims.is_series_verdict, self.verdicts)]
        return known or user_claims.evaluate_series(self.rows, self.swept)


def evaluate(
    result: RunTables | Iterable[SweepTrial],
    run_dir: Path | None = None,
    *,
    is_stored: bool = False,
) -> Evaluation:
    """Summarizes the tables of one run directory or the trials of a sweep, and tests the user's
    claims on them. Only one trial at a time is kept in memory.

    With a `run_dir`, the remedy of an open claim is a command for that directory. If the result
    `is_stored` there, its verdicts on built-in claims come first. The user's claims are always
    tested again, because an older version's verdict may be wrong.

    A new result has no verdicts on built-in claims yet. They are slow, so the runner calls
    `run_verdicts.evaluate_built_in_claims` after it has printed the rows.
    """
    if not isinstance(result, RunTables):
        return _evaluate_sweep(result)
    rows = cell_summary.summarize_cells(result)
    advise: remedy_text.Advise = remedy_text.describe_remedy
    if run_dir is not None:
        advise = partial(remedy_commands.write_command, run_dir, result.manifest)
    # The user of a script needs remedies in Python, even if a command shows the result.
    with spelling.in_python() if is_stored and "script" in result.manifest else nullcontext():
        thresholds = user_claims.evaluate_thresholds(result, {})
        verdicts = user_claims.combine_trials([thresholds], rows, (), advise)
    verdicts = [verdict for verdict in verdicts if verdict.runs or verdict.assumption]
    if is_stored and run_dir is not None:
        verdicts = [*run_verdicts.read_built_in_verdicts(run_dir, result), *verdicts]
    return Evaluation(rows, verdicts)


def _evaluate_sweep(trials: Iterable[SweepTrial]) -> Evaluation:
    rows: list[Row] = []
    swept: dict[str, None] = {}
    thresholds = []
    for tables, point, fields in trials:
        for row in cell_summary.summarize_cells(tables):
            rows.append(cell_row.add_point({**row, **fields}, point))
        swept |= dict.fromkeys(point)
        thresholds.append(user_claims.evaluate_thresholds(tables, point))
    return Evaluation(rows, user_claims.combine_trials(thresholds, rows, [*swept]), [*swept])
