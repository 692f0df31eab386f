"""Proves that a repeat or an extension is the experiment of a stored result.

A command is a *repeat* if it has the stored arguments and seed, and either names the copies in
`sources` or is given inside the run directory. Its files and networks must be the stored ones, and
it takes the values that "auto" has chosen. `testbed.runner.stored.extension` asks the same of
`--extend`. If this version builds another network from the same files, the command is a new
experiment.
"""

import json
import os
import re
import sys
import warnings
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from fnmatch import fnmatch
from itertools import chain
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment
from testbed.experiment.files.listings import Listing, fingerprint_folder
from testbed.experiment.files.private_files import STAMP
from testbed.experiment.plan import saturation
from testbed.experiment.sources import FOLDER, PLACEHOLDER, Sources, has_digest
from testbed.records import provenance, run_directory, schema_checks
from testbed.records.checkpoints import Checkpoints
from testbed.runner.stored.network_changes import NetworkChange, find_change
from testbed.runner.stored.repetition import MODULE_PATH, Arguments
from testbed.runner.stored.stored_files import Originals, describe_change, make_working_copy

_COPY = re.compile(rf"""([^"'=:,\[]*)/{FOLDER}/""")
"""The path of a copy within a word. Its group is the run directory."""


def advise_comparison() -> str:
    """Returns the remedy for a change that an extension cannot include."""
    extend, compare = spelling.spell_option("extend"), spelling.spell_subcommand("compare")
    return f"start a new run without {extend}, and compare the two results with {compare}"


