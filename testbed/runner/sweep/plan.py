"""Plans the trials of a sweep. The plan is written to `sweep.json` in the sweep's folder before the
first trial.

The folder's name is a digest of the request (experiment, points, seed, emulated or simulated). So
the same command finds it again and continues. All trials must come from the same code and data
and, on hosts, from the same kernel. Otherwise, or if the format of run directories differs, an
unfinished sweep is refused. A finished one stays, and the new folder's name gets a number.
"""

import fcntl
import glob
import hashlib
import json
import os
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from functools import cache
from itertools import chain, count
from pathlib import Path
from random import Random
from typing import Any

from agents import opened_files
from agents.seeds import derive_seed
from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment import Experiment
from testbed.experiment.programs import catalog
from testbed.records import atomic_files, provenance, run_directory, schema_checks, upgrade
from testbed.records.result_names import add_sweep_name
from testbed.records.schema_checks import RunError
from testbed.records.upgrade import FORMAT
from testbed.runner.remote import dask_worker
from testbed.runner.stored.repetition import store_sources_and_command
from testbed.runner.stored.stored_files import Originals
from testbed.runner.sweep.space import Point, serialize_point

EMULATED, SIMULATED = "emulated", "simulated"
FOLDER = "sweeps"
FILE = run_directory.SWEEP


@dataclass(frozen=True, slots=True)
class Trial:
    """One point. Its seed depends only on the sweep's seed and on the point."""

    index: int
    seed: int
    point: Point
    experiment: Experiment
    code: str
    """A hash of the code that decides this trial, with the files of its own protocols only."""

    def __str__(self) -> str:
        label = ", ".join(f"{key} = {value}" for key, value in self.point.items())
        return f"trial {self.index} ({label})"


@dataclass(frozen=True)
class Plan:
    """All trials of a sweep, in the order in which they run."""

    name: str
    seed: int
    evidence: str
    code: str
    """The hash of the code of all trials."""
    trials: tuple[Trial, ...]
    elsewhere: Mapping[str, Any] | None = None
    """Facts of the machines of a cluster, if the trials run there."""
    random: bool = False
    """Whether the points were drawn at random."""
    result_name: str = ""
    """The name given with `--name`, if any."""
    expect: Sequence[str] = ()
    """The claims given with `--expect`."""
    settings: Sequence[str] = ()
    """The settings given with `--set`."""

    def digest(self) -> str:
        """Returns a hash of what the sweep asks for: its seed, evidence, points and experiments. It
        also depends on the variables that a script has set in a protocol's modules, but not on the
        code."""
        question = [
            [trial.seed, serialize_point(trial.point), trial.experiment.manifest()]
            for trial in self.trials
        ]
        variables = (trial.experiment.sources.variables for trial in self.trials)
        question += [[each] for each in variables if each]
        text = json.dumps([self.seed, self.evidence, question], sort_keys=True, default=str)
        return hashlib.sha256(text.encode()).hexdigest()[:12]

    def folder(self, results_folder: Path) -> Path:
        return results_folder / FOLDER / f"{self.name}-{self.digest()}"

    def machine(self) -> dict[str, Any]:
        """Returns the kernel, Python version and shaping backends of the machines that run the
        trials; empty for simulated trials."""
        if self.evidence == SIMULATED:
            return {}
        return dask_worker.describe_machine() if self.elsewhere is None else dict(self.elsewhere)

    def document(self) -> dict[str, Any]:
        """Returns the contents of `sweep.json`."""
        described = provenance.describe_environment()
        return {
            "format": FORMAT,
            "code": self.code,
            "experiment": self.name,
            "seed": self.seed,
            "evidence": self.evidence,
            "random": self.random,
            "metrics": [*self.trials[0].experiment.metrics],
            "expect": [*self.expect],
            "settings": [*self.settings],
            "version": described["version"],
            "commit": described["commit"],
            "modified": described["modified"],
            "command": described["command"],
            # It resumes the sweep, whereas `command` may be changed to use the copies of files.
            "typed_command": described["command"],
            **self.machine(),
            "trials": [
                {name: value for name, value in asdict(trial).items() if name != "experiment"}
                for trial in self.trials
            ],
        }


