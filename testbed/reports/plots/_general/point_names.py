"""Writes a name beside each point of a panel, where it covers nothing else.

Lengths are in font sizes, from the panel's lower left corner.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.path import Path
from matplotlib.transforms import Bbox

from testbed.reports.plots import _frame, _style

SIZE = 0.8
"""The size of a name, as a share of the font size."""
MARK_RADIUS = 0.55
"""The space that a marker with its ring needs."""
_DISTANCES = (0.5, 1.6, 2.7, 3.8)
"""The distances to try between a point and its name. From the second on, a line joins the two."""
_DIRECTIONS = ((1, 1), (1, -1), (-1, 1), (-1, -1), (1.3, 0), (-1.3, 0), (0, 1.3), (0, -1.3))


class Name(NamedTuple):
    text: str
    xy: tuple[float, float]
    """The point, in data coordinates."""
    colour: str
    is_bold: bool


def write_names(axes: Axes, names: Sequence[Name], panel_size: Sequence[float]) -> int:
    """Writes the names, the bold names first. Returns the number of names that found no room."""
    to_panel = axes.transData - axes.transAxes
    centres = {name: to_panel.transform(name.xy) * panel_size for name in names}
    taken = [Bbox([centre, centre]).padded(0.6 * MARK_RADIUS) for centre in centres.values()]
    segments: list[Any] = [line.get_xydata() for line in axes.lines if line.get_gid() == "curve"]
    bar_groups = [group for group in axes.collections if isinstance(group, LineCollection)]
    segments += [bar for group in bar_groups for bar in group.get_segments()]
    strokes = [Path(to_panel.transform(each) * panel_size) for each in segments if len(each)]
    panel, omitted_count = Bbox.from_bounds(0, 0, *panel_size), 0
    for name in sorted(filter(lambda name: name.text, names), key=lambda name: not name.is_bold):
        free_boxes = [
            (step + sum(stroke.intersects_bbox(box, filled=False) for stroke in strokes), step, box)
            for step, box in _list_boxes(name, centres[name])
            if panel.count_contains(box.corners()) == 4 and not box.count_overlaps(taken)
        ]
        if not free_boxes:
            omitted_count += 1
            continue
        _, step, box = min(free_boxes, key=lambda entry: entry[0])
        taken.append(box)
        _write_name(axes, name, box.get_points() - centres[name], has_line=step > 0)
    return omitted_count


def _list_boxes(name: Name, centre: np.ndarray) -> Iterator[tuple[int, Bbox]]:
    """Yields the places for a name, the nearest first, each with the index of its distance."""
    boldness = 1.15 if name.is_bold else 1
    size = SIZE * np.array([boldness * _frame.text_width(name.text) + 0.3, 1.3])
    for step, distance in enumerate(_DISTANCES):
        for direction in np.array(_DIRECTIONS):
            middle = centre + distance * direction + np.sign(direction) * size / 2
            yield step, Bbox([middle - size / 2, middle + size / 2])


def _write_name(axes: Axes, name: Name, corners: np.ndarray, has_line: bool) -> None:
    """`corners` give the name's box, relative to its point."""
    font_size = _style.text_size()
    style: Any = {"textcoords": "offset points", "in_layout": False, "color": name.colour}
    weight = "bold" if name.is_bold else "normal"
    text_style: Any = {"ha": "center", "va": "center", "size": SIZE * font_size, "weight": weight}
    axes.annotate(name.text, name.xy, corners.mean(axis=0) * font_size, **style, **text_style)
    if has_line:
        line = {"arrowstyle": "-", "color": name.colour, "lw": font_size / 24, "shrinkA": 0}
        axes.annotate("", name.xy, np.clip(0, *corners) * font_size, arrowprops=line, **style)
