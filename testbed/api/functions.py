"""Defines the public Python functions, such as `run`, `simulate` and `load`. Each converts its
arguments and calls `testbed.runner.tasks`, as the command does."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, cast

from testbed import machine
from testbed.api.result_classes import Comparison, Result, Sweep, Validation

if TYPE_CHECKING:
    from agents.api import Protocol
    from testbed.reports.terminal.outcome import Outcome
    from testbed.runner.tasks import Task

type _Protocol = str | Path | type[Protocol]
type _Settings = Mapping[str, Any] | str | Iterable[str]


def run(
    experiment: str | Path,
    *,
    settings: _Settings = (),
    protocols: _Protocol | Iterable[_Protocol] = (),
    repeats: int | None = None,
    metrics: str | Iterable[str] = (),
    expect: str | Iterable[str] = (),
    name: str | None = None,
    variant: str = "default",
    seed: int | None = None,
    results: str | Path = "results",
    resume: bool = False,
    extend: str | Path | Result | None = None,
    pcap: bool = False,
    plots: bool = True,
    progress: bool = True,
    **keywords: Any,
) -> Result:
    """Runs an experiment on emulated hosts. `experiment` is a name or the path of a TOML file.

    Other keyword arguments are settings, such as `nodes=[16, 64]`. If you pass a list, the
    experiment runs with each value. You can also pass `settings` as a dict or as `key=value`
    strings, which allows keys such as `"protocol.push.fan_out"`. `protocols` replaces the
    experiment's protocols, and accepts names, paths or classes. `topology` is a name, a path, a
    Mininet `Topo` or a networkx graph. A `Path` always means a file; a string is a name unless it
    looks like a path. `metrics` selects the columns of the table and the panels of the overview
    plot. `expect` takes claims such as `"rounds_to_all = O(log N)"` or `"seconds_to_all <= 5"`; the
    result's `verdicts` lists them under the claim "expect". `name` labels the result in plots, and
    lets you refer to it in `load`, `compare` and `extend`.

    `variant` is "quick", "default" or "full". If you interrupt the experiment, its finished cells
    (configurations) are saved; repeat the call with `resume=True` to continue. `extend` adds the
    missing repeats or cells to a stored run, and saves the result in a new directory. `pcap` saves
    the packets that reach the core router, and `plots` writes the plots as files. Raises
    `UsageError` for an invalid argument, before a network is built, and `LabError` if the network
    cannot be created.
    """
    machine.refuse_windows()
    from testbed.api.call_arguments import Arguments, check_flag, check_integer, reword_errors
    from testbed.runner import tasks

    with reword_errors():
        given = Arguments(results, check_integer("seed", seed), resume=resume, extend=extend)
        shown = check_flag("progress", progress)
        asked = given.convert_experiment(
            experiment, variant, settings, protocols, repeats, keywords
        )
        asked = given.add_yielding_keywords(asked, metrics=metrics, expect=expect, name=name)
        with tasks.run(
            results=given.results,
            seed=given.seed,
            resume=check_flag("resume", resume),
            extend=given.extend,
            pcap=check_flag("pcap", pcap),
            plots=check_flag("plots", plots),
            **asked,
        ) as task:
            return _make_result(_run_task(task, shown))


def simulate(
    experiment: str | Path,
    *,
    settings: _Settings = (),
    protocols: _Protocol | Iterable[_Protocol] = (),
    repeats: int | None = None,
    metrics: str | Iterable[str] = (),
    expect: str | Iterable[str] = (),
    name: str | None = None,
    variant: str = "default",
    seed: int | None = None,
    results: str | Path = "results",
    resume: bool = False,
    extend: str | Path | Result | None = None,
    engine: Literal["event", "rounds", "counts"] = "event",
    plots: bool = True,
    progress: bool = True,
    **keywords: Any,
) -> Result:
    """Runs an experiment in the simulator, without a network.

    The arguments are those of `run`, except for `pcap`. The same seed gives the same result. The
    "event" engine runs the protocol's code; "rounds" and "counts" are simpler models for large
    groups.
    """
    machine.refuse_windows()
    from testbed.api.call_arguments import (
        Arguments,
        check_choice,
        check_flag,
        check_integer,
        reword_errors,
    )
    from testbed.runner import simulation, tasks

    with reword_errors():
        given = Arguments(results, check_integer("seed", seed), resume=resume, extend=extend)
        shown = check_flag("progress", progress)
        asked = given.convert_experiment(
            experiment, variant, settings, protocols, repeats, keywords
        )
        asked = given.add_yielding_keywords(asked, metrics=metrics, expect=expect, name=name)
        with tasks.simulate(
            results=given.results,
            seed=given.seed,
            resume=check_flag("resume", resume),
            extend=given.extend,
            engine=check_choice("engine", engine, simulation.ENGINES),
            plots=check_flag("plots", plots),
            **asked,
        ) as task:
            return _make_result(_run_task(task, shown))


def validate(
    claims: str | Iterable[str] = (),
    *,
    settings: _Settings = (),
    replace: Mapping[str, _Protocol] | None = None,
    variant: str = "default",
    simulate: bool | None = None,
    seed: int | None = None,
    results: str | Path = "results",
    resume: bool = False,
    cluster: str | None = None,
    remote: str | Iterable[str] = (),
    progress: bool = True,
    **keywords: Any,
) -> Validation:
    """Tests claims, such as "C1" or `["C11", "C12"]`. The default is C1 to C23 and "hierarchy".

    `replace={"push": Mine}` tests your protocol against the claims about push. `simulate=True` uses
    simulation, and `False` uses emulation; the default is emulation if this machine supports it.
    `cluster` is the address of a Dask scheduler, and `remote` names machines that were added with
    `testbed remote add`. The other arguments are those of `run`. For the durations, see
    docs/reference/performance.md.
    """
    machine.refuse_windows()
    from testbed.api import call_arguments, result_reader
    from testbed.api.call_arguments import (
        Arguments,
        check_choice,
        check_flag,
        check_integer,
        check_machines,
        check_strings,
        make_argument_error,
        reword_errors,
    )
    from testbed.experiment.experiment_file import VARIANTS
    from testbed.runner import tasks
    from topologies.file_reader_hook import read_files_once, use_seed

    with reword_errors(), read_files_once():
        given = Arguments(results, check_integer("seed", seed, 0), resume=resume)
        shown = check_flag("progress", progress)
        if "protocols" in keywords:
            raise make_argument_error(
                "protocols", keywords["protocols"], 'write replace={"push": Mine}'
            )
        if not isinstance(replace, Mapping | None) or not all(
            isinstance(old, str) for old in replace or ()
        ):
            raise make_argument_error("replace", replace, 'give a dict such as {"push": Mine}')
        named = check_strings("claims", claims)
        asked: dict[str, Any] = {
            "variant": check_choice("variant", variant, VARIANTS),
            "replacements": {
                old: given.convert_protocol(new) for old, new in (replace or {}).items()
            },
            "settings": given.convert_settings(settings, keywords),
        }
        if asked["settings"]:
            with use_seed(given.seed):
                call_arguments.check_for_claims(named, **asked)
        with tasks.validate(
            named,
            **asked,
            results=given.results,
            seed=given.seed,
            resume=check_flag("resume", resume),
            hosts=None if simulate is None else not check_flag("simulate", simulate),
            **check_machines(cluster, remote),
        ) as task:
            try:
                outcome = _run_task(task, shown)
            except KeyboardInterrupt as stop:
                if stop.args:
                    stop.add_note("finished experiments are kept; pass resume=True to continue")
                raise
        notes = tuple(note.text for note in outcome.notes)
        return cast(Validation, result_reader.read_result(outcome.run_dir, notes))


def sweep(
    experiment: str | Path,
    over: _Settings,
    *,
    random: int | None = None,
    simulate: bool = False,
    workers: int | None = None,
    settings: _Settings = (),
    protocols: _Protocol | Iterable[_Protocol] = (),
    repeats: int | None = None,
    metrics: str | Iterable[str] = (),
    expect: str | Iterable[str] = (),
    name: str | None = None,
    variant: str = "default",
    seed: int = 1,
    results: str | Path = "results",
    resume: bool = False,
    cluster: str | None = None,
    remote: str | Iterable[str] = (),
    progress: bool = True,
    plots: bool = True,
    **keywords: Any,
) -> Sweep:
    """Runs an experiment for each combination of the values in `over`, or for a random sample.

    `over` is a dict such as `{"fan_out": [1, 2, 4], "loss_ratio": "0..0.5/6"}`; the string is a
    range of six points. `random` is the number of points to sample. `workers` is the number of
    parallel trials: by default one for real-time emulation, and otherwise one per core. Repeating
    the call resumes an interrupted sweep; with `resume=True`, it fails if there is none to resume.
    The other arguments are those of `run` and `validate`.
    """
    machine.refuse_windows()
    from testbed.api import result_reader
    from testbed.api.call_arguments import (
        Arguments,
        check_flag,
        check_integer,
        check_machines,
        make_argument_error,
        reword_errors,
    )
    from testbed.runner import tasks

    with reword_errors():
        given = Arguments(results, check_integer("seed", seed, 0))
        shown = check_flag("progress", progress)
        if seed is None:
            raise make_argument_error(
                "seed",
                seed,
                "give a whole number; a sweep needs a fixed seed so that it can be resumed",
            )
        asked = given.convert_experiment(
            experiment, variant, settings, protocols, repeats, keywords
        )
        axes = given.convert_axes(over)
        asked = given.add_yielding_keywords(asked, axes, metrics=metrics, expect=expect, name=name)
        with tasks.sweep(
            **asked,
            over=axes,
            plots=check_flag("plots", plots),
            number=check_integer("random", random, 1),
            simulated=check_flag("simulate", simulate),
            workers=check_integer("workers", workers, 1),
            seed=given.seed,
            results=given.results,
            resume=check_flag("resume", resume),
            **check_machines(cluster, remote),
        ) as task:
            try:
                outcome = _run_task(task, shown)
            except KeyboardInterrupt as stop:
                stop.__notes__ = ["finished trials are kept; repeat the call to continue the sweep"]
                raise
        return cast(Sweep, result_reader.read_result(outcome.folder, outcome.notes))


def load(run: str | Path = "latest", *, results: str | Path = "results") -> Any:
    """Reads a stored result: a `Result`, a `Validation` or a `Sweep`, whichever the folder holds.

    `run` is the path or name of a result. An experiment's name selects its newest run in `results`,
    "validation" selects the newest validation, and "latest" selects the newest run. If the run was
    interrupted, its finished cells are loaded. No code stored with the run is executed.
    """
    machine.refuse_windows()
    from testbed.api import result_reader
    from testbed.api.call_arguments import check_name_or_path, check_path, reword_errors
    from testbed.records import named_result
    from testbed.runner.finish import complete_interrupted

    with reword_errors():
        name, folder = check_name_or_path("run", run), check_path("results", results)
        run_dir = named_result.find_result(name, folder)
        complete_interrupted(run_dir)
        return result_reader.read_result(run_dir)


def compare(
    first: Result | _Protocol,
    second: Result | _Protocol,
    *,
    run: Result | str | Path | None = None,
    metrics: str | Iterable[str] = (),
    results: str | Path = "results",
) -> Comparison:
    """Compares two runs, giving a ratio, confidence intervals and a verdict for each metric.

    `first` and `second` are results, or names of runs as described for `load`. If you pass `run`,
    they are instead two protocols from that run, or two values of a setting, such as "fan_out=2".
    Only cells under the same conditions are compared. `metrics` defaults to the columns of the
    results table.
    """
    machine.refuse_windows()
    from testbed.api.call_arguments import (
        check_name_or_path,
        check_path,
        check_strings,
        make_argument_error,
        reword_errors,
    )
    from testbed.runner import tasks

    def name_stored_result(argument: str, value: Any) -> str:
        remedy = "give a Result, a name or a path; to compare protocols within one run, add run=..."
        return check_name_or_path(
            argument, value.run_dir if isinstance(value, Result) else value, remedy
        )

    def name_protocol(argument: str, value: Any) -> str:
        if not isinstance(value, str | Path | type):
            raise make_argument_error(argument, value, "with run=, give a protocol's name or class")
        if isinstance(value, str) and "=" in value:
            return value
        return value.__name__ if isinstance(value, type) else Path(value).stem

    with reword_errors():
        named = name_stored_result if run is None else name_protocol
        return Comparison(
            tasks.compare(
                named("first", first),
                named("second", second),
                run=None if run is None else name_stored_result("run", run),
                metrics=check_strings("metrics", metrics),
                results=check_path("results", results),
            )
        )


def in_lab[T](function: Callable[[], T]) -> T:
    """Calls a function in private namespaces, where an unprivileged user can start a `Network`.

    The function runs in a forked process, so it cannot change the caller's variables. Its result
    must be picklable. Its networks and processes end with it. Raises `LabError` if this machine
    does not allow such namespaces.
    """
    machine.refuse_windows()
    from testbed.api.call_arguments import make_argument_error
    from testbed.emulator import lab

    if not callable(function):
        raise make_argument_error(
            "function", function, "give the function itself, without calling it"
        )
    return lab.call(function)


@contextmanager
def output_folder(path: str | Path = "results") -> Iterator[Path]:
    """Creates a folder for a script's own files; use it in a `with` statement. Under sudo, files
    created there within the block belong to the user who ran sudo."""
    from testbed.api import call_arguments
    from testbed.records import atomic_files

    folder = call_arguments.check_path("path", path)
    atomic_files.make_folder(folder)
    with atomic_files.chown_new_files(folder):
        yield folder


def _run_task[T](task: Task[T], shown: bool) -> T:
    from testbed import progress
    from testbed.emulator import lab

    with progress.progress_bar() if shown else nullcontext(progress.Progress()) as bar:
        if not task.needs_lab:
            return task.work(bar)
        steps = [(bar, name) for name in ("expect", "advance", "note", "say")]
        return lab.call(lambda: task.work(bar), *steps)


def _make_result(outcome: Outcome) -> Result:
    from testbed.records import analysis_cache

    tables = analysis_cache.load_tables(outcome.run_dir)
    summary, notes = [*map(dict, outcome.summary)], tuple(note.text for note in outcome.notes)
    return Result(outcome.run_dir, tables, outcome.verdicts, summary, notes, outcome.notes)