class StoredResult:
    """A run directory, a sweep or a validation that a command repeats or extends."""

    def __init__(self, folder: Path, manifest: Mapping[str, Any], option: str = "") -> None:
        """`option` is the typed `--extend`, for errors; empty for a repeat."""
        self.folder, self.manifest, self._option = folder.absolute(), manifest, option
        self._digests: Mapping[str, str] = manifest.get("sources", {})
        self._opened: Mapping[str, str] = manifest.get("opened") or {}
        self._not_copied: Mapping[str, str] = manifest.get("not_copied", {})
        self._listed: Mapping[str, Listing] = manifest.get("listed", {})
        self._has_modules = any(MODULE_PATH in words for words in manifest.get("repeat", ()))
        self._copies = self.folder / FOLDER
        self._originals: Mapping[str, str] = {}
        """The paths of the originals that are used instead of their copies, by name."""
        self._why_copies = ""
        self.working_directory = ""
        """The folder in which the user's code must run; "" for the present one."""

    def refuse(self, reason: str, remedy: str = "") -> NoReturn:
        anew = advise_comparison()
        if not self._option:
            anew = f"use a different {spelling.spell_option('seed')} to run it as a new experiment"
        subject = self._option or f"cannot reproduce {self.folder}"
        advice = f"{remedy}, or {anew}" if remedy else anew
        raise UsageError(f"{subject}: {reason}; {advice}")

    def locate(self, arguments: Arguments) -> Arguments:
        """Returns stored arguments with real paths in place of their placeholders, and adds the
        folders of the user's modules to `sys.path`."""
        if self._has_modules:
            paths = {name: self._get_path(name) for name in self._digests if name.endswith(".py")}
            roots = {path.removesuffix(f"/{name}") for name, path in paths.items()}
            stored = os.path.realpath(self.folder / FOLDER)  # the stored command puts it first
            first = [n for n, each in enumerate(sys.path) if os.path.realpath(each) == stored]
            for index in reversed(first):
                sys.path[index : index + 1] = sorted(roots)
            sys.path += [
                each for each in (*sorted(roots), str(self._copies)) if each not in sys.path
            ]

        def locate_word(word: str) -> str:
            for name in sorted(self._digests, key=len, reverse=True):
                word = word.replace(f"{PLACEHOLDER}/{name}", self._get_path(name))
            return word.replace(PLACEHOLDER, str(self._copies))

        return _map_words(locate_word, arguments)

    def _get_path(self, name: str) -> str:
        original = self._originals.get(name, "")
        # A symbolic link's target may have another name, and networks are named by their files.
        is_usable = original and (
            name in self._not_copied or Path(original).name == Path(name).name
        )
        return original if is_usable else str(self._copies / name)

    def as_repeat(self, loaded: Experiment, evidence: str) -> Experiment:
        """Checks that `loaded` repeats this result, and returns it with the values that "auto"
        chose in the stored runs. If this version of the testbed would run it differently, warns and
        returns it unchanged."""
        self._check_sources(loaded.sources, loaded.cells)
        self.check_variables(loaded.sources)
        if change := self._find_changed_network(loaded.cells, has_stored_settings=True):
            self._warn_or_refuse(change)
            return loaded
        finders = (
            self._describe_changed_order,
            self._describe_changed_load,
            self._describe_changed_draws,
        )
        if reason := next(filter(None, (find(loaded.cells) for find in finders)), ""):
            text = (
                f"warning: {reason}; this is therefore a new experiment, not a repeat of "
                f"{self.folder}"
            )
            warnings.warn(text, Notice, stacklevel=1)
            return loaded
        cells = [*loaded.cells]
        # An extension may have put further sizes between the cells, but keeps their order.
        stored = iter(self.manifest["experiment"]["cells"] if evidence == "emulated" else ())
        ran = {each["protocol"] for each in self.manifest["experiment"]["cells"]}
        for place, cell in enumerate(cells):
            size = cell.protocol, cell.nodes
            alike = (each for each in stored if (each["protocol"], each["nodes"]) == size)
            if cell.protocol in ran and (twin := next(alike, None)):
                cells[place] = self.with_stored_auto_values(cell, twin["index"])
        origin = {**loaded.origin, "repeats": str(self.folder)}
        return replace(loaded, cells=tuple(cells), origin=origin)

    def choose_files(self, results: Path) -> None:
        """Decides whether a repeat or an extension uses the user's original files or the stored
        copies, and checks them.

        An extension prefers the originals, because further runs may need further files. A repeat
        needs them only if the copies are incomplete.
        """
        has_private_files = self._not_copied or self.manifest.get("environments")
        gap = self._describe_incomplete_folder()
        places = self._list_original_locations() if self._option or has_private_files or gap else []
        with_data = [each for each in places if not any(each.list_data_changes())]
        # Without its private files the copy is of no use, and an extension compares the cells.
        exempt = self.manifest["experiment_file"] if self._option and has_private_files else ""
        for place in with_data:
            if not any(place.list_code_changes(exempt)):
                self._originals = place.paths
                self.check_files()
                return self._set_working_directory(place.folder)
        self.check_files()
        self.use_copies(results)
        if not self._option:
            return self.warn_of_incomplete_folder()  # the code may not need the other files
        if with_data and (self._opened or self._listed):
            return self._set_working_directory(with_data[0].folder)
        homes = (each for each in places if any(map(os.path.exists, each.paths.values())))
        edit = next((change for each in homes for change in each.list_data_changes()), "")
        if gap and edit:
            self.refuse(edit, "undo that change")
        if gap:
            remedy = f"put the other files into {self.folder / FOLDER}"
            self.refuse(gap, remedy)
        self._why_copies = edit or "the original files are missing"

    def warn_of_copies(self) -> None:
        """Warns if an extension runs the user's code among the stored copies, where it finds only
        the data files that the stored runs read."""
        if self._why_copies and self._opened:
            warnings.warn(
                f"{self._option}: {self._why_copies}, so the stored copy of your code is used. It "
                f"runs in {self._copies}, which has only the data files that the stored runs read",
                Notice,
                stacklevel=1,
            )

    def warn_of_edited_code(self) -> None:
        """Warns if an extension runs the stored copy of code that the user has edited since."""
        for place in () if self._originals else self._list_original_locations():
            for name, path in place.paths.items():
                is_code = name.endswith(".py") and os.path.isfile(path)
                if is_code and not has_digest(Path(path), self._digests[name]):
                    text = f"{name} has changed, so its stored copy is used; to measure the change,"
                    text = f"{self._option}: {text} {advise_comparison()}"
                    return warnings.warn(text, Notice, stacklevel=1)

    def check_variables(self, sources: Sources) -> None:
        """Checks that the variables in the user's modules have their values of the stored runs.
        An extension would pool both values, so it is rejected. A repeat only gets a warning."""
        if (stored := self.manifest.get("variables")) is None:
            return
        if names := sorted({name for name, _ in stored.items() ^ sources.variables.items()}):
            change = f"the stored runs began with a different value of {', '.join(names)}"
            if self._option:
                self.refuse(change, "restore that value")
            text = "if that is a setting, restore it, or these runs will be a different experiment"
            warnings.warn(f"warning: {change}; {text}", Notice, stacklevel=1)

    def warn_of_incomplete_folder(self) -> None:
        """Warns if the user's code listed a folder of which only some files were stored."""
        if gap := self._describe_incomplete_folder():
            warnings.warn(f"warning: {gap}", Notice, stacklevel=1)

    def use_copies(self, results: Path) -> None:
        """Makes a working copy of the stored files below `results`, if the user's code needs data
        files or modules, or writes files."""
        has_data, written = self._opened or self._listed, self.manifest.get("written", ())
        if has_data or written or self._has_modules:  # an import writes bytecode
            self._copies = make_working_copy(self.folder, self.manifest, results)
        can_write_here = all(map(os.path.isdir, written)) and not _is_in_result(os.getcwd())
        if has_data or (written and not can_write_here):
            self._set_working_directory(str(self._copies))

    def _set_working_directory(self, folder: str) -> None:
        self.working_directory = "" if folder == os.getcwd() else folder

    def _list_original_locations(self) -> list[Originals]:
        """Returns the places where the user's original files may be: the current folder, and the
        folder in which the stored runs were made."""
        if not self.manifest.get("originals"):
            return []
        places = Originals(self.manifest, os.getcwd()), Originals(self.manifest)
        return [p for p in places if os.access(p.folder, os.X_OK) and not _is_in_result(p.folder)]

    def _describe_incomplete_folder(self) -> str:
        """Describes a folder that the user's code listed, and of which only some files were stored;
        "" if there is none."""
        for name, old in self._listed.items():
            folder = self.folder / FOLDER / name.removesuffix(str(Path(old["pattern"])))
            change = describe_change(name, old, fingerprint_folder(folder, old["pattern"]))
            if change and not os.path.isabs(name):
                return f"{change}, because only opened files are kept"
        return ""

    def check_files(self) -> None:
        """Raises `UsageError` if a stored file has changed, or is missing and its original is not
        used. A repeat skips modules and data files that are named by absolute paths."""
        for name, digest in self._digests.items():
            path = self.folder / FOLDER / name
            is_code = name in self._opened or name.endswith(".py")
            if os.path.isabs(name) and is_code and not self._option:
                continue  # it may lie elsewhere on this machine
            if os.path.isfile(path):
                if not self._is_unchanged(path, digest):
                    self.refuse(f"{name} has changed since the stored runs", "undo the edit")
            elif name not in self._originals:
                why = self._not_copied.get(name)
                problem = f"was not copied ({why})" if why else "is missing"
                self.refuse(f"it needs {name}, which {problem}", f"put that file at {path}")

    def _is_unchanged(self, file: Path, digest: str) -> bool:
        """Returns whether a file may be the one that the stored runs read. A private file that the
        user supplies anew has another time, so it is taken on trust."""
        is_supplied = not self._option or file.resolve().is_relative_to(self.folder.resolve())
        return (is_supplied and digest.startswith(STAMP)) or has_digest(file, digest)

    def _align_digests(self, sources: Sources) -> dict[str, str]:
        """Returns the digests of `sources`, with the stored one for each unchanged file. One side
        may have a hash where the other has a stamp."""
        digests = sources.digests()
        for path, name in sources.names.items():
            stored = self._digests.get(name, digests[name])
            if stored != digests[name] and self._is_unchanged(path, stored):
                digests[name] = stored
        return digests

    def check_listings(self, sources: Sources, new_runs: Checkpoints) -> None:
        """Raises `UsageError` if the user's code has found other files in a folder than in the
        stored runs. A repeat fails only if it also read other data or had other deliveries."""
        has_other_data = "extends" not in self.manifest and sources.opened != self._opened.keys()
        for name in sorted(sources.listed.keys() & self._listed.keys()):
            change = describe_change(name, self._listed[name], sources.listed[name])
            if change and (self._option or has_other_data or self._has_other_deliveries(new_runs)):
                self.refuse(change, "run the unchanged code with all these files")

    def _has_other_deliveries(self, new_runs: Checkpoints) -> bool:
        if self.manifest["evidence"] == "emulated":  # times on hosts never repeat
            return False
        stored = run_directory.read_table(self.folder, "deliveries")
        old, new = (
            {*zip(table["host"], table["time_ns"], strict=True)}
            for table in (stored, new_runs.table("deliveries"))
        )
        return not new <= old  # an extended result has further runs

    def check_loaded(self, sources: Sources, cells: Sequence[Cell]) -> None:
        """Raises `UsageError` if an extension's files or networks differ from the stored ones."""
        self._check_sources(sources, cells)
        if change := self._find_changed_network(cells, has_stored_settings=False):
            self.refuse(change.describe())

    def _check_sources(self, sources: Sources, cells: Sequence[Cell]) -> None:
        """Raises `UsageError` if the user's files differ from the stored ones. The experiment file
        is exempt, because its cells are compared instead."""
        for name, digest in self._align_digests(sources).items():
            if name != sources.experiment and self._digests.get(name, digest) != digest:
                self.refuse(f"{name} has changed since the stored runs", "undo the edit")
        self.check_opened(sources, cells, is_complete=False)

    def check_trials(self, cells_by_seed: Mapping[int, Sequence[Cell]]) -> None:
        """Raises `UsageError` if a sweep's trial has another network than the stored trial with the
        same seed and settings. It only warns if another version of the testbed is the cause."""
        for manifest in map(schema_checks.read_document, run_directory.complete_runs(self.folder)):
            trial = StoredResult(self.folder, manifest)
            cells = cells_by_seed.get(manifest["seed"], ())
            if change := trial._find_changed_network(cells, has_stored_settings=False):
                trial._warn_or_refuse(change)
                return

    def _find_changed_network(
        self, cells: Sequence[Cell], *, has_stored_settings: bool
    ) -> NetworkChange | None:
        stored = self.manifest["experiment"]["cells"]
        return find_change(stored, cells, has_stored_settings=has_stored_settings)

    def _describe_changed_order(self, cells: Sequence[Cell]) -> str:
        """Returns a reason if another version ordered the cells differently, which gave them other
        seeds; otherwise ""."""
        stored = self.manifest["experiment"]["cells"]
        old = [json.dumps([c["options"], c["parameters"]], sort_keys=True) for c in stored]
        new = [json.dumps([c.options, c.parameters], sort_keys=True, default=str) for c in cells]
        is_reordered = old != new and sorted(old) == sorted(new)
        is_other_version = self.manifest.get("testbed_code") != provenance.code_hash()
        return "the cells are now in a different order" if is_reordered and is_other_version else ""

    def _describe_changed_load(self, cells: Sequence[Cell]) -> str:
        """Returns a reason if the version that stored this result measured saturated runs
        differently; otherwise ""."""
        if self.manifest.get("testbed_code") == provenance.code_hash():
            return ""
        for cell, stored in zip(cells, self.manifest["experiment"]["cells"], strict=False):
            is_same = (cell.protocol, cell.nodes) == (stored["protocol"], stored["nodes"])
            if not is_same or cell.run.kind != "saturated":
                continue
            if stored["run"]["sources"] != cell.run.sources:
                return "every host now has the multicast from the start of a saturated run"
            batches = run_directory.read_table(self.folder, "batches")
            lengths = batches[batches["cell"] == stored["index"]].groupby("batch")["rounds"].sum()
            if lengths.round().min() < (rounds := saturation.compute_min_run_rounds(cell)):
                return f"the saturated runs of {cell.protocol} now last at least {rounds} rounds"
        return ""

    def _describe_changed_draws(self, cells: Sequence[Cell]) -> str:
        """Returns a reason if an older version, which did not number its draws, drew the random
        faults differently; otherwise ""."""
        timelines = self.manifest.get("timelines", ())
        if not any(timeline.get("is_draw_inferred") for timeline in timelines):
            return ""
        for cell in cells:
            random_faults = sum(fault.is_random for fault in cell.faults)
            if cell.dead_ratio and random_faults > 1:
                return "random faults now select only hosts that dead_ratio leaves alive"
            shared = [each for each in timelines if each["cell"] == cell.index and each["runs"][1:]]
            is_real = self.manifest["evidence"] == "emulated" and cell.run.clock != "skip"
            start_together = cell.run.kind == "stream" or any(
                step["at_s"] > 0 for each in shared for step in each["steps"]
            )
            if random_faults and shared and not (is_real and start_together):
                return "fewer runs now share the same random choice of faults"
        return ""

    def _warn_or_refuse(self, change: NetworkChange) -> None:
        """Reports a network that differs from the stored one: warns if another version of the
        testbed explains it, and otherwise raises `UsageError`."""
        has_scripts = any(name.endswith(".py") for name in self._digests)
        knows_all_files = self.manifest["opened"] is not None or not has_scripts
        if self.manifest.get("testbed_code") == provenance.code_hash() or not knows_all_files:
            self.refuse(change.describe())
        warnings.warn(
            f"warning: {change.describe_as_upgrade()}; this is therefore a new experiment, not a "
            f"repeat of {self.folder}",
            Notice,
            stacklevel=1,
        )

    def check_opened(self, sources: Sources, cells: Sequence[Cell], *, is_complete: bool) -> None:
        """Raises `UsageError` if the user's code has read other data files than the stored runs
        did. `is_complete` says that the runs are over, so that unread files count too. A new size,
        protocol or value may read new files."""
        if self.manifest["opened"] is None:
            return
        digests = self._align_digests(sources)
        opened = {name: digests[name] for name in sorted(sources.opened)}
        keys = ["protocol", "nodes"]
        keys += (
            ["options", "topology", "parameters"]
            if self._option or "extends" in self.manifest
            else []
        )
        ran, stored = (
            {json.dumps([cell[key] for key in keys], sort_keys=True, default=str) for cell in own}
            for own in (map(asdict, cells), self.manifest["experiment"]["cells"])
        )
        gone = [name for name in self._opened if not _find_files(name, sources)]
        for name, digest in opened.items():
            # From another folder, the same file has another name.
            namesakes = [each for each in gone if Path(each).name == Path(name).name]
            twins = [name] if name in self._opened else namesakes
            if twins and digest not in map(self._opened.get, twins):
                self.refuse(f"{name} has changed since the stored runs", "undo the edit")
        drawn = (
            self._find_randomly_read_files(sources)
            if self._option or "extends" in self.manifest
            else ()
        )
        for name, digest in opened.items() if ran <= stored else ():
            if digest not in self._opened.values() and name not in drawn:
                self.refuse(f"your code has read {name}, which the stored runs did not read")
        for name, digest in self._opened.items() if is_complete and ran >= stored else ():
            if digest not in opened.values() and name not in drawn:
                remedy = "put that file where the code looks for it"
                self.refuse(f"the stored runs read {name}, and these did not", remedy)

    def _find_randomly_read_files(self, sources: Sources) -> set[str]:
        """Returns the data files that only the stored or only the new runs read, where a random
        choice may explain that: files of a folder that the code listed, or one of several similar
        files."""
        stored_s = (self.folder / run_directory.MANIFEST).stat().st_mtime
        was_moved = Originals(self.manifest).folder != os.getcwd()  # then the times say nothing
        drawn = set()
        for name in sources.opened ^ self._opened.keys():
            files = _find_files(name, sources)
            was_there = any(was_moved or file.stat().st_mtime <= stored_s for file in files)
            if name in self._opened:
                was_there = any(has_digest(file, self._opened[name]) for file in files)
            is_listed = any(fnmatch(name, each.replace("**/", "")) for each in self._listed)
            if is_listed or (was_there and _is_one_of_several(name, sources.opened, self._opened)):
                drawn.add(name)
        return drawn

    def with_stored_auto_values(self, cell: Cell, index: int) -> Cell:
        """Returns the cell with "auto" in `round_s` and `concurrent` replaced by the values that
        the stored cell `index` ran with. Only real-time runs on hosts are affected."""
        if self.manifest["evidence"] != "emulated" or cell.run.clock == "skip":
            return cell  # these values do not depend on the machine
        runs = run_directory.read_table(self.folder, "runs")
        runs = runs[(runs["cell"] == index) & ~runs["voided"]]
        if runs.empty:
            return cell
        chosen: dict[str, Any] = {"round_s": float(runs["round_s"].mode().max())}
        together = [
            len(timeline["runs"])
            for timeline in self.manifest.get("timelines", ())
            if timeline["cell"] == index and any(step["at_s"] > 0 for step in timeline["steps"])
        ]
        if cell.run.kind == "saturated":
            together = [*runs["start_ns"].value_counts()]
        if together:
            chosen["concurrent"] = int(max(together))
        chosen = {name: value for name, value in chosen.items() if getattr(cell.run, name) is None}
        return replace(cell, run=replace(cell.run, **chosen), fixed_autos=(*chosen,))


