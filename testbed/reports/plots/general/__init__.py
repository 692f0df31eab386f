"""The general plot: any metric against any setting.

`cells` reads the settings and the summary row of each cell. `layout` assigns each varying setting
to the x axis, the lines or the panels, and `name_lookup` resolves the names that a user typed.
`points` computes the values to draw, using `predictions` for theory and `censoring` for unfinished
runs. `plot_data` arranges them in panels, `plot_axes` sets up the axes, and `drawing` makes the
figure with its `footnote`. These use `scales`, `marks` and `labels`.

`trade_off` is the plot with a metric on both axes, whose points `point_names` names. `by_router`
splits a cell's load by router, and `by_subnet` its arrival times by subnet. If cells have different
kinds of run, such as streams and single multicasts, `by_kind` decides which kind supplies each
metric. `comparable_parts` gives totals and partial costs separate panels. `growth_lines` fits the
growth rates that a user claims. `by_size` draws the lines that a named plot declares, and `pooling`
joins their cells from several directories. `over_time` has the time on the x axis.
"""

from testbed.reports.plots.general.cells import PlotCell, cells_of
from testbed.reports.plots.general.drawing import draw
from testbed.reports.plots.general.plot_axes import LONG_MS
from testbed.reports.plots.general.plot_data import Goal
from testbed.reports.plots.view import View

__all__ = ["LONG_MS", "Goal", "PlotCell", "View", "cells_of", "draw"]
