"""Plots of run directories. Each file is a plot, and its name is the name of the plot.

A plot file has `TITLE`, `CLAIMS` (numbers of the claims that it shows), `NEEDS` (what runs it
needs) and `draw(tables)`, which returns a figure, or None if there is no data for it. A plot of
several figures returns a dict of them, whose keys are added to the plot's name. A plot of metrics
against a setting is a call of `_general.draw`.

The numbers of each figure are written beside it as CSV: the DataFrame of `table(tables)` if the
plot has that function, or else the points drawn. For more such tables it has `FURTHER`, a dict of
functions whose keys are added to the name of the file.

A plot that only shows one kind of run may name it, as in `KIND = "stream"`. It is not tried without
such runs, which saves time. If it has `fits(tables)`, and that is false, it is drawn only by name
or for a validation.

Plots load matplotlib, which takes half a second, so they are imported only when one is drawn.
"""

from testbed.reports.plots._registry import PendingPlot, draw, every, load, sketches, write
from testbed.reports.plots._view import PROTOCOL_ORDER, View, names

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
