"""The general plot: any metric against any setting.

`cells` reads the settings and the table's row of each cell. `layout` gives each setting that varies
a role: the x axis, the lines or the panels. `points` has the numbers, with those of `predictions`
and `censoring`. `drawing` makes the figure from `scales`, `marks` and `labels`. `by_router` makes
a cell for each router or level.
"""

from testbed.reports.plots._general.cells import Cell, cells_of
from testbed.reports.plots._general.drawing import LONG_MS, Goal, draw
from testbed.reports.plots._view import View

__all__ = ["LONG_MS", "Cell", "Goal", "View", "cells_of", "draw"]
