"""Draws the points of one series into a panel: means, intervals, censored points, predictions.

All sizes follow the font size, so that a plot for a paper has finer marks than one for a screen.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise, product
from typing import Any

import numpy as np
from matplotlib import colormaps
from matplotlib.axes import Axes
from matplotlib.colors import to_hex, to_rgb
from matplotlib.lines import Line2D
from matplotlib.path import Path
from matplotlib.text import Text
from matplotlib.transforms import ScaledTranslation, Transform

from testbed.reports.plots import _frame, _style
from testbed.reports.plots._general.cells import Cell, groups, values
from testbed.reports.plots._general.points import Point

_ARROW = [(0, 0), (0, 1), (-0.22, 0.7), (0, 1), (0.22, 0.7)]
_STROKES = [Path.MOVETO, Path.LINETO, Path.MOVETO, Path.LINETO, Path.LINETO]
EDGE = 0.97
"""The position of the infinity sign for an event that never happened, as a share of the axis."""
_COUNT_HEIGHTS = (1.8, -1.0, 2.75, -1.95, 3.7, -2.9)
"""The vertical offsets to try for a label such as "59 of 60" at a point, in font sizes, the best
first."""

Style = dict[str, Any]
"""The matplotlib properties of a series' line and markers."""


def styles(cells: Sequence[Cell], settings: Sequence[str], joined: bool) -> dict[Cell, Style]:
    """Returns the style of each cell's series.

    Any two series differ in marker or line style, so they can be told apart in greyscale. If runs
    on hosts are shown too, simulated runs have the same style with hollow markers.
    """
    size, protocols = _style.text_size(), values(cells, "protocol")
    series = groups(cells, [name for name in settings if name != "evidence"])
    palette = [_style.nth_style(index) for index in range(_style.STYLES)]
    first_values = [*dict.fromkeys(key[:1] for key in series)]
    unused = [
        (style.marker, _style.nth_style((index + shift) % 4).line)
        for shift, (index, style) in product(range(4), enumerate(palette))
    ]
    by_protocol = "protocol" in settings[:1] or (first_values == [()] and len(protocols) == 1)
    has_mixed_evidence = len(values(cells, "evidence")) > 1
    styles = {
        first: _style.protocol_style(first[0] if first else protocols[0], protocols)
        if by_protocol
        else _style.nth_style(index)
        for index, first in enumerate(first_values)
    }
    # The first variant of a protocol has its usual style, so the other variants take that last.
    unused.sort(key=[style[1:] for style in styles.values()].__contains__)
    spare_colours = [style.colour for style in palette if style not in styles.values()]
    # Variants have their protocol's colour, unless they have nothing in common with other variants.
    is_crossed = len(series) == len(first_values) * len({key[1:] for key in series})
    chosen = {}
    for key, members in series.items():
        colour, marker, line = styles[key[:1]]
        if unused and (marker, line) not in unused:
            marker, line = unused[0]
            colour = spare_colours.pop(0) if spare_colours and not is_crossed else colour
        unused = [pair for pair in unused if pair != (marker, line)]
        line = line if len(series) > 1 else "-"
        for cell in members:
            is_hollow = has_mixed_evidence and cell.conditions.evidence == "simulated"
            chosen[cell] = {
                "color": colour,
                "marker": marker,
                "ls": line if joined else "none",
                "ms": size / 2,
                "mew": size / 12,
                "lw": size / (14 if is_hollow else 7),
                "mfc": "white" if is_hollow else colour,
            }
    return chosen


def shaded(style: Style, value: float, among: Sequence[float]) -> Style:
    """Returns the style with a colour from a dark-to-light scale, by the rank of `value` in
    `among`."""
    rank = among.index(value) / (len(among) - 1)
    return coloured(style, to_hex(colormaps["viridis"](0.9 * rank)))  # its end is too light


def coloured(style: Style, colour: str) -> Style:
    return style | {"color": colour, "mfc": "white" if style["mfc"] == "white" else colour}


