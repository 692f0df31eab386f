"""The CDF of the delivery latency: the fraction of hosts that have a multicast, over time.

A line is the mean over the runs of a cell, and its band the interval of that mean. A dot marks
the metric `p95`. Of several sizes, the largest is drawn.
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd
from matplotlib.figure import Figure
from numpy.typing import NDArray

from testbed.analysis.queries import arrival_times, cell_conditions
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.evaluation.rows import cell_row, cell_summary, figures, long_values, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.row_settings import format_setting
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.style import captions, mean_intervals, partitions, theme
from topologies.links import impairment_effects

TITLE = "CDF of the delivery latency"
NEEDS = "it needs the deliveries of a single multicast or a stream, as in the experiment latency"
CLAIMS = ()
POINTS = 400
"""Times at which the shares are computed; a line has about a pixel for each."""
_MARKED_SHARE = 0.95
_PATTERNS = 4
"""Solid, dashed, dash-dotted and dotted."""
_MOST_SHADED = 0.12
"""The share of the axes that all bands together may cover. More would hide the lines."""


class Curve(NamedTuple):
    """One cell: its summary, and for each run the share that has arrived at each time."""

    name: str
    row: Row
    ms: NDArray[np.float64]
    shares: NDArray[np.float64]

    @property
    def _marked_ms(self) -> float:
        """The 95th percentile; infinite if only a lower bound is known."""
        is_known = not measurement_checks.is_lower_bound("p95", self.row)
        return figures.make_figure("p95").mean(self.row).value if is_known else math.inf


class _Run(NamedTuple):
    """The sorted times of a run's arrivals at correct hosts, and how many arrivals were due."""

    ms: NDArray[np.float64]
    due: int
    correct_share: float

    def compute_shares(self, at_ms: NDArray[np.float64]) -> NDArray[np.float64]:
        return np.searchsorted(self.ms, at_ms, "right") / self.due


def fits(tables: Sequence[RunTables]) -> bool:
    """Whether to draw the plot without a request. Each cell of the largest size must get a line,
    and some latency must be of interest in seconds."""
    if selection.count_largest_cells(tables) > theme.MAX_CURVES:
        return False
    for cell in general.cells_of(tables):
        row, impairments = cell.row, cell.conditions.impairments
        if not cell_row.get_entry(row, "seconds_to_arrival").get("mean"):
            continue
        named = {*row.get("chosen_metrics", ()), *(each["metric"] for each in row["bounds"])}
        if cell_summary.forwards_on_receipt(row) or not named.isdisjoint(PERCENTILES):
            return True
        if any(impairment_effects.has_effect(each, "delays", "throttles") for each in impairments):
            return True
    return False


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every, cells = _collect_curves(tables)
    if not every:
        return None
    curves, cells = every[: theme.MAX_CURVES], cells[: theme.MAX_CURVES]
    figure, axes = theme.make_canvas()
    styles = _choose_styles(curves)
    means = [*map(_tabulate_curve, curves)]
    has_bands = sum((m["share_high"] - m["share_low"]).mean() for m in means) <= _MOST_SHADED
    end_ms = max(curve.ms[-1] for curve in curves)
    unit, unit_ms = ("s", 1e3) if end_ms > general.LONG_MS else ("ms", 1.0)
    entries, notes = [], []
    for curve, points in zip(curves, means, strict=True):
        style, times = styles[curve.row["protocol"], curve.name], curve.ms / unit_ms
        (line,) = axes.plot(times, points["share"], ls=style.line, color=style.colour)
        line.set(lw=theme.scale_mark(1.6), ms=theme.scale_mark(4.5), mew=theme.scale_mark(1))
        if sum(other.line == style.line for other in styles.values()) > 1:  # to differ in grey
            line.set(marker=style.marker, markevery=0.15, mfc="white")
        if has_bands:
            band = points["share_low"], points["share_high"]
            axes.fill_between(times, *band, color=style.colour, alpha=0.2, lw=0)
        else:
            notes.append(" The intervals are too wide to draw; see the CSV file.")
        if math.isfinite(curve._marked_ms) and not figures.count_removed_hosts(curve.row):
            (dot,) = axes.plot(
                curve._marked_ms / unit_ms, _MARKED_SHARE, style.marker, gid="marked"
            )
            dot.set(color=style.colour, ms=theme.scale_mark(6), mew=0, zorder=3)
            notes.append(" Filled markers: the 95th percentile of all deliveries.")
        if measurement_checks.omits_transmission_delay("p95", curve.row):
            notes.append(f" {captions.OMITTED_DELAY}")
        entries.append((line, _make_legend_label(curve, unit, unit_ms)))
    axes.axhline(_MARKED_SHARE, color=theme.GREY, lw=0.8, ls=":")
    axes.set(xlim=(0, end_ms / unit_ms), ylim=(0, 1.02), yticks=np.linspace(0, 1, 5))
    axes.set(xlabel=f"time since the multicast was sent ({unit})", ylabel="hosts reached (CDF)")
    axes.yaxis.set_major_formatter(theme.make_percent_formatter())
    healing = partitions.mark_healing(axes, tables, cells, unit_ms / 1e3)
    theme.set_title(figure, "", TITLE)
    runs = mean_intervals.describe_run_counts(
        (len(c.shares) for c in curves), mean_intervals.LEVEL if has_bands else None
    )
    theme.set_footnote(
        figure,
        f"{runs}.{''.join(dict.fromkeys(notes))}{_describe_absent_hosts(curves)} "
        f"{captions.describe_conditions(cells, in_seconds=True)}"
        f"{selection.describe_omitted_cells(tables, cells)}",
    )
    captions.add_legend(figure, axes, [*entries, *((line, text) for text, line in healing.items())])
    return figure


