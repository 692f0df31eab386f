"""Time to reach all nodes with and without 50% packet loss, against the group size.

The plot also shows twice the time of the runs without loss, which is what the lecture expects of
50% loss. Runs under loss with twice the fan-out should lie on those without loss ("half the
fan-out").
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.queries import cell_conditions
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts._fault_tolerance import (
    ADDED_LOSS,
    NETWORK,
    find_counterpart,
    select_arms,
)
from testbed.analysis.verdicts.rules import mean_time
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _numbers, _size_series, _style

TITLE = "half of the packets lost"
NEEDS = "it needs push with and without 50% loss, such as the experiment half_the_packets_die"
CLAIMS = ("C5",)
LEVEL, LOSS = _style.LEVEL, 0.5
_DOUBLES = (assume.ONE_PACKET, *NETWORK, assume.NEGLIGIBLE_DELAY)


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns whether all cells have a loss ratio of 0 or 50%."""
    cells = (cell for each in tables for cell in cell_conditions.read_conditions(each).values())
    return all(cell.loss_ratio in (0, LOSS) for cell in cells)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every = select_arms(tables, "push")
    arms = [arm for arm in every if _is_drawable(arm)]
    pairs = [
        (arm, find_counterpart(arm, arms, loss_ratio=0.0))
        for arm in arms
        if arm.conditions["loss_ratio"]
    ]
    both = [
        (lossy, clean)
        for lossy, clean in pairs
        if clean and len(_find_shared_sizes(lossy, clean)) > 1
    ]
    if not both:
        return None
    lossy, clean = min(both, key=lambda pair: int(pair[0].conditions["fan_out"]))
    b = int(lossy.conditions["fan_out"])
    doubled = find_counterpart(lossy, arms, fan_out=2 * b)
    figure, axes = _style.make_canvas(width=7.8)
    unmet = assume.unmet(_DOUBLES, clean.cells)
    # If there is a prediction, it is the line through these markers.
    line: dict[str, Any] = {} if unmet else {"ls": "none"}
    entries = [(draw_mean_times(axes, lossy, 1, 0, **line), f"fan-out {b}, 50% loss")]
    if not unmet:
        _draw_doubled_times(axes, clean)
    if doubled:
        entries.append(
            (draw_mean_times(axes, doubled, 2, 0.1, ls="none"), f"fan-out {2 * b}, 50% loss")
        )
    entries.append((draw_mean_times(axes, clean, 0, 0), f"fan-out {b}, no loss"))
    _style.set_up_size_axis(axes, sorted({*clean.sizes, *lossy.sizes}))
    axes.set_ylabel(_style.append_unit("time to reach all hosts", "rounds_to_all"))
    axes.set_ylim(bottom=0)
    ratios = [
        mean_time(lossy, n).value / mean_time(clean, n).value
        for n in _find_shared_sizes(lossy, clean)
    ]
    factor = _size_series.format_factors(ratios)
    _style.set_title(figure, "" if unmet else "C5", f"{TITLE}: {factor} times the mean time")
    drawn = [arm for arm in (lossy, clean, doubled) if arm]
    lecture = unmet and f"The lecture's factor of 2 {unmet}. "
    _style.set_footnote(
        figure,
        f"Markers: means of {_format_run_counts(drawn)} runs per size; bars: {LEVEL:.0%} CI. "
        f"With loss, the mean time is {factor} times as long. "
        f"{lecture}{_captions.describe_conditions(drawn)}"
        f"{_style.left_out(len(every) - len(drawn))}",
    )
    _captions.add_legend(figure, axes, entries)
    return figure


def _find_shared_sizes(one: Arm, other: Arm) -> set[int]:
    return {*one.sizes} & {*other.sizes}


def _is_drawable(arm: Arm) -> bool:
    halved = ADDED_LOSS, assume.setting("loss_ratio", 0, LOSS)
    return arm.meets(assume.KEEP_GOSSIPING, assume.NO_FAULTS, *halved) and has_complete_times(arm)


def has_complete_times(arm: Arm) -> bool:
    """Returns whether each size of an arm has at least two healthy runs, all of which reached every
    host."""
    values = [arm.values("rounds_to_all", n) for n in arm.sizes]
    return all(len(each) > 1 and bool(np.isfinite(each).all()) for each in values)


def draw_mean_times(
    axes: Axes, arm: Arm, look: int, shift: float, *, at: float = 1.0, **more: Any
) -> Any:
    """Draws an arm's mean times to all hosts with their intervals, at `at` times each size. `look`
    is the index of the style, and `shift` moves the points aside. `more` changes the style."""
    means = _size_series.estimate_mean_times(arm).values()
    places = [n * at * 2**shift for n in arm.sizes]
    more["capsize"] = _style.scale_mark(3)
    bars = _style.draw_intervals(axes, places, means, _style.nth_style(look), **more)
    _numbers.record_true_x(bars.lines[0], [n * at for n in arm.sizes])
    _numbers.record_clock(axes, arm.cells)
    return bars


def _draw_doubled_times(axes: Axes, arm: Arm) -> None:
    """Draws the lecture's prediction, and names it above its middle."""
    times = [2 * mean.value for mean in _size_series.estimate_mean_times(arm).values()]
    label = "the lecture's prediction: twice the time"
    axes.plot(arm.sizes, times, label=label, **_size_series.make_prediction_style())
    middle, size = len(times) // 2, _style.text_size()
    axes.annotate(
        "predicted: twice the\ntime without loss",
        (arm.sizes[middle], times[middle]),
        (-size / 2, size / 2),
        textcoords="offset points",
        ha="right",
        va="bottom",
        color=_style.GREY,
        fontsize="small",
    )


def _format_run_counts(arms: Sequence[Arm]) -> str:
    runs = [len(arm.values("rounds_to_all", n)) for arm in arms for n in arm.sizes]
    return _style.span(runs)
