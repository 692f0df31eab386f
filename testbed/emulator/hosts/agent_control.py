"""Sends commands to a session's agents, reads their reports, and restarts agents that die.

A `Session` controls the agents of one network. It delegates to the methods of the same name here,
and documents them. Commands and reports are dictionaries: the key "do" holds a command's type, and
"is" holds a report's type.
"""

import json
import select
import signal
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from agents.runtime.activity import Activity
from testbed.emulator.hosts import kernel_counts
from testbed.emulator.hosts.hang_detector import EXIT, POLL_INTERVAL_S, SKIP, HangDetector
from testbed.emulator.hosts.host_processes import (
    Death,
    HostProcesses,
    check_trace_space,
    last_log_line,
)
from testbed.emulator.hosts.program_findings import ProgramFindings
from testbed.emulator.hosts.skip_command import Skip
from testbed.errors import TestbedError
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.experiment.programs.description import Program
from testbed.records.fidelity.unplanned_loss import UnplannedLoss

MAX_START_COMMAND_BYTES = 50_000
"""The maximum size of the start commands in one message. The socket can hold four times as much."""

STOP_TIMEOUT_S = 1.0
"""The longest wait for agents to confirm the end of their runs. An agent that needs longer has
missed its deadlines anyway."""

READY_TIMEOUT_S = 60.0
"""The timeout for agents to start, or to end after a signal."""


class SessionError(TestbedError):
    """Agents cannot be started, or no longer respond. The message names the host."""


class BrokenProgram(SessionError):
    """An external program has started, but cannot spread any multicast. The message gives the
    cause."""


