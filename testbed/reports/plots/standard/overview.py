"""Latency, coverage and load against the varied setting, or on the axes that you specify."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.evaluation.effects.chosen_metrics import request_metrics
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.general import (
    by_kind,
    by_router,
    by_subnet,
    layout,
    over_time,
    trade_off,
)

TITLE = "time, hosts reached and load against the varied setting"
NEEDS = "it needs runs that differ in a setting, or a metric that --y names"
CLAIMS: tuple[str, ...] = ()


def draw(tables: Sequence[RunTables], view: general.View | None = None) -> Figure | None:
    """Draws the overview of all cells in these run directories. `view` has the user's choice of
    metrics and settings, if any. Returns None if there is nothing to compare."""
    view = view or general.View()
    if over_time.is_requested(tables, view):
        return over_time.draw(tables, view)
    tables = [request_metrics(each, [view.x, *view.y]) for each in tables]
    if by_subnet.is_requested(tables, view):
        return of_cells(*by_subnet.split_cells(tables, view))
    return of_cells(*by_router.split_cells(tables, view))


def of_cells(
    cells: Sequence[general.PlotCell], view: general.View, note: str = ""
) -> Figure | None:
    """Draws the overview of some cells, and adds `note` to its footnote. Returns None if there is
    nothing to compare, unless `view` holds a choice of the user."""
    if trade_off.has_metric_as_x(cells, view):
        return trade_off.draw(cells, view, note)
    cells, view = by_kind.assign_metrics(cells, view)
    is_worth_drawing = view.is_chosen or (
        len(cells) > 1 and layout.choose_default_metrics(cells)[0]
    )
    return general.draw(cells, view, note=note) if is_worth_drawing else None
