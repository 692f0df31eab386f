"""Time to reach all survivors when half the nodes fail, compared with N/2 nodes at 50% loss.

The lecture's rule is that a group with half of its nodes dead behaves like n/2 nodes with b/2. So
runs of n/2 nodes under 50% loss are drawn at n, and should lie on those with half of the nodes
dead. If there are no such runs, the independent reference draws them. The whole group under 50%
loss takes a little longer.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.claims.node_failure import HALF_DEAD, find_arm_without_failures
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules
from testbed.analysis.verdicts._fault_tolerance import (
    ADDED_LOSS,
    make_reference_conditions,
    select_arms,
)
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _style
from testbed.reports.plots.half_the_packets_die import LEVEL, draw_mean_times, has_complete_times

TITLE = "time to the last survivor with half of the hosts dead"
NEEDS = "it needs push with half of the hosts killed, such as the experiment half_the_nodes_die"
CLAIMS = ("C6",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms = [a for a in select_arms(tables, "push") if a.meets(assume.KEEP_GOSSIPING, ADDED_LOSS)]
    arms = [arm for arm in arms if has_complete_times(arm)]
    failed = [
        a
        for a in arms
        if a.faults in HALF_DEAD and len(a.sizes) > 1 and not a.conditions["loss_ratio"]
    ]
    if not failed:
        return None
    dead = failed[0]
    lossy = find_arm_without_failures(dead, arms, loss_ratio=0.5)
    figure, axes = _style.make_canvas(width=7.8)
    entries = []
    if lossy is not None:
        entries.append((draw_mean_times(axes, lossy, 1, 0), "N hosts, 50% of the packets lost"))
    entries.append((draw_mean_times(axes, dead, 0, 0), "N hosts, half of them dead"))
    halves = {n // 2 for n in dead.sizes}
    if lossy is not None and halves & set(lossy.sizes):
        half = draw_mean_times(axes, _restrict_to_sizes(lossy, halves), 2, 0.05, at=2.0)
        entries.append((half, "the lecture's prediction: like N/2 hosts with 50% loss"))
    elif expected := _draw_prediction(axes, dead):
        entries.append(
            (expected, "the lecture's prediction: like N/2 hosts with 50% loss (simulated)")
        )
    _style.set_up_size_axis(axes, sorted({*dead.sizes, *(lossy.sizes if lossy else ())}))
    axes.set_ylabel(_style.append_unit("time to the last survivor", "rounds_to_all"))
    axes.set_ylim(bottom=0)
    _style.set_title(figure, "C6", TITLE)
    runs = [len(dead.values("rounds_to_all", n)) for n in dead.sizes]
    _style.set_footnote(
        figure,
        f"Markers: means, {_style.span(runs)} runs per size with dead hosts; bars: {LEVEL:.0%} "
        "CI. Hosts are killed before the start, and their peers are not notified. "
        f"{_captions.describe_conditions(filter(None, [dead, lossy]))}"
        f"{_style.left_out(len(failed) - 1)}",
    )
    _captions.add_legend(figure, axes, entries)
    return figure


def _draw_prediction(axes: Axes, dead: Arm) -> Any:
    """Draws the mean times of the reference simulation for half the group under 50% loss. Returns
    the line, or None if the reference does not apply."""
    sizes = [n for n in dead.sizes if n >= 4]
    if not (sizes and dead.meets(assume.FREE_TIMING, *assume.LOSS_RATIO_ONLY)):
        return None
    means = [
        rules.expected_time(n // 2, make_reference_conditions(dead) | {"loss_ratio": 0.5}).value
        for n in sizes
    ]
    style = _style.nth_style(2)
    (drawn,) = axes.plot(sizes, means, style.line, color=style.colour, marker=style.marker)
    return drawn


def _restrict_to_sizes(arm: Arm, sizes: set[int]) -> Arm:
    return replace(arm, rows=arm.rows[arm.rows["nodes"].isin(sizes)])
