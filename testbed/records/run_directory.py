"""Writes, finds and reads run directories. docs/reference/run-directory.md describes their files.

A reader never sees half a run. All files are written and fsynced in a folder whose name starts with
`.partial-`, which is then renamed.

A finished run is never lost. If the disk is full or the results folder is gone, the run is written
elsewhere. On a drive without symbolic links, only the link `latest` is missing.
"""

import fcntl
import json
import os
import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime
from operator import itemgetter
from pathlib import Path
from typing import Any

lazy import pandas as pd

from agents.options import suggest_names
from testbed import spelling
from testbed.errors import TestbedError, UsageError
from testbed.experiment.files import text
from testbed.records import (
    atomic_files,
    inner_runs,
    lab_boundary,
    result_names,
    schema_checks,
    unfinished,
    upgrade,
)
from testbed.records.atomic_files import PARTIAL, ResultsError
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables

MANIFEST = "manifest.json"
"""The file with a run's settings, seed and versions. A run directory is complete if it has this
file."""
HEADLINE = "headline.txt"
"""The file with the short summary of the result."""
_HEADLINE_VERSION_FILE, _HEADLINE_VERSION = ".headline-version", "11"
"""The file that says which version of the code wrote a stored headline, and the current version.
Raise it when stored headlines become wrong, so that they are computed again."""
SWEEP = "sweep.json"
"""The file in a sweep's folder that lists the planned trials."""

LATEST = "latest"
"""The link in an experiment's folder that points to its newest run."""
_NEW_LINK = f".{LATEST}"
_expects_verdicts = ContextVar("expects_verdicts", default=False)

TABLES = ("runs", "events", "deliveries", "hosts", "counters", "batches")
"""The tables that every run directory has, each in a Parquet file."""
_LOAD_TABLES = ("routers", "links")
"""The tables with the traffic of each router and link. Run directories of older versions lack
them."""
_SERIES_TABLES = ("timeline", "router_timeline", "recording")
"""The tables with the load over time. Each may be missing."""


@dataclass(frozen=True)
class RunDirectory:
    """One run directory that is being written."""

    final: Path
    """The path that the directory gets when it is complete."""
    partial: Path
    """The path of the directory while it is being written."""

    def write_table(self, name: str, table: pd.DataFrame) -> None:
        with atomic_files.catch_write_errors(self.partial):
            (self.partial / f"{name}.parquet").write_bytes(table.to_parquet(index=False))

    def write_log(self, name: str, text: bytes) -> None:
        path = self.partial / "logs" / name
        with atomic_files.catch_write_errors(path.parent):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(text)

    def write_json(self, name: str, document: Mapping[str, Any]) -> None:
        text = json.dumps(document, indent=2, sort_keys=True, default=str, allow_nan=True)
        with atomic_files.catch_write_errors(self.partial):
            (self.partial / name).write_text(text + "\n")

    def finish(self) -> Path:
        """Completes the directory: fsyncs all files, renames it, and points `latest` at it if
        possible. An experiment of a validation leaves `latest` with a user's own result."""
        with atomic_files.catch_write_errors(self.partial):
            is_inner = inner_runs.mark_if_inner(self.partial)
            if _expects_verdicts.get():
                (self.partial / unfinished.PENDING).touch()
        latest = self.final.with_name(LATEST)
        leaves_latest = is_inner and is_complete_run(latest) and not inner_runs.is_inner(latest)
        with suppress(OSError):  # vfat and some shares have no symbolic links
            # The link is inside the run until the run is whole. So a SIGKILL leaves no stray link
            # beside it.
            if not leaves_latest:
                (self.partial / _NEW_LINK).symlink_to(self.final.name)
        with atomic_files.catch_write_errors(self.partial):
            for path in self.partial.rglob("*"):
                if not path.is_symlink():
                    atomic_files.fsync(path)
            atomic_files.fsync(self.partial)
            atomic_files.move_folder(self.partial, self.final, MANIFEST)
        chown_tree_to_sudo_user(self.final)
        _update_latest_link(self.final / _NEW_LINK)
        return self.final


@contextmanager
def expect_verdicts() -> Iterator[None]:
    """Marks the runs that are stored within this context as `unfinished.PENDING`."""
    token = _expects_verdicts.set(True)
    try:
        yield
    finally:
        _expects_verdicts.reset(token)


def restore_latest_link(run_dir: Path) -> None:
    """Points `latest` at a run whose command ended just before doing so, unless another run has
    become the latest since."""
    link, latest = run_dir / _NEW_LINK, run_dir.with_name(LATEST)
    if link.is_symlink():
        if latest.is_symlink() and latest.lstat().st_mtime_ns > link.lstat().st_mtime_ns:
            link.unlink()
        _update_latest_link(link)


