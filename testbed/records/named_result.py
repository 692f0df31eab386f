"""Finds the run or sweep that a user names, and rejects new names that would be ambiguous."""

import fcntl
import os
import warnings
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.records import atomic_files, result_names, run_directory

_MAX_NAME_LENGTH = 60
"""A name must fit in a plot's legend."""


def check_new_name(name: str, results: Path, experiments: Iterable[str]) -> None:
    """Raises `UsageError` unless `name` can only refer to results that were given this name.
    `experiments` are the names of the known experiments."""
    # The file systems of macOS ignore case.
    reserved = {run_directory.LATEST, "validation", "sweeps"}
    if not 0 < len(name) <= _MAX_NAME_LENGTH or not name.isprintable() or name != name.strip():
        problem = (
            f"a name has 1 to {_MAX_NAME_LENGTH} printable characters, and no space at either end"
        )
    elif "/" in name or name.startswith((".", "~", "-")):
        problem = "this looks like a path or an option"
    elif name.casefold() in reserved:
        problem = "this name is reserved"
    elif name.casefold() in map(str.casefold, experiments):
        problem = "this is the name of an experiment"
    elif other := _find_other_meaning(name, results):
        problem = f"this already refers to {other}"
    else:
        return
    raise UsageError(
        f"{spelling.spell_option('name')} {name[:_MAX_NAME_LENGTH]!r}: {problem}; "
        'choose another name, such as "before"'
    )


def _find_other_meaning(name: str, results: Path) -> Path | None:
    """Returns the result that `name` refers to as a path or as an experiment's name, if any."""
    if (results / name).is_dir() or Path(name).is_dir():
        with suppress(UsageError):
            run_dir = run_directory.find(name, results)
            if result_names.read_name(run_dir) != name:
                return run_dir
    return run_directory.sweep(name, results)


def find_result(name: str | None, results: Path) -> Path:
    """Returns the folder of the run or sweep that `name` stands for; for None, the newest of either
    kind. Scripts rely on `latest` never being a sweep, so a newer sweep only gets a `Notice`."""
    if name is None:
        return _find_newest_result(results)
    if sweep := run_directory.sweep(name, results):
        return sweep
    sweeps = results.glob("sweeps/*") if name == run_directory.LATEST else ()
    trials = [(m.parent.name, each) for each in sweeps for m in run_directory.complete_runs(each)]
    if not trials:
        try:
            return run_directory.find(name, results)
        except UsageError:
            if sweep := result_names.find_named_results(results).get(name):
                return sweep.resolve()
            raise
    started, sweep = max(trials)
    try:
        run_dir = run_directory.find(name, results)
    except UsageError:
        raise UsageError(f"{results} has only sweeps; name one, such as {sweep}") from None
    if started > run_dir.name:
        taken = f"using the run {run_dir.parent.name}/{run_dir.name}"
        warnings.warn(f"{taken}; to use the newer sweep, specify: {sweep}", Notice, stacklevel=3)
    return run_dir


def _find_newest_result(results: Path) -> Path:
    folders = {each.parent.name: each.parent for each in run_directory.complete_runs(results)}
    for sweep in results.glob("sweeps/*"):
        folders |= {each.parent.name: sweep for each in run_directory.complete_runs(sweep)}
    folders.pop(run_directory.LATEST, None)  # a copy, whose name does not tell its age
    if not folders:
        return run_directory.find(run_directory.LATEST, results)
    return folders[max(folders)].resolve()


@contextmanager
def lock_for_extension(name: str | None, results: Path) -> Iterator[None]:
    """Locks the complete run that `name` stands for, if any. If another command extends that run,
    this waits for it, and then locks the run to which the name has moved."""
    locked = None
    with ExitStack() as held:
        while name is not None and (run_dir := run_directory.find(name, results)) != locked:
            if not run_directory.is_complete_run(run_dir):
                break
            held.close()
            if (lock := atomic_files.lock_directory(run_dir, fcntl.LOCK_NB)) < 0:
                warnings.warn(
                    f"waiting for another command that extends {name}", Notice, stacklevel=1
                )
                lock = atomic_files.lock_directory(run_dir)
            if lock >= 0:
                held.callback(os.close, lock)
                held.callback(fcntl.flock, lock, fcntl.LOCK_UN)  # forked processes share the lock
                locked = run_dir
        yield
