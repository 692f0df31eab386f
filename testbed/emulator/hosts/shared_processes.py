"""Runs the agents of a network in one or two processes per CPU core.

Each process executes `agents.runtime.shared_process`.

Nodes are assigned to the processes round-robin, so that each process has a part of every subnet.
"""

import json
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence, Set
from concurrent.futures import Future
from contextlib import suppress
from itertools import count
from pathlib import Path
from signal import SIGKILL
from typing import Any

from agents import opened_files
from agents.address_table import AddressTable
from agents.runtime import launcher
from testbed import machine, process_exit
from testbed.emulator.hosts.host_processes import MAX_NODES_PER_SPAWN, Death
from testbed.errors import TestbedError

REPORT_BYTES = 1 << 18
"""The maximum size of one message with reports from a process."""

EXIT_S = 1.0
"""The time that a process has to exit after its socket is closed."""


class DriverProcess:
    """A child process that runs the agents of several nodes, and the socket that connects to it."""

    def __init__(self, command: Sequence[str], log: Path) -> None:
        self.channel, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.nodes: set[int] = set()
        self._has_exited = False
        with child_end, log.open("ab") as output:
            self.process = _start_process(
                command,
                # The child gets the socket as descriptor 0: select(2) rejects numbers over 1023,
                # and we may have more open files.
                stdin=child_end.fileno(),
                stdout=output,
                stderr=output,
                # Many kernels divide CPU time among Unix sessions first, and then among their
                # processes. In the runner's session, all these processes together would get the CPU
                # time of one.
                start_new_session=True,
                **opened_files.make_popen_arguments(),
            )
        self.channel.setblocking(False)

    def send(
        self,
        command: dict[str, Any],
        descriptors: Sequence[int],
        on_full_socket: Callable[[], None],
    ) -> None:
        """Sends a command. If the process has ended, the command is lost; `reports` notices that.

        `on_full_socket` is called while the process's queue is full. It may read the reports, find
        that the process has ended, and close it.
        """
        data = json.dumps(command).encode()
        while self.channel.fileno() >= 0:
            try:
                socket.send_fds(self.channel, [data], list(descriptors))
                return
            except BlockingIOError:
                on_full_socket()
            except ConnectionError:
                return

    def reports(self) -> list[dict[str, Any]] | None:
        """Returns the next reports: an empty list if there are none yet, and None if the process
        has ended."""
        try:
            data = self.channel.recv(REPORT_BYTES)
        except BlockingIOError:
            return []
        except ConnectionError:
            data = b""
        return json.loads(data) if data else None

    def close(self) -> None:
        """Ends the process and its descendants, and waits until all of them have exited."""
        if self._has_exited:
            return
        self.channel.close()
        timeout = process_exit.ExitTimeout([self.process.pid], EXIT_S)
        while self.process.returncode is None:
            try:
                self.process.wait(process_exit.POLL_S)
            except subprocess.TimeoutExpired:
                if timeout.has_expired():  # a protocol hangs
                    self.process.kill()
        process_exit.kill_group(self.process.pid)
        self._has_exited = True


def _start_process(command: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    """Calls `Popen` in a thread that outlives the process. A driver asks the kernel to kill it when
    its parent ends, and that parent is a thread; see PR_SET_PDEATHSIG(2const)."""
    if threading.current_thread() is threading.main_thread():
        return subprocess.Popen(command, **options)
    started: Future[subprocess.Popen[bytes]] = Future()

    def start_and_outlive() -> None:
        try:
            process = subprocess.Popen(command, **options)
        except Exception as error:
            started.set_exception(error)
            return
        started.set_result(process)
        with suppress(ChildProcessError):  # `close` has reaped it
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)

    threading.Thread(target=start_and_outlive, name="driver's parent", daemon=True).start()
    return started.result()


