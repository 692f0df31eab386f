"""A comparison of buffer policies when not all rumors fit in a packet.

The load of a stream, rate x period / (B x b), rises above 1. Three figures show how much of the
stream arrives, how much of its highest priority arrives, and how late. The table also shows the
lowest priority, the age of the multicasts that a full buffer evicts, and how many places in packets
lower priorities take from higher ones. Each variant of a policy has its own line.
"""

from collections.abc import Sequence
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from agents.parts.buffer import POLICIES
from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import streams
from testbed.analysis.theory.even_copies import even_copies
from testbed.evaluation.rows import row_settings, variant_names
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.general import scales
from testbed.reports.plots.style import captions, mean_intervals, named_lines, text_fitting, theme
from testbed.reports.plots.view import INK

KIND = "stream"
TITLE = "How many multicasts are delivered when packets are full?"
NEEDS = "it needs streams of buffered_push at several loads, such as buffer_policies"
CLAIMS: tuple[str, ...] = ()
PROTOCOL = "buffered_push"
LINE = ["policy", "variant", "evidence"]
GROUP_BY = [*LINE, "load", "packet_limit"]
LOAD = ("policy", "packet_limit", "interval_s", "round_s", "sources")
"""The options that distinguish lines, and those that change along a line."""
STATED = ("packet_limit", "priority_levels", "buffer_limit", "eviction")
"""Options that the table or the footnote needs."""
COLUMNS = (
    *("delivered", "top_priority", "bottom_priority", "delay_s", "age_at_loss"),
    "inversions_share",
)
"""The columns of the table that have an interval."""
FIGURES = {
    "": ("delivered", TITLE, "delivery ratio"),
    "_priority": (
        "top_priority",
        "Are top-priority multicasts delivered when packets are full?",
        "delivery ratio, highest priority",
    ),
    "_delay": ("delay_s", "What is the delivery latency when packets are full?", "seconds (mean)"),
}
"""Column, title and label of each figure. Each key is added to the plot's name."""


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    numbers = table(tables)
    if numbers["load"].nunique() < 2:
        return None
    lines = numbers[LINE[:2]].drop_duplicates().itertuples(index=False, name=None)
    styles = theme.variant_styles(sorted(lines, key=lambda line: POLICIES.index(line[0])), POLICIES)
    runs = _collect_runs(tables)
    figures = {}
    for ending, (column, title, label) in FIGURES.items():
        figure, axes = theme.make_canvas(width=8.6)
        _set_up_load_axis(axes, sorted(set(numbers["load"])))
        if column == "delay_s":
            axes.set_ylim(0, 1.1 * numbers[column].max())
        else:
            axes.set_ylim(0, 1.04)
            axes.yaxis.set_major_formatter(theme.make_percent_formatter())
        grey = named_lines.draw(
            axes, named_lines.split_table(numbers, "policy", "load", column), styles, _name_line
        )
        bounds = _draw_bounds(axes, numbers["load"]) if column == "delivered" else ""
        axes.set_ylabel(label)
        theme.set_title(figure, "", title)
        theme.set_footnote(
            figure, " ".join(filter(None, [grey, bounds, _make_footnote(runs, numbers)]))
        )
        figures[ending] = figure
    return figures


def _name_line(policy: str, variant: str) -> str:
    return row_settings.format_label(policy, variant).replace("_", " ")


def _draw_bounds(axes: Axes, loads: pd.Series[float]) -> str:
    """Draws two theoretical curves of the share that can arrive, and returns their explanation for
    the footnote."""
    at = np.geomspace(loads.min(), loads.max(), 100)
    axes.plot(at, np.minimum(1, 1 / at), color=INK, lw=1.2, ls=":")
    axes.plot(at, [*map(even_copies, at)], color=INK, lw=1.2, ls="--")
    return "Dotted: no copy sent twice, 1 / load. Dashed: copies spread evenly, 1 - exp(-1 / load)."


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each policy, variant, evidence, load and packet limit, with the means of
    the healthy runs and their intervals."""
    rows = []
    for group_key, group_runs in _collect_runs(tables).groupby(GROUP_BY, sort=True):
        row: dict[str, Any] = {
            **dict(zip(GROUP_BY, group_key, strict=True)),
            "runs": len(group_runs),
        }
        for column in (*COLUMNS, "priority_inversions", "duplicates_per_message"):
            values = group_runs[column].dropna()
            mean = mean_intervals.estimate_mean(values if len(values) else [np.nan])
            for key, number in mean_intervals.make_interval_columns(column, mean).items():
                row[key] = float(np.clip(number, *traits(column).range))
        rows.append(row | {"cost_until": group_runs["cost_until"].max()})
    return pd.DataFrame(rows, columns=None if rows else GROUP_BY)


def _collect_runs(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the runs of all directories, with the name of each one's variant."""
    frames = variant_names.add_variant_column(
        tables, [*map(_read_runs, tables)], group_column="policy", omitted_settings=LOAD
    )
    return pd.concat(frames, ignore_index=True)