@dataclass(frozen=True)
class Pen:
    """Draws series into a panel whose axis scales are already set."""

    axes: Axes
    sideways: bool
    """Whether the metric is on the x axis, as in a dot plot."""
    dodge: float = 0.0
    """How far the series is moved to the right, in font sizes, so that it hides no other one."""

    def _add_dodge(self, transform: Transform | None = None) -> Transform:
        inches = self.dodge * _style.text_size() / 72
        shift = ScaledTranslation(inches, 0, self.axes.figure.dpi_scale_trans)
        return (transform or self.axes.transData) + shift

    def series(
        self, positions: Sequence[float], points: Sequence[Point], style: Style, name: str
    ) -> None:
        """Draws one series: its means, intervals and predictions. A lower bound is joined to its
        neighbours by a faint line, and a cell without a value by none."""
        exact = [point.value if point.is_exact else math.nan for point in points]
        if self.axes.get_yscale() == "symlog" and 0 in exact and points[0].is_share:
            # A line down to 0 would seem to cross every small share on its way.
            zeros = [0 if value == 0 else math.nan for value in exact]
            self._plot(positions, zeros, **style | {"ls": "none"}, gid="means", zorder=3)
            exact = [value or math.nan for value in exact]
        self._plot(positions, exact, **style, label=name, gid="means", zorder=3)
        if style["ls"] != "none" and any(point.unfinished for point in points):
            faint = {"color": style["color"], "ls": ":", "lw": style["lw"] / 2, "alpha": 0.7}
            for (start, one), (end, other) in pairwise(zip(positions, points, strict=True)):
                if one.unfinished or other.unfinished:
                    self._plot([start, end], [one.value, other.value], **faint)
        self._draw_intervals(positions, points, style["color"])
        self._draw_predictions(positions, [point.predicted for point in points], style)
        for position, point in zip(positions, points, strict=True):
            if not point.is_exact:
                self._draw_inexact_point(position, point, style)

    def _plot(self, positions: Sequence[float], numbers: Sequence[float], **style: Any) -> None:
        style["transform"] = self._add_dodge(style.get("transform"))
        self.axes.plot(*((numbers, positions) if self.sideways else (positions, numbers)), **style)

    def _draw_intervals(
        self, positions: Sequence[float], points: Sequence[Point], colour: str
    ) -> None:
        bars = [
            (position, p.mean.low, p.mean.high, p.is_rough)
            for position, p in zip(positions, points, strict=True)
            if p.is_exact and p.mean.low < p.mean.high
        ]
        if bars:
            bar_positions, low, high, rough = np.array(bars, float).T
            draw = self.axes.hlines if self.sideways else self.axes.vlines
            draw(
                bar_positions,
                low,
                high,
                colour,
                lw=_style.text_size() / 10,
                alpha=1 - 0.6 * rough,
                transform=self._add_dodge(),
            )

    def _draw_predictions(
        self, positions: Sequence[float], numbers: Sequence[float], style: Style
    ) -> None:
        """Draws a dash at each predicted value. No line joins them, because the theory is not
        linear between two cells."""
        if np.isfinite(numbers).any():
            self._plot(
                positions,
                numbers,
                **_prediction_style(style["color"], self.sideways),
                gid="predicted",
            )

    def _draw_inexact_point(self, position: float, point: Point, series_style: Style) -> None:
        style = series_style | {"ls": "none", "zorder": 4, "clip_on": False}
        axes = self.axes
        edge = axes.get_yaxis_transform() if self.sideways else axes.get_xaxis_transform()
        if math.isnan(point.value):
            self._plot([position], [0], **style | {"marker": "x"}, transform=edge, gid="missing")
        elif math.isinf(point.value):
            wider = replace(self, dodge=4 * self.dodge)  # the sign is as wide as four steps
            wider._plot(
                [position], [EDGE], **style | _infinity_style(), transform=edge, gid="never"
            )
        else:
            self._plot([position], [point.value], **style | _arrow_style(self.sideways))
            pale = {"mfc": _style.tint(series_style["mfc"], 0.3)}
            self._plot([position], [point.value], **style | pale, gid="censored")

    def write_counts(
        self,
        placed: Sequence[tuple[float, Point]],
        panel_size: Sequence[float],
        styles: Mapping[Cell, Style],
    ) -> int:
        """Writes a label such as "59 of 60" at each censored point, where it covers no other mark.
        `panel_size` is the width and height of the axes in font sizes. Returns the number of labels
        that did not fit."""
        shown = [(position, point) for position, point in placed if math.isfinite(point.value)]
        data = [
            (p.value, position) if self.sideways else (position, p.value) for position, p in shown
        ]
        to_axes = self.axes.transData - self.axes.transAxes
        spots = [to_axes.transform(each) * panel_size for each in data]
        occupied = [(x, y, 0.3) for x, y in spots]
        censored = [each for each in zip(shown, data, spots, strict=True) if each[0][1].unfinished]
        if not self.sideways:
            occupied += [(x, y + 0.7, 0.3) for *_, (x, y) in censored]  # the arrows
            dashes = [
                (position, p.predicted) for position, p in placed if math.isfinite(p.predicted)
            ]
            occupied += [
                (x, y, 1.0) for x, y in (to_axes.transform(each) * panel_size for each in dashes)
            ]
        written: dict[tuple[str, float, float], Text] = {}
        size, omitted = _style.text_size(), 0
        # The highest point goes first, so that the counts stand in the order of their points.
        for (_, point), xy, (x, y) in sorted(censored, key=lambda each: -each[2][1]):
            if shared := written.get((point.count, *xy)):
                shared.set_color(_style.INK)
                continue
            half_width = 0.35 * _frame.text_width(point.count) + 0.1
            if not (spot := self._find_label_position(x, y, half_width, panel_size, occupied)):
                omitted += 1
                continue
            occupied.append((*spot, half_width))
            style: Any = {"ha": "center", "va": "center", "size": 0.7 * size, "in_layout": False}
            style["color"] = [0.75 * part for part in to_rgb(styles[point.cell]["color"])]
            offset = ((spot[0] - x) * size, (spot[1] - y) * size)
            written[point.count, xy[0], xy[1]] = self.axes.annotate(
                point.count, xy, offset, textcoords="offset points", **style
            )
        return omitted

    def _find_label_position(
        self,
        x: float,
        y: float,
        half_width: float,
        panel_size: Sequence[float],
        occupied: Sequence[tuple[float, float, float]],
    ) -> tuple[float, float] | None:
        """Returns a free centre for a label near (x, y), or None if there is none. `occupied` has
        the centre and half width of each mark that must stay visible."""
        clipped_x = float(np.clip(x, half_width + 0.2, panel_size[0] - half_width))
        candidates = [(clipped_x, y + offset) for offset in _COUNT_HEIGHTS]
        for label_x, label_y in (
            [(x + 1.6 + half_width, y), (x - 0.7 - half_width, y)] if self.sideways else candidates
        ):
            is_inside = (
                half_width <= label_x <= panel_size[0] - half_width
                and 0.4 < label_y < panel_size[1] + 0.2
            )
            if is_inside and all(
                abs(label_x - other_x) >= half_width + other_half_width
                or abs(label_y - other_y) >= 0.9
                for other_x, other_y, other_half_width in occupied
            ):
                return label_x, label_y
        return None