class SharedProcesses:
    """Runs all agents of a network in one or two processes per core. `HostProcesses` documents the
    methods."""

    LEAD_S = 0.1
    """The minimum time between a start command and the start of its runs."""
    LEAD_PER_RUN_AND_NODE_S = 0.00015
    """The CPU time to prepare one run at one node, with a margin."""

    is_silent_between_runs = True
    """Whether the nodes send no packets between runs. External programs do send some."""
    module = "agents.runtime.shared_process"
    """The Python module that each process executes."""
    has_process_per_node = False
    """Whether each node has a process of its own."""
    paused: Set[int] = frozenset()
    """The paused processes. There are none, because a fault pauses single nodes within a
    process."""

    def __init__(
        self,
        hosts: AddressTable,
        *,
        control: Path,
        trace: Path,
        protocols: Sequence[str],
        per_core: int = 1,
    ) -> None:
        """The address table is saved in the folder `control`. In the folder `trace`, each process
        writes a shared trace, and all of them write errors to `agents.log`. `per_core` is the
        number of processes for each core."""
        table = control / "hosts.json"
        hosts.save(table)
        self._nodes = len(hosts)
        self._log = trace / "agents.log"
        self._command = launcher.command(self.module)
        self._command += ["--hosts", str(table), "--trace", str(trace), "--number"]
        self._protocols = list(protocols)
        self._start_drivers(min(per_core * machine.count_processors(), len(hosts)))

    def _start_drivers(self, drivers: int) -> None:
        """Starts this number of processes with `self._command`."""
        self._numbers = count()
        self._deaths: list[Death] = []
        self._drivers = [self._start_driver() for _ in range(drivers)]

    @property
    def pids(self) -> dict[int, int]:
        return {
            index: driver.process.pid
            for index, driver in enumerate(self._drivers)
            if driver.process.returncode is None
        }

    def process_of(self, node: int) -> int:
        return self._get_driver_index(node)

    def _get_driver_index(self, node: int) -> int:
        return node % len(self._drivers)

    def nodes_of(self, process: int) -> Sequence[int]:
        return range(process, self._nodes, len(self._drivers))

    def report_descriptors(self) -> Sequence[int]:
        return [driver.channel.fileno() for driver in self._drivers]

    def spawn(self, nodes: Sequence[tuple[int, int]], nice: int = 0) -> None:
        for index, driver in enumerate(self._drivers):
            assigned = [each for each in nodes if self._get_driver_index(each[0]) == index]
            driver.nodes |= {node for node, _ in assigned}
            for first in range(0, len(assigned), MAX_NODES_PER_SPAWN):
                batch = assigned[first : first + MAX_NODES_PER_SPAWN]
                command = {"do": "spawn", "nodes": [node for node, _ in batch], "nice": nice}
                driver.send(command, [descriptor for _, descriptor in batch], sleep_briefly)

    def signal(self, nodes: Sequence[int], number: int) -> None:
        self.send({"do": "signal", "number": int(number)}, nodes, sleep_briefly)

    def kill(self, node: int, number: int = SIGKILL) -> None:
        """Kills, pauses or continues one agent."""
        self.signal([node], number)

    def end(self, process: int) -> None:
        """Kills a process and all its agents."""
        self._drivers[process].process.kill()

    def send(
        self,
        command: dict[str, Any],
        nodes: Sequence[int] | None,
        on_full_socket: Callable[[], None],
    ) -> None:
        for driver in self._drivers:
            assigned = None if nodes is None else [node for node in nodes if node in driver.nodes]
            if assigned != []:
                driver.send({**command, "nodes": assigned}, (), on_full_socket)

    def reports(self) -> Iterator[dict[str, Any]]:
        for index, driver in enumerate(self._drivers):
            while reports := driver.reports():
                for report in reports:
                    if report["is"] in ("died", "exited"):
                        driver.nodes.discard(report["node"])
                    if report["is"] == "died":
                        # For an external program, "said" describes how it ended.
                        message = report.get("said", "")
                        death = Death(
                            (report["node"],), report["status"], self.has_process_per_node, message
                        )
                        self._deaths.append(death)
                    elif report["node"] is not None:
                        yield report
                    elif report["is"] == "error":
                        raise TestbedError(f"agents: {report['text']}")
                    else:  # one report for all nodes of the process
                        yield {**report, "node": index}
            if reports is None and driver.nodes:
                self._replace_driver(index)

    def deaths(self) -> list[Death]:
        deaths, self._deaths = self._deaths, []
        return deaths

    def compute_start_lead_s(self, nodes: int, runs: int) -> float:
        """Returns how many seconds in advance the command to start these runs must be sent."""
        parallel_processes = min(len(self._drivers), machine.count_processors())
        return self.LEAD_S + nodes / parallel_processes * self.LEAD_PER_RUN_AND_NODE_S * runs

    def close(self) -> None:
        for driver in self._drivers:
            driver.close()

    def _start_driver(self) -> DriverProcess:
        return DriverProcess(
            [*self._command, str(next(self._numbers)), *self._protocols], self._log
        )

    def _replace_driver(self, index: int) -> None:
        """Records the death of all nodes of a process that has ended, and starts a new process."""
        driver = self._drivers[index]
        driver.close()
        self._deaths.append(Death(sorted(driver.nodes), driver.process.returncode))
        self._drivers[index] = self._start_driver()


def sleep_briefly() -> None:
    time.sleep(0.001)
