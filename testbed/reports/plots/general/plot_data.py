"""Computes what the general plot shows: its points, its series and their styles, and which of them
go into each panel.

The *general plot* shows any metrics against any settings, with one point per cell. Its `Layout` has
the metrics (`y`), and the settings that select the x position (`x`), the line (`hue`), the place on
a colour scale (`shade`) and the panel (`col`). `layout.view` has the user's options. A dot plot
lists categories on its y axis, and a trade-off plot shows one metric against another.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import chain, product
from typing import NamedTuple

from testbed.experiment.expect.bound import Bound
from testbed.reports.plots.general import (
    comparable_parts,
    growth_lines,
    marks,
    points,
    predictions,
)
from testbed.reports.plots.general.cells import (
    PlotCell,
    group_cells,
    list_distinct_values,
)
from testbed.reports.plots.general.layout import Layout
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.general.verdicts import (
    Claim,
    find_bound,
    get_percentiles,
    list_lines,
)
from testbed.reports.plots.style import theme

MAX_PANELS_PER_ROW = {"": 4, "page": 4, "column": 1}
"""The maximum number of panels side by side, for the screen ("") and for each paper size."""
MAX_CELLS_WITH_PREDICTIONS = 200
"""A plot of more cells shows no predictions, because computing them would take longer than
drawing."""


class Goal(NamedTuple):
    """A target value of a metric, which is drawn as a horizontal line."""

    metric: str
    value: float
    label: str


class Panel(NamedTuple):
    """One pair of axes: its metric, the settings that the metric is plotted against, and its
    cells."""

    metric: str
    x: tuple[str, ...]
    cells: Sequence[PlotCell]
    part: str = ""
    """If the metric has separate panels for figures that are not comparable, the title of this
    one; see `comparable_parts`."""


@dataclass
class PlotData:
    """The contents of one general plot. Points are keyed by (metric, cell)."""

    cells: Sequence[PlotCell]
    layout: Layout
    predict: predictions.Predict | None
    """Returns the mean that theory predicts; None if no predictions are drawn."""
    goal: Goal | None = None
    omitted_label_count: int = 0
    """The number of point labels, such as "59 of 60" (finished runs), that did not fit."""
    axis_notes: dict[str, None] = field(default_factory=dict)
    """Sentences for the footnote about the user's scales and axis labels, as an ordered set."""
    has_long_claims: bool = field(default=False, init=False)
    """Whether the claims are too long to stand above the panels."""

    @property
    def is_dot_plot(self) -> bool:
        return self.layout.kind == "dots"

    @cached_property
    def points(self) -> Mapping[tuple[str, PlotCell], Point]:
        shows_predictions = (
            self.layout.kind != "scatter" and len(self.cells) <= MAX_CELLS_WITH_PREDICTIONS
        )
        predict = self.predict if shows_predictions else None
        metrics_and_cells = (
            (name, cell) for name in self.layout.y for cell in self.select_cells_showing(name)
        )
        # If `cell.subnet` is set, the point covers only that subnet, and gets no prediction.
        return {
            (name, cell): points.make_point(cell, name, None if cell.subnet else predict)
            for name, cell in metrics_and_cells
        }

    @cached_property
    def parts(self) -> Mapping[str, Mapping[str, Sequence[PlotCell]]]:
        """For each metric, the groups of cells whose values are comparable, by their title. For
        example, the total cost of a protocol that stops is not comparable with the cost so far of
        one that keeps sending. Each group gets its own panel. If the caller has fixed the number of
        panels, there is only one group, and the axis label states the difference."""
        if self.layout.view.panels or self.layout.kind == "trade_off":
            return {name: {"": self.select_cells_showing(name)} for name in self.layout.y}
        # With `_shares_cost_panel`, total and partial costs stay in one panel.
        split = partial(
            comparable_parts.split_cells, shares_cost_panel=self.layout.view._shares_cost_panel
        )
        return {name: split(name, self.select_cells_showing(name)) for name in self.layout.y}

    @cached_property
    def percentiles(self) -> Mapping[float, Mapping[tuple[str, PlotCell], float]]:
        """For each percentile that the user's claims limit, its value at each point."""
        by_rank: dict[float, dict[tuple[str, PlotCell], float]] = {}
        for metric, cell in self.points if self.layout.kind in ("lines", "dots") else ():
            for rank, value in get_percentiles(cell.row, metric).items():
                by_rank.setdefault(rank, {})[metric, cell] = value
        return by_rank

    @cached_property
    def claimed_growth(self) -> list[growth_lines.GrowthLine]:
        return [*growth_lines.fit_lines(self.cells, self.layout)]

    @cached_property
    def styles(self) -> Mapping[PlotCell, marks.Style]:
        hue_settings = self.layout.hue or ("protocol",)
        # `has_curves` means that a trade-off plot joins the points of each series.
        has_lines = self.layout.kind == "lines" or self.layout.has_curves
        styles = marks.choose_styles(self.cells, hue_settings, has_lines)
        for name in self.layout.shade:
            shade_values = list_distinct_values(self.cells, name)
            styles = {
                cell: marks.apply_colour_scale(style, cell.settings[name], shade_values)
                for cell, style in styles.items()
            }
        return styles

    @cached_property
    def series(self) -> list[list[PlotCell]]:
        """Returns the cells of each series, which is one line or one colour of dots."""
        return [*group_cells(self.cells, self.layout.hue).values()]

    @cached_property
    def grid(self) -> Mapping[tuple[int, int], Panel]:
        """Returns the panels by row and column.

        Usually each metric has a row of panels. In a dot plot, or if each metric has only one
        panel, the metrics stand side by side instead. A row that is too long is wrapped.
        """
        y_axes = [(metric, part) for metric in self.layout.y for part in self.parts[metric]]
        x_axes = [self.layout.x] if self.is_dot_plot else [(name,) for name in self.layout.x]
        x_and_cells = [*product(x_axes, group_cells(self.cells, self.layout.col).values())]
        rows = []
        max_columns = MAX_PANELS_PER_ROW[theme.paper_size()]
        if self.is_dot_plot or len(x_and_cells) == 1:
            for x, cells in x_and_cells:
                rows.append([Panel(metric, x, cells, part) for metric, part in y_axes])
            max_columns = min(max_columns, 3)
        else:
            for metric, part in y_axes:
                rows.append([Panel(metric, x, cells, part) for x, cells in x_and_cells])
            max_columns = max(max_columns, 2)
        rows_per_group = math.ceil(len(rows[0]) / max_columns)
        panels_per_row = math.ceil(len(rows[0]) / rows_per_group)
        return {
            (rows_per_group * row + index // panels_per_row, index % panels_per_row): panel
            for row, panels in enumerate(rows)
            for index, panel in enumerate(panels)
        }

    def select_cells_showing(self, metric: str) -> list[PlotCell]:
        return [cell for cell in self.cells if cell.shows(metric)]

    def select_drawn_cells(self, panel: Panel) -> list[PlotCell]:
        in_part = {*self.parts[panel.metric][panel.part]}
        return [cell for cell in panel.cells if cell in in_part]

    def list_claims(self, panel: Panel) -> list[Claim]:
        """Returns the claims that are written above a panel."""
        return [] if self.has_long_claims else find_claims(panel.metric, panel.cells)

    def list_bound_limits(self, metric: str) -> list[float]:
        """Returns the values of the user's thresholds on a metric, which are drawn as lines."""
        limits: list[float] = []
        for claim in find_claims(metric, self.cells):
            limits += chain(*map(list_lines, find_bounds(claim, self.cells).values()))
        return limits


def find_claims(metric: str, cells: Sequence[PlotCell]) -> list[Claim]:
    claims = (claim for cell in cells if cell.shows(metric) for claim in cell.claims)
    return [claim for claim in dict.fromkeys(claims) if claim.metric == metric]


def find_bounds(claim: Claim, cells: Sequence[PlotCell]) -> dict[PlotCell, Bound]:
    """Returns a claim's numeric limit for each cell that it applies to."""
    found = {cell: find_bound(claim, cell.row) for cell in cells if claim in cell.claims}
    return {cell: bound for cell, bound in found.items() if bound}
