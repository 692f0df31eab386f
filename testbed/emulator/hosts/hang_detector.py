"""Detects agents that are alive but do not respond, because they are stopped or in an endless loop.

Agents that a fault has paused are ignored. The process of a hung agent must be killed, so that a
new one can replace it. Each process confirms the end of each run. If it dies, the runs that it has
not confirmed are void, even if they seemed to be over. Processes are identified by their number in
`HostProcesses`.
"""

from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import NamedTuple

from testbed.emulator.hosts.host_processes import HostProcesses
from testbed.experiment.plan.void_reasons import STOPPED, VoidReason

STATES = {
    "T": VoidReason("was stopped by a signal (SIGSTOP?)", STOPPED),
    "t": VoidReason("was stopped by a debugger", STOPPED),
}
"""The description of each stopped state that /proc/PID/stat can show."""

MAX_STOPPED_S = 2.0
"""A process that is stopped for longer than this has hung. A shorter stop only makes it late."""

MAX_SILENCE_S = 60.0
"""How long a process may be too busy to send a confirmation."""

POLL_INTERVAL_S = 0.5
POLL_INTERVAL_PER_PROCESS_S = 0.005
"""The time between two polls of all processes: a fixed part, and a part for each process. Polling
one process takes 35 us."""

EXIT = 0
"""Used in place of a run number to confirm the command to exit. Real runs count from 1."""
SKIP = -1
"""Used in place of a run number to confirm a command that advances virtual time."""


class StoppedProcess(NamedTuple):
    """When a process was found stopped, with its line in /proc/PID/stat at that time, and the
    number of datagrams that its full sockets had dropped by then."""

    since_s: float
    stat: str
    overflows: int


class HangDetector:
    """Tracks the confirmations that the agents' processes have yet to send, and finds hung
    processes."""

    def __init__(self, overflows: Callable[[int], int]) -> None:
        """`overflows(process)` returns how many datagrams the full sockets of a process have
        dropped so far."""
        self.void_runs: dict[int, VoidReason] = {}
        """Runs that an agent did not finish, each with the reason."""
        self.ended: dict[int, VoidReason] = {}
        """The hung processes that must be killed, each with a description of the symptom."""
        self._count_overflows = overflows
        self._unconfirmed: dict[int, set[int]] = {}
        self._last_report_s: dict[int, float] = {}
        self._stopped: dict[int, StoppedProcess] = {}
        self._next_poll_s = 0.0

    def expect_confirmations(
        self, processes: Iterable[int], runs: Collection[int], now_s: float
    ) -> None:
        """Notes that these processes must confirm the end of these runs."""
        for process in processes:
            unconfirmed = self._unconfirmed.setdefault(process, set())
            if not unconfirmed:
                self._last_report_s[process] = now_s
            unconfirmed.update(runs)

    def note_confirmation(self, process: int, run: int, now_s: float) -> None:
        """Notes that a process has confirmed the end of a run."""
        self._unconfirmed.get(process, set()).discard(run)
        self._last_report_s[process] = now_s

    def note_progress(self, process: int, now_s: float) -> None:
        """Notes that a process is still working."""
        self._last_report_s[process] = now_s

    def is_unconfirmed(self, process: int, run: int) -> bool:
        """Returns whether a live process has not confirmed the end of a run yet."""
        return run in self._unconfirmed.get(process, ())

    def note_death(self, process: int, reason: VoidReason | None = None) -> int:
        """Notes that a process is dead. The runs whose end it has not confirmed become void, with
        this `reason`. None means a planned kill, which voids no run.

        Returns the number of datagrams that its full sockets dropped while it was stopped.
        """
        for run in self._unconfirmed.pop(process, set()) - {EXIT, SKIP}:
            if reason:
                self.void_runs.setdefault(run, reason)
        self.ended.pop(process, None)
        stopped = self._stopped.pop(process, None)
        return 0 if stopped is None else self._count_overflows(process) - stopped.overflows

    def poll(self, processes: HostProcesses, now_s: float) -> list[int]:
        """Returns the processes that have newly been found hung, and must be killed. Calls within
        the polling interval return an empty list."""
        if now_s < self._next_poll_s:
            return []
        self._next_poll_s = (
            now_s + POLL_INTERVAL_S + POLL_INTERVAL_PER_PROCESS_S * len(processes.pids)
        )
        hung = []
        for process, pid in processes.pids.items():
            if process in processes.paused:  # a fault has paused it
                self._last_report_s[process] = now_s
            elif process not in self.ended and (
                symptom := self._diagnose_hang(process, pid, now_s)
            ):
                self.ended[process] = symptom
                hung.append(process)
        return hung

    def _diagnose_hang(self, process: int, pid: int, now_s: float) -> VoidReason | None:
        """Returns a phrase that says how a process hangs, or None if it may still respond."""
        state, stat = _read_process_state(pid)
        if state not in STATES:
            self._stopped.pop(process, None)
            is_silent = (
                self._unconfirmed.get(process)
                and now_s - self._last_report_s[process] > MAX_SILENCE_S
            )
            if is_silent:
                return VoidReason(f"did not respond for {MAX_SILENCE_S:.0f} s (state {state})")
            return None
        earlier = self._stopped.get(process)
        if earlier is None:
            self._stopped[process] = StoppedProcess(now_s, stat, self._count_overflows(process))
        elif stat != earlier.stat:  # a debugger runs it step by step
            self._stopped[process] = StoppedProcess(now_s, stat, earlier.overflows)
        elif now_s - earlier.since_s > MAX_STOPPED_S:
            return STATES[state]
        return None


def _read_process_state(pid: int) -> tuple[str, str]:
    """Returns the state letter of a process, and its line in /proc/PID/stat, which changes while
    the process runs."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2]
    except OSError:  # it has just died
        return "gone", ""
    return text.split()[0], text
