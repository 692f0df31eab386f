"""`testbed remote`: runs experiments on other machines over ssh."""

import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
from click.shell_completion import CompletionItem

from testbed.cli.exits import present, print_json, say
from testbed.cli.options import (
    as_json,
    check_results,
    experiment_options,
    junit_option,
    results_option,
    resume_option,
    seed_option,
)
from testbed.cli.screen import details_option
from testbed.errors import UsageError
lazy from testbed import progress
lazy from testbed.records.named_result import check_new_name
lazy from testbed.reports.terminal.outcome import Outcome
lazy from testbed.runner import emulation
lazy from testbed.runner.added_sizes import load_with_needed_sizes
lazy from testbed.runner.remote import connection, dispatch, machines, terminal
lazy from testbed.runner.seeded_loading import choose_seed
lazy from topologies.file_reader_hook import use_seed


def _complete_machine_name(
    _: click.Context, __: click.Parameter, typed: str
) -> list[CompletionItem]:
    return [CompletionItem(name) for name in machines.read_machines() if name.startswith(typed)]


machine_argument = click.argument("machine", metavar="NAME", shell_complete=_complete_machine_name)


@click.group()
def remote() -> None:
    """Runs experiments on other machines, over ssh.

    First `add` a machine, and `setup` the testbed on it. Then `run` works like `testbed run`: the
    experiment runs on that machine, and the results are copied to yours.
    """


@remote.command()
@click.argument("machine", metavar="NAME")
@click.argument("address", metavar="[USER@]HOST[:PORT]", required=False)
@click.option(
    "--vagrant",
    is_flag=True,
    help="Add the virtual machine that `vagrant up` created in this folder.",
)
def add(machine: str, address: str | None, vagrant: bool) -> int:
    """Gives a machine a name, and tests the connection to it.

    HOST may be an alias from ~/.ssh/config.
    """
    if (address is None) != vagrant:
        raise UsageError("specify either an address (USER@HOST) or --vagrant")
    named = machines.parse(machine, address or "vagrant")
    if vagrant:
        named = machines.Machine(machine, vagrant=os.getcwd())

    with connection.connect(named, may_ask=sys.stdin.isatty()) as connected:
        ready = connected.ask("look")["code"]
    machines.save_machine(named)
    if not ready:
        say(f"{machine} was added; next: testbed remote setup {machine}", 0)
    return 0


@remote.command()
@machine_argument
def remove(machine: str) -> int:
    """Removes a machine from the list, without deleting its files."""
    machines.remove(machine)
    return 0


@remote.command("list")
@as_json
def list_(as_json: bool) -> int:
    """Lists the machines that were added."""
    known = machines.read_machines()
    if as_json:
        entries = [{"name": name, "address": str(each)} for name, each in known.items()]
        print_json({"schema": 1, "machines": entries})
    for name, each in known.items() if not as_json else ():
        click.echo(f"{name}  {each}")
    return 0


@remote.command()
@machine_argument
def setup(machine: str) -> int:
    """Sets up this version of the testbed on a machine.

    The script setup.sh installs the libraries there. It lists missing Debian packages, and installs
    them with sudo.
    """
    dispatch.set_up(machines.find(machine), terminal.execute)
    return 0


@remote.command()
@machine_argument
@experiment_options
@seed_option()
@resume_option
@junit_option
@details_option
def run(
    machine: str,
    results: Path,
    as_json: bool,
    seed: int | None,
    resume: bool,
    junit: Path | None,
    details: bool = False,
    result_name: str | None = None,
    **asked: Any,
) -> int:
    """Runs an experiment in emulation on another machine.

    EXPERIMENT is the name of a built-in experiment or the path of a TOML file.

    If the connection breaks, the run continues, and `testbed remote fetch` gets its results later.
    Ctrl-C ends the run, and keeps its finished cells on that machine for --resume.
    """
    from testbed import experiment, progress

    target = machines.find(machine)

    def load(more: Sequence[str]) -> experiment.Experiment:
        changed: dict[str, Any] = asked | {"settings": [*asked["settings"], *more]}
        return experiment.load(**changed)

    with use_seed(seed := choose_seed(seed, continues=resume)):
        loaded = load_with_needed_sizes(load, engine="")
    if result_name is not None:
        check_new_name(result_name, results, [*experiment.names(), loaded.name])
        loaded = replace(loaded, origin={**loaded.origin, "name": result_name})
    check_results(results)
    with progress.progress_bar() as bar:
        run_dir = dispatch.run(
            target,
            loaded,
            seed=seed,
            command=sys.argv,
            folder=results,
            progress=bar,
            resume=resume,
        )
    (outcome,) = _conclude_runs([run_dir])
    return present(replace(outcome, details=details), as_json, junit)


def _conclude_runs(run_dirs: Sequence[Path]) -> list[Outcome]:
    """Judges runs that have arrived, and draws their plots."""
    if not run_dirs:
        return []
    return [emulation.conclude(run_dir) for run_dir in run_dirs]


@remote.command()
@machine_argument
@results_option
@as_json
@details_option
def fetch(machine: str, results: Path, as_json: bool, details: bool = False) -> int:
    """Fetches the results of runs whose connection broke. Waits until the runs have ended."""
    target = machines.find(machine)
    check_results(results)
    with progress.progress_bar() as bar:
        fetched = dispatch.fetch(target, results, bar)
    outcomes = _conclude_runs(fetched)
    if as_json:
        print_json({"schema": 1, "runs": [outcome.document() for outcome in outcomes]})
    else:
        for outcome in outcomes:
            replace(outcome, details=details).show()
        if not outcomes:
            say(f"{machine}: there is no run to fetch", 0)
    return 0


@remote.command()
@machine_argument
def stop(machine: str) -> int:
    """Stops the run that is in progress on a machine."""
    if not dispatch.stop(machines.find(machine)):
        say(f"{machine}: no run is in progress", 0)
    return 0


@remote.command()
@machine_argument
def shell(machine: str) -> int:
    """Opens a shell on a machine, as ssh does."""
    with connection.connect(machines.find(machine)) as connected:
        return terminal.execute(connected, None)
