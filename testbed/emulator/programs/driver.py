"""Runs a program on every host: starts it, tells it to multicast, reads its output, and ends it.

    python -m testbed.emulator.programs.driver --program SOURCE --hosts FILE --control DIR
        --trace DIR --seed 1 --number 0 0<>SOCKET

It replaces `agents.runtime.shared_process` if the nodes are programs. The runner sends it the same
commands over the same kind of socket, and gets the same reports and the same trace of events. The
time of an event is the time when the driver reads its line. The trace lacks everything that
programs do not print: sends, receipts and rounds.

The driver also has a timer for each host. If it fires late, the machine had too little processor
time for that host.

Each node has a `NodeState`, whose table says how starts, faults and exits follow one another.
"""

import argparse
import json
import os
import resource
import signal
import socket
import string
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import cycle
from pathlib import Path
from random import Random
from time import monotonic_ns
from typing import Any

from agents.address_table import AddressTable
from agents.parts.membership_notes import FAILED, JOINED
from agents.runtime.shared_process import ask_for_short_turns
from agents.runtime.shared_trace import SUFFIX, SharedTrace
from testbed import process_exit
from testbed.emulator.kernel import closed_connections
from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.programs import host_sandbox, resource_usage
from testbed.emulator.programs.commands import Commands, Result
from testbed.emulator.programs.deliveries import MaelstromRuns, Multicast, Runs
from testbed.emulator.programs.diagnosis import Diagnosis
from testbed.emulator.programs.event_loop import EventLoop
from testbed.emulator.programs.maelstrom import Cluster, MaelstromNode
from testbed.emulator.programs.node import CLOSED, FULL, Group, HostProgram
from testbed.emulator.programs.node_state import Change, Phase
from testbed.emulator.programs.output_parser import ProgramEvent
from testbed.emulator.programs.polling import Get
from testbed.emulator.programs.start_order import StartOrder
from testbed.experiment.programs import description, description_reader
from testbed.experiment.programs.note_names import (
    EXCHANGED,
    MEMORY,
    PROCESSOR,
    SENT_BYTES,
    UNKNOWN_HOST,
)
from testbed.experiment.programs.wait_notes import WAITS

COMMAND_BYTES = 1 << 18
MAX_DESCRIPTORS = 253  # SCM_MAX_FD
REPORTS = 500  # in one message, as in `agents.runtime.shared_process`

SECOND_NS = 1_000_000_000
WITNESS_NS, SHORTEST_NS = SECOND_NS // 5, SECOND_NS // 100
"""The time between two firings of a host's timer, and the shortest time between those of two
hosts."""
LOOK_NS = SECOND_NS // 20
"""The time between two checks of starting programs."""
ASK_NS = SECOND_NS // 50
"""The time between two questions to a node that was written for Maelstrom."""
_ASK_TURNS = 20
"""The nodes are asked in so many groups. All replies at once would hold up the nodes' messages."""
USAGE_NS = 2 * SECOND_NS
"""The time between two measurements of memory and processor time."""
AGAIN_NS = SECOND_NS // 2
"""The time after which a command that should have succeeded, or gone on, is run again."""
REJOIN_NS = 2 * SECOND_NS
"""The time that a host has to learn of all others, before it joins again."""
STOP_NS = 5 * SECOND_NS
"""The time that a program has to end before it is killed."""
AT_ONCE = 8
"""How many programs start at the same time. A hundred at once would delay each other."""


