"""What a higher fan-out gains and costs: nodes left out against messages per node.

Every node spreads for one round (infect and die), so only the fan-out matters: an infected node
sends b messages, and a share of the nodes receives none. Lines show the independent reference.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.analysis.stats import estimates
from testbed.analysis.summaries import variant_names
from testbed.records.tables import RunTables
from testbed.reports.plots import _style
from testbed.simulator.oracles import reference

TITLE = "what a higher fan-out costs and gains"
NEEDS = (
    "it needs disseminations of push with retention infect_and_die at several fan-outs, such as "
    "the experiment fan_out"
)
CLAIMS: tuple[str, ...] = ()
LEVEL = 0.95
REFERENCE_RUNS = 1000
NUMBERS = 20
"""The axis has room for so many numbers beside each other."""
LINE = ["variant", "evidence", "nodes", "loss_ratio"]


def draw(tables: Sequence[RunTables]) -> Figure | None:
    runs = _runs(tables)
    if runs["fan_out"].nunique() < 2:
        return None
    numbers = table(tables)
    figure, axes = _style.canvas()
    sizes = sorted(set(numbers["nodes"]))
    lines: Any = numbers.groupby(LINE)
    for place, ((variant, evidence, nodes, loss), rows) in enumerate(lines):
        name = f"{variant}, " * bool(variant) + f"{_style.percent(loss)} loss"
        name += f", N = {nodes}" * (len(sizes) > 1)
        name += _style.evidence_label(evidence, numbers["evidence"])
        _draw_arm(axes, rows, name, _style.nth_style(place), below=place == 0)
    axes.set_xlim(left=-0.2)
    axes.set_ylim(-0.09, 1.05)
    axes.set_xlabel("messages sent per node")
    axes.set_ylabel("nodes never reached (mean)")
    axes.yaxis.set_major_formatter(_style.percents())
    _style.legend(axes, "upper right", _style.labelled(axes, ()))
    _style.title(figure, "", f"{TITLE}, N = {', '.join(map(str, sizes))}")
    _style.footnote(
        figure,
        f"Numbers at the points: fan-out b. Bars: {LEVEL:.0%} interval of the mean (bootstrap by "
        f"run), n = {_style.either(numbers['runs'])} runs a point. Lines: the independent "
        f"reference, {REFERENCE_RUNS} draws. {_style.either(runs['evidence'], 'and')}, "
        f"{_style.either(runs['topology'])}, timing {_style.either(runs['timing'])}, each node "
        "spreads in one of its rounds.",
    )
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """One row for each point: the measured values with intervals, and the values of the
    reference."""
    rows = []
    points: Any = _runs(tables).groupby([*LINE, "fan_out"])
    for (*line, b), runs in points:
        nodes, loss, fan_out = int(line[2]), float(line[3]), int(b)
        residue = runs["residue"].to_numpy(float)
        low, high = estimates.bootstrap_mean(residue, LEVEL)
        drawn = reference.sample(
            nodes,
            fan_out,
            runs=REFERENCE_RUNS,
            replacement=bool(runs["replacement"].iloc[0]),
            loss_ratio=loss,
            rounds=1,
        )
        left_out = float(np.isinf(drawn.infected_at).mean())
        rows.append(
            {
                **dict(zip(LINE, line, strict=True)),
                "fan_out": fan_out,
                "runs": len(runs),
                "messages_per_node": runs["traffic"].mean(),
                "residue": residue.mean(),
                "residue_low": low,
                "residue_high": high,
                "reached_all": float((residue == 0).mean()),
                "predicted_messages_per_node": fan_out * (1 - left_out),
                "predicted_residue": left_out,
            }
        )
    return pd.DataFrame(rows)


def _runs(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Healthy runs of push in which nodes spread for one round, without faults other than lost
    datagrams."""
    found = []
    for one in tables:
        runs = metrics.per_run(one).assign(evidence=one.evidence)
        wanted = (runs["retention"] == "infect_and_die") & (runs["protocol"] == "push")
        wanted &= (runs["sources"] != "all") & (runs["kind"] != "stream") & (runs["faults"] == "")
        found.append(runs[wanted & ~runs["voided"].astype(bool)])
    shown = ("nodes", "loss_ratio", "fan_out")
    return pd.concat(variant_names.named(tables, found, beside=shown), ignore_index=True)


def _draw_arm(
    axes: Axes, rows: pd.DataFrame, name: str, look: _style.SeriesStyle, *, below: bool
) -> None:
    """Draws a line, with the fan-out `below` its points or above them."""
    axes.plot(
        rows["predicted_messages_per_node"],
        rows["predicted_residue"],
        look.line,
        color=look.colour,
        lw=1.4,
        label=f"{name}, predicted",
    )
    axes.errorbar(
        rows["messages_per_node"],
        rows["residue"],
        yerr=_style.bars(rows, "residue"),
        fmt=look.marker,
        color=look.colour,
        markersize=6,
        capsize=3,
        label=f"{name}, measured",
    )
    labelled = -inf
    for _, row in rows.sort_values("messages_per_node").iterrows():
        if row["messages_per_node"] - labelled < rows["messages_per_node"].max() / NUMBERS:
            continue
        labelled = row["messages_per_node"]
        axes.annotate(
            f"{row['fan_out']:g}",
            (row["messages_per_node"], row["residue"]),
            textcoords="offset points",
            xytext=(-5, -5) if below else (5, 5),
            ha="right" if below else "left",
            va="top" if below else "bottom",
            color=look.colour,
        )
