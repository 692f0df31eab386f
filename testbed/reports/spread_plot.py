"""The plot of live gossip: the hosts that each multicast has reached, and the core's load."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

import numpy as np
from matplotlib.figure import Figure
from matplotlib.ticker import MaxNLocator

from testbed.reports import figures
from testbed.reports.plots import _captions, _style

_NAMED = 6
"""With more multicasts, those with the same protocol and conditions look alike."""
_ROUNDS_AFTER = 20
"""For how long the load is drawn after the last arrival. A prompt may idle for hours."""


def draw(gossips: Sequence[Any]) -> Figure:
    """Takes objects of `testbed.Gossip` that have multicasts."""
    spreads = [(gossip, spread) for gossip in gossips for spread in gossip.spreads]
    has_core = any(spread.core_packets is not None for _, spread in spreads)
    figure, _ = _style.canvas(1 + has_core, width=10 if has_core else 7.4, shared=False)
    reach, load = figure.axes[0], figure.axes[-1]
    arrivals = [np.sort(spread.arrivals()["round"].dropna()) for _, spread in spreads]
    last_round = max(rounds.max(initial=1) for rounds in arrivals)
    lines: dict[str, Any] = {}
    with _style.style_context():
        for place, ((gossip, spread), rounds) in enumerate(zip(spreads, arrivals, strict=True)):
            name = _name(gossip, gossips)
            if len(spreads) <= _NAMED:
                label = ", ".join([f"{place + 1}. {name} from {spread.source}", *spread._remarks()])
            else:
                label = ", ".join([name, *spread._remarks()])
                place = [*lines, label].index(label)
            style = _style.nth_style(place)
            series_style: Any = {"color": style.colour, "linestyle": style.line, "linewidth": 1.8}
            end = spread._round_of(spread._last().time_ns) if spread.missing else spread.rounds
            hosts = [*range(len(rounds) + 1), len(rounds)]
            (lines[label],) = reach.step(
                [0, *rounds, min(end, last_round + _ROUNDS_AFTER)],
                hosts,
                where="post",
                **series_style,
            )
            if spread.core_packets is not None:
                counts = np.array(spread._core_counts())
                if len(counts) == 1:  # it was over within its first round
                    counts = np.array([(0, 0), (1, spread.core_packets)])
                edges, packets = counts[counts[:, 0] <= last_round + _ROUNDS_AFTER].T
                load.plot(
                    edges, [0, *np.diff(packets) / np.diff(edges)], marker=".", **series_style
                )
        labels = ("live hosts with the rumor", "core packets a round")
        for axes, label in zip(figure.axes, labels, strict=False):
            axes.set(xlabel="rounds since the multicast", ylabel=label, xlim=0, ylim=0)
            axes.yaxis.set_major_locator(MaxNLocator(6, integer=True))
        _style.title(figure, "", "How each rumor spread" + ", and the core's load" * has_core)
        entries = [(line, label) for label, line in lines.items()]
        _captions.legend(figure, figure.axes, entries)
    vars(figure)["_repr_png_"] = partial(figures.png, figure)
    return figure


def _name(gossip: Any, gossips: Sequence[Any]) -> str:
    """The protocol, with the options in which other gossips of that protocol differ."""
    alike = [other.options for other in gossips if other.protocol == gossip.protocol]
    options = gossip.options.items()
    own = [f"{key}={value}" for key, value in options if any(o.get(key) != value for o in alike)]
    return _style.protocol_label(gossip.protocol, ", ".join(own))
