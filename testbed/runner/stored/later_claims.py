"""Attaches new claims to stored runs, in memory, without executing any of the user's code.

A claim stated in advance influences the runs in five ways. It selects the metric for the kind of
run, and triggers a search for timers; this module accounts for those two. It also fixes the round
length, and adds repeats and measurements of a program's load. If the stored runs lack these, the
usual checks leave the claim open.
"""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, fields, replace
from pathlib import Path
from typing import Any

from agents import registry
from agents.options import OptionError
from testbed import spelling
from testbed.analysis.metrics.registry import replace_manifest_entries, traits
from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.errors import UsageError
from testbed.evaluation.stored import stored_claims
from testbed.experiment import Cell, Experiment
from testbed.experiment.expect import claim_parser, fitted_defaults
from testbed.experiment.expect.bound import Bound, format_expect_argument, to_fields
from testbed.experiment.expect.formulas import FormulaError
from testbed.experiment.probes import protocol_traits
from testbed.records import origin, result_names
from testbed.records.tables import RunTables
from testbed.runner.claim_checks import check_claims
from testbed.verdicts.bounds.flaws import Flaw
from topologies.formats import manifest_json
from topologies.graph import GraphError

_UNKNOWN_TIMERS = Flaw(
    "an older version stored these runs without checking for timers or early packets that this "
    "load may omit; run the experiment again"
)


def apply_claims(
    folder: Path, trials: Sequence[RunTables], texts: Sequence[str]
) -> list[RunTables]:
    """Returns the tables of the run or sweep in `folder`, with the claims `texts`, if any, in place
    of the stored ones. Raises `UsageError` for a claim that would have been rejected in advance."""
    if texts:
        bounds = claim_parser.add_typed_bounds((), texts)
        experiments = [_rebuild_experiment(tables, bounds) for tables in trials]
        if "script" not in trials[0].manifest:  # a script's claims are not checked in advance
            _check_cells_exist(folder, experiments, trials[0])
        trials = [_replace_claims(*each, texts) for each in zip(trials, experiments, strict=True)]
    return stored_claims.leave_open_if_unfinished(folder, trials)


def _rebuild_experiment(tables: RunTables, bounds: Sequence[Bound]) -> Experiment:
    shared = {each.name for each in fields(Cell)} & {each.name for each in fields(Conditions)}
    cells = tuple(
        Cell(index=index, **{name: getattr(conditions, name) for name in shared})
        for index, conditions in read_conditions(tables).items()
    )
    stored, bounds = tables.manifest["experiment"], fitted_defaults.fit_metrics(bounds, cells)
    return Experiment(stored["name"], "", (), (), "", cells, bounds, stored.get("baseline", ""))


def _check_cells_exist(folder: Path, experiments: Sequence[Experiment], tables: RunTables) -> None:
    try:
        check_claims(experiments, warn=False)
    except FormulaError:  # further runs would not help
        raise
    except UsageError as error:
        _reject_result_as_baseline(folder, experiments)
        place = "a new experiment"
        if origin.can_extend(tables.manifest):
            verb = "run" if tables.evidence == "emulated" else "simulate"
            place = spelling.choose_spelling(
                f"`testbed {verb} --extend {shlex.quote(str(folder))}`",
                f"testbed.{verb} with extend=",
            )
        raise UsageError(f"{error}; to add these runs, use {place}") from None


def _reject_result_as_baseline(folder: Path, experiments: Sequence[Experiment]) -> None:
    """Raises `UsageError` if a claim's baseline is the name of a result, and not of a protocol."""
    named = result_names.find_named_results(folder.resolve().parent.parent)
    protocols = {*registry.names(), *(c.protocol for each in experiments for c in each.cells)}
    for bound in experiments[0].expect:
        if bound.baseline not in named.keys() - protocols:
            continue
        names = {
            path: name
            for name, path in result_names.find_named_results(Path("results").resolve()).items()
        }
        old, new = (
            names.get(each.resolve(), str(each)) for each in (named[bound.baseline], folder)
        )
        compare = spelling.choose_spelling(
            shlex.join(["testbed", "compare", old, new]), f"testbed.compare({old!r}, {new!r})"
        )
        on_mean = format_expect_argument(replace(bound, baseline="", mean=True))
        claim = f"{on_mean.rpartition(' ')[0]} NUMBER"
        test = spelling.choose_spelling(
            shlex.join(["testbed", "show", new, "--expect", claim]), f"result.expect({claim!r})"
        )
        raise UsageError(
            f"{format_expect_argument(bound)}: {bound.baseline} is a stored result, but a claim "
            f"compares configurations within one result. To see the differences, use `{compare}`. "
            f"To fail on a regression, use `{test}` with a limit based on the earlier mean. "
            "Alternatively, save the earlier code as old.py, run it as a second protocol, "
            f'and claim "{format_expect_argument(replace(bound, baseline="old"))}".'
        ) from None


def _replace_claims(tables: RunTables, experiment: Experiment, texts: Sequence[str]) -> RunTables:
    stored = tables.manifest["experiment"]
    entries, obstacles = {each["index"]: each for each in stored["cells"]}, {}
    for cell in experiment.cells:
        conditions = read_conditions(tables)[cell.index]
        timers = _find_missing_timers(cell, conditions, tables)
        if timers and any(timers.values()):
            entries[cell.index] = entries[cell.index] | timers
        obstacles[cell.index] = {
            bound.metric: _UNKNOWN_TIMERS
            for bound in experiment.expect
            if timers is None and traits(bound.metric).kind in ("rate", "peak", "cost")
        }
    if [*entries.values()] != stored["cells"]:  # the metrics may depend on the timers
        stored = stored | {"cells": [*entries.values()]}
        tables = replace(tables, manifest={**tables.manifest, "experiment": stored})
    stored = stored | {"expect": [*map(to_fields, experiment.expect)]}
    return replace_manifest_entries(
        tables, experiment=stored, later_claims=[*texts], obstacles=obstacles
    )


def _find_missing_timers(
    cell: Cell, conditions: Conditions, tables: RunTables
) -> dict[str, Any] | None:
    """Returns the findings of a dry run that the cell's entry in the manifest lacks. Returns None
    if they cannot be obtained, because only built-in protocols may be executed."""
    if conditions.engine or conditions.is_program:
        return {}
    has_dry_runs = tables.manifest["has_dry_runs"]
    is_built_in = cell.protocol_source in registry.names()
    if has_dry_runs and (cell.timers or cell.run.kind == "saturated" or not is_built_in):
        return {}
    if is_built_in:
        with suppress(OptionError, GraphError):  # this version may reject older settings
            cell = protocol_traits.attach_timers(_with_stored_network(cell, conditions))
            return {"timers": [*map(asdict, cell.timers)], "early_loads": [*cell.early_loads]}
    return None


def _with_stored_network(cell: Cell, conditions: Conditions) -> Cell:
    """Returns the cell with its network as it was built by the version that stored it."""
    return replace(cell, network=manifest_json.to_text(conditions.graph))
