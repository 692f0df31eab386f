"""Manages the directories of unfinished runs, `results/<experiment>/unfinished-<UTC time>-<seed>/`.

Such a folder begins with a run, grows with the finished cells (`testbed.records.checkpoints`), and
is removed when the run directory is complete. If the run is interrupted or killed, the folder
stays. Then every command that opens runs can open it, and a run with the same plan can continue it.

The plan is everything that the manifest says before the first run. `asked` has what else must be
equal, and does not go into the manifest.
"""

import fcntl
import json
import os
import shlex
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from itertools import filterfalse
from pathlib import Path
from typing import Any

lazy import pandas as pd

from testbed import spelling
from testbed.errors import UsageError
from testbed.records import atomic_files, planned_runs, schema_checks, upgrade
from testbed.records.checkpoints import LINES, LOOK, Checkpoints
from testbed.records.schema_checks import RunError
from testbed.records.tables import COLUMNS, RunTables
lazy from testbed.records.fidelity import health

PREFIX = "unfinished-"
PENDING = ".verdicts-pending"
"""The file that marks a stored run whose verdicts and table have yet to be written."""

ASKED = "asked"
SAME = {
    "experiment": "experiment or setting",
    "evidence": "command",
    "engine": "engine",
    ASKED: "option",
    "extends": "run to extend",
    "code": "code version",
    "opened": "version of a file that your code reads",
    "python": "Python version",
    "kernel": "kernel",
}
"""What must be equal so that runs belong together, in words."""


@contextmanager
def open_checkpoints(
    folder: Path, plan: Mapping[str, Any], *, resume: bool = False
) -> Iterator[Checkpoints]:
    """Yields the checkpoints of a new run below the results `folder`. With `resume`, continues the
    unfinished run with the same plan and seed, if there is one.

    The body adds parts, and calls `remove` when the run directory is complete. If it raises an
    exception before, the parts stay, and a note at the exception says so.
    """
    plan = _normalize_as_json(plan)
    name = plan["experiment"]["name"]
    taken = _lock_matching_run(folder, plan) if resume else None
    if taken is None:
        begun = datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%fZ")
        place = folder / name / f"{PREFIX}{begun}-{plan['seed']}"
        with atomic_files.catch_write_errors(place):
            lock = atomic_files.make_locked_folder(place)
        taken = Checkpoints(place, plan), lock
    run, lock = taken
    try:
        with atomic_files.catch_shortage(name):
            yield run
    except BaseException as error:
        if run.folder is not None and _is_stored(run.folder):
            run.remove()
            error.add_note(completion_hint(_get_final_path(run.folder)))
        elif len(run) and run.folder is not None and is_unfinished(run.folder):
            place = run.folder.parent.parent
            error.add_note(resume_hint(run.folder, None if place == folder else place))
        raise
    finally:
        if not len(run):
            run.remove()
        run.close()
        os.close(lock)


def final_name(run: Checkpoints) -> str | None:
    """Returns the name that the run's directory gets when it is complete; None for temporary
    checkpoints."""
    return None if run.folder is None else run.folder.name.removeprefix(PREFIX)


def find_seed(folder: Path, plan: Mapping[str, Any], seed: int | None) -> int:
    """Returns the seed of the newest unfinished run with this plan, whatever seed the plan has.
    Raises `UsageError` if there is none, or none with the wanted `seed`."""
    plan, others = _normalize_as_json(plan), []
    place = folder / plan["experiment"]["name"]
    for path in list_newest_first(place):
        with ignore_errors_if_ended(path), _open_for_reading(path) as run:
            if not (other := _list_plan_differences(run.header, plan)) and seed in (
                None,
                run.header["seed"],
            ):
                return int(run.header["seed"])
            differences = ", ".join(other) or spelling.spell_option("seed")
            others.append(f"{path} was started with a different {differences}")
    resume = spelling.spell_option("resume", True)
    if others:
        raise UsageError(f"{resume}: {others[0]}; restore the original, or start without {resume}")
    remedy = f"start without {resume}"
    if newest := max(place.glob(f"[0-9]*/{PENDING}"), default=None):
        remedy += f", or finish the last result, because {completion_hint(newest.parent)}"
    raise UsageError(f"{resume}: there is no unfinished run in {place}; {remedy}")


def is_unfinished(path: Path) -> bool:
    """Returns whether a path leads to an unfinished run."""
    return os.path.isfile(path / LINES)


def is_obsolete(path: Path) -> bool:
    """Returns whether an unfinished run has finished nothing, or has become a whole run
    directory."""
    try:
        return (
            _is_stored(path)
            or not is_unfinished(path)
            or (path / LINES).read_bytes().count(b"\n") < 2
        )
    except FileNotFoundError:  # its own process has just completed and removed it
        return True


def _get_final_path(path: Path) -> Path:
    return path.with_name(path.name.removeprefix(PREFIX))


def _is_stored(path: Path) -> bool:
    return (_get_final_path(path) / "manifest.json").is_file()


@contextmanager
def ignore_errors_if_ended(path: Path) -> Iterator[None]:
    """Suppresses read errors in the body if another process has meanwhile completed and removed the
    run at `path`."""
    try:
        yield
    except OSError, RunError:
        if not is_obsolete(path):
            raise


def load(path: Path) -> RunTables:
    """Returns the tables of an unfinished run so far. Their health says that it is unfinished."""
    with _open_for_reading(path) as run:
        if not len(run):
            raise RunError(f"{path}: no cell is finished yet; wait for the first one")
        tables = read_tables(run)
        reasons = [f"unfinished: {describe_progress(run)}", *tables.health["reasons"]]
        return replace(tables, health={**tables.health, "ok": False, "reasons": reasons})


