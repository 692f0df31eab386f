"""Time to reach all survivors when half the nodes fail, compared with no failures.

The lecture's rule is that a group with half of its nodes dead behaves like n/2 nodes with b/2. So
runs of n/2 nodes under 50% loss are drawn at n, and should lie on those with half of the nodes
dead. The independent reference stands in for missing runs under loss or without failures.
"""

import math
from collections.abc import Collection, Sequence
from dataclasses import replace
from statistics import geometric_mean

from matplotlib.figure import Figure

from testbed.claims.lecture.node_failure import HALF_DEAD, find_arm_without_failures
from testbed.claims.lecture.packet_loss import LEFT, rounds_until
from testbed.claims.rules.fault_tolerance import (
    ADDED_LOSS,
    make_reference_conditions,
    select_arms,
)
from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import by_size
from testbed.reports.plots.lecture.half_the_packets_die import (
    METRIC,
    format_slowdown,
    has_complete_times,
)
from testbed.reports.plots.style import theme
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.selection import ComparableRuns

TITLE = "time to the last survivor with half of the hosts dead"
NEEDS = "it needs push with half of the hosts killed, such as the experiment half_the_nodes_die"
CLAIMS = ("C6",)
_CLEAN, _HALVED = "N hosts, no failures", "N/2 hosts, 50% loss"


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
    all_series = [by_size.make_series(tables, dead, "N hosts, half of them dead", [METRIC])]
    curves = {}
    note = (
        "Hosts are killed before the start, and their peers are not notified. The lecture predicts "
        "the same time as for N/2 hosts with 50% loss, which is drawn at N."
    )
    if halved := _restrict_to_sizes(lossy, [n // 2 for n in dead.sizes]):
        series = by_size.make_series(tables, halved, _HALVED, [METRIC])
        all_series.append(series._replace(cells={2 * n: c for n, c in series.cells.items()}))
    elif times := _predict_times(dead, divisor=2, loss_ratio=0.5):
        curves[f"predicted: {_HALVED}"] = times
    if clean := _restrict_to_sizes(find_arm_without_failures(dead, arms), dead.sizes):
        all_series.insert(0, by_size.make_series(tables, clean, _CLEAN, [METRIC]))
        note += _describe_slowdown(dead, clean)
    elif times := _predict_times(dead, divisor=1, loss_ratio=0.0):
        curves[f"predicted: {_CLEAN}"] = times
    note += theme.describe_omitted_groups(len(failed) - 1)
    figure = by_size.draw(all_series, by_size.Chart(TITLE, (METRIC,), "C6", note, curves=curves))
    table = plotted_values.read_table(figure)
    is_clean = table[by_size.SERIES].str.endswith(_CLEAN)
    plotted_values.further_tables[figure] = {"_no_failures": table[is_clean]}
    return figure


def _describe_slowdown(dead: ComparableRuns, clean: ComparableRuns) -> str:
    """Returns sentences with the factor between the two lines, and with the factor that C6 tests.
    The first is smaller, because half as many hosts must be reached."""
    text = f" The failures make the mean time {format_slowdown(dead, clean)} times as long."
    if math.isfinite(factor := _estimate_factor_at_equal_reliability(dead, clean)):
        text += (
            " The same reliability, with a fraction 1/N of the live hosts missing, takes "
            f"{factor:.1f} times as many rounds."
        )
    return text


def _estimate_factor_at_equal_reliability(dead: ComparableRuns, clean: ComparableRuns) -> float:
    """Returns the geometric mean over the sizes; NaN if a group is too small for it."""
    ratios = []
    for nodes in clean.sizes:
        with_dead = rounds_until(LEFT / 2, dead, nodes).value
        without = rounds_until(LEFT, clean, nodes).value
        if not (with_dead > 0 and without > 0):
            return math.nan
        ratios.append(with_dead / without)
    return geometric_mean(ratios)


def _predict_times(dead: ComparableRuns, divisor: int, loss_ratio: float) -> dict[int, float]:
    """Returns the mean times of the reference simulation for N / `divisor` live hosts, by N; empty
    if the reference does not apply."""
    if not dead.meets(assume.FREE_TIMING, *assume.LOSS_RATIO_ONLY):
        return {}
    conditions = make_reference_conditions(dead) | {"loss_ratio": loss_ratio}
    return {n: rules.expected_time(n // divisor, conditions).value for n in dead.sizes if n >= 4}


def _restrict_to_sizes(arm: ComparableRuns | None, sizes: Collection[int]) -> ComparableRuns | None:
    """Returns the arm with only these sizes; None if it has none of them."""
    if arm is None or {*sizes}.isdisjoint(arm.sizes):
        return None
    return replace(arm, rows=arm.rows[arm.rows["nodes"].isin(sizes)])
