"""Reads the finished trials of a sweep, for its plots, its HTML report and its table."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from testbed.analysis.metrics.registry import replace_manifest_entries
from testbed.evaluation.effects import chosen_metrics
from testbed.evaluation.stored import stored_claims
from testbed.records import analysis_cache, result_names, run_directory
from testbed.records.tables import RunTables


class Trial(NamedTuple):
    """The runs for one `point` of a sweep, which is one value for each swept setting."""

    point: dict[str, Any]
    run_dir: Path
    tables: RunTables


def count_trials(folder: Path) -> tuple[int, int]:
    """Returns the numbers of finished and of planned trials."""
    plan = run_directory.read_manifest(folder, run_directory.SWEEP)
    return len(run_directory.complete_runs(folder)), len(plan["trials"])


def describe_unfinished(finished: int, planned: int) -> str:
    """Returns the note on a sweep that lacks trials, or "" if it is complete."""
    return f"unfinished: {finished} of {planned} trials are complete" if finished < planned else ""


def load(
    folder: Path, metrics: Sequence[str] = (), loaded: Sequence[RunTables] = ()
) -> list[Trial]:
    """Loads a sweep's finished trials, in the order of the grid. `metrics`, if given, replace the
    stored choice of metrics to show. Each trial's manifest gets the sweep's name and settings, if
    it has them. If the caller has already read the trials' tables, it passes them as `loaded`."""
    plan = run_directory.read_manifest(folder, run_directory.SWEEP)
    # The plan has the latest choice of metrics. Finished trials may have stored an earlier one.
    metrics, name = metrics or plan["metrics"], result_names.read_name(folder)
    shared: dict[str, Any] = {"name": name} if name else {}
    if plan["settings"] is not None:
        shared["settings"] = plan["settings"]
    trials = []
    finished = run_directory.read_trials(folder)[1]
    loaded = loaded or [analysis_cache.load_tables(path) for _, path in finished]
    # The claims of an unfinished sweep stay open, because a missing trial might refute them.
    loaded = stored_claims.leave_open_if_unfinished(folder, loaded)
    for (point, path), stored in zip(finished, loaded, strict=True):
        tables = chosen_metrics.with_chosen_metrics(stored, metrics)
        if any(shared.values()):
            tables = replace_manifest_entries(tables, **shared)
        trials.append(Trial(point, path, tables))
    return trials