class Inputs(NamedTuple):
    """Where a command finds the user's files."""

    arguments: Arguments
    """The command's arguments, with the paths of the chosen originals or copies."""
    working_directory: str
    """The folder in which the user's code must run; "" for the present one."""
    repeated: StoredResult | None
    """The result that the command repeats, if it is a repeat."""
    uses_only_copies: bool
    """Whether the arguments name no other file, so that the working directory may change."""


def choose_inputs(
    arguments: Arguments, seed: int | None, results: Path, *, is_extension: bool
) -> Inputs:
    """Chooses between the user's files and a stored result's copies, for `run` or `simulate`.

    Most commands have nothing to do with a stored result, and keep their arguments. A repeat gets
    the checked files of its result. Any other command that names copies gets them unchecked.
    """
    stored, as_stored = find_copies(arguments, seed, results)
    uses_only_copies = not names_other_files(as_stored)
    if stored is None:
        return Inputs(arguments, "", None, uses_only_copies)
    if not is_extension and is_repeat(stored, as_stored, seed):
        stored.choose_files(results)
        return Inputs(stored.locate(as_stored), stored.working_directory, stored, uses_only_copies)
    stored.use_copies(results)
    if not is_extension and names_copies(as_stored):
        stored.warn_of_incomplete_folder()
    folder = stored.working_directory if uses_only_copies else ""
    return Inputs(stored.locate(as_stored), folder, None, uses_only_copies)


