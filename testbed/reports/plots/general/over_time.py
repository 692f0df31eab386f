"""The general plot with the time on the x axis: the mean load in each interval, or a percentile of
the latency of the multicasts that were sent then, with its confidence band. Faults and changes of
loss are shaded.

For saved live gossip, `recorded_load` draws the whole time instead. Repeated runs get both.
"""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import product
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from testbed.analysis.queries import arrival_times, played_faults
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import over_time
from testbed.errors import UsageError
from testbed.evaluation.rows import cell_summary, percentile_entries
from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values, time_quantities
from testbed.reports.plots.general import drawing, labels, layout, marks, scales
from testbed.reports.plots.general.cells import (
    PlotCell,
    cells_of,
    find_multivalued_settings,
    group_cells,
    make_comparable,
)
from testbed.reports.plots.general.plot_data import Panel
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.recorded_load import RecordedLoad
from testbed.reports.plots.style import mean_intervals, text_fitting, theme
from testbed.reports.plots.time_quantities import LOADS, Split, TimeUnit, parse_percentile
from testbed.reports.plots.view import INK, View
from testbed.spelling import spell_option

TIME = "time_s"
_RECORDING = ("recording",)
"""The `Panel.x` of a panel with the whole time of live gossip."""
_MISSED = "missed_ratio"
"""The quantity of the panel that is added below the percentiles if deliveries were missed."""
_MARKERS = 8
"""The markers per line. They only tell the lines apart in greyscale."""
_PANEL_MARKERS = 24
"""With many lines, each gets fewer markers, so that they hide no data. It keeps at least two."""
_MAX_BANDS = 4
"""More routers or levels in a panel get no confidence bands, which would merge into one area."""
_MAX_STACKED = 4
"""Up to this many panels are stacked, so that the time axis has the whole width of the figure."""
_STACKED_HEIGHT = 13
"""The height of a stacked panel, in font sizes. Two of them make a roughly square figure."""
_SHADES = ("#dcdcdc", "#f7e8a8", "#d9ccf0", "#c6e8d5")
"""The colours of the kinds of fault, which are paler than any line."""


class _Line(NamedTuple):
    """The data of a cell's line in each panel."""

    tables: RunTables
    rounds_s: Mapping[int, float]
    """The length of a round, by run."""
    load: over_time.Series | None
    latencies: pd.DataFrame | None
    """Its rows of `arrival_times.tabulate_latencies`."""


def is_requested(tables: Sequence[RunTables], view: View) -> bool:
    """Returns whether the view asks for the time, and not for a user's setting of that name."""
    return view.x in ("time", TIME) and not any(view.x in c.settings for c in cells_of(tables))


def has_core_load(tables: Sequence[RunTables]) -> bool:
    """Returns whether live gossip has a recording of the core's load, or a valid run has a series
    of it."""
    cells = ((each, cell.row["cell"]) for each in tables for cell in cells_of([each]))
    recorded = RecordedLoad.collect(tables, View(), Split())
    return bool(recorded) or any(over_time.select_series(each, cell) for each, cell in cells)


