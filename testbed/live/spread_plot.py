"""Draws the plot of live gossip: the hosts that each multicast has reached, the failures that a
failure detector has reported, and the core load. Faults and link changes are marked."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import numpy as np
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import MaxNLocator

from testbed.evaluation.rows import row_settings
from testbed.live.spread_series import Points, SpreadSeries
from testbed.reports.plots import figures
from testbed.reports.plots.style import captions, theme

_MAX_NUMBERED_SERIES = 6
"""Up to this many multicasts each get a legend entry. If there are more, those with the same
protocol and conditions share a style and an entry."""
_ROUNDS_AFTER_LAST_EVENT = 20
"""The plot ends this many rounds after the last event, because a prompt may be idle for hours."""
_LABELS_PER_AXIS = 25
"""Changes share a label if they are closer than the axis length divided by this number."""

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
    marks: dict[str, list[tuple[float, str, str]]] = {name: [] for name in names}
    style_keys = [
        (each.protocol, _label_series(index, series)) for index, each in enumerate(series)
    ]
    styles = theme.line_styles([*dict.fromkeys(style_keys)])
    with theme.style_context():
        for each, (protocol, label) in zip(series, style_keys, strict=True):
            style = styles[protocol, label]
            line_options: Any = {"color": style.colour, "linestyle": style.line, "linewidth": 1.8}
            lines[label] = Line2D([], [], **line_options)
            _draw_series(each, panels, last_round, line_options)
            for panel in _select_panels(each):
                marks[panel] += [
                    (at, descriptions, style.colour) for at, descriptions in each.changes
                ]
        for label, axes in panels.items():
            for at, _, colour in marks[label]:
                axes.axvline(at, color=colour, linewidth=0.9, linestyle=":")
            since = "the multicast" if all(each.source for each in series) else "the start"
            axes.set(xlabel=f"rounds since {since}", ylabel=label, xlim=0)
            axes.set_ylim(0, max(1.0, axes.get_ylim()[1]))
            axes.yaxis.set_major_locator(MaxNLocator(6, integer=True))
            _label_changes(axes, marks[label])
        title = "How each rumor spread" if _REACH in names else "Failures reported by the detector"
        theme.set_title(figure, "", title + (", and the core load" if _LOAD in names else ""))
        captions.add_legend(figure, figure.axes, [(line, label) for label, line in lines.items()])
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
        panels[_LOAD].plot(
            edges, [0, *np.diff(packets) / np.diff(edges)], marker=".", **line_options
        )


def _label_changes(axes: Any, marks: Sequence[tuple[float, str, str]]) -> None:
    """Writes the labels of faults and link changes. A mark is (round, text, colour)."""
    groups: list[list[tuple[float, str, str]]] = []
    for mark in sorted(marks):
        if not groups or mark[0] - groups[-1][0][0] > axes.get_xlim()[1] / _LABELS_PER_AXIS:
            groups.append([])
        groups[-1].append(mark)
    for group in groups:
        descriptions = [*dict.fromkeys(text for _, text, _ in group)]
        colours = {colour for _, _, colour in group}
        axes.text(
            group[-1][0] + axes.get_xlim()[1] / 100,
            0.02,
            "; ".join([*descriptions[:3], "..."] if len(descriptions) > 3 else descriptions),
            transform=axes.get_xaxis_transform(),
            rotation=90,
            ha="left",
            va="bottom",
            color=colours.pop() if len(colours) == 1 else theme.GREY,
            fontsize=theme.TEXT_SIZE - 2,
            parse_math=False,
            bbox={"facecolor": "white", "edgecolor": "none", "alpha": 0.6, "pad": 1},
        )


def _label_series(index: int, all_series: Sequence[SpreadSeries]) -> str:
    """Returns the legend's text for one of the series. It names the options in which the protocol's
    other series differ."""
    series = all_series[index]
    same_protocol = [other for other in all_series if other.protocol == series.protocol]
    differing = {
        key: value
        for key, value in series.options.items()
        if any(other.options.get(key) != value for other in same_protocol)
    }
    name = row_settings.format_label(series.protocol, row_settings.format_settings(differing))
    if len(all_series) <= _MAX_NUMBERED_SERIES:
        name = f"{index + 1}. {name}" + (f" from {series.source}" if series.source else "")
    return ", ".join([name, *series.remarks])
