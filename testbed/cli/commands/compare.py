"""`testbed compare`: what differs between two runs, or two protocols of a run."""

from __future__ import annotations

import math
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from testbed.cli.exits import print_json
from testbed.cli.options import UserPathType, as_json, names_of, results_option, runs
from testbed.errors import UsageError, suggest_names

if TYPE_CHECKING:
    from testbed.analysis.summaries.differences import Comparison, Difference, Group
    from testbed.records.tables import RunTables


@click.command()
@click.argument("first", metavar="A", shell_complete=runs)
@click.argument("second", metavar="B", shell_complete=runs)
@click.option(
    "--run",
    metavar="RUN",
    shell_complete=runs,
    help="Compare the protocols A and B of this run.",
)
@click.option(
    "--metric",
    "metrics",
    multiple=True,
    metavar="METRIC",
    shell_complete=names_of("metrics"),
    help="Compare only this metric (see `testbed list metrics`); repeatable.",
)
@click.option(
    "--output",
    type=UserPathType(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Also write the comparison as an HTML page.",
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
    """Says what differs between two runs.

    Each difference has an interval and a verdict.

    A and B are runs, named as for `testbed plot`. With --run, they are two protocols of that run.
    Only results under the same conditions are compared, such as the same number of nodes.
    """
    from testbed.reports import text_tables

    found = text_tables.compared(*_groups(first, second, run, results), _known(metrics))
    if output is not None:
        from testbed.reports import html

        html.write_comparison(found, output)
    if as_json:
        print_json(document(found, output))
    else:
        show(found, output)
    return 0


def _groups(first: str, second: str, run: str | None, results: Path) -> tuple[Group, Group]:
    from testbed.analysis.summaries.differences import Group
    from testbed.records import run_directory

    if run is not None:
        tables = run_directory.load(run_directory.find(run, results))
        return _protocol(first, tables), _protocol(second, tables)
    try:
        paths = [run_directory.find(name, results) for name in (first, second)]
    except UsageError as error:
        raise UsageError(f"{error}; for protocols of one run add --run RUN") from error
    one, other = (
        Group(f"{path.parent.name}/{path.name}", run_directory.load(path)) for path in paths
    )
    return one, other


def _protocol(name: str, tables: RunTables) -> Group:
    from testbed.analysis.summaries.differences import Group

    known = sorted(set(tables.runs["protocol"]))
    if name not in known:
        raise UsageError(f"the run has no protocol {name}; {suggest_names(name, known)}")
    return Group(name, tables, name)


def _known(metrics: tuple[str, ...]) -> tuple[str, ...]:
    from testbed.analysis import metrics as measured

    for name in metrics:
        measured.load(name)
    return metrics


def document(found: Comparison, output: Path | None) -> dict[str, Any]:
    """What --json prints."""
    return {
        "schema": 1,
        "headline": found.headline,
        "first": found.names[0],
        "second": found.names[1],
        "changed": {name: list(values) for name, values in found.changed.items()},
        "differences": [
            {name: _plain(value) for name, value in asdict(row).items()} for row in found.rows
        ],
        "alone": found.alone,
        "never": list(found.never),
        "report": None if output is None else str(output),
    }


def _plain(value: Any) -> Any:
    return None if isinstance(value, float) and not math.isfinite(value) else value


def show(found: Comparison, output: Path | None) -> None:
    from testbed.analysis.summaries.differences import words
    from testbed.reports import text_tables
    from testbed.reports.terminal import Terminal
    from testbed.reports.text_tables import Column

    console = Terminal()
    console.say(found.headline, style="bold")
    first, second = found.labels
    named = found.labels == found.names
    if not named:  # names of runs are too long for a column
        console.say("A: {}\nB: {}".format(*found.names))
    for name, (before, after) in found.told.items():
        if not (named and name == "protocol"):
            console.say(f"{name}: {words(before)} against {words(after)}")
    rows = found.rows
    columns = [
        Column("metric", [", ".join(filter(None, _of(row))) for row in rows], folds=True),
        Column("nodes", [str(row.nodes) for row in rows]),
        Column(first, [f"{row.first:.3g}" for row in rows]),
        Column(second, [f"{row.second:.3g}" for row in rows]),
        Column("difference", [f"{row.difference:+.2g}" for row in rows]),
        Column("interval", [f"[{row.low:.2g}, {row.high:.2g}]" for row in rows]),
        Column("verdict", [_verdict(row) for row in rows], folds=True),
    ]
    console.print(text_tables.table(columns, console.width))
    if found.alone:
        console.say(f"{found.alone} cells have no counterpart, and are left out.")
    for name in found.never:
        console.say(f"{name.replace('_', ' ')}: not compared where a run left a host unreached")
    if output is not None:
        console.unbroken(f"page: {output}")


def _verdict(row: Difference) -> str:
    """The verdict. An open one says how many more runs would decide."""
    return f"open: {row.more_runs:,} more runs" if row.more_runs else row.verdict


def _of(row: Difference) -> tuple[str, str]:
    return row.label, row.conditions
