"""Puts off the judging of a save until somebody needs it.

Judging takes longer with each cell, so a long loop that judged after each save would take quadratic
time. A late save is judged when a `Result` of its run directory is used, or when the program ends.
After a kill, readers of the run directory judge it themselves.
"""

from __future__ import annotations

import atexit
import os
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any
from weakref import WeakValueDictionary

from testbed.api import Result, _arguments
from testbed.errors import TestbedError
from testbed.records import atomic_files, run_directory, schema_checks
from testbed.records.tables import RunTables
from testbed.reports.outcome import Outcome
from testbed.runner import _finish

EARLY_SAVES = 8
"""So many saves of a run directory are judged at once, so that a short script finds all files by
their paths. Each takes a few tenths of a second."""

_at_exit: dict[Path, partial[Any]] = {}
"""By run directory, the function that judges its last save."""

_results: dict[Path, WeakValueDictionary[int, Result]] = {}
"""By run directory, the results of its saves that the script still has, by their `id`."""


class _PendingResult(Result):
    """A result whose run directory has a save that is not judged. At its first use, it completes
    the directory and becomes a plain `Result`."""

    def __getattribute__(self, name: str) -> Any:
        fields = object.__getattribute__(self, "__dict__")
        if "_is_unjudged" in fields:
            with _arguments.reword_errors():
                outcome = _finish.judge_tables(fields["run_dir"], fields["tables"])
            _store_verdicts(replace(outcome, run_dir=fields["_place"]), fields["tables"])
            fields |= {name: getattr(outcome, name) for name in ("verdicts", "summary", "notes")}
            del fields["_is_unjudged"]
        place = fields.pop("_place")
        object.__setattr__(self, "__class__", Result)
        if judge_last_save := _at_exit.get(place):
            judge_last_save()
        return getattr(self, name)


def register_result(result: Result) -> Result:
    """Registers and returns the result of a save. If the judging of a later save is deferred, using
    this result triggers it."""
    _results.setdefault(result.run_dir.absolute(), WeakValueDictionary())[id(result)] = result
    return result


def defer_judging(run_dir: Path, tables: RunTables) -> Result:
    """Returns a result for the `tables` in `run_dir` that is judged at its first use, or when the
    program ends."""
    result, place = register_result(Result(run_dir, tables, (), [])), run_dir.absolute()
    vars(result)["_is_unjudged"] = True
    for each in _results[place].values():
        object.__getattribute__(each, "__dict__")["_place"] = place
        object.__setattr__(each, "__class__", _PendingResult)
    cancel_judging(run_dir)
    _at_exit[place] = partial(getattr, result, "verdicts")
    atexit.register(_at_exit[place])
    return result


def cancel_judging(run_dir: Path) -> None:
    """Cancels the deferred judging of an earlier save, because a later one replaces it."""
    if judge := _at_exit.pop(run_dir.absolute(), None):
        atexit.unregister(judge)


def _store_verdicts(outcome: Outcome, tables: RunTables) -> None:
    """Writes verdicts and headline, unless the run directory is gone or has a later save. Readers
    do without these files, so a failure is no error."""
    manifest = outcome.run_dir / run_directory.MANIFEST
    with suppress(TestbedError, OSError):
        if not manifest.exists():
            return
        lock = atomic_files.make_locked_folder(outcome.run_dir.parent)
        try:
            if schema_checks.read_document(manifest)["script"] == tables.manifest["script"]:
                _finish.store_verdicts(outcome)
        finally:
            os.close(lock)
