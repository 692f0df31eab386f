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
from testbed.errors import UsageError, warn_plugin_failed
from testbed.experiment._metric_traits import Traits, make_traits
from testbed.experiment._metric_words import suggest_metrics
from testbed.records import _computed
from testbed.records.tables import RunTables, cached_frame

_PACKAGE = sys.modules[__package__]
_RESERVED_NAMES = ("load", "names", "per_batch", "per_run")
"""The names of the functions that the package exports. Each metric becomes an attribute of the
package too, so it must not have one of these names. A list is needed because the package does not
have the functions yet while the metrics are registered."""


def names() -> list[str]:
    """Returns the names of all metrics, sorted."""
    return sorted(_METRICS)


def load(name: str) -> Metric:
    """Returns the metric of that name. If there is none, raises a `UsageError` that suggests
    similar names."""
    if name not in _METRICS:
        raise UsageError(f"unknown metric {name!r}; {suggest_metrics(name, names())}")
    return _METRICS[name]


def display(name: str) -> Display:
    """Returns how a metric is labelled in tables and plots. An unknown name gets the default
    labels, and so does a metric that is defined as a module instead of with `@metric`."""
    return getattr(_METRICS.get(name), "_display", Metric._display)


def traits(name: str) -> Traits:
    """Returns the kind, range and better direction of a metric. A metric that is defined as a
    module has those of its unit, and an unknown name is of the kind "other"."""
    metric = _METRICS.get(name)
    return getattr(metric, "_traits", None) or make_traits(getattr(metric, "UNIT", ""))


def shown_in(place: str) -> tuple[str, ...]:
    """Returns the names of the metrics that one kind of table or plot shows, from left to right.
    `place` is that kind, such as "stream" or "overview"; `_display.PLACES` lists all."""
    shown_names = [name for name in names() if place in display(name).ranks]
    return tuple(sorted(shown_names, key=lambda name: display(name).ranks[place]))


@cached_frame
def per_run(tables: RunTables) -> pd.DataFrame:
    """Returns `tables.runs` with a column for each per-run metric. Metrics that the run directory
    already stores are not computed again."""
    return _add_metric_columns(tables, tables.runs, "run")


@cached_frame
def per_batch(tables: RunTables) -> pd.DataFrame:
    """Returns `tables.batches` with columns for the parameters of each batch's cell, and a column
    for each per-batch metric."""
    run_columns = ["run", "seed", "boot", "start_ns", "stop_ns", "voided", "reasons", "causes"]
    run_columns += ["pending", "quiet_ns"]
    parameters = tables.runs.drop_duplicates("cell").drop(columns=run_columns, errors="ignore")
    # A batch has its own count of runs, and may have its own rounds.
    duplicate_columns = [
        column for column in parameters if column in tables.batches and column != "cell"
    ]
    batches = tables.batches.merge(
        parameters.drop(columns=duplicate_columns), on="cell", how="left"
    )
    if "voided" not in batches:
        batches["voided"] = False
    return _add_metric_columns(tables, batches, "batch")


def _add_metric_columns(tables: RunTables, frame: pd.DataFrame, level: str) -> pd.DataFrame:
    """Returns the frame with a column for each metric of its `level`, "run" or "batch"."""
    columns = _computed.memoize_result(
        tables, f"metrics of {level}", lambda: _compute_metrics(tables, frame, level)
    )
    # In one block: 65 single columns would make each selection of rows slow.
    return pd.concat([frame, pd.DataFrame(columns, index=frame.index, dtype=float)], axis=1)


def _compute_metrics(tables: RunTables, frame: pd.DataFrame, level: str) -> dict[str, Any]:
    """Computes the metrics that the frame lacks. A metric that raises an exception gets no column,
    and a warning names it."""
    columns: dict[str, Any] = {}
    meets_needs = cache(lambda needs: len(frame) > 0 and needs(tables))
    is_program = (
        program_runs.is_program_run(tables)
        if level == "run"
        else program_runs.is_program_batch(tables)
    )
    has_programs = is_program.any()
    run_numbers = pd.Index(frame["run"]) if level == "run" else None
    for name, metric in _METRICS.items():
        if level == metric.OF and name not in frame:
            try:
                if not meets_needs(getattr(metric, "NEEDS", always)):
                    columns[name] = np.full(len(frame), np.nan)
                    continue
                values = metric.compute(tables)
                if has_programs and getattr(metric, "TRACED", False):
                    values = values.where(~is_program)
                if run_numbers is not None and not run_numbers.equals(
                    getattr(values, "index", None)
                ):
                    values = frame["run"].map(values)
                columns[name] = values.to_numpy(float, na_value=np.nan).reshape(len(frame))
            except Exception as error:
                warn_plugin_failed(f"metric {name} is", error, metric.__file__)
    return columns


def _register_file(module_name: str) -> None:
    """Registers the metrics in one file of this folder: its `@metric` functions, or the module
    itself if it has `compute`."""
    is_public = not module_name.startswith("_")
    if is_public and (module_name in vars(_PACKAGE) or module_name in _RESERVED_NAMES):
        raise NameError(f"{__package__} already defines {module_name}; rename the file")
    module = importlib.import_module(f"{__package__}.{module_name}")
    if is_public and hasattr(module, "compute"):
        if module.OF not in ("run", "batch"):
            raise ValueError(f'OF is {module.OF!r}; it must be "run" or "batch"')
        _METRICS[module_name] = cast(Metric, module)
    for name, candidate in vars(module).items():
        if isinstance(candidate, Metric):
            if (
                name in _RESERVED_NAMES
                or vars(_PACKAGE).setdefault(name, candidate) is not candidate
            ):
                raise NameError(f"{__package__} already defines {name}; rename the metric")
            sys.modules[candidate.__name__] = _METRICS[name] = candidate


_METRICS: dict[str, Metric] = {}
for _module_info in pkgutil.iter_modules(_PACKAGE.__path__):
    if f"{__package__}.{_module_info.name}" != __name__:
        try:
            _register_file(_module_info.name)
        except Exception as _error:
            warn_plugin_failed(
                f"metrics of {_module_info.name}.py are",
                _error,
                f"{_PACKAGE.__path__[0]}/{_module_info.name}.py",
            )
