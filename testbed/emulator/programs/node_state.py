"""The state of one node's program, as the driver sees it: one phase, and a table of its changes.

The runner asks for a start, a goodbye or a kill, and expects one report of each death. The phase
says whether an exit was asked for, and so what the driver must report:

    DOWN -> QUEUED -> RUNNING -> DOWN                       it crashed: report that at once
                      RUNNING -> BEING_KILLED -> DOWN       report the kill when it has ended
                      RUNNING -> LEAVING -> LEFT -> DOWN    report nothing until the kill follows
"""

from dataclasses import dataclass
from enum import Enum, auto

from testbed.emulator.programs.resource_usage import Usage


class Phase(Enum):
    DOWN = auto()
    """It has not been started yet, was killed, or has crashed."""
    QUEUED = auto()
    """It waits for its turn to start."""
    RUNNING = auto()
    LEAVING = auto()
    """A fault has told it to leave the group, and it has not ended yet."""
    LEFT = auto()
    """It has ended after that. The runner still takes it for alive, and will kill it."""
    BEING_KILLED = auto()
    """The runner has killed it, and its processes have not ended yet."""


class Change(Enum):
    SPAWN = auto()
    """The runner asks for a start."""
    START = auto()
    """The driver starts the processes."""
    LEAVE = auto()
    """The runner asks for a goodbye."""
    KILL = auto()
    """The runner asks for a kill."""
    EXIT = auto()
    """The processes have ended."""


NEXT_PHASE = {
    (Phase.DOWN, Change.SPAWN): Phase.QUEUED,
    (Phase.QUEUED, Change.START): Phase.RUNNING,
    (Phase.QUEUED, Change.KILL): Phase.DOWN,
    (Phase.RUNNING, Change.LEAVE): Phase.LEAVING,
    (Phase.RUNNING, Change.KILL): Phase.BEING_KILLED,
    (Phase.RUNNING, Change.EXIT): Phase.DOWN,
    (Phase.LEAVING, Change.KILL): Phase.BEING_KILLED,
    (Phase.LEAVING, Change.EXIT): Phase.LEFT,
    (Phase.LEFT, Change.SPAWN): Phase.QUEUED,
    (Phase.LEFT, Change.KILL): Phase.DOWN,
    (Phase.BEING_KILLED, Change.EXIT): Phase.DOWN,
}
"""Any other change leaves the phase as it is, such as a goodbye of a node that has crashed."""

_WITHOUT_PROGRAM = (Phase.DOWN, Phase.LEFT)


@dataclass
class NodeState:
    """All that the driver remembers about one node between two of its own steps."""

    phase: Phase = Phase.DOWN
    is_paused: bool = False
    """Whether a fault has paused the program. A queued one then does not start."""
    namespace: int = -1
    """While it is queued, a descriptor of its host's network namespace."""
    is_in_setup: bool = False
    """Whether its host runs a step of `once_up`, or waits to try that again."""
    has_pending_poll: bool = False
    """Whether the last question of `ask` is still open."""
    rejoined_ns: int = 0
    """When its host last ran the command `rejoin`."""
    usage: Usage | None = None
    """The last measurement of its memory and processor time."""

    def apply(self, change: Change) -> Phase:
        """Moves to the next phase, and returns the previous one. Clears `is_paused` if the program
        is then neither running nor queued."""
        previous = self.phase
        self.phase = NEXT_PHASE.get((previous, change), previous)
        if self.phase in _WITHOUT_PROGRAM:
            self.is_paused = False
        return previous

    def set_paused(self, is_paused: bool) -> None:
        """Records whether the program is paused. One that is neither running nor queued never
        is."""
        self.is_paused = is_paused and self.phase not in _WITHOUT_PROGRAM

    @property
    def may_start(self) -> bool:
        """Whether the program is queued for its start, and not paused."""
        return self.phase is Phase.QUEUED and not self.is_paused
