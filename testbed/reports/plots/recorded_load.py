"""Draws the load of saved live gossip from its start until its save. The core's load has one line
per gossip. Split by router or level, each gossip has a panel. Faults and changes of links are
labelled above the axes."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import product, starmap
from typing import Any, NamedTuple

lazy import numpy as np
lazy import pandas as pd
lazy from matplotlib.axes import Axes
lazy from matplotlib.figure import Figure
lazy from matplotlib.lines import Line2D

lazy from testbed.analysis.queries.load import recording
lazy from testbed.errors import UsageError
lazy from testbed.evaluation.rows import row_settings
lazy from testbed.records.tables import RunTables
lazy from testbed.reports.plots import plotted_values
lazy from testbed.reports.plots.general import drawing, labels, layout, scales
lazy from testbed.reports.plots.style import captions, live_labels, text_fitting, theme, user_axes
lazy from testbed.reports.plots.style.renaming import rename
lazy from testbed.reports.plots.time_quantities import LOADS, Split, TimeUnit
lazy from testbed.reports.plots.view import INK, View
lazy from testbed.spelling import spell_option

_CHANGES_IN_CAPTION = 12
"""The caption lists this many changes, which take about three lines."""
_CAPTION_SETTINGS = ("nodes", "topology", "fan_out", "round_s")
"""The caption names these settings if all lines share them."""


class _Line(NamedTuple):
    gossip: int
    """The index in `RecordedLoad.gossips`."""
    labels: dict[str, str]
    """Its router or level; empty for the core."""
    intervals: pd.DataFrame
    """Its rows of `RecordedGossip.sum_load`."""


@dataclass
class RecordedLoad:
    """The lines of some gossips."""

    gossips: Sequence[recording.RecordedGossip]
    lines: Sequence[_Line]
    view: View
    split: Split
    time_unit: TimeUnit = field(default_factory=TimeUnit)
    axis_notes: dict[str, None] = field(default_factory=dict)
    """Sentences for the caption, as an ordered set."""

    @classmethod
    def collect(cls, tables: Sequence[RunTables], view: View, split: Split) -> RecordedLoad | None:
        """Returns None if this load was recorded for no gossip."""
        gossips: list[recording.RecordedGossip] = []
        lines: list[_Line] = []
        for gossip in (gossip for each in tables for gossip in recording.list_gossips(each)):
            own = []
            for names, group in split.list_groups(gossip.cells[0].graph):
                if len(rows := gossip.sum_load(group)):
                    own.append(_Line(len(gossips), names, rows))
            if own:
                gossips.append(gossip)
                lines += own
        return cls(gossips, lines, view, split) if gossips else None

    @cached_property
    def _settings(self) -> list[dict[str, Any]]:
        return [gossip.list_settings() for gossip in self.gossips]

    @cached_property
    def _names(self) -> list[str]:
        """The name of each gossip. If there are many, equal names share a style."""
        names = []
        for gossip, own in zip(self.gossips, self._settings, strict=True):
            name = rename(live_labels.name_line(gossip.protocol, own, self._settings))
            if 1 < len(self.gossips) <= theme.MAX_CURVES:
                name = f"{gossip.number}. {name}"
            names.append(f"{name}, machine late" if gossip.is_late else name)
        if len({*names}) > 2 * theme.MAX_CURVES:
            return [rename(gossip.protocol) for gossip in self.gossips]
        return names

    def _identify(self, line: _Line) -> tuple[str, str]:
        """Returns the protocol that selects a line's style, if any, and its text in the legend."""
        if line.labels:
            return "", rename(", ".join(starmap(labels.format_setting, line.labels.items())))
        return self.gossips[line.gossip].protocol, self._names[line.gossip]

    @cached_property
    def _styles(self) -> dict[tuple[str, str], dict[str, Any]]:
        styles = theme.line_styles([*dict.fromkeys(map(self._identify, self.lines))])
        width = theme.scale_mark(1.1 if self.split.kind == "router" else 1.5)
        return {k: {"color": s.colour, "linestyle": s.line, "lw": width} for k, s in styles.items()}

    def make_figure(self, metrics: Sequence[str]) -> Figure:
        """Returns a figure with panels for each key of `LOADS` in `metrics`."""
        has_own_panels = self.split.settings and len(self.gossips) > 1
        contents = [*product(metrics, range(len(self.gossips)) if has_own_panels else [None])]
        if len(contents) > layout.MAX_PANELS * len(metrics):
            raise UsageError(
                f"{self.split.option}: {len(self.gossips)} gossips are too many for one plot; "
                f"select some with {spell_option('where')}"
            )
        font_inches = theme.text_size() / 72
        width = theme.paper_width() or drawing.SCREEN_WIDTHS[1]
        panel_size = width / font_inches - 5.6, 13 if theme.paper_size() else 18
        height = font_inches * len(contents) * (panel_size[1] + 3.6)
        positions = [(row, 0) for row in range(len(contents))]
        figure, panels = theme.make_grid_canvas(positions, width, height)
        for axes, (metric, gossip) in zip(panels, contents, strict=True):
            size = panel_size if axes.figure is figure else text_fitting.measure_axes(axes)
            height += self.draw_panel(axes, metric, size, gossip)
        figure.set_figheight(height)
        theme.set_title(figure, "", f"{self.split.title} over time")
        theme.set_footnote(figure, self.make_caption())
        text_fitting.add_legend_above_panels(figure, panels, self.make_legend())
        plotted_values.attach_table(figure, self.make_table(metrics))
        return figure

    def draw_panel(
        self, axes: Axes, metric: str, panel_size: Sequence[float], gossip: int | None = None
    ) -> float:
        """Draws the lines of the gossip with this index, or all lines. Returns the height of the
        labels above the axes, in inches."""
        curves = [self._compute_curve(line, metric) for line in self.lines]
        marks: list[live_labels.Mark] = []
        convert = self.time_unit.convert
        for line, curve in zip(self.lines, curves, strict=True):
            if gossip not in (None, line.gossip):
                continue
            edges_s = np.append(curve["time_s"], (curve["time_s"] + curve["duration_s"]).iloc[-1])
            loads = np.append(curve["value"], curve["value"].iloc[-1])
            style = self._styles[self._identify(line)]
            axes.plot(convert(edges_s), loads, drawstyle="steps-post", **style)
            colour = INK if line.labels else style["color"]
            changes = self.gossips[line.gossip].changes
            own = [live_labels.Mark(convert(time_s), text, colour) for time_s, text in changes]
            marks = own if line.labels else marks + own  # the routers share their gossip's changes
        every = pd.concat(curves)
        ends_s = every["time_s"] + every["duration_s"]
        y_label = f"{self.split.kind} load ({LOADS[metric].unit})"
        x_label = f"time since the gossip started ({self.time_unit.name})"
        if gossip is not None:
            x_label = f"{self._names[gossip]}: {x_label}"
        self._set_axis(axes, "y", [*every["value"]], y_label, panel_size[1])
        self._set_axis(axes, "x", [*convert(ends_s)], x_label, panel_size[0])
        height, omitted = live_labels.mark_changes(axes, marks, panel_size[0])
        self.axis_notes[live_labels.describe_omitted_labels(omitted)] = None
        return height

    def make_legend(self) -> text_fitting.Entries:
        if len(self.gossips) == 1 and not (self.gossips[0].is_late or self.split.settings):
            return []
        return [(Line2D([], [], **style), name) for (_, name), style in self._styles.items()]

    def make_table(self, metrics: Sequence[str]) -> pd.DataFrame:
        """Returns the numbers for the CSV file."""
        frames = []
        for metric, line in product(metrics, self.lines):
            gossip, curve = self.gossips[line.gossip], self._compute_curve(line, metric)
            names = {"protocol": gossip.protocol, "gossip": gossip.number, **line.labels}
            frames.append(pd.DataFrame(names | {"metric": metric}, curve.index).join(curve))
        return pd.concat(frames, ignore_index=True)

    def make_caption(self) -> str:
        medians_s = [line.intervals["duration_s"].median() for line in self.lines]
        sentences = [
            "Each gossip is shown until its save, with the packets of all its rumors, in intervals "
            f"of {self.time_unit.format_durations(medians_s, 2)}.",
            self.split.note,
        ]
        if any(map(self._has_short_interval, self.lines)):
            sentences.append("An interval shorter than a round is counted as one round.")
        if self.split.settings and len(self.gossips) == 1 and self.gossips[0].is_late:
            sentences.append("The machine was late.")
        round_s = self.time_unit.round_s
        if changes := recording.describe_changes(self.gossips, _CHANGES_IN_CAPTION, round_s):
            sentences.append(f"Changes: {changes}.")
        sentences += self.axis_notes
        first, shared = self._settings[0], {}
        for name in _CAPTION_SETTINGS:
            if first.get(name) and all(each.get(name) == first[name] for each in self._settings):
                shared[name] = first[name]
        if len({gossip.protocol for gossip in self.gossips}) == 1:
            sentences.append(f"Protocol: {rename(self.gossips[0].protocol)}.")
        is_virtual = all(each["clock"] == "skip" for each in self._settings)
        engine = "emulated in virtual time" if is_virtual else "emulated"
        sentences.append(
            f"Conditions: {engine}, {row_settings.format_settings(shared)}".strip(", ") + "."
        )
        cells = [cell for gossip in self.gossips for cell in gossip.cells]
        network = ", ".join(captions.describe_network(cells))
        if not changes:
            sentences.append(f"Network: {network}.")
        elif any(not each.perfect for cell in cells for each in cell.impairments):
            sentences.append(f"Network at the start of the runs: {network}.")
        return " ".join(filter(None, sentences))

    def _has_short_interval(self, line: _Line) -> bool:
        durations_s = line.intervals["duration_s"]
        return bool(self.gossips[line.gossip].is_shorter_than_round(durations_s).any())

    def _compute_curve(self, line: _Line, metric: str) -> pd.DataFrame:
        load, rows = LOADS[metric], line.intervals
        gossip = self.gossips[line.gossip]
        factor = load.factor * (gossip.round_s if load.is_per_round else 1)
        # Hosts send in bursts, so a part of a round says nothing about the rest of it.
        is_short = gossip.is_shorter_than_round(rows["duration_s"])
        values = factor * rows[load.column] / rows["duration_s"].mask(is_short, gossip.round_s)
        return rows[["time_s", "duration_s"]].assign(value=values)

    def _set_axis(
        self, axes: Axes, name: str, values: Sequence[float], label: str, length: float
    ) -> None:
        axis, scale = getattr(axes, f"{name}axis"), scales.Scale(0, max(values))
        if getattr(self.view, f"{name}scale") == "log":
            scale, label = scale.as_log(values), label.replace(")", ", log scale)")
            if 0 in values:
                linear = f"is linear from 0 to {scale.format_tick(scale.linear_below)}"
                self.axis_notes[user_axes.report_zero(name, self.split.title, linear)] = None
        scale.apply(axis, name, length)
        if user_label := getattr(self.view, f"{name}label"):
            self.axis_notes[user_axes.describe_replaced_label(name, label)] = None
        if text_fitting.measure_text_width(label) > length:
            label = label.replace(" (", "\n(")
        axis.set_label_text(text_fitting.wrap_to_width(user_label or label, length))
