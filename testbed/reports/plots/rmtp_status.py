"""C15: RMTP's status messages for each multicast, in the whole network and at the source.

Every receiver reports once a period, so the network carries N-1 status messages, whatever the tree
of designated receivers looks like. The source only receives those of its own subnet and of the
designated receivers of the other subnets.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import pandas as pd
from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.analysis.queries import rmtp_statuses
from testbed.analysis.stats import estimates
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import selection
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _style

TITLE = "RMTP: status messages per multicast"
NEEDS = "it needs streams of rmtp with one source and several sizes, such as rmtp_status"
CLAIMS = ("C15",)
LEVEL = _style.LEVEL
WHO = {
    "status_per_message": "N-1 hosts",
    "source_status_per_message": "the source's subnet, plus one host per other subnet",
}
"""Who reports."""
SHOWN = {
    "status_per_message": "in the whole network",
    "source_status_per_message": "at the source",
}
_COUNTED = (
    assume.NO_FAULTS,
    assume.UNIFORM_LOSS,
    assume.NO_DUPLICATES,
    assume.NO_QUEUES,
    assume.EQUAL_SUBNETS,
)
"""The assumptions of the predictions."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    numbers = table(tables)
    if numbers["nodes"].nunique() < 2:
        return None
    figure, axes = _style.make_canvas()
    sizes = sorted(set(numbers["nodes"]))
    for place, (column, name) in enumerate(SHOWN.items()):
        style = _style.nth_style(place)
        axes.errorbar(
            numbers["nodes"],
            numbers[column],
            yerr=_style.compute_error_bars(numbers, column),
            fmt=style.marker,
            color=style.colour,
            markersize=_style.scale_mark(6),
            capsize=3,
            label=f"{name}, measured",
        )
        if numbers[f"predicted_{column}"].isna().all():
            continue
        axes.plot(
            numbers["nodes"],
            numbers[f"predicted_{column}"],
            style.line,
            color=style.colour,
            lw=1.3,
            label=f"{WHO[column]}, predicted",
        )
    _style.set_up_size_axis(axes, sizes)
    axes.set_yscale("log", base=2)
    axes.yaxis.set_major_formatter(_style.format_tick)
    axes.set_ylabel("status messages per multicast\n(log scale)")
    entries = _style.collect_legend_entries(axes, ())
    _style.set_title(figure, "C15", TITLE)
    arm, *others = _select_arms(tables)
    often = _count_reports_per_multicast(arm)
    _style.set_footnote(
        figure,
        f"Bars: {LEVEL:.0%} CI of the mean, n = {_style.join_distinct(numbers['runs'])} runs per "
        f"point. Each host reports {'once' if often == 1 else f'{often:g} times'} per multicast. "
        f"{_captions.describe_conditions([arm])}{_style.left_out(len(others))}",
    )
    _captions.add_legend(figure, axes, entries)
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each size, with the mean status messages, their intervals and the
    predictions."""
    rows = []
    for arm in _select_arms(tables)[:1]:
        subnets, loss = int(arm.conditions["subnets"]), float(arm.conditions["loss_ratio"])
        often = _count_reports_per_multicast(arm) if arm.meets(*_COUNTED) else math.nan
        for nodes in arm.sizes:
            row: dict[str, Any] = {"nodes": nodes, "runs": len(arm.values("nodes", nodes))}
            if row["runs"] < 2:
                continue
            for column in SHOWN:
                row |= _style.make_interval_columns(
                    column, estimates.mean(arm.values(column, nodes))
                )
            row["predicted_status_per_message"] = (nodes - 1.0) * often
            near = nodes / subnets - 1 + subnets - 1
            row["predicted_source_status_per_message"] = near * (1 - loss) * often
            rows.append(row)
    return pd.DataFrame(rows, columns=None if rows else ["nodes"])


def _count_reports_per_multicast(arm: selection.Arm) -> float:
    """Returns how many status messages a node sends for each multicast."""
    period_s = arm.options.get("t_ack_s")
    return float(arm.healthy["interval_s"].iloc[0]) / period_s if period_s else 1.0


def _select_arms(tables: Sequence[RunTables]) -> list[selection.Arm]:
    frames = [selection.arm_rows(metrics.per_run(t), t, i) for i, t in enumerate(tables)]
    selected = [f[f["status_per_message"].notna() & (f["subnets"] > 1)] for f in frames]
    return selection.group_into_arms(selected, rmtp_statuses.PROTOCOL)