def make_plan(loaded: Sequence[tuple[Point, Experiment]], *, seed: int, evidence: str) -> Plan:
    """Returns a plan with one trial for each point and its experiment.

    The order is random, so that a slow change of the machine does not look like an effect of a
    parameter.
    """
    code = cache(
        provenance.code_hash
    )  # this reads many files, and few trials have files of their own
    files = cache(catalog.list_code_files)
    sources = [
        frozenset(file for cell in experiment.cells for file in files(cell.protocol_source))
        for _, experiment in loaded
    ]
    trials = [
        Trial(
            index, derive_seed(seed, "trial", serialize_point(point)), point, experiment, code(own)
        )
        for index, ((point, experiment), own) in enumerate(zip(loaded, sources, strict=True))
    ]
    Random(derive_seed(seed, "order")).shuffle(trials)
    name = loaded[0][1].name
    kept = (experiment.sources for _, experiment in loaded)
    data = frozenset(str(path) for each in kept for path in each.list_opened())
    protocols = {cell.protocol_source for _, experiment in loaded for cell in experiment.cells}
    # A module keeps the records of earlier runs in this process. `_check_data` compares such files.
    data -= _list_late_reads(frozenset().union(*sources) - protocols)
    if any(map(catalog.find, protocols)):  # nobody sees which of its kept files a program reads
        for each in (experiment.sources for _, experiment in loaded):
            data |= {str(path) for path, copy in each.names.items() if copy != each.experiment}
    return Plan(name, seed, evidence, code(data.union(*sources)), tuple(trials))


def _list_late_reads(modules: Iterable[str]) -> set[str]:
    """Returns the real paths of the files that these modules have read only after their import."""
    accesses = chain.from_iterable(map(opened_files.list_accesses, modules))
    reads = {(each.kind, os.path.realpath(each.path)) for each in accesses}
    late = (path for kind, path in reads if kind == opened_files.READ)
    return {path for path in late if (opened_files.READ_AT_IMPORT, path) not in reads}


@contextmanager
def open_folder(plan: Plan, results_folder: Path, *, resume: bool = False) -> Iterator[Path]:
    """Opens the folder of a sweep, a new one or one that was begun before, and locks it.

    Raises `UsageError` if another command is using it, if it is unfinished and was begun with other
    code, other data or another kernel, or if there is nothing to `resume`.
    """
    folder = _choose_folder(plan, results_folder, resume)
    with atomic_files.catch_write_errors(folder):
        atomic_files.make_folder(folder)
        lock = atomic_files.lock_directory(folder, fcntl.LOCK_NB)
    if lock < 0:
        raise UsageError(
            f"sweep {folder}: another command is running it; wait until it has finished"
        )
    try:
        if (folder / FILE).exists():
            document = schema_checks.read_document(folder / FILE)
            _check_origin(document, plan, folder)  # another command may have been faster
            metrics = [*plan.trials[0].experiment.metrics]  # the latest command chooses them
            if plan.result_name or metrics != document.get("metrics", []):
                document = add_sweep_name(document, plan.result_name)
                _write_plan(folder, {**document, "metrics": metrics})
        else:
            experiments = (trial.experiment for trial in plan.trials)
            repetition = store_sources_and_command("sweep", experiments, plan.seed, folder)
            _write_plan(folder, add_sweep_name(plan.document(), plan.result_name) | repetition)
        yield folder
    finally:
        os.close(lock)