class AgentControl:
    """Tracks the state of each agent, and restarts agents that crash."""

    def __init__(
        self,
        processes: HostProcesses,
        host_names: Sequence[str],
        namespaces: Sequence[int],
        trace: Path,
        unplanned_loss: UnplannedLoss,
        *,
        ready_nodes: set[int],
        on_infection: Callable[[dict[str, Any]], None],
        program: Program | None = None,
        findings: ProgramFindings | None = None,
        nice: int = 0,
        has_skipping_clock: bool = False,
    ) -> None:
        """`host_names` and `namespaces` give each node's host name and network namespace. This
        object updates the set `ready_nodes` as agents start and die. `on_infection` gets each
        report that a node has received a multicast. `findings` collects the problems that are
        detected in an external `program`. `has_skipping_clock` means that the agents run in virtual
        time."""
        self._processes = processes
        self._host_names = host_names
        self._namespaces = namespaces
        self._trace = trace
        self._unplanned_loss = unplanned_loss
        self._on_infection = on_infection
        self._program = program
        self._findings = findings or ProgramFindings()
        self._nice = nice
        self._has_skipping_clock = has_skipping_clock
        self._hang_detector = HangDetector(self._count_overflows)

        self.ready_nodes = ready_nodes
        self.death_counts: dict[int, int] = {}
        """How often each node's agent has died."""
        self._killed_by_fault: set[int] = set()
        self._failed_to_start: dict[int, VoidReason] = {}
        """Nodes whose program has ended before it was ready, with the reason."""
        self._exited_nodes: set[int] = set()
        self._is_shutting_down = False

        # The state that a restarted agent must be sent.
        self.active_runs: dict[int, dict[str, Any]] = {}
        """The start commands of the runs in progress."""
        self._missed_runs: dict[int, set[int]] = {}  # by node, the runs that began before its agent
        self._restart_counts: Counter[tuple[int, int]] = Counter()  # by run and node
        self._clock_offsets_s: dict[int, float] = {}
        self._dropping_nodes: set[int] = set()
        """Nodes that a fault makes drop the payloads that they would send."""

        # Reports that the session has not fetched yet.
        self.activity: dict[int, Activity] = {}
        """For each run, which nodes are busy, and when the last message was seen."""
        self._new_settled_nodes: list[tuple[int, int]] = []
        """Pairs of a run and a node that has delivered, or declared lost, all its multicasts."""
        self._death_reasons: list[VoidReason] = []
        self._run_errors: list[tuple[int, VoidReason]] = []
        """Pairs of a run and the error that an agent reported in it."""
        self._errors_of_ended_runs: dict[int, VoidReason] = {}

    def start_agents(self) -> None:
        """Starts all agents, and waits until they are ready."""
        self._spawn(all_nodes := range(len(self._host_names)))
        self._wait_for_nodes("start", lambda: set(all_nodes) - self.ready_nodes)

    def await_ready(self, nodes: Collection[int]) -> None:
        self._wait_for_nodes("start again", lambda: set(nodes) - self.ready_nodes)

    def await_restarts(self) -> None:
        """Waits until every agent is ready, unless a fault killed it or it failed to start."""
        self.await_ready(
            {*range(len(self._host_names))} - self._failed_to_start.keys() - self._killed_by_fault
        )

    def start_runs(self, runs: Sequence[dict[str, Any]], at_ns: int) -> None:
        """Sends all agents the command to start these runs at the time `at_ns`."""
        self.active_runs |= {run["run"]: {**run, "at_ns": at_ns} for run in runs}
        self.activity |= {run["run"]: Activity() for run in runs}
        for runs_in_message in _split_into_messages(runs):
            self.send({"do": "start", "at_ns": at_ns, "runs": runs_in_message})

    def stop_runs(self, runs: Sequence[int]) -> None:
        """Sends all agents the command to stop these runs. The hang detector awaits their
        confirmation."""
        for run in runs:
            self.active_runs.pop(run, None)
            self.activity.pop(run, None)
        self._hang_detector.expect_confirmations(self._processes.pids, runs, time.monotonic())
        self.send({"do": "stop", "runs": list(runs)})

    def await_stop(self, run: int) -> None:
        """Waits until all agents that are not paused have confirmed the end of a run."""
        deadline_s = time.monotonic() + STOP_TIMEOUT_S
        for process in [
            each for each in self._processes.pids if each not in self._processes.paused
        ]:
            while (
                self._hang_detector.is_unconfirmed(process, run) and time.monotonic() < deadline_s
            ):
                self.listen(0.01)

    def skip(self, skip: Skip, meanwhile: Callable[[], None]) -> None:
        """Tells the agents to advance virtual time, and waits until they have. Calls `meanwhile`
        repeatedly during a long wait."""
        self.await_restarts()  # restarted agents must get their commands before the clock moves
        (process,) = self._processes.pids
        self._hang_detector.expect_confirmations([process], [SKIP], time.monotonic())
        self.send({"do": "skip", "skip": skip._asdict()})
        self.listen(POLL_INTERVAL_S)
        while self._hang_detector.is_unconfirmed(process, SKIP):
            meanwhile()
            self.listen(POLL_INTERVAL_S if self._hang_detector.is_unconfirmed(process, SKIP) else 0)

    def take_settled_nodes(self, timeout_s: float) -> list[tuple[int, int]]:
        """Returns (run, node) for each node that has *settled* since the last call: it has
        delivered, or declared lost, every multicast of a stream."""
        self.listen(timeout_s)
        settled, self._new_settled_nodes = self._new_settled_nodes, []
        return settled

    def deaths(self) -> list[VoidReason]:
        """Returns the reasons for crashes, and for errors in current runs, since the last call."""
        self.listen(0)
        deaths, self._death_reasons = self._death_reasons, []
        errors, self._run_errors = self._run_errors, []
        for run, reason in errors:
            if run in self.active_runs:
                deaths.append(reason)
            else:
                self._errors_of_ended_runs.setdefault(run, reason)
        if deaths:
            check_trace_space(self._trace)
        return deaths

    def void_runs(self) -> dict[int, VoidReason]:
        """Returns the runs that are void because an agent failed or died, each with the reason."""
        return dict(self._run_errors) | self._errors_of_ended_runs | self._hang_detector.void_runs

    def kill(self, nodes: Sequence[int]) -> None:
        self._killed_by_fault |= set(nodes)
        earlier_death_counts = {node: self.death_counts.get(node, 0) for node in nodes}
        self._processes.signal(nodes, signal.SIGKILL)
        self._wait_for_nodes(
            "end",
            lambda: {
                node
                for node in nodes
                if self.death_counts.get(node, 0) == earlier_death_counts[node]
            },
        )

    def revive(self, nodes: Sequence[int]) -> None:
        self._killed_by_fault -= set(nodes)
        self._spawn(nodes)

    def restart_all(self) -> None:
        nodes = range(len(self._host_names))
        if self._program is not None:
            # Make the programs' next start independent of their earlier ones.
            self.send({"do": "renew"})
        self.kill([node for node in nodes if node not in self._killed_by_fault])
        self.revive(nodes)
        self.await_ready(nodes)

    def set_clocks(self, ahead_s: Mapping[int, float]) -> None:
        self._clock_offsets_s |= ahead_s
        for node, seconds in ahead_s.items():
            self.send({"do": "clock", "ahead_s": seconds}, [node])

    def set_dropping(self, nodes: Sequence[int], on: bool) -> None:
        self._dropping_nodes = (
            self._dropping_nodes.union(nodes) if on else self._dropping_nodes.difference(nodes)
        )
        if nodes:
            self.send({"do": "drop", "on": on}, nodes)

    def end_agents(self) -> None:
        """Sends all agents the command to exit, and waits until they have."""
        self._is_shutting_down = True
        live_nodes = set(range(len(self._host_names))) - self._killed_by_fault
        self._hang_detector.expect_confirmations(self._processes.pids, [EXIT], time.monotonic())
        self.send({"do": "exit"})
        self._wait_for_nodes("exit", lambda: live_nodes - self._exited_nodes)

    def _spawn(self, nodes: Sequence[int]) -> None:
        for node in nodes:
            self._failed_to_start.pop(node, None)
        self._missed_runs |= {node: set(self.active_runs) for node in nodes}
        self._processes.spawn([(node, self._namespaces[node]) for node in nodes], self._nice)

    def _wait_for_nodes(self, action: str, get_missing_nodes: Callable[[], set[int]]) -> None:
        """Waits until `get_missing_nodes` returns an empty set, and receives reports meanwhile.
        `action` names the agents' expected step, such as "start" or "exit". Raises
        `SessionError` after a timeout, or if an agent cannot start."""
        # Wait twice as long for an exit, so that `HangDetector` can first kill a hung agent.
        timeout_s = 2 * READY_TIMEOUT_S if action == "exit" else READY_TIMEOUT_S
        if self._program is not None:  # the driver reports and ends programs that do not get ready
            timeout_s += 3 * (self._program.ready_s + len(self._host_names))
        deadline = time.monotonic() + timeout_s
        while missing_nodes := get_missing_nodes():
            self.listen(0.05)
            check_trace_space(self._trace)
            if action == "start" and self._death_reasons:
                if self._program is not None:
                    raise SessionError(self._death_reasons[0].text)
                message = last_log_line(self._trace)
                raise SessionError(f"{self._death_reasons[0].text} before it was ready; {message}")
            if action == "start again" and (
                failed_nodes := missing_nodes & self._failed_to_start.keys()
            ):
                reason = self._failed_to_start[min(failed_nodes)]
                raise SessionError(f"after a restart, {reason.text}")
            if time.monotonic() > deadline:
                raise self._make_timeout_error(missing_nodes, action, timeout_s)

    def _make_timeout_error(
        self, missing_nodes: set[int], action: str, waited_s: float
    ) -> SessionError:
        """Returns the error for agents that did not respond in time."""
        round_hint = "" if action == "start" else "lengthen round_s, or "
        return SessionError(
            f"{len(missing_nodes)} of {len(self._host_names)} agents did not {action} within "
            f"{waited_s:.0f} s, including {self._host_names[min(missing_nodes)]}; {round_hint}use "
            f"fewer nodes or a less busy machine; {last_log_line(self._trace)}"
        )

    def send(self, command: dict[str, Any], nodes: Sequence[int] | None = None) -> None:
        """Sends a command to some agents, or to all if `nodes` is None."""
        # If the queue is full, the agent is busy, or waits until we read its reports.
        self._processes.send(command, nodes, lambda: self.listen(0.001))

    def listen(self, timeout_s: float) -> None:
        """Handles the pending reports and deaths of agents. Waits up to `timeout_s` for the first
        one."""
        for process in self._hang_detector.poll(self._processes, time.monotonic()):
            self._processes.end(process)
        poll = select.poll()
        for descriptor in self._processes.report_descriptors():
            poll.register(descriptor, select.POLLIN)
        if not poll.poll(timeout_s * 1e3):
            return
        for report in self._processes.reports():
            kind = report["is"]
            if kind == "infected":
                self._on_infection(report)
            elif kind == "settled":
                self._new_settled_nodes.append((report["run"], report["node"]))
            elif kind in ("busy", "quiet") and report["run"] in self.activity:
                self.activity[report["run"]].update(report, time.monotonic_ns())
            elif kind == "skipping":  # the driver is still advancing virtual time
                self._hang_detector.note_progress(report["node"], time.monotonic())
            elif kind == "skipped":
                self._hang_detector.note_confirmation(report["node"], SKIP, time.monotonic())
            elif kind == "ready":
                self.ready_nodes.add(report["node"])
                self._restore_state(report["node"])
            elif kind == "stopped":
                process = self._processes.process_of(report["node"])
                self._hang_detector.note_confirmation(process, report["run"], time.monotonic())
            elif kind == "exited":
                self._exited_nodes.add(report["node"])
            elif kind == "diagnosis":  # a problem was detected in an external program
                if self._findings.record_report(report):
                    raise BrokenProgram(report["text"])
            elif kind == "error":
                name = self._host_names[report["node"]]
                message = report["text"]
                if self._program is None:
                    message = f"the agent of {name} failed: {message}"
                reason = VoidReason(message, void_reasons.FAILED)
                if report.get("run") is None:
                    self._death_reasons.append(reason)
                else:
                    self._run_errors.append((report["run"], reason))
        for death in self._processes.deaths():
            if self._is_shutting_down and death.status == 0:
                self._exited_nodes |= {*death.nodes}
            elif not self._exited_nodes.issuperset(death.nodes):
                self._handle_death(death)

    def _handle_death(self, death: Death) -> None:
        """Records the death of agents. If no fault killed them and more runs will follow, restarts
        them."""
        process = self._processes.process_of(death.nodes[0])
        for node in death.nodes:
            self.death_counts[node] = self.death_counts.get(node, 0) + 1
        for activity in self.activity.values():
            activity.busy.difference_update(death.nodes)
        previously_ready_nodes = self.ready_nodes.intersection(death.nodes)
        self.ready_nodes -= previously_ready_nodes
        crashed_nodes = [node for node in death.nodes if node not in self._killed_by_fault]
        if not crashed_nodes:
            if death.has_process_ended:
                self._hang_detector.note_death(process)
            return
        status = death.status
        description = f"exit status {status}" if status >= 0 else signal.Signals(-status).name
        ending = self._hang_detector.ended.get(process, VoidReason(f"died ({description})"))
        and_others = f" and {len(crashed_nodes) - 1} others" if len(crashed_nodes) > 1 else ""
        message = f"the agent of {self._host_names[crashed_nodes[0]]}{and_others} {ending.text}"
        if self._program is not None and death.has_process_ended:  # the driver itself died: a bug
            message += f"; {last_log_line(self._trace)}"
        cause = void_reasons.FAILED if death.description else ending.cause
        self._death_reasons.append(VoidReason(death.description or message, cause))
        if death.has_process_ended:
            # The socket overflows of a stopped process are explained, so they are not unplanned
            # loss.
            self._unplanned_loss.excused += self._hang_detector.note_death(
                process, self._death_reasons[-1]
            )
        if self._is_shutting_down:
            self._exited_nodes |= {*crashed_nodes}
        elif nodes_to_restart := sorted(previously_ready_nodes.intersection(crashed_nodes)):
            self._spawn(nodes_to_restart)
        elif self._program is not None and any(map(self._missed_runs.get, crashed_nodes)):
            self._spawn(crashed_nodes)  # a run's input may have crashed it before it was ready
        else:
            self._failed_to_start |= dict.fromkeys(crashed_nodes, self._death_reasons[-1])

    def _count_overflows(self, process: int) -> int:
        """Counts the datagrams that were dropped at the full sockets of one process's agents."""
        nodes = self._processes.nodes_of(process)
        return sum(kernel_counts.count_overflows(self._namespaces[node]) for node in nodes)

    def _restore_state(self, node: int) -> None:
        """Sends a restarted agent the state that it has lost: its clock offset, whether it must
        drop payloads, and the runs in progress."""
        if node in self._clock_offsets_s:
            self.send({"do": "clock", "ahead_s": self._clock_offsets_s[node]}, [node])
        if node in self._dropping_nodes:
            self.send({"do": "drop", "on": True}, [node])
        if missed_runs := self._missed_runs.pop(node, set()) & self.active_runs.keys():
            runs = []
            for run in sorted(missed_runs):
                self._restart_counts[run, node] += 1
                # The incarnation (the number of restarts) is part of the agent's random seed. In
                # virtual time, a run must not depend on earlier runs, so only the restarts within
                # this run count.
                incarnation = (
                    self._restart_counts[run, node]
                    if self._has_skipping_clock
                    else self.death_counts[node]
                )
                runs.append({**self.active_runs[run], "restarts": incarnation})
            self.send({"do": "start", "runs": runs}, [node])


def _split_into_messages(runs: Sequence[dict[str, Any]]) -> Iterator[list[dict[str, Any]]]:
    """Splits runs into parts whose start commands fit into one message each."""
    runs_in_message: list[dict[str, Any]] = []
    message_bytes = 0
    for run in runs:
        run_bytes = len(json.dumps(run))
        if runs_in_message and message_bytes + run_bytes > MAX_START_COMMAND_BYTES:
            yield runs_in_message
            runs_in_message, message_bytes = [], 0
        runs_in_message.append(run)
        message_bytes += run_bytes
    yield runs_in_message
