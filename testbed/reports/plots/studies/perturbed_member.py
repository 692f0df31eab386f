"""The throughput of the other members while one member sleeps most of the time.

The runs are streams at a steady rate. One figure shows the mean deliveries per second of the other
members, against the share of the time in which the one member sleeps. Share 0 is the time before
the sleep, in the same runs. The other figure shows the deliveries over time for the largest share.
The tables beside them also have the sleeping member, and the variance of the others.

If the source waits for the acknowledgements of all members, one sleeper slows all of them [Birman
et al., ACM TOCS 17(2), 1999]. RMTP's source only waits for members that report to it, once they are
a window behind.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.figure import Figure

from testbed.analysis.queries import cell_conditions, streams
from testbed.analysis.stats import estimates
from testbed.evaluation.rows import variant_names
from testbed.experiment.faults.kinds import SLOW_PERIOD_S
from testbed.records.tables import RunTables
from testbed.reports.plots.style import captions, named_lines, theme

TITLE = "Does a member that sleeps slow down the others?"
NEEDS = "it needs streams in which a host is slow for a while, such as perturbed_member"
CLAIMS: tuple[str, ...] = ()
BIN_S = 0.5
"""The length of a window. Deliveries per second are counted in windows, and the variance is over
windows."""
LEVEL = 0.95


@dataclass(frozen=True)
class Cell:
    """The runs of one cell: deliveries per second of the sleepers and the others, by window."""

    arm: tuple[str, str]
    evidence: str
    cell: dict[str, Any]
    """The cell's entry in the manifest."""
    sleepers: list[np.ndarray[Any, Any]]
    """For each run, by member and window. Sources do not count as members."""
    others: list[np.ndarray[Any, Any]]

    @property
    def fault(self) -> dict[str, Any]:
        fault: dict[str, Any] = self.cell["faults"][0]
        return fault

    @property
    def asleep(self) -> float:
        """The share of the time that a sleeper sleeps, 0..1."""
        return round(1 - float(self.fault["share"]), 9)

    @property
    def rate(self) -> float:
        """Multicasts per second."""
        return 1 / float(self.cell["run"]["interval_s"])

    @property
    def times_s(self) -> np.ndarray[Any, Any]:
        """When each window begins."""
        return _compute_window_edges(self.cell)[:-1]

    def windows(self, asleep: bool) -> np.ndarray[Any, Any]:
        """Returns a mask of the time windows that lie within the sleep if `asleep`, or else before
        it."""
        from_s, times_s = self.fault["at_s"], self.times_s
        within = (times_s >= from_s) & (times_s + BIN_S <= from_s + self.fault["for_s"])
        return np.asarray(within if asleep else times_s + BIN_S <= from_s)


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    cells = _collect_cells(tables)
    if not cells:
        return None
    styles = theme.variant_styles(list(dict.fromkeys(cell.arm for cell in cells)))
    return {
        "": _draw_against_sleep_share(tables, cells, styles),
        "_time": _draw_over_time(cells, styles),
    }


def _draw_against_sleep_share(
    tables: Sequence[RunTables], cells: Sequence[Cell], styles: theme.SeriesStyles
) -> Figure:
    numbers = table(tables)
    figure, axes = theme.make_canvas(width=8.6)
    rates = {cell.rate for cell in cells}
    for rate in rates:
        axes.axhline(rate, color=theme.GREY, lw=1.2, ls=":")
        axes.text(
            0.5, rate, "sending rate per source", transform=axes.get_yaxis_transform(), va="bottom"
        )
    axes.set_ylim(0, 1.12 * max(numbers["others"].max(), *rates))
    axes.set_xlim(-0.02, max(cell.asleep for cell in cells) + 0.02)
    axes.xaxis.set_major_formatter(theme.make_percent_formatter())
    grey = named_lines.draw(
        axes, named_lines.split_table(numbers, "protocol", "asleep", "others"), styles
    )
    axes.set_xlabel("fraction of time that a member sleeps")
    axes.set_ylabel("deliveries per second\nat each other member")
    theme.set_title(figure, "", TITLE)
    theme.set_footnote(figure, f"{grey} {_make_footnote(cells)}".lstrip())
    return figure


