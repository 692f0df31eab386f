"""Draws the points of one series into a panel: means, intervals, censored points, predictions.

All sizes follow the font size, so that a plot for a paper has finer marks than one for a screen.
"""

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

from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.reports.plots.general.cells import PlotCell, group_cells, list_distinct_values
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.style import text_fitting, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK

_ARROW_VERTICES = [(0, 0), (0, 1), (-0.22, 0.7), (0, 1), (0.22, 0.7)]
_ARROW_PATH_CODES = [Path.MOVETO, Path.LINETO, Path.MOVETO, Path.LINETO, Path.LINETO]
INFINITY_POSITION = 0.97
"""Where the infinity sign of a point without any finished run is drawn, as a share of the length of
the metric's axis."""
_LABEL_OFFSETS = (1.8, -1.0, 2.75, -1.95, 3.7, -2.9)
"""The vertical offsets to try for a label such as "59 of 60" at a point, in font sizes, the best
first."""

Style = dict[str, Any]
"""The matplotlib properties of a series' line and markers."""


def choose_styles(
    cells: Sequence[PlotCell], settings: Sequence[str], has_lines: bool
) -> dict[PlotCell, Style]:
    """Returns the style of each cell's series. Cells with equal values of `settings` form a series,
    whose points are connected by a line if `has_lines`.

    Any two series differ in marker or line style, so they can be told apart in greyscale. If runs
    on hosts are shown too, simulated runs have the same style with hollow markers.
    """
    font_size, protocols = theme.text_size(), list_distinct_values(cells, "protocol")
    series = group_cells(cells, [name for name in settings if name != "evidence"])
    palette = [theme.nth_style(index) for index in range(theme.STYLE_COUNT)]
    primary_keys = [*dict.fromkeys(key[:1] for key in series)]
    free_pairs = [
        (style.marker, theme.nth_style((index + shift) % 4).line)
        for shift, (index, style) in product(range(4), enumerate(palette))
    ]
    has_mixed_evidence = len(list_distinct_values(cells, "evidence")) > 1
    primary_styles = _choose_primary_styles(primary_keys, settings, protocols)
    # A primary key is a value of the first setting, usually a protocol. Its first series gets its
    # primary style, so other series take these pairs of marker and line style last.
    free_pairs.sort(key=[style[1:] for style in primary_styles.values()].__contains__)
    spare_colours = [style.colour for style in palette if style not in primary_styles.values()]
    # Series with the same primary key share a colour if every primary key occurs with every value
    # of the other settings. Otherwise they get colours of their own, while these last.
    is_crossed = len(series) == len(primary_keys) * len({key[1:] for key in series})
    cell_styles = {}
    for key, series_cells in series.items():
        colour, marker, line = primary_styles[key[:1]]
        if free_pairs and (marker, line) not in free_pairs:
            marker, line = free_pairs[0]
            colour = spare_colours.pop(0) if spare_colours and not is_crossed else colour
        free_pairs = [pair for pair in free_pairs if pair != (marker, line)]
        line = line if len(series) > 1 else "-"
        for cell in series_cells:
            is_hollow = has_mixed_evidence and cell.conditions.evidence == "simulated"
            cell_styles[cell] = {
                "color": colour,
                "marker": marker,
                "ls": line if has_lines else "none",
                "ms": font_size / 2,
                "mew": font_size / 12,
                "lw": font_size / (14 if is_hollow else 7),
                "mfc": "white" if is_hollow else colour,
            }
    return cell_styles


def _choose_primary_styles(
    primary_keys: Sequence[tuple[Any, ...]], settings: Sequence[str], protocols: Sequence[str]
) -> dict[tuple[Any, ...], theme.SeriesStyle]:
    """Returns a style for each value of the first setting. Protocols get their usual styles."""
    is_styled_by_protocol = "protocol" in settings[:1] or (
        primary_keys == [()] and len(protocols) == 1
    )
    return {
        primary_key: theme.protocol_style(
            primary_key[0] if primary_key else protocols[0], protocols
        )
        if is_styled_by_protocol
        else theme.nth_style(index)
        for index, primary_key in enumerate(primary_keys)
    }


