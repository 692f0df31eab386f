"""How a multicast spreads while nodes are cut off, or leave and come back.

The plot shows the share of the nodes that have had the multicast, as a median with a band for 80%
of the runs. Behind it are the time of the partition (grey) and the share of the nodes that are up.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import Patch

from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.standard.infection_curve import (
    compute_infected_share,
    compute_infection_times,
)
from testbed.reports.plots.style import captions, theme
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

TITLE = "How far does a multicast spread despite faults?"
NEEDS = "it needs runs under partitions or churn, such as the experiments partition_heals and churn"
CLAIMS: tuple[str, ...] = ()
BAND = (0.1, 0.9)
SHOWN = 4
AFTERWARDS = 8
"""Periods drawn after the last fault."""
WORDS = {"forever": "push that never stops", "rounds": "push that stops after some rounds"}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every = [
        arm for arm in select_dissemination_arms(tables, "push") if _has_partition_or_churn(arm)
    ]
    if not every:
        return None
    # Only one timeline can be drawn, so this takes the first one.
    nodes, faults = max(every[0].sizes), every[0].faults
    alike = [arm for arm in every if arm.faults == faults]
    pairs = [
        (arm, curves) for arm in alike if len(curves := compute_infection_times(tables, arm, nodes))
    ]
    if not pairs:
        return None
    pairs = pairs[:SHOWN]
    arms = [arm for arm, _ in pairs]
    steps, end = _list_fault_steps(tables, arms[0], nodes), max(map(_measure_longest_run, arms))
    end = min(end, max((step["at"] for step in steps), default=end) + AFTERWARDS)
    times = np.linspace(0, end, 200)
    figure, axes = theme.make_canvas(width=7.8)
    entries: list[tuple[Any, str]] = []
    who = "reachable hosts" if any(np.isnan(curves).any() for _, curves in pairs) else "hosts"
    labels = row_settings.name_variants(arms)
    for place, (arm, curves) in enumerate(pairs):
        style, share = theme.nth_style(place), compute_infected_share(curves, times)
        (drawn,) = axes.plot(times, np.median(share, axis=0), ls=style.line, color=style.colour)
        low, high = np.quantile(share, BAND, axis=0)
        axes.fill_between(times, low, high, color=style.colour, alpha=0.18, linewidth=0)
        runs = arm.valid_runs[arm.valid_runs["nodes"] == nodes]
        whole = int((runs["residue"] == 0).sum())
        reached = f"{whole} of {len(runs)} runs reach all {who}"
        if len(runs) == 1:
            reached = f"the run {'reaches' if whole else 'does not reach'} all {who}"
        if (absent := nodes - runs["survivors"].astype(int)).any():
            reached += f"; {theme.format_range(absent)} are dead or cut off"
        entries.append((drawn, f"{_name_line(arm, labels[place])}: {reached}"))
    entries += _draw_faults(axes, steps, nodes, end)
    axes.set_xlim(0, end)
    axes.set_ylim(0, 1.03)
    axes.yaxis.set_major_formatter(theme.make_percent_formatter())
    axes.set_xlabel("rounds since the multicast")
    axes.set_ylabel(f"{who} infected so far")
    theme.set_title(figure, "", f"{TITLE} N = {nodes}")
    conditions = captions.describe_conditions(arm.cell(nodes) for arm in arms)
    counts = {len(curves) for _, curves in pairs}
    shown = (
        f"medians of {theme.join_distinct(counts)} runs; bands: the middle 80% of the runs at "
        "each time"
    )
    theme.set_footnote(
        figure,
        f"Lines: {'a single run each' if counts == {1} else shown}. {conditions}"
        f"{selection.describe_omitted_cells(tables, (arm.cell(nodes) for arm in arms))}",
    )
    captions.add_legend(figure, axes, entries)
    return figure


def _has_partition_or_churn(arm: ComparableRuns) -> bool:
    return not arm.valid_runs.empty and (arm.has_fault("partition") or arm.has_fault("churn"))


def _name_line(arm: ComparableRuns, label: str) -> str:
    """Returns the name of a line. If lines differ only in their retention, it is the retention."""
    retention = str(arm.conditions["retention"])
    return (
        WORDS.get(retention, retention)
        if label in ("", retention)
        else row_settings.format_label("push", label)
    )


def _measure_longest_run(arm: ComparableRuns) -> float:
    """Returns the length of an arm's longest run, in rounds."""
    lengths = (arm.rows["stop_ns"] - arm.rows["start_ns"]) / (arm.rows["round_s"] * 1e9)
    return float(lengths.max())


def _list_fault_steps(
    tables: Sequence[RunTables], arm: ComparableRuns, nodes: int
) -> list[Mapping[str, Any]]:
    """Returns the steps of the fault timeline in the first batch of an arm and size, each with its
    time in rounds as `at`.

    Faults that waited for a share of the nodes are left out, since the manifest has no time for
    them.
    """
    first = arm.rows[arm.rows["nodes"] == nodes].iloc[0]
    for timeline in tables[first["directory"]].manifest.get("timelines", ()):
        if first["run"] in timeline["runs"]:
            timed = [step for step in timeline["steps"] if step.get("infected") is None]
            return [{**step, "at": step["at_s"] / first["round_s"]} for step in timed]
    return []


def _draw_faults(
    axes: Axes, steps: Sequence[Mapping[str, Any]], nodes: int, end: float
) -> list[tuple[Any, str]]:
    """Draws when the network was parted and how many nodes were up. Returns their entries of the
    legend."""
    entries: list[tuple[Any, str]] = []
    cuts = [step["at"] for step in steps if step["do"] == "cut"]
    joins = [step["at"] for step in steps if step["do"] == "join"]
    for cut in cuts:
        until = min([at for at in joins if at > cut], default=end)
        axes.axvspan(cut, until, color="#dddddd", zorder=0)
    if cuts:
        entries.append((Patch(facecolor="#dddddd", edgecolor="#888888"), "network partition"))
    if moves := [step for step in steps if step["do"] in ("kill", "restart")]:
        at, share, dead = [0.0], [1.0], set[int]()
        for step in moves:
            some = set(step["nodes"])
            dead = dead | some if step["do"] == "kill" else dead - (some or dead)
            at.append(step["at"])
            share.append(1 - len(dead) / nodes)
        (drawn,) = axes.step(
            [*at, end], [*share, share[-1]], where="post", color=theme.GREY, linewidth=1.2
        )
        entries.append((drawn, "hosts that are up (first batch)"))
    return entries
