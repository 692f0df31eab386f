"""Plans `--extend`: the runs that a stored result lacks for more repeats, values or protocols.

The stored run's own arguments come first, with its files or their copies. The typed arguments may
raise the repeats or the rounds, and add anything that one experiment can vary. Changed code and
changed settings of `[run]` are rejected, because the old and the new runs are analysed together.
`testbed.records.merging` joins their tables.
"""

import json
import math
import re
import shlex
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import chdir, suppress
from dataclasses import asdict, replace
from itertools import chain, combinations, product, zip_longest
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

from testbed import spelling
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.networks import UNIMPAIRED
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment, load
from testbed.experiment.experiment_file import GRID, RUN
from testbed.experiment.plan import saturation
from testbed.experiment.programs import catalog as programs
from testbed.experiment.setting_hints import find_unknown_key
from testbed.experiment.settings import AUTO_ROUND_S
from testbed.experiment.sources import PLACEHOLDER, hash_file
from testbed.records import origin, run_directory, unfinished
from testbed.runner import claim_checks, message_types
from testbed.runner.stored.repetition import Arguments, format_arguments, with_arguments
from testbed.runner.stored.stored_result import StoredResult, advise_comparison

StoredCell = Mapping[str, Any]
"""A cell as the manifest has it."""

_REPEATS_PER_NUMBERING = 10**7
"""A run's seed comes from the numbers of its cell and repeat, and a new cell renumbers the others.
Each numbering therefore has a range of repeats of its own, so that no two runs share a seed."""


class _Addition(NamedTuple):
    """The runs that one cell lacks."""

    first_repeat: int
    """A number above the repeats of all stored runs."""
    more: dict[str, Any]
    """The `repeats` or `rounds` of the new runs; empty if none are needed."""
    total: dict[str, int]
    """The same settings for the stored and the new runs together, if they change."""


