"""Decides when a multicast or a stream ends, in emulation, in the simulator and in scripts.

A run is *complete* when every node that it waits for has all its multicasts. It then continues for
`linger_rounds`, and until a protocol that stops by itself has stopped sending. A run that does not
become complete ends at its time limit, the *horizon*.

`Horizon` is a state machine without I/O. Its caller waits or advances a virtual clock, and reports
the state of the run. All times are nanoseconds on the caller's clock.
"""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto

from testbed.experiment.cells import Cell
from testbed.experiment.faults import Fault
from testbed.experiment.faults.kinds import GOODBYE_S, generate_lasting_steps, generate_leave_steps
from testbed.experiment.faults.timeline import State
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.settings import MAX_HORIZON_ROUNDS, RunSettings, gossips_forever


class Phase(Enum):
    """What a run is waiting for."""

    SPREADING = auto()
    """Some nodes still lack a multicast."""
    LINGERING = auto()
    """The run is complete, and continues for `linger_rounds`."""
    STOPPING = auto()
    """The run is complete, and waits for its protocol to stop sending."""
    ENDED = auto()


@dataclass(frozen=True, slots=True)
class RunStatus:
    """The state of a run at the time `now_ns`."""

    now_ns: int
    done_nodes: int
    """The number of nodes that have all multicasts."""
    is_complete: bool
    faults: State | None = None
    is_sending: Callable[[], bool] = lambda: False
    """Returns whether TCP, or a protocol that will stop by itself, is still sending. It is called
    only when the answer matters, because it may have to query the kernel."""


class Horizon:
    """Tracks the `phase` of one run.

    Call `update` when the run becomes complete, and at `next_ns` at the latest, until the phase is
    `ENDED`. More frequent calls do no harm.
    """

    def __init__(
        self, limit: DoublingLimit | WaitLimit, linger_ns: int = 0, until_quiet: bool = False
    ) -> None:
        """With `until_quiet`, a complete run waits for its protocol to stop sending."""
        self.phase = Phase.SPREADING
        self.next_ns = limit.next_ns
        """The latest time for the next `update`. After the end, it is the time of the end."""
        self._limit = limit
        self._linger_ns = linger_ns
        self._until_quiet = until_quiet

    @classmethod
    def for_run(cls, run: RunRecord) -> Horizon:
        """Returns the horizon of an experiment's run, whose `start_ns` must be set."""
        round_s = run.start_command.round_s
        linger_ns = int(run.cell.run.linger_rounds * round_s * 1e9)
        return cls(
            DoublingLimit(run.cell, round_s, run.start_ns), linger_ns, run.start_command.until_quiet
        )

    def update(self, status: RunStatus) -> Phase:
        """Moves to the phase that follows from `status`, and returns it."""
        if self.phase is Phase.ENDED:
            return self.phase
        if not status.is_complete:
            if self._limit.allows(status):
                return self._enter(Phase.SPREADING, self._limit.next_ns)
            return self._enter(Phase.ENDED, status.now_ns)
        if self.phase is Phase.SPREADING:
            self._enter(Phase.LINGERING, min(self._limit.end_ns, status.now_ns + self._linger_ns))
        if self.phase is Phase.LINGERING:
            if status.now_ns < self.next_ns:
                return self.phase
            if self._until_quiet:
                return self._enter(Phase.STOPPING, self._limit.longest_ns)
        elif status.now_ns < self.next_ns and status.is_sending():
            return self.phase
        return self._enter(Phase.ENDED, status.now_ns)

    def _enter(self, phase: Phase, next_ns: int) -> Phase:
        self.phase, self.next_ns = phase, next_ns
        return phase


class WaitLimit:
    """The time limit of a script that waits for a multicast, from `start_ns` on.

    The wait ends after `timeout_s`. If that is None, it ends when no further node was reached for
    the default `horizon_rounds`, or after `MAX_HORIZON_ROUNDS` in total.
    """

    def __init__(self, start_ns: int, round_s: float, timeout_s: float | None = None) -> None:
        if timeout_s is None:
            max_idle_s = RunSettings().horizon_rounds * round_s
            timeout_s = MAX_HORIZON_ROUNDS * round_s
        else:
            max_idle_s = timeout_s
        self._max_idle_ns = int(max_idle_s * 1e9)
        self._done_nodes = 0
        self.longest_ns = start_ns + int(timeout_s * 1e9)
        """The largest possible time limit."""
        self.end_ns = start_ns + self._max_idle_ns
        """The current time limit."""

    @property
    def next_ns(self) -> int:
        """The latest time for the next call of `allows`."""
        return self.end_ns

    def allows(self, status: RunStatus) -> bool:
        """Returns whether the wait for an incomplete run continues."""
        if status.done_nodes > self._done_nodes:
            self.end_ns = min(status.now_ns + self._max_idle_ns, self.longest_ns)
        self._done_nodes = status.done_nodes
        return status.now_ns < self.end_ns


