"""Dissemination time against N. With N on a logarithmic axis, O(log N) is a straight line.

The plot shows every run, the mean of each size with its interval, the mean that the independent
reference draws under the same conditions, and the line a + b ln N fitted to the runs. A size
with an unfinished run has no mean, because that of the other runs would be too small. An arm with
such a size has no fitted line.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.colors import to_rgb
from matplotlib.figure import Figure
from numpy.typing import NDArray

from testbed.analysis.queries import program_runs
from testbed.analysis.stats import estimates, growth_fit
from testbed.analysis.summaries import _settings
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules, user_protocols
from testbed.analysis.verdicts.selection import Arm, select_dissemination_arms
from testbed.records.tables import RunTables
from testbed.reports.plots import (
    _captions,
    _general,
    _lines,
    _numbers,
    _reference_means,
    _selection,
    _style,
)

TITLE = "rounds to reach every host"
NEEDS = "it needs dissemination runs at three sizes, such as the experiment latency"
CLAIMS = ("C1", "C12")
LEVEL = _style.LEVEL
LEAST_SIZES = 3
FORMULAS = 2
"""Arms whose fitted formulas have room in a legend."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    protocols = _selection.list_protocols(tables)
    arms = _select_arms(tables, protocols)
    if not arms:
        return None
    if len(arms) > _lines.MOST or not any(map(_has_scatter, arms)):
        drawn = {cell for arm in arms for cell in arm.cells}
        view = _general.View(x="nodes", y=("rounds_to_all",))
        return _general.draw(_selection.select_cells(tables, drawn.__contains__), view)
    figure, axes = _style.make_canvas()
    entries: list[tuple[Any, str]] = []
    names = _settings.name_variants(arms)
    styles = _style.line_styles(
        [(arm.protocol, name) for arm, name in zip(arms, names, strict=True)]
    )
    for arm, name in zip(arms, names, strict=True):
        called = _settings.format_label(arm.protocol, name)
        own = _draw_arm(axes, arm, called, styles[arm.protocol, name])
        _numbers.record_clock(axes, arm.cells)
        entries += own if len(arms) <= FORMULAS else own[:1]
    modelled = [arm for arm in arms if rules.has_reference(arm)]
    if predicted := [line for arm in modelled for line in _draw_reference(axes, arm)]:
        entries.append((predicted[0], "predicted mean (independent reference)"))
    _style.set_up_size_axis(axes, sorted({n for arm in arms for n in arm.sizes}))
    axes.set_ylim(bottom=0)
    _label_figure(figure, axes, arms)
    left_out = [p for p in protocols if all(arm.protocol != p for arm in arms)]
    not_drawn = f" Not drawn: {', '.join(left_out)}." if left_out else ""
    _style.set_footnote(figure, _make_footnote(arms) + not_drawn)
    _captions.add_legend(figure, axes, entries)
    return figure


def _select_arms(tables: Sequence[RunTables], protocols: Sequence[str]) -> list[Arm]:
    """Returns the arms with enough sizes and a finished run. A shipped protocol's arm counts only
    if it gossips forever."""
    brought = {name for t in tables for name in program_runs.get_programs(t)}
    brought.update(user_protocols.list_user_protocols(tables))
    return [
        arm
        for p in protocols
        for arm in select_dissemination_arms(tables, p)
        if (arm.conditions["retention"] == "forever" or p in brought)
        and len(arm.sizes) >= LEAST_SIZES
        and any(len(_select_finite_times(arm, nodes)) for nodes in arm.sizes)
    ]


def _label_figure(figure: Figure, axes: Axes, arms: Sequence[Arm]) -> None:
    """Sets the label of the y axis and the title."""
    some_dead = any((arm.healthy["survivors"] < arm.healthy["nodes"]).any() for arm in arms)
    words = f"time to reach all {'reachable ' if some_dead else ''}hosts"
    axes.set_ylabel(_style.append_unit(words, "rounds_to_all"))
    calm = [arm for arm in arms if arm.meets(assume.NO_FAULTS)]
    _style.set_title(
        figure, _captions.name_claims(calm, {"push": "C1", "topology_aware": "C12"}), TITLE
    )


