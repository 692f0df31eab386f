"""Plots of run directories. Each file is a plot, and its name is the name of the plot.

A plot file has `TITLE`, `CLAIMS` (numbers of the claims that it shows), `NEEDS` (what runs it
needs) and `draw(tables)`, which returns a figure, or None if there is no data for it. A plot of
several figures returns a dict of them, whose keys are added to the plot's name. A plot may have
`table(tables)`, which returns the numbers drawn as a DataFrame. They are written beside the figure
as CSV. For more such tables it has `FURTHER`, a dict of functions whose keys are added to the name
of the file. A plot that only shows one kind of run may name it, as in `KIND = "stream"`. It is not
tried without such runs, which saves time.

Plots load matplotlib, which takes half a second, so they are imported only when one is drawn.
"""

from testbed.reports.plots._registry import PendingPlot, draw, every, load, names, sketches, write

__all__ = ["PendingPlot", "draw", "every", "load", "names", "sketches", "write"]
