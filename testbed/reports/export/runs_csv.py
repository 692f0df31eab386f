"""Writes the runs of a result as CSV: a row for each run, with the metrics of `table.csv`.

The mean of a column over a cell's rows is the mean in the table. So a void run has no values, and a
time that a run never reached is `inf`: an empty field would hide the failure.
"""

import math
import warnings
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed.analysis import metrics
from testbed.errors import Notice
from testbed.evaluation.effects import row_results
from testbed.evaluation.effects.compared_measures import Measure
from testbed.evaluation.rows import figures, run_kinds, run_values
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.reports import stored_rows
from testbed.reports.export import table_csv
from testbed.reports.export.table_csv import Record
from testbed.spelling import join_words

_Run = Mapping[Any, Any]
"""A row of `run_values.tabulate_runs_with_loads`."""

_NOT_PER_RUN = "not counted per run"


def format_stored_csv(folder: Path, chosen: Sequence[str] = ()) -> str:
    """Returns the runs of a stored result, sweep or validation as CSV. The `chosen` metrics replace
    the stored choice. Warnings name the columns whose means would mislead."""
    records = []
    for stored in stored_rows.load(folder, chosen):
        for record in _list_records(stored):
            records.append(stored.origin | record)
    _warn_of_gaps(records)
    return table_csv.format_csv(records, infinity="inf")


def _list_records(stored: stored_rows.StoredRows) -> Iterator[Record]:
    runs_by_row = dict(zip(map(id, stored.rows), _list_runs_of_cells(stored), strict=True))
    for kind, rows in run_kinds.split_by_kind(stored.rows).items():
        shown = row_results.choose_figures(rows)
        measures = table_csv.choose_measures([*filter(figures.has_result, rows)], shown)
        mismatches = [table_csv.describe_mismatches(measure, rows) for measure in measures]
        records_by_row = []
        for row in rows:
            runs = runs_by_row[id(row)]
            notes = {}
            for measure, mismatch in zip(measures, mismatches, strict=True):
                notes[measure.figure.metric] = _make_note(measure, row, runs, mismatch)
            records_by_row.append([_describe_run(run, notes, shown.topic) for run in runs])
        taken = {name for records in records_by_row for name in records[0]}
        settings = table_csv.list_settings(rows, kind, stored.swept, taken)
        for own, records in zip(settings, records_by_row, strict=True):
            for record in records:
                yield own | record


def _list_runs_of_cells(stored: stored_rows.StoredRows) -> Iterator[list[_Run]]:
    """Yields the runs of each of `stored.rows`."""
    for tables in stored.tables:
        for _, runs in run_values.tabulate_runs_with_loads(tables).groupby("cell"):
            yield [*runs.sort_values("run").to_dict("records")]


def _make_note(measure: Measure, row: Row, runs: Sequence[_Run], mismatch: str) -> str:
    """Returns the caveats about a metric in the runs of one cell."""
    name = measure.figure.metric
    if not figures.has_result(row):
        return ""
    has_values = any(not math.isnan(run.get(name, math.nan)) for run in runs)
    if metrics.load(name).OF != "run" and name in row and not has_values:
        return _NOT_PER_RUN
    note = table_csv.describe_measure(measure, row, mismatch)[f"{name}_note"]
    return f"no mean: {note}" if measure.obstacle(row) else str(note)


def _describe_run(run: _Run, notes: Mapping[str, str], topic: figures.ResultKind | None) -> Record:
    """`notes` has an entry for each metric to show."""
    record = {"run": run["run"], "valid": "no" if run["voided"] else "yes"}
    record["valid_note"] = run["reasons"] if run["voided"] else ""
    for name, note in notes.items():
        record[name] = run.get(name)
        record[f"{name}_note"] = "" if run["voided"] else note
    if topic and topic.best is not None:
        share = run.get(topic.metric, math.nan)
        record.setdefault("coverage", 1 - share if topic.best == 0 else share)
    return record


def _warn_of_gaps(records: Sequence[Record]) -> None:
    infinite: Counter[str] = Counter()
    pooled: dict[str, None] = {}
    for record in records:
        for name, value in record.items():
            if f"{name}_note" not in record:  # a setting
                continue
            if value == math.inf:
                infinite[name] += 1
            if record[f"{name}_note"] == _NOT_PER_RUN:
                pooled[name] = None
    for name, count in infinite.items():
        text = (
            f"warning: {name} is inf (never reached) in {count:,} of {len(records):,} runs; "
            "spreadsheets skip these values, so their means and medians will be too low"
        )
        warnings.warn(text, Notice, stacklevel=1)
    if percentiles := [name for name in pooled if name in PERCENTILES]:
        text = (
            f"warning: single runs have no {join_words(percentiles)}, because percentiles cover "
            "all runs together; omit --runs to export them"
        )
        warnings.warn(text, Notice, stacklevel=1)
    if loads := [name for name in pooled if name not in PERCENTILES]:
        text = (
            f"warning: some runs were counted together, so they have no {join_words(loads)}; "
            "omit --runs to export the means"
        )
        warnings.warn(text, Notice, stacklevel=1)
