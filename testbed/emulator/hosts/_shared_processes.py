"""Runs the agents of a network in one or two processes for each core.
`agents.runtime.shared_process` is the program of each process.

Nodes are assigned to the crews in turn, so that each crew has a part of every subnet.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence, Set
from itertools import count
from pathlib import Path
from signal import SIGKILL
from typing import Any

from agents.address_table import AddressTable
from agents.runtime import _launcher
from testbed.emulator.hosts._fleet import BATCH, Death
from testbed.errors import TestbedError

REPORT_BYTES = 1 << 18


class CrewProcess:
    """One process and the nodes that it drives."""

    def __init__(self, command: Sequence[str], log: Path) -> None:
        self.channel, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.nodes: set[int] = set()
        with theirs, log.open("ab") as said:
            self.process = subprocess.Popen(
                command,
                # The child gets the socket as descriptor 0: select(2) refuses numbers over 1023,
                # and we may have more open files.
                stdin=theirs.fileno(),
                stdout=said,
                stderr=said,
                # Many kernels divide the processors among sessions before they divide them among
                # processes. In the session of the harness, all crews would get the time of one.
                start_new_session=True,
            )
        self.channel.setblocking(False)

    def tell(
        self, command: dict[str, Any], descriptors: Sequence[int], full: Callable[[], None]
    ) -> None:
        """Sends a command. If the crew has ended, the command is lost; `reports` notices that.

        `full` is called while the crew's queue is full. It may read the reports, find that the crew
        has ended, and close it.
        """
        data = json.dumps(command).encode()
        while self.channel.fileno() >= 0:
            try:
                socket.send_fds(self.channel, [data], list(descriptors))
                return
            except BlockingIOError:
                full()
            except ConnectionError:
                return

    def reports(self) -> list[dict[str, Any]] | None:
        """The next reports; empty if there are none yet, and None if the crew has ended."""
        try:
            data = self.channel.recv(REPORT_BYTES)
        except BlockingIOError:
            return []
        except ConnectionError:
            data = b""
        return json.loads(data) if data else None

    def close(self) -> None:
        """Ends the process and waits for it."""
        self.channel.close()
        try:
            self.process.wait(1.0)
        except subprocess.TimeoutExpired:  # a protocol does not return
            self.process.kill()
            self.process.wait()


class SharedProcesses:
    """All crews of a network. This is a `testbed.emulator.hosts._fleet.Fleet` with one or two
    processes for each core."""

    LEAD_S = 0.1
    LEAD_A_RUN_S = 0.00015
    """Processor time that a crew needs to prepare a run, for each of its nodes, with a margin."""

    rests = True
    module = "agents.runtime.shared_process"
    apart = False
    """Whether each node has a process of its own."""
    paused: Set[int] = frozenset()
    """Faults pause nodes, never a whole crew."""

    def __init__(
        self,
        hosts: AddressTable,
        *,
        control: Path,
        trace: Path,
        protocols: Sequence[str],
        per_core: int = 1,
    ) -> None:
        """In the folder `trace`, each crew writes a journal, and all of them write errors to
        `agents.log`. `per_core` is the number of crews for each core."""
        table = control / "hosts.json"
        hosts.save(table)
        self._nodes = len(hosts)
        self._log = trace / "agents.log"
        self._command = _launcher.command(self.module)
        self._command += ["--hosts", str(table), "--trace", str(trace), "--number"]
        self._protocols = list(protocols)
        self._begin(min(per_core * processors(), len(hosts)))

    def _begin(self, crews: int) -> None:
        """Starts so many processes of `self._command`."""
        self._numbers = count()
        self._deaths: list[Death] = []
        self._crews = [self._crew() for _ in range(crews)]

    @property
    def pids(self) -> dict[int, int]:
        return {
            place: crew.process.pid
            for place, crew in enumerate(self._crews)
            if crew.process.returncode is None
        }

    def process_of(self, node: int) -> int:
        return self._crew_of(node)

    def _crew_of(self, node: int) -> int:
        return node % len(self._crews)

    def nodes_of(self, process: int) -> Sequence[int]:
        return range(process, self._nodes, len(self._crews))

    def sources(self) -> Sequence[int]:
        return [crew.channel.fileno() for crew in self._crews]

    def spawn(self, nodes: Sequence[tuple[int, int]], nice: int = 0) -> None:
        for place, crew in enumerate(self._crews):
            mine = [each for each in nodes if self._crew_of(each[0]) == place]
            crew.nodes |= {node for node, _ in mine}
            for first in range(0, len(mine), BATCH):
                batch = mine[first : first + BATCH]
                command = {"do": "spawn", "nodes": [node for node, _ in batch], "nice": nice}
                crew.tell(command, [descriptor for _, descriptor in batch], _wait)

    def signal(self, nodes: Sequence[int], number: int) -> None:
        self.tell({"do": "signal", "number": int(number)}, nodes, _wait)

    def kill(self, node: int, number: int = SIGKILL) -> None:
        """Kills, pauses or continues one agent."""
        self.signal([node], number)

    def end(self, process: int) -> None:
        self._crews[process].process.kill()

    def tell(
        self, command: dict[str, Any], nodes: Sequence[int] | None, full: Callable[[], None]
    ) -> None:
        for crew in self._crews:
            mine = None if nodes is None else [node for node in nodes if node in crew.nodes]
            if mine != []:
                crew.tell({**command, "nodes": mine}, (), full)

    def reports(self) -> Iterator[dict[str, Any]]:
        for place, crew in enumerate(self._crews):
            while reports := crew.reports():
                for report in reports:
                    if report["is"] in ("died", "exited"):
                        crew.nodes.discard(report["node"])
                    if report["is"] == "died":
                        said = report.get("said", "")
                        death = Death((report["node"],), report["status"], self.apart, said)
                        self._deaths.append(death)
                    elif report["node"] is not None:
                        yield report
                    elif report["is"] == "error":
                        raise TestbedError(f"agents: {report['text']}")
                    else:  # one report for all nodes of the crew
                        yield {**report, "node": place}
            if reports is None and crew.nodes:
                self._replace(place)

    def deaths(self) -> list[Death]:
        deaths, self._deaths = self._deaths, []
        return deaths

    def lead_s(self, nodes: int, runs: int) -> float:
        at_once = min(len(self._crews), processors())
        return self.LEAD_S + nodes / at_once * self.LEAD_A_RUN_S * runs

    def close(self) -> None:
        for crew in self._crews:
            crew.close()

    def _crew(self) -> CrewProcess:
        return CrewProcess([*self._command, str(next(self._numbers)), *self._protocols], self._log)

    def _replace(self, place: int) -> None:
        """Notes the death of all nodes of a crew that has ended, and starts a new crew."""
        crew = self._crews[place]
        crew.close()
        self._deaths.append(Death(sorted(crew.nodes), crew.process.returncode))
        self._crews[place] = self._crew()


def processors() -> int:
    """The number of processors that this process may use."""
    return len(os.sched_getaffinity(0))


def _wait() -> None:
    time.sleep(0.001)
