"""The labels that the plots of live gossip share: the settings in which lines differ, and the names
of faults and link changes."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

lazy from matplotlib import rcParams
lazy from matplotlib.axes import Axes
lazy from matplotlib.transforms import ScaledTranslation

lazy from testbed.evaluation.rows import row_settings
lazy from testbed.reports.plots.style import text_fitting, theme

_MAX_ROWS = 6
"""More rows of labels would take more room than a panel at column width."""
_FONT_SIZE, _ROW_HEIGHT = 0.85, 1.15
"""The labels' font size and the height of a row, relative to the normal font size."""
_GAP = 0.3
"""The space on each side of a label and below the first row, relative to the normal font size."""


class Mark(NamedTuple):
    """A change at the position `x`, in the colour of the line that it concerns."""

    x: float
    text: str
    colour: str
    concerns_all: bool = True
    """Whether a dotted line may cross the whole panel. Otherwise the caller marks its own line."""


def name_line(protocol: str, own: Mapping[str, Any], every: Sequence[Mapping[str, Any]]) -> str:
    """Returns a protocol with those of its `own` settings for which any line has another value,
    whichever protocol that line has."""
    differing = {}
    for key, value in own.items():
        if value not in (None, "") and any(other.get(key, value) != value for other in every):
            differing[key] = value
    return row_settings.format_label(protocol, row_settings.format_settings(differing))


def mark_changes(axes: Axes, marks: Iterable[Mark], width: float) -> tuple[float, int]:
    """Draws a dotted line for each change, and labels it above the axes, where it covers no data.
    `width` is that of the axes, in multiples of the font size. Call it once the x axis is final.
    Returns the labels' height in inches, and the number of those for which there was no room."""
    to_fraction = axes.transScale + axes.transLimits
    colours: dict[tuple[float, str], set[str]] = {}
    for x, text, colour, concerns_all in sorted(marks):
        if concerns_all:
            axes.axvline(x, color=colour, linewidth=theme.scale_mark(0.9), linestyle=":")
        place = width * float(to_fraction.transform((x, 1))[0])
        # Equal changes of several lines share a label if they are less than a letter apart.
        key = next((k for k in reversed(colours) if k[1] == text and place - k[0] < 1), None)
        colours.setdefault(key or (place, text), set()).add(colour)
    size, omitted = theme.text_size(), 0
    placed: list[tuple[float, float, int]] = []
    stems: list[tuple[float, int, str]] = []
    # From right to left, so that a label passes above the lines of later changes if possible.
    for (place, text), own_colours in reversed(colours.items()):
        text = text_fitting.wrap_to_width(text, width / _FONT_SIZE)
        length = _FONT_SIZE * text_fitting.measure_text_width(text) + 2 * _GAP
        # A label begins at its line. If it has no room there, it ends at the line.
        ends_at_line = place + length > width and length <= place
        left = place - length if ends_at_line else max(0, min(place, width - length))
        taken = {row for a, b, row in placed if a < left + length and left < b}
        lines = len(text.splitlines())
        free = [r for r in range(_MAX_ROWS - lines + 1) if taken.isdisjoint(range(r, r + lines))]
        if not free:
            omitted += 1
            continue
        row = next((row for row in free if row > max(taken, default=-1)), free[0])
        placed += [(left, left + length, row + line) for line in range(lines)]
        colour = min(own_colours) if len(own_colours) == 1 else theme.GREY
        stems.append((place, row, colour))
        x, gap = (place, -_GAP) if ends_at_line else (left, _GAP)
        axes.annotate(
            text,
            (x / width, 1),
            (size * gap, size * (_GAP + _ROW_HEIGHT * row)),
            "axes fraction",
            "offset points",
            ha="right" if ends_at_line else "left",
            va="bottom",
            color=colour,
            fontsize=_FONT_SIZE * size,
            bbox={"facecolor": "white", "edgecolor": "none", "pad": 0},
        )
    for place, row, colour in stems:
        covered = {each for a, b, each in placed if a + _GAP / 2 < place < b - _GAP / 2}
        _draw_stem(axes, place / width, row, covered, colour)
    rows = max((row + 1 for _, _, row in placed), default=0)
    points = size * _ROW_HEIGHT * rows
    # The pad lifts a title or legend above the labels.
    axes.set_title(axes.get_title(), pad=rcParams["axes.titlepad"] + points)
    return points / 72, omitted


def _draw_stem(axes: Axes, x: float, row: int, covered: set[int], colour: str) -> None:
    """Draws a line from the top of the axes to the label in a `row`, and omits it in the rows that
    are `covered` by a label. `x` is a fraction of the axes' width."""
    size = theme.text_size()
    style = {"arrowstyle": "-", "color": colour, "lw": theme.scale_mark(0.6)}
    style |= {"shrinkA": 0, "shrinkB": 0}
    # Row -1 is the gap above the axes.
    for is_covered, group in groupby(range(-1, row + 1), covered.__contains__):
        if is_covered:
            continue
        rows = [*group]
        bottom = size * max(0, _GAP + _ROW_HEIGHT * rows[0])
        top = size * (_GAP + _ROW_HEIGHT * (rows[-1] + 1))
        lifted = axes.transAxes + ScaledTranslation(0, bottom / 72, axes.figure.dpi_scale_trans)
        axes.annotate(
            "", (x, 1), (0, top - bottom), lifted, "offset points", arrowprops=style, zorder=2
        )


def describe_omitted_labels(count: int) -> str:
    """Returns a sentence on the labels for which `mark_changes` had no room; "" for 0."""
    return f"Changes without room for a label: {count}." if count else ""