def _draw_over_time(cells: Sequence[Cell], styles: theme.SeriesStyles) -> Figure:
    most = max(cell.asleep for cell in cells)
    shown = [cell for cell in cells if cell.asleep == most]
    lines = []
    for cell in shown:
        delivered = np.cumsum(_average_by_window(cell.others)) * BIN_S
        ends_s = cell.times_s + BIN_S
        lines.append(
            named_lines.NamedLine(cell.arm, cell.evidence, ends_s.tolist(), delivered.tolist())
        )
    figure, axes = theme.make_canvas(width=8.6)
    axes.set_ylim(0, 1.08 * max(max(line.y) for line in lines))
    axes.set_xlim(0, max(line.x[-1] for line in lines))
    fault = shown[0].fault
    axes.axvspan(fault["at_s"], fault["at_s"] + fault["for_s"], color="#eeeeee", zorder=0)
    middle = fault["at_s"] + fault["for_s"] / 2
    axes.text(
        middle, 0, f"asleep {theme.format_percent(most)} of the time", ha="center", va="bottom"
    )
    grey = named_lines.draw(axes, lines, styles, markers=False)
    axes.set_xlabel("seconds since the first multicast")
    axes.set_ylabel("multicasts received per other member")
    theme.set_title(figure, "", "Do the others catch up after the member wakes up?")
    theme.set_footnote(figure, f"{grey} {_make_footnote(shown)}".lstrip())
    return figure


def _make_footnote(cells: Sequence[Cell]) -> str:
    periods = theme.join_distinct(f"{c.fault['period_s'] or SLOW_PERIOD_S:g}" for c in cells)
    places = theme.join_distinct(str(cell.fault["nodes"]) for cell in cells)
    drawn = [cell_conditions.parse_conditions(cell.cell, cell.evidence) for cell in cells]
    sources = theme.join_distinct(cell.cell["run"]["sources"] for cell in cells)
    return (
        f"n = {theme.join_distinct(len(cell.others) for cell in cells)} runs, in windows of "
        f"{BIN_S:g} s. A member is paused once every {periods} s; sleeping members: nodes = "
        f"{places}. Sources: {sources}. {captions.describe_conditions(drawn, in_seconds=True)}"
    )


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the deliveries per second at the sleeping members and at the others, with a row for
    each protocol, variant, evidence and share of time asleep.

    Mean and variance over windows (and members, and runs); the interval of the mean is Student's
    over runs, missing for fewer than three.
    """
    rows: list[dict[str, Any]] = []
    cells = _collect_cells(tables)
    for line in dict.fromkeys((cell.arm, cell.evidence) for cell in cells):
        line_cells = [cell for cell in cells if (cell.arm, cell.evidence) == line]
        line_cells.sort(key=lambda cell: cell.asleep)
        rows.append({"asleep": 0.0, **_summarize_rates(line_cells, False)})
        rows += [{"asleep": cell.asleep, **_summarize_rates([cell], True)} for cell in line_cells]
    return pd.DataFrame(rows)


def series(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the deliveries per second over time, at the sleeping member and at the others. There
    is a row for each cell and each time window."""
    frames = [
        pd.DataFrame(
            {
                **_make_key_columns(cell),
                "asleep": cell.asleep,
                "runs": len(cell.others),
                "time_s": cell.times_s,
                "others": _average_by_window(cell.others),
                "sleeper": _average_by_window(cell.sleepers),
            }
        )
        for cell in _collect_cells(tables)
    ]
    return pd.concat(frames, ignore_index=True) if frames else pd.DataFrame()


FURTHER = {"_series": series}


def _make_key_columns(cell: Cell) -> dict[str, str]:
    return {
        **dict(zip(variant_names.VARIANT_COLUMNS, cell.arm, strict=True)),
        "evidence": cell.evidence,
    }


