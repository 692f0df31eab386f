"""Turns the tables of an experiment, a script or a sweep into rows, comparisons and verdicts.

Every command and the Python API call `evaluate`, so they agree on a result.
"""

from collections.abc import Iterable, Mapping
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from testbed import spelling
from testbed.evaluation.evaluation import Evaluation
from testbed.evaluation.expect import user_claims
from testbed.evaluation.rows import cell_row, cell_summary
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.stored import run_verdicts
from testbed.records.tables import RunTables
from testbed.verdicts.advice import remedy_commands, remedy_text


class SweepTrial(NamedTuple):
    """One trial of a parameter sweep: the experiment at one combination of the swept settings."""

    tables: RunTables
    point: Mapping[str, Any]
    """The value of each swept setting."""
    fields: Mapping[str, Any] = {}
    """Further fields for each of the trial's rows, such as its number."""


def evaluate(
    result: RunTables | Iterable[SweepTrial],
    run_dir: Path | None = None,
    *,
    is_stored: bool = False,
) -> Evaluation:
    """Summarizes the tables of one run directory or the trials of a sweep, and tests the user's
    claims on them. Only one trial at a time is kept in memory.

    An open (inconclusive) claim gets a *remedy*: advice on how to decide it. With a `run_dir`, that
    is a command for that directory. If the result `is_stored` there, its stored verdicts on
    built-in claims are listed first. The user's claims are always tested again, because an older
    version's verdict may be wrong.

    A new result has no verdicts on built-in claims yet. They are slow to compute, so the runner
    calls `run_verdicts.evaluate_built_in_claims` after it has printed the rows.
    """
    if not isinstance(result, RunTables):
        return _evaluate_sweep(result)
    rows = cell_summary.summarize_cells(result)
    advise: remedy_text.RemedyWriter = remedy_text.describe_remedy
    if run_dir is not None:
        advise = partial(remedy_commands.write_command, run_dir, result.manifest)
    # The user of a script needs remedies in Python, even if a command shows the result.
    with spelling.in_python() if is_stored and "script" in result.manifest else nullcontext():
        thresholds = user_claims.evaluate_thresholds(result, {})
        verdicts = user_claims.combine_trials([thresholds], rows, (), advise)
    # Drop the verdicts without runs, unless they name an unmet assumption as the reason.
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
