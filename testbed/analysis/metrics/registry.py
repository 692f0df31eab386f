"""Finds the metrics in the files of this folder, and computes them for runs and batches."""

import importlib
import inspect
import pkgutil
import sys
from dataclasses import replace
from functools import cache
from typing import Any
from weakref import WeakKeyDictionary

import numpy as np
import pandas as pd

from testbed.analysis.metrics.definition import Metric
from testbed.analysis.metrics.display_labels import Display
from testbed.analysis.metrics.percentiles import make_percentile_metrics
from testbed.analysis.queries import program_runs
from testbed.errors import UsageError, warn_plugin_failed
from testbed.experiment.expect.bound import HOST_FRACTION_METRICS
from testbed.experiment.expect.metric_traits import Traits, make_traits
from testbed.experiment.expect.metric_words import suggest_metrics
from testbed.records import computed
from testbed.records.tables import RunTables, cached_frame, select_runs

_PACKAGE = sys.modules[__package__]
_originals: WeakKeyDictionary[RunTables, RunTables] = WeakKeyDictionary()
"""For the result of `replace_manifest_entries`, the tables whose metrics it may reuse."""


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
    labels."""
    return _METRICS[name].display if name in _METRICS else Display()


def traits(name: str) -> Traits:
    """Returns the kind, range and better direction of a metric. An unknown name is of the kind
    "other"."""
    return _METRICS[name].traits if name in _METRICS else make_traits("")


def shown_in(place: str) -> tuple[str, ...]:
    """Returns the names of the metrics that one kind of table or plot shows, from left to right.
    `place` is that kind, such as "stream" or "overview"; `display_labels.PLACES` lists all."""
    shown_names = [name for name in names() if place in display(name).ranks]
    return tuple(sorted(shown_names, key=lambda name: display(name).ranks[place]))


def replace_manifest_entries(tables: RunTables, **entries: Any) -> RunTables:
    """Returns the same runs with other claims, columns or names in their manifest. Metrics that
    were computed for `tables` are reused, unless they depend on these entries."""
    restated = replace(tables, manifest={**tables.manifest, **entries})
    _originals[restated] = _originals.get(tables, tables)
    return restated


def reuse_run_metrics(tables: RunTables, known: pd.DataFrame) -> None:
    """Lets `per_run` take the metrics of the runs in `known`, its result for an earlier or later
    state of the same experiment. Only the metrics of the other runs are computed."""
    runs = tables.runs["run"]
    if len(new_runs := runs[~runs.isin(known["run"])]):
        known = pd.concat([known, per_run(select_runs(tables, [0, *new_runs]))])
    reused = [name for name in _METRICS if name in known and name not in tables.runs]
    values = known.set_index("run").loc[runs, reused]
    columns = {name: values[name].to_numpy(float) for name in reused}
    computed.memoize_result(tables, "metrics of run", lambda: columns)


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
    key = f"metrics of {level}"
    columns = computed.memoize_result(
        tables, key, lambda: _compute_metrics(tables, frame, level, _find_reusable(tables, key))
    )
    # In one block: 65 single columns would make each selection of rows slow.
    return pd.concat([frame, pd.DataFrame(columns, index=frame.index, dtype=float)], axis=1)


def _find_reusable(tables: RunTables, key: str) -> dict[str, Any]:
    """Returns the columns that were computed before `replace_manifest_entries`, and still apply. A
    claim can set a metric's fraction of hosts, or request a metric that is otherwise left empty."""
    original = _originals.get(tables, tables)
    columns = computed.results.get(original, {}).get(key, {})
    was_met = cache(lambda needs: needs(original))
    return {
        name: values
        for name, values in columns.items()
        if name not in HOST_FRACTION_METRICS and was_met(_METRICS[name].NEEDS)
    }


def _compute_metrics(
    tables: RunTables, frame: pd.DataFrame, level: str, reusable: dict[str, Any]
) -> dict[str, Any]:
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
                if not meets_needs(metric.NEEDS):
                    columns[name] = np.full(len(frame), np.nan)
                    continue
                if name in reusable:
                    columns[name] = reusable[name]
                    continue
                values = metric.compute(tables)
                if has_programs and metric.TRACED:
                    values = values.where(~is_program)
                if run_numbers is not None and not run_numbers.equals(
                    getattr(values, "index", None)
                ):
                    values = frame["run"].map(values)
                columns[name] = values.to_numpy(float, na_value=np.nan).reshape(len(frame))
            except Exception as error:
                warn_plugin_failed(f"metric {name} is", error, inspect.getfile(metric.compute))
    return columns


def _register_file(module_name: str) -> None:
    """Registers the metrics in one file of this folder: its `@metric` functions."""
    module = importlib.import_module(f"{__package__}.{module_name}")
    for name, candidate in vars(module).items():
        if isinstance(candidate, Metric) and _METRICS.setdefault(name, candidate) is not candidate:
            raise NameError(f"{__package__} already defines {name}; rename the metric")


_METRICS = make_percentile_metrics()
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
