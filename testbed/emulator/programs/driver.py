"""Runs a program on every host: starts it, tells it to multicast, reads its output, and ends it.

    python -m testbed.emulator.programs.driver --program SOURCE --hosts FILE --control DIR
        --trace DIR --seed 1 --number 0 0<>SOCKET

It replaces `agents.runtime.shared_process` if the nodes are programs. The runner sends it the same
commands over the same kind of socket, and gets the same reports and the same trace of events. The
time of an event is the time when the driver reads its line. The trace lacks everything that
programs do not print: sends, receipts and rounds.

The driver also has a timer for each host. If it fires late, the machine had too little CPU time for
that host.

`lifecycle` starts and stops the programs, and `polling` asks them for their state.
"""

import argparse
import json
import resource
import signal
import socket
import string
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import cycle
from pathlib import Path
from random import Random
from time import monotonic_ns
from typing import Any

from agents.address_table import AddressTable
from agents.parts.membership_notes import FAILED, JOINED
from agents.runtime.shared_process import request_short_time_slices
from agents.runtime.shared_trace import SUFFIX, SharedTrace
from testbed import process_exit
from testbed.emulator.programs import host_sandbox, resource_usage
from testbed.emulator.programs.commands import Commands, Result
from testbed.emulator.programs.deliveries import MaelstromRuns, Multicast, Runs
from testbed.emulator.programs.diagnosis import Diagnosis
from testbed.emulator.programs.event_loop import EventLoop
from testbed.emulator.programs.lifecycle import Lifecycle
from testbed.emulator.programs.maelstrom import Cluster, MaelstromNode
from testbed.emulator.programs.node import CLOSED, FULL, Group, HostProgram
from testbed.emulator.programs.node_state import Phase
from testbed.emulator.programs.output_parser import ProgramEvent
from testbed.emulator.programs.polling import Poller
from testbed.experiment.programs import description, description_reader
from testbed.experiment.programs.note_names import (
    MEMORY,
    PROCESSOR,
    SENT_BYTES,
    UNKNOWN_HOST,
)
from testbed.experiment.programs.wait_notes import WAITS

COMMAND_BYTES = 1 << 18
MAX_DESCRIPTORS = 253  # SCM_MAX_FD
MAX_REPORTS_PER_MESSAGE = 500  # as in `agents.runtime.shared_process`

SECOND_NS = 1_000_000_000
PROBE_INTERVAL_NS = SECOND_NS // 5
"""The time between two firings of the timer that probes one host's lateness."""
MAX_PROBE_GAP_NS = SECOND_NS // 100
"""The longest time between the probes of two hosts. A small group is therefore probed more
often."""
USAGE_INTERVAL_NS = 2 * SECOND_NS
"""The time between two measurements of a host's memory and CPU time."""
ID_TIMEOUT_NS = SECOND_NS // 2
"""The time that a program has to print the id of a multicast that it was told to send."""


