"""Fits a line to each growth rate that a user claims, such as `rounds_to_all = O(log N)`.

The line is fitted to the smaller sizes, and extrapolated to the largest size. A last mean above the
line therefore shows that the metric grows faster than claimed.
"""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
from matplotlib.lines import Line2D

from testbed.analysis.stats import growth_tests
from testbed.evaluation.rows import figures
from testbed.reports.plots.general.cells import PlotCell, group_cells
from testbed.reports.plots.general.layout import Layout
from testbed.reports.plots.general.marks import Style
from testbed.reports.plots.style import theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK

FOOTNOTE = "Pale lines: the claimed growth rate, fitted without the largest size."
_DASHES = ((0, (1, 0.7)), (0, (2.5, 1)), (0, (3, 0.7, 1, 0.7)))
"""The dash patterns. All lines are dashed, because in a legend a solid line would look like the
symbol for a theoretical prediction."""


class GrowthLine(NamedTuple):
    """One growth rate, fitted to one series of sizes."""

    metric: str
    growth_rate: str
    cells: Sequence[PlotCell]
    values: dict[float, float]
    """The fitted value for each number of hosts, in the unit of the plot."""


def fit_lines(cells: Sequence[PlotCell], layout: Layout) -> Iterator[GrowthLine]:
    """Yields a line for each claim and series, if the x axis shows the number of hosts."""
    if layout.kind != "lines" or layout.x != ("nodes",):
        return
    for metric in layout.y:
        # A cell has `routers` if the plot has split it to show the load of single routers.
        whole_cells = [cell for cell in cells if cell.shows(metric) and cell.routers is None]
        # The cells of a series agree in the settings that select the line (`hue`), its place on a
        # colour scale (`shade`) and the panel (`col`).
        for series in group_cells(whole_cells, (*layout.hue, *layout.shade, *layout.col)).values():
            yield from _fit_series(series, metric)


def _fit_series(cells: Sequence[PlotCell], metric: str) -> Iterator[GrowthLine]:
    """Yields the fitted line of each growth rate that is claimed for a metric in a series of sizes.
    There is none if a mean is missing, is only a lower bound, or has no standard error."""
    # A row stores the claimed growth rates under "laws", and the rate itself under "law".
    claims = (claim for cell in cells for claim in cell.row.get("laws", ()))
    for rate in dict.fromkeys(claim["law"] for claim in claims if claim["metric"] == metric):
        means = {
            cell.row["nodes"]: figures.make_figure(metric).mean(cell.row).estimate for cell in cells
        }
        is_known = all(math.isfinite(mean.value + mean.se) for mean in means.values())
        is_censored = any(metric in cell.lower_bounds for cell in cells)
        if is_known and not is_censored and (predict := growth_tests.fit_line(means, rate)):
            sizes = sorted({*means, *map(round, np.geomspace(min(means), max(means), 32))})
            yield GrowthLine(metric, rate, cells, {nodes: predict(nodes) for nodes in sizes})


def choose_style(growth_rate: str, lines: Sequence[GrowthLine], colour: str) -> Style:
    """Returns the style of a pale line behind the means. Each growth rate has its own dashes."""
    rates = [*dict.fromkeys(line.growth_rate for line in lines)]
    dashes = _DASHES[rates.index(growth_rate) % len(_DASHES)]
    return {
        "color": theme.tint(colour, 0.45),
        "ls": dashes,
        "lw": theme.scale_mark(4),
        "zorder": 1.7,
    }


def make_legend_entries(lines: Sequence[GrowthLine]) -> list[tuple[Line2D, str]]:
    return [
        # `INK` is the neutral text colour, and `rename` applies the user's replacements of labels.
        (Line2D([], [], **choose_style(rate, lines, INK)), rename(f"claimed: {rate}"))
        for rate in dict.fromkeys(line.growth_rate for line in lines)
    ]
