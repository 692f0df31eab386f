"""Draws the core's load of saved live gossip from its start until its save, with one line per
gossip. Faults and changes of links are labelled above the axes."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

lazy import numpy as np
lazy import pandas as pd
lazy from matplotlib.axes import Axes
lazy from matplotlib.figure import Figure
lazy from matplotlib.lines import Line2D

lazy from testbed.analysis.queries.load import recording
lazy from testbed.evaluation.rows import row_settings
lazy from testbed.records.tables import RunTables
lazy from testbed.reports.plots import plotted_values
lazy from testbed.reports.plots.general import drawing, scales
lazy from testbed.reports.plots.style import live_labels, text_fitting, theme, user_axes
lazy from testbed.reports.plots.style.renaming import rename
lazy from testbed.reports.plots.view import View

_CHANGES_IN_CAPTION = 12
"""The caption lists this many changes, which take about three lines."""
_CAPTION_SETTINGS = ("nodes", "topology", "fan_out", "round_s")
"""The caption names these settings if all lines share them."""


class Load(NamedTuple):
    """A unit of the core's load, and the column from which it is computed."""

    column: str
    unit: str
    is_per_round: bool = False
    factor: float = 1.0


LOADS = {
    "core_packets_per_round": Load("core_packets", "packets per round", is_per_round=True),
    "core_packets_per_second": Load("core_packets", "packets per second"),
    "core_bytes_per_round": Load("core_bytes", "bytes per round", is_per_round=True),
    "core_bytes_per_second": Load("core_bytes", "bytes per second"),
    "core_mbit_per_second": Load("core_bytes", "Mbit/s", factor=8e-6),
}


