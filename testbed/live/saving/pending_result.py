"""Puts off the judging and the plots of a save until somebody needs them.

Plots take seconds, and judging takes longer with each cell, so a loop of saves would spend most of
its time on files that the next save replaces. A deferred save is completed when a `Result` of its
run directory is used, or when the program ends. Until then, the directory has no verdicts, table
or plots. After a kill, its readers compute them.
"""

import atexit
import ctypes
import multiprocessing
import os
import shlex
import signal
import sys
import warnings
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any
from weakref import WeakValueDictionary

from testbed.api import Result, call_arguments
from testbed.errors import Notice, TestbedError
from testbed.records import analysis_cache, atomic_files, run_directory, schema_checks
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import finish

EARLY_SAVES = 8
"""So many saves without plots are evaluated at once, so that a short script finds all files by
their paths. Each takes a few tenths of a second."""

_drawn: set[Path] = set()
"""The run directories whose plots this process has drawn."""

_deferred: dict[Path, Result] = {}
"""By run directory, the result of its last save, until that is evaluated."""

_results: dict[Path, WeakValueDictionary[int, Result]] = {}
"""By run directory, the results of its saves that the script still has, by their `id`."""


class _PendingResult(Result):
    """A result whose run directory has an unevaluated save. At its first use, it completes
    the directory and becomes a plain `Result`."""

    def __getattribute__(self, name: str) -> Any:
        fields = object.__getattribute__(self, "__dict__")
        place = fields["_place"]
        if "_is_unjudged" in fields:
            if _deferred.get(place) is self:  # after Ctrl-C, the program's end must not start again
                del _deferred[place]
            try:
                with call_arguments.reword_errors():
                    outcome = finish.judge_tables(fields["run_dir"], fields["tables"])
                    stored = replace(outcome, run_dir=place)
                    _complete_directory(stored, fields["tables"], draws=fields["_draws"])
            except KeyboardInterrupt as interrupt:
                interrupt.add_note(_format_hint(place))
                raise
            fields |= {name: getattr(outcome, name) for name in ("verdicts", "summary", "notes")}
            del fields["_is_unjudged"], fields["_draws"]
        del fields["_place"]
        object.__setattr__(self, "__class__", Result)
        _complete_last_save(place)
        return getattr(self, name)


def conclude_save(run_dir: Path, tables: RunTables, *, draws: bool) -> Result:
    """Returns the result of a save, whose `tables` are in `run_dir`. The first save that `draws`
    plots does so at once, and later ones are deferred."""
    place = run_dir.absolute()
    _deferred.pop(place, None)  # this save replaces the earlier one
    can_wait = place in _drawn if draws else tables.manifest["script"]["saves"] > EARLY_SAVES
    if can_wait and not multiprocessing.parent_process():  # a pool may kill its workers
        return _defer_judging(run_dir, tables, draws=draws)
    outcome = finish.conclude(run_dir, draw_plots=draws)
    if draws:
        _drawn.add(place)
    summary = [*map(dict, outcome.summary)]
    return _register_result(Result(run_dir, tables, outcome.verdicts, summary, outcome.notes))


def _register_result(result: Result) -> Result:
    """Registers and returns the result of a save. If the judging of a later save is deferred, using
    this result triggers it."""
    _results.setdefault(result.run_dir.absolute(), WeakValueDictionary())[id(result)] = result
    return result


def _defer_judging(run_dir: Path, tables: RunTables, *, draws: bool) -> Result:
    """Returns a result for the `tables` in `run_dir` that is evaluated at its first use, or when
    the program ends."""
    result, place = _register_result(Result(run_dir, tables, (), [])), run_dir.absolute()
    vars(result).update(_is_unjudged=True, _draws=draws)
    for each in _results[place].values():
        object.__getattribute__(each, "__dict__")["_place"] = place
        object.__setattr__(each, "__class__", _PendingResult)
    _deferred[place] = result
    atexit.register(_complete_at_exit, place)
    return result


def _complete_last_save(place: Path) -> None:
    if place in _deferred:
        _ = _deferred[place].verdicts


def _complete_at_exit(place: Path) -> None:
    """Completes a run directory when the program ends. Ctrl-C cancels this for all of them."""
    try:
        _complete_last_save(place)
    except KeyboardInterrupt:
        unfinished = dict.fromkeys([place, *_deferred])
        _deferred.clear()
        # Python ignores the exceptions of exit functions, and `os._exit` would lose what the script
        # has written to open files. The C library sends the signal after Python has shut down.
        libc = ctypes.CDLL(None)
        libc["__cxa_atexit"](libc["raise"], ctypes.c_void_p(signal.SIGINT), None)
        for each in unfinished:
            print(f"testbed: interrupted; {_format_hint(each)}", file=sys.stderr)


def _format_hint(run_dir: Path) -> str:
    return f"the runs are saved: testbed plot {shlex.quote(str(run_dir))}"


def _complete_directory(outcome: Outcome, tables: RunTables, *, draws: bool) -> None:
    """Writes verdicts, table and plots, unless the run directory is gone or has a later save. The
    runs are safe and the program may be ending, so a failure is only a warning."""
    run_dir = outcome.run_dir
    manifest = run_dir / run_directory.MANIFEST
    try:
        if not manifest.exists():
            return
        with ExitStack() as stack:
            stack.callback(os.close, atomic_files.make_locked_folder(run_dir.parent))
            if schema_checks.read_document(manifest)["script"] != tables.manifest["script"]:
                return
            finish.store_verdicts(outcome)
            if draws:
                with atomic_files.plots_lock(run_dir / "plots"):
                    plots.draw([tables], run_dir / "plots")
            analysis_cache.save_cache(run_dir, tables)
    except (TestbedError, OSError) as error:
        message = f"{error}; {_format_hint(run_dir)}"
        if isinstance(error, atomic_files.ResultsError):  # another folder would not help
            message = str(error.keeping(_format_hint(run_dir)))
        warnings.warn(message, Notice, stacklevel=1)
