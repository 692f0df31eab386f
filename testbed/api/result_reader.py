"""Reads a stored run, validation or sweep into the result object that the Python functions
return."""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed.api.result_classes import Result, Sweep, Validation, read_experiment
from testbed.evaluation.stored import result_tables, run_verdicts, sweep_trials
from testbed.records import run_directory, schema_checks
from testbed.reports.terminal import clock_lines
from testbed.summary.conditions import congestion, fault_line


def read_result(folder: Path, notes: Sequence[str] = ()) -> Result | Validation | Sweep:
    """Returns the `Result`, `Validation` or `Sweep` that a folder holds. `notes` are the remarks to
    show with it, from the call that made the result. If there are none, remarks on its faults and
    on its use of virtual time are generated. Raises `RunError` if the folder is damaged."""

    if (folder / run_directory.SWEEP).is_file():
        return _read_sweep(folder, notes)
    if result_tables.list_run_directories(folder) == [folder]:
        return read_experiment(folder, notes)
    health = schema_checks.read_document(folder / "health.json")
    schema_checks.check_health(health, folder / "health.json")
    notes = notes or clock_lines.get_validation_notes(run_directory.read_manifest(folder))
    return Validation(
        folder,
        run_verdicts.read_built_in_verdicts(folder),
        (*_list_health_problems([health]), *notes),
    )


def _read_sweep(folder: Path, notes: Sequence[str]) -> Sweep:
    """Reads a sweep, which runs one *trial* (a whole experiment) for each combination of the swept
    settings."""

    planned_count, finished_trials = run_directory.read_trials(folder)
    trials = [
        read_experiment(each.run_dir, tables=each.tables) for each in sweep_trials.load(folder)
    ]
    tables = [each.tables for each in trials]
    notes = notes or [
        *clock_lines.describe_runs(tables),
        *fault_line.describe_runs(tables),
        *congestion.describe_runs(tables),
    ]
    if len(trials) < planned_count:
        notes = (f"unfinished: {len(trials)} of {planned_count} trials are complete", *notes)
    unhealthy = _list_health_problems(each.tables.health for each in trials)
    return Sweep(
        folder, [swept_values for swept_values, _ in finished_trials], trials, (*unhealthy, *notes)
    )


def _list_health_problems(healths: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns the distinct problems in the contents of `health.json` files, which say whether the
    measurements of a result can be trusted."""
    return [*dict.fromkeys(f"not healthy: {why}" for each in healths for why in each["reasons"])]
