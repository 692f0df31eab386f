"""How many radio nodes a multicast reaches when nodes broadcast it with probability p.

For each p stands a histogram on its side: runs of almost none, runs of almost all, few in between.
"""

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.claims.rules import proportions
from testbed.claims.studies.radio import GOSSIP
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.style.renaming import rename
from testbed.verdicts.selection import ComparableRuns

TITLE = "hosts reached by wireless gossip against broadcast probability"
NEEDS = (
    "it needs multicasts of flood_gossip with several values of p, such as the experiment "
    "radio_flood"
)
CLAIMS = ("radio",)
BINS = np.linspace(0.0, 1.0, 11)
"""Of the share of the nodes that a run reaches."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    columns: dict[tuple[str, int], dict[float, ComparableRuns]] = {}
    arms = [arm for arm in proportions.select_arms(tables, GOSSIP) if "copies" in arm.options]
    arms = [arm for arm in arms if arm.valid_runs["reach"].notna().all()]
    for topology in dict.fromkeys(arm.cells[0].topology for arm in arms):
        alike = [arm for arm in arms if arm.cells[0].topology == topology]
        for arm in selection.select_comparable(alike, ["p", "copies"])[0]:
            columns.setdefault((topology, arm.options["copies"]), {})[arm.options["p"]] = arm
    columns = {key: arms for key, arms in columns.items() if len(arms) > 1}
    if not columns:
        return None
    width = max(7.4, 1.0 + 3.6 * len(columns))
    figure, panels = theme.make_canvas(len(columns), width=width, height=4.8)
    panels = panels if isinstance(panels, list) else [panels]
    for panel, ((topology, copies), by_p) in zip(panels, sorted(columns.items()), strict=True):
        _draw_panel(panel, by_p)
        panel.set_title(rename(f"{topology}, copies = {copies}" if copies else topology))
    panels[0].set_ylabel("hosts reached per run")
    panels[0].yaxis.set_major_formatter(theme.make_percent_formatter())
    panels[0].set_ylim(-0.02, 1.02)
    theme.set_title(figure, "radio", TITLE)
    every = [arm for by_p in columns.values() for arm in by_p.values()]
    theme.set_footnote(
        figure,
        f"Bars: fraction of {theme.join_distinct(len(arm.valid_runs) for arm in every)} runs "
        "(full width is 100%). "
        f"{captions.describe_conditions(every)}"
        f"{theme.describe_omitted_groups(len(selection.split_by_size(arms)) - len(every))}",
    )
    captions.add_legend(figure, panels, theme.collect_legend_entries(panels[0], ()))
    return figure


def _draw_panel(panel: Axes, by_p: dict[float, ComparableRuns]) -> None:
    """Draws a histogram of the reach for each p, and a line of the mean broadcasts per node."""
    chosen = sorted(by_p)
    style, other = theme.nth_style(0), theme.nth_style(1)
    for place, p in enumerate(chosen):
        counts, _ = np.histogram(by_p[p].valid_runs["reach"], BINS)
        panel.barh(
            (BINS[:-1] + BINS[1:]) / 2,
            0.9 * counts / counts.sum(),
            height=0.09,
            left=place - 0.45,
            color=style.colour,
            label="runs" if place == 0 else None,
        )
    sent = [by_p[p].valid_runs["traffic"].mean() for p in chosen]
    panel.plot(
        range(len(chosen)),
        sent,
        marker=other.marker,
        ls=other.line,
        color=other.colour,
        label="hosts that broadcast",
    )
    panel.set_xticks(range(len(chosen)), [f"{p:g}" for p in chosen])
    panel.set_xlim(-0.6, len(chosen) - 0.4)
    panel.set_xlabel("broadcast probability p")
