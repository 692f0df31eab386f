"""Defines the appearance of all plots: colours, markers, figure sizes, titles and footnotes.

The colours are those of Okabe & Ito (Color Universal Design, 2008), which colour-blind readers can
tell apart. Protocols also differ in marker and line style, so plots remain readable in greyscale.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from itertools import cycle
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

import matplotlib as mpl
import numpy as np
import scipy
from matplotlib.axes import Axes
from matplotlib.colors import to_hex, to_rgb
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.lines import Line2D
from matplotlib.path import Path as Outline
from matplotlib.textpath import TextPath
from matplotlib.ticker import FuncFormatter

from testbed.analysis import metrics
from testbed.reports.plots.style import fonts, renaming
from testbed.reports.plots.view import COLOURS, INK, PROTOCOL_ORDER, WIDTHS, View
from testbed.spelling import wrap_lines

MAX_CURVES = 8
"""The maximum number of curves in one panel."""
GREY = "#5f5f5f"
TEXT_SIZE = 12
"""The font size in points. It remains readable if a figure is scaled to a third of its width. Only
footnotes are smaller."""

STYLE: Any = {
    "font.size": TEXT_SIZE,
    "axes.titlesize": "medium",
    "axes.titley": 1.0,  # a fixed position saves measuring all tick labels
    "text.hinting": "no_hinting",  # it is slow, and does not show at this resolution
    "pdf.fonttype": 42,  # embedded TrueType; publishers reject the default, Type 3
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.edgecolor": GREY,
    "axes.labelcolor": INK,
    "xtick.color": INK,
    "ytick.color": INK,
    "grid.color": "#e4e4e4",
    "svg.hashsalt": "testbed",  # the same data gives the same file
    "text.parse_math": False,  # a protocol may be called `$x$`; formulas are written in Unicode
}
_PAPER: Any = {
    "font.size": 8,
    "legend.fontsize": 7,
    "lines.linewidth": 1.0,
    "lines.markersize": 4,
    "axes.linewidth": 0.6,
    **{f"{axis}tick.major.width": 0.6 for axis in "xy"},
}
"""The overrides of `STYLE` for a plot in a paper, which is printed without scaling."""
USER_AXES = "user_axes"
"""The size for `use_size` if a plot is drawn into axes that the user supplies."""


class SeriesStyle(NamedTuple):
    colour: str
    marker: str
    line: Any
    """A line style of matplotlib: a name, or an offset and a pattern of dashes."""


SeriesStyles = Mapping[tuple[str, str], SeriesStyle]
"""Styles by (protocol, variant), or by other pairs if a plot does not compare protocols."""

_LINES = ("-", "--", "-.", ":")
_FURTHER_DASHES = ((8, 2), (4, 1, 1, 1, 1, 1), (1, 3), (7, 1, 2.5, 1), (2.5, 3))
"""With these, each colour has its own dashes. The unit is the width of the line."""
_STYLES = tuple(map(SeriesStyle, COLOURS, "os^DvPX*h", cycle(_LINES)))
STYLE_COUNT = len(_STYLES)


def nth_style(index: int) -> SeriesStyle:
    """Returns the style with this index, for series that are not protocols. Among the first 36,
    those with the same colour and marker have different lines."""
    return _STYLES[index % STYLE_COUNT]._replace(line=_LINES[index % len(_LINES)])


def protocol_style(protocol: str, others: Sequence[str] = ()) -> SeriesStyle:
    """Returns a protocol's style. Those in `PROTOCOL_ORDER` have the same style in every plot. Any
    other protocol gets one that the `others` in the plot do not use, if possible."""
    if protocol in PROTOCOL_ORDER:
        return _STYLES[PROTOCOL_ORDER.index(protocol)]
    unlisted = sorted({*others, protocol} - set(PROTOCOL_ORDER))
    pairs = list(zip(PROTOCOL_ORDER, _STYLES, strict=True))
    # The first two styles are reused last, because their protocols appear in most plots.
    free = [style for name, style in (*pairs[2:], *pairs[:2]) if name not in others]
    # If all styles are taken, reuse those of the protocols that `named_lines` turns grey first.
    free = free or [*_STYLES[2:4], *_STYLES[7:3:-1]]
    return free[unlisted.index(protocol) % len(free)]


def has_fixed_style(protocol: str) -> bool:
    """Returns whether a protocol is in `PROTOCOL_ORDER`, and so has a fixed style."""
    return protocol in PROTOCOL_ORDER


def variant_styles(
    series: Sequence[tuple[str, str]], categories: Sequence[str] = ()
) -> dict[tuple[str, str], SeriesStyle]:
    """Returns a style for each (protocol, variant). All variants of a protocol have its colour.

    The first variant also has the protocol's marker and line, and the others have different ones.
    If the pairs begin with something other than protocols, `categories` lists its values, which get
    the styles in that order.
    """
    names = list(dict.fromkeys(name for name, _ in series))
    styles = {}
    for name in names:
        base = nth_style(categories.index(name)) if categories else protocol_style(name, names)
        variants = [key for key in series if key[0] == name]
        for index, key in enumerate(variants, _STYLES.index(base)):
            styles[key] = nth_style(index)._replace(colour=base.colour)
    return styles


def line_styles(series: Sequence[tuple[str, str]]) -> dict[tuple[str, str], SeriesStyle]:
    """Returns a style for each (protocol, variant), for lines without markers. The variants of a
    protocol share its colour, unless it is the only protocol or has too many of them."""
    variants = Counter(protocol for protocol, _ in series)
    if not (len(variants) == 1 < len(series) or max(variants.values(), default=0) > len(_LINES)):
        return variant_styles(series)
    lines = [*_LINES, *((0, dashes) for dashes in _FURTHER_DASHES)]
    styles = {}
    for index, key in enumerate(series):
        line = lines[(index + index // STYLE_COUNT) % len(lines)]
        styles[key] = nth_style(index)._replace(line=line)
    return styles


def choose_marker_fill(evidence: str, style: SeriesStyle) -> str:
    """Returns the colour that fills a marker. Markers of simulated runs are hollow."""
    return style.colour if evidence == "emulated" else "white"


def tint(colour: str, strength: float) -> str:
    """Returns a colour mixed with white. Unlike a transparent one, it does not darken where marks
    cross."""
    red, green, blue = (1 - strength * (1 - part) for part in to_rgb(colour))
    return to_hex((red, green, blue))


def make_letter_marker(letter: str) -> Outline:
    """Returns the outline of a letter, for use as a marker."""
    outline = TextPath((0, 0), letter, prop=FontProperties(family=["DejaVu Sans"]))
    centre = outline.get_extents().get_points().mean(axis=0)
    return Outline(outline.vertices - centre, outline.codes)


HOLLOW = (Line2D([], [], color=GREY, marker="o", mfc="white", lw=0.9), "hollow: simulated")
"""The entry of a legend that explains hollow markers."""


def evidence_label(evidence: str, every: Iterable[str]) -> str:
    """Returns the suffix ", emulated" or ", simulated" for the name of a series. `every` lists the
    evidence of all series in the plot; if they are all the same, the suffix is empty."""
    return "" if set(every) <= {evidence} else f", {evidence}"


def join_distinct(values: Iterable[Any], word: str = "or") -> str:
    """Joins the distinct values in sorted order, as in `2 or 4`."""
    return f" {word} ".join(map(str, sorted(set(values))))


def format_range(counts: Iterable[int]) -> str:
    """Formats the range of some counts: `8 to 10`, or `10` if all are the same."""
    ends = sorted(set(counts))
    return f"{ends[0]} to {ends[-1]}" if len(ends) > 1 else f"{ends[0]}"


def describe_omitted_groups(count: int) -> str:
    """Returns a sentence that `count` groups of runs are not drawn; "" for 0."""
    return f" Not drawn: {count} more group{'s' if count > 1 else ''} of runs." if count else ""


_size: ContextVar[str] = ContextVar("size", default="")


@contextmanager
def use_size(size: str) -> Iterator[None]:
    """Sets the size of the plots drawn in this context: a key of `WIDTHS`, `USER_AXES`, or ""
    for the screen."""
    token = _size.set(size)
    try:
        yield
    finally:
        _size.reset(token)


def paper_size() -> str:
    """Returns the current size for a paper, "column" or "page"; "" if the plot is not for a
    paper."""
    return _size.get() if paper_width() else ""


def paper_width() -> float | None:
    return WIDTHS.get(_size.get())


def text_size() -> float:
    """Returns the font size in points, inside `style_context`."""
    return float(mpl.rcParams["font.size"])


def scale_mark(points: float) -> float:
    """Scales the width of a line or marker on the screen with the text, as for a paper."""
    return points * text_size() / TEXT_SIZE


@contextmanager
def style_context() -> Iterator[None]:
    """Makes matplotlib use the testbed's style at the current size, in this context."""
    style = STYLE | _PAPER if paper_size() else STYLE
    if _size.get() == USER_AXES:
        style = {"text.parse_math": False}
    with mpl.rc_context(style), fonts.hide_glyph_warnings():
        yield


