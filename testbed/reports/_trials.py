"""Reads the finished trials of a sweep, for its plots, its page and its table."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from testbed.analysis.summaries import _chosen
from testbed.records import _analysis_cache, _result_names, run_directory, schema_checks
from testbed.records.tables import RunTables


class Trial(NamedTuple):
    point: dict[str, Any]
    run_dir: Path
    tables: RunTables


def read_chosen_metrics(folder: Path) -> Sequence[str]:
    """Returns the metrics that the sweep's latest command chose. Its finished trials may have
    stored an earlier choice."""
    return [*schema_checks.read_document(folder / run_directory.SWEEP).get("metrics", ())]


def load(folder: Path, metrics: Sequence[str] = ()) -> list[Trial]:
    """Loads a sweep's finished trials, in the order of the grid. `metrics` replace the stored
    choice. Each trial's manifest gets the sweep's name and settings, if it has them."""
    metrics, name = metrics or read_chosen_metrics(folder), _result_names.read_name(folder)
    plan = schema_checks.read_document(folder / run_directory.SWEEP)
    shared: dict[str, Any] = {"name": name} if name else {}
    if "settings" in plan:
        shared["settings"] = plan["settings"]
    trials = []
    for point, path in run_directory.read_trials(folder)[1]:
        tables = _chosen.with_chosen_metrics(_analysis_cache.load_tables(path), metrics)
        if any(shared.values()):
            tables = replace(tables, manifest={**tables.manifest, **shared})
        trials.append(Trial(point, path, tables))
    return trials