def choose_series_inputs(arguments: Arguments, results: Path) -> tuple[Arguments, Path, str]:
    """Checks and locates the stored copies of user files that a sweep or a validation names.
    Returns its arguments, results folder and working directory ("" for the present one)."""
    stored, as_stored = find_copies(arguments, None, results)
    if not (stored and names_copies(as_stored)):
        return arguments, results, ""
    stored.check_files()
    if names_other_files(as_stored):
        return arguments, results, ""
    stored.use_copies(results)
    stored.warn_of_incomplete_folder()
    folder = stored.working_directory
    return stored.locate(as_stored), results.absolute() if folder else results, folder


def find_copies(
    arguments: Arguments, seed: int | None, results: Path
) -> tuple[StoredResult | None, Arguments]:
    """Returns the stored result whose files a command names, or in whose folder it runs (None if
    there is none), and the arguments with a placeholder for that result's `sources`.

    If `./sources` is missing, the result is looked for in subfolders and in `results`.
    """
    paths = [match[1] for word in list_path_arguments(arguments) for match in _COPY.finditer(word)]
    for path in (*paths, "."):
        as_stored = _map_words(lambda w: _insert_placeholder(w, path), arguments)  # noqa: B023
        if stored := _open_stored_result(Path(path).expanduser()):
            return stored, as_stored
    if "." not in paths or seed is None or os.path.isdir(FOLDER):
        return None, arguments
    nearby = (*Path().glob(f"*/{FOLDER}"), *results.glob(f"*/[0-9]*-{seed}/{FOLDER}"))
    found = filter(None, (_open_stored_result(copies.parent) for copies in sorted(nearby)))
    matches = [each for each in found if is_repeat(each, as_stored, seed)]
    if len({json.dumps(each.manifest["sources"], sort_keys=True) for each in matches}) != 1:
        raise UsageError(f"./{FOLDER}: no such folder; run this command inside its run directory")
    return matches[0], as_stored