class Driver:
    """The driver's process: its programs, its timers, and its connection to the runner."""

    def __init__(
        self, channel: socket.socket, nodes: Sequence[HostProgram], shared_trace: SharedTrace
    ) -> None:
        self.nodes = nodes
        self.program = nodes[0].program
        self._is_runner_gone = False
        self._channel = channel
        runs_class = MaelstromRuns if self.program.speaks else Runs
        self._runs = runs_class(
            shared_trace, len(nodes), self._report, renames="sent" in self.program.patterns
        )
        for node in nodes:
            if isinstance(node, MaelstromNode) and isinstance(self._runs, MaelstromRuns):
                node.records = self._runs
        self._loop = EventLoop()
        self._commands = Commands(self._loop)
        self._diagnosis = Diagnosis(nodes, self._runs, self._report)
        self._lifecycle = Lifecycle(
            nodes,
            self._loop,
            self._commands,
            self._diagnosis,
            report=self._report,
            read_output=self._read_output,
            read_last_output=self._read_last_output,
        )
        self._poller = Poller(
            nodes, self._loop, self._commands, self._runs, self._diagnosis, self._record_event
        )
        self._unsent_reports: list[dict[str, Any]] = []
        self._initial_sent_bytes: dict[int, list[int]] = {}
        """For each stream, the bytes that each host had sent at its start."""
        self._last_multicast: dict[int, Multicast] = {}
        """By node, the latest multicast that it was told to send."""
        self._reports_failures = FAILED in self.program.patterns
        """Whether the program is known to report failures."""
        # Each firing of a timer handles only one node, so that no iteration of the loop takes long.
        self._next_to_measure = cycle(nodes)
        self._next_to_probe = cycle(nodes)
        self._loop.read(channel.fileno(), self._handle_command)
        for node in nodes:
            self._loop.read(node.syslog.fileno(), partial(self._read_syslog, node))

    def serve(self) -> None:
        """Serves until all programs have ended on the runner's command, or the runner is gone."""
        now_ns = monotonic_ns()
        self._loop.at(now_ns, self._lifecycle.check_starting)
        self._loop.at(now_ns, self._sample_resource_usage)
        self._loop.at(now_ns, self._probe_timer_lateness)
        self._poller.start(now_ns)
        while not (self._is_runner_gone or self._lifecycle.has_shut_down):
            self._loop.turn()
            self._send_reports()

    # The output of the programs

    def _read_output(
        self, node: HostProgram, parse: Callable[[int], Iterator[ProgramEvent]], now_ns: int
    ) -> None:
        """Handles the events in one source of a program's output, which `parse` reads."""
        for event in parse(now_ns):
            self._record_event(node, event, now_ns)
        if node.echoed_ns == now_ns:  # the echo is no part of the multicast's latency
            self._runs.accept(self._last_multicast[node.number], now_ns)
        if node.kill_reason:
            self._lifecycle.kill_host(node)

    def _read_last_output(self, node: HostProgram, now_ns: int) -> str:
        """Records the unread output of a program that has ended. Returns a sentence that says how
        it ended."""
        self._read_syslog(node, now_ns)
        last_events, exit_description = node.end()
        for event in last_events:
            self._record_event(node, event, now_ns)
        self._runs.forget_ids(node.number)
        return exit_description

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
        self._reports_failures |= report.kind not in self.program.patterns  # an event in JSON
        if report.kind == FAILED:
            node.suspected.add(other)
        else:
            node.suspected.discard(other)
        if report.kind == JOINED:
            node.known.add(other)
        elif self.nodes[other].incarnation is None or self.program.promises_deliveries:
            # A pure failure detector counts as ready even if it never readmits a live host.
            node.known.discard(other)
        self._runs.note(node.number, report.kind, float(other), now_ns)

    # Measurements

    def _probe_timer_lateness(self, due_ns: int) -> None:
        """Fires the timer of the next host, and records how late it is."""
        node = next(self._next_to_probe)
        now_ns = monotonic_ns()
        if node.ready:
            self._runs.tick(node.number, now_ns - due_ns, now_ns)
        self._loop.at(
            due_ns + min(MAX_PROBE_GAP_NS, PROBE_INTERVAL_NS // len(self.nodes)),
            self._probe_timer_lateness,
        )

    def _sample_resource_usage(self, due_ns: int) -> None:
        """Measures the memory and CPU time of the next host, and kills it if it uses too much
        memory."""
        self._loop.at(due_ns + USAGE_INTERVAL_NS // len(self.nodes), self._sample_resource_usage)
        node = next(self._next_to_measure)
        if node.incarnation is None:
            node.state.usage = None
            return
        before = node.state.usage
        usage = node.state.usage = resource_usage.measure(node.incarnation.pid)
        if not usage.pids:
            return
        if usage.resident_mb > self.program.memory_mb:
            limit = f"memory_mb = {self.program.memory_mb:g}"
            self._lifecycle.kill_host(
                node, f"used {usage.resident_mb:.0f} MB of memory, above {limit}"
            )
        now_ns = monotonic_ns()
        self._runs.note(node.number, MEMORY, usage.proportional_mb(), now_ns)
        if before and usage.processor_s >= before.processor_s:  # otherwise it was restarted
            cpu_fraction = (usage.processor_s - before.processor_s) / (usage.at_s - before.at_s)
            self._runs.note(node.number, PROCESSOR, cpu_fraction, now_ns)

    # Runs and their multicasts

    def _begin_run(self, start_command: dict[str, Any], at_ns: int) -> None:
        """Schedules the multicasts of a run that starts at `at_ns`."""
        run = start_command["run"]
        is_new = run not in self._runs.active
        for multicast in self._runs.begin(start_command, at_ns):
            self._loop.at(multicast.due_ns, partial(self._start_multicast, multicast))
        if is_new and self.program.ask:
            for name in WAITS.values():
                self._runs.note(0, name, 0.0, at_ns, run)
        if is_new and start_command["settle"]:
            self._loop.at(at_ns, partial(self._record_initial_bytes, run))
        for node in self.nodes:
            if node.crash_description:
                self._report(
                    {"is": "error", "node": node.number, "run": run, "text": node.crash_description}
                )
            if is_new and not start_command["messages"]:
                # Records the hosts that the program already considers dead. A run without
                # multicasts starts a new group, so no earlier run has counted them.
                for other in sorted(node.suspected):
                    self._runs.note(node.number, FAILED, other, at_ns - 1, run)

    def _record_initial_bytes(self, run: int, _due_ns: int) -> None:
        self._initial_sent_bytes[run] = [node.sent_bytes.total() for node in self.nodes]

    def _end_run(self, run: int) -> None:
        """Records the totals of a run, and voids it if a source has not multicast."""
        now_ns = monotonic_ns()
        for node, before in zip(self.nodes, self._initial_sent_bytes.pop(run, ()), strict=False):
            self._runs.note(node.number, SENT_BYTES, node.sent_bytes.total() - before, now_ns, run)
        if self._reports_failures and not self._needs_deliveries(run):
            self._runs.mark_detection_only(run, now_ns)
        elif run in self._runs.active:
            for node in self.nodes:
                if node.incarnation and not node.state.is_paused:
                    self._check_commands(node, run, now_ns)
        self._diagnosis.end_run(run, now_ns)
        self._runs.end([run])

    def _check_commands(self, node: HostProgram, run: int, now_ns: int) -> None:
        """Voids a run if the node has not read all its commands to multicast, or has printed no id
        for one of its multicasts."""
        without_id = self._runs.list_unnamed(node.number)
        if node.unsent:
            self._void_run(node, run, FULL)
        elif any(each.run == run and now_ns - each.due_ns > ID_TIMEOUT_NS for each in without_id):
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
        if node.incarnation is None or multicast.run not in self._runs.active:
            return
        values = {**node.values, "id": multicast.id, "payload": "x" * multicast.payload_bytes}
        now_ns = monotonic_ns()
        self._runs.tell(multicast, now_ns)
        self._last_multicast[node.number] = multicast
        if not self._reports_failures or self._needs_deliveries(multicast.run):
            self._diagnosis.note_order(multicast)
        if self.program.multicast:
            words = self.program.fill_placeholders(self.program.multicast, values)
            self._commands.run(node, words, partial(self._finish_multicast, node, multicast))
        elif why := node.tell(values):
            if not self._reports_failures or self._needs_deliveries(multicast.run):
                self._void_run(node, multicast.run, why)
        else:
            self._runs.accept(multicast, now_ns)
            if "sent" in self.program.patterns:
                self._runs.await_id(multicast)
            if node.unsent:
                self._loop.forget(node.incarnation.stdin)
                self._loop.write(
                    node.incarnation.stdin, partial(self._write_stdin, node, multicast.run)
                )

    def _write_stdin(self, node: HostProgram, run: int, _now_ns: int) -> None:
        """Writes more of the commands that did not fit into a program's standard input."""
        assert node.incarnation is not None
        is_needed = run in self._runs.active and node.state.phase is Phase.RUNNING
        if not node.flush_stdin() and is_needed:
            self._void_run(node, run, CLOSED)
        if not node.unsent:
            self._loop.forget(node.incarnation.stdin)

    def _finish_multicast(self, node: HostProgram, multicast: Multicast, result: Result) -> None:
        """Handles the result of a command to multicast: records the multicast as accepted, or voids
        its run if the command failed."""
        if node.incarnation is None or node.state.is_paused:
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
        """Queues a report to the runner, which is sent after this iteration of the loop."""
        self._unsent_reports.append(message)

    def _send_reports(self) -> None:
        while self._unsent_reports:
            try:
                self._channel.send(
                    json.dumps(self._unsent_reports[:MAX_REPORTS_PER_MESSAGE]).encode()
                )
            except BlockingIOError:
                return
            except ConnectionError:  # the runner is gone, which the next read will notice
                self._unsent_reports.clear()
                return
            del self._unsent_reports[:MAX_REPORTS_PER_MESSAGE]

    def _handle_command(self, _now_ns: int) -> None:
        """Carries out one command of the runner, or ends if the runner is gone."""
        try:
            data, descriptors, _, _ = socket.recv_fds(self._channel, COMMAND_BYTES, MAX_DESCRIPTORS)
        except ConnectionResetError:  # the runner closed the socket before it read all reports
            data = b""
        if not data:
            self._is_runner_gone = True
            return
        command = json.loads(data)
        nodes = command["nodes"]
        addressed = self.nodes if nodes is None else [self.nodes[node] for node in nodes]
        action = command["do"]
        if action == "spawn":
            for node, namespace in zip(addressed, descriptors, strict=True):
                self._lifecycle.queue_start(node, namespace)
        elif action == "signal":
            for node in addressed:
                self._lifecycle.send_signal(node, command["number"])
        elif action == "start":
            for start_command in command["runs"]:
                self._begin_run(start_command, start_command.get("at_ns", command.get("at_ns")))
        elif action == "stop":
            for run in command["runs"]:
                self._end_run(run)
        elif action == "leave":
            for node in addressed:
                self._lifecycle.leave(node)
        elif action == "renew":
            for node in addressed:
                node.needs_reset = True
        elif action == "exit":
            self._lifecycle.shut_down()

    def close(self) -> None:
        """Kills all remaining programs, and sends the last reports."""
        for node in self.nodes:
            self._lifecycle.kill_host(node)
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
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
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
    make_node: Callable[..., HostProgram] = HostProgram
    if program.speaks:
        request_short_time_slices()  # each message passes through this process twice
        overlay_name = str(program.options[description.NEIGHBOURS])
        make_node = partial(
            MaelstromNode, Cluster(addresses, program.ports[0], program.wires, overlay_name)
        )
    nodes = [
        make_node(program, group, node, options.control, options.trace, options.seed)
        for node in range(len(hosts))
    ]
    _provide_payload(nodes, options.payload_bytes, options.control)
    channel = socket.socket(fileno=0)
    channel.setblocking(False)
    shared_trace = SharedTrace(f"{options.trace}/{options.number}{SUFFIX}")
    driver = Driver(channel, nodes, shared_trace)
    try:
        driver.serve()
    finally:
        driver.close()
        shared_trace.close()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
