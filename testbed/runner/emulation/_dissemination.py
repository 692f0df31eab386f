"""The main loop for a batch of multicasts on hosts: starts them, injects faults, and ends them.

A run ends when all correct nodes (those that are up and connected) have the multicast, no failed
node will come back, `linger_rounds` have passed, and a protocol that stops by itself has stopped.
At the latest, it ends at its time limit, the `Horizon`.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable

from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.experiment import Cell, _protocol_traits
from testbed.experiment.batches import Batch
from testbed.experiment.horizon import Horizon
from testbed.experiment.link_state import fixed_concurrency, runs_interfere
from testbed.experiment.replicates import Replicate, spacing_s
from testbed.progress import Progress
from testbed.runner.emulation._ending import EndDetector

POLL_TIMEOUT_S = 0.02
"""The longest wait for a message from the agents. With a longer one, the death of an agent would be
noticed later."""


class Dissemination:
    """Runs one batch of multicasts in a session."""

    def __init__(
        self, session: Session, batch: Batch, cell: Cell, round_s: float, progress: Progress
    ) -> None:
        self.fault_injector = FaultInjector(session, cell.faults, batch.timeline, round_s)
        self._end_detector = EndDetector(session, cell, round_s, self.fault_injector)
        self._session = session
        self._batch = batch
        self._nodes = cell.nodes
        self._progress = progress
        self._round_ns = round_s * 1e9
        self._horizons = {run: Horizon(cell, round_s) for run in batch.runs}
        self._linger_ns = int(cell.run.linger_rounds * round_s * 1e9)
        self._concurrency, self._spacing_s = len(batch.replicates), spacing_s(cell)
        if user_concurrency := fixed_concurrency(cell):
            self._concurrency = min(user_concurrency, self._concurrency)
            self._spacing_s = round_s / self._concurrency
        self._runs_interfere = runs_interfere(cell)
        self._waiting = deque(batch.replicates)
        self._active: dict[int, Replicate] = {}
        self._infected: dict[int, set[int]] = {}
        """By run, the nodes that have the multicast."""
        self._ever_infected: dict[int, set[int]] = {}
        """By run, the nodes that ever had the multicast, even if they lost it in a restart."""
        self._forgets_on_restart = _protocol_traits.forgets(cell)
        self._completed_at_ns: dict[int, int] = {}

    def run(self, start: Callable[[list[Replicate]], None], on_end: Callable[[int], None]) -> None:
        """Runs the batch to its end. Its faults last until the caller ends the `fault_injector`.

        `start` starts runs and records their start time. `on_end` gets the number of runs
        that have just ended.
        """
        self.fault_injector.begin()
        if self._batch.timeline.settled:
            # One new multicast at a time keeps the load even.
            next_start = time.monotonic()
            while self._waiting or self._active:
                if len(self._active) < self._concurrency and time.monotonic() >= next_start:
                    self._start_runs(start, 1)
                    next_start = time.monotonic() + self._spacing_s
                self._poll_agents(self._spacing_s)
                on_end(self._stop_finished_runs())
        else:
            self._start_runs(start, len(self._waiting))
            while self._active:
                self._poll_agents(self.fault_injector.next_s - self.fault_injector.seconds())
                self.fault_injector.advance()
                self._forget_restarted_nodes()
                on_end(self._stop_finished_runs())

    def _start_runs(self, start: Callable[[list[Replicate]], None], count: int) -> None:
        started = [self._waiting.popleft() for _ in range(min(count, len(self._waiting)))]
        if started:
            # The previous run must leave no state on the links.
            if self._runs_interfere and not self._active:
                self._session.wait_until_idle()
                self._session.shaping.redraw_states()
            start(started)
            self.fault_injector.start_ns = self._batch.replicates[0].start_ns
        for replicate in started:
            self._active[replicate.order.run] = replicate
            self._infected[replicate.order.run] = set()
            self._ever_infected[replicate.order.run] = set()

    def _poll_agents(self, timeout_s: float) -> None:
        for run, node in self._session.infections(max(0.0, min(timeout_s, POLL_TIMEOUT_S))):
            if run in self._active:
                self._infected[run].add(node)
                self._ever_infected[run].add(node)
                fraction = len(self._ever_infected[run]) / self._nodes
                self.fault_injector.playback.reached(fraction, self.fault_injector.seconds())
                rounds = (self._session.now_ns() - self._active[run].start_ns) / self._round_ns
                self._progress.reached(run, len(self._infected[run]), self._nodes, rounds)
        if self._progress.wants_core():
            _, counts = self._session.sample_core()
            self._progress.crossed(sum(count.packets for count in counts))
        for death in self._session.deaths():
            for replicate in self._active.values():
                replicate.reasons.append(death)

    def _forget_restarted_nodes(self) -> None:
        for nodes in self._infected.values() if self._forgets_on_restart else ():
            nodes -= self.fault_injector.restarted
        self.fault_injector.restarted.clear()

    def _stop_finished_runs(self) -> int:
        """Ends the runs that are over; returns their number."""
        now_ns = self._session.now_ns()
        ended = []
        for run, replicate in self._active.items():
            correct_nodes = self.fault_injector.state.correct(self._batch.source(replicate))
            is_complete = (
                not self.fault_injector.playback.returning and correct_nodes <= self._infected[run]
            )
            if is_complete:
                # Sources report their multicast while they prepare, before the run starts.
                self._completed_at_ns.setdefault(run, max(now_ns, replicate.start_ns))
            else:
                self._completed_at_ns.pop(run, None)
            has_lingered = now_ns >= self._completed_at_ns.get(run, now_ns + 1) + self._linger_ns
            horizon, elapsed_ns = self._horizons[run], now_ns - replicate.start_ns
            if is_complete:
                is_past_horizon = elapsed_ns > horizon.end_ns
            else:
                is_check_due = elapsed_ns > horizon.next_ns
                is_past_horizon = is_check_due and not horizon.check(
                    len(self._infected[run]),
                    self.fault_injector.state,
                    self._end_detector.is_still_active(replicate, horizon, now_ns),
                )
            is_over = (has_lingered or is_past_horizon) and not (
                is_complete and self._end_detector.is_still_active(replicate, horizon, now_ns)
            )
            if is_over or replicate.reasons:
                replicate.faulty = frozenset(range(self._nodes)) - correct_nodes
                self._end_detector.record_end(replicate, now_ns)
                ended.append(run)
        if ended:
            self._session.stop(ended)
            for run in ended:
                del self._active[run], self._infected[run], self._ever_infected[run]
                self._completed_at_ns.pop(run, None)
        return len(ended)
