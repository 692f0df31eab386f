"""Chooses the scale, the limits and the ticks of an axis from the numbers on it."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

import numpy as np
from matplotlib.axes import Axes
from matplotlib.axis import Axis
from matplotlib.ticker import FixedLocator, FuncFormatter, MaxNLocator, NullLocator

from testbed.reports.plots.general import labels
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.style import size_ticks, text_fitting

LOG_AXIS_RATIO = 20
"""Means that span more than this factor get a logarithmic axis."""
LOG_AXIS_SHARE = 0.01
"""If a share is below this, the axis is logarithmic, so that 1%, 0.1% and 0.01% can be told
apart."""
LINEAR_GROWTH_EXPONENT = 0.75
"""Means that grow at least like this power of N are closer to O(N) than to O(sqrt N)."""
SUPERLINEAR_EXPONENT = 1.25
"""Means that grow faster than this power of a setting are not about proportional to it."""
MAX_LABELLED_SIZES = 32
"""An axis with more sizes gets round ticks, because their labels would not fit on a page."""
MARGIN = 0.05
"""The room at each end of an axis, as a share of its range."""
HEADROOM = 0.25
"""The space at the top of an axis for the arrows of lower bounds, as a share of its range."""


@dataclass(frozen=True)
class Scale:
    """The range of the values on an axis, and how the axis shows them."""

    low: float
    high: float
    percent: bool = False
    log: bool = False
    linear_below: float = 0.0
    """The value below which a logarithmic axis is linear, so that it can show 0 (symlog); 0 for
    other axes."""
    ticks: Sequence[float] = ()
    """The preferred ticks, such as the values of a setting. They are used if their labels fit."""
    headroom: float = MARGIN
    """The space beyond `high`, as a share of the range."""
    divisor: float = 1.0
    """The number by which values are divided for the tick labels, such as 1000 from ms to s."""
    has_sizes: bool = False
    """Whether the `ticks` are network sizes on the x axis, each of which needs a label."""

    def extend_to(self, value: float) -> Scale:
        """Returns a logarithmic version of this scale that includes both 0 and `value`, even if
        `value` is very small."""
        smallest = min(self.linear_below or self.low or value, value)
        return replace(self, high=max(self.high, value)).as_symlog(smallest)

    def as_symlog(self, smallest: float) -> Scale:
        """Returns a scale that begins at 0, and is logarithmic down to the value `smallest`."""
        return replace(self, low=0, log=True, linear_below=_floor_to_power_of_ten(smallest))

    def as_linear(self) -> Scale:
        """Returns this scale if it is linear, and otherwise a linear one that begins at 0."""
        return replace(self, low=0, log=False, linear_below=0) if self.log else self

    def as_log(self, values: Sequence[float], lower_ends: Iterable[float] = ()) -> Scale:
        """Returns a logarithmic scale for these `values`, none of which is negative. It is symlog
        if one is 0. The `lower_ends` of intervals extend it by at most a factor of 3."""
        if self.log and (0 in values or not self.linear_below):
            return self
        smallest = min((value for value in values if value > 0), default=self.high or 1.0)
        if 0 in values or not values:
            return self.as_symlog(smallest)
        low = max(min([smallest, *filter(math.isfinite, lower_ends)]), smallest / 3)
        return replace(self, low=low, log=True, linear_below=0)

    def apply(self, axis: Axis, name: str, length: float) -> None:
        """Sets the scale, limits and ticks of an axis. `name` is "x" or "y", and `length` is in
        multiples of the font size."""
        set_scale = getattr(axis.axes, f"set_{name}scale")
        if self.linear_below:
            set_scale("symlog", linthresh=self.linear_below, linscale=0.5)
        elif self.log:
            set_scale("log")
        transform = axis.get_transform()
        low, high = transform.transform(np.array([self.low, self.high], float))
        span = high - low or abs(high) or 1.0
        limits = np.array([low - MARGIN * span, high + self.headroom * span])
        axis.axes.set(**{f"{name}lim": tuple(transform.inverted().transform(limits))})
        if self.has_sizes and 0 < len(self.ticks) <= MAX_LABELLED_SIZES:
            # `length` is an estimate for a y label of one line, but that label may have three.
            size_ticks.label_sizes(axis.axes, self.ticks, length - 2.4)
            return
        for ticks in self._list_tick_candidates(*axis.get_view_interval()):
            gaps = np.diff(transform.transform(np.array(ticks, float))) * length / np.ptp(limits)
            widths = np.array([0.64 * len(self.format_tick(tick)) + 0.5 for tick in ticks])
            if np.all(gaps >= ((widths[1:] + widths[:-1]) / 2 if name == "x" else 1.6)):
                break
        axis.set_major_locator(FixedLocator(ticks))
        axis.set_minor_locator(NullLocator())
        axis.set_major_formatter(FuncFormatter(self.format_tick))

    def format_tick(self, value: float, _: object = None) -> str:
        return labels.format_number(100 * value if self.percent else value / self.divisor)

    def _list_tick_candidates(self, low: float, high: float) -> list[list[float]]:
        """Returns possible lists of ticks between `low` and `high`, the densest first."""
        candidates = [[*self.ticks]] if 0 < len(self.ticks) <= 12 else []
        # A narrow range has too few multiples of 1, 2 and 5, and so gets evenly spaced ticks.
        if self.log and (self.linear_below or self.high >= 4 * self.low):
            candidates += [[*self.ticks[::2]]] if 4 < len(self.ticks) <= 12 else []
            lowest = self.linear_below or self.low
            powers = range(math.floor(math.log10(lowest)), math.ceil(math.log10(self.high)) + 1)
            tick_lists = (
                [[mantissa * 10.0**power for power in powers for mantissa in (1, 2, 5)]]
                if len(powers) < 5
                else []
            )
            tick_lists += [[10.0**power for power in powers[::step]] for step in (1, 2, 3, 5)]
            tick_lists = [[0.0, *ticks] if self.linear_below else ticks for ticks in tick_lists]
        else:
            are_integers = bool(self.ticks) and all(isinstance(tick, int) for tick in self.ticks)
            locators = [
                MaxNLocator(max_intervals, steps=[1, 2, 5, 10], integer=are_integers)
                for max_intervals in (7, 5, 3, 2)
            ]
            tick_lists = [[*locator.tick_values(self.low, self.high)] for locator in locators]
            high = min(high, max(self.high, 1.001)) if self.percent else high
        visible_tick_lists = (
            [tick for tick in ticks if low <= tick <= high] for ticks in tick_lists
        )
        return candidates + [ticks for ticks in visible_tick_lists if len(ticks) > 1] or [
            [self.low, self.high]
        ]


def set_up_size_axis(axes: Axes, sizes: Sequence[int]) -> None:
    """Makes the x axis a logarithmic axis of the number of hosts, with a tick at each of the
    ascending sizes."""
    scale = Scale(sizes[0], sizes[-1], log=True, ticks=sizes, has_sizes=True)
    scale.apply(axes.xaxis, "x", text_fitting.measure_axes(axes)[0])
    axes.set_xlabel("number of hosts N (log scale)")


def choose_setting_scale(values: Sequence[float], percent: bool, random: bool) -> Scale:
    """Returns the scale for a setting's ascending values. It is logarithmic if they span a wide
    range, and that spreads them more evenly. `random` says that they are plotted as a scatter, as
    values drawn at random are."""
    positive_values = [value for value in values if value > 0]
    has_zero = len(positive_values) < len(values)
    is_log = (
        values[0] >= 0
        and len(positive_values) > 2
        and positive_values[-1]
        >= (LOG_AXIS_RATIO if has_zero or percent or random else 4) * positive_values[0]
        and _measure_unevenness(np.log(positive_values).tolist())
        < _measure_unevenness(positive_values)
    )
    linear_below = _floor_to_power_of_ten(positive_values[0]) if is_log and has_zero else 0.0
    ticks = () if random and not all(isinstance(value, int) for value in values) else values
    return Scale(values[0], values[-1], percent, is_log, linear_below, ticks)


def _measure_unevenness(values: Sequence[float]) -> float:
    """Returns how far ascending values are from being equally spaced; 0 if they are."""
    shares = (np.array(values) - values[0]) / (values[-1] - values[0])
    return float(np.abs(shares - np.linspace(0, 1, len(values))).sum())


def choose_metric_scale(
    points: Sequence[Point], percent: bool, limits: Sequence[float] = ()
) -> Scale:
    """Returns the scale that all panels of a metric share. A linear scale starts at 0, except for
    shares near 100%. A very wide confidence interval may extend beyond the scale, because making
    room for it would squeeze all other points together. The `limits` of bounds count as means."""
    means = [*(point.value for point in points if math.isfinite(point.value)), *limits]
    predictions = [point.predicted for point in points if math.isfinite(point.predicted)]
    if not means and not predictions:
        return Scale(0, 1, ticks=[0])
    lows, high = _find_extent(points, means, predictions, percent)
    headroom = HEADROOM if any(point.unfinished for point in points) else MARGIN
    linear = Scale(min([0.0, *lows]), high, percent, headroom=headroom)
    lowest_mean, lowest_end = min(means, default=0), min([*lows, *predictions])
    positive_means = [mean for mean in means if mean > 0]
    upper_ends = [point.mean.high for point in points if point.mean.high > 0]
    smallest = min(positive_means or upper_ends, default=1)
    if lowest_mean < 0:
        return linear
    if percent and smallest < LOG_AXIS_SHARE:
        smallest = max(min([smallest, *predictions]), smallest / 10)
        return replace(linear, high=max([high, *upper_ends])).as_symlog(smallest)
    if max(positive_means, default=0) > LOG_AXIS_RATIO * smallest:
        if lowest_mean == 0:
            return linear.as_symlog(smallest)
        return replace(linear, low=max(lowest_end, smallest / 3), log=True)
    if percent and 0.8 < lowest_mean < 1:
        return replace(linear, low=lowest_end, high=max(high, 1.0))
    return linear


def estimate_exponent(series: Sequence[Point], setting: str) -> float:
    """Returns the power of a setting like which the means of one line grow, from its first point
    to its last one; NaN if there is none."""
    means = {}
    for point in series:
        if point.is_exact and (x := point.cell.settings.get(setting) or 0) > 0:
            means[x] = point.value
    if len(means) < 2 or min(means.values()) <= 0:
        return math.nan
    smallest, largest = min(means), max(means)
    return math.log(means[largest] / means[smallest], largest / smallest)


def _find_extent(
    points: Sequence[Point], means: Sequence[float], predictions: Sequence[float], percent: bool
) -> tuple[list[float], float]:
    """Returns the means with the lower ends of their narrow intervals, and the highest value that
    the axis must show."""
    narrow_intervals = [
        point.mean for point in points if point.is_exact and not point.has_too_few_runs
    ]
    lows = [*means, *(mean.low for mean in narrow_intervals if math.isfinite(mean.low))]
    highs = [*means, *(mean.high for mean in narrow_intervals if math.isfinite(mean.high))]
    highs += [min(point.mean.high, 2 * point.value) for point in points if point.has_too_few_runs]
    high = max([*highs, *predictions]) or 1.0
    high = min(high, 1.0) if percent and max(means, default=0) <= 1 else high
    return lows, high


def _floor_to_power_of_ten(value: float) -> float:
    return 10.0 ** math.floor(math.log10(value))