class DoublingLimit:
    """The time limit of an experiment's run whose first multicast is at `start_ns`.

    The limit begins at `horizon_rounds`, and doubles up to `max_horizon_rounds` while the multicast
    still spreads. That is the case if a further node was reached in the second half of the time so
    far, if nodes gossip forever and only loss or randomly killed hosts delay them, or if
    `RunStatus.is_sending` returns true.
    """

    def __init__(self, cell: Cell, round_s: float, start_ns: int = 0) -> None:
        self._cell, self._round_s, self._start_ns = cell, round_s, start_ns
        self._rounds = cell.run.horizon_rounds
        first_horizon_s = cell.run.sending_s() + self._rounds * round_s
        # Faults are planned only up to the first limit, so a longer run would lack later steps.
        can_grow = all(_ends_before(fault, round_s, first_horizon_s) for fault in cell.faults)
        self._max_rounds = cell.run.longest_rounds if can_grow else self._rounds
        self._done_at_half: int | None = None
        """The number of nodes that had all multicasts at half of the current limit."""

    @property
    def end_ns(self) -> int:
        """The current time limit, which `allows` may extend."""
        return self._rounds_to_ns(self._rounds)

    @property
    def longest_ns(self) -> int:
        """The largest possible time limit."""
        return self._rounds_to_ns(self._max_rounds)

    @property
    def next_ns(self) -> int:
        """The latest time for the next call of `allows`."""
        if self._done_at_half is None and self._rounds < self._max_rounds:
            return self._rounds_to_ns(self._rounds / 2)
        return self.end_ns

    def allows(self, status: RunStatus) -> bool:
        """Returns whether an incomplete run continues. At the limit, doubles it if the multicast
        still spreads."""
        if status.now_ns < self.next_ns:
            return True
        is_sending, done = status.is_sending(), status.done_nodes
        if self._rounds == self._max_rounds:
            return False
        done_before, self._done_at_half = self._done_at_half, done
        if done_before is None:
            return True
        if done > done_before or is_sending or self._is_only_delayed_by_loss(done, status.faults):
            self._rounds = min(2 * self._rounds, self._max_rounds)
            return True
        return False

    def _is_only_delayed_by_loss(self, done: int, faults: State | None) -> bool:
        cell = self._cell
        if not gossips_forever(cell.protocol, cell.options):
            return False
        if (
            faults
            and cell.run.kind == "stream"
            and (faults.cuts or faults.down or faults.down_links)
        ):
            return False  # a stream waits for nodes that are cut off
        dead = len(faults.dead) if faults else 0
        kills = [fault for fault in cell.faults if "kill" in fault.record.steps]
        # A message to a dead host is like a lost one.
        has_dead_targets = dead > 0 and any(fault.is_random for fault in kills)
        is_source_safe = has_dead_targets and all(fault.policy == "excluded" for fault in kills)
        if 0 < done <= dead and not is_source_safe:
            return False  # all nodes that had the multicast may be dead
        if losses := cell.losses():
            return max(losses) < 1
        # A contact needs two live hosts, so dead hosts slow the spread down by this factor. A
        # longer stall has another cause, such as a dead leader, and would waste real time.
        contact_ratio = (1 - dead / cell.nodes) ** 2
        return has_dead_targets and self._rounds * contact_ratio < cell.run.horizon_rounds

    def _rounds_to_ns(self, rounds: float) -> int:
        return self._start_ns + int((self._cell.run.sending_s() + rounds * self._round_s) * 1e9)


def _ends_before(fault: Fault, round_s: float, horizon_s: float) -> bool:
    """Returns whether the last step of a fault comes before `horizon_s`."""
    if (
        fault.record.course not in (generate_lasting_steps, generate_leave_steps)
        or fault.each_round is not None
    ):
        return False
    rounds = (fault.between_rounds or (fault.at_round or 0,))[-1] + (fault.for_rounds or 0)
    seconds = (fault.at_s or 0) + (fault.for_s or 0) + (fault.reroute_s or 0)
    return (
        rounds * round_s + seconds + GOODBYE_S * (fault.record.course is generate_leave_steps)
        < horizon_s
    )