def _read_runs(tables: RunTables) -> pd.DataFrame:
    """Returns one directory's healthy streams of `buffered_push` without faults, with the columns
    that `table` needs."""
    streamed = streams.select_streams(tables)
    if not (streamed["protocol"] == PROTOCOL).any():
        return pd.DataFrame(columns=[*GROUP_BY, "cell"])
    runs = selection.add_conditions(metrics.per_run(tables), tables)
    runs = runs[(runs["protocol"] == PROTOCOL) & ~runs["voided"].astype(bool)]
    runs = runs[(runs["kind"] == "stream") & (runs["faults"] == "") & (runs["interval_s"] > 0)]
    runs = selection.add_cost_until(runs, tables).set_index("run", drop=False)
    if runs.empty:
        return pd.DataFrame(columns=[*GROUP_BY, "cell"])
    options = pd.DataFrame([cell.options for cell in runs["conditions"]], index=runs.index)
    rate = _count_senders(runs) / runs["interval_s"].astype(float)
    packets_s = options["packet_limit"] * options["fan_out"] / runs["round_s"]
    frame = runs.assign(
        policy=options["policy"],
        **{name: options[name] for name in STATED},
        senders=_count_senders(runs),
        load=(rate / packets_s).round(3),
        delivered=runs["delivery_ratio"],
        delay_s=runs["t_ave"] * runs["round_s"],
        inversions_share=runs["priority_inversions"] / options["packet_limit"],
    )
    levels = options["priority_levels"]
    for name, level in (("top_priority", levels - 1), ("bottom_priority", levels * 0)):
        frame[name] = _compute_delivery_share(tables, levels, level)
    return frame[frame["load"] > 0]


def _count_senders(runs: pd.DataFrame) -> pd.Series[float]:
    words = runs["sources"].replace({"one": "1"})
    return words.where(words != "all", runs["nodes"]).astype(float)


def _compute_delivery_share(
    tables: RunTables, levels: pd.Series[int], level: pd.Series[int]
) -> pd.Series[float]:
    """Returns, by run, the delivered share of the (host, multicast) pairs that have the priority
    `level`."""

    def select_level(frame: pd.DataFrame) -> pd.DataFrame:
        selected = frame[frame["run"].isin(levels.index)]
        priority = selected["sequence"] % selected["run"].map(levels)
        return selected[priority == selected["run"].map(level)]

    due = select_level(streams.count_due_receivers(tables)).groupby("run")["hosts"].sum()
    came = select_level(streams.tabulate_first_deliveries(tables)).groupby("run").size()
    share: pd.Series[float] = came.reindex(due.index, fill_value=0) / due
    return share


def _set_up_load_axis(axes: Axes, loads: Sequence[float]) -> None:
    scale = scales.Scale(loads[0], loads[-1], log=True, ticks=loads)
    scale.apply(axes.xaxis, "x", text_fitting.measure_axes(axes)[0])
    axes.axvline(1.0, color=theme.GREY, lw=0.8)
    axes.set_xlabel("load: rate P / (B b), log scale")


def _make_footnote(runs: pd.DataFrame, numbers: pd.DataFrame) -> str:
    def join_values(name: str, form: str = "") -> str:
        return theme.join_distinct(format(value, form) for value in runs[name])

    limits = [f"{limit:g}" for limit in sorted(set(numbers["packet_limit"]))]
    return (
        f"n = {theme.join_distinct(numbers['runs'])} streams per point. "
        f"{captions.describe_conditions(runs['conditions'], ('fan_out', 'retention'))} "
        f"{join_values('senders', 'g')} sources with a multicast every "
        f"{join_values('interval_s', 'g')} s each, cycling through "
        f"{join_values('priority_levels')} priorities; period P = {join_values('round_s', 'g')} "
        f"s, fan-out {join_values('fan_out')}, B = {', '.join(limits)} rumors per packet, "
        f"retention {join_values('retention')}; a buffer of M = {join_values('buffer_limit')} "
        f"evicts by {join_values('eviction').replace('_', ' ')}. The last multicasts of a stream "
        "face less competition, so short streams have higher delivery ratios."
    )