def _update_latest_link(link: Path) -> None:
    """Moves `link`, which was made inside a new run directory, to `latest` in the experiment's
    folder. If `latest` is a real folder, that folder stays, and `link` is removed."""
    if not link.is_symlink():
        return
    latest = link.parent.with_name(LATEST)
    try:
        atomic_files.durable_rename(link, latest)
    except OSError:  # `latest` is a folder: a copy that followed the link, as `scp -r` does
        with suppress(OSError):
            link.unlink()
    else:
        atomic_files.chown_to_sudo_user(latest)


class KeptElsewhere(ResultsError):
    """The run could not be written to the results folder, and was saved in another folder."""


def write_run(directory: RunDirectory, write: Callable[[RunDirectory], object]) -> Path:
    """Lets `write` fill a run directory, and completes it. Returns its path.

    If the results folder has disappeared, it is made again. If the run cannot be written there, it
    is written into a new folder elsewhere, and `KeptElsewhere` says where.
    """
    try:
        write(directory)
        return directory.finish()
    except ResultsError as error:
        # The partial directory takes up space that the next attempt may need.
        shutil.rmtree(directory.partial, ignore_errors=True)
        experiment_folder = directory.final.parent
        if (path := _try_writing_to(directory, experiment_folder.parent, write)) is not None:
            return path
        for spare_folder in atomic_files.make_spare_folders():
            if (path := _try_writing_to(directory, spare_folder, write)) is not None:
                hint = f"the complete run is in {path}; move it to {experiment_folder}"
                raise KeptElsewhere(*error.with_hint(hint).args) from error
            shutil.rmtree(spare_folder, ignore_errors=True)
        raise


def _try_writing_to(
    directory: RunDirectory, results: Path, write: Callable[[RunDirectory], object]
) -> Path | None:
    """Writes the same run into another results folder. Returns None if that fails too."""
    seed = int(directory.final.name.rpartition("-")[2])
    try:
        with new_run(results, directory.final.parent.name, seed) as new_directory:
            write(new_directory)
            return new_directory.finish()
    except OSError, TestbedError:
        return None


@contextmanager
def new_run(
    results: Path, experiment: str, seed: int, name: str | None = None
) -> Iterator[RunDirectory]:
    """Yields a new run directory `results/<experiment>/<UTC time>-<seed>/` for writing. A `name`
    replaces the last part of that path.

    If the body raises an exception, the partial directory is removed. So after a Ctrl-C only whole
    runs remain.
    """
    name = name or f"{datetime.now(UTC).strftime('%Y%m%dT%H%M%S.%fZ')}-{seed}"
    experiment_folder = results / experiment
    directory = RunDirectory(experiment_folder / name, experiment_folder / f"{PARTIAL}{name}")
    with atomic_files.catch_write_errors(directory.partial):
        lock = atomic_files.make_locked_folder(directory.partial)
    try:
        # The writers of results raise errors of their own.
        with atomic_files.catch_shortage(experiment):
            yield directory
    finally:
        shutil.rmtree(
            directory.partial, ignore_errors=True
        )  # it does not exist if the run is whole
        os.close(lock)


def check_writable(results: Path) -> None:
    """Raises `UsageError` if `results` is not writable, or lies in the lab's private /run, which
    disappears when the command ends."""
    if lab_boundary.is_private_path(results):
        raise UsageError(
            f"results folder {results}: /run is private to each run, and is deleted afterwards; "
            f"choose another folder with {spelling.spell_results_option()}"
        )
    try:
        atomic_files.make_folder(results)
        with tempfile.TemporaryFile(dir=results):  # a file without a name, so a SIGKILL leaves none
            pass
    except OSError as error:
        raise UsageError(
            f"results folder {results}: {error.strerror}; choose another one with "
            f"{spelling.spell_results_option()}"
        ) from error


def remove_abandoned(results: Path) -> list[Path]:
    """Deletes the leftovers of killed commands: partial run directories, and checkpoints that are
    empty or no longer needed. Returns their paths.

    The directory of a run that is still going on is locked, and stays.
    """
    removed = []
    candidates = [
        path for name in (PARTIAL, unfinished.PREFIX) for path in results.glob(f"*/{name}*")
    ]
    for path in sorted(candidates):
        if (lock := atomic_files.lock_directory(path, fcntl.LOCK_NB)) >= 0:
            # It is deleted under the lock. If a command has just made the directory and waits for
            # its lock, it then notices that the directory is gone.
            if path.name.startswith(PARTIAL) or unfinished.is_obsolete(path):
                shutil.rmtree(path, ignore_errors=True)
                removed.append(path)
            os.close(lock)
    return removed


