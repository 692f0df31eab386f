"""Runs each host's agent in its own process, which `agents.runtime.fork_server` forks."""

from collections.abc import Iterator, Sequence
from signal import SIGKILL, SIGSTOP
from typing import Any

from testbed.emulator.hosts.host_processes import Death
from testbed.emulator.hosts.shared_processes import SharedProcesses


class ProcessPerHost(SharedProcesses):
    """Manages the agents' processes (the `HostProcesses` interface), with one process per node. A
    process is identified by the number of its node."""

    LEAD_S = 0.15
    LEAD_PER_NODE_S = 0.001
    """Agents need time between a start command and the start of its runs. This lead time includes
    `LEAD_S`, plus `LEAD_PER_NODE_S` for each node."""
    LEAD_PER_RUN_AND_NODE_S = 0.0004
    """The CPU time to prepare one run at one node. The first run of a start command takes about 0.6
    ms, and each further one 0.2 ms."""

    module = "agents.runtime.fork_server"
    has_process_per_node = True

    def _start_drivers(self, drivers: int) -> None:
        self._pids: dict[int, int] = {}
        self.paused: set[int] = set()
        super()._start_drivers(1)

    @property
    def pids(self) -> dict[int, int]:
        return self._pids

    def process_of(self, node: int) -> int:
        return node

    def nodes_of(self, process: int) -> Sequence[int]:
        return (process,)

    def signal(self, nodes: Sequence[int], number: int) -> None:
        self.paused -= {*nodes}
        if number == SIGSTOP:
            self.paused |= {*nodes}
        super().signal(nodes, number)

    def end(self, process: int) -> None:
        self.signal([process], SIGKILL)

    def reports(self) -> Iterator[dict[str, Any]]:
        for report in super().reports():
            if report["is"] == "ready":  # the key "is" holds the type of an agent's report
                self._pids[report["node"]] = report["pid"]
            yield report

    def deaths(self) -> list[Death]:
        deaths = super().deaths()
        for node in (node for death in deaths for node in death.nodes):
            self._pids.pop(node, None)
        return deaths

    def compute_start_lead_s(self, nodes: int, runs: int) -> float:
        return self.LEAD_S + nodes * (self.LEAD_PER_NODE_S + self.LEAD_PER_RUN_AND_NODE_S * runs)