def _has_scatter(arm: Arm) -> bool:
    return len(arm.healthy) > len(arm.sizes)


def _make_footnote(arms: Sequence[Arm]) -> str:
    times = [arm.values("rounds_to_all", n) for arm in arms for n in arm.sizes]
    span = _style.span(map(len, times))
    unreached = sum(int(np.isinf(t).sum()) for t in times)
    never = (
        f" {unreached} runs missed a host and are not drawn; no mean is shown for their sizes, "
        "and no fit for their lines."
    )
    fits = " Coloured lines: fits of a + b ln N." if len(arms) > FORMULAS else ""
    return (
        f"Dots: runs, n = {span} per size. Bars: {LEVEL:.0%} CI of the "
        f"mean.{fits}{never if unreached else ''} {_captions.describe_conditions(arms)}"
    )


def _draw_arm(
    axes: Axes, arm: Arm, name: str, series_style: _style.SeriesStyle
) -> list[tuple[Any, str]]:
    """Draws one arm's runs, means and fitted line. Returns the entries of the legend."""
    rng = np.random.default_rng(1)
    aside = 1.04 if arm.protocol == "topology_aware" else 1 / 1.04
    # Hundreds of dots in the full colour would hide the mean, however transparent they are.
    pale = tuple(0.6 + 0.4 * part for part in to_rgb(series_style.colour))
    for nodes in arm.sizes:
        times = _select_finite_times(arm, nodes)
        jitter = nodes * aside**2 * np.exp(rng.uniform(-0.03, 0.03, len(times)))
        (dots,) = axes.plot(
            jitter,
            times,
            series_style.marker,
            color=series_style.colour,
            mfc=pale,
            mec=pale,
            alpha=0.5,
            ms=2,
            zorder=1,
            label=f"{name}, runs",
        )
        _numbers.record_true_x(dots, nodes)
    if not (means := _estimate_complete_means(arm)):
        return [(dots, f"{name}, runs")]
    style = {"ls": "none", "zorder": 3}
    bars = _style.draw_intervals(
        axes, [n * aside for n in means], means.values(), series_style, **style
    )
    _numbers.record_true_x(bars.lines[0], [*means])
    measured = (bars, f"{name}, measured mean")
    if len(means) < LEAST_SIZES or np.isinf(arm.healthy["rounds_to_all"]).any():
        return [measured]
    smooth = np.geomspace(min(means), max(means), 50)
    law = growth_fit.fit_laws(list(means), list(means.values()), with_power=False)["log N"]
    (line,) = axes.plot(
        smooth, law.predict(smooth), series_style.line, color=series_style.colour, zorder=2
    )
    constant, factor = law.coefficients
    sign = "+" if constant >= 0 else "-"
    return [
        measured,
        (line, f"fitted: {factor:.2f} ln N {sign} {abs(constant):.2f}"),
    ]


def _draw_reference(axes: Axes, arm: Arm) -> list[Any]:
    """Draws the mean times of the reference simulation, and returns the lines."""
    aware = arm.protocol == "topology_aware"
    mean = [
        _reference_means.predict_rounds_to_all(n, arm.conditions, aware=aware) for n in arm.sizes
    ]
    return axes.plot(arm.sizes, mean, "x:", color=_style.INK, zorder=4)


def _estimate_complete_means(arm: Arm) -> dict[int, estimates.Estimate]:
    """Returns the mean time of each size at which all runs finished."""
    times = {nodes: arm.values("rounds_to_all", nodes) for nodes in arm.sizes}
    return {n: estimates.mean(t) for n, t in times.items() if len(t) > 1 and np.isfinite(t).all()}


def _select_finite_times(arm: Arm, nodes: int) -> NDArray[np.float64]:
    times = arm.values("rounds_to_all", nodes)
    return times[np.isfinite(times)]
