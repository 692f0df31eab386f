"""The time limit (horizon) of a run that has not reached every node, on hosts and in the simulator.

If the multicast still spreads at the horizon, the horizon doubles, up to `max_horizon_rounds`. It
still spreads if a further node was reached in the second half of the time so far, if nodes gossip
forever and only loss or randomly killed hosts delay them, if a protocol that stops by itself has
not stopped yet, or if simulated TCP is still transferring.
"""

from testbed.experiment.cells import Cell
from testbed.experiment.faults import Fault
from testbed.experiment.faults.kinds import GOODBYE_S, generate_lasting_steps, generate_leave_steps
from testbed.experiment.faults.timeline import State
from testbed.experiment.settings import gossips_forever


class Horizon:
    """The horizon of one run. Times are nanoseconds from its first multicast.

    A driver calls `check` at `next_ns`, until the run is complete or `check` returns false.
    """

    def __init__(self, cell: Cell, round_s: float) -> None:
        self._cell, self._round_s = cell, round_s
        self._rounds = cell.run.horizon_rounds
        first_horizon_s = cell.run.sending_s() + self._rounds * round_s
        # Faults are drawn up to the first horizon. Later steps would be left out in silence.
        can_grow = all(_ends_before(fault, round_s, first_horizon_s) for fault in cell.faults)
        self._max_rounds = cell.run.longest_rounds if can_grow else self._rounds
        self._done_at_half: int | None = None

    @property
    def end_ns(self) -> int:
        """Returns the current time limit, which `check` may extend."""
        return self._rounds_to_ns(self._rounds)

    @property
    def longest_ns(self) -> int:
        """Returns the largest possible time limit. A run that has reached all nodes may wait this
        long for its protocol to stop."""
        return self._rounds_to_ns(self._max_rounds)

    @property
    def next_ns(self) -> int:
        """Returns the time at which `check` must be called next."""
        halfway = self._done_at_half is None and self._rounds < self._max_rounds
        return self._rounds_to_ns(self._rounds / 2) if halfway else self.end_ns

    def check(self, done: int, faults: State | None = None, transferring: bool = False) -> bool:
        """Returns whether the run continues, and doubles the horizon if the multicast still
        spreads.

        `done` is the number of nodes that have all multicasts. `transferring` says that TCP, or a
        protocol that will stop by itself, is still sending.
        """
        if self._rounds == self._max_rounds:
            return False
        before, self._done_at_half = self._done_at_half, done
        if before is None:
            return True
        if done <= before and not transferring and not self._is_only_delayed_by_loss(done, faults):
            return False
        self._rounds = min(2 * self._rounds, self._max_rounds)
        return True

    def _is_only_delayed_by_loss(self, done: int, faults: State | None) -> bool:
        cell = self._cell
        if not gossips_forever(cell.protocol, cell.options):
            return False
        if faults and cell.run.kind == "stream" and (faults.cuts or faults.down or faults.severed):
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
        # A contact needs two living hosts. A longer standstill than that explains has another
        # cause, such as a dead leader, and would cost minutes in real time.
        pace = (1 - dead / cell.nodes) ** 2
        return has_dead_targets and self._rounds * pace < cell.run.horizon_rounds

    def _rounds_to_ns(self, rounds: float) -> int:
        return int((self._cell.run.sending_s() + rounds * self._round_s) * 1e9)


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
