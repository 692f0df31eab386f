"""Writes a name beside each point of a panel, where it covers nothing else.

A name is nearest to its own point. If there is no such place, a line joins the two.
Lengths are in font sizes, from the panel's lower left corner.
"""

from collections.abc import Iterator, Sequence
from itertools import product
from typing import Any, NamedTuple

import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.path import Path
from matplotlib.transforms import Bbox

from testbed.reports.plots.style import text_fitting, theme
from testbed.spelling import wrap_lines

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
    arrows = (line.get_xydata() for line in axes.lines if line.get_gid() == "censored")
    for foot in (to_panel.transform(each)[0] * panel_size for each in arrows):
        taken.append(Bbox([foot, foot + np.array([0, 1])]).padded(0.25))
    omitted_count = 0
    for name in sorted(filter(lambda name: name.text, names), key=lambda name: not name.is_bold):
        places = []
        for text, step, box in _list_places(name, centres[name], panel_size):
            doubt = _rate_ambiguity(box, centres[name], [*centres.values()])
            if (step or not doubt) and not box.count_overlaps(taken):
                crossings = sum(stroke.intersects_bbox(box, filled=False) for stroke in strokes)
                places.append((doubt, step + crossings + text.count("\n") / 2, step, text, box))
        if not places:
            omitted_count += 1
            continue
        *_, step, text, box = min(places, key=lambda place: place[:2])
        taken.append(box)
        corners = box.get_points() - centres[name]
        _write_name(axes, name._replace(text=text), corners, has_line=step > 0)
    return omitted_count


def _list_places(
    name: Name, centre: np.ndarray, panel_size: Sequence[float]
) -> Iterator[tuple[str, int, Bbox]]:
    """Yields the places for a name, the nearest first, each with its text and the index of its
    distance. A name may be folded, and moved inside the panel."""
    boldness = 1.15 if name.is_bold else 1
    longest_word = max(map(len, name.text.split()), default=1)
    narrowest = "\n".join(wrap_lines(name.text, longest_word))
    texts = dict.fromkeys([name.text, name.text.replace(", ", ",\n"), narrowest])
    for (step, distance), text in product(enumerate(_DISTANCES), texts):
        lines = len(text.splitlines())
        size = SIZE * np.array(
            [boldness * text_fitting.measure_text_width(text) + 0.3, 1.2 * lines + 0.1]
        )
        for direction in np.array(_DIRECTIONS) if all(size < panel_size) else ():
            middle = centre + distance * direction + np.sign(direction) * size / 2
            middle = np.clip(middle, size / 2, np.array(panel_size) - size / 2)
            yield text, step, Bbox([middle - size / 2, middle + size / 2])


def _rate_ambiguity(box: Bbox, own: np.ndarray, centres: Sequence[np.ndarray]) -> int:
    """Returns 0 if no point is nearer than `own` to the middle of a box or to its edge. Otherwise
    returns 1, or 2 if the box is as close to another point as that point's own name would be."""
    points, corners = np.array([own, *centres]), box.get_points()
    to_middle = np.linalg.norm(points - corners.mean(axis=0), axis=1)
    to_edge = np.linalg.norm(points - np.clip(points, *corners), axis=1)
    if to_middle.argmin() == to_edge.argmin() == 0:
        return 0
    return 2 if to_edge.min() < _DISTANCES[1] else 1


def _write_name(axes: Axes, name: Name, corners: np.ndarray, has_line: bool) -> None:
    """Writes a name beside its point, with a connecting line if `has_line`. `corners` give the
    name's box, relative to the point."""
    font_size = theme.text_size()
    style: Any = {"textcoords": "offset points", "in_layout": False, "color": name.colour}
    weight = "bold" if name.is_bold else "normal"
    text_style: Any = {"ha": "center", "va": "center", "size": SIZE * font_size, "weight": weight}
    axes.annotate(name.text, name.xy, corners.mean(axis=0) * font_size, **style, **text_style)
    if has_line:
        line = {"arrowstyle": "-", "color": name.colour, "lw": font_size / 24, "shrinkA": 0}
        axes.annotate("", name.xy, np.clip(0, *corners) * font_size, arrowprops=line, **style)