_Canvases = dict[Figure, list[Axes]]
_canvases: ContextVar[tuple[_Canvases, Mapping[int, Sequence[Axes]]]] = ContextVar("canvases")


@contextmanager
def collect_canvases(user_axes: Mapping[int, Sequence[Axes]] | None = None) -> Iterator[_Canvases]:
    """Yields a dict that collects the figures and axes that `make_grid_canvas` creates in this
    context. If `user_axes` has the key n, its nth call (from 0) returns these axes instead of new
    ones. The title and footnote then go to a figure that is never shown."""
    canvases: _Canvases = {}
    token = _canvases.set((canvases, user_axes or {}))
    try:
        yield canvases
    finally:
        _canvases.reset(token)


def make_canvas(
    columns: int = 1,
    *,
    rows: int = 1,
    width: float = 7.4,
    height: float = 4.9,
    shared: bool = True,
) -> tuple[Figure, Any]:
    """Makes a figure, and returns it with its axes: a list, row by row, if there are several.

    With `shared`, the panels of a single row share their y axis. For a paper, the figure is scaled
    to the paper's width, and at column width the panels are stacked vertically.
    """
    positions = [divmod(index, columns) for index in range(rows * columns)]
    if paper := paper_width():
        is_stacked = paper_size() == "column"
        positions = [(index, 0) for index in range(len(positions))] if is_stacked else positions
        # Text shrinks to two thirds, and title and footnote need no room.
        width, height = paper, height / 2 * (columns if is_stacked else 1.2)
    figure, axes = make_grid_canvas(positions, width, height)
    if shared and rows == 1:
        for other, (_, column) in zip(axes[1:], positions[1:], strict=True):
            if not other.get_shared_y_axes().get_siblings(other)[1:]:
                other.sharey(axes[0])
            if column and other.figure is figure:
                other.tick_params(which="both", labelleft=False)
    return figure, (axes[0] if len(axes) == 1 else axes)


