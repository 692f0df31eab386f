"""Runs a script that was written for stock Mininet, and gives it the testbed's command line.

If the file only defines a `Topo`, that network is built and the command line is opened on it.
"""

import signal
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any, NoReturn

import mininet
import mininet.clean
import mininet.cli
import mininet.link
import mininet.net
import mininet.node
import mininet.nodelib

from testbed.emulator import script_files
from testbed.emulator.network.impaired_links import Cable, list_link_errors, take_link_errors
from testbed.emulator.shell import machine_interfaces, scripts, sudo, tc_emulation, topos
from testbed.emulator.shell.scripts import at_end, locate_main_thread, networks, patch_mininet, warn
from testbed.errors import TestbedError, UsageError
from testbed.live.prompt.mininet_cli import Commands


class _Prompt(Commands):
    """A script's command line. While it is open, errors of `tc` do not stop the script."""

    is_open = False

    def run(self) -> None:
        _Prompt.is_open = True
        try:
            super().run()
        finally:
            _Prompt.is_open = False


class _Stopped(BaseException):
    """Ends a script whose command cannot be carried out. It does not derive from `Exception`, so
    that a script's `except Exception` does not catch it."""


def run(
    path: Path,
    arguments: Sequence[str],
    choose_classes: Callable[..., Mapping[str, Any]] | None = None,
) -> int:
    """Runs a script with these arguments, and returns its exit status. Call it inside a lab (a
    private set of namespaces). `choose_classes` returns replacements for Mininet's classes, such
    as those of Open vSwitch."""
    stopped = threading.Event()

    def report_failure(problem: str) -> None:
        if not _Prompt.is_open:
            print(f"{locate_main_thread(path)}: {problem}", file=sys.stderr, flush=True)

    def abort_script(error: TestbedError) -> None:
        if not (_Prompt.is_open or stopped.is_set()):
            report_failure(str(error))
            stopped.set()
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGRTMIN)

    def reject_setting(problem: str) -> None:
        if _Prompt.is_open:
            warn(problem)
        abort_script(TestbedError(problem))

    def stop(*_signal: Any) -> NoReturn:
        raise _Stopped

    signal.signal(signal.SIGRTMIN, stop)
    try:
        sys.argv[0] = str(path)  # `warn` prints this name
        classes = choose_classes(path, arguments, reject_setting) if choose_classes else {}
        prepare(classes)
        tc_emulation.install(report_failure, abort_script)
        machine_interfaces.install(lambda interface: warn(f"ignored: {interface}"))
        # `at_end` is an `ExitStack` that closes after the script. Scripts seldom read the output of
        # their commands, so `report_notes` repeats the messages of `sudo`.
        at_end.callback(sudo.report_notes, warn)
        at_end.callback(_check_remaining_links)
        # Make an interface lose its carrier while the other end of its link is down.
        Cable.pass_carrier()
        with at_end:
            names = script_files.execute(path, ModuleType("__main__"), arguments)
            if not networks:
                script_files.wait_for_workers()
            # This marker file exists if the script or one of its worker processes built a network.
            if not scripts.MADE_NETWORK.exists():
                _open_topo(topos.make_topo(names, arguments, "", classes))
    except SystemExit as end:
        if isinstance(end.code, str):
            print(end.code, file=sys.stderr)
        if end.code not in (0, None):
            return end.code if isinstance(end.code, int) else 1
    except (Exception, _Stopped) as error:
        if not stopped.is_set():
            print(script_files.describe_error(error, path), file=sys.stderr)
        return 2 if isinstance(error, UsageError) else 1
    return int(stopped.is_set() or scripts.UNPLANNED_LOSS.exists())


def _check_remaining_links() -> None:
    """Reports unplanned packet loss in the networks that the script has not stopped."""
    # `net.shaping` impairs the links of a network that was built from a testbed topology. Mininet's
    # own links are impaired one by one, and report their errors separately.
    graph_errors = [text for net in networks if net.shaping for text in net.shaping.list_errors()]
    for error in (*graph_errors, *take_link_errors(), *list_link_errors()):
        scripts.report_unplanned_loss(error)


def _open_topo(chosen: topos.Chosen) -> None:
    """Builds the `Topo` that was chosen from the script, and opens the command line on it.
    `chosen.left_out` lists the unsupported options and the script's other topologies."""
    if chosen.left_out:
        warn(f"ignored: {'; '.join(chosen.left_out)}")
    with mininet.net.Mininet(topo=chosen.topo, **chosen.options) as net:
        print(f"{chosen.name}: {len(net.hosts)} hosts; exit with ^D", flush=True)
        _Prompt(net)


def prepare(classes: Mapping[str, Any] | None = None) -> None:
    """Patches Mininet as `patch_mininet` does, and replaces its `CLI` by our command line."""
    patch_mininet({"CLI": _Prompt, **(classes or {})})
