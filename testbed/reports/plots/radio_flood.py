"""How many radio nodes a multicast reaches when nodes broadcast it with probability p.

For each p stands a histogram on its side: runs of almost none, runs of almost all, few in between.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.claims.radio import GOSSIP
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "gossip by radio reaches almost all nodes or almost none"
NEEDS = "it needs multicasts of flood_gossip with several p: the experiment radio_flood"
CLAIMS = ("radio",)
BINS = np.linspace(0.0, 1.0, 11)
"""Of the share of the nodes that a run reaches."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    columns: dict[tuple[str, str, int], dict[float, Arm]] = {}
    for arm in proportions.arms(tables, GOSSIP):
        if len(arm.healthy) and "copies" in arm.options and arm.healthy["reach"].notna().all():
            conditions = arm.conditions
            key = str(conditions["evidence"]), str(conditions["topology"]), arm.options["copies"]
            columns.setdefault(key, {})[float(arm.options["p"])] = arm
    columns = {key: arms for key, arms in columns.items() if len(arms) > 1}
    if not columns:
        return None
    width = max(9.0, 2.0 + 3.6 * len(columns))  # the legend stands beside the title
    figure, panels = _style.canvas(len(columns), width=width, height=4.8)
    panels = panels if isinstance(panels, list) else [panels]
    for panel, ((_, topology, copies), by_p) in zip(panels, sorted(columns.items()), strict=True):
        _draw(panel, by_p)
        further = "also who hears no second copy" if copies else ""
        panel.set_title(f"{topology}\n{further}")
    panels[0].set_ylabel("nodes that a run reaches")
    panels[0].yaxis.set_major_formatter(_style.percents())
    panels[0].set_ylim(-0.02, 1.02)
    _style.legend(figure, "outside right upper", _style.labelled(panels[0], ()))
    _style.title(figure, "radio", TITLE)
    every = [arm for by_p in columns.values() for arm in by_p.values()]
    _style.footnote(
        figure,
        f"Bars: share of {_style.either(len(arm.healthy) for arm in every)} runs, full width for "
        f"all. N = {_style.either(arm.sizes[0] for arm in every)}, "
        f"{_style.either((evidence for evidence, *_ in columns), 'and')}.",
    )
    return figure


def _draw(panel: Axes, by_p: dict[float, Arm]) -> None:
    """A histogram for each p, and the broadcasts for each node."""
    chosen = sorted(by_p)
    look, other = _style.nth_style(0), _style.nth_style(1)
    for place, p in enumerate(chosen):
        counts, _ = np.histogram(by_p[p].healthy["reach"], BINS)
        panel.barh(
            (BINS[:-1] + BINS[1:]) / 2,
            0.9 * counts / counts.sum(),
            height=0.09,
            left=place - 0.45,
            color=look.colour,
            label="runs" if place == 0 else None,
        )
    sent = [by_p[p].healthy["traffic"].mean() for p in chosen]
    panel.plot(
        range(len(chosen)),
        sent,
        marker=other.marker,
        ls=other.line,
        color=other.colour,
        label="broadcasts\nfor each node",
    )
    panel.set_xticks(range(len(chosen)), [f"{p:g}" for p in chosen])
    panel.set_xlim(-0.6, len(chosen) - 0.4)
    panel.set_xlabel("probability to broadcast, p")
