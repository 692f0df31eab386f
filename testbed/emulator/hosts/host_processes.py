"""Defines the interface to the processes that run the agents of one emulated network.

A `Session` owns the network and these processes. It sends commands to the agents and reads their
reports.

There are four kinds, each in a module of this package. `shared_processes` runs the agents of many
hosts in each process. `process_per_host` gives each host a process of its own.
`virtual_clock_hosts` runs all agents in one process, in virtual time. `program_processes` runs
external programs in place of agents.
"""

import os
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from agents.runtime.shared_trace import CHUNK_BYTES
from testbed.errors import TestbedError

MAX_NODES_PER_SPAWN = 200
"""The maximum number of nodes in one command to start agents. The command passes a file descriptor
for each node's network namespace, and a message carries at most 253 descriptors (SCM_MAX_FD)."""


class Death(NamedTuple):
    """One or more agents that have ended together."""

    nodes: Sequence[int]
    status: int
    """The exit status, or the negated number of the signal that killed the process."""
    has_process_ended: bool = True
    """Whether the process that ran these agents has ended too."""
    description: str = ""
    """A description of the death, if more is known than the status."""


class HostProcesses(Protocol):
    """The interface between a session and its agents. Each process has a number, and runs the
    agents of one or more nodes."""

    is_silent_between_runs: bool
    """Whether the nodes send nothing between runs. That is true of agents, but not of external
    programs."""

    @property
    def pids(self) -> Mapping[int, int]:
        """Returns the PID of each running process, by its number."""

    @property
    def paused(self) -> Container[int]:
        """Returns the numbers of the processes that are paused by SIGSTOP."""

    def process_of(self, node: int) -> int:
        """Returns the number of the process that runs a node's agent."""

    def nodes_of(self, process: int) -> Sequence[int]:
        """Returns the nodes whose agents a process runs."""

    def report_descriptors(self) -> Sequence[int]:
        """Returns the file descriptors that become readable when there are reports or deaths."""

    def spawn(self, nodes: Sequence[tuple[int, int]], nice: int = 0) -> object:
        """Starts an agent for each (node, network namespace descriptor).

        `nice` is added to the niceness of the agents. Raises `TestbedError` if one cannot start.
        """

    def signal(self, nodes: Sequence[int], number: int) -> None:
        """Kills, pauses or continues agents: `number` is SIGKILL, SIGSTOP or SIGCONT."""

    def end(self, process: int) -> None:
        """Kills a process and all its agents."""

    def send(
        self,
        command: dict[str, Any],
        nodes: Sequence[int] | None,
        on_full_socket: Callable[[], None],
    ) -> None:
        """Sends a command to some agents, or to all if `nodes` is None. While the socket to a
        process is full, calls `on_full_socket` and tries again."""

    def reports(self) -> Iterable[dict[str, Any]]:
        """Returns the agents' reports since the last call. The report "stopped", which confirms the
        end of a run, comes once from each process, not from each agent."""

    def deaths(self) -> list[Death]:
        """Returns the deaths of agents since the last call."""

    def compute_start_lead_s(self, nodes: int, runs: int) -> float:
        """Returns how many seconds in advance the command to start this many `runs` must be sent,
        so that all agents can prepare in time."""

    def close(self) -> None:
        """Ends all agents."""


def check_trace_space(traces: Path) -> None:
    """Raises `TestbedError` if the file system has no space for the traces to grow, which would
    crash the agents."""
    disk = os.statvfs(traces)
    if disk.f_bavail * disk.f_frsize < CHUNK_BYTES:
        remedy = "they are kept in memory: use fewer runs or nodes"
        raise TestbedError(f"{traces}: no space left for the agents' traces; {remedy}")


def last_log_line(traces: Path) -> str:
    """Returns a phrase that quotes the last line of the agents' log, for an error message."""
    lines = (traces / "agents.log").read_text(errors="replace").split("\n")
    return f"their log ends with {lines[-2]!r}" if len(lines) > 1 else "their log is empty"