def _choose_styles(curves: Sequence[Curve]) -> theme.SeriesStyles:
    """Returns the style of each curve. If several protocols have a few variants, each variant has
    its own pattern of dashes."""
    variants = {(c.row["protocol"], c.name): c.name.removeprefix(c.row["protocol"]) for c in curves}
    protocols, different = [name for name, _ in variants], [*dict.fromkeys(variants.values())]
    if not (1 < len({*protocols}) < len(curves) and len(different) <= _PATTERNS):
        return theme.line_styles([*variants])
    return {
        arm: theme.protocol_style(arm[0], protocols)._replace(
            line=theme.nth_style(different.index(variant)).line
        )
        for arm, variant in variants.items()
    }


def _make_legend_label(curve: Curve, unit: str, unit_ms: float) -> str:
    name, p95 = curve.name, cell_row.get_entry(curve.row, "seconds_to_p95")
    removed = figures.count_removed_hosts(curve.row)
    gone, whose = (f"{removed:.3g} dead or cut off, ", " of the others") if removed else ("", "")
    if measurement_checks.omits_transmission_delay("p95", curve.row):
        least = figures.make_figure("p95").mean(curve.row).value / unit_ms
        return f"{name}: {gone}p95{whose} ≥ {figures.format_number(least, 3)} {unit}"
    if math.isinf(curve._marked_ms):
        return f"{name}: {gone}{p95['n'] - p95['infinite']} of {p95['n']} runs reach 95%{whose}"
    return (
        f"{name}: {gone}p95{whose} = {figures.format_number(curve._marked_ms / unit_ms, 3)} {unit}"
    )


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the points of all curves, in the columns protocol, ms, share, share_low and
    share_high."""
    return pd.concat(map(_tabulate_curve, _collect_curves(tables)[0]), ignore_index=True)


def _describe_absent_hosts(curves: Sequence[Curve]) -> str:
    note = " Hosts that are dead or cut off at the end count as not reached."
    return note if any(figures.count_removed_hosts(curve.row) for curve in curves) else ""


def _tabulate_curve(curve: Curve) -> pd.DataFrame:
    steps, step_at = np.unique(curve.shares.T, axis=0, return_inverse=True)
    means = (
        mean_intervals.make_interval_columns("share", mean_intervals.estimate_mean(each))
        for each in steps
    )
    shares = pd.DataFrame(means).clip(0, 1).iloc[step_at.ravel()].reset_index(drop=True)
    return pd.DataFrame({"protocol": curve.name, "ms": curve.ms, **shares})


def _collect_curves(tables: Sequence[RunTables]) -> tuple[list[Curve], list[Conditions]]:
    """Returns the curves of all run directories, with names that tell them apart, and the
    conditions of each."""
    pairs = [
        (c, cell_conditions.read_conditions(one)[c.row["cell"]])
        for one in tables
        for c in _compute_curves(one)
    ]
    curves = []
    for curve, cell in pairs:
        alike = [each for other, each in pairs if other.name == curve.name]
        settings = long_values.list_settings(alike)[alike.index(cell)]
        more = [format_setting(key, settings.get(key)) for key in find_differences(alike)]
        curves.append(curve._replace(name=", ".join([curve.name, *more])))
    return curves, [cell for _, cell in pairs]


def _compute_curves(tables: RunTables) -> list[Curve]:
    if tables.deliveries.empty or not arrival_times.has_sources(tables):
        return []
    rows = [cell.row for cell in general.cells_of([tables]) if "p95" in cell.row]
    rows = [row for row in rows if row["nodes"] == max(each["nodes"] for each in rows)]
    healthy = tables.valid_runs()
    cells = dict(zip(healthy["run"], healthy["cell"], strict=True))
    # A share is of all hosts, but only arrivals at correct hosts are due.
    correct = dict(zip(healthy["run"], healthy["survivors"] / healthy["nodes"], strict=True))
    runs: dict[int, list[_Run]] = {row["cell"]: [] for row in rows}
    for run, seconds, due in arrival_times.split_arrivals_by_run(tables):
        if cells.get(run) in runs and due:
            runs[cells[run]].append(_Run(1e3 * seconds, due, correct[run]))
    last_ms = max((run.ms.max(initial=0) for each in runs.values() for run in each), default=0)
    at = np.linspace(0, 1.03 * last_ms or 1, POINTS)  # simulated hops may take no time
    losses = len({row["loss_ratio"] for row in rows}) > 1
    return [
        Curve(
            f"{name}, {theme.format_percent(row['loss_ratio'])} loss" if losses else name,
            row,
            at,
            np.array([run.compute_shares(at) * run.correct_share for run in runs[row["cell"]]]),
        )
        for name, row in zip(cell_summary.make_row_labels(rows), rows, strict=True)
        if runs[row["cell"]]
    ]
