"""Ends processes and waits for their exit, without mistaking a busy machine for a hung process.

The states and CPU times come from /proc; see proc_pid_stat(5). Without /proc, as on macOS, a
timeout counts elapsed time.
"""

import ctypes
import os
import signal
import sys
import threading
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

POLL_S = 0.1
"""How often callers should ask whether a timeout has expired."""

_LONGEST_EXTENSION_S = 30.0
"""Limits the wait for a process that never gets a CPU, or whose disk does not respond."""

_STATE, _GROUP = 0, 2
"""The positions of the process state and the process group in the result of `_read_stat`."""
_TICKS = slice(11, 15)
"""The CPU time of a process's threads, and of the children that it has reaped."""

_PR_SET_PDEATHSIG = 1
_libc = ctypes.CDLL(None, use_errno=True)


class ExitTimeout:
    """The time that some processes and their descendants have to exit. It does not count the time
    in which they wait for a CPU or a disk."""

    def __init__(self, pids: Iterable[int], limit_s: float) -> None:
        self._pids = list(pids)
        self._limit_s = limit_s
        self._start_s = self._polled_s = time.monotonic()
        self._used_s = 0.0
        self._cpu_s: float | None = None

    def has_expired(self) -> bool:
        now_s = time.monotonic()
        is_busy, cpu_s = _read_activity(self._pids)
        if not is_busy:
            self._used_s += now_s - self._polled_s
        elif self._cpu_s is not None:
            self._used_s += max(0.0, cpu_s - self._cpu_s)  # the sum falls if an orphan exits
        self._polled_s, self._cpu_s = now_s, cpu_s
        overdue_s = now_s - self._start_s - self._limit_s
        if overdue_s < 0:
            return False
        return self._used_s >= self._limit_s or overdue_s >= _LONGEST_EXTENSION_S


def die_with_parent(number: int) -> None:
    """Has the kernel send the caller the signal `number` when the thread that forked it ends.

    Use it only if the parent has one thread. The setting is lost if the caller's privileges change.
    """
    if sys.platform != "linux":
        threading.Thread(target=_poll_parent, args=(os.getppid(), number), daemon=True).start()
    elif _libc.prctl(_PR_SET_PDEATHSIG, number, 0, 0, 0) < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), "prctl")


def _poll_parent(parent: int, number: int) -> None:
    """Stands in for PR_SET_PDEATHSIG on macOS, where simulations fork workers, too."""
    while os.getppid() == parent:
        time.sleep(0.2)
    os.kill(os.getpid(), number)


def kill_group(group: int) -> None:
    """Kills the processes of a process group, and waits until they have exited."""
    deadline_s = time.monotonic() + _LONGEST_EXTENSION_S
    with suppress(ProcessLookupError, FileNotFoundError):
        os.killpg(group, signal.SIGKILL)
        # A zombie counts as exited, because the process that adopts an orphan may never reap it.
        for pid in list_group(group):
            while _lives_in_group(str(pid), group) and time.monotonic() < deadline_s:
                time.sleep(0.002)


def _lives_in_group(pid: str, group: int) -> bool:
    stat = _read_stat(pid)
    return bool(stat) and int(stat[_GROUP]) == group and stat[_STATE] != "Z"


def list_group(group: int) -> list[int]:
    """Returns the processes of a process group that have not exited."""
    try:
        os.killpg(group, 0)  # much faster than reading /proc
    except ProcessLookupError:
        return []
    pids = filter(str.isdecimal, os.listdir("/proc"))
    return [int(pid) for pid in pids if _lives_in_group(pid, group)]


def list_children(pid: int) -> list[int]:
    """Returns the child processes of all threads of a process."""
    pids: list[int] = []
    for thread in _list_threads(pid):
        with suppress(OSError):  # it has just ended, or the kernel does not provide this file
            pids += map(int, Path(f"/proc/{thread}/children").read_text().split())
    return pids


def _read_activity(pids: Iterable[int]) -> tuple[bool, float]:
    """Returns whether any thread of these processes or their descendants is runnable or waits for
    a disk, and the CPU seconds that they have used."""
    is_busy, ticks = False, 0
    waiting = list(pids)
    while waiting:
        pid = waiting.pop()
        waiting += list_children(pid)
        ticks += sum(map(int, _read_stat(str(pid))[_TICKS]))
        for thread in _list_threads(pid):
            if stat := _read_stat(thread):
                is_busy = is_busy or stat[_STATE] in "RD"
    return is_busy, ticks / os.sysconf("SC_CLK_TCK")


def _list_threads(pid: int) -> list[str]:
    """Returns the directories of a process's threads, relative to /proc."""
    try:
        return [f"{pid}/task/{thread}" for thread in os.listdir(f"/proc/{pid}/task")]
    except OSError:  # it has just ended
        return []


def _read_stat(directory: str) -> list[str]:
    """Returns the fields that follow the command's name, or none if the process is gone."""
    try:
        return Path(f"/proc/{directory}/stat").read_bytes().rpartition(b")")[2].decode().split()
    except OSError:
        return []
