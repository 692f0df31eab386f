"""Reads the content of the report of a run or a validation from its directory.

A validation is the result of `testbed validate`, and has a run directory for each experiment. If
some of these directories have been deleted, the report shows the verdicts without those runs, and
one note says so.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NoReturn

from testbed.errors import UsageError
from testbed.evaluation.effects import chosen_metrics
from testbed.evaluation.entry import evaluate
from testbed.evaluation.rows import cell_summary, row_settings, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.stored import result_tables
from testbed.evaluation.stored.run_verdicts import read_built_in_verdicts
from testbed.records import analysis_cache, origin, run_directory, schema_checks
from testbed.records.fidelity.health import count_repeated_runs
from testbed.records.merging import describe_looks
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables
from testbed.reports.html.claim_entries import ClaimEntry, make_claim_entries
from testbed.reports.html.content import (
    Content,
    ExperimentEntry,
    collect_parameters,
    describe_changed_settings,
    describe_machine,
    format_creation_time,
    format_sentence,
)
from testbed.reports.html.replays import interleave_replays, limit_replays
from testbed.reports.html.sweep_content import load_sweep_content
from testbed.reports.terminal import clock_lines, text_tables
from testbed.reports.terminal.validation_summary import make_summary
from testbed.spelling import MAX_NAMED, join_or_count
from testbed.summary.answer import assembly
from testbed.summary.notes import make_sentences
from testbed.summary.verdicts import wording
from testbed.verdicts import user_protocols
from testbed.verdicts.verdict import Verdict

_FURTHER_RUNS = " (further runs)"
_FURTHER_RUNS_NOTE = (
    "Some claims needed further runs. The plots include these, so their means may differ from the "
    "figures of a claim that was decided earlier."
)


def load_content(
    run_dir: Path, metrics: Sequence[str] = (), loaded: Sequence[RunTables] = ()
) -> tuple[Content, list[RunTables]]:
    """Makes the content of the page for a run directory or a sweep. Also returns the tables for its
    plots. `metrics`, if given, replace the stored choice of metrics to show. If the caller has
    already read the tables, it passes them as `loaded`."""
    if (run_dir / run_directory.SWEEP).is_file():
        return load_sweep_content(run_dir, metrics, loaded)
    tables, unreadable_notes = ([*loaded], []) if loaded else _load_tables(run_dir)
    validated = result_tables.list_run_directories(run_dir) != [run_dir]
    if validated:
        verdicts = read_built_in_verdicts(run_dir)
    else:
        verdicts = [*evaluate(tables[0], run_dir, is_stored=True).verdicts]
    if metrics:
        if validated:
            _reject_metrics_for_validation(run_dir, tables)
        tables = [chosen_metrics.with_chosen_metrics(each, metrics) for each in tables]
    if validated:
        manifest = run_directory.read_manifest(run_dir)
        health = schema_checks.read_document(run_dir / "health.json")
        schema_checks.check_health(health, run_dir / "health.json")
        health = count_repeated_runs([each.health for each in tables]) | health
    else:  # not from the files, which an unfinished run does not have yet
        manifest, health = dict(tables[0].manifest), dict(tables[0].health)
    summaries = [cell_summary.summarize_cells(each) for each in tables]
    names = _name_experiments(tables)
    # A replay is a recorded multicast (an epidemic) that the page shows as an animation.
    replays = interleave_replays(tables, summaries, names, validated=validated)
    shown_replays = limit_replays(replays)
    # The `answer` has the summary sentence (`headline`), the results table and its notes.
    answer = assembly.make_answer([] if validated else summaries[0], verdicts)
    notes = [*answer.remarks]
    if not validated:
        notes += describe_changed_settings(tables, summaries[0])
        notes += _compare_with_lecture(tables)
    notes += unreadable_notes
    notes += _describe_execution(manifest, tables, validated=validated)
    content = Content(
        name="Claims about epidemic multicast" if validated else run_dir.parent.name,
        made=format_creation_time(run_dir.name),
        headline=answer.headline,
        _found=answer,
        _summary=make_summary(verdicts, manifest) if validated else None,
        validated=validated,
        claims=_list_claims(verdicts, manifest, validated=validated),
        experiments=[
            _summarize_experiment(each, rows, ", ".join(filter(None, [name, kind])))
            for each, summary, name in zip(tables, summaries, names, strict=True)
            for kind, rows in run_kinds.split_by_kind(summary).items()
        ],
        epidemics=shown_replays,
        left_out=len(replays) - len(shown_replays),
        health=health,
        runs=sum(len(each.runs) for each in tables),
        voided=sum(len(each.runs) - len(each.valid_runs()) for each in tables),
        command=origin.find_command(manifest),
        seed=manifest.get("seed", 0),
        machine=describe_machine(manifest),
        notes=notes,
        missing_runs=_describe_missing_runs(run_dir),
    )
    return content, tables


def _load_tables(run_dir: Path) -> tuple[list[RunTables], list[str]]:
    """Loads the tables of a run, or of a validation's experiments. Also returns a note on each of
    these experiments that is damaged."""
    paths = result_tables.list_run_directories(run_dir)
    if paths == [run_dir]:
        return result_tables.load_tables(run_dir), []
    loaded, notes = [], []
    for path in filter(run_directory.is_complete_run, paths):
        try:
            loaded.append(analysis_cache.load_tables(path))
        except RunError as error:
            notes.append(f"Some runs are not shown: {error}.")
    return loaded, notes


def _describe_missing_runs(run_dir: Path) -> str:
    """Returns a note on the experiments of a validation whose directories are gone, or ""."""
    missing = result_tables.list_missing_directories(run_dir)
    if not missing:
        return ""
    names = join_or_count([*dict.fromkeys(path.parent.name for path in missing)], "experiments")
    return f"The runs of {names} are not shown, because their directories are missing."


def _reject_metrics_for_validation(run_dir: Path, tables: Sequence[RunTables]) -> NoReturn:
    known = ", ".join(dict.fromkeys(each.manifest["experiment"]["name"] for each in tables))
    raise UsageError(
        f"{run_dir} is a validation; choose metrics for one of its experiments: {known}"
    )


def _list_claims(
    verdicts: Sequence[Verdict], manifest: Mapping[str, Any], *, validated: bool
) -> list[ClaimEntry]:
    """Returns the claims for the page. Those that the runs cannot test are omitted, unless the user
    asked for them."""
    # "shows_open" means that a script's report should also list inconclusive claims.
    if not (validated or manifest.get("script", {}).get("shows_open")):
        verdicts = wording.select_testable(verdicts)
    cannot_run = manifest.get("left_out_because") or {}
    left_out = [name for name in manifest.get("left_out") or () if name not in cannot_run]
    return make_claim_entries(verdicts, left_out, of_script="script" in manifest)


def _describe_execution(
    manifest: Mapping[str, Any], tables: Sequence[RunTables], *, validated: bool
) -> list[str]:
    """Returns notes on added runs, on experiments that could not run, and on the clock."""
    notes = []
    if len({*map(_identify_experiment, tables)}) < len(tables):
        notes.append(_FURTHER_RUNS_NOTE)
    for name, reason in (manifest.get("left_out_because") or {}).items():
        notes.append(f"{name} was not run: {reason}.")
    # Warn if the result was tested again after runs were added, which raises the error rate.
    notes += describe_looks(manifest)
    notes += _describe_clock(manifest) if validated else clock_lines.describe_runs(tables)
    return notes


def _describe_clock(manifest: Mapping[str, Any]) -> list[str]:
    """Returns a validation's notes on its clock, joined into one paragraph."""
    lines = [line.strip() for line in clock_lines.get_validation_notes(manifest)]
    return [f"{lines[0]} {'; '.join(lines[1:])}."] if lines[1:] else lines