class Extension:
    """One stored run, to which a command adds runs. Raises `UsageError` if it cannot."""

    def __init__(self, name: str, results: Path, *, evidence: str, engine: str = "") -> None:
        self._run_dir = run_directory.find(name, results)
        self._name = name if results == Path("results") else str(self._run_dir)
        self._option = spelling.spell_option("extend", name)
        if unfinished.is_unfinished(self._run_dir):
            resume = spelling.spell_option("resume", True)
            self._reject("this run is unfinished", f"finish it first, with {resume}")
        self._manifest = run_directory.read_manifest(self._run_dir)
        self._check_origin(evidence, engine)
        self.stored = StoredResult(self._run_dir, self._manifest, self._option)
        self.stored.choose_files(results)
        self._extends: Mapping[str, Any] = self._manifest.get("extends", {})
        self._omissions: list[list[list[str]]] = self._extends.get("omissions", [])
        self._full_keys: dict[str, dict[str, str]] = {}
        cells = self._manifest["experiment"]["cells"]
        self._cells: dict[str, StoredCell] = {_make_cell_key(cell): cell for cell in cells}
        if len(self._cells) < len(cells):
            self._reject("it has two cells with the same conditions")

    def check_seed(self, typed: int | None) -> int:
        """Returns the stored run's seed, from which the new runs derive theirs. Raises `UsageError`
        if the user has `typed` another one."""
        seed = int(self._manifest["seed"])
        if typed not in (None, seed):
            self._reject(
                f"this run has the seed {seed}", f"leave out {spelling.spell_option('seed')}"
            )
        return seed

    def plan_missing_runs(self, typed: Arguments) -> Experiment:
        """Returns an experiment with only the runs that the stored one lacks."""
        steps = [*map(self.stored.locate, self._manifest["arguments"]), typed]
        *history, combined = _combine_commands(steps, self._omissions, self._qualify_keys)
        *others, wanted = _load_commands(combined, typed["settings"])
        with chdir(self.stored.working_directory or "."), warnings.catch_warnings(action="ignore"):
            earlier = _load_commands([each for commands in history for each in commands])
        for each in (wanted, *others, *earlier):
            self.stored.check_loaded(each.sources, each.cells)
        self._check_protocols(earlier, wanted)
        grid, has_new_series = self._arrange_cells(earlier, [wanted], typed)
        omitted = self._find_omissions(steps, earlier, wanted) if has_new_series else []
        omissions = [*self._omissions, omitted]
        if omitted:
            others = _load_commands(
                _combine_commands(steps, omissions, self._qualify_keys)[-1][:-1]
            )
            for each in others:
                self.stored.check_loaded(each.sources, each.cells)
        # If only sizes were ever added, a command extends the protocols that were named last.
        if has_new_series := has_new_series or self._extends.get("has_new_series", False):
            grid, _ = self._arrange_cells(earlier, [*others, wanted], typed)
        if {cell.protocol for cell in wanted.cells} <= {c.protocol for c in earlier[0].cells}:
            self.stored.check_variables(wanted.sources)
        for each in others:
            if each.sources.experiment == wanted.sources.experiment:
                wanted.sources.merge(each.sources)
        wanted.sources.has_modules |= any(each.sources.has_modules for each in earlier)
        renumberings = self._extends.get("renumberings", 0)
        renumberings += len(grid) > len(self._cells)
        missing, whole, indices = self._plan_cells(grid, renumberings)
        kept = {key: self._manifest["experiment"][key] for key in ("name", "baseline")}
        added = replace(wanted, cells=tuple(missing), budget_s=0.0, **kept)
        self._check_addition(added, complete := replace(added, cells=tuple(grid)), typed)
        self._keep_both_experiment_files(added)
        self.stored.warn_of_edited_code()
        numbered = self._extends.get("type_numbers", ())
        order = [name for name, _ in numbered] or sorted(self._list_stored_protocols())
        numbers = message_types.assign_numbers(complete, order)
        extends = {
            "run": str(self._run_dir),
            "renumberings": renumberings,
            "has_new_series": has_new_series,
            "omissions": omissions,
            "type_numbers": [[name, [*own.items()]] for name, own in numbers.items()],
            "cells": whole,
            "indices": indices,
        }
        return with_arguments(added, typed, self._manifest["arguments"], extends=extends)

    def _plan_cells(
        self, grid: Sequence[Cell], renumberings: int
    ) -> tuple[list[Cell], list[StoredCell], list[list[int]]]:
        """Compares the cells of the extended experiment (`grid`) with the stored ones.

        Returns the cells of the missing runs, the manifest's entries for all cells, and the old and
        new index of each stored cell. `renumberings` counts the extensions that have added cells.
        """
        missing: list[Cell] = []
        whole: list[StoredCell] = []
        indices: list[list[int]] = []
        for index, cell in enumerate(grid):
            stored = self._cells.get(_make_cell_key(asdict(cell)))
            plan = self._plan_saturated_runs if cell.run.kind == "saturated" else _plan_runs
            done, more, total = plan(cell, stored)
            entry = stored or _to_stored_cell(asdict(cell))
            if cell.timers:  # those of a built-in protocol are only found once there is a bound
                entry = {**entry, "timers": [*map(asdict, cell.timers)]}
            if any(each.dead_ratio is not None for each in grid):
                entry = {"dead_ratio": 0.0, **entry}
            if more:  # the user has now chosen the runs
                entry = {name: entry[name] for name in entry if name != "first_looks"}
            whole.append({**entry, "index": index, "run": {**entry["run"], **total}})
            if stored:
                indices.append([stored["index"], index])
            if more:
                first = done + renumberings * _REPEATS_PER_NUMBERING
                rest = replace(cell.run, **more)
                new = replace(cell, index=index, run=rest, first_repeat=first)
                missing.append(
                    self.stored.with_stored_auto_values(new, stored["index"]) if stored else new
                )
        return missing, whole, indices

    def _qualify_keys(self, command: Arguments) -> dict[str, Any]:
        """Returns an earlier command with full keys for its options and parameters. With another
        protocol or topology, a short key such as `fan_out` could change its meaning."""
        keys = [setting.partition("=")[0].strip() for setting in command["settings"]]
        short = [key for key in keys if "." not in key and key not in (*GRID, *RUN)]
        identity = json.dumps([command["name"], command["protocols"], command["settings"]])
        if short and identity not in self._full_keys:
            folder = self.stored.working_directory or "."
            with chdir(folder), warnings.catch_warnings(action="ignore"):
                [loaded] = _load_commands([{**command, "expect": [], "network": False}])
            self._full_keys[identity] = {
                key: full
                for key, full in loaded.full_keys.items()
                if key in short and full.startswith(("protocol.", "topology."))
            }
        return _rename_keys(command, self._full_keys.get(identity, {}))

    def _list_stored_protocols(self) -> set[str]:
        return {cell["protocol"] for cell in self._cells.values()}

    def _find_omissions(
        self, steps: Sequence[Arguments], earlier: Sequence[Experiment], wanted: Experiment
    ) -> list[list[str]]:
        """Returns the sets of keys to omit from the last command, in turn, so that each of its new
        values is also combined with the stored values of the other keys. A key that adds no cell by
        itself, such as an option of a new protocol, is never omitted."""
        *stored, typed = steps

        def adds_cells(omitted: Collection[str]) -> bool:
            partial = _omit_keys(typed, omitted)
            with warnings.catch_warnings(action="ignore"):
                by_step = _combine_commands([*stored, partial], self._omissions, self._qualify_keys)
                loaded = _load_commands(by_step[-1])
                return len(self._arrange_cells(earlier, loaded, partial)[0]) > len(self._cells)

        keys = {*map(_parse_key, typed["settings"])} - {*RUN, "protocol"}
        is_new = {cell.protocol for cell in wanted.cells} - self._list_stored_protocols()
        varied = ["protocol"] if is_new and _names_protocols(typed) else []
        if len(keys) + len(varied) < 2:
            return []
        for key in sorted(keys):
            with suppress(UsageError):
                varied += [key] if adds_cells({*keys, "protocol"} - {key}) else []
        omissions = []
        for count in reversed(range(1, len(varied))):
            for omitted in combinations(varied, count):
                try:
                    omissions += [[*omitted]] if adds_cells(omitted) else []
                except UsageError as error:
                    names = spelling.join_words(omitted)
                    text = f"warning: skipping the combinations with the stored {names}: {error}"
                    warnings.warn(text, Notice, stacklevel=1)
        return omissions

    def _keep_auto_round(self, cell: Cell) -> Cell:
        """Returns the cell with its round set back to "auto" if the stored runs had that. A new
        claim may fix the round, but new runs must equal the stored ones."""
        stored = [each for each in self._cells.values() if each["protocol"] == cell.protocol]
        was_auto = all(each["run"]["round_s"] is None for each in stored or self._cells.values())
        is_fixed = was_auto and not (programs.find(cell.protocol_source) and not stored)
        is_fixed &= cell.run.round_s == AUTO_ROUND_S
        return replace(cell, run=replace(cell.run, round_s=None)) if is_fixed else cell

    def _plan_saturated_runs(self, cell: Cell, stored: StoredCell | None) -> _Addition:
        """Returns the runs to add so that a stored saturated cell gets the requested repeats and
        rounds. New runs are at least as long as the average stored one, unless the load is steady:
        then they share the missing rounds, and may be shorter."""
        if stored is None:
            return _Addition(0, {"rounds": cell.run.rounds}, {})
        cells = run_directory.read_table(self._run_dir, "runs")["cell"]
        runs = max(1, int((cells == stored["index"]).sum()))
        rounds = max(stored["run"]["rounds"], runs)
        more_runs, more_rounds = cell.run.repeats - runs, cell.run.rounds - rounds
        if max(more_runs, more_rounds) <= 0:
            return _Addition(rounds, {}, {})
        if more_runs <= 0:
            more_runs = math.ceil(more_rounds * runs / rounds)
        if more_rounds < more_runs:
            more_rounds = more_runs * math.ceil(rounds / runs)
        total = {"repeats": runs + more_runs, "rounds": rounds + more_rounds}
        if saturation.is_steady(cell):
            return _Addition(rounds, {"repeats": more_runs, "rounds": more_rounds}, total)
        batches = run_directory.read_table(self._run_dir, "batches")
        measured = (batches["rounds"] * batches["runs"])[batches["cell"] == stored["index"]].sum()
        periods = max(round(measured / runs), math.ceil(more_rounds / more_runs))
        new = saturation.set_run_plan(
            cell, more_runs, max(periods, saturation.compute_min_run_rounds(cell))
        )
        total["rounds"] = max(stored["run"]["rounds"], cell.run.rounds)
        return _Addition(rounds + runs, {"repeats": more_runs, "rounds": new.run.rounds}, total)

    def _check_addition(self, added: Experiment, whole: Experiment, typed: Arguments) -> None:
        if not added.cells:
            more = spelling.choose_spelling("--repeats, --set or --protocol", "repeats or values")
            remedy = f"add runs with {more}"
            if asked := {key: [*typed[key]] for key in ("expect", "metrics") if typed.get(key)}:
                words = format_arguments(
                    {"name": self._name, "variant": "default", "repeats": None, **asked}
                )
                call = f"expect({asked['expect']})" if "expect" in asked else "cells"
                remedy = "to analyse them again, use: " + spelling.choose_spelling(
                    f"testbed show {shlex.join(words)}", f"testbed.load({self._name!r}).{call}"
                )
            self._reject("it already contains all these runs", remedy)
        claim_checks.check_claims([whole])

    def _reject(self, reason: str, remedy: str = "") -> NoReturn:
        general_remedy = f"start a new run without {spelling.spell_option('extend')}"
        raise UsageError(f"{self._option}: {reason}; {remedy or general_remedy}")

    def _check_origin(self, evidence: str, engine: str) -> None:
        manifest = self._manifest
        if "claims" in manifest and "experiment" not in manifest:
            example = spelling.spell_option("extend", "latency")
            self._reject("this result is a validation", f"name your experiment, as in {example}")
        if "arguments" not in manifest:
            self._reject("this result is not from `run` or `simulate` of this version")
        if manifest["evidence"] != evidence:
            verb = "run" if manifest["evidence"] == "emulated" else "simulate"
            self._reject(
                f"its runs are {manifest['evidence']}", f"use {spelling.spell_subcommand(verb)}"
            )
        if stale := manifest.get("stale_data"):
            self._reject(f"its runs may have used an earlier version of {stale[0]}")
        if model := {manifest.get("engine", ""), engine} - {"", "event"}:
            self._reject(f"the {min(model)} engine samples all runs of a cell together")
        if change := origin.describe_version_change(manifest):
            self._reject(change, "rerun the command in its manifest, and extend the new result")

    def _check_protocols(self, earlier: Sequence[Experiment], wanted: Experiment) -> None:
        """Raises `UsageError` if a stored protocol's name now stands for other code, such as
        ./push.py for push."""
        stored = {
            name: code for each in earlier for name, code in _identify_protocols(each).items()
        }
        for name, (words, identity) in _identify_protocols(wanted).items():
            if name in stored and stored[name][1] != identity:
                reason = f"the code of {name} was {stored[name][0]} and is now {words}"
                self._reject(reason, advise_comparison())

    def _select_runnable_cells(self, experiment: Experiment, is_named: bool) -> list[Cell]:
        """Returns an experiment's cells without the cells that the stored run has left out, such as
        programs in a simulation. `is_named` says that the new command names its protocols."""
        ran = self._list_stored_protocols()
        rounds = {(cell["protocol"], cell["run"]["round_s"]) for cell in self._cells.values()}
        simulated = self._manifest["evidence"] == "simulated"

        def was_left_out(cell: Cell) -> bool:
            if cell.protocol == experiment.baseline != self._manifest["experiment"]["baseline"]:
                # A new program is compared with the stored runs, and needs no baseline of its own.
                return (cell.protocol, cell.run.round_s) not in rounds
            if programs.find(cell.protocol_source):
                if simulated and is_named:
                    text = f"{cell.protocol} is skipped, because a program cannot be simulated"
                    warnings.warn(text, Notice, stacklevel=1)
                return cell.protocol not in ran and (simulated or not is_named)
            return not simulated and cell.run.transport == "tcp"

        return [cell for cell in experiment.cells if not was_left_out(cell)]

    def _collect_cells(
        self, earlier: Sequence[Experiment], wanted: Sequence[Experiment], typed: Arguments
    ) -> dict[str, Cell]:
        """Returns the stored cells and the `wanted` ones, by `_make_cell_key`. Of two equal cells,
        the later one counts."""
        cells = []
        for each in (*earlier, *wanted):
            loaded = self._select_runnable_cells(each, _names_protocols(typed))
            if not any(_sets_any_of(setting, "round_s") for setting in typed["settings"]):
                loaded = [*map(self._keep_auto_round, loaded)]
            is_wanted = any(each is other for other in wanted)
            cells += [c for c in loaded if is_wanted or _make_cell_key(asdict(c)) in self._cells]
        # An original and its copy may have other files beside them, so all cells use the same one.
        code = {cell.protocol: cell.protocol_source for cell in cells}
        cells = [replace(cell, protocol_source=code[cell.protocol]) for cell in cells]
        return {_make_cell_key(asdict(cell)): cell for cell in cells}

    def _arrange_cells(
        self, earlier: Sequence[Experiment], wanted: Sequence[Experiment], typed: Arguments
    ) -> tuple[list[Cell], bool]:
        """Returns the stored cells in their order with the `wanted` cells among them, and whether
        these add more than sizes. A new size joins its series of sizes, and a new series follows
        the other cells of its protocol."""
        latest = self._collect_cells(earlier, wanted, typed)
        if lost := [cell for key, cell in self._cells.items() if key not in latest]:
            self._reject(f"its files now define cell {lost[0]['index']} differently")
        grid = [latest.pop(key) for key in self._cells]
        by_size, has_new_series = _list_size_settings(wanted[-1], typed), False
        settings = {id(cell): _list_settings(cell) for cell in (*grid, *latest.values())}
        for cell in latest.values():
            own = [at for at, other in enumerate(grid) if other.protocol == cell.protocol]
            changes = {
                at: _describe_changes(settings[id(grid[at])], settings[id(cell)], by_size)
                for at in own or range(len(grid))
            }
            series = [at for at in own if not changes[at]]
            same_size = [
                at for at in own if grid[at].nodes == cell.nodes and {*changes[at]} <= by_size
            ]
            if series and not same_size:
                smaller = [at for at in series if grid[at].nodes < cell.nodes]
                grid.insert(smaller[-1] + 1 if smaller else series[0], cell)
            else:
                fewest = min((changes[at] for at in same_size or changes), key=len)
                self._check_new_series(fewest, wanted[-1].name, typed)
                grid.insert(max(changes) + 1, cell)
                has_new_series = True
        return grid, has_new_series

    def _check_new_series(self, changes: Mapping[str, str], name: str, typed: Arguments) -> None:
        """Raises `UsageError` unless one experiment could vary the `changes` between a new cell and
        the most similar other cell. `name` is the new cell's experiment."""
        if name != (stored := self._manifest["experiment"]["name"]):
            self._reject(f"the experiment was {stored} and is now {name}")
        fixed = [key for key in changes if key in (*RUN, "network")]
        if len(fixed) < len(changes):  # defaults, such as the horizon, follow the other changes
            fixed = [k for k in fixed if any(_sets_any_of(each, k) for each in typed["settings"])]
        if fixed:
            clauses = ", ".join(changes[key] for key in fixed)
            sweep = spelling.spell_subcommand("sweep")
            self._reject(f"{clauses}, which only {sweep} can vary", advise_comparison())

    def _keep_both_experiment_files(self, added: Experiment) -> None:
        """Renames the copy of the experiment file if it was edited since the stored run, so that
        the result keeps both versions."""
        name, digests = added.sources.experiment, added.sources.digests()
        if name and self._manifest["sources"].get(name, digests[name]) != digests[name]:
            step = len(self._manifest["arguments"])
            added.sources.rename_experiment(f"extension-{step}-{Path(name).name}")