def apply_colour_scale(style: Style, value: float, all_values: Sequence[float]) -> Style:
    """Returns the style with a colour from a dark-to-light scale, by the rank of `value` in
    `all_values`."""
    rank = all_values.index(value) / (len(all_values) - 1)
    return recolour(style, to_hex(colormaps["viridis"](0.9 * rank)))  # its end is too light


def recolour(style: Style, colour: str) -> Style:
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
        inches = self.dodge * theme.text_size() / 72
        shift = ScaledTranslation(inches, 0, self.axes.figure.dpi_scale_trans)
        return (transform or self.axes.transData) + shift

    def draw_series(
        self, positions: Sequence[float], points: Sequence[Point], style: Style, name: str
    ) -> None:
        """Draws one series: its means, intervals and predictions. The line to a lower bound is
        faint and dotted, and the line has a gap at a cell without a value."""
        exact_values = [point.value if point.is_exact else math.nan for point in points]
        if self.axes.get_yscale() == "symlog" and 0 in exact_values and points[0].is_share:
            # A line down to 0 would seem to cross every small share on its way.
            zeros = [0 if value == 0 else math.nan for value in exact_values]
            self._plot(positions, zeros, **style | {"ls": "none"}, gid="means", zorder=3)
            exact_values = [value or math.nan for value in exact_values]
        self._plot(positions, exact_values, **style, label=name, gid="means", zorder=3)
        if style["ls"] != "none" and any(point.unfinished for point in points):
            faint_style = {"color": style["color"], "ls": ":", "lw": style["lw"] / 2, "alpha": 0.7}
            for (start, start_point), (end, end_point) in pairwise(
                zip(positions, points, strict=True)
            ):
                if start_point.unfinished or end_point.unfinished:
                    self._plot([start, end], [start_point.value, end_point.value], **faint_style)
        self._draw_intervals(positions, points, style["color"])
        self._draw_predictions(positions, [point.predicted for point in points], style)
        for position, point in zip(positions, points, strict=True):
            if point.cell.cheapest and math.isfinite(point.value):
                mark = make_cheapest_style(style["color"])
                self._plot([position], [point.value], **mark, gid="cheapest")
            if not point.is_exact:
                self._draw_inexact_point(position, point, style)

    def draw_percentile(self, position: float, value: float, colour: str, index: int) -> None:
        self._plot([position], [value], **make_percentile_style(colour, index), gid="percentile")

    def draw_runs(self, position: float, values: Sequence[float], style: Style) -> None:
        """Draws a dot for each run, scattered around a position on a logarithmic axis."""
        positions = position * np.exp(np.random.default_rng(1).uniform(-0.03, 0.03, len(values)))
        # Hundreds of dots in the full colour would hide the mean, however transparent they are.
        pale = recolour(style, theme.tint(style["color"], 0.4))
        dots = pale | {"ls": "none", "ms": 2, "alpha": 0.5, "zorder": 1}
        self._plot([*positions], values, **dots, gid="runs")

    def _plot(self, positions: Sequence[float], numbers: Sequence[float], **style: Any) -> None:
        style["transform"] = self._add_dodge(style.get("transform"))
        self.axes.plot(*((numbers, positions) if self.sideways else (positions, numbers)), **style)

    def _draw_intervals(
        self, positions: Sequence[float], points: Sequence[Point], colour: str
    ) -> None:
        bars = [
            (position, point.mean.low, point.mean.high, point.has_too_few_runs)
            for position, point in zip(positions, points, strict=True)
            if point.is_exact and point.mean.low < point.mean.high
        ]
        if bars:
            bar_positions, low, high, is_rough = np.array(bars, float).T
            draw_lines = self.axes.hlines if self.sideways else self.axes.vlines
            draw_lines(
                bar_positions,
                low,
                high,
                colour,
                lw=theme.text_size() / 10,
                alpha=np.where(is_rough, 0.4, 1.0),
                transform=self._add_dodge(),
            )

    def _draw_predictions(
        self, positions: Sequence[float], numbers: Sequence[float], style: Style
    ) -> None:
        """Draws a dash at each predicted value. No line joins the dashes, because theory does not
        predict a straight line between two cells."""
        if np.isfinite(numbers).any():
            self._plot(
                positions,
                numbers,
                **_make_prediction_style(style["color"], self.sideways),
                gid="predicted",
            )

    def _draw_inexact_point(self, position: float, point: Point, series_style: Style) -> None:
        """Draws a point that is no measured mean: a cross if it has no value, an infinity sign if
        no run finished, and an arrow if it is a lower bound."""
        style = series_style | {"ls": "none", "zorder": 4, "clip_on": False}
        axes = self.axes
        edge_transform = axes.get_yaxis_transform() if self.sideways else axes.get_xaxis_transform()
        if math.isnan(point.value):
            self._plot(
                [position], [0], **style | {"marker": "x"}, transform=edge_transform, gid="missing"
            )
        elif math.isinf(point.value):
            wider_pen = replace(self, dodge=4 * self.dodge)  # the sign is four times `DODGE` wide
            wider_pen._plot(
                [position],
                [INFINITY_POSITION],
                **style | _make_infinity_style(),
                transform=edge_transform,
                gid="never",
            )
        else:
            self._plot([position], [point.value], **style | _make_arrow_style(self.sideways))
            pale_fill = {"mfc": theme.tint(series_style["mfc"], 0.3)}
            self._plot([position], [point.value], **style | pale_fill, gid="censored")

    def write_counts(
        self,
        positioned_points: Sequence[tuple[float, Point]],
        panel_size: Sequence[float],
        styles: Mapping[PlotCell, Style],
    ) -> int:
        """Writes a label such as "59 of 60" at each censored point, where it covers no other mark.
        `panel_size` is the width and height of the axes in font sizes. Returns the number of labels
        that did not fit."""
        finite_points = [
            (position, point) for position, point in positioned_points if math.isfinite(point.value)
        ]
        data_xy = [
            (point.value, position) if self.sideways else (position, point.value)
            for position, point in finite_points
        ]
        to_axes = self.axes.transData - self.axes.transAxes
        panel_xy = [to_axes.transform(xy) * panel_size for xy in data_xy]
        occupied_areas = [(x, y, 0.3) for x, y in panel_xy]
        censored_points = [
            entry
            for entry in zip(finite_points, data_xy, panel_xy, strict=True)
            if entry[0][1].unfinished and not entry[0][1].omits_delay
        ]
        if not self.sideways:
            occupied_areas += [(x, y + 0.7, 0.3) for *_, (x, y) in censored_points]  # the arrows
            prediction_xy = [
                (position, point.predicted)
                for position, point in positioned_points
                if math.isfinite(point.predicted)
            ]
            occupied_areas += [
                (x, y, 1.0) for x, y in (to_axes.transform(xy) * panel_size for xy in prediction_xy)
            ]
        written_labels: dict[tuple[str, float, float], Text] = {}
        font_size, omitted_count = theme.text_size(), 0
        # The highest point goes first, so that the counts stand in the order of their points.
        for (_, point), xy, (x, y) in sorted(censored_points, key=lambda entry: -entry[2][1]):
            if same_label := written_labels.get((point.count_label, *xy)):
                same_label.set_color(INK)
                continue
            half_width = 0.35 * text_fitting.measure_text_width(point.count_label) + 0.1
            if not (
                label_xy := self._find_label_position(x, y, half_width, panel_size, occupied_areas)
            ):
                omitted_count += 1
                continue
            occupied_areas.append((*label_xy, half_width))
            style: Any = {
                "ha": "center",
                "va": "center",
                "size": 0.7 * font_size,
                "in_layout": False,
            }
            style["color"] = [0.75 * channel for channel in to_rgb(styles[point.cell]["color"])]
            offset = ((label_xy[0] - x) * font_size, (label_xy[1] - y) * font_size)
            written_labels[point.count_label, xy[0], xy[1]] = self.axes.annotate(
                point.count_label, xy, offset, textcoords="offset points", **style
            )
        return omitted_count

    def _find_label_position(
        self,
        x: float,
        y: float,
        half_width: float,
        panel_size: Sequence[float],
        occupied_areas: Sequence[tuple[float, float, float]],
    ) -> tuple[float, float] | None:
        """Returns a free centre for a label near (x, y), or None if there is none. `occupied_areas`
        has the centre and half width of each mark that must stay visible."""
        clipped_x = float(np.clip(x, half_width + 0.2, panel_size[0] - half_width))
        candidates = [(clipped_x, y + offset) for offset in _LABEL_OFFSETS]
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
                for other_x, other_y, other_half_width in occupied_areas
            ):
                return label_x, label_y
        return None


