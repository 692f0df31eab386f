"""Draws the general plot of a sweep. It reads one trial at a time to save memory."""

from collections.abc import Sequence
from pathlib import Path

from testbed.errors import warn_plugin_failed
from testbed.evaluation.rows.cell_row import Row
from testbed.records import atomic_files
from testbed.records.tables import RunTables
from testbed.reports import plots, redraw
from testbed.reports.plots import scope
from testbed.reports.plots.general import cells
from testbed.reports.plots.standard import overview
from testbed.reports.plots.view import OVERVIEW, View
from testbed.summary.conditions.changed_settings import Manifest


class SweepPlot:
    def __init__(self) -> None:
        self._cells: list[cells.PlotCell] = []
        self._manifest: Manifest = {}

    def add(self, trial: RunTables, rows: Sequence[Row]) -> None:
        self._cells += cells.make_cells(trial, rows)
        self._manifest = trial.manifest  # trials differ only in the swept settings

    def write(self, sweep_dir: Path) -> dict[str, Path]:
        """Draws and saves the overview plot, and returns its PNG file by name; empty if nothing
        varies. Raises `ResultsError`."""
        view = View(random=redraw.find_random_settings([sweep_dir]))
        try:
            conditions = [cell.conditions for cell in self._cells]
            note = scope.describe_changes([self._manifest], conditions)
            figure = overview.of_cells(cells.add_verdicts(self._cells), view, note)
        except Exception as error:
            warn_plugin_failed(f"plot {OVERVIEW} is", error, overview.__file__)
            return {}
        sketched = [plots.PendingPlot(OVERVIEW, overview, (), {"": figure})] if figure else []
        with atomic_files.plots_lock(sweep_dir / "plots"):
            return plots.write(sketched, sweep_dir / "plots")
