"""Opens Mininet's command line on a topology, or runs a Mininet script, in private namespaces."""

import os
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from testbed.emulator import lab, topology_files
from testbed.emulator.network import Network
from testbed.emulator.shell import open_vswitch
from testbed.errors import LabError, TestbedError, UsageError
from testbed.live.prompt import run_script
from testbed.live.prompt.mininet_cli import Commands
from topologies import catalog
from topologies.graph import Graph


def main(
    topology: str,
    *,
    nodes: int | None = None,
    settings: Sequence[str] = (),
    arguments: Sequence[str] = (),
) -> int:
    """Opens the command line on a topology, given by its name or file. `settings` are strings of
    the form `parameter=value`. A script for Mininet is run with the `arguments`.

    Returns an exit status. Raises GraphError or UsageError for wrong arguments.
    """
    is_python_file = catalog.is_file(topology) and not catalog.is_data(topology)
    script = topology_files.find_mininet_script(topology) if is_python_file else None
    if script:
        if settings or nodes is not None:
            raise UsageError(
                f"{topology}: --set and --nodes do not apply to a Mininet script; put the "
                "script's own arguments after `--`"
            )
        # `shell=True` is for interactive prompts, where Ctrl-C must not shut down the namespaces.
        return lab.run(
            lambda: run_script.run(script, arguments, open_vswitch.start_if_needed), shell=True
        )
    if arguments:
        raise UsageError(f"unexpected argument {arguments[0]}; use --set to pass parameters")
    values = {}
    for setting in settings:
        key, equals, text = setting.partition("=")
        if not equals:
            raise UsageError(f"--set {setting}: write it as parameter=value")
        values[key] = text
    if nodes is not None:
        values["hosts"] = str(nodes)
    return open_on(catalog.build(topology, **catalog.parse(topology, values)))


def open_on(graph: Graph, commands: Sequence[str] = ()) -> int:
    """Builds the network and asks for commands, or runs the given ones. Returns an exit status.

    An error is one line on stderr. The status is 1 if the lab (a private set of namespaces) cannot
    be created or the kernel lacks a feature, and 2 if the network is too large.
    """
    # Warn about each link impairment that another setting has overridden.
    for override in graph.overrides:
        print(f"{graph.name}: {override}", file=sys.stderr)
    try:
        return lab.run(lambda: _run_cli_reporting_errors(graph, commands), shell=not commands)
    except LabError as error:
        return _report_error(graph, error)


def _run_cli_reporting_errors(graph: Graph, commands: Sequence[str]) -> int:
    # Errors are printed inside the lab, because exceptions do not propagate out of its process.
    try:
        return _run_cli(graph, commands)
    except TestbedError as error:
        return _report_error(graph, error)


def _report_error(graph: Graph, error: TestbedError) -> int:
    """Prints an error as one line, and returns the exit status for it."""
    print(f"{graph.name}: {error}", file=sys.stderr)
    return 2 if isinstance(error, UsageError) else 1


def _run_cli(graph: Graph, commands: Sequence[str]) -> int:
    with Network(graph) as net:
        if not commands:
            # Mininet skips its history file if it believes that readline is already initialized.
            Commands.readlineInited |= not _may_write_history()
            about = f"{graph.nodes} hosts, {len(graph.routers)} routers"
            # Flush, so that this line appears before the output of the commands.
            print(f"{graph.name}: {about}; exit with ^D", flush=True)
            Commands(net)
            return 0
        with tempfile.NamedTemporaryFile("w", suffix=".mn") as script:
            script.writelines(f"{command}\n" for command in commands)
            script.flush()
            return int(Commands(net, script=script.name).failed)


def _may_write_history() -> bool:
    """Returns whether Mininet may write ~/.mininet_history. Under sudo, HOME may belong to another
    user."""
    try:
        return Path.home().stat().st_uid == os.geteuid()
    except OSError, RuntimeError:  # no such directory, or no home at all
        return False
