"""`testbed sweep`: runs an experiment with many combinations of settings."""

from pathlib import Path
from typing import Any

import click

from testbed.cli.exits import INTERRUPTED, in_lab, say
from testbed.cli.options import cluster_options, experiment_options, plots_option, seed_option
from testbed.cli.screen import details_option, present_sweep
lazy from testbed import progress
lazy from testbed.emulator import lab
lazy from testbed.runner import tasks

KEPT = "finished trials are kept; repeat the command to continue the sweep"


@click.command()
@click.option(
    "--over",
    multiple=True,
    metavar="KEY=VALUES",
    help="Vary a setting: KEY=1,2,4 or KEY=0..0.5/6 (six points) or KEY=log:8..512/7; repeatable.",
)
@click.option(
    "--random",
    "number",
    type=click.IntRange(1),
    metavar="N",
    help="Try N random points instead of all combinations.",
)
@click.option(
    "--simulate", "simulated", is_flag=True, help="Run in the simulator, without a network."
)
@click.option(
    "--workers",
    type=click.IntRange(1),
    metavar="N",
    help="Number of trials to run in parallel. [default: 1 for real-time emulation; otherwise one "
    "per core]",
)
@cluster_options
@click.option(
    "--resume",
    is_flag=True,
    help="Fail if there is no sweep to resume. Repeating a command resumes its sweep even without "
    "this option.",
)
@plots_option
@details_option
@seed_option(default=1)
@experiment_options
def sweep(
    over: tuple[str, ...],
    resume: bool,
    number: int | None,
    simulated: bool,
    workers: int | None,
    cluster: str | None,
    remote: str | None,
    seed: int,
    results: Path,
    as_json: bool,
    no_plots: bool = False,
    details: bool = False,
    **asked: Any,
) -> int:
    """Runs an experiment over a grid or random sample of settings.

    EXPERIMENT is the name of a built-in experiment or the path of a TOML file.

    Repeat the command to resume an interrupted sweep; finished trials are not run again.

    With --expect or [expect], the command exits with 3 if a claim is refuted, and with 4 if one is
    open.
    """

    def run_sweep() -> int:
        try:
            with progress.progress_bar() as bar:
                outcome = task.work(bar)
        except KeyboardInterrupt:
            return say(f"interrupted; {KEPT}", INTERRUPTED)
        return present_sweep(outcome, as_json, details)

    with tasks.sweep(
        over=over,
        number=number,
        seed=seed,
        simulated=simulated,
        results=results,
        resume=resume,
        workers=workers,
        cluster=cluster,
        remote=remote,
        plots=not no_plots,
        **asked,
    ) as task:
        # A simulation needs no network. It runs in a lab so that all of its processes end with the
        # command.
        if task.needs_lab or not (cluster or remote or lab.problem()):
            return in_lab(run_sweep, kept=KEPT)
        return run_sweep()