def make_grid_canvas(
    positions: Sequence[tuple[int, int]], width: float, height: float
) -> tuple[Figure, list[Axes]]:
    """Makes a figure of this size in inches, and returns it with axes at each (row, column)."""
    canvases, user_axes = _canvases.get(({}, {}))
    with style_context():
        figure = Figure(figsize=(width, height), layout="constrained")
        rows, columns = (1 + max(each) for each in zip(*positions, strict=True))
        grid = figure.add_gridspec(rows, columns)
        axes = [figure.add_subplot(grid[position]) for position in positions]
        canvases[figure] = axes = [*user_axes.get(len(canvases), axes)]
        for one in axes:
            one.grid(True, which="major", linewidth=text_size() / 15, color=STYLE["grid.color"])
            one.set_axisbelow(True)
    return figure, axes


def wrap(text: str, columns: int) -> str:
    """Breaks lines at spaces only, so that names stay whole."""
    return "\n".join(wrap_lines(text, columns))


_title: ContextVar[str] = ContextVar("title", default="")
_note: ContextVar[str] = ContextVar("note", default="")


@contextmanager
def use_texts(view: View) -> Iterator[None]:
    """Gives the view's title and note to the plots that are drawn in this context."""
    title_token, note_token = _title.set(view.title), _note.set(view.note)
    try:
        yield
    finally:
        _title.reset(title_token)
        _note.reset(note_token)


