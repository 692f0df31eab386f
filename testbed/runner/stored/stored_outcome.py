"""Rebuilds what `run`, `simulate`, `sweep` and `validate` printed, from a stored result.

Nothing is written. In each function, `metrics` and `expect` replace the stored columns and claims
unless they are empty.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from testbed import claims
from testbed.claims.rules.real_time import is_real_time_copy
from testbed.evaluation.effects import chosen_metrics
from testbed.evaluation.stored import stored_claims, sweep_trials
from testbed.evaluation.stored.run_verdicts import read_built_in_verdicts
from testbed.records import run_directory, schema_checks
from testbed.records.tables import RunTables
from testbed.reports import stored_rows
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import finish
from testbed.runner.notes import list_notes
from testbed.runner.stored import later_claims
from testbed.summary.notes import Note
from testbed.summary.verdicts import wording
from testbed.verdicts.upgrade import read_stored_verdicts
from testbed.verdicts.verdict import BOUND
lazy from testbed.runner.sweep import Sweep

_CORRECTED = "An older version stored different verdicts; these replace them."


def read_run(
    run_dir: Path, stored: RunTables, metrics: Sequence[str], expect: Sequence[str]
) -> Outcome:
    """Returns the outcome of an experiment or a script, whose tables are `stored`."""
    [tables] = later_claims.apply_claims(run_dir, [stored], expect)
    tables = chosen_metrics.with_chosen_metrics(tables, metrics) if metrics else tables
    engine = tables.manifest.get("engine", "")
    outcome = finish.summarize_runs(run_dir, tables, engine, is_stored=True)
    verdicts = outcome.verdicts
    notes = list_notes(run_dir, stored, {each.claim for each in verdicts})
    old = sorted(row.verdict for row in read_stored_verdicts(run_dir) if row.claim == BOUND)
    if expect:
        notes = (*map(Note, stored_claims.describe_later_claims(tables)), *notes)
    elif old and old != sorted(row.verdict for row in outcome.bounds):
        notes = (Note(_CORRECTED), *notes)
    return replace(
        outcome,
        tables=claims.tables(verdicts),
        plots=_find_plots(run_dir),
        notes=notes,
    )


def adapt_to_script(outcome: Outcome, script: Mapping[str, Any] | None) -> Outcome:
    """Returns the outcome as a script prints it: with details on the built-in claims that it asked
    for, and without any others. `script` is the manifest's entry, or None for an experiment."""
    if not script:
        return outcome
    outcome = replace(outcome, shows_open=bool(script.get("shows_open")))
    if script.get("claims") is not None:
        return replace(outcome, details=outcome.details or bool(script["claims"]))
    undecided, notes = wording.undecided_claims(outcome.verdicts), outcome.notes
    decided = [row for row in outcome.verdicts if row.claim not in (*undecided, BOUND)]
    if decided and outcome.shows_open:
        text = f"{wording.summarize_claims(decided)} `testbed report` shows the verdicts."
        notes += (Note(text),)
    return replace(outcome, verdicts=outcome.bounds, notes=notes)


def read_sweep(folder: Path, metrics: Sequence[str], expect: Sequence[str]) -> Sweep:
    """Returns the outcome of a sweep's finished trials."""
    trials = sweep_trials.load(folder, metrics)
    tables = later_claims.apply_claims(folder, [each.tables for each in trials], expect)
    sweep = Sweep.from_trials(
        folder, (trial._replace(tables=new) for trial, new in zip(trials, tables, strict=True))
    )
    notes = stored_claims.describe_later_claims(tables[0])
    if note := sweep_trials.describe_unfinished(len(trials), sweep.trials):
        notes.append(note)
    return replace(
        sweep, plots=_find_plots(folder), notes=notes, networks=[*map(Note, notes), *sweep.networks]
    )


def read_validation(run_dir: Path, metrics: Sequence[str], *, with_summary: bool) -> Outcome:
    """Returns the outcome of a validation. Only its summary needs the experiments' tables, which
    are slow to analyse."""
    manifest = run_directory.read_manifest(run_dir)
    health = schema_checks.read_document(run_dir / "health.json")
    schema_checks.check_health(health, run_dir / "health.json")
    verdicts = read_built_in_verdicts(run_dir)
    experiments = stored_rows.load(run_dir, metrics) if with_summary else []
    judged = (each for each in experiments if not is_real_time_copy(each.tables[0]))
    return Outcome(
        run_dir=run_dir,
        experiment="validation",
        seed=manifest["seed"],
        health=health,
        summary=[row for each in judged for row in each.rows],
        verdicts=verdicts,
        brief=True,
        plots=_find_plots(run_dir),
        tables=claims.tables(verdicts),
        notes=tuple(map(Note, manifest["notes"])),
    )


def _find_plots(folder: Path) -> dict[str, Path]:
    """Returns the stored plots by name, the overview first."""
    paths = sorted(folder.glob("plots/*.png"), key=lambda path: (path.stem != "overview", path))
    return {path.stem: path for path in paths}