def is_repeat(stored: StoredResult, arguments: Arguments, seed: int | None) -> bool:
    """Returns whether a command has the same arguments and seed as the stored result's first
    command, apart from metrics and claims. Paths of stored copies must already be placeholders."""
    first = stored.manifest.get("arguments", [{}])[0]
    same_words = list_path_arguments(first) == list_path_arguments(arguments)
    same_options = all(first.get(key) == arguments.get(key) for key in ("variant", "repeats"))
    return same_words and same_options and stored.manifest.get("seed") == seed


def names_copies(arguments: Arguments) -> bool:
    """Returns whether any argument has the placeholder for a stored result's `sources`."""
    return any(PLACEHOLDER in word for word in list_path_arguments(arguments))


def names_other_files(arguments: Arguments) -> bool:
    """Returns whether arguments name a file that is no stored copy. Its path may be relative, so
    the working directory must stay."""
    parts = (
        part
        for word in list_path_arguments(arguments)
        for part in re.split(r"""["'=:,\[\]]""", word)
    )
    return any(os.path.isfile(os.path.expanduser(part.strip())) for part in parts)


def list_path_arguments(arguments: Arguments) -> list[str]:
    """Returns the arguments that may contain paths."""
    lists = (arguments.get(key, ()) for key in ("protocols", "settings"))
    return [arguments.get("name") or "", *chain(*lists, arguments.get("stand_ins", {}).values())]


