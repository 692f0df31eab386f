"""Prepares the rows in the list of results that `testbed open` shows. They are read from manifests,
without any table."""

import shlex
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from testbed.errors import TestbedError
from testbed.evaluation.stored import sweep_trials
from testbed.records import atomic_files, listing, provenance, run_directory
from testbed.records.derived_tables import list_cells
from testbed.summary.conditions.changed_settings import find_changed_settings

_DAMAGE = (TestbedError, OSError, ValueError, LookupError, TypeError, AttributeError)
"""The errors that reading a damaged manifest can raise. They must affect only that result's row."""


class Entry(NamedTuple):
    """A run, a sweep or a validation in the list."""

    path: str
    """Below the results folder: `latency/20261223T090404.383331Z-1`."""
    name: str
    """The name given with `--name`, or else that of the experiment or of the sweep's folder."""
    made: str
    """Date and time in UTC, in ISO format."""
    headline: str
    """Empty if it is not known yet."""
    evidence: str
    """Where it ran. Empty for a validation, which has both kinds, or if it cannot be read."""
    settings: str
    """The protocols, the sizes, the topology, and the varied and changed settings."""
    is_comparable: bool
    """False for a sweep or a validation."""
    changed_ns: int
    """The modification time that its folder had before it was read."""
    trials: tuple[int, int] | None = None
    """The numbers of finished and of all trials of an unfinished sweep."""
    remedy: str = ""
    """How to continue an interrupted sweep. Empty for a running sweep and for other results."""

    @property
    def order(self) -> tuple[str, str]:
        """The key that sorts runs by age. Within a second, the name of the run directory
        decides."""
        return self.made, self.path.rpartition("/")[2]

    @property
    def address(self) -> str:
        return quote(self.path)


def read_entry(folder: Path) -> Entry:
    """Returns the row of a complete run, a validation or a sweep."""
    changed_ns = folder.stat().st_mtime_ns
    result = listing.describe_result(folder)
    is_sweep = (folder / run_directory.SWEEP).is_file()
    entry = Entry(
        path=result.name,
        name=result.given_name or (folder.name if is_sweep else folder.parent.name),
        made=result.date,
        headline=run_directory.read_current_headline(folder),
        evidence=result.evidence if result.protocols or is_sweep else "",
        settings=result.describe_settings(),
        is_comparable=bool(result.protocols) and not is_sweep,
        changed_ns=changed_ns,
    )
    with suppress(*_DAMAGE):
        if result.state == "unfinished":
            entry = _add_sweep_progress(entry, folder)
        shared = _list_shared_settings(folder, result)
        entry = entry._replace(settings="  ".join([entry.settings, *shared]).strip())
    return entry


def _add_sweep_progress(entry: Entry, folder: Path) -> Entry:
    trials = sweep_trials.count_trials(folder)
    entry = entry._replace(trials=trials, headline=sweep_trials.describe_unfinished(*trials))
    if atomic_files.is_locked(folder):
        return entry
    return entry._replace(
        headline=f"interrupted: {trials[0]} of {trials[1]} trials are complete",
        remedy=_explain_resuming(folder),
    )


def _explain_resuming(folder: Path) -> str:
    plan = run_directory.read_manifest(folder, run_directory.SWEEP)
    if "typed_command" not in plan or plan["version"] != provenance.find_own_version():
        return "Another version of the testbed started this sweep, and only that can continue it."
    words = shlex.split(plan["typed_command"])
    if words[1:2] != ["sweep"]:
        return "To continue, repeat the Python call that started this sweep."
    # In the wrong directory, the command then fails instead of starting a new sweep.
    if "--resume" not in words:
        words.append("--resume")
    return f"To continue, run this where you started the sweep: {shlex.join(words)}"


def _list_shared_settings(folder: Path, result: listing.StoredResult) -> list[str]:
    """Returns the topology and the changed settings as `key=value`, except the varied ones."""
    if (folder / run_directory.SWEEP).is_file():
        manifests = [run_directory.read_manifest(folder, run_directory.SWEEP)]
        for trial in run_directory.complete_runs(folder)[:1]:
            manifests.append(run_directory.read_manifest(trial.parent))
    else:
        manifests = [run_directory.read_manifest(folder)]
    settings = {}
    shown = [*result.varied]
    for cell in list_cells(manifests[-1])[:1]:
        shown += ["protocol", "nodes", "topology", "loss_ratio"]
        for key in ("topology", "loss_ratio"):
            if cell[key] and key not in result.varied:
                settings[key] = cell[key]
    settings |= find_changed_settings(manifests, but=shown)
    return [f"{key}={value}" for key, value in settings.items()]