@dataclass
class RecordedLoad:
    """The lines of some gossips. Each has its rows of `RecordedGossip.sum_core_load`."""

    gossips: Sequence[recording.RecordedGossip]
    intervals: Sequence[pd.DataFrame]
    view: View
    axis_notes: dict[str, None] = field(default_factory=dict)
    """Sentences for the caption, as an ordered set."""

    @classmethod
    def collect(cls, tables: Sequence[RunTables], view: View) -> RecordedLoad | None:
        """Returns None if the core's load of no gossip was recorded."""
        gossips, intervals = [], []
        for each in tables:
            for gossip in recording.list_gossips(each):
                if len(rows := gossip.sum_core_load()):
                    gossips.append(gossip)
                    intervals.append(rows)
        return cls(gossips, intervals, view) if gossips else None

    @cached_property
    def _settings(self) -> list[dict[str, Any]]:
        return [gossip.list_settings() for gossip in self.gossips]

    @cached_property
    def _names(self) -> list[str]:
        """The legend's text of each line. If there are many, equal names share a style."""
        names = []
        for gossip, own in zip(self.gossips, self._settings, strict=True):
            name = rename(live_labels.name_line(gossip.protocol, own, self._settings))
            if 1 < len(self.gossips) <= theme.MAX_CURVES:
                name = f"{gossip.number}. {name}"
            names.append(f"{name}, machine late" if gossip.is_late else name)
        if len({*names}) > 2 * theme.MAX_CURVES:
            return [rename(gossip.protocol) for gossip in self.gossips]
        return names

    @cached_property
    def _styles(self) -> list[dict[str, Any]]:
        keys = [(each.protocol, name) for each, name in zip(self.gossips, self._names, strict=True)]
        styles = theme.line_styles([*dict.fromkeys(keys)])
        width = theme.scale_mark(1.5)
        return [{"color": styles[k].colour, "linestyle": styles[k].line, "lw": width} for k in keys]

    def make_figure(self, metrics: Sequence[str]) -> Figure:
        """Returns a figure with a panel for each key of `LOADS` in `metrics`."""
        font_inches = theme.text_size() / 72
        width = theme.paper_width() or drawing.SCREEN_WIDTHS[1]
        panel_size = width / font_inches - 5.6, 13 if theme.paper_size() else 18
        height = font_inches * len(metrics) * (panel_size[1] + 3.6)
        positions = [(row, 0) for row in range(len(metrics))]
        figure, panels = theme.make_grid_canvas(positions, width, height)
        for axes, metric in zip(panels, metrics, strict=True):
            size = panel_size if axes.figure is figure else text_fitting.measure_axes(axes)
            height += self.draw_panel(axes, metric, size)
        figure.set_figheight(height)
        theme.set_title(figure, "", "core load over time")
        theme.set_footnote(figure, self.make_caption())
        text_fitting.add_legend_above_panels(figure, panels, self.make_legend())
        plotted_values.attach_table(figure, self.make_table(metrics))
        return figure

    def draw_panel(self, axes: Axes, metric: str, panel_size: Sequence[float]) -> float:
        """Draws all lines, and returns the height of the labels above the axes, in inches."""
        curves, marks = [*self._compute_curves(metric)], []
        for gossip, curve, style in zip(self.gossips, curves, self._styles, strict=True):
            edges_s = np.append(curve["time_s"], (curve["time_s"] + curve["duration_s"]).iloc[-1])
            loads = np.append(curve["value"], curve["value"].iloc[-1])
            axes.plot(edges_s, loads, drawstyle="steps-post", **style)
            for time_s, text in gossip.changes:
                marks.append(live_labels.Mark(time_s, text, style["color"]))
        every = pd.concat(curves)
        ends_s = every["time_s"] + every["duration_s"]
        y_label = f"core load ({LOADS[metric].unit})"
        self._set_axis(axes, "y", [*every["value"]], y_label, panel_size[1])
        self._set_axis(axes, "x", [*ends_s], "time since the gossip started (s)", panel_size[0])
        height, omitted = live_labels.mark_changes(axes, marks, panel_size[0])
        self.axis_notes[live_labels.describe_omitted_labels(omitted)] = None
        return height

    def make_legend(self) -> text_fitting.Entries:
        styles = dict(zip(self._names, self._styles, strict=True))
        if len(self.gossips) == 1 and not self.gossips[0].is_late:
            return []
        return [(Line2D([], [], **style), name) for name, style in styles.items()]

    def make_table(self, metrics: Sequence[str]) -> pd.DataFrame:
        """Returns the numbers for the CSV file."""
        frames = []
        for metric in metrics:
            for gossip, curve in zip(self.gossips, self._compute_curves(metric), strict=True):
                names = {"protocol": gossip.protocol, "gossip": gossip.number, "metric": metric}
                frames.append(pd.DataFrame(names, curve.index).join(curve))
        return pd.concat(frames, ignore_index=True)

    def make_caption(self) -> str:
        lengths_s = [f"{rows['duration_s'].median():.2g}" for rows in self.intervals]
        sentences = [
            "Each line is one gossip until its save, and counts all its rumors, in intervals of "
            f"{theme.join_distinct(lengths_s)} s."
        ]
        if changes := recording.describe_changes(self.gossips, _CHANGES_IN_CAPTION):
            sentences.append(f"Changes: {changes}.")
        sentences += self.axis_notes
        first, shared = self._settings[0], {}
        for name in (*_CAPTION_SETTINGS, "loss_ratio"):
            if first.get(name) and all(each.get(name) == first[name] for each in self._settings):
                shared[name] = first[name]
        if len({gossip.protocol for gossip in self.gossips}) == 1:
            sentences.append(f"Protocol: {rename(self.gossips[0].protocol)}.")
        is_virtual = all(each["clock"] == "skip" for each in self._settings)
        engine = "emulated in virtual time" if is_virtual else "emulated"
        sentences.append(
            f"Conditions: {engine}, {row_settings.format_settings(shared)}".strip(", ") + "."
        )
        return " ".join(filter(None, sentences))

    def _compute_curves(self, metric: str) -> Iterator[pd.DataFrame]:
        load = LOADS[metric]
        for gossip, rows in zip(self.gossips, self.intervals, strict=True):
            factor = load.factor * (gossip.round_s if load.is_per_round else 1)
            values = factor * rows[load.column] / rows["duration_s"]
            yield rows[["time_s", "duration_s"]].assign(value=values)

    def _set_axis(
        self, axes: Axes, name: str, values: Sequence[float], label: str, length: float
    ) -> None:
        axis, scale = getattr(axes, f"{name}axis"), scales.Scale(0, max(values))
        if getattr(self.view, f"{name}scale") == "log":
            scale, label = scale.as_log(values), label.replace(")", ", log scale)")
            if 0 in values:
                linear = f"is linear from 0 to {scale.format_tick(scale.linear_below)}"
                self.axis_notes[user_axes.report_zero(name, "core load", linear)] = None
        scale.apply(axis, name, length)
        if user_label := getattr(self.view, f"{name}label"):
            self.axis_notes[user_axes.describe_replaced_label(name, label)] = None
        if text_fitting.measure_text_width(label) > length:
            label = label.replace(" (", "\n(")
        axis.set_label_text(text_fitting.wrap_to_width(user_label or label, length))
