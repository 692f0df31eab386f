"""`testbed plot` and `testbed report`: plots and a page of a stored run."""

from __future__ import annotations

from pathlib import Path

import click

from testbed.cli.exits import print_json, say
from testbed.cli.options import UserPathType, as_json, names_of, results_option, runs


@click.command()
@click.argument("run", shell_complete=runs)
@click.argument("names", nargs=-1, metavar="[PLOT ...]", shell_complete=names_of("plots"))
@click.option(
    "--with",
    "further",
    multiple=True,
    metavar="RUN",
    shell_complete=runs,
    help="Also show the results of RUN in the plots; repeatable.",
)
@results_option
@as_json
def plot(
    run: str, names: tuple[str, ...], further: tuple[str, ...], results: Path, as_json: bool
) -> int:
    """Draws the plots of a run again, from its tables.

    RUN is a run directory, the name of an experiment (for its newest run), or `latest` (the newest
    of all). PLOT is a name of `testbed list plots`; without one, it draws all plots that fit the
    run.
    """
    from testbed.records import run_directory
    from testbed.reports import redraw

    run_dir = run_directory.find(run, results)
    others = [run_directory.find(each, results) for each in further]
    files = {name: str(path) for name, path in redraw.redraw(run_dir, names, others).items()}
    if as_json:
        print_json({"schema": 1, "run_dir": str(run_dir), "plots": files})
    elif files:
        click.echo("\n".join(files.values()))
    else:
        say(f"{run_dir}: there is no plot for these tables", 0)
    return 0


@click.command()
@click.argument("run", default="latest", shell_complete=runs)
@click.option(
    "--output",
    type=UserPathType(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Write the page to this file; to NAME.gif, the epidemic as a moving picture for slides. "
    "[default: report.html in the run directory]",
)
@results_option
@as_json
def report(run: str, output: Path | None, results: Path, as_json: bool) -> int:
    """Makes one HTML page of a run, to show to others.

    The page has the verdicts with their plots, and an epidemic that you can play. It is a single
    file and works offline.

    RUN is named as for `testbed plot`, or is the folder of a sweep. The default is the newest run
    of all.
    """
    from testbed.records import run_directory
    from testbed.reports import html

    run_dir = run_directory.sweep(run, results) or run_directory.find(run, results)
    file = html.write(run_dir, output)
    if as_json:
        print_json({"schema": 1, "run_dir": str(run_dir), "report": str(file)})
    else:
        click.echo(file)
    return 0
