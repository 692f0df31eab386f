"""Reads the summary of a stored result, for the files that `testbed report` makes of its table."""

import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from testbed.errors import Notice
from testbed.evaluation.effects import chosen_metrics
from testbed.evaluation.rows import cell_row, cell_summary
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.stored import result_tables, sweep_trials
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.summary.answer import metric_lines


class StoredRows(NamedTuple):
    """The rows of one experiment or sweep."""

    rows: Sequence[Row]
    tables: Sequence[RunTables]
    swept: Sequence[str]
    origin: dict[str, str]
    """In a validation, the experiment's name and its evidence; otherwise empty."""
    points: Sequence[dict[str, Any]] = ()
    """In a sweep, the swept settings of each trial."""


def load(
    folder: Path, chosen: Sequence[str] = (), loaded: Sequence[RunTables] = ()
) -> list[StoredRows]:
    """Loads the summary rows of a stored result or sweep, with one entry for each experiment of a
    validation. The `chosen` metrics replace the stored choice, and a warning names missing ones.
    `loaded` are used in place of the stored tables."""
    found = []
    if (folder / run_directory.SWEEP).is_file():
        trials = sweep_trials.load(folder, chosen, loaded)
        rows = [
            cell_row.add_point(r, t.point)
            for t in trials
            for r in cell_summary.summarize_cells(t.tables)
        ]
        points = [each.point for each in trials]
        found.append(StoredRows(rows, [each.tables for each in trials], [*points[0]], {}, points))
    else:
        is_validation = result_tables.list_run_directories(folder) != [folder]
        for stored in loaded or result_tables.load_tables(folder):
            tables = chosen_metrics.with_chosen_metrics(stored, chosen) if chosen else stored
            name = tables.manifest["experiment"]["name"]
            origin = {"experiment": name, "evidence": tables.evidence} if is_validation else {}
            found.append(StoredRows(cell_summary.summarize_cells(tables), [tables], (), origin))
    for text in metric_lines.describe_missing([row for each in found for row in each.rows], ()):
        warnings.warn(f"warning: {text}", Notice, stacklevel=1)
    return found
