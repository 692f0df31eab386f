"""C15: the sender's acknowledgement load and its time per copy, against the group size.

The plots compare a central sender with three kinds of trees: each node acknowledges to the source;
inner nodes collect the acknowledgements of their subtrees; or nodes only ask for missing multicasts
(NAK). There are three figures: the datagrams without data that the source receives, the copies that
it sends, and the time until the last node has the multicast. Crosses are the predictions of theory,
which has none for the time in a tree. Each variant has its own line.
"""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, LogLocator, NullLocator

from testbed.analysis import metrics
from testbed.analysis.metrics._display import spell_out
from testbed.analysis.queries import cell_conditions
from testbed.analysis.stats import estimates
from testbed.analysis.summaries import variant_names
from testbed.analysis.summaries._equal_terms import describe_partial_costs
from testbed.analysis.theory import k_ary_tree
from testbed.analysis.verdicts.assumptions import (
    NO_DUPLICATES,
    NO_FAULTS,
    NO_LOSS,
    ONE_PACKET,
    hold,
)
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _general, _lines, _selection, _style

TITLE = "what acknowledgements cost the sender"
NEEDS = (
    "it needs lossless streams with at least three acknowledgement schemes, at several sizes, "
    "such as the experiment ack_implosion"
)
KIND = "stream"
CLAIMS = ("C15",)
LEVEL = 0.95
CENTRAL, EACH, GATHERED, NAK = (
    "centralized, each acknowledges",
    "tree, each acknowledges to the source",
    "tree, gathered on the way up",
    "tree, NAK",
)
WAYS = (CENTRAL, EACH, GATHERED, NAK)
"""In the order of their styles."""
LINE = ["way", "variant", "evidence"]
CALLED = {
    CENTRAL: "central sender",
    EACH: "tree, direct",
    GATHERED: "tree, aggregated",
    NAK: "tree, NAK",
}
"""The names of the ways to acknowledge, for the ends of their lines."""


class Question(NamedTuple):
    """The question of a figure, and the column of the table that answers it."""

    title: str
    column: str
    label: str


FIGURES = {
    "": Question(
        "How many replies does the sender of a multicast receive?",
        "source_heard_control_per_message",
        "replies at the sender (log scale)",
    ),
    "_copies": Question(
        "How many copies of a multicast does its sender send?",
        "source_data_per_message",
        "copies from the sender (log scale)",
    ),
    "_time": Question(
        "When does the last host receive the multicast?", "t_last_ms", "milliseconds (mean)"
    ),
}
"""The figures. Each key is added to the plot's name."""
COLUMNS = [asked.column for asked in FIGURES.values()]


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    numbers = table(tables)
    if numbers["way"].nunique() < 3 or numbers["nodes"].nunique() < 2:
        return None
    lines = numbers[LINE[:2]].drop_duplicates().itertuples(index=False, name=None)
    styles = _style.variant_styles(list(lines), WAYS)
    return {
        ending: _draw_figure(tables, numbers, asked, styles) for ending, asked in FIGURES.items()
    }


def _draw_figure(
    tables: Sequence[RunTables], numbers: pd.DataFrame, asked: Question, styles: _style.Looks
) -> Figure:
    figure, axes = _style.make_canvas(width=8.6)
    rows = numbers[(numbers[asked.column] > 0) & np.isfinite(numbers[asked.column])]
    predicted = f"predicted_{asked.column}"
    _set_up_axes(axes, sorted(set(numbers["nodes"])), rows[[asked.column, predicted]], asked)
    grey = _lines.draw(
        axes, _lines.split_table(rows, "way", "nodes", asked.column), styles, _name_line
    )
    (crosses,) = axes.plot(rows["nodes"], rows[predicted], "x", color=_style.INK, zorder=4)
    _style.set_title(figure, "C15", asked.title)
    label = "predicted slope, fitted offset" if asked.column == "t_last_ms" else "predicted"
    omitted = " Points that are 0 or infinite are not drawn." if len(rows) < len(numbers) else ""
    if asked.column != "t_last_ms":
        summary = [cell.row for cell in _general.cells_of(tables)]
        if words := spell_out(describe_partial_costs(asked.column, summary)):
            omitted += f" Protocols that had not stopped are counted {words}."
    _style.set_footnote(figure, f"{grey}{omitted} {_make_footnote(tables, numbers)}".strip())
    _captions.add_legend(figure, axes, [(crosses, label)] if rows[predicted].notna().any() else [])
    return figure