def _plan_runs(cell: Cell, stored: StoredCell | None) -> _Addition:
    done, asked = stored["run"]["repeats"] if stored else 0, cell.run.repeats
    if asked <= done:
        return _Addition(done, {}, {})
    return _Addition(done, {"repeats": asked - done}, {"repeats": asked})


def _combine_commands(
    steps: Sequence[Arguments],
    omissions: Sequence[Sequence[Collection[str]]],
    qualify_keys: Callable[[Arguments], dict[str, Any]],
) -> list[list[dict[str, Any]]]:
    """Returns, for each command of a result, its arguments merged with each distinct combination of
    the earlier commands. So a new protocol also gets the sizes that earlier commands added. The
    combination of all commands is last. A single number of repeats or rounds applies to all.

    `omissions` lists, for each extension, the sets of keys without which it is also applied.
    """
    by_step = [[_merge_arguments(steps[:1])]]
    for step, omitted in zip_longest(steps[1:], omissions):
        variants = [*(_omit_keys(step, keys) for keys in omitted or ()), step]
        lengths = [each for each in step["settings"] if _sets_any_of(each, "repeats", "rounds")]
        numbers = [each for each in lengths if each.rpartition("=")[2].isdecimal()]
        longer = {"settings": numbers, "repeats": step["repeats"]}
        by_step[-1] = [*map(qualify_keys, by_step[-1])]
        by_step = [[_merge_arguments([each, longer]) for each in own] for own in by_step]
        analysis = {key: by_step[-1][-1].get(key, ()) for key in ("expect", "metrics")}
        distinct: dict[str, dict[str, Any]] = {}
        for variant, earlier in product(variants, chain(*by_step)):
            merged = _merge_arguments([earlier | analysis, _adopt_keys(variant, earlier)])
            values = dict(setting.partition("=")[::2] for setting in merged["settings"])
            distinct.pop(key := json.dumps(merged | {"settings": values}, sort_keys=True), None)
            distinct[key] = merged
        by_step.append([*distinct.values()])
    return by_step


