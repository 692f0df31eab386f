"""`testbed plot` and `testbed report`: write the plots or the report of a stored result."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from testbed.cli.exits import print_json, say
from testbed.cli.options import (
    UserPathType,
    as_json,
    by_option,
    metric_option,
    names_of,
    results_option,
    runs,
)
from testbed.cli.screen import is_standard_output
from testbed.errors import UsageError
lazy from testbed.evaluation.stored import result_tables, run_verdicts
lazy from testbed.experiment.expect.metric_names import parse_names
lazy from testbed.progress import progress_bar
lazy from testbed.records.named_result import find_result
lazy from testbed.reports import html, single_plot
lazy from testbed.reports.export import runs_csv
lazy from testbed.reports.plots import View
lazy from testbed.reports.plots.style import theme
lazy from testbed.runner import fast_imports
lazy from testbed.runner.workers import background

_SCALES = click.Choice(["linear", "log"], case_sensitive=False)


@click.command()
@click.argument("run", required=False, shell_complete=runs)
@click.argument("names", nargs=-1, metavar="[PLOT ...]", shell_complete=names_of("plots"))
@click.option(
    "--x",
    default="",
    metavar="NAME",
    help="The setting (named as in --set) or metric on the x axis; time shows the core's load.",
)
@click.option(
    "--y",
    multiple=True,
    metavar="METRIC",
    shell_complete=names_of("metrics"),
    help="The metric on the y axis; repeatable. [default: time, reach and load]",
)
@click.option(
    "--hue",
    default="",
    metavar="SETTING",
    help="Draw one line per value of this setting. With `router` or `level`, draw the load of each "
    "router or level. With `subnet`, draw when the hosts of each subnet receive the message.",
)
@click.option(
    "--col", default="", metavar="SETTING", help="Draw one panel per value of this setting."
)
@click.option(
    "--label",
    "labels",
    multiple=True,
    metavar="OLD=NEW",
    help="Rename a protocol or a value in the legend, as in topology_aware=Ours or "
    "loss_ratio=0.2=lossy; repeatable.",
)
@click.option(
    "--format",
    "formats",
    multiple=True,
    type=click.Choice(["png", "svg", "pdf"], case_sensitive=False),
    help="The format of the files; repeatable. [default: png and svg]",
)
@click.option(
    "--size",
    type=click.Choice(["column", "page"]),
    help="Size the plot for a paper: column or page width, with 8 pt text and no title.",
)
@click.option(
    "--with",
    "further",
    multiple=True,
    metavar="RUN",
    shell_complete=runs,
    help="Also show the result RUN in the plots; repeatable.",
)
@click.option(
    "--where",
    multiple=True,
    metavar="SETTING=VALUE",
    help="Draw only the runs with this value, as in protocol=push or nodes=16,64; repeatable.",
)
@click.option("--title", default="", metavar="TEXT", help="Replace the title with this text.")
@click.option("--xlabel", default="", metavar="TEXT", help="Label the horizontal axis.")
@click.option("--ylabel", default="", metavar="TEXT", help="Label the vertical axis.")
@click.option("--xscale", type=_SCALES, help="The scale of the x axis. [default: from the data]")
@click.option("--yscale", type=_SCALES, help="The scale of the y axis. [default: from the data]")
@click.option(
    "--output",
    type=UserPathType(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Write one plot, by default the main one, to this .png, .svg or .pdf file.",
)
@results_option
@as_json
def plot(
    run: str | None,
    names: tuple[str, ...],
    further: tuple[str, ...],
    results: Path,
    as_json: bool,
    x: str = "",
    y: tuple[str, ...] = (),
    hue: str = "",
    col: str = "",
    formats: tuple[str, ...] = (),
    size: str | None = None,
    labels: tuple[str, ...] = (),
    where: tuple[str, ...] = (),
    title: str = "",
    output: Path | None = None,
    xscale: str | None = None,
    yscale: str | None = None,
    xlabel: str = "",
    ylabel: str = "",
) -> int:
    """Redraws a result's plots, or plots a metric against a setting.

    RUN is the name or folder of a result, the name of an experiment (for its newest result), or
    `latest` (the newest result that is not a sweep). The default is the newest result of any kind.
    PLOT is a name from `testbed list plots`.

    With --x, --y, --hue or --col, the command draws one plot, and picks suitable values for those
    you omit. Without these options or a PLOT, it draws all plots that apply to the result. The data
    of each plot is saved next to it as CSV, except with --output. The infection_curve plot also
    accepts --hue, and the options for scales and axis labels.
    """
    fast_imports.configure_libraries()
    with fast_imports.pause_gc_for_import("pandas"):
        from testbed.records.named_result import find_result
        from testbed.reports import plots, redraw
        from testbed.reports.plots.view import is_file_name
        from testbed.runner.finish import complete_interrupted

    run_dir, *others = (find_result(each, results) for each in (run, *further))
    complete_interrupted(run_dir)
    metrics = tuple(name.strip() for each in y for name in each.split(","))
    pairs = tuple((old, new) for old, _, new in (each.partition("=") for each in labels))
    conditions = tuple(map(_parse_condition, where))
    view = plots.View(x, metrics, hue, col, labels=pairs, where=conditions, title=title)
    view = replace(view, xscale=xscale or "", yscale=yscale or "", xlabel=xlabel, ylabel=ylabel)
    if names and not output and is_file_name(names[-1]):
        names, output = names[:-1], Path(names[-1])
    caption = None
    fast_imports.import_matplotlib()
    with progress_bar() as progress:
        progress.note("drawing plots")
        if output:
            caption = _write_one_plot([run_dir, *others], names, view, formats, size or "", output)
            drawn = {output.stem: output}
        else:
            drawn = redraw.redraw(
                run_dir,
                names,
                others,
                view=view,
                formats=formats,
                size=size or "",
                start_task=background.in_background,
            )
    files = {name: str(path) for name, path in drawn.items()}
    if caption and size:  # a figure for a paper has no footnote
        click.echo(f"Caption: {caption}", err=True)
    if as_json:
        print_json({"schema": 1, "run_dir": str(run_dir), "plots": files, "caption": caption})
    elif files:
        click.echo("\n".join(files.values()))
    else:
        say(f"{run_dir}: no plot applies to this result", 0)
    return 0


def _parse_condition(text: str) -> tuple[str, str]:
    setting, equals, value = map(str.strip, text.partition("="))
    if not (setting and equals) or setting[-1] in "<>!":
        raise UsageError(f"--where {text}: write SETTING=VALUE, as in protocol=push or nodes=16,64")
    return setting, value


def _write_one_plot(
    folders: list[Path],
    names: Sequence[str],
    view: View,
    formats: Sequence[str],
    size: str,
    file: Path,
) -> str:
    """Writes one plot to a file, and returns its caption."""
    if {*formats} - {single_plot.check_output(file)}:
        raise UsageError(f"--output {file}: its suffix selects the format; leave out --format")
    if len(names) > 1:
        raise UsageError(f"--output {file}: a file holds one plot; name {' or '.join(names)}")
    results, verdicts = (
        [*map(result_tables.load_tables, folders)],
        run_verdicts.read_built_in_verdicts(folders[0]),
    )
    figure = single_plot.draw_plot(folders, results, verdicts, names, view, size)
    single_plot.save_plot(figure, file, size)
    return theme.captions.get(figure, "")


@click.command()
@click.argument("run", default="latest", shell_complete=runs)
@click.option(
    "--output",
    type=UserPathType(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Write the page to this file, or to standard output with -. NAME.csv, .md, .tex or .txt "
    "exports the table, and NAME.gif an animation. [default: report.html in the run directory]",
)
@metric_option("Show this metric instead of the result's columns")
@by_option
@click.option(
    "--runs",
    "per_run",
    is_flag=True,
    help="Export one row per run instead of the means, to --output FILE.csv.",
)
@results_option
@as_json
def report(
    run: str,
    output: Path | None,
    results: Path,
    as_json: bool,
    metrics: tuple[str, ...] = (),
    per_run: bool = False,
    by: str | None = None,
) -> int:
    """Writes a result as an HTML page, or its table as CSV, Markdown, LaTeX or text.

    The page shows the verdicts with their plots, and an animation of a multicast. It is a single
    file and works offline.

    RUN is named as for `testbed plot`. The default is `latest`.
    """
    if by and per_run:
        raise UsageError("--by --runs: choose one of them")
    fast_imports.import_pandas()
    run_dir = find_result(run, results)
    if is_standard_output(output, as_json):
        format_text = runs_csv.format_stored_csv if per_run else partial(html.text, by=by or "")
        click.echo(format_text(run_dir, parse_names(metrics)).encode(), nl=False)
        return 0
    with progress_bar() as progress:
        progress.note("writing the report")
        file = html.write(run_dir, output, metrics, runs=per_run, by=by or "")
    if as_json:
        print_json({"schema": 1, "run_dir": str(run_dir), "report": str(file)})
    else:
        click.echo(file)
    return 0
