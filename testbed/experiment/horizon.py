"""When a run that has not reached every node is stopped, on hosts and in the simulator alike.

At its horizon, a run continues for as long again if the multicast still spreads, up to
`max_horizon_rounds`. It still spreads if a further node was done in the second half of the time so
far, if nodes gossip forever and only loss delays them, if a protocol that stops by itself has not
stopped yet, or if simulated TCP is still transferring.
"""

from __future__ import annotations

from testbed.experiment.cells import Cell
from testbed.experiment.faults import Fault
from testbed.experiment.faults.kinds import GOODBYE_S, lasting, leaving
from testbed.experiment.faults.timeline import State
from testbed.experiment.settings import gossips_forever


class Horizon:
    """The horizon of one run. Times are nanoseconds from its first multicast.

    A driver calls `check` at `next_ns`, until the run is complete or `check` returns false.
    """

    def __init__(self, cell: Cell, round_s: float) -> None:
        self._cell, self._round_s = cell, round_s
        self._rounds = cell.run.horizon_rounds
        drawn_s = cell.run.sending_s() + self._rounds * round_s
        # Faults are drawn up to the first horizon. Later steps would be left out in silence.
        grows = all(_is_over(fault, round_s, drawn_s) for fault in cell.faults)
        self._most_rounds = cell.run.longest_rounds if grows else self._rounds
        self._done_at_half: int | None = None

    @property
    def end_ns(self) -> int:
        """The horizon as it is now."""
        return self._ns(self._rounds)

    @property
    def longest_ns(self) -> int:
        """Up to this time, a complete run may wait for its protocol to stop."""
        return self._ns(self._most_rounds)

    @property
    def next_ns(self) -> int:
        halfway = self._done_at_half is None and self._rounds < self._most_rounds
        return self._ns(self._rounds / 2) if halfway else self.end_ns

    def check(self, done: int, faults: State | None = None, transferring: bool = False) -> bool:
        """Whether the run continues. `done` counts the nodes that have everything so far.
        `transferring` says that TCP, or a protocol that will stop, is still at work."""
        if self._rounds == self._most_rounds:
            return False
        before, self._done_at_half = self._done_at_half, done
        if before is None:
            return True
        if done <= before and not transferring and not self._only_delayed(done, faults):
            return False
        self._rounds = min(2 * self._rounds, self._most_rounds)
        return True

    def _only_delayed(self, done: int, faults: State | None) -> bool:
        cell = self._cell
        if not gossips_forever(cell.protocol, cell.options):
            return False
        if faults and cell.run.kind == "stream" and (faults.cuts or faults.down or faults.severed):
            return False  # a stream waits for nodes that are cut off
        if faults and 0 < done <= len(faults.dead):
            return False  # all nodes that had the multicast may be dead
        losses = cell.losses()
        return bool(losses) and max(losses) < 1

    def _ns(self, rounds: float) -> int:
        return int((self._cell.run.sending_s() + rounds * self._round_s) * 1e9)


def _is_over(fault: Fault, round_s: float, horizon_s: float) -> bool:
    """Whether a fault has no steps after a time."""
    if fault.record.course not in (lasting, leaving) or fault.each_round is not None:
        return False
    rounds = (fault.between_rounds or (fault.at_round or 0,))[-1] + (fault.for_rounds or 0)
    seconds = (fault.at_s or 0) + (fault.for_s or 0) + (fault.reroute_s or 0)
    return rounds * round_s + seconds + GOODBYE_S * (fault.record.course is leaving) < horizon_s
