"""The share of infected nodes over time, with the predicted curves over it.

Runs differ mostly by when they take off, so the middle of them is drawn as a median, and the spread
as the band that holds 80% of the runs at each time. Over it: the lecture's continuous-time model,
which averages the slow and lucky starts away, and the median of the independent reference.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter
from numpy.typing import NDArray

from testbed.analysis.queries.spread import delays, of_correct
from testbed.analysis.summaries import _settings
from testbed.analysis.theory import logistic
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules
from testbed.analysis.verdicts.assumptions import LOSS_RATIO_ONLY, NO_FAULTS
from testbed.analysis.verdicts.selection import Arm, dissemination
from testbed.records import _computed
from testbed.records.tables import RunTables
from testbed.reports.plots import (
    _captions,
    _numbers,
    _partitions,
    _reference_means,
    _selection,
    _style,
)
from testbed.reports.plots._renaming import rename

TITLE = "how a multicast spreads"
NEEDS = "it needs disseminations, such as those of the experiment latency"
CLAIMS = ("C1", "C12", "C21")
_PREDICTED, _MODEL = "predicted", "lecture's model"
PANELS = 3
"""The most panels in each of two rows."""
BAND = (0.1, 0.9)

Floats = NDArray[np.float64]


def fits(tables: Sequence[RunTables]) -> bool:
    """Whether each cell of the largest size gets a panel."""
    return _selection.count_largest(tables) <= 2 * PANELS


def draw(tables: Sequence[RunTables]) -> Figure | None:
    protocols = _selection.protocols(tables)
    every = [arm for p in protocols for arm in dissemination(tables, p)]
    if not every:
        return None
    nodes = max(n for arm in every for n in arm.sizes)
    every = [arm for arm in every if nodes in arm.sizes]
    pairs = [(arm, curves_of(tables, arm, nodes)) for arm in every]
    # No run that counts, or an engine that keeps no events: a panel would show predictions only.
    # Without delays and rounds, all nodes have the multicast at once.
    measured = [(arm, c) for arm, c in pairs if (np.isfinite(c) & (c > 0)).any()]
    if not measured:
        return None
    arms = [arm for arm, _ in measured[: 2 * PANELS]]
    curves = [curve for _, curve in measured[: 2 * PANELS]]
    rows = math.ceil(len(arms) / PANELS)
    across = math.ceil(len(arms) / rows)
    figure, axes = _style.canvas(
        across, rows=rows, width=max(7.4, 3.9 * across), height=1 + 3.5 * rows
    )
    panels = axes if isinstance(axes, list) else [axes]
    if len(panels) > len(arms):
        panels.pop().set_visible(False)
    finite = [c[np.isfinite(c)] for c in curves]
    end = 1.1 * max(float(np.quantile(c, 0.999)) for c in finite) or 1.0
    entries: dict[str, Any] = {}
    for panel, arm, curve, name in zip(
        panels, arms, curves, _settings.name_arms(arms), strict=True
    ):
        style = _style.protocol_style(arm.protocol, protocols)
        for label, artist in _draw_panel(panel, arm, curve, nodes, end, style).items():
            artist.set_label(label)
            entries.setdefault(label, artist)
        _numbers.record_clock(panel, arm.cells)
        round_s = float(arm.values("round_s", nodes)[0])
        entries |= _partitions.mark_healing(panel, tables, [arm.cell(nodes)], round_s)
        panel.set_title(_style.wrap(rename(name), 36))
        panel.yaxis.set_major_formatter(_style.percents())
    some_dead = any(np.isnan(curve).any() for curve in curves)
    # A restarted host may have forgotten the multicast.
    had = "had " if any(arm.faults for arm in arms) else ""
    for panel in panels[::across]:
        panel.set_ylabel(f"{'reachable ' if some_dead else ''}hosts that have {had}it")
    calm = [arm for arm in arms if arm.meets(assume.KEEP_GOSSIPING, NO_FAULTS, *LOSS_RATIO_ONLY)]
    claims = _captions.claims(calm, {"push": "C1", "topology_aware": "C12"})
    if _MODEL in entries:
        claims += ", C21"
    _style.title(figure, claims, f"{TITLE}, N = {nodes}")
    counts = " and ".join(dict.fromkeys(str(len(curve)) for curve in curves))
    absences = ""
    if some_dead:
        absent = [int(n) for arm in arms for n in nodes - arm.values("survivors", nodes)]
        absences = f"Left out: {_style.span(absent)} hosts a run that are dead or cut off. "
    shown = (
        f"n = {counts} runs a panel, each a multicast from one host. Band: what "
        f"{BAND[1] - BAND[0]:.0%} of the runs show at each time, without the slowest and the "
        "fastest tenth."
    )
    if all(len(curve) == 1 for curve in curves):
        shown = "A single run a panel: a multicast from one host."
    _style.footnote(
        figure,
        f"{shown} {'Predicted: the independent reference. ' if _PREDICTED in entries else ''}"
        f"{absences}{_captions.conditions(arm.cell(nodes) for arm in arms)}"
        f"{_selection.left_out(tables, (arm.cell(nodes) for arm in arms))}",
    )
    _captions.legend(figure, panels, [(artist, label) for label, artist in entries.items()])
    return figure


def curves_of(tables: Sequence[RunTables], arm: Arm, nodes: int) -> Floats:
    """One row for each healthy run: when 1, 2, ... nodes had the multicast, in periods; infinite if
    never. Nodes that were dead or cut off at the end are left out: their places are NaN."""
    wanted = arm.healthy[arm.healthy["nodes"] == nodes]
    rows = []
    for place, of_directory in wanted.groupby("directory"):
        one = tables[int(str(place))]
        arrivals = of_correct(one, delays(one))
        survivors = of_directory.set_index("run")["survivors"]
        for run, group in arrivals[arrivals["run"].isin(of_directory["run"])].groupby("run"):
            row = np.full(nodes, np.inf)
            row[: len(group)] = np.sort(group["delay"].to_numpy())
            row[int(survivors[run]) :] = np.nan
            rows.append(row)
    return np.array(rows).reshape(-1, nodes)


def share_of(curves: Floats, times: Floats) -> Floats:
    """The share of infected nodes at each time, with one row for each run."""
    infected = [row.searchsorted(times, side="right") for row in curves]
    share: Floats = np.asarray(infected, dtype=float) / np.sum(~np.isnan(curves), 1, keepdims=True)
    return share


def _draw_panel(
    axes: Axes,
    arm: Arm,
    curves: Floats,
    nodes: int,
    end: float,
    style: _style.SeriesStyle,
) -> dict[str, Any]:
    """Draws one arm and its predictions. Returns the entries of the legend, by label."""
    times = np.linspace(0, end, 300)
    axes.set(xlim=(0, end), ylim=(0, 1.03), xlabel="time (rounds)")
    if end < 1:  # nodes do not wait for rounds
        round_s = float(arm.healthy["round_s"].iloc[0])
        axes.set_xlabel("time (s)")
        axes.xaxis.set_major_formatter(FuncFormatter(lambda rounds, _: f"{rounds * round_s:g}"))
    share = share_of(curves, times)
    low, high = np.quantile(share, BAND, axis=0)
    band = axes.fill_between(times, low, high, color=style.colour, alpha=0.2, lw=0)
    (line,) = axes.plot(
        times, np.median(share, axis=0), color=style.colour, lw=_style.scale_mark(2.6)
    )
    entries: dict[str, Any] = {"median run": line, "80% of runs": band}
    if len(curves) == 1:
        entries = {"single run": line}
    loss = float(arm.conditions["loss_ratio"])
    if rules.has_reference(arm):
        (line,) = axes.plot(
            times,
            _predict_median(arm, nodes, times),
            "--",
            color=_style.INK,
            lw=_style.scale_mark(1.4),
        )
        entries[_PREDICTED] = line
    if arm.protocol == "push" and rules.has_reference(arm):
        fan_out = int(arm.conditions["fan_out"])
        model = logistic.infected(nodes, times, fan_out, loss) / nodes
        (line,) = axes.plot(times, model, ":", color=_style.INK, lw=_style.scale_mark(1.8))
        entries[_MODEL] = line
    return entries


def _predict_median(arm: Arm, nodes: int, times: Floats) -> list[float]:
    """The median share of infected nodes in the reference's epidemics, at evenly spaced times."""
    aware = arm.protocol == "topology_aware"

    def compute() -> list[float]:
        sample = rules.reference_sample(nodes, arm.conditions, topology_aware=aware)
        return [*map(float, np.median(share_of(sample.infected_at, times), axis=0))]

    key = "median", aware, nodes, float(times[-1]), *_reference_means.key_of(arm.conditions)
    return _computed.prediction(key, compute)
