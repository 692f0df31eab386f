"""Sets up the axes of the general plot: chooses linear or logarithmic scales, places the
categories, and writes the axis labels.

The *general plot* shows any metrics against any settings, with one point per cell. A `Scale` has
the range and ticks of an axis. Its `has_sizes` says that the network grows along the axis. To show
the value 0, a logarithmic scale is linear from 0 to `linear_below`.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from matplotlib.axes import Axes
from matplotlib.axis import Axis

from testbed.errors import UsageError
from testbed.reports.plots.general import (
    labels,
    layout,
    marks,
    scales,
)
from testbed.reports.plots.general.cells import (
    PlotCell,
    group_cells,
    is_numeric,
    list_distinct_values,
)
from testbed.reports.plots.general.plot_data import Panel, PlotData
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.style import text_fitting, theme, user_axes
from testbed.spelling import join_words, spell_option

LONG_MS = 5000
"""A time axis that goes beyond this many milliseconds is labelled in seconds."""


class PlotWithAxes(PlotData):
    """A plot that can set up the axes of its panels. `drawing.Plot` then draws into them.

    `axis_name` is always "x" or "y". `panel_size` is the width and the height of a panel, in
    multiples of the font size.
    """

    @cached_property
    def setting_scales(self) -> Mapping[str, scales.Scale]:
        """The scale of each numeric setting that is on an x axis."""
        by_setting, view = {}, self.layout.view
        for name in self.layout.x if self.layout.kind in ("lines", "scatter") else ():
            if not is_numeric(self.cells, name):
                continue
            numbers = list_distinct_values(self.cells, name)
            label, _ = labels.describe_setting(name, self.cells)
            is_ratio = labels.is_ratio_setting(name)
            scale = scales.choose_setting_scale(numbers, is_ratio, self.layout.kind == "scatter")
            is_size = layout.is_size_axis(self.cells, self.layout, name)
            if view.xscale == "linear":
                scale = replace(scale, log=False, linear_below=0)
            elif view.xscale == "log":
                scale = self._make_log_scale("x", label, scale, numbers)
            elif is_size and view.yscale == "log" and numbers[0] > 0:
                scale = scale.as_log(numbers)
            by_setting[name] = replace(scale, has_sizes=is_size and not is_ratio)
        return by_setting

    def _check_user_axes(self) -> None:
        """Raises `UsageError` if the user has set a scale for a categorical axis, or one label for
        axes that show different quantities."""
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
        """Returns whether a panel has categories on its y axis, and the metric on its x axis.
        A "trade_off" plot never does, because it has a metric on both axes."""
        return self.layout.kind != "trade_off" and panel.x[0] not in self.setting_scales

    def _make_category_labels(self, settings: Sequence[str]) -> dict[tuple[Any, ...], str]:
        """Returns the tick labels of a categorical axis, one for each combination of values of
        these settings."""
        max_width = 10 if theme.paper_size() == "column" else 17
        texts = {}
        for key, cells in group_cells(self.cells, settings).items():
            name = labels.describe_group(cells[0], settings, self.cells, len(settings) == 1)
            texts[key] = text_fitting.wrap_to_width(name, max_width)
            if "level" in settings and labels.is_level(cells[0]):
                count = theme.format_range(len(cell.routers or ()) for cell in cells)
                texts[key] += f"\n({count} router{'' if count == '1' else 's'})"
            elif "router" in settings and (levels := {cell.level or 0 for cell in cells}) != {0}:
                texts[key] += f" (level {theme.format_range(levels)})"
        return texts

    def _choose_scale(
        self, metric_points: Sequence[Point], percent: bool, limits: Sequence[float]
    ) -> scales.Scale:
        return scales.choose_metric_scale(metric_points, percent, limits)

    def _describe_axis(self, metric: str) -> tuple[str, str]:
        return labels.describe_axis(metric, self.select_cells_showing(metric))

    def _set_up_metric_axis(
        self, axes: Axes, axis_name: str, metric: str, panel_size: Sequence[float], part: str = ""
    ) -> None:
        """Sets the range, scale and label of a metric's axis. If the metric has separate panels for
        values that are not comparable, `part` is the title of this panel."""
        cells = self.parts[metric][part]
        label, unit = labels.describe_axis(metric, cells) if part else self._describe_axis(metric)
        metric_points = [self.points[metric, cell] for cell in cells]
        # The axis must also cover the user's thresholds, and the percentiles that they limit.
        marked = self.list_bound_limits(metric)
        for values in self.percentiles.values():
            marked += (value for (name, _), value in values.items() if name == metric)
        scale = self._choose_scale(metric_points, labels.is_shown_in_percent(metric), marked)
        high = scale.high
        for line in self.claimed_growth:
            if line.metric == metric:
                high = max(high, *line.values.values())
        # A growth line far above the means is clipped, so that it does not compress them.
        scale = replace(scale, high=min(high, scale.high + abs(scale.high) / 2))
        if unit == "ms" and scale.high > LONG_MS:
            scale, unit = replace(scale, divisor=1e3), "s"
        scale = self._adapt_scale(scale, axis_name, label, metric_points, marked)
        # The goal is a target value of the metric, which is drawn as a horizontal line.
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
        shape of its growth with the setting on the x axis. `marked` has further values that the
        axis must cover, such as thresholds."""
        values = [*filter(math.isfinite, (point.value for point in metric_points)), *marked]
        values += [point.predicted for point in metric_points if point.predicted > 0]
        lower_ends = [point.mean.low for point in metric_points]
        wanted = self.layout.view.xscale if axis_name == "x" else self.layout.view.yscale
        if wanted == "log":
            return self._make_log_scale(axis_name, quantity, scale, values, lower_ends)
        size_scales = [each for each in self.setting_scales.values() if each.has_sizes]
        if self.cells[0].subnet and scale.percent:
            # In a plot by subnet, a logarithmic axis would exaggerate a single missed host.
            return scale.as_linear()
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
                    # Missed hosts and latencies rise by orders of magnitude with the loss
                    # percentage, so they may need a logarithmic axis.
                    continue
                if exponent >= scales.LINEAR_GROWTH_EXPONENT:
                    if not x_scale.log:
                        return scale.as_linear()
                    if self.layout.kind == "lines" and not has_fraction:
                        return scale.as_log(values, lower_ends)
        return scale

    def _estimate_exponents(self, metric_points: Sequence[Point], setting: str) -> Iterator[float]:
        """Yields, for each line of the plot, the exponent with which the metric grows with a
        setting."""
        by_cell = {point.cell: point for point in metric_points}
        # These settings select the line (`hue`), its place on a colour scale (`shade`) and the
        # panel (`col`).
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
        for key, row_cells in group_cells(self.select_drawn_cells(panel), panel.x).items():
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
