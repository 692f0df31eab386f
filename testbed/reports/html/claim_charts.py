"""Lays out the curves of a claim's verdicts; a template draws them as inline SVG.

matplotlib would add some seconds to each validation, and its text would be tiny at this size.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from testbed.reports.html import charts
from testbed.reports.plots.view import COLOURS, INK, PROTOCOL_ORDER
from testbed.summary.verdicts import wording
from testbed.verdicts.verdict import Curve, Verdict

LEFT, RIGHT, TOP, BOTTOM = 56, 388, 6, 196
"""The edges of the axes in the picture."""
PAD = 0.05
MOST_TICKS = 6
_RAISED = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹")


@dataclass(frozen=True)
class Axis:
    """Maps values from `low` to `high` to places from `start` to `end`."""

    label: str
    log: bool
    low: float
    high: float
    start: float
    end: float
    ticks: dict[float, str]

    def place(self, value: float) -> float:
        """Returns the position of a value in the picture. A value beyond the axis is put at its
        edge."""
        if self.log and value <= 0:
            return self.start
        low, high, at = map(math.log if self.log else float, (self.low, self.high, value))
        share = PAD + (1 - 2 * PAD) * (at - low) / (high - low) if high > low else 0.5
        return round(self.start + min(max(share, 0), 1) * (self.end - self.start), 1)


@dataclass(frozen=True)
class Chart:
    """Curves with the same axes, from one kind of evidence."""

    origin: str
    x: Axis
    y: Axis
    curves: Sequence[Curve]
    colours: Sequence[str]
    """For each curve, the colour that its protocol has in plots."""


def describe_evidence(row: Verdict) -> str:
    """Returns where a verdict's numbers come from, such as "on hosts" or "in simulation"."""
    if row.evidence == "emulated":
        return "in emulation"
    return "in a simulated model" if row.from_model else "in simulation"


def make_charts(rows: Sequence[Verdict]) -> list[Chart]:
    """Returns the charts of the verdicts on one claim."""
    groups: dict[tuple[str, str, str, str], list[tuple[Verdict, Curve]]] = {}
    for row in rows:
        for curve in row.curves:
            key = describe_evidence(row), curve["x"], curve["y"], curve["log"]
            groups.setdefault(key, []).append((row, curve))
    laid_out = []
    for (where, x, y, log), group in groups.items():
        points = [point for _, curve in group for point in curve["points"]]
        heights = [p[key] for p in points for key in ("mean", "predicted") if key in p]
        if not any("mean" in point for point in points):
            continue
        # Far ends of intervals are cut off, so that they do not squeeze the means.
        least, most = min(filter(None, heights), default=0) / 2, max(heights) * 2
        ends = [p[key] for p in points for key in ("low", "high") if key in p]
        heights += [end for end in ends if least <= end <= most]
        across = _make_axis(x, [point["x"] for point in points], "x" in log, LEFT, RIGHT)
        up = _make_axis(y, heights, "y" in log, BOTTOM, TOP)
        laid_out.append(Chart(where, across, up, _name_curves(group), _choose_colours(group)))
    return laid_out


def _choose_colours(group: Sequence[tuple[Verdict, Curve]]) -> list[str]:
    """Returns the colour of each curve: that of its protocol in plots. Variants of a single
    protocol, or curves among which a protocol has no fixed colour, get the colours in turn."""
    palette = ["var(--ink)" if each == INK else each for each in COLOURS]  # light on a dark page
    protocols = [
        curve["name"] if curve["name"] in PROTOCOL_ORDER else row.conditions.get("protocol", "")
        for row, curve in group
    ]
    if len({*protocols}) == 1 < len(group) or not {*protocols} <= {*PROTOCOL_ORDER}:
        return [palette[place % len(palette)] for place in range(len(group))]
    return [palette[PROTOCOL_ORDER.index(protocol)] for protocol in protocols]


def _name_curves(group: Sequence[tuple[Verdict, Curve]]) -> list[Curve]:
    """Returns copies of the curves with names that tell them apart, by the conditions in which
    their verdicts differ."""
    curves = []
    for row, curve in group:
        alike = [other for other, each in group if each["name"] == curve["name"]]
        named = curve.copy()
        named["name"] = wording.name_part(row, alike, title=curve["name"] or "measured")
        curves.append(named)
    return curves


def _make_axis(label: str, values: Sequence[float], log: bool, start: float, end: float) -> Axis:
    """Returns an axis with ticks for these values. A linear axis includes 0, unless it is an x axis
    with a few whole numbers. A logarithmic axis shows 0 at its edge."""
    log = log and max(values) > 0
    different = sorted({value for value in values if value > 0 or not log})
    low, high = different[0] if log else min(0, different[0]), different[-1] or 1
    if end == RIGHT and len(different) <= MOST_TICKS + 2 and all(v % 1 == 0 for v in different):
        low, ticks = different[0], different
    else:
        ticks = _choose_log_ticks(low, high) if log else charts.choose_ticks(high, MOST_TICKS)
    if log and min(values) <= 0:
        low, ticks = low / 2, [0, *ticks]  # room for its label
    labels = {tick: _format_tick(tick) for tick in ticks}
    return Axis(f"{label} (log scale)" if log else label, log, low, high, start, end, labels)


def _choose_log_ticks(low: float, high: float) -> list[float]:
    powers = range(math.floor(math.log10(low)), math.ceil(math.log10(high)) + 1)
    for digits in (range(1, 10), (1, 2, 5), (1,)):
        ticks = [float(f"{digit}e{power}") for power in powers for digit in digits]
        ticks = [tick for tick in ticks if low <= tick <= high] or [low]
        if len(ticks) <= MOST_TICKS:
            break
    return ticks[:: math.ceil(len(ticks) / MOST_TICKS)]


def _format_tick(value: float) -> str:
    for base in (10, 2) if value >= 1e4 or 0 < value < 1e-3 else ():
        power = round(math.log(value, base))
        if math.isclose(base**power, value):
            return f"{base}{str(power).translate(_RAISED)}"
    return f"{value:,g}"
