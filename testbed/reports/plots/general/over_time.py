"""The general plot with the time on the x axis: the core's mean load in each interval, with its
confidence band. Faults and changes of loss are shaded.

For saved live gossip, `recorded_load` draws the whole time instead. Repeated runs get both.
"""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import Patch

from testbed.analysis.queries import played_faults
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import over_time
from testbed.errors import UsageError
from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import drawing, labels, layout, scales
from testbed.reports.plots.general.cells import (
    SUBNET,
    PlotCell,
    cells_of,
    find_multivalued_settings,
    group_cells,
    make_comparable,
)
from testbed.reports.plots.general.plot_data import Panel
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.recorded_load import LOADS, RecordedLoad
from testbed.reports.plots.style import mean_intervals, text_fitting, theme
from testbed.reports.plots.view import View
from testbed.spelling import spell_option

TIME = "time_s"
_RECORDING = ("recording",)
"""The `Panel.x` of a panel with the whole time of live gossip."""
_MARKERS = 8
"""The markers per line. They only tell the lines apart in greyscale."""
_SHADES = ("#dcdcdc", "#f7e8a8", "#d9ccf0", "#c6e8d5")
"""The colours of the kinds of fault, which are paler than any line."""


def is_requested(tables: Sequence[RunTables], view: View) -> bool:
    """Returns whether the view asks for the time, and not for a user's setting of that name."""
    return view.x in ("time", TIME) and not _is_setting(tables, view.x)


def _is_setting(tables: Sequence[RunTables], name: str) -> bool:
    return any(name in cell.settings for cell in cells_of(tables))


def draw(tables: Sequence[RunTables], view: View) -> Figure:
    """Draws the loads `view.y` over time. Raises `UsageError` if no valid run has a series, or if
    the view does not fit."""
    option = spell_option("x", view.x)
    recorded = RecordedLoad.collect(tables, view)
    if not recorded:
        over_time.require_series(tables, option)
    for name in view.y:
        if name not in LOADS:
            raise UsageError(
                f"{spell_option('y', name)}: {option} applies only to the core's load; choose one "
                f"of {', '.join(LOADS)}"
            )
    for role, name in ("hue", view.hue), ("col", view.col):
        if name in ("router", "level", SUBNET) and not _is_setting(tables, name):
            raise UsageError(
                f"{spell_option(role, name)}: only the whole core is recorded over time; omit "
                f"this option or {option}"
            )
    whole_cells, series = [], []
    for each in tables:
        for cell in cells_of([each]):
            if found := over_time.select_series(each, cell.row["cell"]):
                # The layout needs a numeric setting for the x axis. Its value is never shown.
                whole_cells.append(replace(cell, settings={**cell.settings, TIME: 1}, claims={}))
                series.append(found)
    if recorded and not _needs_panels_of_runs(series, view):
        return _draw_recording(recorded, view)
    if not series:
        raise UsageError(
            f"{option}: every run with a series is void or shorter than a round; run the "
            "experiment again, with longer runs"
        )
    cells = make_comparable(whole_cells)
    lengths_s = {length for each in series for length in each.rounds_s.values()}
    y = view.y or _choose_load(lengths_s, [cell.conditions for cell in cells])
    roles = layout.choose_layout(cells, replace(view, x=TIME, random=()), y)
    if roles.kind != "lines":
        if recorded:
            return _draw_recording(recorded, view)
        raise UsageError(
            f"{option}: {len(cells)} configurations are too many for one plot; select some with "
            f"{spell_option('where')}"
        )
    plot = TimePlot(cells, roles, None, by_cell=dict(zip(cells, series, strict=True)))
    if recorded and view.panels != len(plot.grid):  # a caller's axes may suffice only for the runs
        plot = TimePlotWithRecording(cells, roles, None, by_cell=plot.by_cell, lines=recorded)
    omitted = len(cells_of(tables)) - len(cells)
    note = f"Not drawn: {omitted} of {omitted + len(cells)} configurations without a series."
    with theme.style_context():
        return plot.make_figure("core load over time", "", note if omitted else "")


def _choose_load(rounds_s: Collection[float], cells: Sequence[Conditions]) -> list[str]:
    """Returns the load per round if all lines have rounds of one length, or else per second."""
    has_rounds = len(rounds_s) == 1 and not any(cell.is_program for cell in cells)
    return ["core_packets_per_round" if has_rounds else "core_packets_per_second"]