def _map_words(change: Callable[[str], str], arguments: Arguments) -> Arguments:
    changed: dict[str, Any] = {"name": change(arguments["name"])} if arguments.get("name") else {}
    for key in ("protocols", "settings"):
        if key in arguments:
            changed[key] = [*map(change, arguments[key])]
    if "stand_ins" in arguments:
        changed["stand_ins"] = {old: change(new) for old, new in arguments["stand_ins"].items()}
    return {**arguments, **changed}


def _insert_placeholder(word: str, run_dir: str) -> str:
    start = r"(?:(?<=^protocol\.)|(?<=^topology\.)|(?<![\w./]))"
    return re.sub(f"{start}{re.escape(run_dir)}/{FOLDER}/", f"{PLACEHOLDER}/", word)


def _open_stored_result(folder: Path) -> StoredResult | None:
    for name in (run_directory.MANIFEST, run_directory.SWEEP):
        with suppress(schema_checks.RunError):
            match document := run_directory.read_manifest(folder, name):  # or a user's own file
                case {"repeat": [[*_], *_]}:
                    return StoredResult(folder, document)
    return None


def _is_in_result(folder: str) -> bool:
    """Returns whether a folder is a stored result, or its `sources`."""
    path = Path(folder)
    return _open_stored_result(path.parent if path.name == FOLDER else path) is not None


def _find_files(name: str, sources: Sources) -> list[Path]:
    """Returns the files that a name may mean: in the working directory, or beside the user's
    code."""
    code = {path: each for path, each in sources.names.items() if each.endswith(".py")}
    roots = {".", *(str(path).removesuffix(each) for path, each in code.items())}
    return [file for root in roots if os.path.isfile(file := Path(root, name))]


def _is_one_of_several(name: str, *groups: Collection[str]) -> bool:
    """Returns whether one of the `groups` has several files with the same top folder and suffix as
    `name`."""

    def classify_file(each: str) -> tuple[tuple[str, ...], str]:
        return Path(each).parent.parts[:1], Path(each).suffix

    return any([*map(classify_file, group)].count(classify_file(name)) > 1 for group in groups)
