"""Defers the evaluation and plots of a *save* (a call of `Gossip.save`) until they are needed.

Plots take seconds, and evaluation takes longer with each saved configuration, so a loop of saves
would spend most of its time on files that the next save replaces. A deferred save is completed when
a `Result` of its run directory is used, or when the program ends. Until then, the directory has no
verdicts, table or plots. If the script is killed, commands that read the directory compute them.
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

IMMEDIATE_SAVES = 8
"""The first saves without plots, up to this number, are evaluated immediately, so that a short
script finds all result files on disk. Each evaluation takes a few tenths of a second."""

_drawn: set[Path] = set()
"""The run directories whose plots this process has drawn."""

_deferred: dict[Path, Result] = {}
"""The result of each run directory's last save, while that save is unevaluated."""

_results: dict[Path, WeakValueDictionary[int, Result]] = {}
"""The results that the script still refers to, by run directory and `id`."""


class _PendingResult(Result):
    """A result whose run directory has an unevaluated save. At its first use, it completes
    the directory and becomes a plain `Result`."""

    def __getattribute__(self, name: str) -> Any:
        fields = object.__getattribute__(self, "__dict__")
        absolute_dir = fields["_absolute_dir"]
        if "_is_unevaluated" in fields:
            # Unregister first, so that the exit handler does not start again after a Ctrl-C.
            if _deferred.get(absolute_dir) is self:
                del _deferred[absolute_dir]
            try:
                with call_arguments.reword_errors():
                    # This evaluates the claims and summarizes the tables.
                    outcome = finish.judge_tables(fields["run_dir"], fields["tables"])
                    stored = replace(outcome, run_dir=absolute_dir)
                    _complete_directory(stored, fields["tables"], draw_plots=fields["_draws"])
            except KeyboardInterrupt as interrupt:
                interrupt.add_note(_format_hint(absolute_dir))
                raise
            fields["verdicts"], fields["summary"] = outcome.verdicts, outcome.summary
            fields["notes"] = tuple(note.text for note in outcome.notes)
            # These are the same notes as objects, which also say where each is shown.
            fields["_placed_notes"] = outcome.notes
            del fields["_is_unevaluated"], fields["_draws"]
        del fields["_absolute_dir"]
        object.__setattr__(self, "__class__", Result)
        _complete_last_save(absolute_dir)
        return getattr(self, name)


def conclude_save(run_dir: Path, tables: RunTables, *, draw_plots: bool) -> Result:
    """Returns the result of a save, whose `tables` are in `run_dir`. The first save with
    `draw_plots` draws them at once, and later ones are deferred."""
    absolute_dir = run_dir.absolute()
    _deferred.pop(absolute_dir, None)  # this save replaces the earlier one
    can_defer = (
        absolute_dir in _drawn
        if draw_plots
        else tables.manifest["script"]["saves"] > IMMEDIATE_SAVES
    )
    if can_defer and not multiprocessing.parent_process():  # a pool worker may skip `atexit`
        return _defer_evaluation(run_dir, tables, draw_plots=draw_plots)
    outcome = finish.evaluate_and_plot(run_dir, draw_plots=draw_plots)
    if draw_plots:
        _drawn.add(absolute_dir)
    summary, notes = [*map(dict, outcome.summary)], tuple(note.text for note in outcome.notes)
    result = Result(run_dir, tables, outcome.verdicts, summary, notes, outcome.notes)
    return _register_result(result)


def _register_result(result: Result) -> Result:
    """Registers and returns the result of a save. If a later save is deferred, using this result
    completes that save."""
    _results.setdefault(result.run_dir.absolute(), WeakValueDictionary())[id(result)] = result
    return result


def _defer_evaluation(run_dir: Path, tables: RunTables, *, draw_plots: bool) -> Result:
    """Returns a result for the `tables` in `run_dir` that is evaluated at its first use, or when
    the program ends."""
    result, absolute_dir = _register_result(Result(run_dir, tables, (), [])), run_dir.absolute()
    vars(result).update(_is_unevaluated=True, _draws=draw_plots)
    for each in _results[absolute_dir].values():
        object.__getattribute__(each, "__dict__")["_absolute_dir"] = absolute_dir
        object.__setattr__(each, "__class__", _PendingResult)
    _deferred[absolute_dir] = result
    atexit.register(_complete_at_exit, absolute_dir)
    return result


def _complete_last_save(absolute_dir: Path) -> None:
    if absolute_dir in _deferred:
        _ = _deferred[absolute_dir].verdicts


def _complete_at_exit(absolute_dir: Path) -> None:
    """Completes a run directory when the program ends. Ctrl-C cancels this for all of them."""
    try:
        _complete_last_save(absolute_dir)
    except KeyboardInterrupt:
        unfinished = dict.fromkeys([absolute_dir, *_deferred])
        _deferred.clear()
        # Python ignores the exceptions of exit functions, and `os._exit` would lose what the script
        # has written to open files. The C library sends the signal after Python has shut down.
        libc = ctypes.CDLL(None)
        libc["__cxa_atexit"](libc["raise"], ctypes.c_void_p(signal.SIGINT), None)
        for each in unfinished:
            print(f"testbed: interrupted; {_format_hint(each)}", file=sys.stderr)


def _format_hint(run_dir: Path) -> str:
    return f"the runs are saved: testbed plot {shlex.quote(str(run_dir))}"


def _complete_directory(outcome: Outcome, tables: RunTables, *, draw_plots: bool) -> None:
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
            if draw_plots:
                with atomic_files.plots_lock(run_dir / "plots"):
                    plots.draw([tables], run_dir / "plots")
            analysis_cache.save_cache(run_dir, tables)
    except (TestbedError, OSError) as error:
        message = f"{error}; {_format_hint(run_dir)}"
        if isinstance(error, atomic_files.ResultsError):  # replace its advice to use another folder
            message = str(error.with_hint(_format_hint(run_dir)))
        warnings.warn(message, Notice, stacklevel=1)