class Driver:
    """The driver's process: its programs, its timers, and its connection to the runner."""

    def __init__(
        self, channel: socket.socket, nodes: Sequence[HostProgram], journal: SharedTrace
    ) -> None:
        self.nodes = nodes
        self.program = nodes[0].program
        self.over = False
        self._channel = channel
        self._runs = (MaelstromRuns if self.program.speaks else Runs)(
            journal, len(nodes), self._report, renames="sent" in self.program.patterns
        )
        for node in nodes:
            if isinstance(node, MaelstromNode) and isinstance(self._runs, MaelstromRuns):
                node.records = self._runs
        self._loop = EventLoop()
        self._commands = Commands(self._loop)
        self._start_order = StartOrder(nodes, AT_ONCE)
        self._diagnosis = Diagnosis(nodes, self._runs, self._report)
        self._is_shutting_down = False
        self._unsent_reports: list[dict[str, Any]] = []
        self._sent_before: dict[int, list[int]] = {}
        """For each stream, the bytes that each host had sent at its start."""
        self._last_told: dict[int, Multicast] = {}
        """By node, the latest multicast that it was told to send."""
        self._asked_ns: dict[int, int] = {}
        """By node, when the question of its last answer was sent."""
        self._reports_failures = FAILED in self.program.patterns
        """Whether the program is known to report failures."""
        # Three timers visit the nodes in turn, so that no turn of the loop takes long.
        self._next_to_measure = cycle(nodes)
        self._next_to_probe = cycle(nodes)
        self._next_to_ask = cycle(nodes)
        self._home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self._child_signals, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
        self._loop.read(self._child_signals, self._handle_exits)
        self._loop.read(channel.fileno(), self._handle_command)
        for node in nodes:
            self._loop.read(node.syslog.fileno(), partial(self._read_syslog, node))

    def serve(self) -> None:
        """Serves until all programs have ended on the runner's command, or the runner is gone."""
        now_ns = monotonic_ns()
        for start in (
            self._check_starting,
            self._sample_resource_usage,
            self._probe_timer_lateness,
        ):
            self._loop.at(now_ns, start)
        if any(isinstance(node, MaelstromNode) for node in self.nodes):
            self._loop.at(now_ns, self._poll_maelstrom_nodes)
        if self.program.ask:
            self._loop.at(now_ns, self._ask_next_program)
        while not self.over:
            self._loop.turn()
            self._send_reports()

    # Starting and ending the programs

    def _check_starting(self, due_ns: int) -> None:
        """Checks which programs have become ready, and starts the next ones."""
        self._loop.at(due_ns + LOOK_NS, self._check_starting)
        others = len(self._list_queued()) + sum(node.life is not None for node in self.nodes) - 1
        limit_s = self.program.ready_limit_s(len(self.nodes))
        for node in self.nodes:
            if node.life is None or node.ready or node.why:
                continue
            if node.look(others):
                self._report({"is": "ready", "node": node.number})
            elif due_ns - node.since_ns > limit_s * 1e9:
                self._diagnosis.note_unready(node)
                why = self._diagnosis.explain_unready(node, others)
                self._kill_host(node, f"was not ready after {limit_s:.0f} s: {why}")
            elif node.up and node.steps:
                self._run_step(node)
            elif self.program.rejoin and node.up:
                self._rejoin(node, due_ns)
        self._start_next()
        if not self._is_shutting_down:
            self._diagnosis.look(monotonic_ns())

    def _list_queued(self) -> list[HostProgram]:
        """Returns the programs that are about to start. One that a fault has paused must wait."""
        return [node for node in self.nodes if node.state.may_start]

    def _start_next(self) -> None:
        """Starts the waiting programs whose turn has come."""
        if any(node.state.phase is Phase.QUEUED for node in self.nodes):
            self._start_order.check_ports(monotonic_ns())
        for node in self._list_queued():
            if not self._start_order.has_room(monotonic_ns()):
                return
            first = self._start_order.choose_node_to_join(monotonic_ns())
            node.state.apply(Change.START)
            with self._enter_and_close(node.state.namespace):
                # A host without a namespace of its own shares its connections with others.
                if not os.path.sameopenfile(node.state.namespace, self._home):
                    closed_connections.free_ports(node.name, node.needed_ports())
                self._diagnosis.add(node)
                node.start(monotonic_ns(), first)
            for source, hear in node.sources().items():
                self._loop.read(source, partial(self._read_output, node, hear))
            if self.program.beside:
                self._run_beside(node)

    @contextmanager
    def _enter_and_close(self, namespace: int) -> Iterator[None]:
        """Runs this context in a host's network namespace, and then closes its descriptor."""
        ns.setns(namespace, ns.CLONE_NEWNET)
        try:
            yield
        finally:
            ns.setns(self._home, ns.CLONE_NEWNET)
            os.close(namespace)

    def _rejoin(self, node: HostProgram, now_ns: int) -> None:
        """Runs the `rejoin` command on a host that still does not know all others, unless a program
        has started, or this host has rejoined, only just now. Gossip about new members may have
        missed the host."""
        if self._list_queued() or len(self._commands) >= AT_ONCE:
            return
        started_ns = max(other.since_ns for other in self.nodes if other.life is not None)
        if now_ns - max(started_ns, node.state.rejoined_ns) > REJOIN_NS:
            node.state.rejoined_ns = now_ns
            self._commands.run(node, self.program.filled(self.program.rejoin, node.values))

    def _run_step(self, node: HostProgram) -> None:
        """Starts a host's next setup command (`once_up`) if all programs are up, and no earlier one
        is in progress."""
        if self._list_queued() or not all(each.up for each in self.nodes if each.life is not None):
            return
        if not node.state.is_in_step:
            node.state.is_in_step = True
            node.stumbled = "is still running"
            self._commands.run(node, node.steps[0], partial(self._finish_step, node), patient=True)

    def _finish_step(self, node: HostProgram, result: Result) -> None:
        """Handles the result of a host's setup command: allows the next command, or a retry after a
        pause if it failed."""

        def allow_step(_due_ns: int) -> None:
            node.state.is_in_step = False

        node.stumbled = str(result) if result.status else ""
        if not result.status:
            del node.steps[0]
        self._loop.at(monotonic_ns() + (AGAIN_NS if result.status else 0), allow_step)

    def _run_beside(self, node: HostProgram, _due_ns: int = 0, life: object = None) -> None:
        """Starts the helper command (`beside`) that runs alongside a program, and restarts it
        whenever it ends. Does nothing if `life` is an earlier incarnation of the program."""
        if node.life is None or (life is not None and node.life is not life):
            return
        life = node.life
        if not node.runs:
            self._loop.at(monotonic_ns() + LOOK_NS, partial(self._run_beside, node, life=life))
            return

        def handle_output(data: bytes) -> None:
            self._read_output(node, partial(node.parse_beside_output, data), monotonic_ns())

        def schedule_restart(_result: Result) -> None:
            self._loop.at(monotonic_ns() + AGAIN_NS, partial(self._run_beside, node, life=life))

        words = self.program.filled(self.program.beside, node.values)
        self._commands.run(node, words, schedule_restart, handle_output)

    def _kill_host(self, node: HostProgram, why: str = "") -> None:
        """Kills all processes of a host. `why` is the driver's own reason, if it has one."""
        if node.life is not None:
            node.why = node.why or why
            os.kill(node.life.pid, signal.SIGKILL)

    def _handle_exits(self, now_ns: int) -> None:
        """Handles the processes that have ended."""
        os.read(self._child_signals, 4096)
        by_pid = {node.life.pid: node for node in self.nodes if node.life is not None}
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
        assert node.life is not None
        for source in (*node.sources(), node.life.stdin):
            self._loop.forget(source)
        phase_before = node.state.apply(Change.EXIT)
        self._read_syslog(node, now_ns)  # its last lines may still be unread
        last_events, how = node.end()
        for event in last_events:
            self._record_event(node, event, now_ns)
        self._runs.forget_ids(node.number)
        if self._is_shutting_down:
            self._report({"is": "exited", "node": node.number})
            self.over = not any(each.life for each in self.nodes)
        elif phase_before is Phase.BEING_KILLED:
            self._report_kill(node)
        elif phase_before is Phase.RUNNING:
            node.gone = how
            self._report({"is": "died", "node": node.number, "status": 1, "said": how})

    # The output of the programs

    def _read_output(
        self, node: HostProgram, hear: Callable[[int], Iterator[ProgramEvent]], now_ns: int
    ) -> None:
        """Handles the events in one source of a program's output, which `hear` reads."""
        for event in hear(now_ns):
            self._record_event(node, event, now_ns)
        if node.echoed_ns == now_ns:  # the echo is no part of the multicast's latency
            self._runs.accept(self._last_told[node.number], now_ns)
        if node.why:
            self._kill_host(node)

    def _read_syslog(self, node: HostProgram, now_ns: int) -> None:
        for event in node.read_syslog(now_ns):
            self._record_event(node, event, now_ns)

    def _record_event(self, node: HostProgram, event: ProgramEvent, now_ns: int) -> None:
        """Records one event that a program has printed."""
        if event.kind == "ready":
            node.up = True
        elif event.kind == "delivered":
            wait_ns = self._runs.measure_source_wait_ns(node.number, event.what, now_ns)
            self._runs.deliver(node.number, event.what, now_ns)
            self._diagnosis.note_delivery(node, wait_ns)
        elif event.kind == "sent":
            self._runs.assign_id(node.number, event.what, now_ns)
        elif event.kind in self.program.events:
            self._runs.note(node.number, event.kind, 1.0, now_ns)
        else:
            self._record_member(node, event, now_ns)

    def _record_member(self, node: HostProgram, report: ProgramEvent, now_ns: int) -> None:
        """Records that a host has joined, left or failed."""
        other = node.resolve_member(report.what)
        if other is None and report.kind == FAILED:
            self._runs.note(node.number, UNKNOWN_HOST, 1.0, now_ns)
        if other is None or other == node.number:
            return
        self._reports_failures |= report.kind not in self.program.patterns  # it prints our JSON
        (node.convicted.add if report.kind == FAILED else node.convicted.discard)(other)
        if report.kind == JOINED:
            node.known.add(other)
        elif self.nodes[other].life is None or self.program.promises_deliveries:
            node.known.discard(other)  # a mere detector need not readmit a host to be ready
        self._runs.note(node.number, report.kind, float(other), now_ns)

    def _poll_maelstrom_nodes(self, due_ns: int, turn: int = 0) -> None:
        """Asks the nodes that were written for Maelstrom which multicasts they have."""
        now_ns = monotonic_ns()
        turns = min(_ASK_TURNS, len(self.nodes))
        step_ns = ASK_NS // turns
        next_ns = max(due_ns + step_ns, now_ns + step_ns // 2)
        self._loop.at(next_ns, partial(self._poll_maelstrom_nodes, turn=(turn + 1) % turns))
        all_up = not self._list_queued() and all(
            node.up for node in self.nodes if node.life is not None
        )
        for node in self.nodes[turn::turns]:
            if isinstance(node, MaelstromNode) and node.life is not None:
                node.ask(now_ns, all_up)
                if sent := node.count():
                    self._runs.note(node.number, EXCHANGED, sent, now_ns)

    def _ask_next_program(self, due_ns: int) -> None:
        """Polls the next program in turn for its state, by command or HTTP, and schedules the next
        poll."""
        node = next(self._next_to_ask)
        self._loop.at(
            due_ns + int(self.program.ask_s * 1e9) // len(self.nodes), self._ask_next_program
        )
        if not node.runs or node.state.owes_answer or node.state.is_paused:
            return
        assert node.life is not None
        words = self.program.filled(self.program.questions, node.values)
        record = partial(self._record_answer, node, monotonic_ns())
        if isinstance(self.program.ask, tuple):
            node.state.owes_answer = True
            self._commands.run(node, words, lambda result: record(result.said))
            return
        namespace = os.open(f"/proc/{node.life.pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        with self._enter_and_close(namespace):
            request = Get(words[0])
        node.state.owes_answer = True
        self._loop.read(request.fileno(), partial(self._read_http_answer, request, record))

    def _read_http_answer(self, request: Get, record: Callable[[str], None], _now_ns: int) -> None:
        """Reads more of the answer to a question by HTTP."""
        answer = request.read()
        if answer is not None:
            self._loop.forget(request.fileno())
            request.close()
            record(answer)

    def _record_answer(self, node: HostProgram, asked_ns: int, answer: str) -> None:
        """Records the new events in a program's answer to a poll sent at `asked_ns`, and how long
        they may have gone unnoticed."""
        node.state.owes_answer = False
        now_ns = monotonic_ns()
        wait_s = (now_ns - self._asked_ns.get(node.number, node.since_ns)) / 1e9
        self._asked_ns[node.number] = asked_ns
        if node.life is None or not answer:
            return
        for event in node.parse_answer(answer):
            if event.kind == "delivered":
                self._runs.deliver(node.number, event.what, now_ns, asked=True, wait_s=wait_s)
                self._diagnosis.note_answer(event.what)
            else:
                if event.kind in WAITS:
                    self._runs.note(node.number, WAITS[event.kind], wait_s, now_ns)
                self._record_event(node, event, now_ns)

    # Measurements

    def _probe_timer_lateness(self, due_ns: int) -> None:
        """Fires the timer of the next host, and records how late it is."""
        node = next(self._next_to_probe)
        now_ns = monotonic_ns()
        if node.ready:
            self._runs.tick(node.number, now_ns - due_ns, now_ns)
        self._loop.at(
            due_ns + min(SHORTEST_NS, WITNESS_NS // len(self.nodes)), self._probe_timer_lateness
        )

    def _sample_resource_usage(self, due_ns: int) -> None:
        """Measures the usage of one host after the other, and ends a host that uses too much
        memory."""
        self._loop.at(due_ns + USAGE_NS // len(self.nodes), self._sample_resource_usage)
        node = next(self._next_to_measure)
        if node.life is None:
            node.state.usage = None
            return
        before = node.state.usage
        usage = node.state.usage = resource_usage.measure(node.life.pid)
        if not usage.pids:
            return
        if usage.resident_mb > self.program.memory_mb:
            limit = f"memory_mb = {self.program.memory_mb:g}"
            self._kill_host(node, f"used {usage.resident_mb:.0f} MB of memory, above {limit}")
        now_ns = monotonic_ns()
        self._runs.note(node.number, MEMORY, usage.proportional_mb(), now_ns)
        if before and usage.processor_s >= before.processor_s:  # otherwise it was restarted
            share = (usage.processor_s - before.processor_s) / (usage.at_s - before.at_s)
            self._runs.note(node.number, PROCESSOR, share, now_ns)

    # Runs and their multicasts

    def _begin_run(self, order: dict[str, Any], at_ns: int) -> None:
        """Schedules the multicasts of a run that starts at `at_ns`."""
        run = order["run"]
        is_new = run not in self._runs.active
        for multicast in self._runs.begin(order, at_ns):
            self._loop.at(multicast.due_ns, partial(self._start_multicast, multicast))
        for name in WAITS.values() if is_new and self.program.ask else ():
            self._runs.note(0, name, 0.0, at_ns, run)
        if is_new and order["settle"]:
            self._loop.at(at_ns, partial(self._record_initial_bytes, run))
        for node in self.nodes:
            if node.gone:
                self._report({"is": "error", "node": node.number, "run": run, "text": node.gone})
            # A run without multicasts has a new group, so no other run has counted these.
            for other in sorted(node.convicted) if is_new and not order["messages"] else ():
                self._runs.note(node.number, FAILED, other, at_ns - 1, run)

    def _record_initial_bytes(self, run: int, _due_ns: int) -> None:
        self._sent_before[run] = [node.sent_bytes.total() for node in self.nodes]

    def _end_run(self, run: int) -> None:
        """Records the totals of a run, and voids it if a source has not multicast."""
        now_ns = monotonic_ns()
        for node, before in zip(self.nodes, self._sent_before.pop(run, ()), strict=False):
            self._runs.note(node.number, SENT_BYTES, node.sent_bytes.total() - before, now_ns, run)
        if self._reports_failures and not self._needs_deliveries(run):
            self._runs.mark_detection_only(run, now_ns)
        elif run in self._runs.active:
            for node in self.nodes:
                if node.life and not node.state.is_paused:
                    self._check_commands(node, run, now_ns)
        self._diagnosis.end_run(run, now_ns)
        self._runs.end([run])

    def _check_commands(self, node: HostProgram, run: int, now_ns: int) -> None:
        """Voids a run if the node has not read all its commands to multicast, or has printed no id
        for one of its multicasts."""
        unnamed = self._runs.list_unnamed(node.number)
        if node.unsent:
            self._void_run(node, run, FULL)
        elif any(each.run == run and now_ns - each.due_ns > AGAIN_NS for each in unnamed):
            self._void_run(node, run, node.describe_missing_id())

    def _needs_deliveries(self, number: int) -> bool:
        """Returns whether the programs are expected to report deliveries in a run. A stream needs
        none from a failure detector that shows no sign of multicasting."""
        run = self._runs.active.get(number)
        if run is None or not run.settles:
            return True
        return bool(run.total) and (self.program.promises_deliveries or self._runs.has_deliveries)

    def _start_multicast(self, multicast: Multicast, _due_ns: int = 0) -> None:
        """Tells a source to multicast, unless it is dead or the run is over."""
        node = self.nodes[multicast.source]
        if node.life is None or multicast.run not in self._runs.active:
            return
        values = {**node.values, "id": multicast.id, "payload": "x" * multicast.payload_bytes}
        now_ns = monotonic_ns()
        self._runs.tell(multicast, now_ns)
        self._last_told[node.number] = multicast
        if not self._reports_failures or self._needs_deliveries(multicast.run):
            self._diagnosis.note_order(multicast)
        if self.program.multicast:
            words = self.program.filled(self.program.multicast, values)
            self._commands.run(node, words, partial(self._finish_multicast, node, multicast))
        elif why := node.tell(values):
            if not self._reports_failures or self._needs_deliveries(multicast.run):
                self._void_run(node, multicast.run, why)
        else:
            self._runs.accept(multicast, now_ns)
            if "sent" in self.program.patterns:
                self._runs.await_id(multicast)
            if node.unsent:
                self._loop.forget(node.life.stdin)
                self._loop.write(node.life.stdin, partial(self._write_stdin, node, multicast.run))

    def _write_stdin(self, node: HostProgram, run: int, _now_ns: int) -> None:
        """Writes more of the commands that did not fit into a program's standard input."""
        assert node.life is not None
        is_needed = run in self._runs.active and node.state.phase is Phase.RUNNING
        if not node.flush_stdin() and is_needed:
            self._void_run(node, run, CLOSED)
        if not node.unsent:
            self._loop.forget(node.life.stdin)

    def _finish_multicast(self, node: HostProgram, multicast: Multicast, result: Result) -> None:
        """Handles the result of a command to multicast: records the multicast as accepted, or voids
        its run if the command failed."""
        if node.life is None or node.state.is_paused:
            return
        command = self.program.multicast[0]
        if result.status:
            node.log(f"{command} could not multicast:\n{result.said}")
            self._void_run(node, multicast.run, f"could not multicast: {command} {result}")
        elif "sent" in self.program.patterns:
            if id := node.find_sent_id(result.said):
                self._runs.rename(multicast, id, monotonic_ns())
            else:
                node.log(f"{command} printed:\n{result.said}")
                why = f"could not multicast: no output line of {command} matches the `sent` pattern"
                self._void_run(node, multicast.run, why)
        else:
            self._runs.accept(multicast, monotonic_ns())

    def _void_run(self, node: HostProgram, run: int, why: str) -> None:
        """Reports an error of a node, which voids a run."""
        text = f"{self.program.name} on {node.name} {why}"
        self._report({"is": "error", "node": node.number, "run": run, "text": text})

    # The runner

    def _report(self, message: dict[str, Any]) -> None:
        """Queues a report to the runner, which is sent at the end of this turn of the loop."""
        self._unsent_reports.append(message)

    def _send_reports(self) -> None:
        while self._unsent_reports:
            try:
                self._channel.send(json.dumps(self._unsent_reports[:REPORTS]).encode())
            except BlockingIOError:
                return
            except ConnectionError:  # the runner is gone, which the next read will notice
                self._unsent_reports.clear()
                return
            del self._unsent_reports[:REPORTS]

    def _handle_command(self, _now_ns: int) -> None:
        """Carries out one command of the runner, or ends if the runner is gone."""
        try:
            data, descriptors, _, _ = socket.recv_fds(self._channel, COMMAND_BYTES, MAX_DESCRIPTORS)
        except ConnectionResetError:  # the runner closed the socket before it read all reports
            data = b""
        if not data:
            self.over = True
            return
        command = json.loads(data)
        nodes = command["nodes"]
        addressed = self.nodes if nodes is None else [self.nodes[node] for node in nodes]
        do = command["do"]
        if do == "spawn":
            for node, namespace in zip(addressed, descriptors, strict=True):
                self._queue_start(node, namespace)
        elif do == "signal":
            for node in addressed:
                self._send_signal(node, command["number"])
        elif do == "start":
            for order in command["runs"]:
                self._begin_run(order, order.get("at_ns", command.get("at_ns")))
        elif do == "stop":
            for run in command["runs"]:
                self._end_run(run)
        elif do == "leave":
            for node in addressed:
                if node.life is not None:
                    node.state.apply(Change.LEAVE)
                    os.kill(node.life.pid, host_sandbox.END)
        elif do == "renew":
            for node in addressed:
                node.starts_anew = True
        elif do == "exit":
            self._shut_down()

    def _queue_start(self, node: HostProgram, namespace: int) -> None:
        """Queues a program for its start in a network namespace, unless it is queued or runs."""
        if node.state.apply(Change.SPAWN) is node.state.phase:
            os.close(namespace)
        else:
            node.state.namespace = namespace

    def _send_signal(self, node: HostProgram, number: int) -> None:
        """Kills, pauses or continues a program, also one that still waits for its start."""
        if number == signal.SIGKILL:
            self._kill(node)
            return
        pause = number == signal.SIGSTOP
        node.state.set_paused(pause)
        if node.life is not None:
            os.kill(node.life.pid, host_sandbox.PAUSE if pause else host_sandbox.GO_ON)

    def _kill(self, node: HostProgram) -> None:
        """Kills a program for a fault. The runner waits for a report, also if nothing runs."""
        phase_before = node.state.apply(Change.KILL)
        if phase_before is Phase.QUEUED:
            os.close(node.state.namespace)
        if node.starts_anew and self.program.counts and node.life is not None:
            self._ask_to_exit(node)  # it may print its counters only then
        elif node.life is not None:
            self._kill_host(node)
        elif phase_before in (Phase.QUEUED, Phase.LEFT) or node.gone:
            self._report_kill(node)

    def _report_kill(self, node: HostProgram) -> None:
        self._report({"is": "died", "node": node.number, "status": -signal.SIGKILL})

    def _shut_down(self) -> None:
        """Ends all programs, and kills those that do not end in time."""
        self._is_shutting_down = True
        living = [node for node in self.nodes if node.life is not None]
        for node in self.nodes:
            if node.life is not None:
                self._ask_to_exit(node)
            else:
                self._report({"is": "exited", "node": node.number})
        self.over = not living

    def _ask_to_exit(self, node: HostProgram) -> None:
        """Sends a program its signal to stop, and kills it if it does not end in time."""
        life = node.life
        assert life is not None
        os.kill(life.pid, host_sandbox.END)
        timeout = process_exit.ExitTimeout([life.pid], STOP_NS / SECOND_NS)

        def kill_if_hung(_due_ns: int = 0) -> None:
            if node.life is not life:
                return
            if timeout.has_expired():
                self._kill_host(node)
            else:
                self._loop.at(monotonic_ns() + STOP_NS // 10, kill_if_hung)

        kill_if_hung()

    def close(self) -> None:
        """Kills all remaining programs, and sends the last reports."""
        for node in self.nodes:
            self._kill_host(node)
        self._channel.setblocking(True)  # the runner reads them, or closes its end
        self._send_reports()


def _provide_payload(nodes: Sequence[HostProgram], size: int, control: Path) -> None:
    """Gives all hosts one file with the payload. Its letters are random, because programs may
    compress their messages."""
    file = control / host_sandbox.PAYLOAD.name
    file.unlink(missing_ok=True)
    file.write_bytes(Random(0).randbytes(size).translate((string.ascii_letters * 5).encode()[:256]))
    file.chmod(0o444)
    for node in nodes:
        link = control / node.name / file.name
        link.unlink(missing_ok=True)
        link.hardlink_to(file)
        node.payload_bytes = size


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="driver", description="Runs a program on every host.")
    parser.add_argument("--program", required=True)
    for name in ("hosts", "control", "trace"):
        parser.add_argument(f"--{name}", type=Path, required=True)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--payload-bytes", type=int, default=0)
    parser.add_argument("--options", type=json.loads, default={})
    parser.add_argument("--pipe", action="store_true")
    parser.add_argument("--number", type=int, required=True)
    options = parser.parse_args(arguments)
    process_exit.die_with_parent(signal.SIGKILL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the runner
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    program = description_reader.parse(options.program)
    payload = {"payload_bytes": options.payload_bytes, "payload_file": str(host_sandbox.PAYLOAD)}
    program = replace(program, options={**payload, **program.options, **options.options})
    if options.pipe:
        program = replace(program, terminal=False)
    hosts = AddressTable.load(options.hosts)
    addresses = [hosts.address(node) for node in range(len(hosts))]
    hostnames = [program.hostname(node) for node in range(len(hosts))]
    names = [f"h{node + 1}" for node in range(len(hosts))]
    group = Group(names, addresses, hostnames, program.base_port)
    (options.control / "hosts").write_text(group.format_hosts_file())
    (options.control / "resolv.conf").write_text("")
    make: Callable[..., HostProgram] = HostProgram
    if program.speaks:
        ask_for_short_turns()  # each hop waits for the driver twice, and for a node
        shape = str(program.options[description.NEIGHBOURS])
        make = partial(MaelstromNode, Cluster(addresses, program.ports[0], program.wires, shape))
    nodes = [
        make(program, group, node, options.control, options.trace, options.seed)
        for node in range(len(hosts))
    ]
    _provide_payload(nodes, options.payload_bytes, options.control)
    channel = socket.socket(fileno=0)
    channel.setblocking(False)
    journal = SharedTrace(f"{options.trace}/{options.number}{SUFFIX}")
    driver = Driver(channel, nodes, journal)
    try:
        driver.serve()
    finally:
        driver.close()
        journal.close()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
