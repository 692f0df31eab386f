"""Draws the figure of the general plot: the series and limits in each panel, the titles and the
legend."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, product
from typing import Any

import pandas as pd
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.evaluation.effects.cheapest_cell import limits_differ
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import (
    growth_lines,
    labels,
    layout,
    marks,
    points,
    predictions,
)
from testbed.reports.plots.general.cells import (
    PlotCell,
    find_multivalued_settings,
    group_cells,
    list_distinct_values,
    make_comparable,
)
from testbed.reports.plots.general.footnote import Footnote
from testbed.reports.plots.general.plot_axes import PlotWithAxes
from testbed.reports.plots.general.plot_data import Goal, Panel, find_bounds, find_claims
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.general.verdicts import (
    list_lines,
    name_percentile,
)
from testbed.reports.plots.style import size_ticks, text_fitting, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK, View
from testbed.spelling import capitalize

SCREEN_WIDTHS = (7.4, 9.6, 12.0, 13.6)
"""The width in inches of a figure for the screen, with one to four panels side by side."""
DODGE = 0.25
"""The horizontal offset between two series at the same x, so that their markers do not hide each
other. The unit is the font size; 0.25 is half the width of a marker."""
CLAIM_FONT_SIZE, CLAIM_LINE_HEIGHT = 0.85, 1.1
"""The font size and line height of the claims above a panel, relative to the normal font size."""
MAX_CLAIM_LINES = 5
"""The most lines of claims and verdicts above a panel. If one panel needs more, all claims go into
the footnote, so that no verdict is more prominent than another."""


def draw(
    cells: Sequence[PlotCell],
    view: View,
    *,
    title: str = "",
    claim: str = "",
    note: str = "",
    predict: predictions.Predict = predictions.predict_mean,
    goal: Goal | None = None,
) -> Figure:
    """Draws the general plot of some cells. The default title names the metrics and the setting;
    `note` is added to the footnote. Raises `UsageError` if the view names a metric or setting that
    the cells lack."""
    cells = make_comparable(cells)
    by_size = group_cells(cells, ["nodes"]).values()
    claim_sets = {frozenset(claim for cell in group for claim in cell.claims) for group in by_size}
    if len(claim_sets) > 1 or limits_differ([cell.row for cell in cells]):
        # The cells meet different demands, so marking one as the cheapest would mislead.
        cells = [replace(cell, cheapest="") for cell in cells]
    plot = Plot(cells, layout.choose_layout(cells, view), predict, goal)
    with theme.style_context():
        return plot.make_figure(title or labels.make_title(cells, plot.layout), claim, note)


@dataclass
class Plot(PlotWithAxes):
    """Draws one general plot. Subclasses override single steps, for example to draw boxes."""

    def make_figure(self, title: str, claim: str, note: str) -> Figure:
        self._check_user_axes()
        rows, columns = (1 + max(indexes) for indexes in zip(*self.grid, strict=True))
        font_inches = theme.text_size() / 72
        width = theme.paper_width() or SCREEN_WIDTHS[columns - 1]
        panel_size = self._estimate_panel_size(width / font_inches, rows, columns)
        self.has_long_claims = any(
            len(self._make_claim_lines(panel, panel_size[0])) > MAX_CLAIM_LINES
            for panel in self.grid.values()
        )
        title_lines = bool(self.layout.col) + any(panel.part for panel in self.grid.values())
        height = font_inches * rows * (panel_size[1] + 3.6 + 1.6 * title_lines)
        for row in range(rows):
            panels = (panel for position, panel in self.grid.items() if position[0] == row)
            lines = max(len(self._make_claim_lines(panel, panel_size[0])) for panel in panels)
            height += font_inches * CLAIM_LINE_HEIGHT * lines
        figure, all_axes = theme.make_grid_canvas([*self.grid], width, height)
        for position, axes in zip(self.grid, all_axes, strict=True):
            if axes.figure is figure:
                self._draw_panel(axes, self.grid[position], panel_size)
                self._drop_repeated_labels(axes, *position)
            else:  # the caller has supplied these axes
                self._draw_panel(axes, self.grid[position], text_fitting.measure_axes(axes))
        if all_axes[0].figure is figure:
            extra_height = rows * max(map(size_ticks.measure_extra_height, all_axes))
            figure.set_figheight(height + font_inches * extra_height)
        theme.set_title(figure, claim, title)
        theme.set_footnote(figure, self._make_footnote(note))
        text_fitting.add_legend_above_panels(figure, all_axes, self._make_legend())
        plotted_values.attach_table(figure, self._make_table())
        return figure

    def _make_table(self) -> pd.DataFrame:
        """Returns the numbers for the CSV file."""
        varied_settings = find_multivalued_settings(self.cells)
        # `network` is a JSON string that repeats other settings, such as the loss.
        others = [name for name in varied_settings if name != "network"]
        settings = ["protocol", *self.layout.hue, *self.layout.col, *self.layout.x, *others]
        table = points.make_table(self.points.values(), [*dict.fromkeys(settings)])
        for line in self.claimed_growth:
            for row, (metric, cell) in enumerate(self.points):
                if metric == line.metric and cell in line.cells:
                    table.loc[row, line.growth_rate] = line.values.get(cell.row["nodes"], math.nan)
        return table

    def _make_mark_entries(self) -> list[tuple[Line2D, str]]:
        return marks.make_legend_entries([*self.points.values()], self.is_dot_plot)

    def _make_legend(self) -> text_fitting.Entries:
        mark_entries = self._make_mark_entries()
        has_one_protocol = (
            len(list_distinct_values(self.cells, "protocol")) == 1 and not self.layout.shade
        )
        hue = self.layout.hue or (("protocol",) if has_one_protocol and mark_entries else ())
        labelled_styles = [
            (self.styles[cell], labels.describe_group(cell, hue, self.cells))
            for cell, *_ in self.series
            if hue
        ]
        for name in self.layout.shade:
            labelled_styles = [
                (marks.recolour(style, theme.GREY), label) for style, label in labelled_styles
            ]
            shade_values = list_distinct_values(self.cells, name)
            swatch_style = {"lw": theme.text_size() / 3, "mfc": ""}
            for value in (
                shade_values[round(step * (len(shade_values) - 1) / 4)] for step in range(5)
            ):
                label = rename(labels.format_setting(name, labels.round_for_label(value)))
                labelled_styles.append(
                    (marks.apply_colour_scale(swatch_style, value, shade_values), label)
                )
        entries = [(Line2D([], [], **style), label) for style, label in labelled_styles]
        if any(map(self.list_bound_limits, self.layout.y)):
            mark_entries.append((Line2D([], [], **marks.make_bound_style()), "claimed bound"))
        for index, rank in enumerate(self.percentiles):
            style = marks.make_percentile_style(INK, index)
            mark_entries.append((Line2D([], [], **style), rename(name_percentile(rank))))
        if self.goal:
            mark_entries.append((Line2D([], [], **marks.make_goal_style()), self.goal.label))
        return entries + mark_entries + growth_lines.make_legend_entries(self.claimed_growth)

    def _estimate_panel_size(self, width: float, rows: int, columns: int) -> tuple[float, float]:
        """Estimates the width and the height of each panel's axes. Both results and the figure's
        `width` are in multiples of the font size."""
        if not self.is_dot_plot:
            panel_width = (width - 1) / columns - 4.6
            return panel_width, min(
                max(0.62 * panel_width, 13 if theme.paper_size() else 17), 19 if rows > 1 else 22
            )
        row_labels = self._make_category_labels(self.layout.x).values()
        label_width = max(map(text_fitting.measure_text_width, row_labels)) + 3
        max_label_lines = max(label.count("\n") for label in row_labels) + 1
        max_dots_in_row = max(
            map(len, group_cells(self.cells, (*self.layout.x, *self.layout.col)).values())
        )
        row_height = max(1.25 * max_label_lines + 0.6, 0.9 * max_dots_in_row + 1)
        return (width - label_width) / columns - 1.5, max(row_height * len(row_labels), 10)

    def _draw_panel(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        sideways = self._is_sideways(panel)
        self._set_up_metric_axis(
            axes, "x" if sideways else "y", panel.metric, panel_size, panel.part
        )
        if sideways:
            positions = self._set_up_category_axis(axes, panel, panel_size)
        else:
            positions = self._set_up_numeric_axis(axes, panel, panel_size)
        self._draw_bounds(axes, "x" if sideways else "y", panel.metric, positions)
        series_settings = (*(self.layout.hue or ["protocol"]), *self.layout.shade)
        series = group_cells(self.select_drawn_cells(panel), series_settings)
        drawn_points = []
        dodge_step = (
            0 if sideways or self.layout.shade else min(DODGE, 3 * DODGE / (len(series) or 1))
        )
        for index, series_cells in enumerate(series.values()):
            pen = marks.Pen(axes, sideways, dodge_step * (index - (len(series) - 1) / 2))
            series_points = [
                (position, self.points[panel.metric, cell])
                for cell in series_cells
                for position in positions[cell]
            ]
            series_points.sort(key=lambda pair: pair[0])
            self._draw_series(pen, series_points, series_settings)
            drawn_points += series_points
        if self.layout.kind != "scatter" and series:
            self.omitted_label_count += pen.write_counts(drawn_points, panel_size, self.styles)
        self._draw_claimed_growth(axes, panel)
        self._set_panel_title(axes, panel, panel_size)

    def _draw_series(
        self, pen: marks.Pen, series: Sequence[tuple[float, Point]], settings: Sequence[str]
    ) -> None:
        positions, series_points = zip(*series, strict=True)
        first = series_points[0]
        style = self.styles[first.cell]
        if first.is_exact and len({point.cell for point in series_points}) < len(series):
            style = style | {"markevery": [0, -1]}  # a horizontal line
        pen.draw_series(positions, series_points, style, self._name_series(first.cell, settings))
        self._draw_percentiles(pen, series)

    def _name_series(self, cell: PlotCell, settings: Sequence[str]) -> str:
        return labels.describe_group(cell, settings, self.cells)

    def _draw_percentiles(self, pen: marks.Pen, series: Sequence[tuple[float, Point]]) -> None:
        for index, values in enumerate(self.percentiles.values()):
            for position, point in series:
                if (value := values.get((point.metric, point.cell))) is not None:
                    pen.draw_percentile(position, value, self.styles[point.cell]["color"], index)

    def _draw_claimed_growth(self, axes: Axes, panel: Panel) -> None:
        for line in self.claimed_growth:
            if line.metric == panel.metric and line.cells[0] in self.select_drawn_cells(panel):
                colour = self.styles[line.cells[0]]["color"]
                style = growth_lines.choose_style(line.growth_rate, self.claimed_growth, colour)
                axes.plot([*line.values], [*line.values.values()], **style, gid="claimed")

    def _set_panel_title(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        """Writes the panel's settings, and below them the user's claims with their verdicts."""
        lines, size = self._make_claim_lines(panel, panel_size[0]), theme.text_size()
        if self.layout.col or lines or panel.part:
            name = labels.describe_group(panel.cells[0], self.layout.col, self.cells)
            title = [
                text_fitting.wrap_to_width(text, panel_size[0])
                for text in (name, panel.part)
                if text
            ]
            pad = rcParams["axes.titlepad"] + CLAIM_LINE_HEIGHT * size * len(lines)
            axes.set_title("\n".join(title), fontsize="medium", pad=pad)
        for index, (text, weight) in enumerate(lines):
            offset = 0, CLAIM_LINE_HEIGHT * size * (len(lines) - index - 0.5)
            font: Any = {"size": CLAIM_FONT_SIZE * size, "weight": weight, "gid": "claim"}
            axes.annotate(text, (0, 1), offset, "axes fraction", "offset points", **font)

    def _make_claim_lines(self, panel: Panel, width: float) -> list[tuple[str, str]]:
        """Returns the lines above a panel, each with its font weight. Verdicts are bold."""
        parts = []
        for claim in self.list_claims(panel):
            scope = " (over all panels)" if claim.is_comparison and self.layout.col else ""
            parts.append(
                (
                    text_fitting.wrap_to_width(
                        f"{capitalize(claim.text)}:", width / CLAIM_FONT_SIZE
                    ),
                    "normal",
                )
            )
            for verdict in labels.list_verdicts(claim, panel.cells):
                parts.append((text_fitting.wrap_to_width(verdict + scope, width), "bold"))
        return [(line, weight) for text, weight in parts for line in text.splitlines()]

    def _draw_bounds(
        self, axes: Axes, axis_name: str, metric: str, positions: Mapping[PlotCell, Sequence[float]]
    ) -> None:
        """Draws the limits on the metric of an axis. `positions` are those of the cells on the
        other axis. A limit spans the panel only if it applies to every position."""
        for claim in find_claims(metric, [*positions]):
            bounds = find_bounds(claim, [*positions])
            limits = {limit for bound in bounds.values() for limit in list_lines(bound)}
            covered = {position for cell in bounds for position in positions[cell]}
            if len({*bounds.values()}) == 1 and covered == {*chain(*positions.values())}:
                draw_line = axes.axvline if axis_name == "x" else axes.axhline
                for limit in sorted(limits):
                    draw_line(limit, **marks.make_bound_style(), gid="bound")
                continue
            curves = {}
            for series in group_cells([*bounds], (*self.layout.hue, *self.layout.shade)).values():
                curve: set[tuple[float, float]] = set()
                for cell in series:
                    curve.update(product(positions[cell], list_lines(bounds[cell])))
                curves[tuple(sorted(curve))] = bool(bounds[series[0]].formula)
            for curve_points, is_formula in curves.items():
                is_joined = is_formula and axis_name == "y" and self.layout.kind != "trade_off"
                marks.draw_partial_bound(axes, axis_name, curve_points, is_joined=is_joined)

    def _make_footnote(self, note: str) -> str:
        return Footnote(self).compose(note)