def _adopt_keys(step: Arguments, earlier: Arguments) -> Arguments:
    """Returns a step whose short keys mean what they did in an earlier command, unless the step
    chooses protocols or topologies of its own."""
    if _names_protocols(step) or any(_sets_any_of(each, "topology") for each in step["settings"]):
        return step
    keys = [_parse_key(setting) for setting in earlier["settings"]]
    full = [key for key in keys if re.fullmatch(r"(protocol|topology)\.\w+", key)]
    names = Counter(key.partition(".")[2] for key in {*full})
    meanings = {key.partition(".")[2]: key for key in full}
    return _rename_keys(
        step, {k: meanings[k] for k in meanings if names[k] == 1 and k not in (*GRID, *RUN)}
    )


def _rename_keys(command: Arguments, new_keys: Mapping[str, str]) -> dict[str, Any]:
    settings = []
    for setting in command["settings"]:
        key, equals, value = setting.partition("=")
        settings.append(new_keys.get(key.strip(), key) + equals + value)
    return {**command, "settings": settings}


def _omit_keys(step: Arguments, keys: Collection[str]) -> Arguments:
    settings = [each for each in step["settings"] if not _sets_any_of(each, *keys)]
    protocols = () if "protocol" in keys else step.get("protocols", ())
    return {**step, "settings": settings, "protocols": protocols}


