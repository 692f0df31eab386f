"""Labels an axis of network sizes, so that a reader can tell the size of every point."""

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.ticker import FixedLocator, FuncFormatter, NullLocator

from testbed.reports.plots.style import text_fitting, theme

_GAP = 0.4
"""The least space between two horizontal labels, in font sizes."""
_VERTICAL_PITCH = 1.4
"""The least distance between two vertical labels, in font sizes: a line of text and a gap."""


def label_sizes(axes: Axes, sizes: Sequence[float], length: float) -> None:
    """Puts a labelled tick at each of the ascending `sizes`. The x axis must have its scale and
    limits already; `length` estimates its length in font sizes.

    The labels are vertical if more of them fit that way. A size that is too close to the next one
    even then, such as 1,000 to 1,024, gets a tick without a label.
    """
    formatter = _SizeFormatter(axes, is_vertical=False)
    vertical = _SizeFormatter(axes, is_vertical=True)
    if len(vertical.select_fitting(sizes, length)) > len(formatter.select_fitting(sizes, length)):
        axes.tick_params(axis="x", labelrotation=90)
        formatter = vertical
    axes.xaxis.set_major_locator(FixedLocator(sizes))
    axes.xaxis.set_major_formatter(formatter)
    axes.xaxis.set_minor_locator(NullLocator())


class _SizeFormatter(FuncFormatter):
    """Selects the labelled sizes when the axis is drawn, because only the figure's layout decides
    its length."""

    def __init__(self, axes: Axes, *, is_vertical: bool) -> None:
        super().__init__(theme.format_tick)
        self._axes, self._is_vertical = axes, is_vertical
        self._font_inches = theme.text_size() / 72

    def format_ticks(self, values: list[float]) -> list[str]:
        inches = self._axes.bbox.width / self._axes.figure.dpi
        fitting = self.select_fitting(sorted(values), inches / self._font_inches)
        return [self(size) if size in fitting else "" for size in values]

    def select_fitting(self, sizes: Sequence[float], length: float) -> list[float]:
        """Returns the sizes whose labels do not overlap that of a larger size."""
        transform = self._axes.xaxis.get_transform()
        low, high = transform.transform(np.array(self._axes.get_xlim()))
        places = transform.transform(np.array(sizes, float)) * length / abs(high - low)
        fitting: list[float] = []
        free_until = np.inf
        for size, place in reversed([*zip(sizes, places, strict=True)]):
            text_width = text_fitting.measure_text_width(self(size))
            width = _VERTICAL_PITCH if self._is_vertical else text_width + _GAP
            if place + width / 2 <= free_until:
                fitting.append(size)
                free_until = place - width / 2
        return fitting


def measure_extra_height(axes: Axes) -> float:
    """Returns how much more height the x labels need if they are vertical, in font sizes."""
    if not axes.xaxis.get_major_ticks(1)[0].label1.get_rotation():
        return 0.0
    return text_fitting.measure_text_width(theme.format_tick(max(axes.get_xticks()))) - 1
