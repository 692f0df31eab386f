"""The distribution of arrival times: which share of the hosts has a multicast after how long.

A line is the mean over the runs of a cell, and its band the interval of that mean. A dot marks the
mean time to 95%. Of several sizes, the largest is drawn.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
from matplotlib.figure import Figure
from numpy.typing import NDArray

from testbed.analysis.queries import _arrivals, cell_conditions
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.summaries import cell_summary
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _general, _selection, _style

TITLE = "when the hosts have a multicast"
NEEDS = "it needs a protocol that forwards at once, or links with a delay or a rate"
CLAIMS = ()
POINTS = 400
"""Times at which the shares are computed; a line has about a pixel for each."""


class Curve(NamedTuple):
    """One cell: its summary, and for each run the share that has arrived at each time."""

    name: str
    row: Mapping[str, Any]
    ms: NDArray[np.float64]
    shares: NDArray[np.float64]


def fits(tables: Sequence[RunTables]) -> bool:
    """Whether each cell of the largest size gets a line."""
    return _selection.count_largest(tables) <= _style.ROOM


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every, cells = _named_curves(tables)
    if not every:
        return None
    curves = every[: _style.ROOM]
    figure, axes = _style.canvas()
    entries, dots = [], ""
    for place, curve in enumerate(curves):
        look, points = _style.nth_style(place), _points(curve)
        (line,) = axes.plot(curve.ms, points["share"], look.line, color=look.colour, lw=2)
        band = points["share_low"], points["share_high"]
        axes.fill_between(curve.ms, *band, color=look.colour, alpha=0.2, lw=0)
        p95_s = curve.row["seconds_to_p95"]["mean"]
        if p95_s is not None and not _away(curve.row):
            axes.plot(1e3 * p95_s, 0.95, look.marker, color=look.colour, ms=7, zorder=3)
            dots = " Dots: the mean time until 95% have it."
        when = "not reached in every run" if p95_s is None else f"after {1e3 * p95_s:,.0f} ms"
        whose = " of the others" if _away(curve.row) else ""
        gone = f"{_away(curve.row):.3g} dead or cut off, " if whose else ""
        entries.append((line, f"{curve.name}: {gone}95%{whose} {when}"))
    axes.axhline(0.95, color=_style.GREY, lw=0.8, ls=":")
    axes.set(
        xlim=(0, max(curve.ms[-1] for curve in curves)), ylim=(0, 1.02), yticks=np.linspace(0, 1, 5)
    )
    axes.set(xlabel="time since the multicast was sent (ms)", ylabel="hosts that have it")
    axes.yaxis.set_major_formatter(_style.percents())
    _style.title(figure, "", TITLE)
    runs = _style.means((len(curve.shares) for curve in curves), _style.LEVEL)
    more = _style.left_out(len(every) - len(curves))
    _style.footnote(
        figure, f"{runs}.{dots}{_absent(curves)} {_captions.conditions(cells[: len(curves)])}{more}"
    )
    _captions.legend(figure, axes, entries)
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Columns protocol, ms, share, share_low, share_high."""
    return pd.concat(map(_points, _named_curves(tables)[0]), ignore_index=True)


def _away(row: Mapping[str, Any]) -> float:
    """The mean number of hosts that are dead or cut off at the end of a run."""
    return float(sum(row[name]["mean"] for name in ("hosts_dead", "hosts_cut_off") if name in row))


def _absent(curves: Sequence[Curve]) -> str:
    said = " Hosts that are dead or cut off at the end count as not reached."
    return said if any(_away(curve.row) for curve in curves) else ""


def _points(curve: Curve) -> pd.DataFrame:
    steps, step_at = np.unique(curve.shares.T, axis=0, return_inverse=True)
    means = (_style.with_interval("share", _style.estimate(each)) for each in steps)
    shares = pd.DataFrame(means).clip(0, 1).iloc[step_at.ravel()].reset_index(drop=True)
    return pd.DataFrame({"protocol": curve.name, "ms": curve.ms, **shares})


def _named_curves(tables: Sequence[RunTables]) -> tuple[list[Curve], list[Conditions]]:
    """The curves of all directories with their conditions, and with names that tell them apart."""
    pairs = [(c, cell_conditions.of(one)[c.row["cell"]]) for one in tables for c in _curves(one)]
    curves = []
    for curve, cell in pairs:
        alike = [each for other, each in pairs if other.name == curve.name]
        more = [f"{key} = {cell.settings.get(key)}" for key in cell_conditions.differences(alike)]
        curves.append(curve._replace(name=", ".join([curve.name, *more])))
    return curves, [cell for _, cell in pairs]


def _curves(tables: RunTables) -> list[Curve]:
    if tables.deliveries.empty or not _arrivals.has_sources(tables):
        return []
    rows = [cell.row for cell in _general.cells_of([tables]) if "seconds_to_p95" in cell.row]
    rows = [row for row in rows if row["nodes"] == max(each["nodes"] for each in rows)]
    if not any(cell_summary.at_once(row) or _is_slow(tables, row["cell"]) for row in rows):
        return []
    healthy = tables.healthy()
    cells = dict(zip(healthy["run"], healthy["cell"], strict=True))
    # A share is of all hosts, but only arrivals at correct hosts are due.
    correct = dict(zip(healthy["run"], healthy["survivors"] / healthy["nodes"], strict=True))
    runs: dict[int, list[tuple[NDArray[np.float64], float]]] = {row["cell"]: [] for row in rows}
    for run, seconds, due in _arrivals.by_run(tables):
        if cells.get(run) in runs and due:
            runs[cells[run]].append((1e3 * seconds, due / correct[run]))
    last_ms = max((ms.max(initial=0) for each in runs.values() for ms, _ in each), default=0)
    if not last_ms:  # simulated links without a delay
        return []
    at = np.linspace(0, 1.03 * last_ms, POINTS)
    losses = len({row["loss_ratio"] for row in rows}) > 1
    return [
        Curve(
            f"{name}, {_style.percent(row['loss_ratio'])} loss" if losses else name,
            row,
            at,
            np.array([np.searchsorted(ms, at, "right") / due for ms, due in runs[row["cell"]]]),
        )
        for name, row in zip(cell_summary.names(rows), rows, strict=True)
        if runs[row["cell"]]
    ]


def _is_slow(tables: RunTables, index: int) -> bool:
    """Whether a link of the cell's network has a delay or a rate."""
    return any(
        way.delay_ms or way.rate_mbit for way in cell_conditions.of(tables)[index].impairments
    )
