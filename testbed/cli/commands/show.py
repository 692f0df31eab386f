"""`testbed show`: prints a stored result, and tests new claims on it."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import click

from testbed.cli import exits
from testbed.cli.options import (
    as_json,
    by_option,
    junit_option,
    metric_option,
    results_option,
    runs,
)
from testbed.cli.screen import details_option, present_sweep
from testbed.errors import UsageError
lazy from testbed.experiment.expect.metric_names import parse_names
lazy from testbed.records import named_result, run_directory
lazy from testbed.reports.export import router_table, table_files
lazy from testbed.reports.terminal import summary_screen
lazy from testbed.reports.terminal.console import Terminal
lazy from testbed.runner import fast_imports
lazy from testbed.runner.stored.stored_outcome import read_validation


@click.command()
@click.argument("run", required=False, shell_complete=runs)
@metric_option("Show this metric instead of the result's columns")
@by_option
@click.option(
    "--expect",
    multiple=True,
    metavar="CLAIM",
    help='Test a claim, such as "rounds_to_all <= 1.2 * push" or, for selected configurations, '
    '"mean rounds_to_all(push, loss_ratio=0.4) <= 9"; repeatable. It replaces your stored claims, '
    "but not the built-in ones.",
)
@details_option
@junit_option
@results_option
@as_json
def show(
    run: str | None,
    metrics: Sequence[str],
    by: str | None,
    expect: Sequence[str],
    details: bool,
    junit: Path | None,
    results: Path,
    as_json: bool,
) -> int:
    """Prints a stored result, or tests new claims on it.

    RUN is a name given with --name, the folder of a run or sweep, an experiment's name (for its
    newest result), `validation` or `latest`. The default is the newest result of any kind.

    The table shows means. To find the worst runs, test a threshold with --details, as in --expect
    "rounds_to_all <= 5" --details. Where it is refuted, this prints the range of the values beyond
    the limit.

    With three or more sizes, `testbed plot RUN dissemination_time` draws single runs as
    dots. In Python, `testbed.load(RUN).runs` has one row per run.

    Nothing is run again, and no stored file changes. The exit status is 3 if a claim is refuted,
    and 4 if one is open (inconclusive).
    """
    folder, metrics = named_result.find_result(run, results), parse_names(metrics)
    with fast_imports.pause_gc_for_import("pandas"):
        from testbed.evaluation.stored import result_tables
        from testbed.records import analysis_cache
        from testbed.runner.stored import stored_outcome
        from testbed.verdicts.advice.remedy_commands import shorten_path

    if by:
        if expect or junit:
            raise UsageError(f"--by {by} tests no claims; omit --expect and --junit")
        return _show_loads(folder, by, metrics, as_json, details)
    if (short := Path(shorten_path(folder))).parent.name:  # the parents must stay in the path
        folder = short
    if (folder / run_directory.SWEEP).is_file():
        sweep = stored_outcome.read_sweep(folder, metrics, expect)
        return present_sweep(sweep, as_json, details, junit)
    if result_tables.list_run_directories(folder) != [folder]:
        if expect:
            raise UsageError(
                f"--expect: {folder} is a validation; name one of its experiments instead "
                "(see `testbed list results`)"
            )
        return _show_validation(folder, metrics, as_json, details, junit)
    tables = analysis_cache.load_tables(folder)
    outcome = replace(stored_outcome.read_run(folder, tables, metrics, expect), details=details)
    if not (as_json or details):
        outcome = stored_outcome.adapt_to_script(outcome, tables.manifest.get("script"))
    return exits.present(outcome, as_json, junit)


def _show_loads(folder: Path, by: str, metrics: Sequence[str], as_json: bool, details: bool) -> int:
    tables = router_table.load(folder, by, metrics)
    if as_json:
        loads = [*router_table.list_records(tables)]
        exits.print_json({"schema": 1, "run_dir": str(folder), "loads": loads})
    else:
        router_table.show(Terminal(), tables, details=details)
    return 0


def _show_validation(
    folder: Path, metrics: Sequence[str], as_json: bool, details: bool, junit: Path | None
) -> int:
    """Prints a validation's verdicts. With `metrics`, each experiment's table comes first."""
    if metrics and not as_json:
        click.echo(table_files.format_stored(folder, ".txt", metrics))
    outcome = replace(read_validation(folder, metrics, with_summary=as_json), details=details)
    named = bool(run_directory.read_manifest(folder)["named"])
    status = exits.present(outcome, as_json, junit, registered=False, named=named)
    if not as_json and (folder / "report.html").is_file():
        click.echo(summary_screen.format_report_line(folder))
    return status if outcome.verdicts else exits.say("no claim got a verdict", 4)