def _choose_folder(plan: Plan, results_folder: Path, resume: bool) -> Path:
    """Returns the folder that this plan has begun, or else a new one."""
    first = plan.folder(results_folder)
    numbered = sorted(first.parent.glob(f"{glob.escape(first.name)}-[0-9]*"))
    earlier = [each for each in (first, *numbered) if os.path.exists(each / FILE)]
    refusal = None
    for folder in earlier:
        document = schema_checks.read_document(folder / FILE)
        try:
            _check_origin(document, plan, folder)
            return folder
        except UsageError as error:
            if resume or len(run_directory.complete_runs(folder)) < len(document.get("trials", ())):
                refusal = error
    if refusal:
        raise refusal
    if resume and not first.is_dir():
        flag = spelling.spell_option("resume", True)
        raise UsageError(f"{flag}: {first} does not exist; start without {flag}")
    if earlier:
        other = "different code, different data or another machine"
        message = (
            f"{earlier[-1]} contains this sweep, but from {other}; that folder is kept, and all "
            "trials run again"
        )
        warnings.warn(message, Notice, stacklevel=1)
    folders = chain([first], (Path(f"{first}-{number}") for number in count(2)))
    return next(each for each in folders if each not in earlier)


def _check_origin(document: Mapping[str, Any], plan: Plan, folder: Path) -> None:
    _check_data(document, folder)
    check_code_and_format(document, plan.code, folder)
    _check_machine(document, plan.machine(), folder)


def _write_plan(folder: Path, document: Mapping[str, Any]) -> None:
    atomic_files.write_atomically(folder / FILE, json.dumps(document, indent=2, default=str) + "\n")


def check_code_and_format(document: Mapping[str, Any], code: str, place: Path) -> None:
    """Raises `UsageError` if `document` was written by other code or in an unknown format."""
    upgrade.check_format(document.get("format"), place)
    if document.get("code") != code:
        commit = str(document.get("commit"))[:12]
        raise UsageError(
            f"{place}: started with different code (commit {commit}, or changed since); use that "
            f"code, remove the folder, or choose another {spelling.spell_results_option()}"
        )


def _check_data(document: Mapping[str, Any], place: Path) -> None:
    """Raises `UsageError` if the user's data files have changed since the sweep was planned, or
    since a trial read them."""
    first_folder = Originals(document).folder
    trials = map(
        schema_checks.read_document, run_directory.complete_runs(place) if first_folder else ()
    )
    for manifest in chain([document], trials):
        originals = Originals(manifest)
        if originals.folder not in (first_folder, os.getcwd()):
            continue  # it ran on another machine, with the data that the plan names
        if any(not os.path.isabs(n) and os.path.isfile(n) for n in manifest.get("opened", ())):
            originals = Originals(manifest, os.getcwd())
        # The plan's hash lacks the modules that the runs import by their names.
        added = originals.paths.keys() - document.get("sources", ())
        modules = [name for name in added if _is_module(originals.paths[name])]
        if change := next(chain(originals.list_data_changes(), originals.list_edits(modules)), ""):
            raise UsageError(
                f"{place}: started with different data: {change}; undo that change, remove the "
                f"folder, or choose another {spelling.spell_results_option()}"
            )


def _is_module(path: str) -> bool:
    return path.endswith(".py") and os.path.isfile(path)


def _check_machine(document: Mapping[str, Any], machine: Mapping[str, Any], place: Path) -> None:
    other = [name for name, value in machine.items() if document.get(name) != value]
    if other:
        raise UsageError(
            f"{place} was started with different values for: {', '.join(other)}; use the original "
            f"values, remove the folder, or choose another {spelling.spell_results_option()}"
        )


def find_finished_trials(plan: Plan, folder: Path) -> dict[int, Path]:
    """Returns the run directories of the finished trials, by the trial's index, one for each."""
    by_seed = {trial.seed: trial for trial in plan.trials}
    folders: dict[int, Path] = {}
    for manifest in run_directory.complete_runs(folder):
        document = schema_checks.read_document(manifest)
        seed = document.get("seed")
        if not isinstance(seed, int):
            raise RunError(f"{manifest}: has no seed; restore it, or remove {manifest.parent}")
        trial = by_seed.get(seed)
        if trial is not None:
            check_code_and_format(document, trial.code, manifest.parent)
            folders.setdefault(trial.index, manifest.parent)
    return folders
