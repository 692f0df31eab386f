"""Puts off the judging of a save until somebody needs it.

Judging takes longer with each cell, so a loop that judged after each save would take quadratic
time. A save is judged when its `Result` is first used, and the last one also when the program ends.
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

from testbed.api import Result, _arguments
from testbed.errors import TestbedError
from testbed.records import atomic_files, run_directory, schema_checks
from testbed.records.tables import RunTables
from testbed.reports.outcome import Outcome
from testbed.runner import _finish

_at_exit: dict[Path, partial[Any]] = {}
"""By run directory, the function that judges its last save."""


class _PendingResult(Result):
    """Becomes a plain `Result` at its first use."""

    def __getattribute__(self, name: str) -> Any:
        fields = object.__getattribute__(self, "__dict__")
        with _arguments.worded():
            outcome = _finish.judge_tables(fields["run_dir"], fields["tables"])
        _store(replace(outcome, run_dir=fields["_place"]), fields["tables"])
        del fields["_place"]
        fields |= {"verdicts": outcome.verdicts, "summary": outcome.summary, "notes": outcome.notes}
        object.__setattr__(self, "__class__", Result)
        return getattr(self, name)


def defer(run_dir: Path, tables: RunTables) -> Result:
    """The result of a save whose `tables` are stored in `run_dir`, but not judged."""
    result, place = Result(run_dir, tables, (), []), run_dir.absolute()
    vars(result)["_place"] = place
    object.__setattr__(result, "__class__", _PendingResult)
    cancel(run_dir)
    _at_exit[place] = partial(getattr, result, "verdicts")
    atexit.register(_at_exit[place])
    return result


def cancel(run_dir: Path) -> None:
    """Leaves an earlier save unjudged at the program's end, because a later one replaces it."""
    if judge := _at_exit.pop(run_dir.absolute(), None):
        atexit.unregister(judge)


def _store(outcome: Outcome, tables: RunTables) -> None:
    """Writes verdicts and headline, unless the run directory is gone or has a later save. Readers
    do without these files, so a failure is no error."""
    manifest = outcome.run_dir / run_directory.MANIFEST
    with suppress(TestbedError, OSError):
        if not manifest.exists():
            return
        lock = atomic_files.locked(outcome.run_dir.parent)
        try:
            if schema_checks.document(manifest)["script"] == tables.manifest["script"]:
                _finish.store_verdicts(outcome)
        finally:
            os.close(lock)
