"""Prepares the plot of results that mix kinds of run, such as single multicasts and saturated runs.
Interactive sessions have such results. Each metric is drawn from the cells of one kind."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from testbed.evaluation.rows import figures, run_kinds
from testbed.evaluation.rows.cell_row import Row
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
    return _assign_to_kinds(cells, view, run_kinds.split_by_kind([cell.row for cell in cells]))


def _assign_to_kinds(
    cells: Sequence[PlotCell], view: View, rows_by_kind: Mapping[str, Sequence[Row]]
) -> tuple[Sequence[PlotCell], View]:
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


def assign_joined_metrics(cells: Sequence[PlotCell], view: View) -> Sequence[PlotCell]:
    """Returns the cells for a plot of the metrics `view.y` against each other. The metrics are
    assigned as in `assign_metrics`, also across results, unless no configuration would then have
    all of them."""
    rows_by_kind: dict[str, list[Row]] = {}
    for cell in sorted(cells, key=_is_saturated):
        rows_by_kind.setdefault(run_kinds.classify_row(cell.row), []).append(cell.row)
    assigned, _ = _assign_to_kinds(cells, view, rows_by_kind)
    for joined in join_cells(assigned).values():
        if all(any(cell.shows(name) for cell in joined) for name in view.y):
            return assigned
    return [cell for cell in cells if all(name in cell.row for name in view.y)] or cells


def join_cells(cells: Sequence[PlotCell]) -> dict[PlotCell, list[PlotCell]]:
    """Groups the cells that have the same settings, but supply different metrics. Each group is
    represented by its first cell, which is a saturated one only if there is no other."""
    joined: dict[PlotCell, list[PlotCell]] = {}
    groups_by_settings: dict[frozenset[object], list[PlotCell]] = {}
    for cell in sorted(cells, key=_is_saturated):
        if cell.metrics is None:
            joined[cell] = [cell]
            continue
        group = groups_by_settings.setdefault(frozenset(cell.settings.items()), [])
        if any(each.metrics == cell.metrics for each in group):
            joined[cell] = [cell]
        else:
            group.append(cell)
            joined[group[0]] = group
    return joined


def _is_saturated(cell: PlotCell) -> bool:
    return figures.is_saturated([cell.row])
