"""`testbed simulate`: runs an experiment in the simulator."""

from pathlib import Path
from typing import Any

import click

from testbed.cli.exits import in_lab
from testbed.cli.options import (
    experiment_options,
    extend_option,
    junit_option,
    plots_option,
    resume_option,
    seed_option,
)
from testbed.cli.screen import Screen, details_option
from testbed.errors import LabRefused
lazy from testbed import progress
lazy from testbed.runner import fast_imports, tasks

ENGINES = ("event", "rounds", "counts")
"""The same as in `testbed.runner.simulation`, which takes a second to import. A test compares
them."""


@click.command()
@experiment_options
@seed_option()
@resume_option
@extend_option
@junit_option
@click.option(
    "--engine",
    type=click.Choice(ENGINES),
    default="event",
    show_default=True,
    help="`event` runs the protocol's code; `rounds` and `counts` are simpler models for large "
    "groups.",
)
@plots_option
@details_option
def simulate(
    results: Path,
    as_json: bool,
    seed: int | None,
    resume: bool,
    junit: Path | None,
    engine: str,
    no_plots: bool,
    details: bool = False,
    **asked: Any,
) -> int:
    """Runs an experiment in the simulator, without a network.

    EXPERIMENT is the name of a built-in experiment or the path of a TOML file.

    With --expect or [expect], the command exits with 3 if a claim is refuted, and with 4 if one is
    open.

    The `event` engine runs the same protocol code as emulation. `rounds` stores the state of every
    node. `counts` stores only the number of infected nodes, for up to 2^32 nodes. These two engines
    reject settings that they do not model.
    """
    screen = Screen(as_json=as_json, plots=not no_plots, junit=junit, details=details)

    def run_simulation() -> int:
        fast_imports.configure_libraries()
        return screen.present(task.work, progress.progress_bar())

    with tasks.simulate(
        results=results,
        seed=seed,
        resume=resume,
        engine=engine,
        plots=not no_plots,
        on_summary=screen.show_summary,
        **asked,
    ) as task:
        # A simulation needs no network. It runs in a lab so that it ends with the `make` or `sudo`
        # that started it.
        try:
            return in_lab(run_simulation, results / task.name)
        except LabRefused:
            return run_simulation()
