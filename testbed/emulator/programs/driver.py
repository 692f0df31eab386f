"""Runs a program on every host: starts it, tells it to multicast, reads its output, and ends it.

    python -m testbed.emulator.programs.driver --program SOURCE --hosts FILE --control DIR
        --trace DIR --seed 1 --number 0 0<>SOCKET

It replaces `agents.runtime.shared_process` if the nodes are programs. The runner sends it the same
orders over the same kind of socket, and gets the same reports and the same trace of events. The
time of an event is the time when the driver reads its line. The trace lacks everything that
programs do not print: sends, receipts and rounds.

The driver also has a timer for each host. If it fires late, the machine had too little processor
time for that host.
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import signal
import socket
import string
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from time import monotonic_ns
from typing import Any

from agents.address_table import AddressTable
from agents.parts.membership_notes import FAILED, JOINED
from agents.runtime.shared_process import ask_for_short_turns
from agents.runtime.shared_trace import SUFFIX, SharedTrace
from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.programs import _host_sandbox, _usage
from testbed.emulator.programs._commands import Commands, Result
from testbed.emulator.programs._deliveries import MaelstromRuns, Multicast, Runs
from testbed.emulator.programs._diagnosis import Diagnosis
from testbed.emulator.programs._event_loop import EventLoop
from testbed.emulator.programs._maelstrom import Cluster, MaelstromNode
from testbed.emulator.programs._node import CLOSED, FULL, Group, HostProgram
from testbed.emulator.programs._output_parser import ProgramEvent
from testbed.emulator.programs._polling import Get
from testbed.emulator.programs._start_order import StartOrder
from testbed.experiment.programs import description
from testbed.experiment.programs.note_names import (
    _SENT_BYTES,
    _UNKNOWN_HOST,
    EXCHANGED,
    MEMORY,
    PROCESSOR,
)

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
"""The time that a host has to hear of all others, before it joins again."""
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
        self._order = StartOrder(nodes, AT_ONCE)
        self._waiting: dict[HostProgram, int] = {}
        """Programs to start, each with the descriptor of its host's network namespace."""
        self._stepping: set[int] = set()
        """Hosts that run their step `once_up`, or wait to try it again."""
        self._asking: set[int] = set()
        """Hosts whose program has not answered the last question yet."""
        self._joined_ns: dict[int, int] = {}
        """When a host was last told to join again."""
        self._asked: set[int] = set()
        """Nodes that the runner has asked to end."""
        self._paused: set[int] = set()
        """Nodes that a fault has paused. They cannot multicast."""
        self._parting: set[int] = set()
        """Nodes that a fault has asked to leave the group. The runner kills them later."""
        self._diagnosis = Diagnosis(nodes, self._runs, self._paused, self._report)
        self._leaving = False
        self._said: list[dict[str, Any]] = []
        self._usage: dict[int, _usage.Usage] = {}
        """The last measured usage of each host, by its number."""
        self._sent_before: dict[int, list[int]] = {}
        """For each stream, the bytes that each host had sent at its start."""
        self._detects = FAILED in self.program.patterns
        """Whether the program is known to report failures."""
        self._weighed = 0
        self._witnesses = 0
        self._inquiries = 0
        self._home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self._deaths, ring = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(ring, warn_on_full_buffer=False)
        self._loop.read(self._deaths, self._handle_exits)
        self._loop.read(channel.fileno(), self._obey)
        for node in nodes:
            self._loop.read(node.syslog.fileno(), partial(self._hear_syslog, node))

    def serve(self) -> None:
        """Serves until all programs have ended on the runner's order, or the runner is gone."""
        now_ns = monotonic_ns()
        for start in (self._look, self._weigh, self._witness):
            self._loop.at(now_ns, start)
        if any(isinstance(node, MaelstromNode) for node in self.nodes):
            self._loop.at(now_ns, self._ask)
        if self.program.ask:
            self._loop.at(now_ns, self._inquire)
        while not self.over:
            self._loop.turn()
            self._flush()

    # The life of the programs

    def _look(self, due_ns: int) -> None:
        """Checks which programs have become ready, and starts the next ones."""
        self._loop.at(due_ns + LOOK_NS, self._look)
        others = len(self._queued()) + sum(node.life is not None for node in self.nodes) - 1
        patience_s = self.program.ready_limit_s(len(self.nodes))
        for node in self.nodes:
            if node.life is None or node.ready or node.why:
                continue
            if node.look(others):
                self._report({"is": "ready", "node": node.number})
            elif due_ns - node.since_ns > patience_s * 1e9:
                self._diagnosis.note_unready(node)
                why = self._diagnosis.why_unready(node, others)
                self._end(node, f"was not ready after {patience_s:.0f} s: {why}")
            elif node.up and node.steps:
                self._step(node)
            elif self.program.rejoin and node.up:
                self._rejoin(node, due_ns)
        self._start_next()
        if not self._leaving:
            self._diagnosis.look(monotonic_ns())

    def _queued(self) -> list[HostProgram]:
        """The programs that are about to start. One that a fault has paused must wait."""
        return [node for node in self._waiting if node.number not in self._paused]

    def _start_next(self) -> None:
        """Starts the waiting programs whose turn has come."""
        if self._waiting:
            self._order.check_ports(monotonic_ns())
        for node in self._queued():
            if not self._order.has_room(monotonic_ns()):
                return
            namespace = self._waiting.pop(node)
            first = self._order.first(monotonic_ns())
            _enter(namespace)
            try:
                self._diagnosis.add(node)
                node.start(monotonic_ns(), first)
            finally:
                _enter(self._home)
                os.close(namespace)
            for source, hear in node.sources().items():
                self._loop.read(source, partial(self._hear, node, hear))
            if self.program.beside:
                self._stand_by(node)

    def _rejoin(self, node: HostProgram, now_ns: int) -> None:
        """Lets a host join again if it does not know all others some time after they are up. The
        reason is that gossip about new members may miss a host, which would then wait long for
        it."""
        if self._queued() or len(self._commands) >= AT_ONCE:
            return
        started_ns = max(other.since_ns for other in self.nodes if other.life is not None)
        if now_ns - max(started_ns, self._joined_ns.get(node.number, 0)) > REJOIN_NS:
            self._joined_ns[node.number] = now_ns
            self._commands.run(node, self.program.filled(self.program.rejoin, node.values))

    def _step(self, node: HostProgram) -> None:
        """Runs the next step `once_up` of a host if all programs are up, until it succeeds."""
        if self._queued() or not all(each.up for each in self.nodes if each.life is not None):
            return
        if node.number not in self._stepping:
            self._stepping.add(node.number)
            node.stumbled = "has not ended"
            self._commands.run(node, node.steps[0], partial(self._stepped, node), patient=True)

    def _stepped(self, node: HostProgram, result: Result) -> None:
        node.stumbled = str(result) if result.status else ""
        if not result.status:
            del node.steps[0]
        again_ns = monotonic_ns() + (AGAIN_NS if result.status else 0)
        self._loop.at(again_ns, lambda _due_ns: self._stepping.discard(node.number))

    def _stand_by(self, node: HostProgram, _due_ns: int = 0, life: object = None) -> None:
        """Runs the command `beside` the program, and again whenever it ends."""
        if node.life is None or (life is not None and node.life is not life):
            return
        life = node.life
        if not node.runs:
            self._loop.at(monotonic_ns() + LOOK_NS, partial(self._stand_by, node, life=life))
            return

        def hear(data: bytes) -> None:
            self._hear(node, partial(node.hear_beside, data), monotonic_ns())

        def ended(_result: Result) -> None:
            self._loop.at(monotonic_ns() + AGAIN_NS, partial(self._stand_by, node, life=life))

        words = self.program.filled(self.program.beside, node.values)
        self._commands.run(node, words, ended, hear)

    def _end(self, node: HostProgram, why: str = "") -> None:
        if node.life is not None:
            node.why = node.why or why
            os.kill(node.life.pid, signal.SIGKILL)

    def _handle_exits(self, now_ns: int) -> None:
        """Handles the processes that have ended."""
        os.read(self._deaths, 4096)
        firsts = {node.life.pid: node for node in self.nodes if node.life is not None}
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            if not self._commands.ended(pid, os.waitstatus_to_exitcode(status)) and pid in firsts:
                self._gone(firsts[pid], now_ns)

    def _gone(self, node: HostProgram, now_ns: int) -> None:
        assert node.life is not None
        for source in (*node.sources(), node.life.stdin):
            self._loop.forget(source)
        self._paused.discard(node.number)
        self._hear_syslog(node, now_ns)  # its last lines may still be unread
        words, how = node.end()
        for event in words:
            self._take(node, event, now_ns)
        self._runs.forget_ids(node.number)
        if self._leaving:
            self._report({"is": "exited", "node": node.number})
            self.over = not any(each.life for each in self.nodes)
        elif node.number in self._parting:  # it has left; the runner hears that when it kills it
            pass
        elif node.number in self._asked:
            self._asked.discard(node.number)
            self._report({"is": "died", "node": node.number, "status": -signal.SIGKILL})
        else:
            node.gone = how
            self._report({"is": "died", "node": node.number, "status": 1, "said": how})

    # The output of the programs

    def _hear(
        self, node: HostProgram, hear: Callable[[int], Iterator[ProgramEvent]], now_ns: int
    ) -> None:
        for event in hear(now_ns):
            self._take(node, event, now_ns)
        if node.why:
            self._end(node)

    def _hear_syslog(self, node: HostProgram, now_ns: int) -> None:
        for event in node.hear_syslog(now_ns):
            self._take(node, event, now_ns)

    def _take(self, node: HostProgram, event: ProgramEvent, now_ns: int) -> None:
        if event.kind == "ready":
            node.up = True
        elif event.kind == "delivered":
            self._runs.deliver(node.number, event.what, now_ns)
            self._diagnosis.note_delivery(node)
        elif event.kind == "sent":
            self._runs.take_id(node.number, event.what, now_ns)
        elif event.kind in self.program.events:
            self._runs.note(node.number, event.kind, 1.0, now_ns)
        else:
            self._take_member(node, event, now_ns)

    def _take_member(self, node: HostProgram, report: ProgramEvent, now_ns: int) -> None:
        """Records that a host has joined, left or failed."""
        other = node.member(report.what)
        if other is None and report.kind == FAILED:
            self._runs.note(node.number, _UNKNOWN_HOST, 1.0, now_ns)
        if other is None or other == node.number:
            return
        self._detects |= report.kind not in self.program.patterns  # it prints our JSON
        (node.convicted.add if report.kind == FAILED else node.convicted.discard)(other)
        if report.kind == JOINED:
            node.known.add(other)
        elif self.nodes[other].life is None or self.program._promises_deliveries:
            node.known.discard(other)  # a mere detector need not readmit a host to be ready
        self._runs.note(node.number, report.kind, float(other), now_ns)

    def _ask(self, due_ns: int, turn: int = 0) -> None:
        """Asks the nodes that were written for Maelstrom which multicasts they have."""
        now_ns = monotonic_ns()
        turns = min(_ASK_TURNS, len(self.nodes))
        step_ns = ASK_NS // turns
        next_ns = max(due_ns + step_ns, now_ns + step_ns // 2)
        self._loop.at(next_ns, partial(self._ask, turn=(turn + 1) % turns))
        all_up = not self._queued() and all(node.up for node in self.nodes if node.life is not None)
        for node in self.nodes[turn::turns]:
            if isinstance(node, MaelstromNode) and node.life is not None:
                node.ask(now_ns, all_up)
                if sent := node.count():
                    self._runs.note(node.number, EXCHANGED, sent, now_ns)

    def _inquire(self, due_ns: int) -> None:
        """Asks the programs what they know, one after the other."""
        node = self.nodes[self._inquiries % len(self.nodes)]
        self._inquiries += 1
        self._loop.at(due_ns + int(self.program.ask_s * 1e9) // len(self.nodes), self._inquire)
        if not node.runs or node.number in self._asking or node.number in self._paused:
            return
        assert node.life is not None
        words = self.program.filled(self.program.questions, node.values)
        if isinstance(self.program.ask, tuple):
            self._asking.add(node.number)
            self._commands.run(node, words, lambda result: self._answered(node, result.said))
            return
        namespace = os.open(f"/proc/{node.life.pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        _enter(namespace)
        try:
            request = Get(words[0])
        finally:
            _enter(self._home)
            os.close(namespace)
        self._asking.add(node.number)
        self._loop.read(request.fileno(), partial(self._get, node, request))

    def _get(self, node: HostProgram, request: Get, _now_ns: int) -> None:
        answer = request.read()
        if answer is not None:
            self._loop.forget(request.fileno())
            request.close()
            self._answered(node, answer)

    def _answered(self, node: HostProgram, answer: str) -> None:
        self._asking.discard(node.number)
        now_ns = monotonic_ns()
        if node.life is None or not answer:
            return
        for event in node.hear_answer(answer):
            if event.kind == "delivered":
                self._runs.deliver(node.number, event.what, now_ns, asked=True)
                self._diagnosis.note_answer(event.what)
            else:
                self._take(node, event, now_ns)

    # Measurements

    def _witness(self, due_ns: int) -> None:
        """Fires the timers of the hosts one after the other."""
        node = self.nodes[self._witnesses % len(self.nodes)]
        self._witnesses += 1
        now_ns = monotonic_ns()
        if node.ready:
            self._runs.tick(node.number, now_ns - due_ns, now_ns)
        self._loop.at(due_ns + min(SHORTEST_NS, WITNESS_NS // len(self.nodes)), self._witness)

    def _weigh(self, due_ns: int) -> None:
        """Measures the usage of one host after the other, and ends a host that uses too much
        memory."""
        self._loop.at(due_ns + USAGE_NS // len(self.nodes), self._weigh)
        node = self.nodes[self._weighed % len(self.nodes)]
        self._weighed += 1
        if node.life is None:
            self._usage.pop(node.number, None)
            return
        before = self._usage.get(node.number)
        usage = self._usage[node.number] = _usage.of(node.life.pid)
        if not usage.pids:
            return
        if usage.resident_mb > self.program.memory_mb:
            limit = f"memory_mb = {self.program.memory_mb:g}"
            self._end(node, f"took {usage.resident_mb:.0f} MB of memory, above {limit}")
        now_ns = monotonic_ns()
        self._runs.note(node.number, MEMORY, usage.proportional_mb(), now_ns)
        if before and usage.processor_s >= before.processor_s:  # otherwise it was restarted
            share = (usage.processor_s - before.processor_s) / (usage.at_s - before.at_s)
            self._runs.note(node.number, PROCESSOR, share, now_ns)

    # Runs and their multicasts

    def _begin_run(self, order: dict[str, Any], at_ns: int) -> None:
        run = order["run"]
        is_new = run not in self._runs.active
        for multicast in self._runs.begin(order, at_ns):
            self._loop.at(multicast.due_ns, partial(self._multicast, multicast))
        if is_new and order["settle"]:
            self._loop.at(at_ns, partial(self._count_bytes, run))
        for node in self.nodes:
            if node.gone:
                self._report({"is": "error", "node": node.number, "run": run, "text": node.gone})
            # A run without multicasts has a new group, so no other run has counted these.
            for other in sorted(node.convicted) if is_new and not order["messages"] else ():
                self._runs.note(node.number, FAILED, other, at_ns - 1, run)

    def _count_bytes(self, run: int, _due_ns: int) -> None:
        self._sent_before[run] = [node.sent_bytes.total() for node in self.nodes]

    def _end_run(self, run: int) -> None:
        now_ns = monotonic_ns()
        for node, before in zip(self.nodes, self._sent_before.pop(run, ()), strict=False):
            self._runs.note(node.number, _SENT_BYTES, node.sent_bytes.total() - before, now_ns, run)
        if self._detects and not self._needs_deliveries(run):
            self._runs.mark_detection_only(run, now_ns)
        elif run in self._runs.active:
            for node in self.nodes:
                if node.life and node.number not in self._paused:
                    self._check_orders(node, run, now_ns)
        self._diagnosis.end_run(run, now_ns)
        self._runs.end([run])

    def _check_orders(self, node: HostProgram, run: int, now_ns: int) -> None:
        """Voids a run whose source has not taken all its orders."""
        unnamed = self._runs.unnamed(node.number)
        if node.unsent:
            self._spoil(node, run, FULL)
        elif any(each.run == run and now_ns - each.due_ns > AGAIN_NS for each in unnamed):
            self._spoil(node, run, node.without_id())

    def _needs_deliveries(self, number: int) -> bool:
        """A stream needs none from a failure detector that shows no sign of multicasting."""
        run = self._runs.active.get(number)
        if run is None or not run.settles:
            return True
        return bool(run.total) and (self.program._promises_deliveries or self._runs.has_deliveries)

    def _multicast(self, multicast: Multicast, _due_ns: int = 0) -> None:
        """Tells a source to multicast, unless it is dead or the run is over."""
        node = self.nodes[multicast.source]
        if node.life is None or multicast.run not in self._runs.active:
            return
        values = {**node.values, "id": multicast.id, "payload": "x" * multicast.payload_bytes}
        now_ns = monotonic_ns()
        self._runs.tell(multicast, now_ns)
        if not self._detects or self._needs_deliveries(multicast.run):
            self._diagnosis.note_order(multicast)
        if self.program.multicast:
            words = self.program.filled(self.program.multicast, values)
            self._commands.run(node, words, partial(self._told, node, multicast))
        elif why := node.tell(values):
            if not self._detects or self._needs_deliveries(multicast.run):
                self._spoil(node, multicast.run, why)
        else:
            self._runs.accept(multicast, now_ns)
            if "sent" in self.program.patterns:
                self._runs.await_id(multicast)
            if node.unsent:
                self._loop.forget(node.life.stdin)
                self._loop.write(node.life.stdin, partial(self._feed, node, multicast.run))

    def _feed(self, node: HostProgram, run: int, _now_ns: int) -> None:
        assert node.life is not None
        is_needed = run in self._runs.active and node.number not in self._asked | self._parting
        if not node.feed() and is_needed:
            self._spoil(node, run, CLOSED)
        if not node.unsent:
            self._loop.forget(node.life.stdin)

    def _told(self, node: HostProgram, multicast: Multicast, result: Result) -> None:
        """Checks whether a command that multicasts has succeeded."""
        if node.life is None or node.number in self._paused:
            return
        command = self.program.multicast[0]
        if result.status:
            node.log(f"{command} could not multicast:\n{result.said}")
            self._spoil(node, multicast.run, f"could not multicast: {command} {result}")
        elif "sent" in self.program.patterns:
            if id := node.id_in(result.said):
                self._runs.rename(multicast, id, monotonic_ns())
            else:
                node.log(f"{command} printed:\n{result.said}")
                why = f"could not multicast: no line of {command} matches the pattern sent"
                self._spoil(node, multicast.run, why)
        else:
            self._runs.accept(multicast, monotonic_ns())

    def _spoil(self, node: HostProgram, run: int, why: str) -> None:
        text = f"{self.program.name} on {node.name} {why}"
        self._report({"is": "error", "node": node.number, "run": run, "text": text})

    # The runner

    def _report(self, message: dict[str, Any]) -> None:
        """Queues a report to the runner, which is sent at the end of this turn of the loop."""
        self._said.append(message)

    def _flush(self) -> None:
        while self._said:
            try:
                self._channel.send(json.dumps(self._said[:REPORTS]).encode())
            except BlockingIOError:
                return
            except ConnectionError:  # the runner is gone, which the next read will notice
                self._said.clear()
                return
            del self._said[:REPORTS]

    def _obey(self, _now_ns: int) -> None:
        """Obeys one command of the runner, or ends if the runner is gone."""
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
            self._waiting.update(zip(addressed, descriptors, strict=True))
        elif do == "signal":
            for node in addressed:
                self._signal(node, command["number"])
        elif do == "start":
            for order in command["runs"]:
                self._begin_run(order, order.get("at_ns", command.get("at_ns")))
        elif do == "stop":
            for run in command["runs"]:
                self._end_run(run)
        elif do == "leave":
            for node in addressed:
                if node.life is not None:
                    self._parting.add(node.number)
                    os.kill(node.life.pid, _host_sandbox.END)
        elif do == "exit":
            self._leave()

    def _signal(self, node: HostProgram, number: int) -> None:
        """Kills, pauses or continues a program, also one that still waits for its start."""
        if number == signal.SIGKILL:
            self._kill(node)
            return
        pause = number == signal.SIGSTOP
        if not pause:
            self._paused.discard(node.number)
        elif node.life is not None or node in self._waiting:
            self._paused.add(node.number)
        if node.life is not None:
            os.kill(node.life.pid, _host_sandbox.PAUSE if pause else _host_sandbox.GO_ON)

    def _kill(self, node: HostProgram) -> None:
        if node.life is not None:
            self._asked.add(node.number)
            self._end(node)
        elif node in self._waiting or node.number in self._parting or node.gone:
            self._paused.discard(node.number)
            self._report({"is": "died", "node": node.number, "status": -signal.SIGKILL})
        if node in self._waiting:
            os.close(self._waiting.pop(node))
        self._parting.discard(node.number)

    def _leave(self) -> None:
        """Ends all programs, and kills those that do not end in time."""
        self._leaving = True
        living = [node for node in self.nodes if node.life is not None]
        for node in self.nodes:
            if node.life is not None:
                os.kill(node.life.pid, _host_sandbox.END)
            else:
                self._report({"is": "exited", "node": node.number})
        self.over = not living
        self._loop.at(monotonic_ns() + STOP_NS, self._end_all)

    def _end_all(self, _due_ns: int = 0) -> None:
        for node in self.nodes:
            self._end(node)

    def close(self) -> None:
        """Kills all remaining programs, and sends the last reports."""
        self._end_all()
        self._channel.settimeout(1.0)
        self._flush()


def _enter(namespace: int) -> None:
    ns.setns(namespace, ns.CLONE_NEWNET)


def _provide_payload(nodes: Sequence[HostProgram], size: int, control: Path) -> None:
    """Gives all hosts one file with the payload. Its letters are random, because programs may
    compress their messages."""
    file = control / _host_sandbox.PAYLOAD.name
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
    ns.die_with_parent(signal.SIGKILL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the runner
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    program = description.parse(options.program)
    payload = {"payload_bytes": options.payload_bytes, "payload_file": str(_host_sandbox.PAYLOAD)}
    program = replace(program, options={**payload, **program.options, **options.options})
    if options.pipe:
        program = replace(program, terminal=False)
    hosts = AddressTable.load(options.hosts)
    addresses = [hosts.address(node) for node in range(len(hosts))]
    hostnames = [program._hostname(node) for node in range(len(hosts))]
    names = [f"h{node + 1}" for node in range(len(hosts))]
    group = Group(names, addresses, hostnames, program.base_port)
    (options.control / "hosts").write_text(group.table())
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
