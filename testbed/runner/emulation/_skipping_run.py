"""Follows one multicast or one stream to its end, on hosts with `clock = "skip"`.

Each decision is taken at the same instant as in `testbed.runner.simulation._workloads`, so that
hosts and simulator have the same records.
"""

from __future__ import annotations

from math import inf

from testbed.emulator.hosts._skip_command import Skip
from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.experiment import _protocol_traits
from testbed.experiment.batches import Batch
from testbed.experiment.horizon import Horizon
from testbed.experiment.replicates import Replicate
from testbed.progress import Progress


class SkippingRun:
    """A run that has been started. Times are nanoseconds on the agents' clock."""

    def __init__(
        self,
        session: Session,
        batch: Batch,
        replicate: Replicate,
        faults: FaultInjector,
        progress: Progress,
    ) -> None:
        assert session.skipping is not None
        self._session, self._clock = session, session.skipping
        self._replicate = replicate
        self._faults = faults
        self._progress = progress
        self._source = batch.source(replicate)
        self._is_stream = replicate.cell.run.kind == "stream"
        self._forgets = not self._is_stream and _protocol_traits.forgets(replicate.cell)
        self._faults_await_infections = any(s.infected is not None for s in batch.timeline.steps)
        self._horizon = Horizon(replicate.cell, replicate.order.round_s)
        self._done: set[int] = set()
        """The nodes that have the multicast, or have settled the stream."""
        self._ever_done: set[int] = set()

    def follow(self) -> None:
        """Moves the clock until the run is over, and stops the run."""
        replicate, horizon, start_ns = self._replicate, self._horizon, self._replicate.start_ns
        goal = "settled" if self._is_stream else "infected"
        while not (is_complete := self._advance(start_ns + horizon.next_ns, goal)):
            is_at_work = not self._await_quiet(self._clock.now_ns) and replicate.order.until_quiet
            if replicate.reasons or not horizon.check(
                self._count_done(), self._faults.state, is_at_work
            ):
                break
        linger_ns = int(replicate.cell.run.linger_rounds * replicate.order.round_s * 1e9)
        if is_complete and (linger_ns or self._is_stream):
            self._advance(min(start_ns + horizon.end_ns, self._clock.now_ns + linger_ns))
        if self._await_quiet(start_ns + horizon.longest_ns if is_complete else self._clock.now_ns):
            replicate.note_quiet(self._clock.last_message_ns)
        replicate.stop_ns = self._clock.now_ns
        replicate.faulty = self._faults.faulty
        if not self._is_stream:
            correct = self._faults.state.correct(self._source)
            replicate.faulty = frozenset(range(replicate.cell.nodes)) - correct
        self._session.stop([replicate.order.run])

    def warm_up(self) -> None:
        """Moves the clock to the first multicast of a stream, but leaves that instant's events."""
        self._advance(self._replicate.start_ns - 1)

    def _await_quiet(self, until_ns: int) -> bool:
        """Returns whether the run is one that stops by itself, and has stopped by this time."""
        return self._replicate.order.until_quiet and self._advance(until_ns, "quiet")

    def _advance(self, until_ns: int, goal: str = "") -> bool:
        """Moves the clock to a time, with the steps of faults on the way. Returns true if the
        `goal` of a `Skip` is reached first. A void run stays where it is."""
        self._take_reports()
        while not self._replicate.reasons:
            step_ns = self._next_step_ns()
            has_step, awaited = step_ns <= until_ns, self._awaited(goal)
            skip = Skip(
                int(min(step_ns, until_ns)),
                before=has_step,
                goal="" if awaited is None else goal,
                awaited=sorted(awaited or ()),
                pauses=self._faults_await_infections and goal == "infected",
            )
            self._session.skip_to(skip, self._take_reports)
            self._take_reports()
            if self._replicate.reasons:
                break
            if self._clock.reached and self._awaited(goal) is not None:
                return True
            if self._next_step_ns() <= self._clock.now_ns:
                self._do_steps()
            elif self._clock.now_ns >= until_ns or goal == "quiet":  # or packets multiply
                break
        return False

    def _next_step_ns(self) -> float:
        next_s = self._faults.next_s
        if next_s == inf:
            return inf
        return max(self._clock.now_ns, self._replicate.start_ns + round(next_s * 1e9))

    def _do_steps(self) -> None:
        self._faults.advance()
        if self._forgets:
            self._done -= self._faults.restarted
        self._faults.restarted.clear()
        self._take_reports()

    def _awaited(self, goal: str) -> set[int] | None:
        """Returns the nodes that keep a run from its goal; None if more than nodes keeps it."""
        if goal not in ("infected", "settled"):
            return set()
        if self._is_stream:
            return set(range(self._replicate.cell.nodes)) - self._done - self._exempt()
        if self._faults.playback.returning:
            return None
        return set(self._faults.state.correct(self._source)) - self._done

    def _exempt(self) -> frozenset[int]:
        """Returns the failed nodes for which a stream does not wait."""
        waits = self._faults.playback.returning or not self._replicate.order.messages
        return frozenset() if waits else self._faults.faulty

    def _count_done(self) -> int:
        return len(self._done | self._exempt()) if self._is_stream else len(self._done)

    def _take_reports(self) -> None:
        session, replicate = self._session, self._replicate
        infected, settled = session.infections(0), session.settlements(0)
        nodes = {
            n for run, n in (settled if self._is_stream else infected) if run == replicate.order.run
        }
        if nodes:
            self._done |= nodes
            self._ever_done |= nodes
            size, seconds = replicate.cell.nodes, self._faults.seconds()
            self._faults.playback.reached(len(self._ever_done) / size, seconds)
            rounds = seconds / replicate.order.round_s
            self._progress.reached(replicate.order.run, len(self._done), size, rounds)
        if self._progress.wants_core():
            _, counts = session.sample_core()
            self._progress.crossed(sum(count.packets for count in counts))
        replicate.reasons += session.deaths()
        if session.skip_failure and not replicate.reasons:
            replicate.reasons.append(session.skip_failure)
