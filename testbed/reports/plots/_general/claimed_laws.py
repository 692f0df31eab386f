"""The lines of the laws that a user claims, such as `rounds_to_all = O(log N)`.

A line is the verdict's own fit through the smaller sizes, continued to the largest size. So a last
mean above the line shows the excess.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from matplotlib.lines import Line2D

from testbed.analysis.summaries import _claimed_laws, figures
from testbed.reports.plots import _style
from testbed.reports.plots._general.cells import PlotCell, group_cells
from testbed.reports.plots._general.layout import Layout
from testbed.reports.plots._general.marks import Style
from testbed.reports.plots._renaming import rename

FOOTNOTE = "Pale lines: the claimed law, fitted without the largest size."
_DASHES = ((0, (1, 0.7)), (0, (2.5, 1)), (0, (3, 0.7, 1, 0.7)))
"""In a legend, a solid line would look like the mark of a prediction."""


class LawLine(NamedTuple):
    """One law, fitted to one series of sizes."""

    metric: str
    law: str
    cells: Sequence[PlotCell]
    values: dict[float, float]
    """By the number of hosts, in the unit of the plot."""


def fit_lines(cells: Sequence[PlotCell], layout: Layout) -> Iterator[LawLine]:
    """Yields a line for each claim and series that can be judged, if the x axis has the size."""
    if layout.kind != "lines" or layout.x != ("nodes",):
        return
    for metric in layout.y:
        whole_cells = [cell for cell in cells if cell.shows(metric) and cell.routers is None]
        for series in group_cells(whole_cells, (*layout.hue, *layout.shade, *layout.col)).values():
            yield from _fit_series(series, metric)


def _fit_series(cells: Sequence[PlotCell], metric: str) -> Iterator[LawLine]:
    """The cells may come from results with different claims, so each law is judged alone."""
    claims = [(cell, law) for cell in cells for law in cell.row.get("laws", ())]
    factor = figures.figure(metric).factor
    for name in dict.fromkeys(law["law"] for _, law in claims if law["metric"] == metric):
        own = {cell: law for cell, law in claims if (law["metric"], law["law"]) == (metric, name)}
        for verdict in _claimed_laws.judge([{**c.row, "laws": [law]} for c, law in own.items()]):
            for curve in verdict.curves:
                values = {point["x"]: factor * point["predicted"] for point in curve["points"]}
                yield LawLine(metric, name, [*own], values)


def choose_style(law: str, lines: Sequence[LawLine], colour: str) -> Style:
    """Returns the style of a pale line behind the means. The laws of a plot differ in dashes."""
    laws = [*dict.fromkeys(line.law for line in lines)]
    dashes = _DASHES[laws.index(law) % len(_DASHES)]
    return {
        "color": _style.tint(colour, 0.45),
        "ls": dashes,
        "lw": _style.scale_mark(4),
        "zorder": 1.7,
    }


def make_legend_entries(lines: Sequence[LawLine]) -> list[tuple[Line2D, str]]:
    return [
        (Line2D([], [], **choose_style(law, lines, _style.INK)), rename(f"claimed: {law}"))
        for law in dict.fromkeys(line.law for line in lines)
    ]
