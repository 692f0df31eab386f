"""Summarizes the runs of a saved experiment, evaluates its claims and draws its plots."""

import fcntl
import json
import os
import warnings
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from testbed import claims
from testbed.errors import Notice
from testbed.evaluation.entry import evaluate
from testbed.evaluation.stored.run_verdicts import evaluate_built_in_claims
from testbed.records import analysis_cache, atomic_files, run_directory, unfinished
from testbed.records.atomic_files import ResultsError
from testbed.records.tables import RunTables
from testbed.records.upgrade import FORMAT
from testbed.reports import plots
from testbed.reports.export import table_csv
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import fast_imports
from testbed.runner.notes import list_notes
from testbed.runner.workers import background

SummaryCallback = Callable[[Outcome], None]
"""A callback that gets the summary and the verdicts on `[expect]` bounds, before claims are judged
and plots are drawn."""


def evaluate_and_plot(
    run_dir: Path,
    engine: str = "",
    *,
    draw_plots: bool = True,
    on_summary: SummaryCallback | None = None,
) -> Outcome:
    """Judges the claims of a complete run directory, and draws its plots if `draw_plots` is true.
    `on_summary` is called first, with the summary of the runs.

    A claim that also needs runs of other experiments gets no verdict here. After Ctrl-C, or if
    memory or disk space runs out, the error tells the user that the runs are safely stored.
    """
    hint = unfinished.completion_hint(run_dir)
    try:
        return _judge_and_draw(run_dir, engine, draw_plots, on_summary)
    except ResultsError as error:
        raise error.with_hint(hint) from error
    except (KeyboardInterrupt, MemoryError) as error:
        error.add_note(hint)
        raise


def complete_interrupted(run_dir: Path) -> None:
    """Writes the verdicts, the table and the link `latest` of a run whose command ended just after
    storing it. The runs can be read without these, so a failure to write is only a warning."""
    if not ((run_dir / unfinished.PENDING).exists() and os.access(run_dir, os.W_OK)):
        return
    try:
        # A script holds this lock while it replaces the run, and completes the new one itself.
        if (lock := atomic_files.lock_directory(run_dir.resolve().parent, fcntl.LOCK_NB)) < 0:
            return
        try:
            run_directory.restore_latest_link(run_dir)
            store_verdicts(judge_tables(run_dir, run_directory.load(run_dir)))
        finally:
            os.close(lock)
    except (ResultsError, OSError) as error:
        text = f"the table and verdicts of this result are not stored yet: {error}"
        warnings.warn(text, Notice, stacklevel=1)


def _judge_and_draw(
    run_dir: Path, engine: str, draw_plots: bool, on_summary: SummaryCallback | None
) -> Outcome:
    """Summarizes the runs, judges the claims, and draws every plot of `testbed.reports.plots` that
    has data, the overview first."""
    tables = run_directory.load(run_dir)
    summary = summarize_runs(run_dir, tables, engine)
    if summary.bounds:  # written now, because a user who has seen the summary may press Ctrl-C
        _write_verdicts(summary)
    if on_summary:
        on_summary(summary)
    pending_plots: list[plots.PendingPlot] = []
    with background.in_background(
        partial(_add_claim_verdicts, summary, tables)
    ) as wait_for_verdicts:
        if draw_plots:
            fast_imports.import_matplotlib()
            pending_plots += plots.sketches([tables])
        outcome = wait_for_verdicts()
    _write_verdicts(outcome)
    table_csv.store(run_dir, outcome.summary)
    (run_dir / unfinished.PENDING).unlink(missing_ok=True)
    if draw_plots:  # after the verdicts, because plots might take the last room on the disk
        with atomic_files.plots_lock(run_dir / "plots"):
            plot_paths = plots.write(pending_plots, run_dir / "plots", background.in_background)
        outcome = replace(outcome, plots=plot_paths)
    run_directory.store_headline(run_dir, outcome.headline)
    analysis_cache.save_cache(run_dir, tables)
    return outcome


def judge_tables(run_dir: Path, tables: RunTables) -> Outcome:
    """Returns the summary and the verdicts for the tables of a run directory, without drawing or
    writing anything."""
    return _add_claim_verdicts(summarize_runs(run_dir, tables), tables)


def store_verdicts(outcome: Outcome) -> None:
    """Writes the verdicts, the table and the headline into the run directory."""
    _write_verdicts(outcome)
    table_csv.store(outcome.run_dir, outcome.summary)
    run_directory.store_headline(outcome.run_dir, outcome.headline)
    (outcome.run_dir / unfinished.PENDING).unlink(missing_ok=True)


def summarize_runs(
    run_dir: Path, tables: RunTables, engine: str = "", *, is_stored: bool = False
) -> Outcome:
    """Returns an outcome with the summary of each cell, and the verdicts on the user's claims. If
    the result `is_stored`, it also has the stored verdicts on built-in claims."""
    evaluation = evaluate(tables, run_dir, is_stored=is_stored)
    return Outcome(
        run_dir=run_dir,
        experiment=tables.manifest["experiment"]["name"],
        seed=tables.manifest["seed"],
        health=dict(tables.health),
        summary=evaluation.rows,
        verdicts=evaluation.verdicts,
        engine=engine,
    )


def _write_verdicts(outcome: Outcome) -> None:
    rows = [row.row() for row in outcome.verdicts]
    text = json.dumps({"format": FORMAT, "verdicts": rows}, indent=2)
    atomic_files.write_atomically(outcome.run_dir / "verdicts.json", f"{text}\n")


def _add_claim_verdicts(outcome: Outcome, tables: RunTables) -> Outcome:
    """Returns the outcome with the verdicts on its claims, and the notes that are printed below
    them."""
    verdicts = [*evaluate_built_in_claims(tables), *outcome.bounds]
    notes = list_notes(outcome.run_dir, tables, {row.claim for row in verdicts})
    return replace(outcome, verdicts=verdicts, tables=claims.tables(verdicts), notes=notes)
