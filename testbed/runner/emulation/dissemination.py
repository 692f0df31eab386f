"""Runs a batch of emulated multicasts in real time: starts them, injects faults, and stops them.

A run is complete when all *correct* nodes (those that are up and connected to the source) have the
multicast, and no failed node will come back. Its `Horizon`, which is its time limit, decides when
it ends. A *batch* is a group of runs that share their faults, and a *session* is a running network
with its agents. The fault injector's `playback` tracks the fault steps that are still to come.

A node is *infected* once it has the multicast.
"""

import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.experiment import Cell
from testbed.experiment.plan.batches import Batch
from testbed.experiment.plan.horizon import Horizon, Phase, RunStatus
from testbed.experiment.plan.link_state import find_fixed_concurrency, runs_interfere
from testbed.experiment.plan.run_records import RunRecord, compute_spacing_s
from testbed.experiment.probes import protocol_traits
from testbed.progress import Progress
from testbed.runner.emulation.end_detector import EndDetector
from testbed.runner.emulation.load_meter import LoadMeter

POLL_TIMEOUT_S = 0.02
"""The longest wait for a message from the agents. With a longer one, the death of an agent would be
noticed later."""


@dataclass
class _ActiveRun:
    """A run that has started and not ended yet."""

    record: RunRecord
    horizon: Horizon
    infected: set[int] = field(default_factory=set)
    """The nodes that have the multicast."""
    ever_infected: set[int] = field(default_factory=set)
    """The nodes that ever had the multicast, even if they lost it in a restart."""


class Dissemination:
    """Runs one batch of multicasts in a session."""

    def __init__(
        self,
        session: Session,
        batch: Batch,
        cell: Cell,
        round_s: float,
        meter: LoadMeter,
        progress: Progress,
    ) -> None:
        self.fault_injector = FaultInjector(session, cell.faults, batch.timeline, round_s)
        self._end_detector = EndDetector(session, cell, round_s, self.fault_injector)
        self._session = session
        self._batch = batch
        """The runs to execute, with the timeline of their faults."""
        self._node_count = cell.nodes
        self._meter = meter
        self._progress = progress
        self._round_ns = round_s * 1e9
        self._concurrency, self._spacing_s = len(batch.run_records), compute_spacing_s(cell)
        if user_concurrency := find_fixed_concurrency(cell):
            self._concurrency = min(user_concurrency, self._concurrency)
            self._spacing_s = round_s / self._concurrency
        self._runs_interfere = runs_interfere(cell)
        """Whether a run can leave state on the links, such as a queue, that affects the next
        run."""
        self._waiting_runs = deque(batch.run_records)
        self._active_runs: dict[int, _ActiveRun] = {}
        self._forgets_on_restart = protocol_traits.forgets_on_restart(cell)
        """Whether a node loses its multicasts when it restarts."""

    def run(
        self, start_on_agents: Callable[[list[RunRecord]], None], on_end: Callable[[int], None]
    ) -> None:
        """Runs the batch to its end. Its faults last until the caller ends the `fault_injector`.

        If no fault occurs after the start, the runs start one by one. Otherwise they start
        together, so that each fault hits all of them at the same point.

        `start_on_agents` starts runs and records their start time. `on_end` gets the number of runs
        that have just ended.
        """
        self.fault_injector.begin()
        if self._batch.timeline.is_static:  # no fault occurs after the start
            # One new multicast at a time keeps the load even.
            next_start_s = time.monotonic()
            while self._waiting_runs or self._active_runs:
                if len(self._active_runs) < self._concurrency and time.monotonic() >= next_start_s:
                    self._start_runs(start_on_agents, 1)
                    next_start_s = time.monotonic() + self._spacing_s
                self._poll_agents(self._spacing_s)
                on_end(self._stop_finished_runs())
        else:
            self._start_runs(start_on_agents, len(self._waiting_runs))
            while self._active_runs:
                # Poll at most until the next fault step is due.
                self._poll_agents(self.fault_injector.next_s - self.fault_injector.seconds())
                self.fault_injector.advance()
                self._forget_restarted_nodes()
                on_end(self._stop_finished_runs())

    def _start_runs(self, start_on_agents: Callable[[list[RunRecord]], None], count: int) -> None:
        new_runs = [
            self._waiting_runs.popleft() for _ in range(min(count, len(self._waiting_runs)))
        ]
        if new_runs:
            # The previous run must leave no state on the links.
            if self._runs_interfere and not self._active_runs:
                self._session.wait_until_idle()
                # Randomize the state of each link's loss model, such as being in a burst.
                self._session.shaping.redraw_states()
            start_on_agents(new_runs)
            self.fault_injector.start_ns = self._batch.run_records[0].start_ns
            if new_runs[0] is self._batch.run_records[0]:
                self._meter.begin_time_series(new_runs[0])
        for record in new_runs:
            self._active_runs[record.start_command.run] = _ActiveRun(
                record, Horizon.for_run(record)
            )

    def _poll_agents(self, timeout_s: float) -> None:
        """Records the infections that agents report within `timeout_s`, and updates the progress
        display. The death of an agent voids all active runs. Also reads the core's counters when
        that is due."""
        timeout_s = min(timeout_s, (self._meter.due_ns - self._session.now_ns()) / 1e9)
        for number, node in self._session.infections(max(0.0, min(timeout_s, POLL_TIMEOUT_S))):
            if run := self._active_runs.get(number):
                run.infected.add(node)
                run.ever_infected.add(node)
                infected_ratio = len(run.ever_infected) / self._node_count
                # Some faults are triggered when a given fraction of the nodes is infected.
                self.fault_injector.playback.reached(infected_ratio, self.fault_injector.seconds())
                rounds = (self._session.now_ns() - run.record.start_ns) / self._round_ns
                self._progress.reached(number, len(run.infected), self._node_count, rounds)
        self._meter.read_if_due(self.fault_injector.next_s - self.fault_injector.seconds())
        self._meter.show_core_load(self._progress)
        for death in self._session.deaths():
            for run in self._active_runs.values():
                run.record.void_reasons.append(death)

    def _forget_restarted_nodes(self) -> None:
        """Counts restarted nodes as uninfected again, if the protocol loses its state in a
        restart."""
        if self._forgets_on_restart:
            for run in self._active_runs.values():
                run.infected -= self.fault_injector.restarted
        self.fault_injector.restarted.clear()

    def _stop_finished_runs(self) -> int:
        """Ends the runs that are over; returns their number."""
        now_ns = self._session.now_ns()
        ended_runs = []
        for number, run in self._active_runs.items():
            record = run.record
            correct_nodes = self.fault_injector.state.correct(self._batch.source(record))
            # A source reports its own delivery before the run's start time. Without the first
            # condition, a run could therefore be complete before it has started.
            is_complete = (
                now_ns >= record.start_ns
                and not self.fault_injector.playback.has_pending_recovery
                and correct_nodes <= run.infected
            )
            is_sending = partial(self._end_detector.is_sending, record, now_ns)
            status = RunStatus(
                now_ns, len(run.infected), is_complete, self.fault_injector.state, is_sending
            )
            if run.horizon.update(status) is Phase.ENDED or record.void_reasons:
                # Record the nodes that are down or disconnected from the source.
                record.faulty = frozenset(range(self._node_count)) - correct_nodes
                self._end_detector.record_end(record, now_ns)
                ended_runs.append(number)
        if ended_runs:
            self._session.stop(ended_runs)
            for number in ended_runs:
                del self._active_runs[number]
        return len(ended_runs)
