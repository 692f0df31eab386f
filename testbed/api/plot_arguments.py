"""Checks the arguments of `Result.plot`, and converts them for the plotting code.

Each function raises `UsageError` for an argument of the wrong type.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from testbed.api.call_arguments import make_argument_error, to_list
from testbed.evaluation.rows.row_settings import format_value
from testbed.reports.plots.view import View, is_file_name


def split_name_and_output(name: Any, output: Any) -> tuple[str | None, Any]:
    """Returns the name of the plot and the output file. `name` may be that file instead."""
    if isinstance(name, Path) or (isinstance(name, str) and is_file_name(name)):
        if output is not None:
            raise make_argument_error("name", name, "give only one output file")
        return None, name
    if not isinstance(name, str | None):
        raise make_argument_error("name", name, "give the name of a plot, and axes as ax=")
    return name, output


def check_destination(ax: Any, size: Any, output: Any) -> None:
    """Checks `size`, and that neither it nor `output` is combined with the user's axes."""
    if size not in (None, "column", "page") or (size and ax is not None):
        raise make_argument_error("size", size, 'give "column" or "page", and no ax')
    if output is not None and ax is not None:
        remedy = "with ax, save your own figure with its savefig method"
        raise make_argument_error("output", output, remedy)


def make_view(x: Any, y: Any, hue: Any, col: Any, labels: Any, where: Any, **texts: Any) -> View:
    """Returns these arguments as a `View`, which holds the user's options for a plot. `texts` are
    the title, and the scales and labels of the axes."""
    for role, setting in {"x": x, "hue": hue, "col": col}.items():
        if not isinstance(setting, str | None):
            raise make_argument_error(role, setting, "give the name of one setting")
    metrics = () if y is None else tuple(to_list(y))
    if not all(isinstance(each, str) for each in metrics):
        raise make_argument_error("y", y, "give the name of a metric, or a list of names")
    for argument, text in texts.items():
        if not isinstance(text, str | None):
            raise make_argument_error(argument, text, "give a string")
        texts[argument] = text or ""
    return View(
        x or "",
        metrics,
        hue or "",
        col or "",
        labels=_convert_labels({} if labels is None else labels),
        where=_convert_where(where or {}),
        # Callers may index the returned axes, so add no separate panel for the costs of protocols
        # that were still sending when the count ended.
        _shares_cost_panel=True,
        **texts,
    )


def _convert_labels(labels: Any) -> tuple[tuple[str, str], ...]:
    """Returns `labels` as pairs of an old and a new text."""
    if not (isinstance(labels, Mapping) and all(isinstance(x, str) for x in labels.values())):
        raise make_argument_error("labels", labels, 'give a dict such as {"push": "Baseline"}')
    return tuple((str(old), new) for old, new in labels.items())


def _convert_where(where: Any) -> tuple[tuple[str, str], ...]:
    """Returns `where` as pairs of a setting and one of its values."""
    if not isinstance(where, Mapping) or not all(lists := [*map(to_list, where.values())]):
        raise make_argument_error("where", where, 'give a dict such as {"nodes": [16, 64]}')
    pairs = zip(where, lists, strict=True)
    return tuple((str(name), format_value(value)) for name, values in pairs for value in values)
