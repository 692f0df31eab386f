"""Prepares the plot of results that mix kinds of run, such as single multicasts and saturated runs.
Interactive sessions have such results. Each metric is drawn from the cells of one kind."""

from collections.abc import Sequence
from dataclasses import replace

from testbed.evaluation.rows import run_kinds
from testbed.reports.plots.general import layout
from testbed.reports.plots.general.cells import PlotCell
from testbed.reports.plots.view import View

_KIND_SETTINGS = frozenset({"kind", "sources", "messages"})
"""The settings by which the kinds of run differ."""


def assign_metrics(cells: Sequence[PlotCell], view: View) -> tuple[Sequence[PlotCell], View]:
    """Assigns each metric to one kind of run, and returns the cells and the view to draw.

    A load per round is taken from saturated runs if they have it, and any other metric from the
    first kind that has it. Nothing changes if there is only one kind, or if the view compares the
    kinds.
    """
    rows_by_kind = run_kinds.split_by_kind([cell.row for cell in cells])
    if len(rows_by_kind) < 2 or _KIND_SETTINGS & {view.x, view.hue, view.col}:
        return cells, view
    cells_by_kind = {
        kind: [cell for cell in cells if run_kinds.classify_row(cell.row) == kind]
        for kind in rows_by_kind
    }
    default_metrics = {
        kind: layout.choose_default_metrics(kind_cells)[0]
        for kind, kind_cells in cells_by_kind.items()
    }
    if default_metrics.get(run_kinds.SATURATED):
        claimed = layout.list_claimed(cells_by_kind[run_kinds.SATURATED])
        default_metrics[run_kinds.SATURATED] = [default_metrics[run_kinds.SATURATED][0], *claimed]
    kind_of_metric = {}
    for name in view.y or [name for names in default_metrics.values() for name in names]:
        kinds_with_metric = [
            kind for kind, rows in rows_by_kind.items() if any(name in row for row in rows)
        ]
        if not kinds_with_metric:  # the plot says which metrics there are
            return cells, view
        is_load = name.endswith("_per_round") and run_kinds.SATURATED in kinds_with_metric
        kind_of_metric[name] = run_kinds.SATURATED if is_load else kinds_with_metric[0]
    drawn_cells = [
        replace(
            cell,
            settings={
                name: value for name, value in cell.settings.items() if name not in _KIND_SETTINGS
            },
            metrics=frozenset(name for name in kind_of_metric if kind_of_metric[name] == kind),
        )
        for kind in dict.fromkeys(kind_of_metric.values())
        for cell in cells_by_kind[kind]
    ]
    return (
        (drawn_cells, replace(view, y=tuple(kind_of_metric))) if kind_of_metric else (cells, view)
    )