def _load_commands(commands: Sequence[Arguments], typed: Sequence[str] = ()) -> list[Experiment]:
    """Loads the experiment of each command, without the settings that belong to other protocols or
    topologies. Raises `UsageError` if a `typed` setting belongs to none of the commands."""
    experiments, unused = [], Counter[str]()
    for command in commands:
        settings = command["settings"]
        while True:
            try:
                experiments.append(load(**{**command, "settings": settings}))
                break
            except UsageError as error:
                foreign = {
                    s for s in settings if s.partition("=")[0].strip() == find_unknown_key(error)
                }
                unused.update(foreign.intersection(typed))
                if not foreign or len(commands) in unused.values():
                    raise
                settings = [each for each in settings if each not in foreign]
    return experiments


def _identify_protocols(experiment: Experiment) -> dict[str, tuple[str, str]]:
    """Returns a description and an identity of each protocol's source, by name. The identity is the
    hash of a Python file, or else the description."""
    named = {}
    for name, source in {cell.protocol: cell.protocol_source for cell in experiment.cells}.items():
        words = experiment.sources.relocate(source).replace(PLACEHOLDER, ".")
        named[name] = words, (source.endswith(".py") and hash_file(Path(source))) or words
    return named


def _list_size_settings(wanted: Experiment, typed: Arguments) -> set[str]:
    """Returns the names of the settings that may change with the number of nodes. If the user has
    not set `nodes`, they include the topology's integer and list parameters."""
    names = {"nodes", "network", "overlay", *wanted.by_size}
    has_nodes = any(_sets_any_of(each, "nodes") for each in typed["settings"])
    for cell in wanted.cells:
        for name, value in cell.parameters.items():
            if isinstance(value, int | list | tuple) and (value == cell.nodes or not has_nodes):
                names |= {name, f"topology.{name}"} if name not in UNIMPAIRED else set()
    return names