def _needs_panels_of_runs(series: Sequence[over_time.Series], view: View) -> bool:
    """Returns whether the runs of live gossip have a mean to show, or the user has grouped them."""
    is_grouped = view.hue or view.col or view.panels > max(1, len(view.y))
    return any(is_grouped or len(each.rounds_s) > 1 for each in series)


def _draw_recording(recorded: RecordedLoad, view: View) -> Figure:
    gossips = recorded.gossips
    default = _choose_load({each.round_s for each in gossips}, [each.cells[0] for each in gossips])
    with theme.style_context():
        return recorded.make_figure(view.y or default)


@dataclass
class TimePlot(drawing.Plot):
    """`layout.y` has keys of `LOADS`. Each cell is one line."""

    by_cell: Mapping[PlotCell, over_time.Series] = field(default_factory=dict)

    @cached_property
    def points(self) -> Mapping[tuple[str, PlotCell], Point]:
        return {}

    @cached_property
    def parts(self) -> Mapping[str, Mapping[str, Sequence[PlotCell]]]:
        return {name: {"": self.cells} for name in self.layout.y}

    @cached_property
    def curves(self) -> Mapping[tuple[str, PlotCell], pd.DataFrame]:
        curves = {}
        for name in self.layout.y:
            load = LOADS[name]
            for cell, series in self.by_cell.items():
                curve = series.average(
                    load.column, per_round=load.is_per_round, level=mean_intervals.LEVEL
                )
                curve[["mean", "low", "high"]] *= load.factor
                curves[name, cell] = curve
        return curves

    @cached_property
    def spans(self) -> Mapping[PlotCell, Sequence[played_faults.Span]]:
        return {
            cell: played_faults.find_spans(series.tables, series.rounds_s.keys())
            for cell, series in self.by_cell.items()
        }

    @cached_property
    def shades(self) -> Mapping[str, str]:
        """The colour of each kind of fault."""
        kinds = dict.fromkeys(span.kind for spans in self.spans.values() for span in spans)
        return {kind: _SHADES[place % len(_SHADES)] for place, kind in enumerate(kinds)}

    def _draw_panel(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        curves = pd.concat([self.curves[panel.metric, cell] for cell in self.cells])
        # The band of two or three runs may be so wide that it would flatten the lines.
        top = min(curves[["mean", "high"]].max().max(), 1.5 * curves["mean"].max())
        y_scale = scales.Scale(0, top)
        if self.layout.view.yscale == "log":
            y_scale = self._make_log_scale("y", "core load", y_scale, [*curves["mean"]])
        self._set_axis(axes, "y", y_scale, "core load", LOADS[panel.metric].unit, panel_size)
        x_scale = scales.Scale(0, (curves[TIME] + curves["duration_s"]).max())
        if self.layout.view.xscale == "log":
            x_scale = x_scale.as_log([*(curves[TIME] + curves["duration_s"] / 2)])
        self._set_axis(axes, "x", x_scale, "time", "s", panel_size)
        for place, cell in enumerate(panel.cells):
            self._draw_curve(axes, cell, self.curves[panel.metric, cell], place / len(panel.cells))
            self._shade_faults(axes, cell, place if _has_unequal_faults(panel.cells) else None)
        self._set_panel_title(axes, panel, panel_size)

    def _draw_curve(self, axes: Axes, cell: PlotCell, curve: pd.DataFrame, shift: float) -> None:
        """Draws a cell's line and band. `shift` (0..1) staggers the markers of several lines."""
        style, middles_s = self.styles[cell], curve[TIME] + curve["duration_s"] / 2
        colour, step = style["color"], math.ceil(len(curve) / _MARKERS)
        axes.fill_between(middles_s, curve["low"], curve["high"], color=colour, alpha=0.2, lw=0)
        has_all_runs = curve["runs"] == curve["runs"].max()
        if not has_all_runs.all():
            axes.plot(middles_s, curve["mean"], color=colour, lw=style["lw"] / 2, alpha=0.6)
        style = style | {"markevery": (int(shift * step), step), "lw": 0.8 * style["lw"]}
        name = self._name_series(cell, self.layout.hue or ["protocol"])
        axes.plot(middles_s, curve["mean"].where(has_all_runs), **style, label=name)

    def _shade_faults(self, axes: Axes, cell: PlotCell, bar_row: int | None) -> None:
        """Shades a cell's faults. With `bar_row`, a bar in the cell's colour marks them too."""
        for kind, begin_s, end_s in self.spans[cell]:
            colour = self.shades[kind]
            if end_s == begin_s:
                axes.axvline(begin_s, color=colour, lw=theme.scale_mark(3), zorder=0.4)
            else:
                layer = 0.3 / (1 + end_s - begin_s)  # a long fault must not hide a short one
                axes.axvspan(begin_s, end_s, fc=colour, ec="white", lw=0.5, zorder=layer, gid=kind)
            if bar_row is not None:
                height = 1 - 0.025 * (1 + bar_row)
                bar = {"color": self.styles[cell]["color"], "lw": theme.scale_mark(3)}
                place = axes.get_xaxis_transform()
                axes.plot([begin_s, end_s], [height] * 2, **bar, transform=place)

    def _make_legend(self) -> text_fitting.Entries:
        shades = [(Patch(color=colour), kind) for kind, colour in self.shades.items()]
        return [*super()._make_legend(), *shades]

    def _make_table(self) -> pd.DataFrame:
        varied = find_multivalued_settings(self.cells)
        settings = dict.fromkeys(["protocol", *(name for name in varied if name != "network")])
        frames = []
        for (name, cell), curve in self.curves.items():
            columns = {setting: cell.settings.get(setting) for setting in settings}
            frames.append(pd.DataFrame(columns | {"metric": name}, curve.index).join(curve))
        return pd.concat(frames, ignore_index=True)

    def _make_footnote(self, note: str) -> str:
        conditions = labels.describe_conditions(self.cells, replace(self.layout, y=()))
        return " ".join(filter(None, [*self._explain_curves(), *self.axis_notes, note, conditions]))

    def _explain_curves(self) -> Iterator[str]:
        curves = pd.concat(self.curves.values())
        level = mean_intervals.LEVEL if np.isfinite(curves["low"]).any() else None
        counts = [curve["runs"].max() for curve in self.curves.values()]
        lengths = theme.join_distinct(float(f"{each:.3g}") for each in curves["duration_s"])
        yield f"{mean_intervals.describe_run_counts(counts, level)}, in intervals of {lengths} s."
        if any(curve["runs"].nunique() > 1 for curve in self.curves.values()):
            yield "Thin lines: only the runs that had not ended."
        if any(series.is_shared for series in self.by_cell.values()):
            yield "A program's concurrent runs are counted together, as one run."
        if self.shades:
            yield "Shaded: a fault is in force in at least one run."
        panels = group_cells(self.cells, self.layout.col).values()
        if self.shades and any(map(_has_unequal_faults, panels)):
            yield "The bars at the top show which line has the fault."


@dataclass(kw_only=True)
class TimePlotWithRecording(TimePlot):
    """Adds a row with the whole time of the live gossip for each load, below the runs' panels."""

    lines: RecordedLoad
    _label_inches: float = 0

    @cached_property
    def grid(self) -> Mapping[tuple[int, int], Panel]:
        grid = dict(super().grid)
        for row, metric in enumerate(self.layout.y, 1 + max(row for row, _ in grid)):
            grid[row, 0] = Panel(metric, _RECORDING, [*self.cells])
        return grid

    def make_figure(self, title: str, claim: str, note: str) -> Figure:
        figure = super().make_figure(title, claim, note)
        figure.set_figheight(figure.get_figheight() + self._label_inches)
        plotted_values.further_tables[figure] = {"_recording": self.lines.make_table(self.layout.y)}
        return figure

    def _draw_panel(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        if panel.x != _RECORDING:
            super()._draw_panel(axes, panel, panel_size)
            axes.set_xlabel(axes.get_xlabel().replace("time (", "time since the run started (", 1))
            return
        width, height = panel_size
        if not self.layout.view.panels and (place := axes.get_subplotspec()):
            columns = place.get_gridspec().ncols
            axes.set_subplotspec(place.get_gridspec()[place.rowspan.start, :])
            width *= columns
        self._label_inches += self.lines.draw_panel(axes, panel.metric, (width, height))
        if entries := self.lines.make_legend():
            legend = text_fitting.add_legend_above_axes(axes, entries)
            self._label_inches += legend.get_window_extent().height / axes.figure.dpi

    def _check_user_axes(self) -> None:
        TimePlot(self.cells, self.layout, None)._check_user_axes()

    def _make_footnote(self, note: str) -> str:
        return f"Top: {super()._make_footnote(note)} Bottom: {self.lines.make_caption()}"


def _has_unequal_faults(cells: Sequence[PlotCell]) -> bool:
    return any(cell.conditions.faults != cells[0].conditions.faults for cell in cells)