def _summarize_rates(cells: Sequence[Cell], asleep: bool) -> dict[str, Any]:
    healthy = [each[:, cell.windows(asleep)] for cell in cells for each in cell.others]
    slow = [each[:, cell.windows(asleep)] for cell in cells for each in cell.sleepers]
    samples, slept = (np.concatenate([each.ravel() for each in some]) for some in (healthy, slow))
    means = [each.mean() for each in healthy]
    few = len(means) < 3
    low, high = (np.nan, np.nan) if few else estimates.mean(means).interval(LEVEL)
    return {
        **_make_key_columns(cells[0]),
        "runs": len(means),
        "others": samples.mean(),
        "others_low": low,
        "others_high": high,
        "others_variance": samples.var(),
        "sleeper": slept.mean(),
        "sleeper_variance": slept.var(),
    }


def _average_by_window(runs: Sequence[np.ndarray[Any, Any]]) -> np.ndarray[Any, Any]:
    """Returns the mean over members and runs, for each time window."""
    mean: np.ndarray[Any, Any] = np.mean([each.mean(axis=0) for each in runs], axis=0)
    return mean


def _collect_cells(tables: Sequence[RunTables]) -> list[Cell]:
    """Returns the cells whose only fault is a timed `slow`, with their delivery rates.

    Runs in which a source is one of them, or nobody else is a member, are left out.
    """
    frames = [_select_slowed_streams(one) for one in tables]
    named = variant_names.add_variant_column(tables, frames, omitted_settings=("slow share",))
    cells = []
    for one, runs in zip(tables, named, strict=True):
        slow = _find_paused_nodes(one)
        for index, cell_runs in runs.groupby("cell"):
            cell = next(c for c in one.manifest["experiment"]["cells"] if c["index"] == index)
            arm = (str(cell_runs["protocol"].iloc[0]), str(cell_runs["variant"].iloc[0]))
            shown = Cell(arm, one.evidence, cell, [], [])
            for run in cell_runs["run"].astype(int):
                rates, who = _compute_delivery_rates(one, run, cell), slow.get(run, set())
                asleep = rates.index.isin(who)
                if 0 < asleep.sum() == len(who) < len(rates):
                    shown.sleepers.append(rates[asleep].to_numpy())
                    shown.others.append(rates[~asleep].to_numpy())
            if shown.others and all(shown.windows(asleep).any() for asleep in (True, False)):
                cells.append(shown)
    return cells


def _select_slowed_streams(tables: RunTables) -> pd.DataFrame:
    """Returns the healthy streams of the cells whose only fault is a timed `slow`."""
    cells = tables.manifest["experiment"].get("cells", ())
    runs = streams.select_streams(tables)
    runs = runs[runs["cell"].isin([cell["index"] for cell in cells if _has_timed_slow_fault(cell)])]
    return runs[~runs["voided"].astype(bool)]


def _has_timed_slow_fault(cell: dict[str, Any]) -> bool:
    faults = cell.get("faults", ())
    timed = len(faults) == 1 and faults[0]["kind"] == "slow"
    known = timed and None not in (faults[0]["at_s"], faults[0]["for_s"])
    return bool(known and cell["run"]["interval_s"])


def _find_paused_nodes(tables: RunTables) -> dict[int, set[int]]:
    """Returns the nodes that the fault timeline pauses, by run."""
    return {
        run: {node for step in timeline["steps"] if step["do"] == "pause" for node in step["nodes"]}
        for timeline in tables.manifest.get("timelines", ())
        for run in timeline["runs"]
    }


def _compute_window_edges(cell: dict[str, Any]) -> np.ndarray[Any, Any]:
    """Returns the edges of the time windows in seconds, up to a little after the last multicast."""
    last_s = (cell["run"]["messages"] - 1) * cell["run"]["interval_s"]
    return np.arange(0.0, last_s + 4 * BIN_S, BIN_S)


def _compute_delivery_rates(tables: RunTables, run: int, cell: dict[str, Any]) -> pd.DataFrame:
    """Returns deliveries per second, with a row for each member that is not a source, and a column
    for each window."""
    deliveries = tables.deliveries[tables.deliveries["run"] == run]
    edges, sources = _compute_window_edges(cell), set(deliveries["origin"])
    rates = {
        node: np.histogram(deliveries.loc[deliveries["host"] == node, "time_ns"] / 1e9, edges)[0]
        / BIN_S
        for node in range(cell["nodes"])
        if node not in sources
    }
    return pd.DataFrame.from_dict(rates, orient="index")
