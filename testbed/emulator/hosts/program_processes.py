"""Runs an external program on every host in place of the agents.

One process, `testbed.emulator.programs.driver`, starts all programs and reads their output. It
accepts the same commands as a process of agents.
"""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from agents.address_table import AddressTable
from agents.runtime import launcher
from testbed.emulator.hosts.shared_processes import SharedProcesses
from testbed.experiment.programs import catalog


class Programs(SharedProcesses):
    """Runs the same external program on all hosts. It implements `HostProcesses`."""

    is_silent_between_runs = False
    """Unlike an agent, a program may send packets while no run is in progress."""

    def __init__(
        self,
        hosts: AddressTable,
        *,
        control: Path,
        trace: Path,
        protocols: Sequence[str],
        seed: int,
        options: Mapping[str, Any],
        payload_bytes: int = 0,
        pipe: bool = False,
    ) -> None:
        """`protocols` holds the name or path of one program, and `options` has its options. `trace`
        also gets a log for each host. With `pipe`, the program gets no terminal."""
        table = control / "hosts.json"
        hosts.save(table)
        self._nodes = len(hosts)
        self._log = trace / "agents.log"
        self._protocols = []
        (program,) = map(catalog.find, protocols)
        assert program is not None
        self._command = launcher.command("testbed.emulator.programs.driver")
        self._command += ["--program", program.source]
        self._command += ["--hosts", str(table), "--control", str(control), "--trace", str(trace)]
        self._command += ["--payload-bytes", str(payload_bytes), *(["--pipe"] if pipe else [])]
        # The base class appends the process's serial number as the value of `--number`.
        self._command += ["--options", json.dumps(dict(options)), "--seed", str(seed), "--number"]
        self._start_drivers(1)