def _list_settings(cell: Cell) -> dict[str, Any]:
    """Returns a cell's settings, apart from its number of runs."""
    conditions = parse_conditions(_to_stored_cell(asdict(cell)))
    settings = asdict(cell.run) | {**conditions.settings}
    if conditions.has_default_warm_up:
        settings["warmup_rounds"] = "the default"
    return settings | dict.fromkeys(_list_length_settings(cell.run.kind))


def _describe_changes(
    old: Mapping[str, Any], new: Mapping[str, Any], by_size: Collection[str]
) -> dict[str, str]:
    """Returns a clause for each setting in which two cells differ, apart from their size."""
    free = by_size if old["nodes"] != new["nodes"] else ()
    changed = (
        name for name in {**old, **new} if name not in free and old.get(name) != new.get(name)
    )
    return {name: f"{name} was {old.get(name)} and is now {new.get(name)}" for name in changed}


def _names_protocols(arguments: Arguments) -> bool:
    settings = arguments["settings"]
    return bool(arguments.get("protocols")) or any(_sets_any_of(s, "protocol") for s in settings)


def _merge_arguments(steps: Sequence[Arguments]) -> dict[str, Any]:
    """Merges the arguments of several commands into one command's arguments. Settings and claims
    add up; otherwise later values replace earlier ones."""
    arguments: dict[str, Any] = {"settings": [], "protocols": [], "expect": []}
    for step in steps:
        replaced = ["protocol"] if step.get("protocols") else []
        kept = [each for each in arguments["settings"] if not _sets_any_of(each, *replaced)]
        arguments["settings"] = [*kept, *step["settings"]]
        arguments["expect"] += step.get("expect", ())
        if step.get("repeats") is not None:  # as a setting, so that a later setting can replace it
            arguments["settings"].append(f"run.repeats={step['repeats']}")
        arguments |= {key: step[key] for key in ("name", "protocols", "metrics") if step.get(key)}
        if step.get("variant", "default") != "default":
            arguments["variant"] = step["variant"]
    return arguments


