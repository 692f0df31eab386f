"""Tells the user early if a program cannot work, or if its figures may mislead.

It watches the programs until the first multicast has reached another host. The runner's
`ProgramFindings` gets these kinds of report:

    broken    a certain cause, which ends the session
    stalled   a run has ended, and nothing has spread so far
    spread    a multicast has reached another host
    unready   the time to get ready is over, and no line has matched
    caveat    the figures may mislead
    warning   a possible cause, for the user who waits
"""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from testbed.emulator.programs import pseudo_terminal
from testbed.emulator.programs.causes import (
    ONLY_MEMBERS,
    UNREAD,
    Cause,
    Certainty,
    Evidence,
    read_host_counters,
)
from testbed.emulator.programs.deliveries import Multicast, ProgramRun, Runs
from testbed.emulator.programs.node import HostProgram
from testbed.emulator.programs.packet_watch import PacketWatch

CHECK_NS = 1_000_000_000
"""The time between two checks. A run that is shorter proves nothing."""
OVERDUE_NS = 2 * CHECK_NS
"""The time after which a multicast that has reached nobody is examined. A program that only
sends in its rounds gets at least two of them."""
SLOW_NS = 8 * CHECK_NS
"""The time after which mere silence earns a warning. Working programs may take seconds."""
FEWEST_BLOCKS = 3
"""One or two pieces of output may have the size of a buffer by chance."""
PROMPT_NS = 10_000_000
"""A source that prints its multicast so soon after the command has not held the line back."""