def find(name: str, results: Path) -> Path:
    """Returns the run directory that `name` stands for. Raises `UsageError` if there is none.

    `name` is a path, an experiment's name (for its newest run), a name given with `--name`, or
    `latest` (for the newest run of all). If an experiment has no complete run, its newest
    unfinished run is returned.
    """
    for path in (text.user_path(name), results / name):
        is_run = is_complete_run(path) or unfinished.is_unfinished(path)
        if path.name == LATEST and (is_run or name != LATEST):
            run_dir = _find_newest_run(path.parent)
        else:
            run_dir = path if is_run else _find_newest_run(path)
        if run_dir is not None:
            return run_dir.resolve()
    manifests = complete_runs(results)
    if name == LATEST and manifests:
        return manifests[-1].parent.resolve()
    named = result_names.find_named_results(results)
    if sweep(str(named[name].resolve()) if name in named else name, results):
        raise UsageError(f"{name!r} is a sweep; name a single run, such as one of its trials")
    if name in named:
        return named[name].resolve()
    known_names = [*named, *(str(path.parent.relative_to(results)) for path in manifests)]
    raise UsageError(
        f"run {name!r}: no such run directory in {results}; {suggest_names(name, known_names)}"
    )


def sweep(name: str, results: Path) -> Path | None:
    """Returns the folder of the sweep with this name or path, or None if there is no such sweep."""
    candidates = (text.user_path(name), results / name, results / "sweeps" / name)
    return next((path.resolve() for path in candidates if os.path.isfile(path / SWEEP)), None)


def read_trials(folder: Path) -> tuple[int, list[tuple[dict[str, Any], Path]]]:
    """Returns the number of planned trials of a sweep, and a list of the finished ones in the order
    of the grid. Each has its settings and its run directory. Raises `RunError` if none is
    finished."""
    planned_trials = sorted(read_manifest(folder, SWEEP)["trials"], key=itemgetter("index"))
    run_dir_by_seed = {
        schema_checks.read_document(manifest).get("seed"): manifest.parent
        for manifest in complete_runs(folder)
    }
    finished_trials = [
        (trial["point"], run_dir_by_seed[trial["seed"]])
        for trial in planned_trials
        if trial["seed"] in run_dir_by_seed
    ]
    if not finished_trials:
        raise RunError(f"{folder}: no trial of this sweep is complete; run the sweep again")
    return len(planned_trials), finished_trials


def _find_newest_run(experiment_folder: Path) -> Path | None:
    """Returns the run that the link `latest` points to. If that link is missing, broken, outdated
    or a copy, returns the user's newest run by name, or else that of a validation."""
    if not os.path.isdir(experiment_folder):
        return None
    latest = experiment_folder / LATEST
    if latest.is_symlink() and (latest / MANIFEST).is_file() and not _is_outdated(latest):
        return latest
    manifests = _sort_oldest_first(experiment_folder.glob(f"*/{MANIFEST}"))
    if not (runs := [manifest.parent for manifest in reversed(manifests)]):
        return next(iter(unfinished.list_newest_first(experiment_folder)), None)
    own = (run for run in runs if run.name != LATEST and not inner_runs.is_inner(run))
    return next(own, runs[0])


def _is_outdated(latest: Path) -> bool:
    """Returns whether a newer run was moved into the folder of the link `latest`, such as one that
    was rescued from a full disk. Names alone do not tell, because a resumed run keeps its name."""
    target, linked_ns = latest.resolve().name, latest.lstat().st_mtime_ns
    for run in latest.parent.glob("[0-9]*Z-*"):
        with suppress(OSError):  # a directory without a manifest is not a complete run
            is_newer = run.name > target and (run / MANIFEST).stat().st_mtime_ns > linked_ns
            if is_newer and not inner_runs.is_inner(run):
                return True
    return False


def complete_runs(results: Path) -> list[Path]:
    """Returns the path of the manifest of each complete run below `results`, oldest first."""
    return _sort_oldest_first(results.glob(f"*/*/{MANIFEST}"))


def _sort_oldest_first(manifests: Iterable[Path]) -> list[Path]:
    complete_manifests = [path for path in manifests if not path.parent.name.startswith(PARTIAL)]
    # A folder `latest` is a copy that followed the link. Its name does not tell the age of its run.
    return sorted(
        (path for path in complete_manifests if not path.parent.is_symlink()),
        key=lambda path: (path.parent.name != LATEST, path.parent.name),
    )


_loaded_tables: ContextVar[dict[Path, RunTables]] = ContextVar("read")


@contextmanager
def cache_loaded_tables() -> Iterator[None]:
    """Makes `load` read each directory only once within this context, and then return the same
    object. Metrics are cached per object, so they are computed only once too."""
    token = _loaded_tables.set({})
    try:
        yield
    finally:
        _loaded_tables.reset(token)


