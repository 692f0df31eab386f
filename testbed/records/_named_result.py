"""Finds the run or the sweep that a user names for a plot, a report or `load`."""

from __future__ import annotations

import warnings
from pathlib import Path

from testbed.errors import Notice, UsageError
from testbed.records import run_directory


def find_result(name: str, results: Path) -> Path:
    """Returns the folder of the run or sweep that `name` stands for. Scripts rely on `latest` never
    being a sweep, so a newer sweep only gets a `Notice`."""
    if sweep := run_directory.sweep(name, results):
        return sweep
    sweeps = results.glob("sweeps/*") if name == run_directory.LATEST else ()
    trials = [(m.parent.name, each) for each in sweeps for m in run_directory.complete_runs(each)]
    if not trials:
        return run_directory.find(name, results)
    started, sweep = max(trials)
    try:
        run_dir = run_directory.find(name, results)
    except UsageError:
        raise UsageError(f"{results} has only sweeps; name one, such as {sweep}") from None
    if started > run_dir.name:
        taken = f"took the run {run_dir.parent.name}/{run_dir.name}"
        warnings.warn(f"{taken}; for the newer sweep, name it: {sweep}", Notice, stacklevel=3)
    return run_dir