def _make_prediction_style(colour: str, sideways: bool) -> Style:
    size = theme.text_size()
    return {
        "color": theme.tint(colour, 0.42),
        "ls": "none",
        "marker": "|" if sideways else "_",
        "ms": (1.3 if sideways else 1.9) * size,
        "mew": size / 3.5,
        "zorder": 1.8,
    }


def make_goal_style() -> Style:
    return {"color": INK, "ls": "--", "lw": theme.text_size() / 12}


def make_curve_style(index: int) -> Style:
    """Returns the style of a plot's predicted curve number `index`."""
    line = theme.nth_style(index).line
    return {"color": theme.tint(INK, 0.5), "ls": line, "lw": theme.text_size() / 8}


def make_bound_style() -> Style:
    return {"color": INK, "lw": theme.text_size() / 10, "zorder": 1.9}


def draw_partial_bound(
    axes: Axes, axis_name: str, points: Sequence[tuple[float, float]], *, is_joined: bool
) -> None:
    """Draws a limit on the axis `axis_name` as a curve, or as a dash at each position. Each of the
    `points` is a position on the other axis, and the limit there."""
    style = make_bound_style()
    positions, limits = [at for at, _ in points], [limit for _, limit in points]
    if not (is_joined and len({*positions}) == len(positions) > 1):
        dash = "|" if axis_name == "x" else "_"
        style |= {"ls": "", "marker": dash, "ms": 2 * theme.text_size(), "mew": style["lw"]}
    coordinates = (limits, positions) if axis_name == "x" else (positions, limits)
    axes.plot(*coordinates, **style, scalex=False, scaley=False, gid="bound")


