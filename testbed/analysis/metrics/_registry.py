"""Finds the metrics in the files of this folder, and computes them for runs and batches."""

from __future__ import annotations

import importlib
import pkgutil
import sys
from functools import cache
from typing import Any, cast

import numpy as np
import pandas as pd

from testbed.analysis.metrics._definition import Metric, always
from testbed.analysis.metrics._display import Display
from testbed.analysis.queries import program_runs
from testbed.errors import UsageError, suggest_names, warn_plugin_failed
from testbed.records import _computed
from testbed.records.tables import RunTables, cached_frame

_PACKAGE = sys.modules[__package__]
_EXPORTED = ("load", "names", "per_batch", "per_run")
"""The package's function names, which no metric may use. They are listed here because the package
imports them only after the metrics are read."""


def names() -> list[str]:
    return sorted(_METRICS)


def load(name: str) -> Metric:
    """Returns the metric of that name; raises `UsageError` with the near matches."""
    if name not in _METRICS:
        raise UsageError(f"unknown metric {name!r}; {suggest_names(name, names())}")
    return _METRICS[name]


def display(name: str) -> Display:
    """Returns how a metric is labelled in tables and plots. A metric that is a whole file, or an
    unknown name, gets the defaults."""
    return getattr(_METRICS.get(name), "_display", Metric._display)


def shown_in(place: str) -> tuple[str, ...]:
    """Returns the metrics that one kind of table or plot shows, from left to right.
    `_display.PLACES` lists the kinds."""
    shown = [name for name in names() if place in display(name).ranks]
    return tuple(sorted(shown, key=lambda name: display(name).ranks[place]))


@cached_frame
def per_run(tables: RunTables) -> pd.DataFrame:
    """Returns `tables.runs` with a column for each per-run metric. Metrics that the run directory
    already stores are not computed again."""
    return _add_metric_columns(tables, tables.runs, "run")


@cached_frame
def per_batch(tables: RunTables) -> pd.DataFrame:
    """Returns `tables.batches` with the parameters of each cell and a column for each metric of a
    batch."""
    run_columns = ["run", "seed", "boot", "start_ns", "stop_ns", "voided", "reasons", "causes"]
    run_columns += ["pending", "quiet_ns"]
    parameters = tables.runs.drop_duplicates("cell").drop(columns=run_columns, errors="ignore")
    # A batch has its own count of runs, and may have its own rounds.
    clashing = [c for c in parameters if c in tables.batches and c != "cell"]
    batches = tables.batches.merge(parameters.drop(columns=clashing), on="cell", how="left")
    if "voided" not in batches:
        batches["voided"] = False
    return _add_metric_columns(tables, batches, "batch")


def _add_metric_columns(tables: RunTables, frame: pd.DataFrame, level: str) -> pd.DataFrame:
    """Returns the frame with a column for each metric of its `level`, "run" or "batch"."""
    columns = _computed.result(
        tables, f"metrics of {level}", lambda: _compute_metrics(tables, frame, level)
    )
    # In one block: 65 single columns would make each selection of rows slow.
    return pd.concat([frame, pd.DataFrame(columns, index=frame.index, dtype=float)], axis=1)


def _compute_metrics(tables: RunTables, frame: pd.DataFrame, level: str) -> dict[str, Any]:
    """Computes the metrics that the frame lacks. A metric that raises an exception gets no column,
    and a warning names it."""
    columns: dict[str, Any] = {}
    applies = cache(lambda needs: len(frame) > 0 and needs(tables))
    is_untraced = program_runs.runs(tables) if level == "run" else program_runs.batches(tables)
    has_untraced = is_untraced.any()
    runs = pd.Index(frame["run"]) if level == "run" else None
    for name, metric in _METRICS.items():
        if level == metric.OF and name not in frame:
            try:
                if not applies(getattr(metric, "NEEDS", always)):
                    columns[name] = np.full(len(frame), np.nan)
                    continue
                values = metric.compute(tables)
                if has_untraced and getattr(metric, "TRACED", False):
                    values = values.where(~is_untraced)
                if runs is not None and not runs.equals(getattr(values, "index", None)):
                    values = frame["run"].map(values)
                columns[name] = values.to_numpy(float, na_value=np.nan).reshape(len(frame))
            except Exception as error:
                warn_plugin_failed(f"metric {name} is", error, metric.__file__)
    return columns


def _register_file(file: str) -> None:
    """Registers the metrics in one file of this folder: its `@metric` functions, or the module
    itself if it has `compute`."""
    is_public = not file.startswith("_")
    if is_public and (file in vars(_PACKAGE) or file in _EXPORTED):
        raise NameError(f"{__package__} has another {file}; rename the file")
    module = importlib.import_module(f"{__package__}.{file}")
    if is_public and hasattr(module, "compute"):
        if module.OF not in ("run", "batch"):
            raise ValueError(f'OF is {module.OF!r}; it must be "run" or "batch"')
        _METRICS[file] = cast(Metric, module)
    for name, each in vars(module).items():
        if isinstance(each, Metric):
            if name in _EXPORTED or vars(_PACKAGE).setdefault(name, each) is not each:
                raise NameError(f"{__package__} has another {name}; rename the metric")
            sys.modules[each.__name__] = _METRICS[name] = each


_METRICS: dict[str, Metric] = {}
for _file in pkgutil.iter_modules(_PACKAGE.__path__):
    if f"{__package__}.{_file.name}" != __name__:
        try:
            _register_file(_file.name)
        except Exception as _error:
            warn_plugin_failed(
                f"metrics of {_file.name}.py are", _error, f"{_PACKAGE.__path__[0]}/{_file.name}.py"
            )