def draw(tables: Sequence[RunTables], view: View) -> Figure:
    """Draws the quantities `view.y` over time. Raises `UsageError` if no valid run has them, or if
    the view does not fit."""
    option, all_cells = spell_option("x", view.x), cells_of(tables)
    y, split = time_quantities.parse_view(all_cells, view)
    view, percentiles = replace(view, y=y), [name for name in y if name not in LOADS]
    if percentiles and not any(map(_is_stream, all_cells)):
        raise UsageError(
            f"{spell_option('y', percentiles[0])}: {option} draws the latency against the time of "
            'sending, but these runs are not streams; run an experiment with kind = "stream", or '
            "draw the plot arrival_times"
        )
    recorded = None if percentiles else RecordedLoad.collect(tables, view, split)
    if recorded:
        rounds_s = {gossip.round_s for gossip in recorded.gossips}
        recorded.time_unit = _choose_time_unit(view, rounds_s, all_cells)
    has_load = len(percentiles) < max(1, len(y))
    if has_load and not recorded:
        over_time.require_series(tables, split.option or option, of_routers=bool(split.settings))
    lines: dict[PlotCell, _Line] = {}
    drawn = 0
    for each in tables:
        for cell in cells_of([each]):
            own = dict(_make_lines(each, cell, split if has_load else None, bool(percentiles)))
            lines, drawn = lines | own, drawn + bool(own)
    series = [line.load for line in lines.values() if line.load]
    if recorded and not _needs_panels_of_runs(series, view):
        return _draw_recording(recorded, view)
    if not lines:
        raise UsageError(
            f"{option}: every run with a series is void or shorter than a round; run the "
            "experiment again, with longer runs"
        )
    cells = make_comparable([*lines])
    lengths_s = {length for line in lines.values() for length in line.rounds_s.values()}
    quantities = y or _choose_load(lengths_s, [cell.conditions for cell in cells], split)
    roles = layout.choose_layout(cells, replace(view, x=TIME, random=()), quantities)
    if roles.kind != "lines":
        if recorded:
            return _draw_recording(recorded, view)
        raise UsageError(
            f"{option}: {drawn} configurations are too many for one plot; select some with "
            f"{spell_option('where')}"
        )
    by_cell = dict(zip(cells, lines.values(), strict=True))
    if percentiles and not (view.panels or view.ylabel) and any(map(_has_missed, lines.values())):
        roles = replace(roles, y=(*roles.y, _MISSED))
    plot = TimePlot(cells, roles, None, by_cell=by_cell, split=split)
    if recorded and view.panels != len(plot.grid):  # a caller's axes may suffice only for the runs
        plot = TimePlotWithRecording(
            cells, roles, None, by_cell=by_cell, split=split, lines=recorded
        )
    plot.time_unit = recorded.time_unit if recorded else _choose_time_unit(view, lengths_s, cells)
    omitted = len(all_cells) - drawn
    note = f"Not drawn: {omitted} of {len(all_cells)} configurations without a series."
    subjects = [split.title] * has_load + ["latency"] * bool(percentiles)
    with theme.style_context():
        return plot.make_figure(f"{' and '.join(subjects)} over time", "", note if omitted else "")


def _make_lines(
    tables: RunTables, cell: PlotCell, split: Split | None, with_latencies: bool
) -> Iterator[tuple[PlotCell, _Line]]:
    """Yields a copy of a cell and its data for each of its lines. With a `split`, they have a load.
    A cell that lacks some of the data has no lines."""
    index, latencies, rounds_s = cell.row["cell"], None, {}
    if with_latencies:
        latencies = arrival_times.tabulate_latencies(tables)
        latencies = latencies[latencies["cell"] == index]
        if latencies.empty or not _is_stream(cell):
            return
        runs = tables.runs[tables.runs["run"].isin(latencies["run"])]
        rounds_s = dict(zip(runs["run"], runs["round_s"], strict=True))
    for names, group in (split or Split()).list_groups(cell.conditions.graph):
        load = over_time.select_series(tables, index, group) if split else None
        if load or not split:
            # The layout needs a numeric setting for the x axis. Its value is never shown.
            own = replace(cell, settings={**cell.settings, **names, TIME: 1}, claims={})
            yield own, _Line(tables, load.rounds_s if load else rounds_s, load, latencies)


def _is_stream(cell: PlotCell) -> bool:
    run = cell.conditions.run
    return run.kind == "stream" and run.messages > 0 and not cell.conditions.is_live


def _has_missed(line: _Line) -> bool:
    return line.latencies is not None and bool(np.isinf(line.latencies["seconds"]).any())


def _choose_time_unit(
    view: View, rounds_s: Collection[float], cells: Sequence[PlotCell]
) -> TimeUnit:
    if view.x != TIME and len(rounds_s) == 1 and all(map(_is_timed_in_rounds, cells)):
        return TimeUnit(min(rounds_s))
    return TimeUnit()


def _is_timed_in_rounds(cell: PlotCell) -> bool:
    """Returns whether the other plots of a cell count rounds, as for a single multicast, or for
    a stream whose faults begin at given rounds."""
    conditions = cell.conditions
    in_rounds = {fault.at_round is not None for fault in conditions.faults if fault.is_timed}
    has_rounds = not (conditions.is_program or cell_summary.forwards_on_receipt(cell.row))
    return has_rounds and (conditions.run.kind == "dissemination" or in_rounds == {True})


def _choose_load(
    rounds_s: Collection[float], cells: Sequence[Conditions], split: Split
) -> list[str]:
    """Returns the load per round if all lines have rounds of one length, or else per second."""
    has_rounds = len(rounds_s) == 1 and not any(cell.is_program for cell in cells)
    return [split.name_load("packets_per_round" if has_rounds else "packets_per_second")]


