"""Sends commands to a session's agents, reads their reports, and restarts agents that die.

Where `Session` has a method of the same name, its docstring applies.
"""

from __future__ import annotations

import json
import select
import signal
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from agents.runtime._activity import Activity
from testbed.emulator.hosts import _kernel_counts
from testbed.emulator.hosts._fleet import Death, Fleet, check_room, last_log_line
from testbed.emulator.hosts._hang_detector import EXIT, PACE_S, SKIP, HangDetector
from testbed.emulator.hosts._program_findings import ProgramFindings
from testbed.emulator.hosts._skip_command import Skip
from testbed.errors import TestbedError
from testbed.experiment import void_reasons
from testbed.experiment.programs.description import Program
from testbed.experiment.void_reasons import VoidReason
from testbed.records.fidelity.unplanned_loss import UnplannedLoss

ORDER_BYTES = 50_000
"""The maximum size of the start commands in one message. The socket can hold four times as much."""

READY_S = 60.0
"""The timeout for agents to start, or to end after a signal."""


class SessionError(TestbedError):
    """Agents cannot be started, or do not answer any more. The message names the host."""


class BrokenProgram(SessionError):
    """A program runs, but cannot spread anything. The message has the cause."""


class AgentControl:
    """Tracks the state of each agent, and restarts agents that crash."""

    def __init__(
        self,
        fleet: Fleet,
        names: Sequence[str],
        namespaces: Sequence[int],
        trace: Path,
        losses: UnplannedLoss,
        *,
        ready: set[int],
        on_infection: Callable[[dict[str, Any]], None],
        program: Program | None = None,
        findings: ProgramFindings | None = None,
        nice: int = 0,
        skips: bool = False,
    ) -> None:
        """`names` and `namespaces` give each node's host name and network namespace. This object
        updates the set `ready` as agents start and die."""
        self._fleet = fleet
        self._host_names = names
        self._namespaces = namespaces
        self._trace = trace
        self._losses = losses
        self._on_infection = on_infection
        self._program = program
        self._findings = findings or ProgramFindings()
        self._nice = nice
        self._has_skipping_clock = skips
        self._hang_detector = HangDetector(self._count_overflows)

        self.ready = ready
        self.kills: dict[int, int] = {}
        """How often each node's agent has died."""
        self._killed_by_fault: set[int] = set()
        self._failed_to_start: dict[int, str] = {}
        """Nodes whose program has ended before it was ready, with the reason."""
        self._exited: set[int] = set()
        self._is_shutting_down = False

        # The state that a restarted agent must be sent.
        self.running: dict[int, dict[str, Any]] = {}
        """The start commands of the runs in progress."""
        self._missed_runs: dict[int, set[int]] = {}  # by node, the runs that began before its agent
        self._restarts: Counter[tuple[int, int]] = Counter()  # by run and node
        self._clock_offsets_s: dict[int, float] = {}
        self._dropping: set[int] = set()

        # Reports that the session has not fetched yet.
        self.activity: dict[int, Activity] = {}
        self._settled: list[tuple[int, int]] = []
        self._deaths: list[str] = []
        self._errors: list[tuple[int, str]] = []
        self._errors_of_ended_runs: dict[int, str] = {}

    def start_agents(self) -> None:
        """Starts all agents, and waits until they are ready."""
        self._spawn(all_nodes := range(len(self._host_names)))
        self._wait_for_nodes("start", lambda: set(all_nodes) - self.ready)

    def await_ready(self, nodes: Collection[int]) -> None:
        self._wait_for_nodes("start again", lambda: set(nodes) - self.ready)

    def await_restarts(self) -> None:
        """Waits until every agent is ready, except those that a fault killed or that failed to
        start."""
        self.await_ready(
            {*range(len(self._host_names))} - self._failed_to_start.keys() - self._killed_by_fault
        )

    def start_runs(self, runs: Sequence[dict[str, Any]], at_ns: int) -> None:
        self.running |= {run["run"]: {**run, "at_ns": at_ns} for run in runs}
        self.activity |= {run["run"]: Activity() for run in runs}
        for part in _split_into_messages(runs):
            self.send({"do": "start", "at_ns": at_ns, "runs": part})

    def stop_runs(self, runs: Sequence[int]) -> None:
        for run in runs:
            self.running.pop(run, None)
            self.activity.pop(run, None)
        self._hang_detector.ask(self._fleet.pids, runs, time.monotonic())
        self.send({"do": "stop", "runs": list(runs)})

    def skip(self, skip: Skip, meanwhile: Callable[[], None]) -> None:
        self.await_restarts()  # they must have their commands before the clock moves
        (process,) = self._fleet.pids
        self._hang_detector.ask([process], [SKIP], time.monotonic())
        self.send({"do": "skip", "skip": skip._asdict()})
        self.listen(PACE_S)
        while self._hang_detector.owes(process, SKIP):
            meanwhile()
            self.listen(PACE_S if self._hang_detector.owes(process, SKIP) else 0)

    def settlements(self, timeout_s: float) -> list[tuple[int, int]]:
        self.listen(timeout_s)
        settled, self._settled = self._settled, []
        return settled

    def deaths(self) -> list[str]:
        self.listen(0)
        deaths, self._deaths = self._deaths, []
        errors, self._errors = self._errors, []
        for run, reason in errors:
            if run in self.running:
                deaths.append(reason)
            else:
                self._errors_of_ended_runs.setdefault(run, reason)
        if deaths:
            check_room(self._trace)
        return deaths

    def void_runs(self) -> dict[int, str]:
        """Returns the runs that are void because an agent failed or died, each with the reason."""
        return dict(self._errors) | self._errors_of_ended_runs | self._hang_detector.void_runs

    def kill(self, nodes: Sequence[int]) -> None:
        self._killed_by_fault |= set(nodes)
        before = {node: self.kills.get(node, 0) for node in nodes}
        self._fleet.signal(nodes, signal.SIGKILL)
        self._wait_for_nodes(
            "end", lambda: {node for node in nodes if self.kills.get(node, 0) == before[node]}
        )

    def revive(self, nodes: Sequence[int]) -> None:
        self._killed_by_fault -= set(nodes)
        self._spawn(nodes)

    def set_clocks(self, ahead_s: Mapping[int, float]) -> None:
        self._clock_offsets_s |= ahead_s
        for node, seconds in ahead_s.items():
            self.send({"do": "clock", "ahead_s": seconds}, [node])

    def set_dropping(self, nodes: Sequence[int], on: bool) -> None:
        self._dropping = self._dropping.union(nodes) if on else self._dropping.difference(nodes)
        if nodes:
            self.send({"do": "drop", "on": on}, nodes)

    def end_agents(self) -> None:
        """Sends all agents the command to exit, and waits until they have."""
        self._is_shutting_down = True
        all_nodes = set(range(len(self._host_names)))
        self._hang_detector.ask(self._fleet.pids, [EXIT], time.monotonic())
        self.send({"do": "exit"})
        self._wait_for_nodes("exit", lambda: all_nodes - self._exited)

    def _spawn(self, nodes: Sequence[int]) -> None:
        for node in nodes:
            self._failed_to_start.pop(node, None)
        self._missed_runs |= {node: set(self.running) for node in nodes}
        self._fleet.spawn([(node, self._namespaces[node]) for node in nodes], self._nice)

    def _wait_for_nodes(self, action: str, missing: Callable[[], set[int]]) -> None:
        """Waits until `missing` returns no more nodes, and receives reports meanwhile."""
        # Twice as long for the end: `HangDetector` ends an agent that does not exit.
        timeout_s = READY_S * (1 + (action == "exit"))
        if self._program is not None:  # the driver reports and ends programs that do not get ready
            timeout_s += 3 * (self._program.ready_s + len(self._host_names))
        deadline = time.monotonic() + timeout_s
        while pending := missing():
            self.listen(0.05)
            check_room(self._trace)
            if action == "start" and self._deaths:
                if self._program is not None:
                    raise SessionError(self._deaths[0])
                message = last_log_line(self._trace)
                raise SessionError(f"{self._deaths[0]} before it was ready; {message}")
            if action == "start again" and (failed := pending & self._failed_to_start.keys()):
                raise SessionError(f"after a restart, {self._failed_to_start[min(failed)]}")
            if time.monotonic() > deadline:
                raise self._make_timeout_error(pending, action, timeout_s)

    def _make_timeout_error(self, missing: set[int], action: str, waited_s: float) -> SessionError:
        """Returns the error for agents that did not answer in time."""
        round_hint = "" if action == "start" else "lengthen round_s, or "
        return SessionError(
            f"{len(missing)} of {len(self._host_names)} agents did not {action} within "
            f"{waited_s:.0f} s, {self._host_names[min(missing)]} first; {round_hint}use fewer "
            f"nodes or a machine with less to do; {last_log_line(self._trace)}"
        )

    def send(self, command: dict[str, Any], nodes: Sequence[int] | None = None) -> None:
        """Sends a command to some agents, or to all if `nodes` is None."""
        # If the queue is full, the agent is busy, or waits until we read its reports.
        self._fleet.tell(command, nodes, lambda: self.listen(0.001))

    def listen(self, timeout_s: float) -> None:
        """Handles the pending reports and deaths of agents. Waits up to `timeout_s` for the first
        one."""
        for process in self._hang_detector.poll(self._fleet, time.monotonic()):
            self._fleet.end(process)
        poll = select.poll()
        for source in self._fleet.sources():
            poll.register(source, select.POLLIN)
        if not poll.poll(timeout_s * 1e3):
            return
        for report in self._fleet.reports():
            kind = report["is"]
            if kind == "infected":
                self._on_infection(report)
            elif kind == "settled":
                self._settled.append((report["run"], report["node"]))
            elif kind in ("busy", "quiet") and report["run"] in self.activity:
                self.activity[report["run"]].take(report, time.monotonic_ns())
            elif kind == "skipping":
                self._hang_detector.heard(report["node"], time.monotonic())
            elif kind == "skipped":
                self._hang_detector.answered(report["node"], SKIP, time.monotonic())
            elif kind == "ready":
                self.ready.add(report["node"])
                self._restore_state(report["node"])
            elif kind == "stopped":
                process = self._fleet.process_of(report["node"])
                self._hang_detector.answered(process, report["run"], time.monotonic())
            elif kind == "exited":
                self._exited.add(report["node"])
            elif kind == "diagnosis":
                if self._findings.take(report):
                    raise BrokenProgram(report["text"])
            elif kind == "error":
                name = self._host_names[report["node"]]
                message = report["text"]
                if self._program is None:
                    message = f"the agent of {name} failed: {message}"
                reason = VoidReason(message, void_reasons.FAILED)
                if report.get("run") is None:
                    self._deaths.append(reason)
                else:
                    self._errors.append((report["run"], reason))
        for death in self._fleet.deaths():
            if self._is_shutting_down and death.status == 0:
                self._exited |= {*death.nodes}
            elif not self._exited.issuperset(death.nodes):
                self._handle_death(death)

    def _handle_death(self, death: Death) -> None:
        """Records the death of agents. If no fault killed them and more runs will follow, restarts
        them."""
        process = self._fleet.process_of(death.nodes[0])
        for node in death.nodes:
            self.kills[node] = self.kills.get(node, 0) + 1
        for activity in self.activity.values():
            activity.busy.difference_update(death.nodes)
        ready = self.ready.intersection(death.nodes)
        self.ready -= ready
        crashed = [node for node in death.nodes if node not in self._killed_by_fault]
        if not crashed:
            if death.process:
                self._hang_detector.gone(process)
            return
        status = death.status
        description = f"exit status {status}" if status >= 0 else signal.Signals(-status).name
        description = self._hang_detector.ended.get(process, f"died ({description})")
        others = f" and {len(crashed) - 1} others" if len(crashed) > 1 else ""
        message = f"the agent of {self._host_names[crashed[0]]}{others} {description}"
        if self._program is not None and death.process:  # the driver itself died: a bug
            message += f"; {last_log_line(self._trace)}"
        cause = void_reasons.FAILED if death.said else void_reasons.of(description)
        self._deaths.append(VoidReason(death.said or message, cause))
        if death.process:
            self._losses.excused += self._hang_detector.gone(process, self._deaths[-1])
        if self._is_shutting_down:
            self._exited |= {*crashed}
        elif to_restart := sorted(ready.intersection(crashed)):
            self._spawn(to_restart)
        else:
            self._failed_to_start |= dict.fromkeys(crashed, self._deaths[-1])

    def _count_overflows(self, process: int) -> int:
        """Counts the datagrams that were dropped at the full sockets of one process's agents."""
        nodes = self._fleet.nodes_of(process)
        return sum(_kernel_counts.overflows(self._namespaces[node]) for node in nodes)

    def _restore_state(self, node: int) -> None:
        """Sends a restarted agent its clock offset, its drop fault and the runs in progress."""
        if node in self._clock_offsets_s:
            self.send({"do": "clock", "ahead_s": self._clock_offsets_s[node]}, [node])
        if node in self._dropping:
            self.send({"do": "drop", "on": True}, [node])
        if missed := self._missed_runs.pop(node, set()) & self.running.keys():
            runs = []
            for run in sorted(missed):
                self._restarts[run, node] += 1
                # The number seeds the agent. A run that skips must not depend on earlier runs.
                incarnation = (
                    self._restarts[run, node] if self._has_skipping_clock else self.kills[node]
                )
                runs.append({**self.running[run], "again": incarnation})
            self.send({"do": "start", "runs": runs}, [node])


def _split_into_messages(runs: Sequence[dict[str, Any]]) -> Iterator[list[dict[str, Any]]]:
    """Splits runs into parts whose start commands fit into one message each."""
    part: list[dict[str, Any]] = []
    size = 0
    for run in runs:
        run_bytes = len(json.dumps(run))
        if part and size + run_bytes > ORDER_BYTES:
            yield part
            part, size = [], 0
        part.append(run)
        size += run_bytes
    yield part
