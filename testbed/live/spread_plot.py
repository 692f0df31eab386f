"""The plot of live gossip: the hosts that each multicast has reached, a failure detector's
convictions, and the core's load. Faults and changes of links are marked."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import numpy as np
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import MaxNLocator

from testbed.evaluation.rows import row_settings
from testbed.live.spread_series import HasSeries, Points, SpreadSeries
from testbed.reports.plots import figures
from testbed.reports.plots.style import captions, theme

_NAMED = 6
"""With more multicasts, those with the same protocol and conditions look alike."""
_ROUNDS_AFTER = 20
"""For how long the load is drawn after the last arrival or change. A prompt may idle for hours."""
_MARKS = 25
"""Changes that are closer than this part of the axis share a label."""

_REACH, _LOAD = "live hosts with the rumor", "core packets per round"
_CONVICTIONS = "failures reported by live hosts"
_PANELS = _REACH, _CONVICTIONS, _LOAD


def _select_panels(series: SpreadSeries) -> list[str]:
    curves = series.reach, series.convictions, series.core_packets
    return [name for name, curve in zip(_PANELS, curves, strict=True) if curve is not None]


def draw(gossips: Sequence[HasSeries]) -> Figure:
    """Draws the spread, the convictions and the core's load of `testbed.Gossip` objects that have
    runs."""
    series = [each for gossip in gossips for each in gossip._describe_series()]
    names = [name for name in _PANELS if any(name in _select_panels(each) for each in series)]
    figure, _ = theme.make_canvas(len(names), width=4.8 + 2.6 * len(names), shared=False)
    panels = dict(zip(names, figure.axes, strict=True))
    last_round = max(each.last_news_round for each in series) + _ROUNDS_AFTER
    lines: dict[str, Any] = {}
    marks: dict[str, list[tuple[float, str, str]]] = {name: [] for name in names}
    arms = [(each.protocol, _label_series(place, series)) for place, each in enumerate(series)]
    styles = theme.line_styles([*dict.fromkeys(arms)])
    with theme.style_context():
        for each, (protocol, label) in zip(series, arms, strict=True):
            style = styles[protocol, label]
            looks: Any = {"color": style.colour, "linestyle": style.line, "linewidth": 1.8}
            lines[label] = Line2D([], [], **looks)
            _draw_series(each, panels, last_round, looks)
            for panel in _select_panels(each):
                marks[panel] += [(at, words, style.colour) for at, words in each.changes]
        for label, axes in panels.items():
            for at, _, colour in marks[label]:
                axes.axvline(at, color=colour, linewidth=0.9, linestyle=":")
            since = "the multicast" if all(each.source for each in series) else "the start"
            axes.set(xlabel=f"rounds since {since}", ylabel=label, xlim=0)
            axes.set_ylim(0, max(1.0, axes.get_ylim()[1]))
            axes.yaxis.set_major_locator(MaxNLocator(6, integer=True))
            _label_changes(axes, marks[label])
        says = "How each rumor spread" if _REACH in names else "Failures reported by the detector"
        theme.set_title(figure, "", says + (", and the core load" if _LOAD in names else ""))
        captions.add_legend(figure, figure.axes, [(line, label) for label, line in lines.items()])
    vars(figure)["_repr_png_"] = partial(figures.render_png, figure)
    return figure


def _draw_series(
    series: SpreadSeries, panels: Mapping[str, Any], last_round: float, looks: Any
) -> None:
    def clip_to_last_round(curve: Points) -> Any:
        points = np.array(curve)
        return points[points[:, 0] <= last_round].T

    if series.reach is not None:
        rounds, hosts = np.array(series.reach).T
        panels[_REACH].step(np.minimum(rounds, last_round), hosts, where="post", **looks)
    if series.convictions is not None:
        panels[_CONVICTIONS].step(*clip_to_last_round(series.convictions), where="post", **looks)
    if series.core_packets is not None:
        edges, packets = clip_to_last_round(series.core_packets)
        panels[_LOAD].plot(edges, [0, *np.diff(packets) / np.diff(edges)], marker=".", **looks)


def _label_changes(axes: Any, marks: Sequence[tuple[float, str, str]]) -> None:
    groups: list[list[tuple[float, str, str]]] = []
    for mark in sorted(marks):
        if not groups or mark[0] - groups[-1][0][0] > axes.get_xlim()[1] / _MARKS:
            groups.append([])
        groups[-1].append(mark)
    for group in groups:
        words, colours = [*dict.fromkeys(w for _, w, _ in group)], {c for *_, c in group}
        axes.text(
            group[-1][0] + axes.get_xlim()[1] / 100,
            0.02,
            "; ".join([*words[:3], "..."] if len(words) > 3 else words),
            transform=axes.get_xaxis_transform(),
            rotation=90,
            ha="left",
            va="bottom",
            color=colours.pop() if len(colours) == 1 else theme.GREY,
            fontsize=theme.TEXT - 2,
            parse_math=False,
            bbox={"facecolor": "white", "edgecolor": "none", "alpha": 0.6, "pad": 1},
        )


def _label_series(place: int, others: Sequence[SpreadSeries]) -> str:
    """Returns the legend's text for one of the series. It names the options in which the protocol's
    other series differ."""
    series = others[place]
    alike = [other.options for other in others if other.protocol == series.protocol]
    options = series.options.items()
    own = {key: value for key, value in options if any(o.get(key) != value for o in alike)}
    name = row_settings.format_label(series.protocol, row_settings.format_settings(own))
    if len(others) <= _NAMED:
        name = f"{place + 1}. {name}" + (f" from {series.source}" if series.source else "")
    return ", ".join([name, *series.remarks])