def _needs_panels_of_runs(series: Sequence[over_time.Series], view: View) -> bool:
    """Returns whether the runs of live gossip have a mean to show, or the user has grouped them."""
    is_grouped = view.hue or view.col or view.panels > max(1, len(view.y))
    return any(is_grouped or len(each.rounds_s) > 1 for each in series)


def _draw_recording(recorded: RecordedLoad, view: View) -> Figure:
    rounds_s = {gossip.round_s for gossip in recorded.gossips}
    default = _choose_load(rounds_s, [each.cells[0] for each in recorded.gossips], recorded.split)
    if view.col in recorded.split.settings:
        raise UsageError(
            f"{spell_option('col', view.col)}: saved live gossip has a panel for each gossip; use "
            f"{spell_option('hue', view.col)}"
        )
    with theme.style_context():
        return recorded.make_figure(view.y or default)


@dataclass
class TimePlot(drawing.Plot):
    """`layout.y` has keys of `LOADS`, percentiles and `_MISSED`. Each cell is one line."""

    by_cell: Mapping[PlotCell, _Line] = field(default_factory=dict)
    split: Split = field(default_factory=Split)
    time_unit: TimeUnit = field(default_factory=TimeUnit)

    @cached_property
    def points(self) -> Mapping[tuple[str, PlotCell], Point]:
        return {}

    @cached_property
    def parts(self) -> Mapping[str, Mapping[str, Sequence[PlotCell]]]:
        return {name: {"": self.cells} for name in self.layout.y}

    @cached_property
    def grid(self) -> Mapping[tuple[int, int], Panel]:
        grid = super().grid
        if len(grid) > _MAX_STACKED or theme.paper_size() == "page":
            return grid
        return {(row, 0): panel for row, panel in enumerate(grid.values())}

    def _estimate_panel_size(self, width: float, rows: int, columns: int) -> tuple[float, float]:
        panel_width, height = super()._estimate_panel_size(width, rows, columns)
        return panel_width, min(height, _STACKED_HEIGHT) if columns == 1 < rows else height

    def _has_bands(self, line_count: int) -> bool:
        return line_count <= _MAX_BANDS or not self.split.settings

    @cached_property
    def curves(self) -> Mapping[tuple[str, PlotCell], pd.DataFrame]:
        curves, level, latest = {}, mean_intervals.LEVEL, {}
        for name, (cell, line) in product(self.layout.y, self.by_cell.items()):
            if name in LOADS and line.load:
                load = LOADS[name]
                curve = line.load.average(load.column, per_round=load.is_per_round, level=level)
                curve[["mean", "low", "high"]] *= load.factor
            elif (fraction := parse_percentile(name)) and line.latencies is not None:
                curve = latest[cell] = percentile_entries.summarize_by_time(
                    line.tables, line.latencies, cell.conditions.run.interval_s, fraction, level
                )
            else:
                curve = latest[cell].assign(mean=latest[cell][_MISSED])
                curve[["low", "high", "at_least"]] = np.nan
            curves[name, cell] = curve
        return curves

    @cached_property
    def spans(self) -> Mapping[PlotCell, Sequence[played_faults.Span]]:
        return {
            cell: played_faults.find_spans(line.tables, line.rounds_s.keys())
            for cell, line in self.by_cell.items()
        }

    @cached_property
    def shades(self) -> Mapping[str, str]:
        """The colour of each kind of fault."""
        kinds = dict.fromkeys(span.kind for spans in self.spans.values() for span in spans)
        return {kind: _SHADES[place % len(_SHADES)] for place, kind in enumerate(kinds)}

    def _draw_panel(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        self._set_up_y_axis(axes, panel.metric, panel_size)
        curves, unit = pd.concat(self.curves.values()), self.time_unit
        x_scale = scales.Scale(0, unit.convert((curves[TIME] + curves["duration_s"]).max()))
        if self.layout.view.xscale == "log":
            x_scale = x_scale.as_log([*unit.convert(curves[TIME] + curves["duration_s"] / 2)])
        label = "time of sending" if LOADS.keys().isdisjoint(self.layout.y) else "time"
        self._set_axis(axes, "x", x_scale, label, unit.name, panel_size)
        needs_bars = _has_unequal_faults(panel.cells)
        for place, cell in enumerate(panel.cells):
            curve = self.curves[panel.metric, cell]
            self._draw_curve(axes, cell, curve, place, len(panel.cells))
            if parse_percentile(panel.metric):
                self._mark_misses(axes, cell, curve, place)
            self._shade_faults(axes, cell, place if needs_bars else None)
        self._set_panel_title(axes, panel, panel_size)

    def _set_up_y_axis(self, axes: Axes, name: str, panel_size: Sequence[float]) -> None:
        curves = pd.concat([self.curves[name, cell] for cell in self.cells])
        finite = curves[np.isfinite(curves["mean"])]
        values = [*finite["mean"]]
        # The band of two or three runs may be so wide that it would flatten the lines.
        top = min(max([0, *values, *finite["high"].dropna()]), 1.5 * max(values, default=0))
        scale = scales.Scale(0, top or 1)
        if name in LOADS:
            quantity, unit = f"{self.split.kind} load", LOADS[name].unit
        elif name == _MISSED:
            quantity, unit, scale = "deliveries missed", "%", replace(scale, percent=True)
        elif 0 < top < 1:
            quantity, unit, scale = f"{name} latency", "ms", replace(scale, divisor=1e-3)
        else:
            quantity, unit = f"{name} latency", "s"
        if self.layout.view.yscale == "log":
            scale = self._make_log_scale("y", quantity, scale, values)
        if len(finite) < len(curves):
            scale = replace(scale, headroom=scales.HEADROOM)
        self._set_axis(axes, "y", scale, quantity, unit, panel_size)

    def _draw_curve(
        self, axes: Axes, cell: PlotCell, curve: pd.DataFrame, place: int, count: int
    ) -> None:
        """Draws a cell's line and band. It is at `place` among the panel's `count` lines."""
        times_s = curve[TIME] + curve["duration_s"] / 2
        if len(curve) == 1:  # a point would not show the length of the interval
            curve = pd.concat([curve, curve])
            times_s = curve[TIME] + curve["duration_s"] * [0, 1]
        style, times = self.styles[cell], self.time_unit.convert(times_s)
        markers = min(_MARKERS, max(2, _PANEL_MARKERS / count))
        colour, step = style["color"], math.ceil(len(curve) / markers)
        if self._has_bands(count):
            axes.fill_between(times, curve["low"], curve["high"], color=colour, alpha=0.2, lw=0)
        values = curve["mean"].where(np.isfinite(curve["mean"]))
        has_all_runs = curve["runs"] == curve["runs"].max()
        if not has_all_runs.all():
            axes.plot(times, values, color=colour, lw=style["lw"] / 2, alpha=0.6)
        shown = values.where(has_all_runs)
        is_isolated = shown.shift(1).isna() & shown.shift(-1).isna()  # no line would show it
        is_marked = (np.arange(len(curve)) % step == place * step // count) | is_isolated
        thickness = 0.8 if self._has_bands(count) else 0.6
        style = style | {"markevery": [*np.flatnonzero(is_marked)], "lw": thickness * style["lw"]}
        name = self._name_series(cell, self.layout.hue or ["protocol"])
        axes.plot(times, shown, **style, label=name)

    def _mark_misses(self, axes: Axes, cell: PlotCell, curve: pd.DataFrame, place: int) -> None:
        """Marks the infinite and unknown values of a percentile at the top of the panel. Without a
        panel for the missed deliveries, it also marks the other times at which some were missed."""
        times = self.time_unit.convert(curve[TIME] + curve["duration_s"] / 2)
        has_no_value, colour = ~np.isfinite(curve["mean"]), self.styles[cell]["color"]
        if has_no_value.any():
            heights = np.full(has_no_value.sum(), marks.INFINITY_POSITION - 0.04 * (place % 5))
            top: dict[str, Any] = {"transform": axes.get_xaxis_transform(), "gid": "never"}
            axes.plot(times[has_no_value], heights, **_make_miss_style("^", colour), **top)
        if _MISSED not in self.layout.y and (missed := (curve[_MISSED] > 0) & ~has_no_value).any():
            style = _make_miss_style("x", colour)
            axes.plot(times[missed], curve["mean"][missed], **style, gid="missed")

    def _shade_faults(self, axes: Axes, cell: PlotCell, bar_row: int | None) -> None:
        """Shades a cell's faults. With `bar_row`, a bar in the cell's colour marks them too."""
        for kind, *ends_s in self.spans[cell]:
            colour, (begin, end) = self.shades[kind], map(self.time_unit.convert, ends_s)
            if end == begin:
                axes.axvline(begin, color=colour, lw=theme.scale_mark(3), zorder=0.4)
            else:
                layer = 0.3 / (1 + end - begin)  # a long fault must not hide a short one
                axes.axvspan(begin, end, fc=colour, ec="white", lw=0.5, zorder=layer, gid=kind)
            if bar_row is not None:
                height = 1 - 0.025 * (1 + bar_row)
                bar = {"color": self.styles[cell]["color"], "lw": theme.scale_mark(3)}
                place = axes.get_xaxis_transform()
                axes.plot([begin, end], [height] * 2, **bar, transform=place)

    def _make_legend(self) -> text_fitting.Entries:
        entries = [*super()._make_legend()]
        entries += [(Patch(color=colour), kind) for kind, colour in self.shades.items()]
        values = pd.concat(self.curves.values())["mean"]
        if not np.isfinite(values).all():
            text = "not reached before the end" if values.hasnans else "infinite"
            entries.append((Line2D([], [], **_make_miss_style("^", INK)), text))
        if _MISSED not in self.layout.y and any(map(_has_missed, self.by_cell.values())):
            entries.append((Line2D([], [], **_make_miss_style("x", INK)), "some hosts missed"))
        return entries

    def _make_table(self) -> pd.DataFrame:
        varied = find_multivalued_settings(self.cells)
        settings = dict.fromkeys(["protocol", *(name for name in varied if name != "network")])
        frames = []
        for (name, cell), curve in self.curves.items():
            columns = {setting: cell.settings.get(setting) for setting in settings}
            names = pd.DataFrame(columns | {"metric": name}, curve.index)
            # `duration_s` is both a setting and a column of the curve.
            frames.append(names.join(curve, suffixes=("_setting", "")))
        return pd.concat(frames, ignore_index=True)

    def _make_footnote(self, note: str) -> str:
        # The conditions depend on registered metrics, so p50 stands for any percentile.
        metrics = ("p50",) if any(map(parse_percentile, self.layout.y)) else ()
        conditions = labels.describe_conditions(self.cells, replace(self.layout, y=metrics))
        sentences = [*self._explain_curves(), self.split.note, *self.axis_notes, note, conditions]
        return " ".join(filter(None, sentences))

    def _explain_curves(self) -> Iterator[str]:
        panels = group_cells(self.cells, self.layout.col).values()
        has_bands = self._has_bands(min(map(len, panels)))
        loads = [curve for (name, _), curve in self.curves.items() if name in LOADS]
        latencies = [curve for (name, _), curve in self.curves.items() if name not in LOADS]
        if loads:
            has_intervals = has_bands and any(curve["low"].notna().any() for curve in loads)
            counts = [curve["runs"].max() for curve in loads]
            level = mean_intervals.LEVEL if has_intervals else None
            durations_s = [curve["duration_s"].iloc[0] for curve in loads]
            means = mean_intervals.describe_run_counts(counts, level)
            yield f"{means}, in intervals of {self.time_unit.format_durations(durations_s, 3)}."
        if latencies:
            runs = theme.join_distinct(curve["runs"].max() for curve in latencies)
            yield (
                "Each percentile covers all deliveries of the multicasts that were sent at that "
                f"time, in {runs} run{'' if runs == '1' else 's'}."
            )
            if has_bands and any(curve["low"].notna().any() for curve in latencies):
                yield f"Its band is the {mean_intervals.LEVEL:.0%} CI, where the runs allow one."
        if any(curve["runs"].nunique() > 1 for curve in self.curves.values()):
            yield "Thin lines: only the runs that had not ended."
        if any(line.load and line.load.is_shared for line in self.by_cell.values()):
            yield "A program's concurrent runs are counted together, as one run."
        if self.shades:
            yield "Shaded: a fault is in force in at least one run."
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


def _make_miss_style(marker: str, colour: str) -> marks.Style:
    size = {
        "ms": theme.text_size() * (0.9 if marker == "x" else 0.5),
        "mew": theme.text_size() / 10,
    }
    return {"color": colour, "ls": "none", "marker": marker, "mfc": "white", **size}


def _has_unequal_faults(cells: Sequence[PlotCell]) -> bool:
    return any(cell.conditions.faults != cells[0].conditions.faults for cell in cells)
