"""Computes the coordinates of a page's small charts, which a template draws as inline SVG."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from testbed.analysis.stats.estimates import Interval
    from testbed.verdicts.verdict import Verdict

WIDE = 3.0
"""How far an interval may extend beyond everything else, in multiples of its width. The rest is cut
off."""
PAD = 0.08
STEPS = [float(f"{base}e{power}") for power in range(-6, 12) for base in (1, 2, 5)]


@dataclass(frozen=True)
class Strip:
    """A measured interval beside the bounds within which a claim holds.

    All places are between 0 and 100, from left to right. Missing elements are None.
    """

    bounds: tuple[float, float] | None
    predicted: tuple[float, float] | None
    interval: tuple[float, float]
    measured: float


def make_verdict_strip(row: Verdict) -> Strip | None:
    """Returns the chart of a verdict's interval and margin; None if nothing was measured."""
    from testbed.analysis.stats.estimates import Interval

    predicted = row.predicted
    if not isinstance(predicted, Interval):
        predicted = Interval(predicted, predicted)
    return make_strip(row.measured, Interval(row.low, row.high), row.margin, predicted)


def make_strip(
    measured: float, interval: Interval, margin: Interval | None, predicted: Interval
) -> Strip | None:
    """Returns the chart of a measured value and its interval, beside a margin and a prediction;
    None if the value is not finite. Missing numbers are NaN."""
    if not math.isfinite(measured):
        return None
    least, most = margin or (math.nan, math.nan)
    fixed = [value for value in (measured, *predicted, least, most) if math.isfinite(value)]
    span = max(fixed) - min(fixed) or abs(measured) * 0.1 or 1.0
    ends = [measured if math.isnan(end) else end for end in interval]
    reach = [min(max(end, min(fixed) - WIDE * span), max(fixed) + WIDE * span) for end in ends]
    left, right = min(*fixed, *reach), max(*fixed, *reach)
    pad = PAD * (right - left or span)
    left, right = left - pad, right + pad

    def to_position(value: float) -> float:
        return round(100 * min(max((value - left) / (right - left), 0.0), 1.0), 2)

    low, high = predicted
    return Strip(
        bounds=(to_position(least), to_position(most)) if margin else None,
        predicted=None if math.isnan(low) else (to_position(low), to_position(high)),
        interval=(to_position(reach[0]), to_position(reach[1])),
        measured=to_position(measured),
    )


def choose_ticks(top: float, most: int = 8) -> list[float]:
    """Returns round numbers from 0 up to `top` in at most `most` equal steps: 0, 5, .. 20 for
    23."""
    step = next(step for step in STEPS if top / step <= most)
    return [n * step for n in range(math.floor(top / step) + 1)]


def make_step_path(
    times: Sequence[float], most: int, right: float, width: float, height: float
) -> str:
    """Returns the SVG path of a step curve that rises by one at each of the sorted times. The count
    `most` is at the top."""
    if not times or right <= 0:
        return ""
    up = height / most
    steps = [
        f"H{width * time / right:.1f}V{height - (n + 1) * up:.1f}" for n, time in enumerate(times)
    ]
    return f"M0 {height:g}{''.join(steps)}H{width:g}"
