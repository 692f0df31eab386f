"""Renders figures as PNG, SVG or PDF, and writes them to files."""

import math
import re
import shutil
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any

import matplotlib as mpl
from matplotlib.axes import Axes
from matplotlib.axis import Axis
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.ticker import LogFormatterSciNotation

from testbed.reports.plots.style import fonts
from testbed.reports.plots.style.theme import paper_size, style_context
from testbed.reports.plots.view import FORMATS

TaskStarter = Callable[[Callable[[], bytes]], AbstractContextManager[Callable[[], bytes]]]
"""A context manager that starts a task, perhaps on another CPU core, and yields a function that
waits for its result. An example is `testbed.runner.workers.background.in_background`."""
DPI = 160
PRINT_DPI = 400
"""The resolution of a plot that is sized for a printed paper."""
COMPRESSION = 3
"""zlib's level for PNG. The default level of 6 takes twice as long, and makes the files only
slightly smaller."""
LABEL_GAP = 4.0
"""The minimum distance between two labels of an axis, in pixels."""


def save(
    figure: Figure,
    path: Path,
    start_task: TaskStarter = nullcontext,
    formats: Sequence[str] = FORMATS,
) -> list[Path]:
    """Writes the figure to `path` in each format, and returns the files. The last format is
    rendered through `start_task`, so that another CPU core can render it in parallel."""
    files = [path.with_suffix(f".{each}") for each in formats]
    for file, content in zip(files, render(figure, formats, start_task), strict=True):
        write_atomically(file, partial(Path.write_bytes, data=content))
    return files


def render(
    figure: Figure, formats: Sequence[str], start_task: TaskStarter = nullcontext
) -> list[bytes]:
    """Computes and freezes the figure's layout, and returns the content of its file in each
    format."""
    FigureCanvasAgg(figure)  # it keeps its renderer, so texts are measured once for layout and PNG
    with style_context():
        use_unicode_powers(figure.axes)
        fonts.add_fallback_fonts(figure)
        if "pdf" in formats and fonts.has_postscript_font(figure):
            # Use Type 3 fonts, because matplotlib would otherwise embed a PostScript font as if it
            # were TrueType.
            mpl.rcParams["pdf.fonttype"] = 3
        if engine := figure.get_layout_engine():
            # Compute the layout once. Otherwise each format would repeat that, which takes an
            # additional drawing pass.
            figure.set_dpi(DPI)
            engine.execute(figure)
            figure.set_layout_engine(None)
        for axes in figure.axes:
            for axis, axis_name in ((axes.xaxis, "x"), (axes.yaxis, "y")):
                _hide_overlapping_labels(axis, axis_name)
        with start_task(partial(_render_figure, figure, formats[-1])) as wait_for_last:
            return [*(_render_figure(figure, each) for each in formats[:-1]), wait_for_last()]


class _UnicodePowerFormatter(LogFormatterSciNotation):
    """Writes the powers on a logarithmic axis in Unicode, because the theme disables mathtext."""

    SUPERSCRIPTS = str.maketrans("-0123456789.", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹˙")

    def __call__(self, x: float, pos: int | None = None) -> str:
        text = super().__call__(x, pos).removeprefix(r"$\mathdefault{").removesuffix("}$")
        text = text.replace(r"\times", "\N{MULTIPLICATION SIGN}")
        return re.sub(r"\^\{(.*?)\}", lambda power: power[1].translate(self.SUPERSCRIPTS), text)


def use_unicode_powers(panels: Iterable[Axes]) -> None:
    """Makes the logarithmic axes of these panels write powers in Unicode, and not as formulas."""
    for axes in panels:
        _replace_power_formatters(axes.xaxis)
        _replace_power_formatters(axes.yaxis)


def _replace_power_formatters(axis: Axis) -> None:
    for ticker in (axis.major, axis.minor):
        if isinstance(ticker.formatter, LogFormatterSciNotation):
            base = getattr(axis.get_transform(), "base", 10)
            ticker.formatter = _UnicodePowerFormatter(base, ticker.formatter.labelOnlyBase)
            ticker.formatter.set_axis(axis)


def _render_figure(figure: Figure, file_format: str) -> bytes:
    """Returns a figure as the bytes of a file. The timestamp is omitted, so that the same data
    gives the same file."""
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


def _hide_overlapping_labels(axis: Axis, axis_name: str) -> None:
    """Hides each tick label that would overlap the previous one."""
    end = -math.inf
    ticks = sorted(axis.get_major_ticks(), key=lambda tick: tick.get_loc())
    for tick in reversed(ticks) if axis.get_inverted() else ticks:
        box = tick.label1.get_window_extent()
        low, high = sorted((getattr(box, f"{axis_name}0"), getattr(box, f"{axis_name}1")))
        if low == high or not tick.label1.get_visible():
            continue
        if low < end + LABEL_GAP:
            tick.label1.set_visible(False)
        else:
            end = high


def write_atomically(file: Path, write: Callable[[Path], object]) -> None:
    """Writes a file under another name until it is complete, so that a killed command leaves no
    truncated file. An existing file keeps its mode."""
    # Follow a symbolic link, so that its target is replaced and the link remains. A target that is
    # not a regular file, such as a device, must not be replaced.
    if file.is_file() or not file.exists():
        file = file.resolve()
    partial_file = file.with_name(f".partial-{file.name}")
    try:
        write(partial_file)
        with suppress(OSError):  # FAT file systems have no permission bits
            if file.is_file():
                shutil.copymode(file, partial_file)
        partial_file.rename(file)
    finally:
        partial_file.unlink(missing_ok=True)
