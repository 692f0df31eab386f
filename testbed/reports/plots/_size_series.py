"""Draws means against the number of hosts beside their prediction, with a short legend.

If a protocol was both emulated and simulated, the simulated means would cover the emulated ones. So
they are drawn only beyond the emulated sizes. Each plot lists all of them for its CSV file.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any, NamedTuple

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.analysis.stats import _growth, estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.summaries import _settings
from testbed.analysis.verdicts.selection import Arm
from testbed.reports.plots import _captions, _style

_PREDICTION_COLOUR = "#8c8c8c"
_SHIFT = 1.04
"""The largest factor by which a series is moved aside, if intervals overlap."""


class Series(NamedTuple):
    """The means of one arm and their prediction, by size."""

    arm: Arm
    means: Mapping[int, Estimate]
    label: str
    predicted: Mapping[int, float]


def draw(
    figure: Figure, axes: Axes, all_series: Sequence[Series], caption: str
) -> list[tuple[_style.SeriesStyle, float]]:
    """Draws the series, the axis of sizes, the caption and the legend. Set the title first. Returns
    the style of each series, and the factor by which it was moved aside."""
    emulated_by_place = _find_emulated_twins([each.arm for each in all_series])
    main = [each for at, each in enumerate(all_series) if at not in emulated_by_place]
    arms = [each.arm for each in main]
    keys = [*zip((arm.protocol for arm in arms), _settings.name_variants(arms), strict=True)]
    styles = _style.line_styles(keys)
    shares_colours = len({style.colour for style in styles.values()}) < len(styles)
    entries: list[tuple[Any, str]] = []
    simulated_points: list[tuple[float, float]] = []
    by_arm = {}
    for series, key, shift in zip(main, keys, _choose_shifts(main), strict=True):
        style = styles[key]
        by_arm[id(series.arm)] = style, shift
        _draw_means(axes, series, series.means, style, shift)
        line = "none" if series.predicted and not shares_colours else style.line
        handle = Line2D([], [], color=style.colour, marker=style.marker, ls=line)
        entries.append((handle, _settings.format_label(*key) + _describe_growth(series)))
        predicted = {**series.predicted}
        for place, emulated in emulated_by_place.items():
            if emulated is series.arm:
                twin = all_series[place]
                beyond = _draw_twin(axes, twin, series, style, shift)
                simulated_points += [(n, twin.means[n].interval(_style.LEVEL).low) for n in beyond]
                predicted |= {n: y for n, y in twin.predicted.items() if n in beyond}
        if predicted:
            line = style.line if shares_colours else "-"
            _draw_prediction(axes, predicted, style._replace(line=line))
    if any(each.predicted for each in main):
        lines = "lines" if all(each.predicted for each in main) else "pale lines"
        entries.append((Line2D([], [], **make_prediction_style()), f"{lines}: predicted"))
    sizes = {n for each in main for n in each.arm.sizes} | {int(n) for n, _ in simulated_points}
    _style.set_up_size_axis(axes, sorted(sizes))
    if simulated_points:
        _write_simulated(axes, simulated_points)
        caption = f"Hollow markers: simulated, beyond the emulated sizes. {caption}"
    elif emulated_by_place:
        caption = f"Simulated means at the emulated sizes are only in the CSV file. {caption}"
    _style.set_footnote(figure, caption)
    _captions.add_legend(figure, axes, entries)
    return [by_arm[id(emulated_by_place.get(at, each.arm))] for at, each in enumerate(all_series)]


def estimate_mean_times(arm: Arm) -> dict[int, Estimate]:
    """Returns the mean rounds to reach all hosts, by size."""
    return {n: estimates.mean(arm.values("rounds_to_all", n)) for n in arm.sizes}


def format_factors(ratios: Sequence[float]) -> str:
    """Formats the range of some ratios: `1.9 to 2.0`, or `2.0`."""
    return " to ".join(dict.fromkeys(f"{end(ratios):.1f}" for end in (min, max)))


def _find_emulated_twins(arms: Sequence[Arm]) -> dict[int, Arm]:
    """Returns, by the index of a simulated arm, the emulated arm that has the same conditions. If
    several results have these conditions, each keeps its own series, so that they can be told
    apart."""
    names = _settings.name_arms([_drop_evidence(arm) for arm in arms])
    twins = {}
    for name in dict.fromkeys(names):
        places = [place for place, each in enumerate(names) if each == name]
        emulated = [place for place in places if arms[place].conditions["evidence"] == "emulated"]
        if len(places) == 2 and len(emulated) == 1:
            places.remove(emulated[0])
            twins[places[0]] = arms[emulated[0]]
    return twins


def _drop_evidence(arm: Arm) -> Arm:
    """Returns the arm as if it had been simulated, so that its name omits how it was measured."""
    cells = tuple(replace(cell, evidence="simulated", result="") for cell in arm.cells)
    return replace(arm, cells=cells)


def _choose_shifts(all_series: Sequence[Series]) -> list[float]:
    """Returns a factor for the sizes of each series. All are 1 unless two intervals overlap."""
    count = len(all_series)
    for one, other in combinations(all_series, 2):
        for nodes in one.means.keys() & other.means.keys():
            lows, highs = zip(
                *(each.means[nodes].interval(_style.LEVEL) for each in (one, other)), strict=True
            )
            if max(lows) <= min(highs):
                return [_SHIFT ** (2 * place / (count - 1) - 1) for place in range(count)]
    return [1.0] * count


def _draw_means(
    axes: Axes,
    series: Series,
    means: Mapping[int, Estimate],
    style: _style.SeriesStyle,
    shift: float,
    **more: Any,
) -> None:
    """Draws means with their intervals. A line joins them only if they have no prediction."""
    if means:
        more |= {"ls": "none"} if series.predicted else {}
        more |= {"zorder": 3, "label": series.label, "capsize": _style.scale_mark(3)}
        _style.draw_intervals(axes, [n * shift for n in means], means.values(), style, **more)


def _draw_twin(
    axes: Axes, twin: Series, emulated: Series, style: _style.SeriesStyle, shift: float
) -> list[int]:
    """Draws the simulated means beyond the emulated sizes, and returns their sizes."""
    sizes = emulated.arm.sizes
    beyond = {n: mean for n, mean in twin.means.items() if not sizes[0] <= n <= sizes[-1]}
    _draw_means(axes, twin, beyond, style, shift, mfc="white", ls="none")
    return [*beyond]


def make_prediction_style() -> dict[str, Any]:
    return {"color": _PREDICTION_COLOUR, "lw": _style.scale_mark(1.4), "zorder": 2}


def _draw_prediction(axes: Axes, predicted: Mapping[int, float], style: _style.SeriesStyle) -> None:
    look = make_prediction_style() | {"color": _style.tint(style.colour, 0.6), "ls": style.line}
    sizes = sorted(predicted)
    axes.plot(sizes, [predicted[n] for n in sizes], **look)


def _describe_growth(series: Series) -> str:
    """Returns the end of a legend entry, such as ": grows like N"; "" if the means do not show a
    growth rate. It uses the claims' classification."""
    if len(series.means) < len(series.arm.sizes) or series.arm.blocks():
        return ""
    growth = _growth.Growth(series.means)
    if growth.law == _growth.UNDECIDED:
        return ""
    if growth.law == _growth.POWER:
        return f": {'grows' if growth.exponent.value > 0 else 'falls'} like a power of N"
    return f": {growth.words.removeprefix('is ')}"


def _write_simulated(axes: Axes, points: Sequence[tuple[float, float]]) -> None:
    """Explains the hollow markers, below the lowest one of the largest size."""
    nodes = max(n for n, _ in points)
    low = min(y for n, y in points if n == nodes)
    size = _style.text_size()
    is_at_left = nodes < 2 * axes.get_xlim()[0]
    axes.annotate(
        "hollow:\nsimulated",
        (nodes, low),
        (-size / 2 if is_at_left else size / 2, -size),
        textcoords="offset points",
        ha="left" if is_at_left else "right",
        va="top",
        color=_style.GREY,
        fontsize="small",
    )
