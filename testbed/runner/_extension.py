"""Plans `--extend`: the runs that a stored result lacks for more repeats or another size.

The stored run's own arguments come first, with its files or their copies. The typed arguments may
raise the repeats or the rounds, and add sizes. Any other change is refused, because the old and the
new runs are judged together. `testbed.records._merging` joins their tables.
"""

from __future__ import annotations

import json
import math
import platform
import warnings
from collections.abc import Collection, Mapping, Sequence
from contextlib import chdir
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

from testbed import _spelling
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.networks import UNIMPAIRED
from testbed.errors import UsageError
from testbed.experiment import Cell, Experiment, _saturation, load
from testbed.experiment._sources import PLACEHOLDER, hash_file
from testbed.experiment.programs import catalog as programs
from testbed.experiment.settings import AUTO_ROUND_S
from testbed.records import provenance, run_directory, schema_checks, unfinished
from testbed.runner import _claim_checks, _message_types
from testbed.runner._repetition import Arguments, with_arguments
from testbed.runner._stored_result import StoredResult

StoredCell = Mapping[str, Any]
"""A cell as the manifest has it."""

_REPEATS_PER_NUMBERING = 10**7
"""A run's seed comes from the numbers of its cell and repeat, and a new size renumbers the cells.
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
        self._option = _spelling.spell_option("extend", name)
        if unfinished.is_unfinished(self._run_dir):
            resume = _spelling.spell_option("resume", True)
            self._refuse("this run is unfinished", f"finish it first, with {resume}")
        self._manifest = schema_checks.read_document(self._run_dir / run_directory.MANIFEST)
        self._check_origin(evidence, engine)
        self.stored = StoredResult(self._run_dir, self._manifest, self._option)
        self.stored.choose_files(results)
        cells = self._manifest["experiment"]["cells"]
        self._cells: dict[str, StoredCell] = {_make_cell_key(cell): cell for cell in cells}
        if len(self._cells) < len(cells):
            self._refuse("it has two cells with the same conditions")

    def check_seed(self, typed: int | None) -> int:
        """Returns the stored run's seed, from which the new runs derive theirs. Raises `UsageError`
        if the user has `typed` another one."""
        seed = int(self._manifest["seed"])
        if typed not in (None, seed):
            self._refuse(
                f"this run has the seed {seed}", f"leave out {_spelling.spell_option('seed')}"
            )
        return seed

    def plan_missing_runs(self, typed: Arguments) -> Experiment:
        """Returns an experiment with only the runs that the stored one lacks."""
        steps = [*map(self.stored.locate, self._manifest["arguments"])]
        wanted = load(**_merge_arguments([*steps, typed]))
        self.stored.check_loaded(wanted.sources, wanted.cells)
        with chdir(self.stored.working_directory or "."):
            earlier = _load_stored_commands(steps, typed)
        for each in earlier:
            self.stored.check_loaded(each.sources, each.cells)
        self._check_protocols(earlier, wanted)
        self.stored.warn_of_variables(wanted.sources)
        cells = [cell for each in (*earlier, wanted) for cell in self._select_runnable_cells(each)]
        if not any(_sets_any_of(each, "round_s") for each in typed["settings"]):
            cells = [*map(self._keep_auto_round, cells)]
        # An original and its copy may have other files beside them, so all cells use the same one.
        code = {cell.protocol: cell.protocol_source for cell in cells}
        cells = [replace(cell, protocol_source=code[cell.protocol]) for cell in cells]
        grid = self._arrange_cells(cells, _list_size_settings(wanted, typed))
        renumberings = self._manifest.get("extends", {}).get("renumberings", 0)
        renumberings += len(grid) > len(self._cells)
        missing, whole, indices = [], [], []
        for index, cell in enumerate(grid):
            stored = self._cells.get(_make_cell_key(asdict(cell)))
            plan = self._plan_saturated_runs if cell.run.kind == "saturated" else _plan_runs
            done, more, total = plan(cell, stored)
            entry = stored or _to_stored_cell(asdict(cell))
            if cell.timers:  # those of a shipped protocol are only found once there is a bound
                entry = {**entry, "timers": [*map(asdict, cell.timers)]}
            whole.append({**entry, "index": index, "run": {**entry["run"], **total}})
            indices += [[stored["index"], index]] if stored else []
            if more:
                first = done + renumberings * _REPEATS_PER_NUMBERING
                rest = replace(cell.run, **more)
                new = replace(cell, index=index, run=rest, first_repeat=first)
                missing.append(
                    self.stored.with_stored_auto_values(new, stored["index"]) if stored else new
                )
        added = replace(wanted, name=self._manifest["experiment"]["name"], cells=tuple(missing))
        self._check_addition(added, replace(added, cells=tuple(grid)))
        self._keep_both_experiment_files(added)
        extends = {"run": str(self._run_dir), "renumberings": renumberings}
        extends |= {"cells": whole, "indices": indices}
        return with_arguments(added, typed, self._manifest["arguments"], extends=extends)

    def _keep_auto_round(self, cell: Cell) -> Cell:
        """Returns the cell with its round set back to "auto" if the stored runs had that. A new
        claim may fix the round, but new runs must equal the stored ones."""
        stored = [each for each in self._cells.values() if each["protocol"] == cell.protocol]
        was_auto = stored and all(each["run"]["round_s"] is None for each in stored)
        is_fixed = was_auto and cell.run.round_s == AUTO_ROUND_S
        return replace(cell, run=replace(cell.run, round_s=None)) if is_fixed else cell

    def _plan_saturated_runs(self, cell: Cell, stored: StoredCell | None) -> _Addition:
        """Returns the runs to add so that a stored saturated cell gets the requested repeats and
        rounds. New runs are at least as long as the average stored one, unless the load is steady:
        then they share the missing rounds, and may be shorter."""
        if stored is None:
            return _Addition(0, {"rounds": cell.run.rounds}, {})
        cells = schema_checks.read_table(self._run_dir / "runs.parquet", "runs")["cell"]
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
        if _saturation.is_steady(cell):
            return _Addition(rounds, {"repeats": more_runs, "rounds": more_rounds}, total)
        batches = schema_checks.read_table(self._run_dir / "batches.parquet", "batches")
        measured = (batches["rounds"] * batches["runs"])[batches["cell"] == stored["index"]].sum()
        periods = max(round(measured / runs), math.ceil(more_rounds / more_runs))
        new = _saturation.set_run_plan(
            cell, more_runs, max(periods, _saturation.compute_min_run_rounds(cell))
        )
        total["rounds"] = max(stored["run"]["rounds"], cell.run.rounds)
        return _Addition(rounds + runs, {"repeats": more_runs, "rounds": new.run.rounds}, total)

    def _check_addition(self, added: Experiment, whole: Experiment) -> None:
        if not added.cells:
            more = _spelling.choose_spelling(
                "--repeats, --set rounds= or --set nodes=", "repeats, rounds or nodes"
            )
            reason = "it has all these runs already"
            if len(added.expect) > len(self._manifest["experiment"].get("expect", ())):
                reason += ", and a new claim is judged only with further runs"
            self._refuse(reason, f"ask for more with {more}")
        _claim_checks.check_claims([whole])
        numbers = _message_types.assign_numbers(whole)
        if any(numbers[name] != own for name, own in _message_types.assign_numbers(added).items()):
            self._refuse("its protocols share message types", "ask for more runs of all of them")

    def _refuse(self, reason: str, remedy: str = "") -> NoReturn:
        anew = f"start a new run without {_spelling.spell_option('extend')}"
        raise UsageError(f"{self._option}: {reason}; {remedy or anew}")

    def _check_origin(self, evidence: str, engine: str) -> None:
        manifest = self._manifest
        if "claims" in manifest and "experiment" not in manifest:
            example = _spelling.spell_option("extend", "latency")
            self._refuse("this result is a validation", f"name your experiment, as in {example}")
        if "arguments" not in manifest:
            self._refuse("this result is not from `run` or `simulate` of this version")
        if manifest["evidence"] != evidence:
            verb = "run" if manifest["evidence"] == "emulated" else "simulate"
            self._refuse(
                f"its runs are {manifest['evidence']}", f"use {_spelling.spell_subcommand(verb)}"
            )
        if stale := manifest.get("stale_data"):
            self._refuse(f"its runs may have used an earlier version of {stale[0]}")
        if model := {manifest.get("engine", ""), engine} - {"", "event"}:
            self._refuse(f"the engine {min(model)} draws each cell as a whole")
        now = {"testbed_code": provenance.code_hash(), "python": platform.python_version()}
        now |= {"kernel": platform.release()} if evidence == "emulated" else {}
        for key, value in now.items():
            if manifest[key] != value:
                what = "the testbed's code" if key == "testbed_code" else f"the version of {key}"
                remedy = "repeat it by the command in its manifest, and extend the repeat"
                self._refuse(f"{what} has changed since, from {manifest[key]} to {value}", remedy)

    def _check_protocols(self, earlier: Sequence[Experiment], wanted: Experiment) -> None:
        """Raises `UsageError` if a stored protocol's name now stands for other code, such as
        ./push.py for push."""
        stored = {
            name: code for each in earlier for name, code in _identify_protocols(each).items()
        }
        for name, (words, identity) in _identify_protocols(wanted).items():
            if name in stored and stored[name][1] != identity:
                self._refuse(f"the code of {name} was {stored[name][0]} and is {words}")

    def _select_runnable_cells(self, experiment: Experiment) -> list[Cell]:
        """Returns an experiment's cells without the cells that the stored run has left out, such as
        programs in a simulation."""
        ran = {cell["protocol"] for cell in self._cells.values()}
        typed = self._manifest["arguments"][0]["protocols"]
        simulated = self._manifest["evidence"] == "simulated"

        def was_left_out(cell: Cell) -> bool:
            if programs.find(cell.protocol_source):
                return cell.protocol not in ran and (simulated or not typed)
            return not simulated and cell.run.transport == "tcp"

        return [cell for cell in experiment.cells if not was_left_out(cell)]

    def _arrange_cells(self, cells: Sequence[Cell], by_size: Collection[str]) -> list[Cell]:
        """Returns the stored cells in their order, with each cell of a new group size inserted
        among the cells that differ from it only in the settings `by_size`. Of two equal cells, the
        later one counts."""
        latest = {_make_cell_key(asdict(cell)): cell for cell in cells}
        if lost := [cell for key, cell in self._cells.items() if key not in latest]:
            self._refuse(f"its files give another cell {lost[0]['index']} today")
        grid = [latest.pop(key) for key in self._cells]
        for cell in latest.values():
            changes = [_describe_changes(other, cell, by_size) for other in grid]
            series = [place for place, changed in enumerate(changes) if not changed]
            if not series:
                fewest = min(changes, key=len)
                self._refuse(f"the conditions have changed: {', '.join(fewest)}")
            smaller = [place for place in series if grid[place].nodes < cell.nodes]
            grid.insert(smaller[-1] + 1 if smaller else series[0], cell)
        return grid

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


def _load_stored_commands(steps: Sequence[Arguments], typed: Arguments) -> list[Experiment]:
    """Loads the experiment of each command that made the stored result. The new command (`typed`)
    overrides their repeats or rounds, if it gives a single number."""
    lengths = [each for each in typed["settings"] if _sets_any_of(each, "repeats", "rounds")]
    longer = {
        "settings": [each for each in lengths if each.rpartition("=")[2].isdecimal()],
        "repeats": typed["repeats"],
    }
    with warnings.catch_warnings(action="ignore"):  # the stored run has given them
        return [
            load(**_merge_arguments([*steps[:count], longer])) for count in range(1, len(steps) + 1)
        ]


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


def _describe_changes(old: Cell, new: Cell, by_size: Collection[str]) -> list[str]:
    """Returns a clause for each setting in which two cells differ, apart from their size and their
    number of runs. If the protocol or the topology differs, other settings are left out."""
    both = [parse_conditions(_to_stored_cell(asdict(cell))) for cell in (old, new)]
    was, now = asdict(old.run) | {**both[0].settings}, asdict(new.run) | {**both[1].settings}
    free = {*_list_length_settings(new.run.kind), *(by_size if old.nodes != new.nodes else ())}
    free |= {"warmup_rounds"} if all(each.has_default_warm_up for each in both) else set()
    changed = [name for name in was | now if name not in free and was.get(name) != now.get(name)]
    # Another protocol has other options, and any change of the links gives another network.
    causes = [name for name in changed if name in ("protocol", "topology")]
    causes = causes or [name for name in changed if name != "network"] or changed
    return [f"{name} was {was.get(name)} and is {now.get(name)}" for name in causes]


def _merge_arguments(steps: Sequence[Arguments]) -> dict[str, Any]:
    """Merges the arguments of several commands into one command's arguments. Settings and claims
    add up; otherwise later values replace earlier ones."""
    arguments: dict[str, Any] = {"settings": [], "protocols": [], "expect": []}
    for step in steps:
        arguments["settings"] = [*arguments["settings"], *step["settings"]]
        arguments["expect"] += step.get("expect", ())
        if step["repeats"] is not None:  # as a setting, so that a later setting can replace it
            arguments["settings"].append(f"run.repeats={step['repeats']}")
        arguments |= {key: step[key] for key in ("name", "protocols", "metrics") if step.get(key)}
        if step.get("variant", "default") != "default":
            arguments["variant"] = step["variant"]
    return arguments


def _sets_any_of(setting: str, *names: str) -> bool:
    key = setting.partition("=")[0].strip()
    return key.removeprefix("run.").removeprefix("grid.") in names


def _list_length_settings(kind: str) -> tuple[str, ...]:
    return ("repeats", "rounds") if kind == "saturated" else ("repeats",)


def _make_cell_key(cell: StoredCell) -> str:
    """Returns a key that is equal for cells with the same conditions, wherever their files lie."""
    unlike = ["index", "protocol_source", "checked", "left_out", "first_repeat", "fixed_autos"]
    unlike.append("dead_ratio")  # it is also among the faults
    unlike += ["timers", "max_run_rounds", "may_share_faults", "early_loads", "label"]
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