def _compare_with_lecture(tables: Sequence[RunTables]) -> list[str]:
    """Returns the sentences that compare the user's protocols with the lecture's, as `--details`
    prints them."""
    # `name_arms` labels each protocol variant that is compared.
    texts = user_protocols.describe_against_push(
        tables, row_settings.name_arms, max_variants=MAX_NAMED
    )
    return make_sentences(texts)


def _summarize_experiment(tables: RunTables, rows: Sequence[Row], name: str) -> ExperimentEntry:
    experiment = tables.manifest["experiment"]
    main_rows = text_tables.select_printed_rows(rows)
    columns = text_tables.make_summary_columns(main_rows, rows)
    table, shared = text_tables.remove_redundant_columns(columns)
    remarks = [row_settings.format_fixed_settings(rows), text_tables.explain_columns(columns)]
    remarks += text_tables.list_health_remarks(tables.health)
    return ExperimentEntry(
        name=name,
        description=str(experiment.get("description", "")),
        simulated=tables.evidence == "simulated",
        table=table,
        shared=shared,
        remarks=[*map(format_sentence, filter(None, remarks))],
        all_rows=text_tables.make_summary_columns(rows) if len(main_rows) < len(rows) else [],
        parameters=collect_parameters([tables]),
    )


def _identify_experiment(tables: RunTables) -> tuple[str, str]:
    return tables.manifest["experiment"]["name"], tables.evidence


def _name_experiments(tables: Sequence[RunTables]) -> list[str]:
    """Returns the name of each experiment. It has the suffix " (further runs)" if a validation ran
    the experiment again because claims were open."""
    keys = [*map(_identify_experiment, tables)]
    return [key[0] + _FURTHER_RUNS if key in keys[:at] else key[0] for at, key in enumerate(keys)]
