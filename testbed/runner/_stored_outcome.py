"""Rebuilds what `run`, `simulate`, `sweep` and `validate` printed, from a stored result.

Nothing is written. In each function, `metrics` and `expect` replace the stored columns and claims
unless they are empty.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from testbed import _spelling
from testbed.analysis import claims
from testbed.analysis.summaries import _chosen, wording
from testbed.analysis.verdicts._real_time import is_real_time_copy
from testbed.analysis.verdicts.verdict import BOUND
from testbed.records import run_directory, schema_checks, unfinished
from testbed.records.tables import RunTables
from testbed.reports import _clock_lines, _stored_rows, _trials
from testbed.reports._run_verdicts import read_verdicts
from testbed.reports.outcome import Outcome
from testbed.runner import _finish, _later_claims
from testbed.runner._notes import list_notes

if TYPE_CHECKING:
    from testbed.runner.sweep import Sweep

_CORRECTED = "An older version stored different verdicts, which the HTML report still shows."


def read_run(
    run_dir: Path, stored: RunTables, metrics: Sequence[str], expect: Sequence[str]
) -> Outcome:
    """Returns the outcome of an experiment or a script, whose tables are `stored`."""
    [tables] = _later_claims.apply_claims(run_dir, [stored], expect)
    tables = _chosen.with_chosen_metrics(tables, metrics) if metrics else tables
    with _spelling.in_python() if "script" in tables.manifest else nullcontext():  # for remedies
        outcome = _finish.summarize_runs(run_dir, tables, tables.manifest.get("engine", ""))
    # The user's claims are always evaluated again, because an older version's verdict may be wrong.
    earlier = read_verdicts(run_dir)
    verdicts = [*(each for each in earlier if each.claim != BOUND), *outcome.verdicts]
    notes = list_notes(run_dir, stored, {each.claim for each in verdicts})
    old, new = (sorted(each.verdict for each in own if each.runs) for own in (earlier, verdicts))
    if expect:
        notes = (_later_claims.NOTE, *notes)
    elif old != new and not unfinished.is_unfinished(run_dir):
        notes = (_CORRECTED, *notes)
    return replace(
        outcome,
        verdicts=verdicts,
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
        notes += (f"{wording.summarize_claims(decided)} `testbed report` shows the verdicts.",)
    return replace(outcome, verdicts=outcome.bounds, notes=notes)


def read_sweep(folder: Path, metrics: Sequence[str], expect: Sequence[str]) -> Sweep:
    """Returns the outcome of a sweep's finished trials."""
    from testbed.runner.sweep import Sweep  # slow, because it imports the emulator

    trials = _trials.load(folder, metrics)
    tables = _later_claims.apply_claims(folder, [each.tables for each in trials], expect)
    sweep = Sweep.from_trials(
        folder, (trial._replace(tables=new) for trial, new in zip(trials, tables, strict=True))
    )
    notes = [_later_claims.NOTE] if expect else []
    if len(trials) < sweep.trials:
        notes.append(f"unfinished: {len(trials)} of {sweep.trials} trials are complete")
    return replace(
        sweep, plots=_find_plots(folder), notes=notes, networks=[*notes, *sweep.networks]
    )


def read_validation(run_dir: Path, metrics: Sequence[str], *, with_summary: bool) -> Outcome:
    """Returns the outcome of a validation. Only its summary needs the experiments' tables, which
    are slow to analyse."""
    manifest = schema_checks.read_document(run_dir / run_directory.MANIFEST)
    health = schema_checks.read_document(run_dir / "health.json")
    schema_checks.check_health(health, run_dir / "health.json")
    verdicts = read_verdicts(run_dir)
    experiments = _stored_rows.load(run_dir, metrics) if with_summary else []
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
        notes=tuple(manifest.get("notes") or _clock_lines.get_validation_notes(manifest)),
    )


def _find_plots(folder: Path) -> dict[str, Path]:
    """Returns the stored plots by name, the overview first."""
    paths = sorted(folder.glob("plots/*.png"), key=lambda path: (path.stem != "overview", path))
    return {path.stem: path for path in paths}
