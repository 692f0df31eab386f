"""Checks that a repeat or an extension runs the same experiment as a stored result.

A command is a *repeat* if it has the stored arguments and seed, and either names the copies in
`sources` or is given inside the run directory. Its files and networks must be the stored ones, and
it takes the values that "auto" has chosen. `testbed.runner.stored.extension` requires the same of
`--extend`. If this version builds another network from the same files, the command is a new
experiment.
"""

import json
import os
import sys
import warnings
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, NoReturn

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
lazy from testbed.analysis.queries.cell_conditions import parse_conditions


def advise_comparison() -> str:
    """Returns the remedy for a change that an extension cannot include."""
    extend, compare = spelling.spell_option("extend"), spelling.spell_subcommand("compare")
    return f"start a new run without {extend}, and compare the two results with {compare}"


class StoredResult:
    """A run directory, a sweep or a validation that a command repeats or extends."""

    def __init__(self, folder: Path, manifest: Mapping[str, Any], option: str = "") -> None:
        """`option` is the `--extend` option as the user typed it; it is empty for a repeat."""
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
        """Why an extension uses the copies instead of the originals, if it does."""
        self.working_directory = ""
        """The folder in which the user's code must run; "" for the current one."""

    def reject(self, reason: str, remedy: str = "") -> NoReturn:
        """Raises a `UsageError` that says why the command cannot repeat or extend this result."""
        general_remedy = advise_comparison()
        if not self._option:
            general_remedy = (
                f"use a different {spelling.spell_option('seed')} to run it as a new experiment"
            )
        subject = self._option or f"cannot reproduce {self.folder}"
        advice = f"{remedy}, or {general_remedy}" if remedy else general_remedy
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

        return map_path_arguments(locate_word, arguments)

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
            self._warn_or_reject(change)
            return loaded
        finders = (
            self._describe_changed_rules,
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
            if cell.protocol in ran and (stored_cell := next(alike, None)):
                cells[place] = self.with_stored_auto_values(cell, stored_cell["index"])
        origin = {**loaded.origin, "repeats": str(self.folder)}
        return replace(loaded, cells=tuple(cells), origin=origin)

    def choose_files(self, results: Path) -> None:
        """Decides whether a repeat or an extension uses the user's original files or the stored
        copies, and checks them.

        An extension prefers the originals, because further runs may need further files. A repeat
        needs them only if the copies are incomplete.
        """
        has_private_files = self._not_copied or self.manifest.get("environments")
        missing_files = self._describe_incomplete_folder()
        places = (
            self._list_original_locations()
            if self._option or has_private_files or missing_files
            else []
        )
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
        existing_places = (each for each in places if any(map(os.path.exists, each.paths.values())))
        edit = next((change for each in existing_places for change in each.list_data_changes()), "")
        if missing_files and edit:
            self.reject(edit, "undo that change")
        if missing_files:
            remedy = f"put the other files into {self.folder / FOLDER}"
            self.reject(missing_files, remedy)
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
                self.reject(change, "restore that value")
            text = "if that is a setting, restore it, or these runs will be a different experiment"
            warnings.warn(f"warning: {change}; {text}", Notice, stacklevel=1)

    def warn_of_incomplete_folder(self) -> None:
        """Warns if the user's code listed a folder of which only some files were stored."""
        if missing_files := self._describe_incomplete_folder():
            warnings.warn(f"warning: {missing_files}", Notice, stacklevel=1)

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
                    self.reject(f"{name} has changed since the stored runs", "undo the edit")
            elif name not in self._originals:
                why = self._not_copied.get(name)
                problem = f"was not copied ({why})" if why else "is missing"
                self.reject(f"it needs {name}, which {problem}", f"put that file at {path}")

    def _is_unchanged(self, file: Path, digest: str) -> bool:
        """Returns whether a file may be the one that the stored runs read. A private file that the
        user supplies again has another modification time, so it is accepted unchecked."""
        is_supplied = not self._option or file.resolve().is_relative_to(self.folder.resolve())
        return (is_supplied and digest.startswith(STAMP)) or has_digest(file, digest)

    def _align_digests(self, sources: Sources) -> dict[str, str]:
        """Returns the digests of `sources`, with the stored one for each unchanged file. One side
        may have a hash where the other has a *stamp*, which identifies a private file without its
        contents."""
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
                self.reject(change, "run the unchanged code with all these files")

    def _has_other_deliveries(self, new_runs: Checkpoints) -> bool:
        if self.manifest["evidence"] == "emulated":  # emulated times never repeat exactly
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
            self.reject(change.describe())

    def _check_sources(self, sources: Sources, cells: Sequence[Cell]) -> None:
        """Raises `UsageError` if the user's files differ from the stored ones. The experiment file
        is exempt, because its cells are compared instead."""
        for name, digest in self._align_digests(sources).items():
            if name != sources.experiment and self._digests.get(name, digest) != digest:
                self.reject(f"{name} has changed since the stored runs", "undo the edit")
        self.check_opened(sources, cells, is_complete=False)

    def check_trials(self, cells_by_seed: Mapping[int, Sequence[Cell]]) -> None:
        """Raises `UsageError` if a sweep's trial has another network than the stored trial with the
        same seed and settings. It only warns if another version of the testbed is the cause."""
        for manifest in map(schema_checks.read_document, run_directory.complete_runs(self.folder)):
            trial = StoredResult(self.folder, manifest)
            cells = cells_by_seed.get(manifest["seed"], ())
            if change := trial._find_changed_network(cells, has_stored_settings=False):
                trial._warn_or_reject(change)
                return

    def _find_changed_network(
        self, cells: Sequence[Cell], *, has_stored_settings: bool
    ) -> NetworkChange | None:
        stored = self.manifest["experiment"]["cells"]
        return find_change(stored, cells, has_stored_settings=has_stored_settings)

    def _describe_changed_rules(self, _cells: Sequence[Cell]) -> str:
        """Returns a reason if an older version built another network from the settings of a
        built-in topology; otherwise ""."""
        for stored in self.manifest["experiment"]["cells"]:
            if parse_conditions(stored).has_outdated_links:
                return f"this version builds the network {stored['topology']} differently"
        return ""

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

    def _warn_or_reject(self, change: NetworkChange) -> None:
        """Reports a network that differs from the stored one: warns if another version of the
        testbed explains it, and otherwise raises `UsageError`."""
        has_scripts = any(name.endswith(".py") for name in self._digests)
        knows_all_files = self.manifest["opened"] is not None or not has_scripts
        if self.manifest.get("testbed_code") == provenance.code_hash() or not knows_all_files:
            self.reject(change.describe())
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
        self._check_opened_unchanged(opened, sources)
        is_extended = bool(self._option) or "extends" in self.manifest
        keys = ["protocol", "nodes"]
        if is_extended:
            keys += ["options", "topology", "parameters"]
        new_cells = _identify_cells(map(asdict, cells), keys)
        stored_cells = _identify_cells(self.manifest["experiment"]["cells"], keys)
        random_files = self._find_randomly_read_files(sources) if is_extended else set()
        if new_cells <= stored_cells:
            for name, digest in opened.items():
                if digest not in self._opened.values() and name not in random_files:
                    self.reject(f"your code has read {name}, which the stored runs did not read")
        if is_complete and new_cells >= stored_cells:
            for name, digest in self._opened.items():
                if digest not in opened.values() and name not in random_files:
                    remedy = "put that file where the code looks for it"
                    self.reject(f"the stored runs read {name}, and these did not", remedy)

    def _check_opened_unchanged(self, opened: Mapping[str, str], sources: Sources) -> None:
        """Raises `UsageError` if a data file differs from the one that the stored runs read.
        `opened` has the digest of each data file, by name."""
        missing = [name for name in self._opened if not _find_files(name, sources)]
        for name, digest in opened.items():
            stored_names = [name]
            if name not in self._opened:  # from another folder, the same file has another path
                stored_names = [each for each in missing if Path(each).name == Path(name).name]
            if stored_names and digest not in map(self._opened.get, stored_names):
                self.reject(f"{name} has changed since the stored runs", "undo the edit")

    def _find_randomly_read_files(self, sources: Sources) -> set[str]:
        """Returns the data files that only the stored or only the new runs read, where a random
        choice may explain that: files of a folder that the code listed, or one of several similar
        files."""
        stored_s = (self.folder / run_directory.MANIFEST).stat().st_mtime
        was_moved = (
            Originals(self.manifest).folder != os.getcwd()
        )  # modification times are then meaningless
        random_files = set()
        for name in sources.opened ^ self._opened.keys():
            files = _find_files(name, sources)
            existed_before = any(was_moved or file.stat().st_mtime <= stored_s for file in files)
            if name in self._opened:
                existed_before = any(has_digest(file, self._opened[name]) for file in files)
            is_listed = any(fnmatch(name, each.replace("**/", "")) for each in self._listed)
            if is_listed or (
                existed_before and _is_one_of_several(name, sources.opened, self._opened)
            ):
                random_files.add(name)
        return random_files

    def with_stored_auto_values(self, cell: Cell, index: int) -> Cell:
        """Returns the cell with "auto" in `round_s` and `concurrent` replaced by the values that
        the stored cell `index` ran with. Only emulated runs in real time are affected."""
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


def map_path_arguments(change: Callable[[str], str], arguments: Arguments) -> Arguments:
    """Returns the arguments with `change` applied to each one that may contain a path."""
    changed: dict[str, Any] = {"name": change(arguments["name"])} if arguments.get("name") else {}
    for key in ("protocols", "settings"):
        if key in arguments:
            changed[key] = [*map(change, arguments[key])]
    if "stand_ins" in arguments:
        changed["stand_ins"] = {old: change(new) for old, new in arguments["stand_ins"].items()}
    return {**arguments, **changed}


def open_stored_result(folder: Path) -> StoredResult | None:
    """Returns the result in a folder, or None if it holds none that can be repeated."""
    for name in (run_directory.MANIFEST, run_directory.SWEEP):
        with suppress(schema_checks.RunError):
            match document := run_directory.read_manifest(folder, name):  # or a user's own file
                case {"repeat": [[*_], *_]}:
                    return StoredResult(folder, document)
    return None


def _is_in_result(folder: str) -> bool:
    """Returns whether a folder is a stored result, or its `sources`."""
    path = Path(folder)
    return open_stored_result(path.parent if path.name == FOLDER else path) is not None


def _identify_cells(cells: Iterable[Mapping[str, Any]], keys: Sequence[str]) -> set[str]:
    """Returns the distinct combinations of values that the cells have for these keys."""
    return {json.dumps([cell[key] for key in keys], sort_keys=True, default=str) for cell in cells}


def _find_files(name: str, sources: Sources) -> list[Path]:
    """Returns the files that a name may mean: in the working directory, or next to the user's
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
