"""Draws the plot of live gossip: the hosts that each multicast has reached, the failures that a
failure detector has reported, and the core load. Faults and link changes are marked."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import numpy as np
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import MaxNLocator

from testbed.live.spread_series import Points, SpreadSeries
from testbed.reports.plots import figures
from testbed.reports.plots.style import captions, live_labels, theme

_MAX_NUMBERED_SERIES = 6
"""Up to this many multicasts each get a legend entry. If there are more, those with the same
protocol and conditions share a style and an entry."""
_ROUNDS_AFTER_LAST_EVENT = 20
"""The plot ends this many rounds after the last event, because a prompt may be idle for hours."""

_REACH, _LOAD = "live hosts with the rumor", "core packets per round"
_CONVICTIONS = "failures reported by live hosts"
_PANELS = _REACH, _CONVICTIONS, _LOAD


def _select_panels(series: SpreadSeries) -> list[str]:
    curves = series.reach, series.convictions, series.core_packets
    return [name for name, curve in zip(_PANELS, curves, strict=True) if curve is not None]


def draw(series: Sequence[SpreadSeries]) -> Figure:
    """Draws one panel for each kind of curve that any of the series has. A series has the curves of
    one multicast: `reach` (hosts with the rumor), `convictions` (failure reports) and
    `core_packets`."""
    names = [name for name in _PANELS if any(name in _select_panels(each) for each in series)]
    figure, _ = theme.make_canvas(len(names), width=4.8 + 2.6 * len(names), shared=False)
    panels = dict(zip(names, figure.axes, strict=True))
    last_round = max(each.last_event_round for each in series) + _ROUNDS_AFTER_LAST_EVENT
    lines: dict[str, Any] = {}
    drawn: dict[str, dict[int, Line2D]] = {name: {} for name in names}
    style_keys = [
        (each.protocol, _label_series(index, series)) for index, each in enumerate(series)
    ]
    styles = theme.line_styles([*dict.fromkeys(style_keys)])
    with theme.style_context():
        for index, (protocol, label) in enumerate(style_keys):
            style = styles[protocol, label]
            line_options: Any = {"color": style.colour, "linestyle": style.line, "linewidth": 1.8}
            lines[label] = Line2D([], [], **line_options)
            _draw_series(series[index], panels, last_round, line_options)
            for panel in _select_panels(series[index]):
                drawn[panel][index] = panels[panel].lines[-1]
        marks = {name: _make_marks(series, drawn[name], panels[name]) for name in names}
        # The width is in multiples of the font size, of which the y-axis takes about five.
        panel_width = figure.get_figwidth() / len(names) * 72 / theme.text_size() - 5
        # Labels of faults and link changes need extra height, and some of them may not fit.
        label_inches, omitted = 0.0, 0
        for label, axes in panels.items():
            since = "the multicast" if all(each.source for each in series) else "the start"
            end = max([axes.get_xlim()[1], *(1.02 * mark.x for mark in marks[label])])
            axes.set(xlabel=f"rounds since {since}", ylabel=label, xlim=(0, end))
            axes.set_ylim(0, max(1.0, axes.get_ylim()[1]))
            axes.xaxis.set_major_locator(MaxNLocator(7, steps=[1, 2, 5, 10]))
            axes.yaxis.set_major_locator(MaxNLocator(6, integer=True))
            inches, count = live_labels.mark_changes(axes, marks[label], panel_width)
            label_inches, omitted = max(label_inches, inches), max(omitted, count)
        figure.set_figheight(figure.get_figheight() + label_inches)
        if omitted:
            theme.set_footnote(figure, live_labels.describe_omitted_labels(omitted))
        title = "How each rumor spread" if _REACH in names else "Failures reported by the detector"
        theme.set_title(figure, "", title + (", and the core load" if _LOAD in names else ""))
        captions.add_legend(figure, figure.axes, [(line, label) for label, line in lines.items()])
    # Jupyter displays the figure through this method.
    vars(figure)["_repr_png_"] = partial(figures.render_png, figure)
    return figure


def _draw_series(
    series: SpreadSeries, panels: Mapping[str, Any], last_round: float, line_options: Any
) -> None:
    def clip_to_last_round(curve: Points) -> Any:
        points = np.array(curve)
        return points[points[:, 0] <= last_round].T

    if series.reach is not None:
        rounds, hosts = np.array(series.reach).T
        panels[_REACH].step(np.minimum(rounds, last_round), hosts, where="post", **line_options)
    if series.convictions is not None:
        panels[_CONVICTIONS].step(
            *clip_to_last_round(series.convictions), where="post", **line_options
        )
    if series.core_packets is not None:
        edges, packets = clip_to_last_round(series.core_packets)
        # A late reading shortens the next interval, whose packets must not be scaled up.
        loads = np.diff(packets) / np.maximum(np.diff(edges), 1)
        panels[_LOAD].plot(edges, [0, *loads], marker=".", **line_options)


def _make_marks(
    series: Sequence[SpreadSeries], lines: Mapping[int, Line2D], axes: Any
) -> list[live_labels.Mark]:
    """Returns the marks of a panel, given its `lines` by the index of their series. Each series has
    its own time axis, so a change that only some of them saw is circled on their lines, and its
    label has their numbers."""
    witnesses: defaultdict[tuple[float, str], list[int]] = defaultdict(list)
    for index in lines:
        for change in series[index].changes:
            witnesses[change].append(index)
    marks = []
    for (at, text), indices in witnesses.items():
        concerns_all = {*indices} == lines.keys()
        if not concerns_all and len(series) <= _MAX_NUMBERED_SERIES:
            numbers = ", ".join(str(index + 1) for index in indices)
            text += f" (line{'s' if indices[1:] else ''} {numbers})"
        for index in indices:
            colour = str(lines[index].get_color())
            marks.append(live_labels.Mark(at, text, colour, concerns_all))
            if not concerns_all:
                circle = {"facecolor": "white", "edgecolor": colour, "zorder": 3, "clip_on": False}
                axes.scatter(at, _read_height(lines[index], at), **circle)
    return marks


def _read_height(line: Line2D, x: float) -> float:
    # Unlike its data, the path of a line has the corners of its steps.
    xs, ys = np.asarray(line.get_path().vertices).T
    return float(np.interp(x, xs, ys))


def _label_series(index: int, all_series: Sequence[SpreadSeries]) -> str:
    """Returns the legend's text for one of the series. It names the options in which any other
    series differs."""
    series = all_series[index]
    name = live_labels.name_line(series.protocol, series.options, [s.options for s in all_series])
    if len(all_series) <= _MAX_NUMBERED_SERIES:
        name = f"{index + 1}. {name}" + (f" from {series.source}" if series.source else "")
    return ", ".join([name, *series.remarks])
