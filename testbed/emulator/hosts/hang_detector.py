"""Finds agents that are alive but do not answer, because they are stopped or in an endless loop.

These are agents that no fault has stopped. Such an agent must be ended, so that another one can
take its place. Agents confirm the end of each run. The missing confirmations of a dead agent show
which runs are void because of it, even if these runs seemed to be over.
"""

from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import NamedTuple

from testbed.emulator.hosts.fleet import Fleet
from testbed.experiment.plan.void_reasons import STOPPED, VoidReason

STATES = {
    "T": VoidReason("was stopped by a signal (SIGSTOP?)", STOPPED),
    "t": VoidReason("was stopped by a debugger", STOPPED),
}
"""Words for the states in /proc."""

STILL_S = 2.0
"""Seconds. An agent that is stopped for a shorter time only counts as late."""

SILENT_S = 60.0
"""Seconds for which an agent may be too busy to answer."""

PACE_S = 0.5
PACE_A_NODE_S = 0.005
"""Seconds between two polls of all agents. A poll of one agent takes 35 us."""

EXIT = 0
"""The number for the end of the session, which agents also confirm. Runs count from 1."""
SKIP = -1
"""The number for a skip of idle time, likewise."""


class Stop(NamedTuple):
    """An agent that is stopped, and when that was first seen."""

    since_s: float
    stat: str
    overflows: int


class HangDetector:
    """The missing confirmations of one session's agents, and the agents that do not answer."""

    def __init__(self, overflows: Callable[[int], int]) -> None:
        """`overflows(node)` returns how many datagrams the node's full socket has dropped so
        far."""
        self.void_runs: dict[int, str] = {}
        """Runs that an agent did not finish, each with the reason."""
        self.ended: dict[int, str] = {}
        """Agents that must be ended, each with the way in which it does not answer."""
        self._overflows = overflows
        self._owed: dict[int, set[int]] = {}
        self._heard_s: dict[int, float] = {}
        self._stopped: dict[int, Stop] = {}
        self._next_s = 0.0

    def expect_answers(self, nodes: Iterable[int], runs: Collection[int], now_s: float) -> None:
        """Notes that these agents must confirm the end of these runs."""
        for node in nodes:
            owed = self._owed.setdefault(node, set())
            if not owed:
                self._heard_s[node] = now_s
            owed.update(runs)

    def note_answer(self, node: int, run: int, now_s: float) -> None:
        """Notes that an agent has ended a run."""
        self._owed.get(node, set()).discard(run)
        self._heard_s[node] = now_s

    def note_progress(self, node: int, now_s: float) -> None:
        """Notes that an agent is still at work."""
        self._heard_s[node] = now_s

    def owes_answer(self, node: int, run: int) -> bool:
        """Returns whether a living agent has not confirmed the end of a run yet."""
        return run in self._owed.get(node, ())

    def note_death(self, node: int, why: str = "") -> int:
        """Notes that an agent is dead. The runs whose end it has not confirmed become void for the
        reason `why`. An empty `why` means a planned kill, which voids no run.

        Returns the number of datagrams that found its socket full while it was stopped.
        """
        for run in self._owed.pop(node, set()) - {EXIT, SKIP}:
            if why:
                self.void_runs.setdefault(run, why)
        self.ended.pop(node, None)
        stopped = self._stopped.pop(node, None)
        return 0 if stopped is None else self._overflows(node) - stopped.overflows

    def poll(self, fleet: Fleet, now_s: float) -> list[int]:
        """Returns the nodes whose agents have been found hung, and must be ended. The agents are
        checked only from time to time."""
        if now_s < self._next_s:
            return []
        self._next_s = now_s + PACE_S + PACE_A_NODE_S * len(fleet.pids)
        hung = []
        for node, pid in fleet.pids.items():
            if node in fleet.paused:  # a fault has paused it
                self._heard_s[node] = now_s
            elif node not in self.ended and (how := self._diagnose_hang(node, pid, now_s)):
                self.ended[node] = how
                hung.append(node)
        return hung

    def _diagnose_hang(self, node: int, pid: int, now_s: float) -> str:
        """Returns a phrase that says how an agent hangs, or "" if it may still answer."""
        state, stat = _read_process_state(pid)
        if state not in STATES:
            self._stopped.pop(node, None)
            silent = self._owed.get(node) and now_s - self._heard_s[node] > SILENT_S
            return f"did not respond for {SILENT_S:.0f} s (state {state})" if silent else ""
        known = self._stopped.get(node)
        if known is None:
            self._stopped[node] = Stop(now_s, stat, self._overflows(node))
        elif stat != known.stat:  # a debugger runs it step by step
            self._stopped[node] = Stop(now_s, stat, known.overflows)
        elif now_s - known.since_s > STILL_S:
            return STATES[state]
        return ""


def _read_process_state(pid: int) -> tuple[str, str]:
    """Returns the state letter of a process, and its line in /proc/PID/stat, which changes while
    the process runs."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2]
    except OSError:  # it has just died
        return "gone", ""
    return text.split()[0], text