def _prediction_style(colour: str, sideways: bool) -> Style:
    size = _style.text_size()
    return {
        "color": _style.tint(colour, 0.42),
        "ls": "none",
        "marker": "|" if sideways else "_",
        "ms": (1.3 if sideways else 1.9) * size,
        "mew": size / 3.5,
        "zorder": 1.8,
    }


def goal() -> Style:
    return {"color": _style.INK, "ls": "--", "lw": _style.text_size() / 12}


def _arrow_style(sideways: bool, shift: float = 0.0) -> Style:
    corners = np.array(_ARROW) - (0, shift)
    marker = Path(corners[:, ::-1] if sideways else corners, _STROKES)
    return {"marker": marker, "ms": 2.4 * (1 - shift) * _style.text_size(), "mfc": "none"}


def _infinity_style() -> Style:
    return {"marker": _style.glyph("∞"), "ms": _style.text_size(), "mew": _style.text_size() / 30}


def explanations(points: Sequence[Point], sideways: bool) -> list[tuple[Line2D, str]]:
    """Returns the legend entries for the special marks among these points, such as predictions and
    lower bounds."""
    kinds = (
        (
            "prediction",
            _prediction_style(_style.INK, sideways),
            any(math.isfinite(point.predicted) for point in points),
        ),
        (
            "lower bound",
            _arrow_style(sideways, shift=0.5),
            any(point.unfinished and math.isfinite(point.value) for point in points),
        ),
        ("no run finished", _infinity_style(), any(math.isinf(point.value) for point in points)),
        ("no value", {"marker": "x"}, any(math.isnan(point.value) for point in points)),
    )
    plain: Style = {"color": _style.INK, "ls": "none"}
    return [(Line2D([], [], **plain | style), name) for name, style, is_drawn in kinds if is_drawn]
