"""Makes the figure of the general plot: its panels, their axes, the legend and the footnote."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from itertools import chain, product
from typing import Any, NamedTuple

import pandas as pd
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.axis import Axis
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.analysis import metrics
from testbed.errors import UsageError
from testbed.evaluation.effects.comparability import Mismatch, find_mismatches
from testbed.evaluation.rows import equal_terms, figures, load_metric, percentile_entries
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.row_settings import capitalize
from testbed.experiment.expect.bound import Bound
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import (
    claimed_laws,
    comparable_parts,
    labels,
    layout,
    marks,
    points,
    predictions,
    scales,
)
from testbed.reports.plots.general.cells import (
    PlotCell,
    group_cells,
    is_numeric,
    list_distinct_values,
    make_comparable,
)
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.general.verdicts import (
    Claim,
    find_bound,
    get_percentiles,
    list_lines,
    name_percentile,
)
from testbed.reports.plots.style import size_ticks, text_fitting, theme, user_axes
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK, View
from testbed.spelling import join_words, spell_option
from testbed.summary.answer import remark_lines

MAX_PANELS_PER_ROW = {"": 4, "page": 4, "column": 1}
"""The maximum number of panels side by side, for the screen ("") and for each paper size."""
SCREEN_WIDTHS = (7.4, 9.6, 12.0, 13.6)
"""The width in inches of a figure for the screen, with one to four panels side by side."""
DODGE = 0.25
"""The horizontal offset between two series at the same x, so that their markers do not hide each
other. The unit is the font size; 0.25 is half the width of a marker."""
MAX_CELLS_WITH_PREDICTIONS = 200
"""A plot of more cells shows no predictions, because computing them would take longer than
drawing."""
CLAIM_SIZE, CLAIM_PITCH = 0.85, 1.1
"""The size of the claims above a panel, and the distance of their lines, in font sizes."""
LONG_MS = 5000
"""A time axis that goes beyond this many milliseconds is labelled in seconds."""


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
    if len({frozenset(claim for cell in own for claim in cell.claims) for own in by_size}) > 1:
        # A frame would seem to compare sizes that have different thresholds, or none.
        cells = [replace(cell, cheapest="") for cell in cells]
    plot = Plot(cells, layout.choose_layout(cells, view), predict, goal)
    with theme.style_context():
        return plot.make_figure(title or labels.make_title(cells, plot.layout), claim, note)


@dataclass
class Plot:
    """The state of one general plot while it is drawn."""

    cells: Sequence[PlotCell]
    layout: layout.Layout
    predict: predictions.Predict | None
    goal: Goal | None = None
    omitted_label_count: int = 0
    """The number of labels such as "59 of 60" for which there was no room."""
    axis_notes: dict[str, None] = field(default_factory=dict)
    """The footnote's sentences on the user's scales and labels."""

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
            (name, cell) for name in self.layout.y for cell in self._select_cells_showing(name)
        )
        return {
            (name, cell): points.make_point(cell, name, None if cell.subnet else predict)
            for name, cell in metrics_and_cells
        }

    @cached_property
    def parts(self) -> Mapping[str, Mapping[str, Sequence[PlotCell]]]:
        """For each metric, the groups of cells that may share its axis, by their title. A user's
        axes are counted by metric, so there the axis label states the difference instead."""
        if self.layout.view.panels or self.layout.kind == "trade_off":
            return {name: {"": self._select_cells_showing(name)} for name in self.layout.y}
        split = partial(comparable_parts.split_cells, joins_costs=self.layout.view._joins_costs)
        return {name: split(name, self._select_cells_showing(name)) for name in self.layout.y}

    @cached_property
    def percentiles(self) -> Mapping[float, Mapping[tuple[str, PlotCell], float]]:
        """For each rank that a bound limits, that percentile of the runs at each point."""
        by_rank: dict[float, dict[tuple[str, PlotCell], float]] = {}
        for metric, cell in self.points if self.layout.kind in ("lines", "dots") else ():
            for rank, value in get_percentiles(cell.row, metric).items():
                by_rank.setdefault(rank, {})[metric, cell] = value
        return by_rank

    @cached_property
    def law_lines(self) -> list[claimed_laws.LawLine]:
        return [*claimed_laws.fit_lines(self.cells, self.layout)]

    @cached_property
    def styles(self) -> Mapping[PlotCell, marks.Style]:
        hue_settings = self.layout.hue or ("protocol",)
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
    def setting_scales(self) -> Mapping[str, scales.Scale]:
        """The scale of each numeric setting that is on an x axis."""
        by_setting, view = {}, self.layout.view
        for name in self.layout.x if self.layout.kind in ("lines", "scatter") else ():
            if not is_numeric(self.cells, name):
                continue
            numbers = list_distinct_values(self.cells, name)
            label, unit = labels.describe_setting(name, self.cells)
            scale = scales.choose_setting_scale(numbers, unit == "%", self.layout.kind == "scatter")
            is_size = layout.is_size_axis(self.cells, self.layout, name)
            if view.xscale == "linear":
                scale = replace(scale, log=False, linear_below=0)
            elif view.xscale == "log":
                scale = self._make_log_scale("x", label, scale, numbers)
            elif is_size and view.yscale == "log" and numbers[0] > 0:
                scale = scale.as_log(numbers)
            by_setting[name] = replace(scale, has_sizes=is_size and unit != "%")
        return by_setting

    @cached_property
    def grid(self) -> Mapping[tuple[int, int], Panel]:
        """Returns the panels by row and column.

        Usually each metric has a row of panels. In a dot plot, or if each metric has only one
        panel, the metrics stand side by side instead. A row that is too long is wrapped.
        """
        x, y = self.layout.x, [(name, part) for name in self.layout.y for part in self.parts[name]]
        cell_groups = group_cells(self.cells, self.layout.col).values()
        x_and_cells = [*product([x] if self.is_dot_plot else [(name,) for name in x], cell_groups)]
        max_columns = MAX_PANELS_PER_ROW[theme.paper_size()]
        if self.is_dot_plot or len(x_and_cells) == 1:
            rows = [[Panel(name, on_x, own, part) for name, part in y] for on_x, own in x_and_cells]
            max_columns = min(max_columns, 3)
        else:
            rows = [[Panel(name, on_x, own, part) for on_x, own in x_and_cells] for name, part in y]
            max_columns = max(max_columns, 2)
        rows_per_group = math.ceil(len(rows[0]) / max_columns)
        panels_per_row = math.ceil(len(rows[0]) / rows_per_group)
        return {
            (rows_per_group * row + index // panels_per_row, index % panels_per_row): panel
            for row, panels in enumerate(rows)
            for index, panel in enumerate(panels)
        }

    def make_figure(self, title: str, claim: str, note: str) -> Figure:
        self._check_user_axes()
        rows, columns = (1 + max(indexes) for indexes in zip(*self.grid, strict=True))
        font_inches = theme.text_size() / 72
        width = theme.paper_width() or SCREEN_WIDTHS[columns - 1]
        panel_size = self._estimate_panel_size(width / font_inches, rows, columns)
        title_lines = bool(self.layout.col) + any(panel.part for panel in self.grid.values())
        height = font_inches * rows * (panel_size[1] + 3.6 + 1.6 * title_lines)
        for row in range(rows):
            panels = (panel for (at, _), panel in self.grid.items() if at == row)
            lines = max(len(self._make_claim_lines(panel, panel_size[0])) for panel in panels)
            height += font_inches * CLAIM_PITCH * lines
        figure, all_axes = theme.make_grid_canvas([*self.grid], width, height)
        for position, axes in zip(self.grid, all_axes, strict=True):
            if axes.figure is figure:
                self._draw_panel(axes, self.grid[position], panel_size)
                self._drop_repeated_labels(axes, *position)
            else:
                self._draw_panel(axes, self.grid[position], text_fitting.measure_axes(axes))
        if all_axes[0].figure is figure:
            extra_height = rows * max(map(size_ticks.measure_extra_height, all_axes))
            figure.set_figheight(height + font_inches * extra_height)
        theme.set_title(figure, claim, title)
        theme.set_footnote(figure, self._make_footnote(note))
        text_fitting.add_legend_above_panels(figure, all_axes, self._make_legend())
        plotted_values.attach_table(figure, self._make_table())
        return figure

    def _check_user_axes(self) -> None:
        """Raises `UsageError` if the user's scale is for an axis of names, or if one label would
        stand for different quantities."""
        view, on_x, on_y = self.layout.view, set(), set()
        for panel in self.grid.values():
            on_x.add(panel.metric if self._is_sideways(panel) else panel.x[0])
            on_y.add(panel.x[0] if self._is_sideways(panel) else panel.metric)
        if view.yscale and all(map(self._is_sideways, self.grid.values())):
            raise UsageError(
                f"{spell_option('yscale', view.yscale)}: the vertical axis of this plot lists "
                f"names, and the metric is on the horizontal axis; use "
                f"{spell_option('xscale', view.yscale)}"
            )
        for option, label, names in (("xlabel", view.xlabel, on_x), ("ylabel", view.ylabel, on_y)):
            if label and len(names) > 1:
                role = "y" if names <= {*self.layout.y} else "x"
                raise UsageError(
                    f"{spell_option(option)}: the panels show {join_words(sorted(names))} on this "
                    f"axis, which one label cannot describe; select one with {spell_option(role)}"
                )

    def _is_sideways(self, panel: Panel) -> bool:
        """Returns whether a panel has names on its y axis, and so the metric on its x axis."""
        return self.layout.kind != "trade_off" and panel.x[0] not in self.setting_scales

    def _make_table(self) -> pd.DataFrame:
        """Returns the numbers for the CSV file."""
        varied_settings = layout.find_multivalued_settings(self.cells)
        # Unless it has a role, `network` only repeats other settings, such as the loss, as a text.
        others = [name for name in varied_settings if name != "network"]
        settings = ["protocol", *self.layout.hue, *self.layout.col, *self.layout.x, *others]
        table = points.make_table(self.points.values(), [*dict.fromkeys(settings)])
        for line in self.law_lines:
            for row, (metric, cell) in enumerate(self.points):
                if metric == line.metric and cell in line.cells:
                    table.loc[row, line.law] = line.values.get(cell.row["nodes"], math.nan)
        return table

    def _select_cells_showing(self, metric: str) -> list[PlotCell]:
        return [cell for cell in self.cells if cell.shows(metric)]

    def _select_drawn_cells(self, panel: Panel) -> list[PlotCell]:
        in_part = {*self.parts[panel.metric][panel.part]}
        return [cell for cell in panel.cells if cell in in_part]

    def _make_legend(self) -> text_fitting.Entries:
        mark_entries = marks.make_legend_entries([*self.points.values()], self.is_dot_plot)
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
        if any(map(self._list_bound_limits, self.layout.y)):
            mark_entries.append((Line2D([], [], **marks.make_bound_style()), "claimed bound"))
        for index, rank in enumerate(self.percentiles):
            style = marks.make_percentile_style(INK, index)
            mark_entries.append((Line2D([], [], **style), rename(name_percentile(rank))))
        if self.goal:
            mark_entries.append((Line2D([], [], **marks.make_goal_style()), self.goal.label))
        return entries + mark_entries + claimed_laws.make_legend_entries(self.law_lines)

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

    def _make_category_labels(self, settings: Sequence[str]) -> dict[tuple[Any, ...], str]:
        """Returns the tick labels of a categorical axis, one for each combination of values of
        these settings."""
        max_width = 10 if theme.paper_size() == "column" else 17
        texts = {}
        for key, cells in group_cells(self.cells, settings).items():
            name = labels.describe_group(cells[0], settings, self.cells, len(settings) == 1)
            texts[key] = text_fitting.wrap_to_width(name, max_width)
            if "level" in settings and labels.is_level(cells[0]):
                count = theme.span(len(cell.routers or ()) for cell in cells)
                texts[key] += f"\n({count} router{'' if count == '1' else 's'})"
        return texts

    def _draw_panel(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        sideways = self._is_sideways(panel)
        self._set_up_metric_axis(
            axes, "x" if sideways else "y", panel.metric, panel_size, panel.part
        )
        positions = (self._set_up_category_axis if sideways else self._set_up_numeric_axis)(
            axes, panel, panel_size
        )
        self._draw_bounds(axes, "x" if sideways else "y", panel.metric, positions)
        series_settings = (*(self.layout.hue or ["protocol"]), *self.layout.shade)
        series = group_cells(self._select_drawn_cells(panel), series_settings)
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
        self._draw_laws(axes, panel)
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

    def _draw_laws(self, axes: Axes, panel: Panel) -> None:
        for line in self.law_lines:
            if line.metric == panel.metric and line.cells[0] in self._select_drawn_cells(panel):
                colour = self.styles[line.cells[0]]["color"]
                style = claimed_laws.choose_style(line.law, self.law_lines, colour)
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
            pad = rcParams["axes.titlepad"] + CLAIM_PITCH * size * len(lines)
            axes.set_title("\n".join(title), fontsize="medium", pad=pad)
        for at, (text, weight) in enumerate(lines):
            offset = 0, CLAIM_PITCH * size * (len(lines) - at - 0.5)
            font: Any = {"size": CLAIM_SIZE * size, "weight": weight, "gid": "claim"}
            axes.annotate(text, (0, 1), offset, "axes fraction", "offset points", **font)

    def _list_claims(self, panel: Panel) -> list[Claim]:
        return _find_claims(panel.metric, panel.cells)

    def _make_claim_lines(self, panel: Panel, width: float) -> list[tuple[str, str]]:
        """Returns the lines above a panel, each with its weight. Verdicts are bold, and wider."""
        parts = []
        for claim in self._list_claims(panel):
            scope = " (over all panels)" if claim.is_comparison and self.layout.col else ""
            parts.append(
                (
                    text_fitting.wrap_to_width(f"{capitalize(claim.text)}:", width / CLAIM_SIZE),
                    "normal",
                )
            )
            for verdict in labels.list_verdicts(claim, panel.cells):
                parts.append((text_fitting.wrap_to_width(verdict + scope, width), "bold"))
        return [(line, weight) for text, weight in parts for line in text.splitlines()]

    def _list_bound_limits(self, metric: str) -> list[float]:
        limits: list[float] = []
        for claim in _find_claims(metric, self.cells):
            limits += chain(*map(list_lines, _find_bounds(claim, self.cells).values()))
        return limits

    def _draw_bounds(
        self, axes: Axes, axis_name: str, metric: str, positions: Mapping[PlotCell, Sequence[float]]
    ) -> None:
        """Draws the limits on the metric of an axis. `positions` are those of the cells on the
        other axis. A limit spans the panel only if it applies to every position."""
        for claim in _find_claims(metric, [*positions]):
            bounds = _find_bounds(claim, [*positions])
            limits = {limit for bound in bounds.values() for limit in list_lines(bound)}
            covered = {position for cell in bounds for position in positions[cell]}
            if len({*bounds.values()}) == 1 and covered == {*chain(*positions.values())}:
                draw_line = axes.axvline if axis_name == "x" else axes.axhline
                for limit in sorted(limits):
                    draw_line(limit, **marks.make_bound_style(), gid="bound")
                continue
            curves = {}
            for series in group_cells([*bounds], (*self.layout.hue, *self.layout.shade)).values():
                curve = {
                    (at, x) for c in series for at in positions[c] for x in list_lines(bounds[c])
                }
                curves[tuple(sorted(curve))] = bool(bounds[series[0]].formula)
            for curve_points, is_formula in curves.items():
                is_joined = is_formula and axis_name == "y" and self.layout.kind != "trade_off"
                marks.draw_partial_bound(axes, axis_name, curve_points, is_joined=is_joined)

    def _describe_other_claims(self) -> Iterator[str]:
        """Yields a sentence on the cheapest cell, on percentiles, and on claims without a panel."""
        marked = (point.cell for point in self.points.values() if math.isfinite(point.value))
        yield from (f"Framed: {cell.cheapest}." for cell in marked if cell.cheapest)
        if self.percentiles:
            yield "A threshold on a percentile holds only if enough runs confirm it."
        shown = {claim for panel in self.grid.values() for claim in self._list_claims(panel)}
        for claim in dict.fromkeys(claim for cell in self.cells for claim in cell.claims):
            if claim not in shown:
                verdicts = "; ".join(labels.list_verdicts(claim, self.cells))
                yield f"{capitalize(claim.text)}: {verdicts}."

    def _choose_scale(
        self, metric_points: Sequence[Point], percent: bool, limits: Sequence[float]
    ) -> scales.Scale:
        return scales.choose_metric_scale(metric_points, percent, limits)

    def _describe_axis(self, metric: str) -> tuple[str, str]:
        return labels.describe_axis(metric, self._select_cells_showing(metric))

    def _set_up_metric_axis(
        self, axes: Axes, axis_name: str, metric: str, panel_size: Sequence[float], part: str = ""
    ) -> None:
        cells = self.parts[metric][part]
        label, unit = labels.describe_axis(metric, cells) if part else self._describe_axis(metric)
        metric_points = [self.points[metric, cell] for cell in cells]
        marked = self._list_bound_limits(metric)
        for values in self.percentiles.values():
            marked += (value for (name, _), value in values.items() if name == metric)
        scale = self._choose_scale(metric_points, unit == "%", marked)
        laws = [max(line.values.values()) for line in self.law_lines if line.metric == metric]
        # A law far above the means leaves the panel, so that it does not squeeze them.
        scale = replace(scale, high=min(max([scale.high, *laws]), scale.high + abs(scale.high) / 2))
        if unit == "ms" and scale.high > LONG_MS:
            scale, unit = replace(scale, divisor=1e3), "s"
        scale = self._adapt_scale(scale, axis_name, label, metric_points, marked)
        if self.goal and self.goal.metric == metric:
            scale = scale.extend_to(self.goal.value)
            axes.axhline(self.goal.value, **marks.make_goal_style())
        remarks = labels.describe_period(metric, cells), labels.describe_scope(metric, cells)
        self._set_axis(axes, axis_name, scale, label, unit, panel_size, remarks)

    def _adapt_scale(
        self,
        scale: scales.Scale,
        axis_name: str,
        quantity: str,
        metric_points: Sequence[Point],
        marked: Sequence[float],
    ) -> scales.Scale:
        """Returns the scale of a metric that the user asked for, or else one that preserves the
        shape of its growth with the setting on the x axis."""
        values = [*filter(math.isfinite, (point.value for point in metric_points)), *marked]
        values += [point.predicted for point in metric_points if point.predicted > 0]
        lower_ends = [point.mean.low for point in metric_points]
        wanted = self.layout.view.xscale if axis_name == "x" else self.layout.view.yscale
        if wanted == "log":
            return self._make_log_scale(axis_name, quantity, scale, values, lower_ends)
        size_scales = [each for each in self.setting_scales.values() if each.has_sizes]
        if self.cells[0].subnet and scale.percent:
            return scale.as_linear()  # otherwise one missed host would look like a bad subnet
        if wanted == "linear" or not all(each.log for each in size_scales):
            return scale.as_linear()  # a logarithmic axis would make O(N) look like O(log N)
        if min(values, default=0) < 0:
            return scale
        # Proportional growth looks logarithmic if only the y axis is logarithmic, and exponential
        # if only the x axis is.
        for name, x_scale in self.setting_scales.items():
            setting = "nodes" if x_scale.has_sizes else name
            has_fraction = x_scale.percent or scale.percent
            for exponent in self._estimate_exponents(metric_points, setting):
                if has_fraction and exponent > scales.SUPERLINEAR_EXPONENT:
                    continue  # misses and times rise by orders of magnitude with the loss
                if exponent >= scales.LINEAR_GROWTH_EXPONENT:
                    if not x_scale.log:
                        return scale.as_linear()
                    if self.layout.kind == "lines" and not has_fraction:
                        return scale.as_log(values, lower_ends)
        return scale

    def _estimate_exponents(self, metric_points: Sequence[Point], setting: str) -> Iterator[float]:
        by_cell = {point.cell: point for point in metric_points}
        lines = group_cells([*by_cell], (*self.layout.hue, *self.layout.shade, *self.layout.col))
        for line in lines.values():
            yield scales.estimate_exponent([by_cell[cell] for cell in line], setting)

    def _make_log_scale(
        self,
        axis_name: str,
        quantity: str,
        scale: scales.Scale,
        values: Sequence[float],
        lower_ends: Sequence[float] = (),
    ) -> scales.Scale:
        """Returns the logarithmic scale that the user asked for, and reports a value of 0. Raises
        `UsageError` for a negative value."""
        if min(values, default=0) < 0:
            raise UsageError(
                f"{spell_option(f'{axis_name}scale', 'log')}: a logarithmic axis cannot show the "
                f"value {scale.format_tick(min(values))} of {quantity}; use a linear axis"
            )
        scale = scale.as_log(values, lower_ends)
        if 0 in values:
            limit = scale.format_tick(scale.linear_below) + ("%" if scale.percent else "")
            note = user_axes.report_zero(axis_name, quantity, f"is linear from 0 to {limit}")
            self.axis_notes[note] = None
        return scale

    def _set_axis(
        self,
        axes: Axes,
        axis_name: str,
        scale: scales.Scale,
        quantity: str,
        unit: str,
        panel_size: Sequence[float],
        remarks: Sequence[str] = (),
    ) -> None:
        """Sets the scale and the label of the axis "x" or "y". `remarks` are further lines for
        the label, which say when the quantity was measured and what it includes."""
        axis: Axis = axes.xaxis
        length, user_label = panel_size[0], self.layout.view.xlabel
        if axis_name == "y":
            axis, length, user_label = axes.yaxis, panel_size[1], self.layout.view.ylabel
        scale.apply(axis, axis_name, length)
        unit_text = ", ".join(filter(None, [unit, "log scale" if scale.log else ""]))
        parts = [quantity, f"({unit_text})"] if unit_text else [quantity]
        if text_fitting.measure_text_width(" ".join(parts)) <= length - 1:
            parts = [" ".join(parts)]
        parts += filter(None, remarks)
        if user_label:
            self.axis_notes[user_axes.describe_replaced_label(axis_name, " ".join(parts))] = None
            parts = user_label.splitlines()
        axis.set_label_text("\n".join(text_fitting.wrap_to_width(part, length) for part in parts))

    def _set_up_numeric_axis(
        self, axes: Axes, panel: Panel, panel_size: Sequence[float]
    ) -> dict[PlotCell, list[float]]:
        """Sets up a numeric x axis, and returns the x positions of each cell. A cell that lacks the
        setting gets both ends of the axis, so that it is drawn as a horizontal line."""
        (name,) = panel.x
        scale = self.setting_scales[name]
        self._set_axis(axes, "x", scale, *labels.describe_setting(name, self.cells), panel_size)
        x_values = {cell: cell.settings.get(name) for cell in panel.cells}
        return {cell: [scale.low, scale.high] if x is None else [x] for cell, x in x_values.items()}

    def _set_up_category_axis(
        self, axes: Axes, panel: Panel, panel_size: Sequence[float]
    ) -> dict[PlotCell, list[float]]:
        """Sets up a categorical y axis with a row for each label. Returns the position of each
        cell."""
        row_labels = self._make_category_labels(panel.x)
        axes.set_yticks(range(len(row_labels)), [*row_labels.values()])
        axes.set_ylim(len(row_labels) - 0.5, -0.5)
        axes.tick_params(axis="y", length=0, pad=0.6 * theme.text_size())
        axes.grid(False, axis="y")
        for row in range(1, len(row_labels), 2):
            axes.axhspan(row - 0.5, row + 0.5, color="#f5f5f5", lw=0, zorder=0)
        label = self.layout.view.ylabel
        if not label and len(panel.x) == 1 and panel.x[0] not in ("protocol", labels.SOURCE_SUBNET):
            label = labels.describe_setting(panel.x[0])[0]
        axes.set_ylabel(text_fitting.wrap_to_width(label, panel_size[1] + 2))
        positions = {}
        for key, row_cells in group_cells(self._select_drawn_cells(panel), panel.x).items():
            ordered_cells = [cell for series in self.series for cell in series if cell in row_cells]
            for rank, cell in enumerate(ordered_cells, 1):
                positions[cell] = [[*row_labels].index(key) - 0.5 + rank / (len(ordered_cells) + 1)]
        return positions

    def _drop_repeated_labels(self, axes: Axes, row: int, column: int) -> None:
        """Removes a panel's title and axis labels where a neighbouring panel shows the same
        ones."""
        panel = self.grid[row, column]
        left, below = self.grid.get((row, column - 1)), self.grid.get((row + 1, column))
        if not (self.is_dot_plot or all(is_numeric(self.cells, name) for name in self.layout.x)):
            return
        above = self.grid.get((row - 1, column))
        if above and above.cells is panel.cells:
            axes.set_title(panel.part, fontsize="medium")
        quantity = panel.metric, panel.part
        if left and (self.is_dot_plot or (left.metric, left.part) == quantity):
            axes.set_ylabel("")
            axes.tick_params(labelleft=False)
        if below and (
            (below.metric, below.part) == quantity if self.is_dot_plot else below.x == panel.x
        ):
            axes.set_xlabel("")

    def _explain_mismatches(self) -> list[str]:
        """Returns a sentence for each reason against comparing the points that no axis states."""
        found: set[Mismatch] = set()
        for name in {*self.layout.y} & {*metrics.names()}:
            if rows := [cell.row for cell in self.cells if name in cell.row]:
                on_axis = {Mismatch.WINDOWS, Mismatch.PARTIAL_COST}
                if equal_terms.rounds_distort(name, rows):
                    on_axis.add(Mismatch.ROUND_LENGTHS)
                found |= {*find_mismatches(name, rows)} - on_axis
        sentences = [
            f"Not all points are comparable: {each}." for each in Mismatch if each in found
        ]
        if any(comparable_parts.SENDING in each for each in self.parts.values()):
            sentences.append(comparable_parts.FOOTNOTE)
        elif self.layout.view._joins_costs:
            for name in self.layout.y:
                parts = comparable_parts.split_cells(name, self._select_cells_showing(name))
                if comparable_parts.SENDING in parts:
                    return [*sentences, comparable_parts.JOINED_FOOTNOTE]
        return sentences

    def _make_footnote(self, note: str) -> str:
        cell_rows = self._list_rows(self.layout.y[0])
        run_counts = [*map(figures.healthy, cell_rows)]
        has_bars = any(point.mean.low < point.mean.high for point in self.points.values())
        sentences = [self._describe_sample(cell_rows, has_bars)]
        if len({figures.is_saturated([cell.row]) for cell in self.cells if cell.metrics}) > 1:
            sentences.append("The load is averaged over the measured rounds.")
        if has_bars:
            remarks = remark_lines.describe_interval_omissions(cell_rows, with_remedy=False)
            sentences += [f"{remark.capitalize()}." for remark in remarks]
        sentences += self._explain_mismatches()
        sentences += self._list_caveats_on_means(has_bars)
        sentences += self._explain_lower_bounds()
        if stopped_runs := sum(map(figures.stopped, cell_rows)):
            sentences.append(
                f"Stopped at the horizon: {stopped_runs:,} of {sum(run_counts):,} runs."
            )
        sentences += [*self._explain_layout(), *self.axis_notes]
        sentences += [
            *self._describe_other_claims(),
            note,
            labels.describe_conditions(self.cells, self.layout),
        ]
        return " ".join(filter(None, dict.fromkeys(sentences)))

    def _list_rows(self, metric: str) -> list[Row]:
        """Returns the summary rows behind a metric's points. The routers or subnets of a cell share
        its runs, so they count once."""
        rows = {}
        for cell in self._select_cells_showing(metric):
            rows[id(cell.conditions if cell.routers or cell.subnet else cell)] = cell.row
        return [*rows.values()]

    def _count_runs(self, metric: str) -> list[int]:
        """Returns the numbers of runs behind a metric's points. A subnet's point may cover only the
        runs that began in it, or only the others."""
        if self.cells[0].subnet:
            cells = [cell for cell in self._select_cells_showing(metric) if metric in cell.row]
            return [self.points[metric, cell].mean.runs for cell in cells]
        return [*map(figures.healthy, self._list_rows(metric))]

    def _describe_sample(self, cell_rows: Sequence[Row], has_bars: bool) -> str:
        """Returns the sentence that says of how many runs the points are the means."""
        metrics_by_count: dict[str, list[str]] = {}
        for name in self.layout.y:
            counts = self._count_runs(name)
            count = " to ".join(f"{each:,}" for each in sorted({min(counts), max(counts)}))
            label, _ = labels.describe_metric(name, self.cells)
            metrics_by_count.setdefault(count, []).append(label)
        intervals_phrase = f", with {theme.LEVEL:.0%} CIs" if has_bars else ""
        statistics = percentile_entries.name_statistics(self.layout.y).capitalize()
        sample = "Single runs" if max(counts) == 1 else f"{statistics} of {count} runs"
        if len(metrics_by_count) > 1:
            sample = f"{statistics} of " + ", and of ".join(
                f"{count} run{'' if count == '1' else 's'} for {join_words(names)}"
                for count, names in metrics_by_count.items()
            )
        if figures.is_saturated([cell.row for cell in self.cells]):
            sample += remark_lines.describe_length(cell_rows)
            sample += " in which every host spreads a multicast"
        return f"{sample}{intervals_phrase}."

    def _list_caveats_on_means(self, has_bars: bool) -> Iterator[str]:
        """Yields sentences on rough or missing intervals, and on what the means leave out."""
        all_points = self.points.values()
        if any(point.is_rough for point in all_points):
            yield "Pale bars: too few runs for a useful interval."
        if any(
            point.is_exact and point.mean.samples > 1 and math.isnan(point.mean.low)
            for point in all_points
            if point.metric not in PERCENTILES
        ):
            yield "Points without error bars had the same value in all runs."
        for name in (name for name in self.layout.y if name in PERCENTILES):
            reasons = percentile_entries.explain_missing_intervals(name, self._list_rows(name))
            yield from (f"{capitalize(text)}." for text in (percentile_entries.MEANING, *reasons))
        if any(points.agreed_on_outdated_data(point.cell, point.metric) for point in all_points):
            yield "There is no time to agreement if the replicas agreed on outdated data."
        if load_metric.CROSSINGS in self.layout.y:
            yield "Packets are counted until the last host is reached."
        if incomplete_metrics := [
            labels.describe_metric(point.metric, self.cells)[0]
            for point in all_points
            if point.lacks_runs
        ]:
            yield f"Not every run has a value for {join_words(incomplete_metrics)}."
        if has_bars and any(
            point.mean.runs == 1 and metrics.load(point.metric).OF == "batch"
            for point in all_points
        ):
            yield "A load that was counted once for all runs has no interval."

    def _explain_lower_bounds(self) -> Iterator[str]:
        """Yields sentences on the arrows at points that are only lower bounds."""
        all_points = [point for point in self.points.values() if not point.omits_delay]
        if len(all_points) < len(self.points):
            yield "Arrows: times omit the delay of the ignored rates."
        if any(point.unfinished and math.isfinite(point.value) for point in all_points):
            has_counts = self.layout.kind in ("lines", "dots") and any(
                point.unfinished and not point.is_stopped for point in all_points
            )
            counts_phrase = '; "k of n" says how many did' if has_counts else ""
            yield f"Arrows: not all runs finished{counts_phrase}."
            if self.omitted_label_count:
                yield "Counts that do not fit here are in the CSV file."
            bounds = filter(
                None, (point.cell.lower_bounds.get(point.metric) for point in all_points)
            )
            if any(bound.left_out and math.isfinite(bound.value) for bound in bounds):
                yield "These points exclude runs with no measured time."

    def _explain_layout(self) -> Iterator[str]:
        """Yields sentences on a metric that has no panel, on level lines, and on the lines of
        claimed laws."""
        if name := self.layout.omitted_reach:
            rows = (cell.row for cell in self.cells if figures.has_result(cell.row))
            share = figures.figure(name).mean(next(rows)).value
            label, _ = labels.describe_metric(name, self.cells)
            yield f"{label.capitalize()}: {share:.0%} in every run."
        if self.layout.kind == "lines" and (None,) in group_cells(self.cells, self.layout.x):
            yield f"Horizontal lines: the setting {self.layout.x[0]} does not apply."
        if self.law_lines:
            yield claimed_laws.FOOTNOTE


def _find_claims(metric: str, cells: Sequence[PlotCell]) -> list[Claim]:
    claims = (claim for cell in cells if cell.shows(metric) for claim in cell.claims)
    return [claim for claim in dict.fromkeys(claims) if claim.metric == metric]


def _find_bounds(claim: Claim, cells: Sequence[PlotCell]) -> dict[PlotCell, Bound]:
    """Returns the threshold of each cell that a claim limits."""
    found = {cell: find_bound(claim, cell.row) for cell in cells if claim in cell.claims}
    return {cell: bound for cell, bound in found.items() if bound}
