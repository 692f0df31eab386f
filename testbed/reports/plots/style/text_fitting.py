"""Fits text around the axes: wraps it by its measured width, and puts the legend above the panels,
where it covers no data."""

import textwrap
from collections.abc import Sequence
from functools import cache
from typing import Any

import matplotlib as mpl
import numpy as np
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import RendererAgg
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.legend import Legend
from matplotlib.lines import Line2D
from matplotlib.textpath import text_to_path
from matplotlib.transforms import ScaledTranslation

HANDLE, PAD, SPACING = 2.4, 0.5, 1.3
"""In a legend: the length of a line, its distance from the name, and that of two columns, in font
sizes."""
LONG_HANDLE = 3.6
"""The length of a line whose dashes must show on both sides of its marker."""
GAP = 0.07
"""Between title, legend, panels and footnote, in inches."""

Entries = Sequence[tuple[Any, str]]


def measure_text_width(text: str) -> float:
    """Returns the width of a text's longest line, in multiples of the font size."""
    return max(sum(map(_measure_letter_width, line)) for line in text.split("\n"))


@cache
def _measure_letter_width(letter: str) -> float:
    """Returns a letter's width in multiples of the font size. It is measured in matplotlib's own
    font, which is wider than the usual fonts of papers."""
    font = FontProperties(family=["DejaVu Sans"], size=100)
    measure = text_to_path.get_text_width_height_descent
    return float(measure(f"|{letter}|", font, False)[0] - measure("||", font, False)[0]) / 100


def measure_axes(axes: Axes) -> tuple[float, float]:
    """Returns the width and the height of some axes, in multiples of the font size."""
    font_pixels = mpl.rcParams["font.size"] * axes.figure.dpi / 72
    return axes.bbox.width / font_pixels, axes.bbox.height / font_pixels


def wrap_to_width(text: str, room: float) -> str:
    """Breaks a text into lines of at most `room` font sizes. A word is broken only if it is too
    long itself."""
    if measure_text_width(text) <= room:
        return text
    for letters in range(min(len(text), int(2.5 * room)), 4, -1):
        if (
            measure_text_width(folded := textwrap.fill(text, letters, break_on_hyphens=False))
            <= room
        ):
            return folded
    return text


def add_legend_above_panels(figure: Figure, panels: Sequence[Axes], entries: Entries) -> None:
    """Puts a legend between the title and the panels. The figure grows by the height of legend,
    title and footnote, so the panels keep their size. In a caller's figure, the first axes get
    the legend."""
    if panels[0].figure is not figure:
        if entries:
            add_legend_above_axes(panels[0], entries)
        return
    width, height = figure.get_size_inches()
    renderer = RendererAgg(1, 1, figure.dpi)  # type: ignore[no-untyped-call]

    def measure_height(artist: Any) -> float:
        return float(artist.get_window_extent(renderer).height / figure.dpi + GAP) if artist else 0

    texts = {text.get_text(): text for text in figure.texts}
    title, footnote = texts.get(figure.get_suptitle()), texts.get(figure.get_supxlabel())
    legend = _make_legend(figure, entries, 0.97 * width, loc="upper left") if entries else None
    head = measure_height(title) + GAP if title else 0
    above, below = (
        head + measure_height(legend),
        measure_height(footnote) + (GAP if footnote else 0),
    )
    total = above + height + below
    figure.set_figheight(total)
    for text, place in ((title, 1 - GAP / total), (footnote, GAP / total)):
        if text:
            text.set(y=place, in_layout=False)
    if legend:
        legend.set_bbox_to_anchor((0.015, 1 - (head + GAP / 2) / total))
    pad = mpl.rcParams["font.size"] / 72 / 2.5
    figure.set_layout_engine(
        "constrained",
        rect=(0, below / total, 0.99, height / total),
        wspace=0.04,
        w_pad=pad,
        h_pad=pad,
    )


def add_legend_above_axes(axes: Axes, entries: Entries) -> Legend:
    """Adds a legend above the axes and their title, no wider than the axes."""
    title = axes.get_title() or axes.get_title("left")
    lift = (0.4 + 1.6 * len(title.splitlines())) * mpl.rcParams["font.size"] / 72
    lift -= mpl.rcParams["axes.titlepad"] / 72  # only a wider pad, with claims in it, lifts more
    above = axes.title.get_transform() + ScaledTranslation(0, lift, axes.figure.dpi_scale_trans)
    width = axes.bbox.width / axes.figure.dpi
    return _make_legend(
        axes, entries, width, loc="lower left", bbox_to_anchor=(0, 1), bbox_transform=above
    )


def _differ_only_in_dashes(handles: Sequence[Any]) -> bool:
    """Returns whether two lines have the same marker, so that in grey only their dashes differ."""
    lines = [each for each in handles if isinstance(each, Line2D)]
    styles = {(line.get_marker(), line.get_linestyle()) for line in lines}
    markers = [marker for marker, _ in styles if marker not in ("", "None")]
    return len({*markers}) < len(markers)


def _make_legend(owner: Axes | Figure, entries: Entries, inches: float, **place: Any) -> Legend:
    """Adds a legend to the axes or figure, with as few rows as a width of `inches` allows."""
    room = 72 * inches / FontProperties(size=mpl.rcParams["legend.fontsize"]).get_size_in_points()
    handles = [artist for artist, _ in entries]
    length = LONG_HANDLE if _differ_only_in_dashes(handles) else HANDLE
    names = [wrap_to_width(name, room - length - PAD) for _, name in entries]
    widths = np.array([measure_text_width(name) + length + PAD + SPACING for name in names])
    for rows in range(1, len(names) + 1):
        columns = -(-len(names) // rows)
        if sum(map(max, np.array_split(widths, columns))) - SPACING <= room:
            break
    spacing: Any = {"handlelength": length, "handletextpad": PAD, "columnspacing": SPACING}
    spacing |= {"borderpad": 0, "borderaxespad": 0, "labelspacing": 0.3}
    return owner.legend(handles, names, ncols=columns, frameon=False, **spacing, **place)
