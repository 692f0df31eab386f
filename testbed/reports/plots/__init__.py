"""Plots of stored results.

Each module of `standard/`, `lecture/` and `studies/` defines the plot of the same name, which
`registry` finds and draws. `general/` plots any metric against any setting, and `style/` defines
how all plots look.

A plot module defines `TITLE` (a string literal, which reports read without importing the module),
`CLAIMS` (the IDs of the claims that it illustrates), `NEEDS` (a description of the runs that it
needs) and `draw(tables)`. `draw` returns a figure, or None if there is no data. It can also return
a dict of figures, whose keys are appended to the plot's name. To plot metrics against a setting,
call `general.draw`.

Each figure's data is saved next to it as CSV. The file contains the result of `table(tables)` if
the module defines that function, and otherwise the plotted points. `FURTHER` maps file name
suffixes to functions that return additional tables.

A plot can declare the kind of run that it needs, as in `KIND = "stream"`, so that no time is spent
on other results. If it defines `fits(tables)` and that returns false, the plot is drawn only when
requested by name or for a validation.

Importing matplotlib takes half a second, so plot modules are imported only when they are needed.
"""

from testbed.reports.plots.registry import PendingPlot, draw, every, load, sketches, write
from testbed.reports.plots.view import PROTOCOL_ORDER, View, names

__all__ = [
    "PROTOCOL_ORDER",
    "PendingPlot",
    "View",
    "draw",
    "every",
    "load",
    "names",
    "sketches",
    "write",
]
