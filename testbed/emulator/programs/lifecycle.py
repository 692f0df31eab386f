"""Starts, pauses and stops the programs of all hosts, and reports their state to the runner.

Each node has a `NodeState`, a state machine whose `apply` returns the previous phase. A node's
`incarnation` is the current process of its program, or None. A program is *up* once it has opened
its ports or reported its start. It is *ready* once its setup commands have also finished and, if it
reports members, it knows all other hosts. In a report to the runner, the key "is" holds the type.
"""

import os
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from time import monotonic_ns
from typing import Any

from testbed import process_exit
from testbed.emulator.kernel import closed_connections
from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.programs import host_sandbox
from testbed.emulator.programs.commands import Commands, Result
from testbed.emulator.programs.diagnosis import Diagnosis
from testbed.emulator.programs.event_loop import EventLoop
from testbed.emulator.programs.node import HostProgram
from testbed.emulator.programs.node_state import Change, Phase
from testbed.emulator.programs.output_parser import ProgramEvent
from testbed.emulator.programs.start_order import StartOrder, are_all_up, list_queued

CHECK_INTERVAL_NS = 50_000_000
"""The time between two checks of starting programs."""
RETRY_NS = 500_000_000
"""The delay before a failed setup command, or a helper command that has ended, runs again."""
REJOIN_NS = 2_000_000_000
"""The time that a host is given to learn of all others, before its command to join the group is
repeated."""
STOP_TIMEOUT_NS = 5_000_000_000
"""The time that a program has to exit before it is killed."""
MAX_PARALLEL_STARTS = 8
"""How many programs start at the same time. A hundred at once would delay each other."""


