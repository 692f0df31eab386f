"""The numbers of a figure, for the CSV file beside it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple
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


class Points(NamedTuple):
    """The rows of one series in the CSV file. A series without a name gets its number."""

    name: str
    columns: dict[str, Any]


_attached: WeakKeyDictionary[Figure, pd.DataFrame] = WeakKeyDictionary()
_true_x: WeakKeyDictionary[Artist, ArrayLike] = WeakKeyDictionary()
_clocks: WeakKeyDictionary[Artist, str] = WeakKeyDictionary()
_attached_series: WeakKeyDictionary[Axes, Sequence[Points]] = WeakKeyDictionary()
further_tables: WeakKeyDictionary[Figure, dict[str, pd.DataFrame]] = WeakKeyDictionary()
"""Numbers of a figure that get CSV files of their own, by the suffix of the file's name."""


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


def attach_series(axes: Axes, all_series: Sequence[Points]) -> None:
    """Sets the series of a panel for the CSV file, in place of those that are drawn. Users' scripts
    rely on their names and order, so these must not change with the look of a figure."""
    _attached_series[axes] = all_series


def make_points(name: str, cells: Iterable[Conditions], **columns: Any) -> Points:
    """Returns a series with the clock of these cells. The `columns` are `x` and `y`, and perhaps
    `low` and `high`."""
    if clock := _host_clock.name_cell_clocks(cells):
        columns["clock"] = clock
    return Points(name, columns)


def make_means(name: str, cells: Iterable[Conditions], means: Mapping[Any, Estimate]) -> Points:
    """Returns a series of means by size, with their intervals."""
    rows = [(mean.value, *mean.interval(_style.LEVEL)) for mean in means.values()]
    y, low, high = np.array(rows, dtype=float).reshape(-1, 3).T
    return make_points(name, cells, x=[*means], y=y, low=low, high=high)


def read_table(figure: Figure) -> pd.DataFrame:
    """Returns the table that was attached to a figure, or else the points of its lines and bars."""
    if figure in _attached:
        return _attached[figure]
    frames = []
    for number, axes in enumerate(figure.axes, 1):
        panel = axes.get_title() or axes.get_title("left") or str(number)
        all_series = _attached_series.get(axes) or list_drawn_series(axes)
        for place, (name, columns) in enumerate(all_series, 1):
            texts = {"panel": panel, "series": name or str(place)}
            texts |= {"x_axis": axes.get_xlabel(), "y_axis": axes.get_ylabel()}
            words = {key: text.replace("\n", " ") for key, text in texts.items()}
            frames.append(pd.DataFrame(words | columns))
    frames = [frame for frame in frames if len(frame)]
    return pd.concat(frames) if frames else pd.DataFrame()


def list_drawn_series(axes: Axes) -> list[Points]:
    all_series = []
    for artist, columns in _read_series(axes):
        name = str(artist.get_label() or "")
        if name.startswith(("_child", "_container", "_nolegend")):
            name = ""
        line = artist.lines[0] if isinstance(artist, ErrorbarContainer) else artist
        if isinstance(line, Line2D) and _clocks.get(line):
            columns["clock"] = _clocks[line]
        all_series.append(Points(name.lstrip("_"), columns))
    return all_series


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