@contextmanager
def extend_note(text: str) -> Iterator[None]:
    """Adds a sentence to the note that begins the footnotes in this context."""
    token = _note.set(f"{_note.get()} {text}".lstrip())
    try:
        yield
    finally:
        _note.reset(token)


def set_title(figure: Figure, claim: str, summary: str) -> None:
    """Sets a figure's title to the user's title, or else to `summary` and the claim's ID. A
    plot for a paper gets only a user's title."""
    if paper_size() and not _title.get():
        return
    title = _title.get() or summary[:1].upper() + summary[1:] + (f" ({claim})" if claim else "")
    size = text_size() + 1 if paper_size() else TEXT_SIZE + 2
    title = wrap(title, int(figure.get_figwidth() * 8.5 * ((TEXT_SIZE + 2) / size)))
    figure.suptitle(title, x=0.012, ha="left", fontsize=size, fontweight="bold", color=INK)


captions: WeakKeyDictionary[Figure, str] = WeakKeyDictionary()
"""The footnote of each figure, also of one for a paper, which does not show it."""


def set_footnote(figure: Figure, text: str) -> None:
    """Writes a footnote below the axes, and stores it in `captions`. In a plot for a paper it is
    only stored."""
    captions[figure] = text = renaming.explain_labels(f"{_note.get()} {text}".lstrip())
    if paper_size():
        return
    columns = int(figure.get_figwidth() * 15.5)
    figure.supxlabel(wrap(text, columns), x=0.012, ha="left", fontsize=8.5, color=GREY)


def collect_legend_entries(axes: Axes, evidence: Iterable[str]) -> list[tuple[Any, str]]:
    """Returns the legend entries of the axes, each label once. If `evidence` includes simulated
    runs, an entry explains their hollow markers."""
    handles, labels = axes.get_legend_handles_labels()
    once: dict[str, Any] = {}
    for label, handle in zip(labels, handles, strict=True):
        once.setdefault(label, handle)
    hollow = [HOLLOW] if "simulated" in set(evidence) else []
    return [*((artist, label) for label, artist in once.items()), *hollow]


def append_unit(words: str, metric: str) -> str:
    """Appends a metric's unit to an axis label: `time to the last node (rounds)`.

    A gossip period is what the lecture calls a round.
    """
    return f"{words} ({metrics.load(metric).UNIT.replace('period', 'round')})"


def format_percent(fraction: float, _: object = None) -> str:
    """Formats a fraction (0..1) as a percentage, such as 0.5% or 50%."""
    return f"{100 * fraction:.3g}%"


def make_percent_formatter() -> FuncFormatter:
    """Returns a tick formatter that shows fractions as percentages."""
    return FuncFormatter(format_percent)


def format_tick(value: float, _: object = None) -> str:
    """Formats a tick label with thousands separators: 1,024 or 0.5."""
    return f"{value:,.10g}"


def spread_labels(positions: Sequence[float], gap: float) -> list[float]:
    """Moves ascending positions as little as possible (least squares) until they are at least `gap`
    apart.

    `spread_labels([0.0, 0.1, 0.9], 0.2) = [-0.05, 0.15, 0.9]`.
    """
    steps = gap * np.arange(len(positions))
    return list(scipy.optimize.isotonic_regression(np.asarray(positions) - steps).x + steps)