def _name_line(way: str, variant: str) -> str:
    return f"{CALLED[way]} ({variant})" if variant else CALLED[way]


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each line and size, with the means, their intervals (from three runs on)
    and the predictions.

    Counts are per multicast. The time predicted of the central sender is its own mean over the
    sizes with the slope that a copy at its pace gives.
    """
    runs = _select_runs(tables)
    rows: list[dict[str, Any]] = []
    waits_ms: list[float] = []
    for variant in WAYS:
        for name, cell in runs[runs["way"] == variant].groupby([*LINE, "nodes"]):
            row: dict[str, Any] = {
                **dict(zip([*LINE, "nodes"], name, strict=True)),
                "runs": len(cell),
            }
            for column in COLUMNS:
                row |= _make_mean_columns(column, cell[column])
            rows.append(
                row | _predict_counts(cell.iloc[0]) | {"cost_until": cell["cost_until"].max()}
            )
            waits_ms.append(_compute_copy_ms(cell) * row["nodes"])
    if not rows:
        return pd.DataFrame(columns=[*LINE, "nodes"])
    frame = pd.DataFrame(rows)
    rest = (frame["t_last_ms"] - waits_ms).groupby([frame[name] for name in LINE])
    return frame.assign(predicted_t_last_ms=waits_ms + rest.transform("mean"))


def _make_mean_columns(column: str, values: pd.Series[float]) -> dict[str, float]:
    low, high = estimates.mean(values).interval(LEVEL) if len(values) > 2 else (np.nan, np.nan)
    return {column: values.mean(), f"{column}_low": low, f"{column}_high": high}


def _predict_counts(run: pd.Series[Any]) -> dict[str, float]:
    """Predicts the data and control packets per multicast at the source, for a central sender or a
    complete K-ary tree.

    An inner node answers twice where answers are gathered: that it has the copy, and that all below
    it have it. With NAK a child says once that it is there.
    """
    nodes, options = int(run["nodes"]), json.loads(run["options"])
    children = inner = math.nan
    if options.get("tree") == "kary":
        children = k_ary_tree.most_children(nodes, options["k"])
        tops = range(1, children + 1)
        inner = sum(bool(k_ary_tree.list_descendants(nodes, options["k"], top)) for top in tops)
    if not hold((NO_DUPLICATES, ONE_PACKET), [run["conditions"]]):
        return {f"predicted_{column}": math.nan for column in COLUMNS[:2]}
    heard = {CENTRAL: nodes - 1, EACH: nodes - 1, GATHERED: children + inner}
    heard |= {NAK: children / run["messages"]}
    return {
        "predicted_source_data_per_message": nodes - 1 if run["way"] == CENTRAL else children,
        "predicted_source_heard_control_per_message": heard[run["way"]],
    }


def _compute_copy_ms(runs: pd.DataFrame) -> float:
    """Returns the milliseconds that the central sender needs to send one copy; NaN for other
    protocols, or without a rate limit."""
    rate = json.loads(runs["options"].iloc[0]).get("rate_mbit") or math.nan
    central = runs["way"].iloc[0] == CENTRAL
    return 8 * float(runs["data_bytes"].mean()) / (rate * 1e3) if central else math.nan


def _select_runs(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the healthy streams without loss and faults whose receivers send ACKs or NAKs, with
    the columns in `LINE`."""
    frames = []
    for one in tables:
        runs = _selection.add_conditions(metrics.per_run(one), one)
        cells = cell_conditions.read_conditions(one)
        lossless = [index for index, cell in cells.items() if hold((NO_FAULTS, NO_LOSS), [cell])]
        runs = runs[(runs["kind"] == "stream") & runs["cell"].isin(lossless)]
        runs = _selection.add_cost_until(runs[~runs["voided"].astype(bool)], one)
        ways = [
            _classify_acknowledgement(*each)
            for each in zip(runs["protocol"], runs["options"], strict=True)
        ]
        runs = runs.assign(way=ways, t_last_ms=runs["t_last"] * runs["round_s"] * 1e3)
        frames.append(runs[runs["way"] != ""])
    named = variant_names.add_variant_column(tables, frames, among="way", beside=("nodes",))
    return pd.concat(named, ignore_index=True)


def _classify_acknowledgement(protocol: str, options: str) -> str:
    stated = json.loads(options)
    if protocol == "centralized":
        return CENTRAL if stated.get("mode") == "ack" else ""
    repair = stated.get("repair", "none") if protocol == "tree" else "none"
    if repair == "none":
        return ""
    if repair == "nak":
        return NAK
    return GATHERED if stated["aggregate"] else EACH


def _set_up_axes(axes: Axes, sizes: Sequence[int], shown: pd.DataFrame, asked: Question) -> None:
    axes.set_ylabel(asked.label)
    lowest, highest = shown.min().min(), shown.max().max()
    if asked.column == "t_last_ms":  # in proportion to N is a straight line
        axes.set_xlim(0, max(sizes) * 1.05)
        axes.set_ylim(0, highest * 1.15)
        _style.label_each_size(axes, sizes)
        axes.set_xlabel("number of hosts N")
        return
    _style.set_up_size_axis(axes, sizes)
    axes.set_yscale("log")
    axes.set_ylim(lowest / 1.5, highest * 2)
    axes.yaxis.set_major_locator(LogLocator(subs=(1.0, 2.0, 5.0)))
    axes.yaxis.set_minor_locator(NullLocator())
    axes.yaxis.set_major_formatter(FuncFormatter(_style.format_tick))


def _make_footnote(tables: Sequence[RunTables], numbers: pd.DataFrame) -> str:
    runs = _select_runs(tables)
    return (
        "In a tree, ACKs either go directly to the source or are aggregated on the way up. n = "
        f"{_style.join_distinct(numbers['runs'])} streams per point, with "
        f"{_style.join_distinct(runs['messages'])} multicasts each. Bars: {LEVEL:.0%} CI of the "
        f"mean, for three or more streams. {_captions.describe_conditions(runs['conditions'])}"
    )