def read_tables(run: Checkpoints) -> RunTables:
    """Returns the tables that the checkpoints hold, as if no run were missing."""
    path = run.folder or Path()
    tables = {name: run.table(name) for name in COLUMNS}
    for name, table in tables.items():
        upgrade.upgrade_table(table, name, run.header["format"], path / f"{name}.arrows")
    manifest = upgrade.upgrade_document(build_manifest(run), path / LINES)
    return RunTables(manifest=manifest, health=summarize_health(run, tables["runs"]), **tables)


def build_manifest(run: Checkpoints) -> dict[str, Any]:
    """Returns the manifest for the runs that the checkpoints hold."""
    plan = {name: value for name, value in run.header.items() if name != ASKED}
    networks: dict[int, dict[str, Any]] = {}
    for facts in run.joined("boots"):
        networks.setdefault(facts["boot"], {}).update(facts)
    additions, cells = [each for look in run.joined(LOOK) for each in look["cells"]], []
    for cell in plan["experiment"]["cells"]:
        steps = [each for each in additions if each["index"] == cell["index"]]
        if steps:
            lengths = {name: cell["run"][name] for name in steps[0]["run"]}
            entry = {"cell": cell["index"], "runs": steps[0]["done"], "run": lengths}
            plan.setdefault(planned_runs.KEY, []).append(entry)
        cells.append({**cell, "run": cell["run"] | steps[-1]["run"]} if steps else cell)
    plan["experiment"] = {**plan["experiment"], "cells": cells}
    return {**plan, "boots": [*networks.values()], "timelines": run.joined("timelines")}


def summarize_health(run: Checkpoints, runs: pd.DataFrame) -> dict[str, Any]:
    """Returns the contents of `health.json` for the runs so far. The notes of all checkpoints are
    added up."""
    notes: dict[str, Any] = {}
    for part in run.joined("notes"):
        notes |= {name: notes[name] + part[name] if name in notes else part[name] for name in part}
    return health.summarize(runs, run.joined("complaints"), notes)


def describe_progress(run: Checkpoints) -> str:
    """Returns a sentence on how many cells of a run are complete, and where they are kept."""
    done, cells = _count_checkpointed_cells(run)
    return f"finished runs are kept in {run.folder} ({done} of {cells} cells are complete)"


def count_cells(path: Path) -> tuple[int, int]:
    """Returns the numbers of complete cells and of all cells of an unfinished run."""
    with _open_for_reading(path) as run:
        return _count_checkpointed_cells(run)


def _count_checkpointed_cells(run: Checkpoints) -> tuple[int, int]:
    return len(run.list_finished_cells()), len(run.header["experiment"]["cells"])


def resume_hint(path: Path, moved: Path | None = None) -> str:
    """Returns a note on what is kept of an interrupted run, and how to resume it. `moved` is the
    results folder to which it was moved because its disk was full."""
    options = spelling.spell_option("resume", True)
    if moved:
        folder = spelling.choose_spelling(shlex.quote(str(moved)), str(moved))
        options += spelling.choose_spelling(" ", ", ") + spelling.spell_option("results", folder)
    with _open_for_reading(path) as run:
        return (
            f"{describe_progress(run)}; to continue, repeat the {spelling.command_or_call()} "
            f"with {options}"
        )


def completion_hint(run_dir: Path) -> str:
    """Returns a note with the command that writes what a stored run still lacks."""
    call = f"testbed.load({json.dumps(str(run_dir), ensure_ascii=False)})"
    command = spelling.choose_spelling(f"testbed plot {shlex.quote(str(run_dir))}", call)
    return f"the run itself is complete: {command}"


@contextmanager
def _open_for_reading(path: Path) -> Iterator[Checkpoints]:
    """Opens the checkpoints of an unfinished run read-only. Raises `RunError` if the plan is
    damaged."""
    with closing(Checkpoints(path, reads=True)) as run:
        upgrade.check_format(run.header.get("format"), path / LINES)
        schema_checks.check_manifest(run.header, path / LINES)
        yield run


def _normalize_as_json(plan: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the plan as it would be read from a JSON file, where a tuple is a list."""
    return dict(json.loads(json.dumps(plan, default=str)))


def list_newest_first(place: Path) -> list[Path]:
    """Returns the unfinished runs in the folder of an experiment, newest first."""
    return sorted(filterfalse(is_obsolete, place.glob(f"{PREFIX}*")), reverse=True)


def _lock_matching_run(folder: Path, plan: Mapping[str, Any]) -> tuple[Checkpoints, int] | None:
    """Locks the newest unfinished run with the same plan and seed that no other command is using.
    Returns its checkpoints and the lock; None if there is none."""
    for path in list_newest_first(folder / plan["experiment"]["name"]):
        if (lock := atomic_files.lock_directory(path, fcntl.LOCK_NB)) >= 0:
            run = Checkpoints(path)
            if run.header["seed"] == plan["seed"] and not _list_plan_differences(run.header, plan):
                return run, lock
            run.close()
            os.close(lock)
    return None


def _list_plan_differences(header: Mapping[str, Any], plan: Mapping[str, Any]) -> list[str]:
    """Returns the names, as shown to users, of the entries in which two plans differ. The kernel
    does not count for simulated runs."""
    names = [name for name in SAME if name != "kernel" or plan["evidence"] == "emulated"]
    if header.get("code") != plan.get("code"):  # other code may open other files
        names.remove("opened")
    words = SAME | {"engine": spelling.spell_option("engine")}
    return [words[name] for name in names if header.get(name) != plan.get(name)]
