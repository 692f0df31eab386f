"""How every plot looks: colours that everyone can tell apart, also in grey, and the texts that each
plot must have.

Colours are those of Okabe & Ito (Color Universal Design, 2008); protocols also differ in marker and
line, so that nothing depends on colour alone.
"""

import math
import re
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from functools import partial
from io import BytesIO
from itertools import cycle
from pathlib import Path
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

import matplotlib as mpl
import numpy as np
import scipy
from matplotlib.axes import Axes
from matplotlib.axis import Axis
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.colors import to_hex, to_rgb
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.lines import Line2D
from matplotlib.path import Path as Outline
from matplotlib.textpath import TextPath
from matplotlib.ticker import FuncFormatter, LogFormatterSciNotation
from numpy.typing import ArrayLike

from testbed.analysis import metrics
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.reports.plots.style import fonts, renaming
from testbed.reports.plots.view import COLOURS, FORMATS, INK, PROTOCOL_ORDER, WIDTHS, View
from testbed.spelling import wrap_lines

Begun = Callable[[Callable[[], bytes]], AbstractContextManager[Callable[[], bytes]]]
"""A context manager that starts a task, perhaps on another processor, and yields a function that
waits for its result. An example is `testbed.runner.workers.background.in_background`."""


ROOM = 8
"""The most curves in one panel."""
LEVEL = 0.95
"""Of the intervals of means."""
GREY = "#5f5f5f"
DPI = 160
COMPRESSION = 3
"""zlib's level for PNG. The usual 6 takes twice as long, and saves next to nothing."""
TEXT = 12
"""Size of text, in points: it can be read at a third of the figure's width. Only footnotes are
smaller."""

