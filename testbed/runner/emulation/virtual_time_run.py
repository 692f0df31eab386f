"""Runs one emulated multicast or stream to its end in virtual time (`clock = "skip"`).

The clock advances only on command, and skips idle time. Each decision is taken at the same instant
as in `testbed.runner.simulation.workloads`, so that emulation and simulation give the same records.

A run's `Horizon` decides when it ends: the multicast is first `SPREADING`, and then the run is
`LINGERING` for a few rounds after the last delivery. A run is *quiet* if no datagram is in flight,
and no node will send one. It waits for that if `start_command.until_quiet` is set. The fault
injector's `playback` tracks which of the planned faults and recoveries are still to come.
"""

from math import inf

from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.emulator.hosts.skip_command import Skip
from testbed.experiment.plan.batches import Batch
from testbed.experiment.plan.horizon import Horizon, Phase, RunStatus
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.probes import protocol_traits
from testbed.progress import Progress
from testbed.runner.emulation.load_meter import LoadMeter


class VirtualTimeRun:
    """Advances the virtual clock for one run that has already started. Times are nanoseconds on the
    agents' clock."""

    def __init__(
        self,
        session: Session,
        batch: Batch,
        record: RunRecord,
        fault_injector: FaultInjector,
        meter: LoadMeter,
        progress: Progress,
    ) -> None:
        assert session.virtual_clock_driver is not None
        self._session, self._clock = session, session.virtual_clock_driver
        self._record = record
        self._fault_injector = fault_injector
        self._meter = meter
        self._progress = progress
        self._source = batch.source(record)
        self._is_stream = record.cell.run.kind == "stream"
        self._forgets_on_restart = not self._is_stream and protocol_traits.forgets_on_restart(
            record.cell
        )
        self._faults_await_infections = any(
            step.infected is not None for step in batch.timeline.steps
        )
        """Whether a fault is triggered when some fraction of the nodes has the multicast."""
        self._done_nodes: set[int] = set()
        """The nodes that have the multicast, or have *settled* the stream: they have delivered each
        of its multicasts or declared it lost."""
        self._ever_done_nodes: set[int] = set()
        """The same, including the nodes that lost the multicast in a restart."""

    def run_to_end(self) -> None:
        """Advances the clock until the run is over, and stops the run."""
        record, horizon = self._record, Horizon.for_run(self._record)
        self._meter.begin_time_series(record)
        is_complete = False
        while horizon.phase in (Phase.SPREADING, Phase.LINGERING):
            if is_complete:
                self._advance_clock(horizon.next_ns)
            else:
                is_complete = self._advance_until_complete(horizon.next_ns)
            if record.void_reasons:
                break
            done_nodes, faults = self._count_done_nodes(), self._fault_injector.state
            horizon.update(
                RunStatus(self._clock.now_ns, done_nodes, is_complete, faults, self._is_sending)
            )
        if record.start_command.until_quiet and self._advance_clock(horizon.next_ns, "quiet"):
            record.note_quiet(self._clock.last_message_ns)
        record.stop_ns = self._clock.now_ns
        # Record the failed nodes. For a single multicast, these are all but the *correct* nodes,
        # which are up and connected to the source.
        record.faulty = self._fault_injector.faulty
        if not self._is_stream:
            correct = self._fault_injector.state.correct(self._source)
            record.faulty = frozenset(range(record.cell.nodes)) - correct
        self._session.stop([record.start_command.run])

    def warm_up(self) -> None:
        """Advances the clock to just before the first multicast of a stream."""
        self._advance_clock(self._record.start_ns - 1)

    def _advance_until_complete(self, until_ns: int) -> bool:
        """Advances the clock until the run is complete, at most to `until_ns`. Returns whether it
        is complete."""
        if not self._is_stream:
            return self._advance_clock(until_ns, "infected")
        is_complete = self._advance_clock(until_ns, "settled")
        if is_complete:
            self._advance_clock(self._clock.now_ns)  # the remaining events of this instant
        return is_complete

    def _is_sending(self) -> bool:
        """Returns whether the protocol stops by itself, and has not stopped yet."""
        if not self._record.start_command.until_quiet:
            return False
        return not self._advance_clock(self._clock.now_ns, "quiet")

    def _advance_clock(self, until_ns: int, goal: str = "") -> bool:
        """Advances the clock to `until_ns`, and injects the faults and reads the core when they are
        due. Returns true if the `goal` ("infected", "settled" or "quiet") is reached first. The
        clock of a void run does not advance."""
        self._collect_reports()
        is_after_reading = False
        while not self._record.void_reasons:
            due_ns = min(self._find_next_fault_ns(), self._meter.due_ns)
            awaited = self._find_awaited_nodes(goal)
            # `before` stops ahead of the events at the target time, so that the fault or reading
            # comes first. A skip ends early if too many packets are in flight, and `continues`
            # reuses the previous skip's limit on them. `pauses` also stops at each new infection,
            # which may trigger a fault.
            skip = Skip(
                int(min(due_ns, until_ns)),
                before=due_ns <= until_ns,
                continues=is_after_reading,
                goal="" if awaited is None else goal,
                awaited=sorted(awaited or ()),
                pauses=self._faults_await_infections and goal == "infected",
            )
            self._session.skip_to(skip, self._collect_reports)
            self._collect_reports()
            if self._record.void_reasons:
                break
            if self._clock.reached and self._find_awaited_nodes(goal) is not None:
                return True
            is_after_reading = self._meter.due_ns <= self._clock.now_ns
            if is_after_reading:
                self._meter.read_if_due()
            elif self._find_next_fault_ns() <= self._clock.now_ns:
                self._inject_due_faults()
            elif self._clock.now_ns >= until_ns or goal == "quiet":
                # A wait for silence ends early if the number of packets in flight keeps growing.
                break
        return False

    def _find_next_fault_ns(self) -> float:
        next_s = self._fault_injector.next_s
        if next_s == inf:
            return inf
        return max(self._clock.now_ns, self._record.start_ns + round(next_s * 1e9))

    def _inject_due_faults(self) -> None:
        self._fault_injector.advance()
        if self._forgets_on_restart:
            self._done_nodes -= self._fault_injector.restarted
        self._fault_injector.restarted.clear()
        self._collect_reports()

    def _find_awaited_nodes(self, goal: str) -> set[int] | None:
        """Returns the nodes that have yet to reach the goal. Returns None if a multicast must also
        wait for a failed node to come back."""
        if goal not in ("infected", "settled"):
            return set()
        if self._is_stream:
            return (
                set(range(self._record.cell.nodes)) - self._done_nodes - self._find_exempt_nodes()
            )
        if self._fault_injector.playback.has_pending_recovery:
            return None
        return set(self._fault_injector.state.correct(self._source)) - self._done_nodes

    def _find_exempt_nodes(self) -> frozenset[int]:
        """Returns the failed nodes for which a stream does not wait."""
        if (
            self._fault_injector.playback.has_pending_recovery
            or not self._record.start_command.messages
        ):
            return frozenset()
        return self._fault_injector.faulty

    def _count_done_nodes(self) -> int:
        if self._is_stream:
            return len(self._done_nodes | self._find_exempt_nodes())
        return len(self._done_nodes)

    def _collect_reports(self) -> None:
        """Records the nodes that have received the multicast or finished the stream, and the
        failures of agents. Updates the progress display."""
        session, record = self._session, self._record
        infected, settled = session.infections(0), session.take_settled_nodes(0)
        reports = settled if self._is_stream else infected
        nodes = {node for run, node in reports if run == record.start_command.run}
        if nodes:
            self._done_nodes |= nodes
            self._ever_done_nodes |= nodes
            node_count, seconds = record.cell.nodes, self._fault_injector.seconds()
            # Some faults are triggered when a given fraction of the nodes has the multicast.
            self._fault_injector.playback.reached(len(self._ever_done_nodes) / node_count, seconds)
            rounds = seconds / record.start_command.round_s
            self._progress.reached(
                record.start_command.run, len(self._done_nodes), node_count, rounds
            )
        self._meter.show_core_load(self._progress)
        record.void_reasons += session.deaths()
        if session.skip_failure and not record.void_reasons:
            record.void_reasons.append(session.skip_failure)
