"""The operations that the command line and the Python API share: run, simulate, validate, sweep and
compare.

Each function checks its arguments at once, and raises `UsageError`. It returns the long work as a
`Task`, because the callers differ in how they enter a lab, show progress and present the result.
`asked` are the keyword arguments for `testbed.experiment.load`. Large libraries are imported only
when the task runs.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from testbed import _spelling, experiment, machine
from testbed.errors import Notice, UsageError
from testbed.experiment import plugin_index
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import _repetition, fast_imports

if TYPE_CHECKING:
    from testbed.analysis.summaries.differences import Comparison
    from testbed.reports.outcome import Outcome
    from testbed.runner.remote.dask_cluster import ClusterWorkers
    from testbed.runner.sweep import Sweep

T = TypeVar("T")


@dataclass(frozen=True)
class Task(Generic[T]):
    """An operation whose arguments have been checked. Calling `work` carries it out."""

    name: str
    """The name of its folder among the results."""
    work: Callable[[Progress], T]
    needs_lab: bool
    """Whether it emulates hosts on this machine."""


def run(
    *,
    results: Path,
    seed: int | None,
    resume: bool,
    pcap: bool,
    plots: bool,
    extend: str | None = None,
    on_answer: Callable[[Outcome], None] | None = None,
    **asked: Any,
) -> Task[Outcome]:
    """Loads and checks an experiment, and returns the task that runs it on emulated hosts."""
    loaded, seed = _load_experiment(asked, seed, extend, results, evidence="emulated")
    if not (asked["protocols"] or extend):
        loaded = experiment.installed(loaded)
    run_directory.check_writable(results)

    def work(progress: Progress) -> Outcome:
        with fast_imports.imports("numpy"):  # this takes longer than all steps before
            from testbed.runner import emulation

        return emulation.run(
            loaded,
            folder=results,
            progress=progress,
            seed=seed,
            pcap=pcap,
            resume=resume,
            plots=plots,
            on_answer=on_answer,
        )

    return Task(loaded.name, work, needs_lab=True)


def simulate(
    *,
    results: Path,
    seed: int | None,
    resume: bool,
    engine: str,
    plots: bool,
    extend: str | None = None,
    on_answer: Callable[[Outcome], None] | None = None,
    **asked: Any,
) -> Task[Outcome]:
    """Loads and checks an experiment, and returns the task that simulates it."""
    loaded, seed = _load_experiment(
        asked, seed, extend, results, evidence="simulated", engine=engine
    )
    run_directory.check_writable(results)

    def work(progress: Progress) -> Outcome:
        with fast_imports.imports("numpy"):
            from testbed.runner import simulation

        return simulation.run(
            loaded,
            folder=results,
            progress=progress,
            seed=seed,
            engine=engine,
            resume=resume,
            plots=plots,
            on_answer=on_answer,
        )

    return Task(loaded.name, work, needs_lab=False)


def _load_experiment(
    asked: Mapping[str, Any],
    seed: int | None,
    extend: str | None,
    results: Path,
    *,
    evidence: str,
    engine: str = "",
) -> tuple[experiment.Experiment, int | None]:
    """Loads the experiment, and returns it with its seed. With `extend`, the experiment has only
    the runs that the stored result lacks."""
    if extend is not None:
        from testbed.runner._extension import Extension  # loads pandas

        extension = Extension(extend, results, evidence=evidence, engine=engine)
        return extension.missing_runs(asked), extension.seed(seed)
    loaded = experiment.load(**asked, network=engine in ("", "event"))
    return _repetition.with_arguments(loaded, asked), seed


@contextmanager
def validate(
    claims: Sequence[str],
    *,
    results: Path,
    variant: str,
    settings: Sequence[str],
    stand_ins: Mapping[str, str],
    seed: int | None,
    resume: bool,
    hosts: bool | None,
    cluster: str | None,
    remote: str | None,
) -> Iterator[Task[Outcome]]:
    """Yields the task that validates some claims. With `hosts=None` it emulates hosts if this
    machine can, and warns if not. Remote workers stay connected until the context ends."""
    from testbed.emulator import abilities

    if hosts is False and (cluster or remote):
        flag = _spelling.option("simulate", True)
        other = _spelling.option("cluster" if cluster else "remote")
        raise UsageError(f"{flag} judges without hosts, on this machine; leave out {other}")
    names = plugin_index.check_claims(claims, checks=variant == "full")
    run_directory.check_writable(results)
    if hosts is None and not (cluster or remote) and (obstacle := abilities.obstacle()):
        warnings.warn(
            f"no hosts can be emulated here, so simulations judge the claims: {obstacle}",
            Notice,
            stacklevel=1,
        )
        hosts = False

    def work(progress: Progress) -> Outcome:
        from testbed.runner.validation import entry

        return entry.validate(
            names,
            folder=results,
            progress=progress,
            variant=variant,
            settings=settings,
            stand_ins=stand_ins,
            seed=seed,
            resume=resume,
            crew=dask_workers,
            hosts=hosts is not False,
        )

    with _connect_workers(cluster, remote, simulated=False) as dask_workers:
        yield Task("validation", work, needs_lab=dask_workers is None and hosts is not False)


@contextmanager
def sweep(
    *,
    results: Path,
    simulated: bool,
    resume: bool,
    workers: int | None,
    cluster: str | None,
    remote: str | None,
    plots: bool = True,
    **asked: Any,
) -> Iterator[Task[Sweep]]:
    """Yields the task that runs a sweep. `asked` are the arguments of
    `testbed.runner.sweep.prepare`. Remote workers stay connected until the context ends."""
    from testbed.runner import sweep as sweeps

    plan = sweeps.prepare(simulated=simulated, **asked)
    run_directory.check_writable(results)
    if resume and not (folder := plan.folder(results)).is_dir():
        flag = _spelling.option("resume", True)
        raise UsageError(f"{flag}: there is no {folder}; start without {flag}")
    if workers and (cluster or remote):
        option = _spelling.option("workers")
        raise UsageError(f"{option}: the other machines have their own; leave it out")
    worker_count = workers or (machine.processors() if simulated else 1)

    def work(progress: Progress) -> Sweep:
        return sweeps.run(
            plan,
            folder=results,
            progress=progress,
            workers=worker_count,
            crew=dask_workers,
            plots=plots,
        )

    with _connect_workers(cluster, remote, simulated=simulated) as dask_workers:
        yield Task(plan.name, work, needs_lab=dask_workers is None and not simulated)


def _connect_workers(
    cluster: str | None, remote: str | None, *, simulated: bool
) -> AbstractContextManager[ClusterWorkers | None]:
    if not (cluster or remote):
        return nullcontext()
    from testbed.runner.remote import dask_cluster

    return dask_cluster.connect_workers(cluster, remote, simulated=simulated)


def compare(
    first: str, second: str, *, run: str | None, metrics: Sequence[str], results: Path
) -> Comparison:
    """Compares two stored runs, or two protocols or two values of a setting in `run`."""
    from testbed.analysis import metrics as measured
    from testbed.analysis.summaries._groups import choose_group
    from testbed.analysis.summaries.differences import Group
    from testbed.reports import text_tables

    if run is None:
        try:
            paths = [run_directory.find(name, results) for name in (first, second)]
        except UsageError as error:
            option = _spelling.either("--run RUN", "run=...")
            raise UsageError(
                f"{error}; for protocols or settings of one run add {option}"
            ) from error
        one, other = (
            Group(f"{path.parent.name}/{path.name}", run_directory.load(path)) for path in paths
        )
    else:
        tables = run_directory.load(run_directory.find(run, results))
        one, other = (choose_group(tables, name) for name in (first, second))
    for name in metrics:
        measured.load(name)
    return text_tables.compared(one, other, metrics)
