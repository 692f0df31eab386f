"""Time to reach all survivors when half the nodes fail, compared with no failures.

The lecture's rule is that a group with half of its nodes dead behaves like n/2 nodes with b/2. So
runs of n/2 nodes under 50% loss are drawn at n, and should lie on those with half of the nodes
dead. The independent reference stands in for missing runs under loss or without failures.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from dataclasses import replace
from statistics import geometric_mean
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.claims.node_failure import HALF_DEAD, find_arm_without_failures
from testbed.analysis.claims.packet_loss import LEFT, rounds_until
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules
from testbed.analysis.verdicts._fault_tolerance import (
    ADDED_LOSS,
    make_reference_conditions,
    select_arms,
)
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _numbers, _style
from testbed.reports.plots._size_series import estimate_mean_times, format_factors
from testbed.reports.plots.half_the_packets_die import (
    LEVEL,
    draw_mean_times,
    has_complete_times,
)

TITLE = "time to the last survivor with half of the hosts dead"
NEEDS = "it needs push with half of the hosts killed, such as the experiment half_the_nodes_die"
CLAIMS = ("C6",)
_LECTURE = "the lecture's prediction: like N/2 hosts with 50% loss"
_CLEAN = "N hosts, no failures"
_LEGEND_LABELS = {
    _LECTURE: "N/2 hosts, 50% loss",
    f"{_LECTURE} (simulated)": "predicted: N/2 hosts, 50% loss",
    f"{_CLEAN} (simulated)": f"predicted: {_CLEAN}",
}
"""The legend's labels, by the name in the CSV file. Only the reference's lines are predicted."""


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
    clean = _restrict_to_sizes(find_arm_without_failures(dead, arms), dead.sizes)
    halved = _restrict_to_sizes(lossy, [n // 2 for n in dead.sizes])
    figure, axes = _style.make_canvas(width=7.8)
    entries = [(draw_mean_times(axes, dead, 1, 0), "N hosts, half of them dead")]
    if halved:
        entries.append((draw_mean_times(axes, halved, 2, 0.05, at=2.0, ls="none"), _LECTURE))
    elif expected := _draw_reference(axes, dead, 2, divisor=2, loss_ratio=0.5):
        entries.append((expected, f"{_LECTURE} (simulated)"))
    if clean:
        entries.append((draw_mean_times(axes, clean, 0, 0), _CLEAN))
    elif expected := _draw_reference(axes, dead, 0, divisor=1, loss_ratio=0.0):
        entries.append((expected, f"{_CLEAN} (simulated)"))
    _attach_series(axes, entries, lossy)
    _style.set_up_size_axis(axes, dead.sizes)
    axes.set_ylabel(_style.append_unit("time to the last survivor", "rounds_to_all"))
    axes.set_ylim(bottom=0)
    _style.set_title(figure, "C6", TITLE)
    runs = [len(dead.values("rounds_to_all", n)) for n in dead.sizes]
    _style.set_footnote(
        figure,
        f"Markers: means, {_style.span(runs)} runs per size with dead hosts; bars: {LEVEL:.0%} "
        "CI. Hosts are killed before the start, and their peers are not notified. "
        "The lecture predicts the same time as for N/2 hosts with 50% loss"
        f"{', whose measured means are drawn at N' if halved else ''}. "
        f"{_describe_slowdown(dead, clean) if clean else ''}"
        f"{_captions.describe_conditions(filter(None, [dead, halved, clean]))}"
        f"{_style.left_out(len(failed) - 1)}",
    )
    legend = [(line, _LEGEND_LABELS.get(name, name)) for line, name in entries]
    _captions.add_legend(figure, axes, legend)
    _separate_clean_series(figure)
    return figure


def _separate_clean_series(figure: Figure) -> None:
    """Gives the line without failures its own CSV file, because scripts expect the series of
    version 0.7.0 in the main one."""
    table = _numbers.read_table(figure)
    is_clean = table["series"].str.startswith(_CLEAN)
    _numbers.attach_table(figure, table[~is_clean])
    _numbers.further_tables[figure] = {"_no_failures": table[is_clean]}


def _attach_series(axes: Axes, entries: Sequence[tuple[Any, str]], lossy: Arm | None) -> None:
    """Lists the series of the CSV file: the whole group under loss, which is not drawn, and then
    the drawn ones."""
    for line, name in entries:
        line.set_label(name)
    series = _numbers.list_drawn_series(axes)
    if lossy:
        name = "N hosts, 50% of the packets lost"
        series.insert(0, _numbers.make_means(name, lossy.cells, estimate_mean_times(lossy)))
    _numbers.attach_series(axes, series)


def _describe_slowdown(dead: Arm, clean: Arm) -> str:
    """Returns sentences with the factor between the two lines, and with the factor that C6 tests.
    The first is smaller, because half as many hosts must be reached."""
    with_dead = estimate_mean_times(dead)
    ratios = [with_dead[n].value / mean.value for n, mean in estimate_mean_times(clean).items()]
    text = f"The failures make the mean time {format_factors(ratios)} times as long. "
    if math.isfinite(factor := _estimate_factor_at_equal_reliability(dead, clean)):
        text += (
            "The same reliability, with a fraction 1/N of the live hosts missing, takes "
            f"{factor:.1f} times as many rounds. "
        )
    return text


def _estimate_factor_at_equal_reliability(dead: Arm, clean: Arm) -> float:
    """Returns the geometric mean over the sizes; NaN if a group is too small for it."""
    ratios = []
    for nodes in clean.sizes:
        with_dead = rounds_until(LEFT / 2, dead, nodes).value
        without = rounds_until(LEFT, clean, nodes).value
        if not (with_dead > 0 and without > 0):
            return math.nan
        ratios.append(with_dead / without)
    return geometric_mean(ratios)


def _draw_reference(axes: Axes, dead: Arm, look: int, divisor: int, loss_ratio: float) -> Any:
    """Draws the mean times of the reference simulation for N / `divisor` live hosts. Returns the
    line, or None if the reference does not apply."""
    sizes = [n for n in dead.sizes if n >= 4]
    if not (sizes and dead.meets(assume.FREE_TIMING, *assume.LOSS_RATIO_ONLY)):
        return None
    conditions = make_reference_conditions(dead) | {"loss_ratio": loss_ratio}
    means = [rules.expected_time(n // divisor, conditions).value for n in sizes]
    style = _style.nth_style(look)
    (drawn,) = axes.plot(
        sizes, means, style.line, color=style.colour, marker=style.marker, mfc="white"
    )
    return drawn


def _restrict_to_sizes(arm: Arm | None, sizes: Collection[int]) -> Arm | None:
    """Returns the arm with only these sizes; None if it has none of them."""
    if arm is None or {*sizes}.isdisjoint(arm.sizes):
        return None
    return replace(arm, rows=arm.rows[arm.rows["nodes"].isin(sizes)])
