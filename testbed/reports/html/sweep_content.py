"""Reads the content of a sweep's report from its trials."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from testbed.evaluation.entry import SweepTrial, evaluate
from testbed.evaluation.rows import cell_row, cell_summary, row_settings
from testbed.evaluation.stored import sweep_trials
from testbed.records import origin, run_directory
from testbed.records.fidelity.health import count_repeated_runs
from testbed.records.tables import RunTables
from testbed.reports.html.content import (
    Content,
    ExperimentEntry,
    collect_parameters,
    describe_changed_settings,
    describe_machine,
    format_creation_time,
)
from testbed.reports.html.replays import limit_replays, list_replays
from testbed.reports.terminal import clock_lines, text_tables
from testbed.summary.answer import assembly


def load_sweep_content(
    folder: Path, metrics: Sequence[str], loaded: Sequence[RunTables]
) -> tuple[Content, list[RunTables]]:
    """Returns the page content of a sweep, and the tables of its trials.

    A trial has the runs for one point, which is one value of each swept setting. The trials are
    shown as one experiment, with a table of all points and with animated replays (`epidemics`) of
    their multicasts. `metrics`, if given, replace the stored choice of metrics to show. If the
    caller has already read the tables, it passes them as `loaded`.
    """
    plan = run_directory.read_manifest(folder, run_directory.SWEEP)
    points, paths, trial_tables = zip(*sweep_trials.load(folder, metrics, loaded), strict=True)
    tables = [*trial_tables]
    rows, replays = [], []
    for point, each in zip(points, tables, strict=True):
        trial_rows = cell_summary.summarize_cells(each)
        label = ", ".join(f"{key} = {value}" for key, value in point.items() if key != "nodes")
        rows += [cell_row.add_point(row, point) for row in trial_rows]
        replays += [
            replace(replay, name=", ".join(filter(None, [replay.name, label])))
            for replay in list_replays(each, trial_rows, each.manifest["experiment"]["name"])
        ]
    shown = limit_replays(replays)
    keys = list(dict.fromkeys(key for point in points for key in point))
    experiment = tables[0].manifest["experiment"]
    health_reports = [each.health for each in tables]
    reasons = dict.fromkeys(reason for each in health_reports for reason in each["reasons"])
    verdicts = [*evaluate(map(SweepTrial, tables, points)).verdicts]
    # The `answer` has the summary sentence (`headline`), the results table and its notes
    # (`remarks`). The page keeps it as `_found`.
    answer = assembly.make_answer(rows, verdicts, keys)
    progress = sweep_trials.describe_unfinished(len(tables), len(plan["trials"]))
    content = Content(
        name=", ".join(filter(None, [experiment["name"], "a sweep", progress])),
        made=format_creation_time(min(path.name for path in paths)),
        headline=answer.headline,
        _found=answer,
        experiments=[
            ExperimentEntry(
                name=experiment["name"],
                description=str(experiment.get("description", "")),
                simulated=tables[0].evidence == "simulated",
                table=text_tables.make_sweep_columns(rows, keys),
                remarks=[
                    *filter(
                        None, [row_settings.format_fixed_settings(rows, keys), *answer.remarks]
                    ),
                ],
                parameters=collect_parameters(tables),
            )
        ],
        epidemics=shown,
        left_out=len(replays) - len(shown),
        # Whether the measurements are reliable. "unexplained" lists unexplained packet loss.
        health={
            "ok": all(each["ok"] for each in health_reports),
            "reasons": list(reasons),
            "unexplained": [
                text for each in health_reports for text in each.get("unexplained", ())
            ],
            **count_repeated_runs(health_reports),
        },
        runs=sum(len(each.runs) for each in tables),
        voided=sum(len(each.runs) - len(each.valid_runs()) for each in tables),
        command=origin.find_command(plan),
        seed=plan.get("seed", 0),
        machine=describe_machine(tables[0].manifest),
        notes=[
            *describe_changed_settings(tables, rows, keys),
            *clock_lines.describe_runs(tables),
            *text_tables.list_program_warnings(health_reports),
        ],
    )
    return content, tables