class Lifecycle:
    """Manages the processes of all hosts. It takes over the handling of SIGCHLD."""

    def __init__(
        self,
        nodes: Sequence[HostProgram],
        loop: EventLoop,
        commands: Commands,
        diagnosis: Diagnosis,
        *,
        report: Callable[[dict[str, Any]], None],
        read_output: Callable[[HostProgram, Callable[[int], Iterator[ProgramEvent]], int], None],
        read_last_output: Callable[[HostProgram, int], str],
    ) -> None:
        """`report` sends a report to the runner. `read_output` is called when a program has printed
        something, with the function that parses it and the time in ns. `read_last_output` is called
        when a program has ended, and returns a description of its exit."""
        self.has_shut_down = False
        """Whether all programs have ended after `shut_down`."""
        self._nodes = nodes
        self._program = nodes[0].program
        self._loop = loop
        self._commands = commands
        self._diagnosis = diagnosis
        self._report = report
        self._read_output = read_output
        self._read_last_output = read_last_output
        self._start_order = StartOrder(nodes, MAX_PARALLEL_STARTS)
        self._is_shutting_down = False
        self._own_netns = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self._child_signals, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
        loop.read(self._child_signals, self._handle_exits)

    # Starting

    def queue_start(self, node: HostProgram, namespace: int) -> None:
        """Queues a program to start in a network namespace, unless it is queued or running."""
        if node.state.apply(Change.SPAWN) is node.state.phase:
            os.close(namespace)
        else:
            node.state.namespace = namespace

    def check_starting(self, due_ns: int) -> None:
        """Checks which programs have become ready, and starts the next ones. It then schedules
        itself again."""
        self._loop.at(due_ns + CHECK_INTERVAL_NS, self.check_starting)
        other_hosts = (
            len(list_queued(self._nodes))
            + sum(node.incarnation is not None for node in self._nodes)
            - 1
        )
        limit_s = self._program.ready_limit_s(len(self._nodes))
        for node in self._nodes:
            if node.incarnation is None or node.ready or node.kill_reason:
                continue
            if node.check_ready(other_hosts):
                self._report({"is": "ready", "node": node.number})
            elif due_ns - node.started_ns > limit_s * 1e9:
                self._diagnosis.note_unready(node)
                why = self._diagnosis.explain_unready(node, other_hosts)
                self.kill_host(node, f"was not ready after {limit_s:.0f} s: {why}")
            elif node.up and node.setup_commands:
                self._run_setup_command(node)
            elif self._program.rejoin and node.up:
                self._rejoin(node, due_ns)
        self._start_next()
        if not self._is_shutting_down:
            self._diagnosis.check_progress(monotonic_ns())

    def _start_next(self) -> None:
        """Starts the waiting programs whose turn has come."""
        if any(node.state.phase is Phase.QUEUED for node in self._nodes):
            self._start_order.check_ports(monotonic_ns())
        for node in list_queued(self._nodes):
            if not self._start_order.has_room(monotonic_ns()):
                return
            node_to_join = self._start_order.choose_node_to_join(monotonic_ns())
            node.state.apply(Change.START)
            with self._enter_and_close(node.state.namespace):
                # A host without a namespace of its own shares its connections with others.
                if not os.path.sameopenfile(node.state.namespace, self._own_netns):
                    closed_connections.free_ports(node.name, node.needed_ports())
                self._diagnosis.add(node)
                node.start(monotonic_ns(), node_to_join)
            for source, parse in node.sources().items():
                self._loop.read(source, partial(self._read_output, node, parse))
            # `beside` is a helper command that runs alongside the program.
            if self._program.beside:
                self._run_helper(node)

    @contextmanager
    def _enter_and_close(self, namespace: int) -> Iterator[None]:
        """Runs this context in a host's network namespace, and then closes its descriptor."""
        ns.setns(namespace, ns.CLONE_NEWNET)
        try:
            yield
        finally:
            ns.setns(self._own_netns, ns.CLONE_NEWNET)
            os.close(namespace)

    def _rejoin(self, node: HostProgram, now_ns: int) -> None:
        """Runs the `rejoin` command on a host that still does not know all others, unless a program
        has started or this host has rejoined within the last `REJOIN_NS`. Gossip about new members
        may have missed the host."""
        if list_queued(self._nodes) or len(self._commands) >= MAX_PARALLEL_STARTS:
            return
        last_start_ns = max(
            other.started_ns for other in self._nodes if other.incarnation is not None
        )
        if now_ns - max(last_start_ns, node.state.rejoined_ns) > REJOIN_NS:
            node.state.rejoined_ns = now_ns
            self._commands.run(
                node, self._program.fill_placeholders(self._program.rejoin, node.values)
            )

    def _run_setup_command(self, node: HostProgram) -> None:
        """Starts a host's next setup command (`once_up`) if all programs are up, and no earlier one
        is in progress."""
        if not are_all_up(self._nodes):
            return
        if not node.state.is_in_setup:
            node.state.is_in_setup = True
            node.setup_error = "is still running"
            self._commands.run(
                node,
                node.setup_commands[0],
                partial(self._finish_setup_command, node),
                # The command has no timeout.
                patient=True,
            )

    def _finish_setup_command(self, node: HostProgram, result: Result) -> None:
        """Handles the result of a host's setup command: allows the next command, or a retry after a
        pause if it failed."""

        def allow_next_command(_due_ns: int) -> None:
            node.state.is_in_setup = False

        node.setup_error = str(result) if result.status else ""
        if not result.status:
            del node.setup_commands[0]
        self._loop.at(monotonic_ns() + (RETRY_NS if result.status else 0), allow_next_command)

    def _run_helper(self, node: HostProgram, _due_ns: int = 0, incarnation: object = None) -> None:
        """Starts the helper command (`beside`) that runs alongside a program, and restarts it
        whenever it ends. Does nothing if `incarnation` is an earlier incarnation of the program."""
        if node.incarnation is None or (
            incarnation is not None and node.incarnation is not incarnation
        ):
            return
        incarnation = node.incarnation
        if not node.runs:  # the program has not yet started inside its sandbox
            self._loop.at(
                monotonic_ns() + CHECK_INTERVAL_NS,
                partial(self._run_helper, node, incarnation=incarnation),
            )
            return

        def handle_output(data: bytes) -> None:
            self._read_output(node, partial(node.parse_beside_output, data), monotonic_ns())

        def schedule_restart(_result: Result) -> None:
            self._loop.at(
                monotonic_ns() + RETRY_NS, partial(self._run_helper, node, incarnation=incarnation)
            )

        words = self._program.fill_placeholders(self._program.beside, node.values)
        self._commands.run(node, words, schedule_restart, handle_output)

    # Stopping

    def leave(self, node: HostProgram) -> None:
        """Sends a program its signal to stop, so that it leaves the group gracefully."""
        if node.incarnation is not None:
            node.state.apply(Change.LEAVE)
            os.kill(node.incarnation.pid, host_sandbox.END)

    def send_signal(self, node: HostProgram, number: int) -> None:
        """Kills, pauses or resumes a program, even if it is still queued to start."""
        if number == signal.SIGKILL:
            self._kill(node)
            return
        pause = number == signal.SIGSTOP
        node.state.set_paused(pause)
        if node.incarnation is not None:
            os.kill(node.incarnation.pid, host_sandbox.PAUSE if pause else host_sandbox.GO_ON)

    def _kill(self, node: HostProgram) -> None:
        """Kills a program for a fault. The runner expects a report even if none is running."""
        phase_before = node.state.apply(Change.KILL)
        if phase_before is Phase.QUEUED:
            os.close(node.state.namespace)
        # `needs_reset` marks a restart of all programs between runs. `counts` is set if the
        # program prints its own counters, which the results need.
        if node.needs_reset and self._program.counts and node.incarnation is not None:
            self._ask_to_exit(node)  # it may print its counters only then
        elif node.incarnation is not None:
            self.kill_host(node)
        elif phase_before in (Phase.QUEUED, Phase.LEFT) or node.crash_description:
            self._report_kill(node)

    def _report_kill(self, node: HostProgram) -> None:
        self._report({"is": "died", "node": node.number, "status": -signal.SIGKILL})

    def shut_down(self) -> None:
        """Ends all programs, and kills any program that outlasts the time limit."""
        self._is_shutting_down = True
        running = [node for node in self._nodes if node.incarnation is not None]
        for node in self._nodes:
            if node.incarnation is not None:
                self._ask_to_exit(node)
            else:
                self._report({"is": "exited", "node": node.number})
        self.has_shut_down = not running

    def _ask_to_exit(self, node: HostProgram) -> None:
        """Sends a program its signal to stop, and kills it if it does not end in time."""
        incarnation = node.incarnation
        assert incarnation is not None
        os.kill(incarnation.pid, host_sandbox.END)
        timeout = process_exit.ExitTimeout([incarnation.pid], STOP_TIMEOUT_NS / 1e9)

        def kill_if_hung(_due_ns: int = 0) -> None:
            if node.incarnation is not incarnation:
                return
            if timeout.has_expired():
                self.kill_host(node)
            else:
                self._loop.at(monotonic_ns() + STOP_TIMEOUT_NS // 10, kill_if_hung)

        kill_if_hung()

    def kill_host(self, node: HostProgram, why: str = "") -> None:
        """Kills all processes of a host. `why` is the reason to report, or "" for a planned
        kill."""
        if node.incarnation is not None:
            node.kill_reason = node.kill_reason or why
            os.kill(node.incarnation.pid, signal.SIGKILL)

    def _handle_exits(self, now_ns: int) -> None:
        """Handles the processes that have ended."""
        os.read(self._child_signals, 4096)
        by_pid = {
            node.incarnation.pid: node for node in self._nodes if node.incarnation is not None
        }
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            if (
                not self._commands.handle_exit(pid, os.waitstatus_to_exitcode(status))
                and pid in by_pid
            ):
                self._handle_exit(by_pid[pid], now_ns)

    def _handle_exit(self, node: HostProgram, now_ns: int) -> None:
        """Reads the last output of a program that has ended, and reports its end."""
        assert node.incarnation is not None
        for source in (*node.sources(), node.incarnation.stdin):
            self._loop.forget(source)
        phase_before = node.state.apply(Change.EXIT)
        exit_description = self._read_last_output(node, now_ns)
        if self._is_shutting_down:
            self._report({"is": "exited", "node": node.number})
            self.has_shut_down = not any(each.incarnation for each in self._nodes)
        elif phase_before is Phase.BEING_KILLED:
            self._report_kill(node)
        elif phase_before is Phase.RUNNING:
            node.crash_description = exit_description
            self._report({"is": "died", "node": node.number, "status": 1, "said": exit_description})