def load(path: Path) -> RunTables:
    """Reads a run directory, or the finished part of an unfinished run. Raises `RunError` if
    something is missing."""
    if unfinished.is_unfinished(path):
        return unfinished.load(path)
    if path.name.startswith(PARTIAL):
        raise RunError(f"{path}: this run was never finished; run the experiment again")
    cache, real_path = _loaded_tables.get({}), Path(os.path.realpath(path))
    if real_path not in cache:
        cache[real_path] = load_finished(path)
    return cache[real_path]


def load_finished(path: Path) -> RunTables:
    manifest = schema_checks.read_document(path / MANIFEST)
    stored_format = upgrade.check_format(manifest.get("format"), path / MANIFEST)
    upgrade.upgrade_document(manifest, path / MANIFEST)
    schema_checks.check_manifest(manifest, path / MANIFEST)
    health = schema_checks.read_document(path / "health.json")
    schema_checks.check_health(health, path / "health.json")
    has_loads = any((path / f"{name}.parquet").exists() for name in _LOAD_TABLES)
    names = [*TABLES, *(_LOAD_TABLES if has_loads else ())]
    names += [name for name in _SERIES_TABLES if (path / f"{name}.parquet").exists()]
    tables = {name: _read_table(path, name, stored_format) for name in names}
    for name in _LOAD_TABLES if has_loads else ():
        schema_checks.check_loads(tables[name], tables["batches"], path / f"{name}.parquet")
    return RunTables(manifest=manifest, health=health, **tables)


def read_manifest(folder: Path, name: str = MANIFEST) -> dict[str, Any]:
    """Returns the manifest of a run or validation in today's format, or with `SWEEP` the plan of a
    sweep. Raises `RunError` if it is missing, damaged or of a newer format."""
    return upgrade.upgrade_document(schema_checks.read_document(folder / name), folder / name)


def read_table(run_dir: Path, name: str) -> pd.DataFrame:
    """Returns one table of a complete run, in today's format. Raises `RunError` like `load`."""
    stored_format = schema_checks.read_document(run_dir / MANIFEST).get("format")
    return _read_table(run_dir, name, upgrade.check_format(stored_format, run_dir / MANIFEST))


def _read_table(run_dir: Path, name: str, stored_format: int) -> pd.DataFrame:
    path = run_dir / f"{name}.parquet"
    return upgrade.upgrade_table(schema_checks.read_parquet(path), name, stored_format, path)


def read_headline(run_dir: Path) -> str:
    """Returns the stored summary of a run; "" if there is none, as in run directories of older
    versions."""
    try:
        return (run_dir / HEADLINE).read_text("utf-8").strip()
    except OSError, ValueError:
        return ""


def store_headline(run_dir: Path, text: str) -> None:
    """Stores the summary of a run beside its tables, so that listing thousands of runs needs no
    analysis."""
    for name, content in ((HEADLINE, f"{text}\n"), (_HEADLINE_VERSION_FILE, _HEADLINE_VERSION)):
        if (file := run_dir / name).is_symlink():  # a mere listing must not overwrite its target
            with atomic_files.catch_write_errors(file):
                file.unlink(missing_ok=True)
        atomic_files.write_atomically(file, content)


def read_current_headline(run_dir: Path) -> str:
    """Returns the stored summary of a run, or "" if it is missing or an older version wrote it."""
    with suppress(OSError, ValueError):
        if (run_dir / _HEADLINE_VERSION_FILE).read_text("utf-8") == _HEADLINE_VERSION:
            return read_headline(run_dir)
    return ""


def discard(run_dir: Path) -> None:
    """Removes a run directory. It is first renamed to `.partial-*`, so that an interrupted removal
    leaves nothing that looks like a complete run."""
    partial = run_dir.with_name(f"{PARTIAL}{run_dir.name}")
    try:
        # A durable rename, so that the run does not reappear after a power loss.
        atomic_files.durable_rename(run_dir, partial)
    except OSError:  # some file systems that consist of layers do not rename every folder
        (run_dir / MANIFEST).unlink(missing_ok=True)
        shutil.rmtree(run_dir, ignore_errors=True)
    shutil.rmtree(partial, ignore_errors=True)


def relocated_run(recorded: str, results: Path) -> Path:
    """Returns the present path of a run directory whose path was `recorded` earlier.

    The results folder may have been moved or copied since. So the run is first looked for below
    `results`, by its unique name. If it is not there, the recorded path is returned.
    """
    path = Path(recorded)
    local_path = results / path.parent.name / path.name
    return local_path if is_complete_run(local_path) else path


def is_complete_run(path: Path) -> bool:
    """Returns whether a path is a complete run directory. An invalid path gives False, not an
    error."""
    return os.path.isfile(path / MANIFEST)


def chown_tree_to_sudo_user(*paths: Path) -> None:
    """Makes the user who called sudo the owner of these paths, and of everything below the last
    one. Pass only paths that the command itself has created."""
    for path in (*paths, *paths[-1].rglob("*")):
        atomic_files.chown_to_sudo_user(path)
