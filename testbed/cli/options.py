"""The options that several commands share, and their completion in the shell."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click
from click.shell_completion import CompletionItem

from testbed.errors import UsageError
from testbed.experiment.files import text
lazy from testbed.experiment import plugin_index
lazy from testbed.records import result_names, run_directory
lazy from testbed.reports.export import junit

Complete = Callable[[click.Context, click.Parameter, str], list[CompletionItem]]


class UserPathType(click.Path):
    """A path in which ~ is the home folder. No shell replaces the ~ in --results=~/results."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        path = text.user_path(value)
        if str(value).startswith("~") and str(path).startswith("~"):
            self.fail(f"{value}: there is no such user; write ./{value}", param, ctx)
        if str(path) == "-" != str(value):  # ./- is a file, not standard output
            path = path.absolute()
        return super().convert(path, param, ctx)


def names_of(kind: str) -> Complete:
    """Returns a shell completer for the names of `testbed list KIND`, and for paths of files."""

    def complete(_: click.Context, __: click.Parameter, typed: str) -> list[CompletionItem]:
        if typed.startswith((".", "/", "~")):
            return [CompletionItem(typed, type="file")]
        return [
            CompletionItem(name, help=entry["about"])
            for entry in plugin_index.list_entries(kind)
            for name in {entry["name"], entry.get("id", entry["name"])}  # a claim has a number, too
            if name.startswith(typed)
        ]

    return complete


def runs(ctx: click.Context, _: click.Parameter, typed: str) -> list[CompletionItem]:
    """Completes the name of an experiment that was run, or of a stored result."""
    folder = ctx.params.get("results") or Path("results")
    whole = [
        manifest.parent.relative_to(folder) for manifest in run_directory.complete_runs(folder)
    ]
    names = dict.fromkeys(["latest", *(str(path.parent) for path in whole), *map(str, whole)])
    names |= dict.fromkeys(result_names.find_named_results(folder))
    return [CompletionItem(name) for name in names if name.startswith(typed)]


as_json = click.option(
    "--json", "as_json", is_flag=True, help="Print the result as one JSON document on stdout."
)
results_option = click.option(
    "--results",
    type=UserPathType(path_type=Path),
    default=Path("results"),
    show_default=True,
    help="Folder in which results are stored.",
)
resume_option = click.option(
    "--resume", is_flag=True, help="Resume the most recent interrupted run of this command."
)
extend_option = click.option(
    "--extend",
    metavar="RUN",
    is_eager=True,
    shell_complete=runs,
    help="Add the missing repeats, values or protocols to this stored run, in a new directory. "
    "EXPERIMENT and the run's settings may be omitted.",
)
plots_option = click.option(
    "--no-plots", is_flag=True, help="Skip the plots; you can draw them later with `testbed plot`."
)


def _begin_junit_report(
    context: click.Context, _: click.Parameter, path: Path | None
) -> Path | None:
    if path is not None and not context.resilient_parsing:  # the shell's completion writes nothing
        junit.begin(path)
    return path


junit_option = click.option(
    "--junit",
    callback=_begin_junit_report,
    is_eager=True,
    type=UserPathType(path_type=Path),
    metavar="FILE",
    help="Write the verdicts to this file as JUnit XML, for CI systems. It includes the built-in "
    "claims, which can fail only in a validation.",
)
set_option = click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE",
    help="Override a setting, such as loss_ratio=0.3; repeatable.",
)


def cluster_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Adds --cluster and --remote to a command."""
    for option in (
        click.option(
            "--remote",
            metavar="NAME,NAME",
            help="Run on these machines, added with `testbed remote add`.",
        ),
        click.option(
            "--cluster",
            metavar="ADDRESS",
            help="Run on the workers of this Dask scheduler, such as tls://HOST:8786.",
        ),
    ):
        command = option(command)
    return command


def seed_option(default: int | None = None) -> Callable[[Any], Any]:
    return click.option(
        "--seed",
        type=click.IntRange(0),
        metavar="N",
        default=default,
        show_default="random" if default is None else True,
        help="Seed for all random choices.",
    )


by_option = click.option(
    "--by",
    type=click.Choice(["router", "level"]),
    help="Tabulate the load of each router or level. --metric selects its unit.",
)


def metric_option(help: str) -> Callable[[Any], Any]:
    return click.option(
        "--metric",
        "metrics",
        multiple=True,
        metavar="METRIC",
        shell_complete=names_of("metrics"),
        help=f"{help} (see `testbed list metrics`); repeatable.",
    )


def _set_variant(ctx: click.Context, option: click.Parameter, chosen: bool) -> None:
    """Stores --quick or --full in the parameter `variant`, and refuses both together. click itself
    would silently take the last one."""
    ctx.params.setdefault("variant", "default")
    if chosen:
        if ctx.params["variant"] != "default":
            raise UsageError("--quick --full: choose one of them")
        ctx.params["variant"] = option.name


def variant_option(name: str, help: str) -> Callable[[Any], Any]:
    return click.option(
        f"--{name}", is_flag=True, expose_value=False, callback=_set_variant, help=help
    )


def _require_experiment(ctx: click.Context, argument: click.Parameter, name: str | None) -> Any:
    if name is None and not (ctx.params.get("extend") or ctx.resilient_parsing):
        raise click.MissingParameter(ctx=ctx, param=argument)
    return name


def experiment_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Adds the options of every command that runs an experiment.

    EXPERIMENT is the parameter `name`. It and `variant`, `protocols`, `settings`, `repeats`,
    `metrics` and `expect` are the arguments of `testbed.experiment.load`. `result_name`, `results`
    and `as_json` are for the command itself.
    """
    for option in reversed(
        (
            click.argument(
                "name",
                metavar="EXPERIMENT",
                required=False,
                callback=_require_experiment,
                shell_complete=names_of("experiments"),
            ),
            click.option(
                "--protocol",
                "protocols",
                multiple=True,
                shell_complete=names_of("protocols"),
                metavar="PROTOCOL",
                help="Run this protocol instead of the experiment's: a name, ./file.py, or "
                "./file.toml for a program; repeatable.",
            ),
            set_option,
            click.option(
                "--repeats",
                type=int,
                metavar="N",
                help="Number of runs per cell (combination of settings).",
            ),
            metric_option(
                "Show this metric in the table and the overview plot, instead of the default "
                "metrics"
            ),
            click.option(
                "--expect",
                multiple=True,
                metavar="CLAIM",
                help='Test a claim, such as "rounds_to_all = O(log N)", "traffic <= 0.7 * push" '
                'or "seconds_to_all(loss_ratio=0.4) <= 5"; repeatable.',
            ),
            variant_option("quick", "Use the experiment's [quick] settings."),
            variant_option("full", "Use the experiment's [full] settings: more sizes and runs."),
            click.option(
                "--name",
                "result_name",
                metavar="NAME",
                help="Name the result, for use with show, compare and plot. A reused name refers "
                "to the newest result.",
            ),
            results_option,
            as_json,
        )
    ):
        command = option(command)
    return command


def check_results(results: Path) -> None:
    run_directory.check_writable(results)
