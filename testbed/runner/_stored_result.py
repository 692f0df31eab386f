"""Proves that a repeat or an extension is the experiment of a stored result.

A command is a *repeat* if it has the stored arguments and seed, and either names the copies in
`sources` or is given inside the run directory. Its files and networks must be the stored ones, and
it takes the values that "auto" has chosen. `testbed.runner._extension` asks the same of `--extend`.
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any, NoReturn

from testbed import _spelling
from testbed.errors import UsageError
from testbed.experiment import Cell, Experiment
from testbed.experiment._sources import FOLDER, PLACEHOLDER, Sources, file_digest
from testbed.records import run_directory, schema_checks
from testbed.runner._repetition import MODULE_PATH, Arguments

_COPY = re.compile(rf"""([^"'=:,\[]*)/{FOLDER}/""")
"""The path of a copy within a word. Its group is the run directory."""

_OF_NETWORK = ("topology", "nodes", "loss_ratio", "parameters")
"""The fields of a cell from which its network is built."""


class StoredResult:
    """A run directory, a sweep or a validation that a command repeats or extends."""

    def __init__(self, folder: Path, manifest: Mapping[str, Any], option: str = "") -> None:
        """`option` is the typed `--extend`, for errors; empty for a repeat."""
        self.folder, self.manifest, self._option = folder.absolute(), manifest, option
        self._digests: Mapping[str, str] = manifest.get("sources", {})
        self._opened: Mapping[str, str] = manifest.get("opened", {})
        self._not_copied: Mapping[str, str] = manifest.get("not_copied", {})
        self._paths = {name: str(self.folder / FOLDER / name) for name in (*self._digests, ".")}
        """Where each file lies, by its name. "." is the working directory of the user's code."""

    def refuse(self, reason: str, remedy: str = "") -> NoReturn:
        anew = f"start a new run without {_spelling.option('extend')}"
        if not self._option:
            anew = f"give another {_spelling.option('seed')} to run it as a new experiment"
        subject = self._option or f"no repeat of {self.folder}"
        raise UsageError(f"{subject}: {reason}; {f'{remedy}, or ' * bool(remedy)}{anew}")

    def locate(self, arguments: Arguments) -> Arguments:
        """Returns stored arguments with the paths of the files, and lets Python find the modules.
        They come last on its path, so an original that was edited is still found, and refused."""
        copies = str(self.folder / FOLDER)
        if any(MODULE_PATH in words for words in self.manifest.get("repeat", ())):
            modules = (name for name in self._not_copied if name.endswith(".py"))
            roots = {copies, *(self._paths[name].removesuffix(name) for name in modules)}
            sys.path += sorted(roots - {"", *sys.path})

        def locate_word(word: str) -> str:
            for name in sorted(self._digests, key=len, reverse=True):
                word = word.replace(f"{PLACEHOLDER}/{name}", self._paths[name])
            return word.replace(PLACEHOLDER, copies)

        return _map_words(locate_word, arguments)

    @property
    def working_directory(self) -> str:
        """The folder in which the user's code finds the files that it opens by relative paths; ""
        if it has opened none."""
        return self._paths["."] if self._opened else ""

    def as_repeat(self, loaded: Experiment, evidence: str) -> Experiment:
        """Checks the experiment of a repeat, and returns it with the stored values of "auto"."""
        self.check_loaded(loaded.sources, loaded.cells)
        cells = [*loaded.cells]
        # An extension may have put further sizes between the cells, but keeps their order.
        stored = iter(self.manifest["experiment"]["cells"] if evidence == "emulated" else ())
        ran = {each["protocol"] for each in self.manifest["experiment"]["cells"]}
        for place, cell in enumerate(cells):
            size = cell.protocol, cell.nodes
            alike = (each for each in stored if (each["protocol"], each["nodes"]) == size)
            if cell.protocol in ran and (twin := next(alike, None)):
                cells[place] = self.with_choices(cell, twin["index"])
        origin = {**loaded.origin, "repeats": str(self.folder)}
        return replace(loaded, cells=tuple(cells), origin=origin)

    def check_files(self, *, may_use_originals: bool = False) -> None:
        """Refuses if a stored file is missing or has changed. A private file has no copy, and lies
        beside the originals, so `locate` may give these as long as they are unchanged."""
        originals = self._find_originals() if may_use_originals else {}
        for name, digest in self._digests.items():
            path = self._paths[name]
            is_code = name in self._opened or name.endswith(".py")
            if os.path.isabs(name) and is_code and not self._option:
                continue  # it may lie elsewhere on this machine
            if os.path.isfile(path):
                if file_digest(Path(path)) != digest:
                    self.refuse(f"{name} has changed since", "undo the edit")
            elif name not in originals:
                why = self._not_copied.get(name)
                problem = f"was not copied ({why})" if why else "is missing"
                self.refuse(f"it needs {name}, which {problem}", f"put that file at {path}")
        self._paths |= originals

    def _find_originals(self) -> Mapping[str, str]:
        """The path of each original by its name; empty if one of them is gone or was edited. The
        copy of an experiment's file may have other paths, and an extension compares its cells."""
        originals: Mapping[str, str] = self.manifest.get("originals", {})
        exempt = (".", self.manifest.get("experiment_file") if self._option else ".")
        is_unchanged = all(
            os.access(path, os.R_OK)
            and (name in exempt or file_digest(Path(path)) == self._digests.get(name))
            for name, path in originals.items()
        )
        return originals if is_unchanged else {}

    def check_loaded(self, sources: Sources, cells: Sequence[Cell]) -> None:
        """Refuses if the loaded experiment has other files or networks. Its own file may differ,
        because the cells of an extension are compared."""
        for name, digest in sources.digests().items():
            if name != sources.experiment and self._digests.get(name, digest) != digest:
                self.refuse(f"{name} has changed since", "undo the edit")
        self.check_opened(sources, cells, is_complete=False)
        self._check_networks(cells, has_stored_settings=not self._option)

    def check_trials(self, cells_by_seed: Mapping[int, Sequence[Cell]]) -> None:
        """Refuses if a trial with the seed and settings of a stored sweep's has another network."""
        for manifest in map(schema_checks.document, run_directory.complete_runs(self.folder)):
            cells = cells_by_seed.get(manifest["seed"], ())
            StoredResult(self.folder, manifest)._check_networks(cells, has_stored_settings=False)

    def _check_networks(self, cells: Sequence[Cell], *, has_stored_settings: bool) -> None:
        stored = self.manifest["experiment"]["cells"]
        for cell in cells:
            given = {name: getattr(cell, name) for name in _OF_NETWORK}
            given = json.loads(json.dumps(given, default=str))
            alike = [each for each in stored if all(each[name] == given[name] for name in given)]
            if has_stored_settings and not alike:
                alike = [each for each in stored if each["topology"] == cell.topology]
            networks = dict.fromkeys(filter(None, (each.get("network") for each in alike)))
            if cell.network and networks and cell.network not in networks:
                now = json.loads(cell.network)
                changes = min(([*_list_changes(json.loads(n), now)] for n in networks), key=len)
                if changes:
                    more = f" ({len(changes)} values differ)" * (len(changes) > 1)
                    self.refuse(f"the network {cell.topology} has changed: {changes[0]}{more}")

    def check_opened(self, sources: Sources, cells: Sequence[Cell], *, is_complete: bool) -> None:
        """Refuses if the user's code has read other data, wherever these lie. The list is only
        complete after the runs, and a new size may have files of its own."""
        if "opened" not in self.manifest:  # an earlier version has not recorded them
            return
        digests = sources.digests()
        opened = {name: digests[name] for name in sorted(sources.opened)}
        sizes = {(cell.protocol, cell.nodes) for cell in cells}
        stored_sizes = {(c["protocol"], c["nodes"]) for c in self.manifest["experiment"]["cells"]}
        for name, digest in opened.items():
            if digest not in self._opened.values():
                if Path(name).name in {Path(each).name for each in self._opened}:
                    self.refuse(f"{name} has changed since", "undo the edit")
                if sizes <= stored_sizes:
                    self.refuse(f"your code has read {name}, which the stored runs did not read")
        for name, digest in self._opened.items() if is_complete and sizes >= stored_sizes else ():
            if digest not in opened.values():
                remedy = "put that file where the code looks for it"
                self.refuse(f"the stored runs read {name}, and these did not", remedy)

    def with_choices(self, cell: Cell, index: int) -> Cell:
        """Returns a cell for hosts with the values that "auto" chose for the stored cell `index`:
        its round, and how many runs shared a saturated round or a fault."""
        if self.manifest["evidence"] != "emulated" or cell.run.clock == "skip":
            return cell  # these values do not depend on the machine
        runs = schema_checks.table(self.folder / "runs.parquet", "runs")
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


def find_copies(
    arguments: Arguments, seed: int | None, results: Path
) -> tuple[StoredResult | None, Arguments]:
    """Returns the stored result whose copies a command names, or inside which it is given, and the
    command's arguments as that result would store them.

    A stored command also works in the folder above its run directory, and in the folder in which
    it was first given, because the result is looked for there and in `results`.
    """
    paths = [match[1] for word in list_words(arguments) for match in _COPY.finditer(word)]
    for path in (*paths, "."):
        as_stored = _map_words(lambda w: _with_placeholder(w, path), arguments)  # noqa: B023
        if stored := _open(Path(path).expanduser()):
            return stored, as_stored
    if "." not in paths or seed is None or os.path.isdir(FOLDER):
        return None, arguments
    nearby = (*Path().glob(f"*/{FOLDER}"), *results.glob(f"*/[0-9]*-{seed}/{FOLDER}"))
    found = filter(None, (_open(copies.parent) for copies in sorted(nearby)))
    matches = [each for each in found if is_repeat(each, as_stored, seed)]
    if len({json.dumps(each.manifest["sources"], sort_keys=True) for each in matches}) != 1:
        raise UsageError(f"./{FOLDER}: no such folder; give this command inside its run directory")
    return matches[0], as_stored


def is_repeat(stored: StoredResult, arguments: Arguments, seed: int | None) -> bool:
    """Whether `arguments`, with the placeholder for `sources`, equal the stored arguments."""
    first = stored.manifest.get("arguments", [{}])[0]
    same_words = list_words(first) == list_words(arguments)
    same_options = all(first.get(key) == arguments.get(key) for key in ("variant", "repeats"))
    return same_words and same_options and stored.manifest.get("seed") == seed


def names_other_files(arguments: Arguments) -> bool:
    """Whether arguments name a file that is no stored copy. Its path may be relative, so the
    working directory must stay."""
    parts = (part for word in list_words(arguments) for part in re.split(r"""["'=:,\[\]]""", word))
    return any(os.path.isfile(os.path.expanduser(part.strip())) for part in parts)


def list_words(arguments: Arguments) -> list[str]:
    """The arguments that may have paths."""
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


def _with_placeholder(word: str, run_dir: str) -> str:
    start = r"(?:(?<=^protocol\.)|(?<=^topology\.)|(?<![\w./]))"
    return re.sub(f"{start}{re.escape(run_dir)}/{FOLDER}/", f"{PLACEHOLDER}/", word)


def _open(folder: Path) -> StoredResult | None:
    for name in (run_directory.MANIFEST, run_directory.SWEEP):
        with suppress(schema_checks.RunError):
            if "repeat" in (document := schema_checks.document(folder / name)):
                return StoredResult(folder, document)
    return None


def _list_changes(old: Any, new: Any, place: Iterable[str] = ()) -> Iterator[str]:
    """The differences between two networks in JSON, such as `s1-s2 up loss_ratio was 0.8 and
    is the default`."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            default = {} if isinstance(old.get(key, new.get(key)), dict) else "the default"
            yield from _list_changes(old.get(key, default), new.get(key, default), (*place, key))
    elif old == new:
        return
    elif not (
        isinstance(old, list) and isinstance(new, list) and isinstance([*old, *new][0], dict)
    ):
        yield f"{' '.join(place)} was {old!s:.60} and is {new!s:.60}"
    elif len(old) != len(new):
        yield f"it had {len(old)} {' '.join(place)} and has {len(new)}"
    else:
        was, now = ({_name_part(part): part for part in parts} for parts in (old, new))
        for name in filter(now.__contains__, was):
            yield from _list_changes(was[name], now[name], (name,))
        if moved := [f"{a} is now {b}" for a, b in zip(was, now, strict=False) if a != b]:
            yield f"among its {' '.join(place)}, {moved[0]}"


def _name_part(part: Mapping[str, Any]) -> str:
    """The name of a router, subnet, host or link in a network's JSON."""
    return str(part.get("name") or f"{part.get('upper')}-{part.get('lower')}")
