"""The general plot: any metric against any setting.

`cells` reads the settings and the summary row of each cell. `layout` assigns each varying setting
to the x axis, the lines or the panels. `points` computes the values to draw, using `predictions`
for theory and `censoring` for unfinished runs. `drawing` makes the figure with the help of
`scales`, `marks` and `labels`. `trade_off` is the plot with a metric on both axes, whose points
`point_names` names. `by_router` splits a cell's load by router, and `by_subnet` its arrival times
by subnet. If cells have different kinds of run, such as streams and single multicasts, `by_kind`
decides which kind supplies each metric. `comparable_parts` gives totals and partial costs separate
panels. `claimed_laws` draws the growth rates that a user claims. `by_size` draws the lines
that a named plot declares, and `pooling` joins their cells from several directories. `over_time`
has the time on the x axis.
"""

from testbed.reports.plots.general.cells import PlotCell, cells_of
from testbed.reports.plots.general.drawing import LONG_MS, Goal, draw
from testbed.reports.plots.view import View

__all__ = ["LONG_MS", "Goal", "PlotCell", "View", "cells_of", "draw"]
