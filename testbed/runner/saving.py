"""Saves an experiment: opens its checkpoints before the runs, and makes the run directory from
them afterwards."""

import copy
import warnings
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Any

from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment import Experiment
from testbed.experiment.programs import catalog
from testbed.experiment.sources import Sources
from testbed.records import run_directory, unfinished
from testbed.records.checkpoints import Checkpoints
from testbed.records.merging import merge_stored_run
from testbed.records.repeat_command import format_repeat_command
from testbed.records.run_directory import KeptElsewhere, RunDirectory
from testbed.runner.stored import repetition
from testbed.runner.stored.stored_result import StoredResult


@contextmanager
def begin_run(
    experiment: Experiment, plan: Mapping[str, Any], folder: Path, *, resume: bool
) -> Iterator[Checkpoints]:
    """Opens a run's checkpoints below the results `folder`, and copies the user's files, such as
    protocols, into them. `plan` is the manifest as known before the runs."""
    run_directory.remove_abandoned(folder)
    with unfinished.open_checkpoints(folder, plan, resume=resume) as checkpoints:
        repetition.write_copies(experiment.sources, checkpoints.files)
        yield checkpoints


def write_run_directory(checkpoints: Checkpoints, folder: Path, experiment: Experiment) -> Path:
    """Assembles the final run directory below `folder` from the checkpoints. Returns its path.

    Raises `KeptElsewhere` if `folder` could not be written to, and the run was saved in another
    folder.
    """
    try:
        sources = _complete_sources(experiment, checkpoints)
    except UsageError:
        # The runs read the wrong files, so they must not be resumed.
        checkpoints.remove()
        raise
    _warn_of_edited_data(sources, checkpoints)
    manifest = unfinished.build_manifest(checkpoints) | sources.describe()
    manifest |= repetition.describe_metrics(checkpoints.header, experiment)
    health = unfinished.summarize_health(checkpoints, checkpoints.table("runs"))

    def write_files(directory: RunDirectory) -> None:
        checkpoints.save(directory.partial)
        repetition.write_copies(sources, directory.partial)
        full_manifest, full_health = manifest, health
        if "extends" in manifest:
            full_manifest, full_health = merge_stored_run(directory, manifest, health)
            full_manifest.pop("name", None)
        if result_name := experiment.origin.get("name") or manifest.get("name"):
            full_manifest["name"] = result_name
        command = format_repeat_command(full_manifest) or full_manifest["command"]
        directory.write_json("health.json", full_health)
        directory.write_json(run_directory.MANIFEST, {**full_manifest, "command": command})

    name = unfinished.final_name(checkpoints)
    with run_directory.new_run(
        folder, manifest["experiment"]["name"], manifest["seed"], name
    ) as new_directory:
        try:
            run_dir = run_directory.write_run(new_directory, write_files)
        except KeptElsewhere:
            checkpoints.remove()
            raise
    checkpoints.remove()
    return run_dir


def _read_start_time(checkpoints: Checkpoints) -> float:
    """Returns the time at which the runs first began, in seconds since the epoch."""
    begun_text = (unfinished.final_name(checkpoints) or "").partition("-")[0]
    return datetime.fromisoformat(begun_text).timestamp()


def _complete_sources(experiment: Experiment, checkpoints: Checkpoints) -> Sources:
    """Returns the user's files after the runs, with the files that protocols have opened since.
    Raises `UsageError` if these are not the files of the result that is repeated or extended."""
    sources = copy.deepcopy(experiment.sources)
    for source in sorted({cell.protocol_source for cell in experiment.cells}):
        if source.endswith(".py") and not catalog.find(source):
            sources.add_opened_in_runs(Path(source))
    origin = experiment.origin
    if stored_dir := origin.get("repeats") or origin.get("extends", {}).get("run"):
        manifest = run_directory.read_manifest(Path(stored_dir))
        option = spelling.spell_option("extend", stored_dir) if "extends" in origin else ""
        stored = StoredResult(Path(stored_dir), manifest, option)
        stored.check_listings(sources, checkpoints)
        stored.check_opened(sources, experiment.cells, is_complete=True)
    return sources


def _warn_of_edited_data(sources: Sources, checkpoints: Checkpoints) -> None:
    """Warns of data files that were edited after the runs first began, because a protocol may
    reopen them in each run."""
    for path, name in sources.list_opened().items():
        with suppress(OSError):
            if path.stat().st_mtime > _read_start_time(checkpoints):
                warnings.warn(
                    f"warning: {name} was edited after the runs began, so they may have read two "
                    "versions; run the experiment again",
                    Notice,
                    stacklevel=1,
                )
