"""The loop for a batch of emulated multicasts: starts each of them, carries out faults, and ends
it.

A run ends when all its correct nodes have the multicast, no fault will bring more nodes back, the
lingering time has passed, and a protocol that stops by itself has stopped.
It ends at its `Horizon` at the latest.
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
from testbed.runner.emulation._ending import Ending

PATIENCE_S = 0.02
"""The longest wait for a message from the agents. A longer one would delay the notice of a
death."""


class Dissemination:
    """One batch in a running session."""

    def __init__(
        self, session: Session, batch: Batch, cell: Cell, round_s: float, progress: Progress
    ) -> None:
        self.player = FaultInjector(session, cell.faults, batch.timeline, round_s)
        self._ending = Ending(session, cell, round_s, self.player)
        self._session = session
        self._batch = batch
        self._nodes = cell.nodes
        self._progress = progress
        self._round_ns = round_s * 1e9
        self._horizons = {run: Horizon(cell, round_s) for run in batch.runs}
        self._linger_ns = int(cell.run.linger_rounds * round_s * 1e9)
        self._at_once, self._pause_s = len(batch.replicates), spacing_s(cell)
        if fixed := fixed_concurrency(cell):
            self._at_once = min(fixed, self._at_once)
            self._pause_s = round_s / self._at_once
        self._interfere = runs_interfere(cell)
        self._waiting = deque(batch.replicates)
        self._active: dict[int, Replicate] = {}
        self._has: dict[int, set[int]] = {}
        self._had: dict[int, set[int]] = {}
        """As `_has`, with the nodes that have forgotten the multicast."""
        self._forgets = _protocol_traits.forgets(cell)
        self._complete_ns: dict[int, int] = {}

    def play(self, start: Callable[[list[Replicate]], None], over: Callable[[int], None]) -> None:
        """Runs the batch to its end. Its faults last until the caller ends the `player`.

        `start` orders runs and notes their start. `over` gets the number of runs that have just
        ended.
        """
        self.player.begin()
        if self._batch.timeline.settled:
            # One new multicast at a time keeps the load even.
            next_start = time.monotonic()
            while self._waiting or self._active:
                if len(self._active) < self._at_once and time.monotonic() >= next_start:
                    self._begin(start, 1)
                    next_start = time.monotonic() + self._pause_s
                self._listen(self._pause_s)
                over(self._stop())
        else:
            self._begin(start, len(self._waiting))
            while self._active:
                self._listen(self.player.next_s - self.player.seconds())
                self.player.advance()
                self._forget()
                over(self._stop())

    def _begin(self, start: Callable[[list[Replicate]], None], count: int) -> None:
        started = [self._waiting.popleft() for _ in range(min(count, len(self._waiting)))]
        if started:
            if self._interfere and not self._active:  # the last run must leave no trace on links
                self._session.wait_until_idle()
                self._session.shaping.redraw_states()
            start(started)
            self.player.start_ns = self._batch.replicates[0].start_ns
        for replicate in started:
            self._active[replicate.order.run] = replicate
            self._has[replicate.order.run] = set()
            self._had[replicate.order.run] = set()

    def _listen(self, patience_s: float) -> None:
        for run, node in self._session.infections(max(0.0, min(patience_s, PATIENCE_S))):
            if run in self._active:
                self._has[run].add(node)
                self._had[run].add(node)
                fraction = len(self._had[run]) / self._nodes
                self.player.playback.reached(fraction, self.player.seconds())
                rounds = (self._session.now_ns() - self._active[run].start_ns) / self._round_ns
                self._progress.reached(run, len(self._has[run]), self._nodes, rounds)
        if self._progress.wants_core():
            _, counts = self._session.sample_core()
            self._progress.crossed(sum(count.packets for count in counts))
        for death in self._session.deaths():
            for replicate in self._active.values():
                replicate.reasons.append(death)

    def _forget(self) -> None:
        for nodes in self._has.values() if self._forgets else ():
            nodes -= self.player.restarted
        self.player.restarted.clear()

    def _stop(self) -> int:
        """Ends the runs that are over; returns their number."""
        now_ns = self._session.now_ns()
        ended = []
        for run, replicate in self._active.items():
            mine = self.player.state.correct(self._batch.source(replicate))
            whole = not self.player.playback.returning and mine <= self._has[run]
            if whole:
                # Sources report their multicast while they prepare, before the run starts.
                self._complete_ns.setdefault(run, max(now_ns, replicate.start_ns))
            else:
                self._complete_ns.pop(run, None)
            enough = now_ns >= self._complete_ns.get(run, now_ns + 1) + self._linger_ns
            horizon, since_ns = self._horizons[run], now_ns - replicate.start_ns
            if whole:
                late = since_ns > horizon.end_ns
            else:
                due = since_ns > horizon.next_ns
                late = due and not horizon.check(
                    len(self._has[run]),
                    self.player.state,
                    self._ending.waits(replicate, horizon, now_ns),
                )
            over = (enough or late) and not (
                whole and self._ending.waits(replicate, horizon, now_ns)
            )
            if over or replicate.reasons:
                replicate.faulty = frozenset(range(self._nodes)) - mine
                self._ending.end(replicate, now_ns)
                ended.append(run)
        if ended:
            self._session.stop(ended)
            for run in ended:
                del self._active[run], self._has[run], self._had[run]
                self._complete_ns.pop(run, None)
        return len(ended)