def make_percentile_style(colour: str, index: int) -> Style:
    """Returns the style of a plot's percentile number `index`. No series has these markers."""
    size = theme.text_size()
    marker = {"marker": "+1234"[index % 5], "ms": size, "mew": size / 8, "clip_on": False}
    return {"color": colour, "ls": "none", "zorder": 4, **marker}


def make_cheapest_style(colour: str) -> Style:
    size = theme.text_size()
    frame = {"marker": "s", "ms": 1.25 * size, "mew": size / 9, "mfc": "none", "clip_on": False}
    return {"color": colour, "ls": "none", "zorder": 5, **frame}


def _make_arrow_style(sideways: bool, shift: float = 0.0) -> Style:
    corners = np.array(_ARROW_VERTICES) - (0, shift)
    marker = Path(corners[:, ::-1] if sideways else corners, _ARROW_PATH_CODES)
    return {"marker": marker, "ms": 2.4 * (1 - shift) * theme.text_size(), "mfc": "none"}


def _make_infinity_style() -> Style:
    return {
        "marker": theme.make_letter_marker("∞"),
        "ms": theme.text_size(),
        "mew": theme.text_size() / 30,
    }


def make_legend_entries(
    points: Sequence[Point], sideways: bool, unfinished: str = "no run finished"
) -> list[tuple[Line2D, str]]:
    """Returns the legend entries for the special marks among these points, such as predictions and
    lower bounds. `unfinished` is the label of an infinite mean."""
    special_marks = (
        (
            "prediction",
            _make_prediction_style(INK, sideways),
            any(math.isfinite(point.predicted) for point in points),
        ),
        (
            "lower bound",
            _make_arrow_style(sideways, shift=0.5),
            any(point.unfinished and math.isfinite(point.value) for point in points),
        ),
        (
            "cheapest that meets all bounds",
            make_cheapest_style(INK) | {"ms": 0.9 * theme.text_size()},
            any(point.cell.cheapest and math.isfinite(point.value) for point in points),
        ),
        (
            "infinite" if any(p.metric in PERCENTILES for p in points) else unfinished,
            _make_infinity_style(),
            any(math.isinf(point.value) for point in points),
        ),
        ("no value", {"marker": "x"}, any(math.isnan(point.value) for point in points)),
    )
    base_style: Style = {"color": INK, "ls": "none"}
    return [
        (Line2D([], [], **base_style | style), rename(name))
        for name, style, is_drawn in special_marks
        if is_drawn
    ]
