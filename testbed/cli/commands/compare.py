"""`testbed compare`: compares two results, or two protocols or settings within one result."""

import math
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from testbed.cli.exits import print_json
from testbed.cli.options import UserPathType, as_json, metric_option, results_option, runs
from testbed.cli.screen import is_standard_output
lazy from testbed.reports import html
lazy from testbed.reports.terminal import effects_table, table_layout, verdict_blocks
lazy from testbed.reports.terminal.console import Terminal
lazy from testbed.runner import tasks
lazy from testbed.summary.answer.group_comparison import Comparison, format_condition_value


@click.command()
@click.argument("first", metavar="A", shell_complete=runs)
@click.argument("second", metavar="B", shell_complete=runs)
@click.option(
    "--run",
    metavar="RUN",
    shell_complete=runs,
    help="Compare A and B within this result: two protocols, or two values written as "
    "SETTING=VALUE.",
)
@metric_option("Compare only this metric")
@click.option(
    "--output",
    type=UserPathType(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Also write the comparison as an HTML page. With -, print only the page.",
)
@results_option
@as_json
def compare(
    first: str,
    second: str,
    run: str | None,
    metrics: tuple[str, ...],
    output: Path | None,
    results: Path,
    as_json: bool,
) -> int:
    """Compares two results.

    It prints the means and their ratios. With --metric, and in the page written by --output, each
    ratio has a confidence interval and a verdict.

    A and B are results, named as for `testbed plot`. With --run, they are two protocols of that
    result, or two values of a setting that it varied: `testbed compare fan_out=1 fan_out=4 --run
    latency`. Only cells under the same conditions are compared, such as the same number of nodes.
    """
    comparison = tasks.compare(first, second, run=run, metrics=metrics, results=results)
    if output is not None:
        if is_standard_output(output, as_json):
            click.echo(html.comparison(comparison).encode(), nl=False)
            return 0
        html.write_comparison(comparison, output)
    if as_json:
        print_json(make_json_document(comparison, output))
    else:
        show(comparison, output)
    return 0


def make_json_document(found: Comparison, output: Path | None) -> dict[str, Any]:
    """Returns the comparison as the document that --json prints."""
    return {
        "schema": 1,
        "headline": found.headline,
        "effects": found.answer.effects,
        "remarks": list(found.remarks),
        "first": found.names[0],
        "second": found.names[1],
        "changed": {name: list(values) for name, values in found.changed.items()},
        "differences": [
            {name: _finite_or_none(value) for name, value in asdict(row).items()}
            for row in found.rows
        ],
        "alone": found.unmatched_cells,
        "never": list(found.infinite_metrics),
        "report": None if output is None else str(output),
    }


def _finite_or_none(value: Any) -> Any:
    return None if isinstance(value, float) and not math.isfinite(value) else value


def show(found: Comparison, output: Path | None) -> None:
    console = Terminal()
    answer, columns, notes = effects_table.prepare_comparison(found)
    if not found.has_chosen_metrics:
        verdict_blocks.show(console, found.thresholds)
    effects_table.show(console, answer)
    named = found.labels == found.names
    if not named:  # names of runs are too long for a column
        console.say("A: {}\nB: {}".format(*found.names))
    elif found.has_user_names:
        console.say("results: {} against {}".format(*found.names))
    for name, (before, after) in found.shown_changes.items():
        is_in_table = found.is_within_run and answer.tables and (name == "faults" or " " in name)
        if is_in_table:
            continue
        if not (named and (name == "protocol" or found.names[0].startswith(f"{name} = "))):
            console.say(
                f"{name}: {format_condition_value(before)} against {format_condition_value(after)}"
            )
    if columns:
        table_layout.show_columns(console, columns, keys=2)
    for line in notes:
        console.say(line)
    if output is not None:
        console.unbroken(f"page: {output}")
