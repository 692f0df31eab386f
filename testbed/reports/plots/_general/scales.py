"""Chooses the scale, the limits and the ticks of an axis from the numbers on it."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from matplotlib.axis import Axis
from matplotlib.ticker import FixedLocator, FuncFormatter, MaxNLocator, NullLocator

from testbed.reports.plots._general import labels
from testbed.reports.plots._general.points import Point

WIDE = 20
"""Means that span more than this factor get a logarithmic axis."""
SMALL = 0.01
"""Shares below this are read in nines, on a logarithmic axis: 1%, 0.1%, 0.01%."""
MARGIN = 0.05
"""The room at each end of an axis, as a share of its range."""
HEADROOM = 0.25
"""The room for the arrows of censored points."""


@dataclass(frozen=True)
class Scale:
    low: float
    high: float
    percent: bool = False
    log: bool = False
    linear_below: float = 0.0
    """Above 0 if a logarithmic axis has a place for 0."""
    ticks: Sequence[float] = ()
    """The values of a setting, which are the ticks if they have room."""
    headroom: float = MARGIN
    divisor: float = 1.0
    """Converts to the unit of the ticks."""

    def showing(self, value: float) -> Scale:
        """A logarithmic scale with a place for 0, on which a small value can be read too."""
        least = _power_below(min(self.linear_below or self.low or value, value))
        return replace(self, low=0, high=max(self.high, value), log=True, linear_below=least)

    def apply(self, axis: Axis, name: str, length: float) -> None:
        """Sets up the axis "x" or "y", whose `length` is given in font sizes."""
        set_scale = getattr(axis.axes, f"set_{name}scale")
        if self.linear_below:
            set_scale("symlog", linthresh=self.linear_below, linscale=0.5)
        elif self.log:
            set_scale("log")
        forward = axis.get_transform()
        low, high = forward.transform(np.array([self.low, self.high], float))
        span = high - low or abs(high) or 1.0
        ends = np.array([low - MARGIN * span, high + self.headroom * span])
        axis.axes.set(**{f"{name}lim": tuple(forward.inverted().transform(ends))})
        for ticks in self._candidates(*axis.get_view_interval()):
            gaps = np.diff(forward.transform(np.array(ticks, float))) * length / np.ptp(ends)
            widths = np.array([0.64 * len(self._text(tick)) + 0.5 for tick in ticks])
            if np.all(gaps >= ((widths[1:] + widths[:-1]) / 2 if name == "x" else 1.6)):
                break
        axis.set_major_locator(FixedLocator(ticks))
        axis.set_minor_locator(NullLocator())
        axis.set_major_formatter(FuncFormatter(self._text))

    def _text(self, value: float, _: object = None) -> str:
        return labels.number(100 * value if self.percent else value / self.divisor)

    def _candidates(self, low: float, high: float) -> list[list[float]]:
        """Sets of ticks between the ends of the axis, the most detailed first."""
        candidates = [[*self.ticks]] if 0 < len(self.ticks) <= 12 else []
        if self.log:
            candidates += [[*self.ticks[::2]]] if 4 < len(self.ticks) <= 12 else []
            lowest = self.linear_below or self.low
            powers = range(math.floor(math.log10(lowest)), math.ceil(math.log10(self.high)) + 1)
            sets = [[m * 10.0**p for p in powers for m in (1, 2, 5)]] if len(powers) < 5 else []
            sets += [[10.0**p for p in powers[::step]] for step in (1, 2, 3, 5)]
            sets = [[0.0] * bool(self.linear_below) + ticks for ticks in sets]
        else:
            whole = bool(self.ticks) and all(isinstance(tick, int) for tick in self.ticks)
            locators = [MaxNLocator(n, steps=[1, 2, 5, 10], integer=whole) for n in (7, 5, 3, 2)]
            sets = [[*each.tick_values(self.low, self.high)] for each in locators]
            high = min(high, max(self.high, 1.001)) if self.percent else high
        inside = ([tick for tick in ticks if low <= tick <= high] for ticks in sets)
        return candidates + [ticks for ticks in inside if len(ticks) > 1] or [[self.low, self.high]]


def of_setting(values: Sequence[float], percent: bool, random: bool) -> Scale:
    """The scale for ascending values: logarithmic if that spreads them more evenly."""
    positive = [value for value in values if value > 0]
    has_zero = len(positive) < len(values)
    log = (
        values[0] >= 0
        and len(positive) > 2
        and positive[-1] >= (WIDE if has_zero or percent or random else 4) * positive[0]
        and _unevenness(np.log(positive).tolist()) < _unevenness(positive)
    )
    linear_below = _power_below(positive[0]) if log and has_zero else 0.0
    ticks = () if random and not all(isinstance(value, int) for value in values) else values
    return Scale(values[0], values[-1], percent, log, linear_below, ticks)


def _unevenness(values: Sequence[float]) -> float:
    shares = (np.array(values) - values[0]) / (values[-1] - values[0])
    return float(np.abs(shares - np.linspace(0, 1, len(values))).sum())


def of_metric(points: Sequence[Point], percent: bool) -> Scale:
    """The scale for all panels of a metric. A linear one starts at 0, except for shares near 100%.
    Rough intervals may leave the axes, because they would flatten all other points."""
    means = [point.value for point in points if math.isfinite(point.value)]
    if not means and not any(math.isfinite(point.predicted) for point in points):
        return Scale(0, 1, ticks=[0])
    tight = [point.mean for point in points if point.is_exact and not point.is_rough]
    lows = [*means, *(mean.low for mean in tight if math.isfinite(mean.low))]
    highs = [*means, *(mean.high for mean in tight if math.isfinite(mean.high))]
    highs += [min(point.mean.high, 2 * point.value) for point in points if point.is_rough]
    predicted = [point.predicted for point in points if math.isfinite(point.predicted)]
    high = max([*highs, *predicted], default=0.0) or 1.0
    high = min(high, 1.0) if percent and max(means, default=0) <= 1 else high
    headroom = HEADROOM if any(point.unfinished for point in points) else MARGIN
    positive = [mean for mean in means if mean > 0]
    ends = [point.mean.high for point in points if point.mean.high > 0]
    if percent and (least := min(positive or ends, default=1)) < SMALL and min(means) >= 0:
        least = max(min([least, *predicted]), least / 10)
        return Scale(0, max([high, *ends]), percent, True, _power_below(least), headroom=headroom)
    if positive and min(means) >= 0 and max(positive) > WIDE * min(positive):
        if min(means) == 0:
            return Scale(0, high, percent, True, _power_below(min(positive)), headroom=headroom)
        low = max(min([*lows, *predicted]), min(positive) / 3)
        return Scale(low, high, percent, log=True, headroom=headroom)
    if percent and 0.8 < min(means, default=0) < 1:
        return Scale(
            min([*lows, *predicted]),
            max(high, 1.0),
            percent,
            headroom=headroom,
        )
    return Scale(min([0.0, *lows]), high, percent, headroom=headroom)


def _power_below(value: float) -> float:
    return 10.0 ** math.floor(math.log10(value))