class Diagnosis:
    """Decides when to look for a cause, and reports each kind of finding once."""

    def __init__(
        self,
        nodes: Sequence[HostProgram],
        runs: Runs,
        report: Callable[[dict[str, Any]], None],
    ) -> None:
        self._nodes, self._runs, self._report = nodes, runs, report
        self._program = nodes[0].program
        self._watch, self._evidence = PacketWatch(), Evidence(nodes)
        self._awaited: Multicast | None = None
        self._subnets: dict[int, frozenset[tuple[str, ...]]] = {}
        """Each host's destinations and gateways, which are the same within a subnet."""
        self._crosses_routers = False
        self._is_answered = False
        """Whether the patterns have found a multicast in an answer to `ask`."""
        self._said: set[object] = set()
        self._checked_ns = self._deliveries = self._blocks = self._late_ends = 0
        self._source_reports = self._prompt_blocks = 0
        self._buffering = ""
        """The latest host that printed a delivery in a block."""
        self._overdue_ns = max(OVERDUE_NS, 2 * (self._program.period_s or 0) * 1e9)

    @property
    def _is_needed(self) -> bool:
        return not (self._runs.has_spread or self._program.speaks or len(self._nodes) < 2)

    def add(self, node: HostProgram) -> None:
        """Watches a program that is about to start. The caller must be in its network namespace."""
        routes = Path("/proc/thread-self/net/route").read_text().splitlines()
        self._subnets[node.number] = frozenset(tuple(row.split()[1:3]) for row in routes)
        if self._is_needed:
            self._watch.add(node.number)

    def note_order(self, multicast: Multicast) -> None:
        self._awaited = self._awaited or multicast

    def note_unready(self, node: HostProgram) -> None:
        """Reports if a host has timed out while getting ready, and the awaited pattern has matched
        on no host."""
        if node.up:
            is_unmatched = not any(each.known or each.setup_commands for each in self._nodes)
        else:
            is_unmatched = "ready" in self._program.patterns and not any(n.up for n in self._nodes)
        if is_unmatched:
            self._send("unready", "unready")

    def explain_unready(self, node: HostProgram, others: int) -> str:
        """Says why a program is not ready, with the likely cause if the programs cannot reach each
        other. `others` is the number of hosts that it should know."""
        cause = self._evidence.find_network_cause() if self._is_needed else None
        return node.explain_not_ready(others) + (f" (likely cause: {cause.text})" if cause else "")

    def note_polled_delivery(self, id: str) -> None:
        if self._is_needed and self._awaited:
            self._is_answered |= id == self._runs.get_program_id(self._awaited)

    def note_delivery(self, node: HostProgram, source_wait_ns: int | None) -> None:
        """`source_wait_ns` is the time since the command, if a source prints its own multicast."""
        self._deliveries += 1
        if source_wait_ns is not None:
            self._source_reports += 1
            self._prompt_blocks += node.in_block and source_wait_ns < PROMPT_NS
        if node.in_block:
            self._blocks += 1
            self._buffering = node.name
        self._late_ends += node.ends_late
        if self._is_habit(self._late_ends):
            self._send("broken", "broken", f"{node.name} {pseudo_terminal.LATE_NEWLINES}")

    def _is_habit(self, deliveries: int) -> bool:
        """Returns whether so many deliveries are most of all, and too many for chance."""
        return deliveries >= FEWEST_BLOCKS and 2 * deliveries > self._deliveries

    def check_progress(self, now_ns: int) -> None:
        """Samples some packets, and checks for problems once a second. The driver calls it many
        times a second."""
        if self._is_needed:
            id = self._runs.get_program_id(self._awaited) if self._awaited else ""
            for number, packet in self._watch.sample():
                self._evidence.record_packet(number, packet, id)
        else:
            self._watch.close_some()
        if now_ns - self._checked_ns < CHECK_NS:
            return
        self._checked_ns = now_ns
        if node := next((each for each in self._nodes if each.lacks_terminal), None):
            self._warn("terminal", f"{node.name} {pseudo_terminal.NONE_LEFT}")
        oldest = next(iter(self._runs.active.values()), None)
        if oldest and now_ns - oldest.at_ns > OVERDUE_NS:
            self._check_run(oldest, now_ns, is_over=False)
            self._check_broadcasts(oldest)
        elif self._is_needed and not oldest and not all(node.ready for node in self._nodes):
            self._check_start(now_ns)

    def end_run(self, number: int, now_ns: int) -> None:
        # A long report with each delivery looks like a full buffer, but appears at once.
        has_long_reports = 2 * self._prompt_blocks > self._source_reports
        # Not earlier, because one burst of a stream's deliveries may also look like a block.
        if self._is_habit(self._blocks) and not has_long_reports:
            self._send("broken", "broken", f"{self._buffering} {pseudo_terminal.BUFFERS}")
        if self._runs.has_spread:
            self._send("spread", "spread")
        elif self._evidence.receivers:  # a failure detector spreads no multicast
            self._send("reachable", "reachable")
        run = self._runs.active.get(number)
        if run and now_ns - run.at_ns >= CHECK_NS:
            self._check_run(run, now_ns, is_over=True)
        if run:
            self._check_broadcasts(run)
        if self._awaited and self._awaited.run == number:
            self._awaited = None

    def _check_start(self, now_ns: int) -> None:
        started = [node for node in self._nodes if node.incarnation]
        if not started or any(node.known or (node.up and node.setup_commands) for node in started):
            return
        if now_ns - max(node.started_ns for node in started) < SLOW_NS:  # ports may still open
            return
        node = next((each for each in started if not each.ready), None)
        if node is None:
            return
        # A description that names no port lets no host come up, wherever the programs listen.
        has_evidence = any(each.up for each in started) or self._evidence.find_base_port()
        if has_evidence and (cause := self._evidence.find_network_cause()):
            self._report_cause(cause, now_ns)
        if "start" not in self._said:
            why = node.explain_not_ready(len(self._nodes) - 1)
            self._warn("start", f"still waiting for {node.name} to be ready: {why}")

    def _check_run(self, run: ProgramRun, now_ns: int, *, is_over: bool) -> None:
        if not self._is_needed:
            return
        awaited = self._awaited
        if awaited is None:  # a failure detector
            if cause := self._evidence.find_network_cause():
                self._report_cause(cause, now_ns, is_over)
            return
        source, waited_ns = self._nodes[awaited.source], now_ns - awaited.due_ns
        is_due = waited_ns >= (CHECK_NS if is_over else self._overdue_ns)
        has_pause = any(node.state.is_paused for node in self._nodes)
        if awaited.run != run.number or not is_due or not source.ready or has_pause:
            return
        id = self._runs.get_program_id(awaited)
        cause = self._evidence.find_network_cause(id)
        if not cause and source.has_unread_order:
            has_read = self._runs.sources_report or self._runs.has_names
            sure = Certainty.LIKELY if has_read else Certainty.UNLESS_SLOW
            reports_members = not {"joined", "failed"}.isdisjoint(self._program.patterns)
            only_members = reports_members and not self._program.promises_deliveries
            hint = f"; {ONLY_MEMBERS}" if only_members else ""
            cause = Cause(f"{source.name} {UNREAD}{hint}", sure)
        if not cause and awaited in self._runs.list_unnamed(source.number):
            sure = Certainty.LIKELY if self._runs.has_names else Certainty.UNLESS_SLOW
            cause = Cause(f"{source.name} {source.describe_missing_id()}", sure)
        any_report = self._runs.sources_report or self._is_answered
        cause = cause or self._evidence.find_output_cause(source, id, any_report)
        if cause and (is_over or waited_ns > SLOW_NS or cause.certainty is not Certainty.POSSIBLE):
            self._report_cause(cause, now_ns, is_over)

    def _check_broadcasts(self, run: ProgramRun) -> None:
        """Warns if a program sends IP broadcasts or IP multicasts, and no host of another subnet
        has delivered its message so far."""
        if not run.has or self._crosses_routers or "broadcasts" in self._said:
            return
        first, ids = next(iter(run.has.items()))
        beyond = [node for node, each in self._subnets.items() if each != self._subnets[first]]
        self._crosses_routers = any(ids.intersection(run.has.get(node, ())) for node in beyond)
        sent = (
            read_host_counters(self._nodes[first]) if beyond and not self._crosses_routers else {}
        )
        if sent.get("OutBcastPkts") or sent.get("OutMcastPkts"):
            kind = "broadcasts" if sent["OutBcastPkts"] else "IP multicasts"
            self._warn(
                "broadcasts",
                f"{self._nodes[first].name} sends {kind}, which routers do not forward, and no "
                "host in another subnet has received a message so far; for a single LAN, choose "
                "the topology star with subnets = 1",
            )

    def _report_cause(self, cause: Cause, now_ns: int, is_over: bool = False) -> None:
        """Reports a cause as an error or as a warning. `is_over` says whether its run has ended."""
        certainty, whole_text = cause.certainty, cause.text + cause.lines_to_paste
        if certainty is Certainty.CERTAIN or (
            certainty is Certainty.UNLESS_LATE and self._has_had_time_to_start(now_ns)
        ):
            self._send("broken", "broken", whole_text)
            return
        if is_over:
            facts = {
                "is_certain": certainty is Certainty.UNLESS_SLOW,
                "may_start_late": certainty is Certainty.UNLESS_LATE,
                "packets_arrive": bool(self._evidence.receivers),
            }
            self._send("stalled", ("stalled", certainty), whole_text, **facts)
        self._send(
            "warning", certainty, f"no multicast has reached another host so far: {whole_text}"
        )

    def _has_had_time_to_start(self, now_ns: int) -> bool:
        """Returns whether the time to get ready is over on every host."""
        last_start_ns = max(node.started_ns for node in self._nodes)
        return now_ns - last_start_ns > self._program.ready_limit_s(len(self._nodes)) * 1e9

    def _warn(self, topic: str, text: str) -> None:
        self._send("warning" if topic == "start" else "caveat", topic, text)

    def _send(self, kind: str, topic: object, text: str = "", **facts: bool) -> None:
        if self._said.isdisjoint({topic, "broken"}):
            self._said.add(topic)
            if text and kind != "stalled":
                self._nodes[0].log(text)
            text = f"program {self._program.name}: {text}"
            self._report({"is": "diagnosis", "node": 0, "kind": kind, "text": text, **facts})
