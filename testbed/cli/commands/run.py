"""`testbed run`: runs an experiment on an emulated network."""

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
lazy from testbed import progress
lazy from testbed.reports.terminal import live as live_display
lazy from testbed.runner import tasks


@click.command()
@experiment_options
@seed_option()
@resume_option
@extend_option
@junit_option
@click.option("--live", is_flag=True, help="Show in the terminal how the multicasts spread.")
@click.option(
    "--pcap", is_flag=True, help="Save the packets that reach the core router, for Wireshark."
)
@plots_option
@details_option
def run(
    results: Path,
    as_json: bool,
    seed: int | None,
    resume: bool,
    junit: Path | None,
    live: bool,
    pcap: bool,
    no_plots: bool,
    details: bool = False,
    **experiment_arguments: Any,
) -> int:
    """Runs an experiment on emulated hosts.

    EXPERIMENT is the name of a built-in experiment or the path of a TOML file.

    With --expect or [expect], the command exits with 3 if a claim is refuted, and with 4 if one is
    open.
    """
    screen = Screen(as_json=as_json, plots=not no_plots, junit=junit, details=details)

    def emulate() -> int:
        return screen.present(
            task.work, live_display.show_live_progress() if live else progress.progress_bar()
        )

    with tasks.run(
        results=results,
        seed=seed,
        resume=resume,
        pcap=pcap,
        plots=not no_plots,
        on_summary=screen.show_summary,
        **experiment_arguments,
    ) as task:
        return in_lab(emulate, results / task.name)
