"""The plot of live gossip: the hosts that each multicast has reached, a failure detector's
convictions, and the core's load. Faults and changes of links are marked."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import compress
from typing import Any, NamedTuple

import numpy as np
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import MaxNLocator

from testbed.reports import figures
from testbed.reports.plots import _captions, _style

_NAMED = 6
"""With more multicasts, those with the same protocol and conditions look alike."""
_ROUNDS_AFTER = 20
"""For how long the load is drawn after the last arrival or change. A prompt may idle for hours."""
_MARKS = 25
"""Changes that are closer than this part of the axis share a label."""

_REACH, _LOAD = "live hosts with the rumor", "core packets a round"
_CONVICTIONS = "convictions that live hosts hold"
_PANELS = _REACH, _CONVICTIONS, _LOAD


class _Series(NamedTuple):
    gossip: Any
    run: Any
    spread: Any
    """None for a failure detector before its first multicast."""

    def changes(self) -> list[tuple[float, str]]:
        """The round and the words of each change while it was gossiped. Those between its
        completion and a later rumor were made for that rumor."""
        run, monitor = self.run, self.gossip._monitor
        until_ns = max(run.samples[-1].time_ns, (run.closed or run.samples[-1]).time_ns)
        if run.start_ns == self.gossip._runs()[-1].start_ns:
            until_ns = math.inf if run in monitor.running else until_ns
        elif run.closed and not monitor.detects_failures:
            until_ns = run.closed.time_ns
        own = (each for each in monitor.changes if run.start_ns < each.time_ns <= until_ns)
        before = [(0.0, words) for words in self.spread._cuts()] if self.spread else []
        return before + [(run.round_of(each.time_ns), each.words) for each in own]

    def panels(self) -> list[str]:
        has = self.spread, self.gossip._monitor.detects_failures, self.gossip._has_core
        return [*compress(_PANELS, has)]

    def last_news(self) -> float:
        times_ns = [*self.run.arrivals_ns.values(), *(each.time_ns for each in self.run.opinions)]
        return float(max([1, *map(self.run.round_of, times_ns), *(at for at, _ in self.changes())]))


def draw(gossips: Sequence[Any]) -> Figure:
    """Takes objects of `testbed.Gossip` that have runs."""
    series = [each for gossip in gossips for each in _series(gossip)]
    names = [name for name in _PANELS if any(name in each.panels() for each in series)]
    figure, _ = _style.canvas(len(names), width=4.8 + 2.6 * len(names), shared=False)
    panels = dict(zip(names, figure.axes, strict=True))
    last_round = max(each.last_news() for each in series) + _ROUNDS_AFTER
    lines: dict[str, Any] = {}
    marks: dict[str, list[tuple[float, str, str]]] = {name: [] for name in names}
    with _style.style_context():
        for place, each in enumerate(series):
            name, spread = _name(each.gossip, gossips), each.spread
            if len(series) <= _NAMED:
                name = f"{place + 1}. {name}" + (f" from {spread.source}" if spread else "")
            label = ", ".join([name, *(spread._remarks() if spread else ["no rumor"])])
            style = _style.nth_style([*lines, label].index(label))
            looks: Any = {"color": style.colour, "linestyle": style.line, "linewidth": 1.8}
            lines[label] = Line2D([], [], **looks)
            _draw_series(each, panels, last_round, looks)
            for panel in each.panels():
                marks[panel] += [(at, words, style.colour) for at, words in each.changes()]
        for label, axes in panels.items():
            for at, _, colour in marks[label]:
                axes.axvline(at, color=colour, linewidth=0.9, linestyle=":")
            since = "the multicast" if all(each.spread for each in series) else "the start"
            axes.set(xlabel=f"rounds since {since}", ylabel=label, xlim=0)
            axes.set_ylim(0, max(1.0, axes.get_ylim()[1]))
            axes.yaxis.set_major_locator(MaxNLocator(6, integer=True))
            _label(axes, marks[label])
        says = "How each rumor spread" if _REACH in names else "The failure detector's convictions"
        _style.title(figure, "", says + ", and the core's load" * (_LOAD in names))
        _captions.legend(figure, figure.axes, [(line, label) for label, line in lines.items()])
    vars(figure)["_repr_png_"] = partial(figures.png, figure)
    return figure


def _series(gossip: Any) -> Iterator[_Series]:
    if gossip._idle and (len(gossip._idle.samples) > 2 or not gossip.spreads):
        yield _Series(gossip, gossip._idle, None)
    yield from (_Series(gossip, spread._run, spread) for spread in gossip.spreads)


def _draw_series(series: _Series, panels: Mapping[str, Any], last_round: float, looks: Any) -> None:
    gossip, run, spread = series
    if spread:
        rounds, hosts = spread._curve()
        until = [run.round_of(spread._last().time_ns), *(at for at, _ in series.changes())]
        end = min(max(*until, rounds[-1]), last_round)
        panels[_REACH].step([*rounds, end], [*hosts, hosts[-1]], where="post", **looks)
    if gossip._monitor.detects_failures:
        held = [(run.round_of(at), len(pairs)) for _, at, pairs in gossip._monitor.convictions(run)]
        points = np.array([(0, 0), *held])
        panels[_CONVICTIONS].step(*points[points[:, 0] <= last_round].T, where="post", **looks)
    if gossip._has_core:
        counts = np.array([(run.round_of(s.time_ns), run.core_packets(s)) for s in [*run.samples]])
        if len(counts) == 1 and spread:  # it was over within its first round
            counts = np.array([(0, 0), (1, run.core_packets(spread._last()))])
        edges, packets = counts[counts[:, 0] <= last_round].T
        panels[_LOAD].plot(edges, [0, *np.diff(packets) / np.diff(edges)], marker=".", **looks)


def _label(axes: Any, marks: Sequence[tuple[float, str, str]]) -> None:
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
            "; ".join(words[:3] + ["..."] * (len(words) > 3)),
            transform=axes.get_xaxis_transform(),
            rotation=90,
            ha="left",
            va="bottom",
            color=colours.pop() if len(colours) == 1 else _style.GREY,
            fontsize=_style.TEXT - 2,
            parse_math=False,
            bbox={"facecolor": "white", "edgecolor": "none", "alpha": 0.6, "pad": 1},
        )


def _name(gossip: Any, gossips: Sequence[Any]) -> str:
    """The protocol, with the options in which other gossips of that protocol differ."""
    alike = [other.options for other in gossips if other.protocol == gossip.protocol]
    options = gossip.options.items()
    own = [f"{key}={value}" for key, value in options if any(o.get(key) != value for o in alike)]
    return _style.protocol_label(gossip.protocol, ", ".join(own))