STYLE: Any = {
    "font.size": TEXT,
    "axes.titlesize": "medium",
    "axes.titley": 1.0,  # or each drawing measures all tick labels to place the title
    "text.hinting": "no_hinting",  # it is slow, and does not show at this resolution
    "pdf.fonttype": 42,  # embedded TrueType; publishers refuse the default, Type 3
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
"""What differs in a plot for a paper, which is printed at its own size."""
PRINT_DPI = 400
LENT = "lent"
"""The size of a plot in a caller's axes."""


class SeriesStyle(NamedTuple):
    colour: str
    marker: str
    line: str


Looks = Mapping[tuple[str, str], SeriesStyle]
"""By (protocol, variant), or by other pairs if a plot is not about protocols."""

_STYLES = tuple(map(SeriesStyle, COLOURS, "os^DvPX*h", cycle(("-", "--", "-.", ":"))))
STYLES = len(_STYLES)


def nth_style(place: int) -> SeriesStyle:
    """Returns the style with this index, cycling through all styles. It is for series that are not
    protocols."""
    return _STYLES[place % len(_STYLES)]


def protocol_style(protocol: str, others: Sequence[str] = ()) -> SeriesStyle:
    """Returns a protocol's style, which is the same in every plot. A user's own protocol gets one
    that the `others` leave free, if possible."""
    if protocol in PROTOCOL_ORDER:
        return _STYLES[PROTOCOL_ORDER.index(protocol)]
    strangers = sorted({*others, protocol} - set(PROTOCOL_ORDER))
    pairs = list(zip(PROTOCOL_ORDER, _STYLES, strict=True))
    # The styles of the main claim's two protocols are given away last, because many plots show
    # these protocols one after the other.
    free = [shown for known, shown in (*pairs[2:], *pairs[:2]) if known not in others]
    # Beside all known protocols, `named_lines` draws these in grey first.
    free = free or [*_STYLES[2:4], *_STYLES[7:3:-1]]
    return free[strangers.index(protocol) % len(free)]


def is_shipped(protocol: str) -> bool:
    """Returns whether a protocol is in `PROTOCOL_ORDER`, and so has a fixed style."""
    return protocol in PROTOCOL_ORDER


def variant_styles(
    arms: Sequence[tuple[str, str]], ways: Sequence[str] = ()
) -> dict[tuple[str, str], SeriesStyle]:
    """Returns a style for each (protocol, variant). All variants of a protocol have its colour.

    The first variant also has the protocol's marker and line, the others have different ones. Where
    something other than protocols has variants, `ways` names it, and gets the styles in turn.
    """
    owners = list(dict.fromkeys(owner for owner, _ in arms))
    shown = {}
    for owner in owners:
        own = nth_style(ways.index(owner)) if ways else protocol_style(owner, owners)
        place = _STYLES.index(own)
        alike = [arm for arm in arms if arm[0] == owner]
        for further, arm in enumerate(alike):
            other = nth_style(place + further)
            shown[arm] = SeriesStyle(own.colour, other.marker, other.line)
    return shown


def line_styles(arms: Sequence[tuple[str, str]]) -> dict[tuple[str, str], SeriesStyle]:
    """Returns a style for each (protocol, variant). The variants of a protocol share its colour,
    unless it is the only protocol."""
    if len({protocol for protocol, _ in arms}) == 1 < len(arms):
        return {arm: nth_style(place) for place, arm in enumerate(arms)}
    return variant_styles(arms)


def choose_marker_fill(evidence: str, look: SeriesStyle) -> str:
    """Returns the colour that fills a marker. Markers of simulated runs are hollow."""
    return look.colour if evidence == "emulated" else "white"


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
    """Returns the suffix ", emulated" or ", simulated" for a series' name; "" if `every` series has
    the same evidence."""
    return "" if set(every) <= {evidence} else f", {evidence}"


def join_distinct(values: Iterable[Any], word: str = "or") -> str:
    """Joins the distinct values in sorted order, as in `2 or 4`."""
    return f" {word} ".join(map(str, sorted(set(values))))


def span(counts: Iterable[int]) -> str:
    """Formats the range of some counts: `8 to 10`, or `10` if all are the same."""
    ends = sorted(set(counts))
    return f"{ends[0]} to {ends[-1]}" if len(ends) > 1 else f"{ends[0]}"


def describe_run_counts(counts: Iterable[int], level: float | None = None) -> str:
    """Returns a phrase on the number of runs behind a plot's means: `Means of 8 or 10 runs`.
    `level` is that of their intervals, if it shows some; single runs have none."""
    different = set(counts)
    if different == {1}:
        return "Single runs"
    intervals = "" if level is None else f", with {level:.0%} CIs"
    return f"Means of {join_distinct(different)} runs{intervals}"


def left_out(count: int) -> str:
    """Returns a sentence that `count` groups of runs are not drawn; "" for 0."""
    return f" Not drawn: {count} more group{'s' if count > 1 else ''} of runs." if count else ""


_size: ContextVar[str] = ContextVar("size", default="")


@contextmanager
def use_size(size: str) -> Iterator[None]:
    """Sets the size of the plots drawn in this context: a key of `WIDTHS`, `LENT`, or "" for the
    screen."""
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
    return points * text_size() / TEXT


@contextmanager
def style_context() -> Iterator[None]:
    """Makes matplotlib use the testbed's style at the current size, in this context."""
    style = STYLE | _PAPER if paper_size() else STYLE
    if _size.get() == LENT:
        style = {"text.parse_math": False}
    with mpl.rc_context(style), fonts.hide_glyph_warnings():
        yield


_Made = dict[Figure, list[Axes]]
_canvases: ContextVar[tuple[_Made, Mapping[int, Sequence[Axes]]]] = ContextVar("canvases")


@contextmanager
def collect_canvases(lent: Mapping[int, Sequence[Axes]] | None = None) -> Iterator[_Made]:
    """Yields a dict that collects the figures and axes that `make_grid_canvas` makes in this
    context. `lent` are a user's axes for some of its calls, by their number. The figure of such a
    call takes the title and the footnote, and is not used."""
    made: _Made = {}
    token = _canvases.set((made, lent or {}))
    try:
        yield made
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

    One row shares its y, if it is `shared`. For a paper, the figure is scaled to the paper's width,
    and in one column the panels stand below each other.
    """
    places = [divmod(place, columns) for place in range(rows * columns)]
    if paper := paper_width():
        is_stacked = paper_size() == "column"
        places = [(place, 0) for place in range(len(places))] if is_stacked else places
        # Text shrinks to two thirds, and title and footnote need no room.
        width, height = paper, height / 2 * (columns if is_stacked else 1.2)
    figure, axes = make_grid_canvas(places, width, height)
    for other, (_, column) in (
        zip(axes[1:], places[1:], strict=True) if shared and rows == 1 else ()
    ):
        if not other.get_shared_y_axes().get_siblings(other)[1:]:
            other.sharey(axes[0])
        if column and other.figure is figure:
            other.tick_params(which="both", labelleft=False)
    return figure, (axes[0] if len(axes) == 1 else axes)


def make_grid_canvas(
    places: Sequence[tuple[int, int]], width: float, height: float
) -> tuple[Figure, list[Axes]]:
    """Makes a figure of this size in inches, and returns it with axes at each (row, column)."""
    made, lent = _canvases.get(({}, {}))
    with style_context():
        figure = Figure(figsize=(width, height), layout="constrained")
        rows, columns = (1 + max(each) for each in zip(*places, strict=True))
        grid = figure.add_gridspec(rows, columns)
        axes = [figure.add_subplot(grid[place]) for place in places]
        made[figure] = axes = [*lent.get(len(made), axes)]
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


def set_title(figure: Figure, claim: str, says: str) -> None:
    """Sets a figure's title to the user's title, or else to the text `says` and the claim's id. A
    plot for a paper gets only a user's title."""
    if paper_size() and not _title.get():
        return
    head = _title.get() or says[:1].upper() + says[1:] + (f" ({claim})" if claim else "")
    size = text_size() + 1 if paper_size() else TEXT + 2
    head = wrap(head, int(figure.get_figwidth() * 8.5 * ((TEXT + 2) / size)))
    figure.suptitle(head, x=0.012, ha="left", fontsize=size, fontweight="bold", color=INK)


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


def estimate_mean(values: ArrayLike) -> Estimate:
    """Returns the mean of some values with its standard error, which is 0 for a single value."""
    samples = np.asarray(values, dtype=float)
    return estimates.mean(samples) if len(samples) > 1 else Estimate(float(samples[0]), 0.0)


def make_interval_columns(column: str, mean: Estimate) -> dict[str, float]:
    """Returns a mean and the ends of its interval as the table columns `column`, `column_low` and
    `column_high`."""
    low, high = mean.interval(LEVEL)
    return {column: mean.value, f"{column}_low": low, f"{column}_high": high}


def draw_intervals(
    axes: Axes, at: ArrayLike, means: Iterable[Estimate], look: SeriesStyle, **more: Any
) -> Any:
    """Draws means with their intervals at the places `at`."""
    numbers = [(mean.value, *mean.interval(LEVEL)) for mean in means]
    middle, low, high = np.array(numbers, dtype=float).reshape(-1, 3).T
    style: dict[str, Any] = {"marker": look.marker, "ls": look.line, "color": look.colour}
    style |= {"capsize": 3, **more}
    errors = np.abs([middle - low, high - middle])
    return axes.errorbar(at, middle, yerr=errors, **style)


def append_unit(words: str, metric: str) -> str:
    """Appends a metric's unit to an axis label: `time to the last node (rounds)`.

    A gossip period is what the lecture calls a round.
    """
    return f"{words} ({metrics.load(metric).UNIT.replace('period', 'round')})"


def format_percent(share: float, _: object = None) -> str:
    """Formats a share (0..1) as a percentage, such as 0.5% or 50%."""
    return f"{100 * share:.3g}%"


def make_percent_formatter() -> FuncFormatter:
    """Returns a tick formatter that shows shares as percentages."""
    return FuncFormatter(format_percent)


def format_tick(value: float, _: object = None) -> str:
    """Formats a number on an axis as sizes are formatted: 1,024 or 0.5."""
    return f"{value:,.10g}"


def spread_labels(places: Sequence[float], gap: float) -> list[float]:
    """Moves ascending places as little as possible (least squares) until they are at least `gap`
    apart.

    `spread_labels([0.0, 0.1, 0.9], 0.2) = [-0.05, 0.15, 0.9]`.
    """
    steps = gap * np.arange(len(places))
    return list(scipy.optimize.isotonic_regression(np.asarray(places) - steps).x + steps)


def known(value: Any) -> bool:
    """Returns whether a value is neither None nor NaN. In the table of runs, an option that a
    protocol lacks is NaN."""
    return not (value is None or (isinstance(value, float) and math.isnan(value)))


def save(
    figure: Figure,
    path: Path,
    start_task: Begun = nullcontext,
    formats: Sequence[str] = FORMATS,
) -> list[Path]:
    """Writes the figure to `path` in each format, and returns the files. The last format is
    rendered through `start_task`, so that another processor can do that meanwhile."""
    files = [path.with_suffix(f".{each}") for each in formats]
    for file, content in zip(files, render(figure, formats, start_task), strict=True):
        write_atomically(file, partial(Path.write_bytes, data=content))
    return files


def render(figure: Figure, formats: Sequence[str], start_task: Begun = nullcontext) -> list[bytes]:
    """Fixes the figure's layout, and returns the content of its file in each format."""
    FigureCanvasAgg(figure)  # it keeps its renderer, so texts are measured once for layout and PNG
    with style_context():
        use_unicode_powers(figure.axes)
        fonts.add_fallback_fonts(figure)
        if "pdf" in formats and fonts.has_postscript_font(figure):
            mpl.rcParams["pdf.fonttype"] = 3  # matplotlib would embed it as if it were TrueType
        if engine := figure.get_layout_engine():
            # Once for both files: otherwise each would compute the layout again, and draw
            # everything twice.
            figure.set_dpi(DPI)
            engine.execute(figure)
            figure.set_layout_engine(None)
        for axes in figure.axes:
            for axis, along in ((axes.xaxis, "x"), (axes.yaxis, "y")):
                _hide_overlapping_labels(axis, along)
        with start_task(partial(_render_figure, figure, formats[-1])) as wait_for_last:
            return [*(_render_figure(figure, each) for each in formats[:-1]), wait_for_last()]


class _Powers(LogFormatterSciNotation):
    """The labels of a logarithmic axis in Unicode, because `STYLE` typesets no formulas."""

    RAISED = str.maketrans("-0123456789.", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹˙")

    def __call__(self, x: float, pos: int | None = None) -> str:
        text = super().__call__(x, pos).removeprefix(r"$\mathdefault{").removesuffix("}$")
        text = text.replace(r"\times", "\N{MULTIPLICATION SIGN}")
        return re.sub(r"\^\{(.*?)\}", lambda power: power[1].translate(self.RAISED), text)


def use_unicode_powers(panels: Iterable[Axes]) -> None:
    """Makes the logarithmic axes of these panels write powers in Unicode, and not as formulas."""
    for axes in panels:
        _replace_power_formatters(axes.xaxis)
        _replace_power_formatters(axes.yaxis)


def _replace_power_formatters(axis: Axis) -> None:
    for ticker in (axis.major, axis.minor):
        if isinstance(ticker.formatter, LogFormatterSciNotation):
            base = getattr(axis.get_transform(), "base", 10)
            ticker.formatter = _Powers(base, ticker.formatter.labelOnlyBase)
            ticker.formatter.set_axis(axis)


def _render_figure(figure: Figure, file_format: str) -> bytes:
    """Returns a figure as the bytes of a file. They have no date, so that the same data gives the
    same file."""
    options: dict[str, Any] = {
        "png": {
            "dpi": PRINT_DPI if paper_size() else DPI,
            # For readers who cannot see the plot.
            "metadata": {"Title": figure.get_suptitle().replace("\n", " ")},
            "pil_kwargs": {"compress_level": COMPRESSION},
        },
        "svg": {"metadata": {"Date": None}},
        "pdf": {"metadata": {"CreationDate": None}},
    }
    file = BytesIO()
    figure.savefig(file, format=file_format, **options[file_format])
    return file.getvalue()


LABEL_GAP = 4.0
"""The least distance between two labels of an axis, in pixels."""


def _hide_overlapping_labels(axis: Axis, along: str) -> None:
    """Hides each tick label that would overlap the previous one."""
    end = -math.inf
    ticks = sorted(axis.get_major_ticks(), key=lambda tick: tick.get_loc())
    for tick in reversed(ticks) if axis.get_inverted() else ticks:
        box = tick.label1.get_window_extent()
        low, high = sorted((getattr(box, f"{along}0"), getattr(box, f"{along}1")))
        if low == high or not tick.label1.get_visible():
            continue
        if low < end + LABEL_GAP:
            tick.label1.set_visible(False)
        else:
            end = high


def write_atomically(file: Path, write: Callable[[Path], object]) -> None:
    """Writes a file under another name until it is complete, so that a killed command leaves no
    half plot. An existing file keeps its mode."""
    if file.is_file() or not file.exists():  # a symbolic link stays, unless it leads to a device
        file = file.resolve()
    beside = file.with_name(f".partial-{file.name}")
    try:
        write(beside)
        with suppress(OSError):  # vfat has no modes
            if file.is_file():
                shutil.copymode(file, beside)
        beside.rename(file)
    finally:
        beside.unlink(missing_ok=True)