def _sets_any_of(setting: str, *names: str) -> bool:
    return _parse_key(setting) in names


def _parse_key(setting: str) -> str:
    return setting.partition("=")[0].strip().removeprefix("run.").removeprefix("grid.")


def _list_length_settings(kind: str) -> tuple[str, ...]:
    return ("repeats", "rounds") if kind == "saturated" else ("repeats",)


def _make_cell_key(cell: StoredCell) -> str:
    """Returns a key that is equal for cells with the same conditions, wherever their files lie."""
    unlike = ["index", "protocol_source", "checked", "left_out", "first_repeat", "fixed_autos"]
    unlike.append("assumptions")  # the network itself is compared
    unlike.append("dead_ratio")  # it is also among the faults
    unlike += [
        "timers",
        "max_run_rounds",
        "may_share_faults",
        "early_loads",
        "label",
        "first_looks",
    ]
    lengths = dict.fromkeys(_list_length_settings(cell["run"]["kind"]), 0)
    run = {**cell["run"], **lengths, "overlay": ""}
    conditions = {name: cell[name] for name in cell if name not in unlike} | {"run": run}
    return json.dumps(conditions, sort_keys=True, default=str)


def _to_stored_cell(cell: Mapping[str, Any]) -> StoredCell:
    stored: dict[str, Any] = json.loads(json.dumps(cell, default=str))
    del stored["first_repeat"], stored["fixed_autos"], stored["may_share_faults"], stored["label"]
    if stored["dead_ratio"] is None:
        del stored["dead_ratio"]
    if not stored["timers"]:
        del stored["timers"], stored["max_run_rounds"]
    if not stored["early_loads"]:
        del stored["early_loads"]
    return stored
