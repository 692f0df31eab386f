"""Collects the numbers that a figure shows, for the CSV file that is saved with it."""

from collections.abc import Iterable, Iterator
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

from testbed.analysis.queries import host_clock
from testbed.analysis.queries.conditions import Conditions

_attached: WeakKeyDictionary[Figure, pd.DataFrame] = WeakKeyDictionary()
_clocks: WeakKeyDictionary[Artist, str] = WeakKeyDictionary()
further_tables: WeakKeyDictionary[Figure, dict[str, pd.DataFrame]] = WeakKeyDictionary()
"""Numbers of a figure that get CSV files of their own, by the suffix of the file's name."""


def attach_table(figure: Figure, table: pd.DataFrame) -> None:
    _attached[figure] = table


def record_clock(axes: Axes, cells: Iterable[Conditions]) -> None:
    """Records the clock of these cells for the lines that were drawn since the last call, for the
    CSV file."""
    clock = host_clock.name_cell_clocks(cells)
    for line in axes.lines:
        _clocks.setdefault(line, clock)


def read_table(figure: Figure) -> pd.DataFrame:
    """Returns the table that was attached to a figure, or else the points of its lines and bars."""
    if figure in _attached:
        return _attached[figure]
    frames = []
    for number, axes in enumerate(figure.axes, 1):
        panel = axes.get_title() or axes.get_title("left") or str(number)
        for place, (artist, columns) in enumerate(_read_series(axes), 1):
            line = artist.lines[0] if isinstance(artist, ErrorbarContainer) else artist
            if isinstance(line, Line2D) and _clocks.get(line):
                columns["clock"] = _clocks[line]
            texts = {"panel": panel, "series": _read_name(artist) or str(place)}
            texts |= {"x_axis": axes.get_xlabel(), "y_axis": axes.get_ylabel()}
            words = {key: text.replace("\n", " ") for key, text in texts.items()}
            frames.append(pd.DataFrame(words | columns))
    frames = [frame for frame in frames if len(frame)]
    return pd.concat(frames) if frames else pd.DataFrame()


def _read_name(artist: Any) -> str:
    """Returns the label of a line or container; "" if matplotlib has chosen it."""
    name = str(artist.get_label() or "")
    return "" if name.startswith(("_child", "_container", "_nolegend")) else name.lstrip("_")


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
            yield line, _split_xy(line.get_xydata())
    for dots in axes.collections:
        if isinstance(dots, PathCollection):
            yield dots, _split_xy(dots.get_offsets())


def _read_error_bars(container: ErrorbarContainer) -> dict[str, Any]:
    line, _, bars = container.lines
    columns = _split_xy(line.get_xydata()) if line else {}
    for each in bars[-1:]:
        missing = np.full((2, 2), np.nan)
        segments = [ends if len(ends) == 2 else missing for ends in each.get_segments()]
        ends, along = np.reshape(segments, (-1, 2, 2)), int(container.has_yerr)
        columns.setdefault("yx"[along], ends[:, 0, 1 - along])
        columns |= {"low": ends[:, 0, along], "high": ends[:, 1, along]}
    return columns


def _split_xy(points: Any) -> dict[str, Any]:
    return {"x": np.asarray(points)[:, 0], "y": np.asarray(points)[:, 1]}
