"""Labels an axis of network sizes, so that a reader can tell the size of every point."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.ticker import FixedLocator, FuncFormatter, NullFormatter

from testbed.analysis.stats.estimates import Floats
from testbed.reports.plots import _frame, _style

_GAP = 0.4
"""The least space between two horizontal labels, in font sizes."""
_VERTICAL_PITCH = 1.4
"""The least distance between two vertical labels, in font sizes: a line of text and a gap."""


def label_sizes(axes: Axes, sizes: Sequence[float], length: float) -> None:
    """Puts a labelled tick at each of the ascending `sizes`. The x axis must have its scale and
    limits already; `length` is its length in font sizes.

    The labels are vertical if more of them fit that way. A size that is too close to the next one
    even then, such as 1,000 to 1,024, gets a tick without a label.
    """
    transform = axes.xaxis.get_transform()
    low, high = transform.transform(np.array(axes.get_xlim()))
    places = transform.transform(np.array(sizes, float)) * length / (high - low)
    widths = np.array([_frame.measure_text_width(_style.format_tick(size)) for size in sizes])
    labelled = _select_fitting(sizes, places, widths + _GAP)
    vertical = _select_fitting(sizes, places, np.full(len(sizes), _VERTICAL_PITCH))
    if len(vertical) > len(labelled):
        axes.tick_params(axis="x", labelrotation=90)
        labelled = vertical
    axes.xaxis.set_major_locator(FixedLocator(labelled))
    axes.xaxis.set_major_formatter(FuncFormatter(_style.format_tick))
    axes.xaxis.set_minor_locator(FixedLocator([size for size in sizes if size not in labelled]))
    axes.xaxis.set_minor_formatter(NullFormatter())


def _select_fitting(sizes: Sequence[float], places: Floats, widths: Floats) -> list[float]:
    """Returns the sizes whose labels do not overlap that of a larger size."""
    fitting: list[float] = []
    free_until = np.inf
    for size, place, width in zip(sizes[::-1], places[::-1], widths[::-1], strict=True):
        if place + width / 2 <= free_until:
            fitting.insert(0, size)
            free_until = place - width / 2
    return fitting


def measure_extra_height(axes: Axes) -> float:
    """Returns how much more height the x labels need if they are vertical, in font sizes."""
    if not axes.xaxis.get_major_ticks(1)[0].label1.get_rotation():
        return 0.0
    return _frame.measure_text_width(_style.format_tick(max(axes.get_xticks()))) - 1
