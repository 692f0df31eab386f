"""Controls `skipping_process`, the single process that runs all agents in virtual time."""

from collections.abc import Iterator
from typing import Any

from agents.runtime import endless
from testbed.emulator.hosts import path_delays
from testbed.emulator.hosts.shared_processes import SharedProcesses, sleep_briefly
from testbed.experiment.plan.void_reasons import FAILED, VoidReason
from topologies.graph import Graph

DELIVERED_TOO_LATE = VoidReason(
    "the kernel delivered a datagram that had already been counted as lost; this machine needs "
    "clock = real"
)
"""The reason to void a run in which the kernel delivered a datagram only after virtual time had
advanced past its arrival."""


class VirtualClockHosts(SharedProcesses):
    """Controls the one process that runs the agents of all hosts in virtual time.

    Their clock starts at 0, and advances only during a *skip*. This is a command to run the agents
    until a given time, or until a goal is reached, such as delivery to all hosts.
    """

    module = "testbed.emulator.hosts.skipping_process"

    def __init__(self, *arguments: Any, graph: Graph, **keywords: Any) -> None:
        path_delays.save(graph, keywords["trace"])
        super().__init__(*arguments, **keywords)
        self.now_ns = 0
        self.reached = False
        """Whether the latest skip has reached its goal."""
        self.last_message_ns = 0
        """When a node last sent or received a message."""
        self.held = 0
        """The number of datagrams that were still in flight at the end of the latest skip."""
        self.failure: VoidReason | None = None
        """The error that stopped the clock, or None. The caller clears it."""

    def compute_start_lead_s(self, nodes: int, runs: int) -> float:
        """Agents need no advance notice of a start, because the clock stops while they prepare."""
        return 0.0

    def reports(self) -> Iterator[dict[str, Any]]:
        for report in super().reports():
            kind = report["is"]
            if kind == "overtaken":  # a datagram arrived after it had been counted as lost
                self.failure = DELIVERED_TOO_LATE
            elif kind == "standstill":
                self.failure = self.failure or _describe_standstill(report["events"])
            elif kind == "storm":
                storm = VoidReason(endless.describe_storm(report["held"]), FAILED)
                self.failure = self.failure or storm
            elif kind == "skipping":
                self.now_ns = report["now_ns"]
            elif kind == "skipped":
                self.now_ns, self.reached = report["now_ns"], report["reached"]
                self.last_message_ns, self.held = report["last_message_ns"], report["held"]
            yield report

    def _start_drivers(self, drivers: int) -> None:
        super()._start_drivers(1)

    def _replace_driver(self, index: int) -> None:
        super()._replace_driver(index)
        # The new process continues from the virtual time of the one that died.
        self.send({"do": "inherit", "now_ns": self.now_ns}, None, sleep_briefly)


def _describe_standstill(events: int) -> VoidReason:
    return VoidReason(
        f"the agents were never idle, so virtual time did not advance for {events:,} events: "
        "either every message triggers another over links without delay, or a timer keeps "
        "rescheduling itself in the past",
        FAILED,
    )
