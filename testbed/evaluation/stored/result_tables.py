"""Loads the tables of a stored result, sweep or validation.

A sweep has one run directory (a trial) for each combination of its swept values. A validation is
the result of `testbed validate`, and refers to the run directories of its experiments.
"""

from pathlib import Path

from testbed.evaluation.stored import stored_claims, sweep_trials
from testbed.records import (
    analysis_cache,
    run_directory,
    schema_checks,
    unfinished,
    upgrade,
)
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables


def is_sweep(folder: Path) -> bool:
    return (folder / run_directory.SWEEP).is_file()


def load_tables(run_dir: Path) -> list[RunTables]:
    """Loads the tables of a run directory, of all finished trials of a sweep, or of all run
    directories of a validation. If the result is unfinished, the tables are marked so that claims
    on them remain open (inconclusive)."""
    if is_sweep(run_dir):
        return [trial.tables for trial in sweep_trials.load(run_dir)]
    loaded = [*map(analysis_cache.load_tables, list_run_directories(run_dir))]
    return stored_claims.leave_open_if_unfinished(run_dir, loaded)


def list_missing_directories(run_dir: Path) -> list[Path]:
    """Returns the run directories of a validation that are gone; none for any other result."""
    if is_sweep(run_dir):
        return []
    experiments = [path for path in list_run_directories(run_dir) if path != run_dir]
    return [path for path in experiments if not run_directory.is_complete_run(path)]


def list_run_directories(run_dir: Path) -> list[Path]:
    """Returns the current paths of a validation's run directories, which may have been moved. For
    any other result, returns only `run_dir`."""
    if unfinished.is_unfinished(run_dir):
        return [run_dir]
    path = run_dir / "manifest.json"
    manifest = schema_checks.read_document(path)
    named = manifest.get("runs")
    if not isinstance(named, list):
        return [run_dir]
    upgrade.check_format(manifest.get("format"), path)
    if not all(isinstance(each, str) for each in named):
        raise RunError(
            f'{path}: "runs" must be a list of strings; restore the file or validate again'
        )
    return [run_directory.relocated_run(each, run_dir.parent.parent) for each in named]
