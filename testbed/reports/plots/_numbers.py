"""The numbers of a figure, for the CSV file beside it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any
from weakref import WeakKeyDictionary

import numpy as np
import pandas as pd
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.collections import PathCollection
from matplotlib.container import BarContainer, ErrorbarContainer
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from numpy.typing import ArrayLike

from testbed.analysis.queries import _host_clock
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats.estimates import Estimate
from testbed.reports.plots import _style

_attached: WeakKeyDictionary[Figure, pd.DataFrame] = WeakKeyDictionary()
_true_x: WeakKeyDictionary[Artist, ArrayLike] = WeakKeyDictionary()
_clocks: WeakKeyDictionary[Artist, str] = WeakKeyDictionary()
_undrawn: WeakKeyDictionary[Axes, list[tuple[str, dict[str, Any]]]] = WeakKeyDictionary()


def attach_table(figure: Figure, table: pd.DataFrame) -> None:
    _attached[figure] = table


def record_true_x(line: Line2D, x: ArrayLike) -> None:
    """Records the true x values of a line whose points were shifted to avoid overlap, for the CSV
    file."""
    _true_x[line] = x


def record_clock(axes: Axes, cells: Iterable[Conditions]) -> None:
    """Records the clock of these cells for the lines that were drawn since the last call, for the
    CSV file."""
    clock = _host_clock.name_cell_clocks(cells)
    for line in axes.lines:
        _clocks.setdefault(line, clock)


def record_undrawn(axes: Axes, name: str, cells: Iterable[Conditions], **columns: Any) -> None:
    """Records a series for the CSV file that would clutter the figure. The `columns` are `x` and
    `y`, and perhaps `low` and `high`."""
    if clock := _host_clock.name_cell_clocks(cells):
        columns["clock"] = clock
    _undrawn.setdefault(axes, []).append((name, columns))


def record_undrawn_means(
    axes: Axes, name: str, means: Mapping[int, Estimate], cells: Iterable[Conditions]
) -> None:
    """Like `record_undrawn`, for means by size with their intervals."""
    rows = [(n, mean.value, *mean.interval(_style.LEVEL)) for n, mean in means.items()]
    x, y, low, high = np.array(rows, dtype=float).reshape(-1, 4).T
    record_undrawn(axes, name, cells, x=x, y=y, low=low, high=high)


def read_table(figure: Figure) -> pd.DataFrame:
    """Returns the table that was attached to a figure, or else the points of its lines and bars."""
    if figure in _attached:
        return _attached[figure]
    frames = []
    for number, axes in enumerate(figure.axes, 1):
        panel = axes.get_title() or axes.get_title("left") or str(number)
        series = []
        for place, (artist, columns) in enumerate(_read_series(axes), 1):
            name = str(artist.get_label() or "_child")
            is_named = not name.startswith(("_child", "_container", "_nolegend"))
            line = artist.lines[0] if isinstance(artist, ErrorbarContainer) else artist
            if isinstance(line, Line2D) and _clocks.get(line):
                columns["clock"] = _clocks[line]
            series.append((name.lstrip("_") if is_named else str(place), columns))
        for name, columns in [*series, *_undrawn.get(axes, ())]:
            texts = {"panel": panel, "series": name}
            texts |= {"x_axis": axes.get_xlabel(), "y_axis": axes.get_ylabel()}
            words = {key: text.replace("\n", " ") for key, text in texts.items()}
            frames.append(pd.DataFrame(words | columns))
    frames = [frame for frame in frames if len(frame)]
    return pd.concat(frames) if frames else pd.DataFrame()


def _read_series(axes: Axes) -> Iterator[tuple[Any, dict[str, Any]]]:
    contained: set[Artist] = set()
    for container in axes.containers:
        contained.update(container.get_children())
        if isinstance(container, BarContainer):
            centres = np.array([bar.get_center() for bar in container]).reshape(-1, 2)
            along = "x" if container.orientation == "horizontal" else "y"
            yield container, _split_xy(centres) | {along: container.datavalues}
        elif isinstance(container, ErrorbarContainer):
            yield container, _read_error_bars(container)
    for line in axes.lines:
        if line not in contained and line.get_transform() == axes.transData:
            yield line, _read_points(line)
    for dots in axes.collections:
        if isinstance(dots, PathCollection):
            yield dots, _split_xy(dots.get_offsets())


def _read_error_bars(container: ErrorbarContainer) -> dict[str, Any]:
    line, _, bars = container.lines
    columns = _read_points(line) if line else {}
    for each in bars[-1:]:
        missing = np.full((2, 2), np.nan)
        segments = [ends if len(ends) == 2 else missing for ends in each.get_segments()]
        ends, along = np.reshape(segments, (-1, 2, 2)), int(container.has_yerr)
        columns.setdefault("yx"[along], ends[:, 0, 1 - along])
        columns |= {"low": ends[:, 0, along], "high": ends[:, 1, along]}
    return columns


def _read_points(line: Line2D) -> dict[str, Any]:
    drawn = _split_xy(line.get_xydata())
    return drawn | {"x": _true_x.get(line, drawn["x"])}


def _split_xy(points: Any) -> dict[str, Any]:
    return {"x": np.asarray(points)[:, 0], "y": np.asarray(points)[:, 1]}
