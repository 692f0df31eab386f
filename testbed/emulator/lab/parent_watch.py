"""Finds the ancestor processes whose exit must also end a command.

If `make`, `sudo` or `sh -c` started a run and is killed, the run must end too, although the kernel
does not report that. A run from an interactive shell, or one in the background with nohup or `&`,
continues when that shell ends.

The command opens descriptors of these processes as its first action. If one was killed before that,
while Python was starting, the command is an orphan. That can be seen, because an orphan's parent
belongs to another session.
"""

import contextlib
import os
import signal
from pathlib import Path

from testbed.emulator.kernel import namespaces

# Programs that wait for the command that they start. `env`, `nice` and `nohup` are not among them,
# because the command replaces their process.
_WAITERS = frozenset({"doas", "gmake", "make", "runuser", "su", "sudo", "time", "timeout"})
_SHELLS = frozenset({"ash", "bash", "busybox", "dash", "ksh", "mksh", "sh", "zsh"})

# Signals that a program ignores if it was started by nohup, or by `&` in a script.
_DETACHING = (signal.SIGHUP, signal.SIGINT)

# Variables that make and sudo set in the environment of their commands.
_MARKS = ("MAKELEVEL=", "SUDO_COMMAND=")

_held: tuple[int, list[int]] | None = None


class OrphanError(Exception):
    """A process that waited for this one has ended."""


def watch_ancestors() -> None:
    """Remembers the ancestor processes, such as `sudo` or `make`, whose end must end this command.
    Call it first in a command. Raises `OrphanError` if one is gone already."""
    global _held
    _held = os.getpid(), open_ancestors()


def open_watched_ancestors() -> list[int]:
    """Returns pidfds of the ancestor processes whose end must end this command: the ancestors that
    `watch_ancestors` has remembered, or else the present ancestors.

    If an ancestor has ended since then, its descriptor is readable. The caller closes them.
    """
    if _held is not None and _held[0] == os.getpid():
        return [os.dup(descriptor) for descriptor in _held[1]]
    with contextlib.suppress(OrphanError):
        return open_ancestors()
    return []


def open_ancestors(pid: int | None = None) -> list[int]:
    """Returns a pidfd for each ancestor of `pid` (default: this process) that waits for it, such as
    `sudo`, `make` or `sh -c`.

    The list starts at the parent, and stops before the first ancestor that does not wait, or from
    which nohup or `&` has detached the command. The caller closes the pidfds. Raises `OrphanError`
    if such an ancestor is gone already.
    """
    current = os.getpid() if pid is None else pid
    descriptors: list[int] = []
    try:
        ignored = _read_ignored_signals(current)
        while True:
            parent = _read_parent_pid(current)
            if not ignored and _is_orphaned(current, parent):
                raise OrphanError(current)
            # In a container, process 1 may be a shell. Its end ends all processes anyway.
            if (
                parent <= 1
                or not _waits_for_child(parent)
                or not ignored <= _read_ignored_signals(parent)
            ):
                break
            descriptor = namespaces.pidfd_open(parent)
            descriptors.append(descriptor)
            if _read_parent_pid(current) == parent:
                current = parent
            else:  # it has ended, and another process may have its number
                os.close(descriptors.pop())
    except OSError:  # the process has just ended, or is hidden
        return descriptors
    except OrphanError:
        for descriptor in descriptors:
            os.close(descriptor)
        raise
    return descriptors


def _is_orphaned(pid: int, parent: int) -> bool:
    """Returns whether a process has lost its parent unintentionally.

    Only two kinds of processes have a parent in another session: the first process of a session,
    and an orphan, which a reaper has adopted. A daemon is an orphan on purpose, in a session whose
    first process has ended. A process that make or sudo started is not a daemon.
    """
    session = os.getsid(pid)
    if session in (0, pid) or parent < 1 or os.getsid(parent) == session:
        return False
    environment = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    if any(word.startswith(mark.encode()) for word in environment for mark in _MARKS):
        return True
    group = os.getpgid(pid)
    return group not in (0, pid) and not _is_alive(group) and _is_alive(session)


def _is_alive(pid: int) -> bool:
    try:
        return not _read_status_field(pid, "State").startswith(("Z", "X"))
    except FileNotFoundError:
        return False


def _waits_for_child(pid: int) -> bool:
    name = Path(f"/proc/{pid}/comm").read_text().strip()
    if name in _WAITERS:
        return True
    if name not in _SHELLS:
        return False
    for argument in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")[1:]:
        if not argument.startswith(b"-"):
            return False
        if not argument.startswith(b"--") and b"c" in argument:
            return True
    return False


def _read_parent_pid(pid: int) -> int:
    return int(_read_status_field(pid, "PPid"))


def _read_ignored_signals(pid: int) -> set[signal.Signals]:
    mask = int(_read_status_field(pid, "SigIgn"), 16)
    return {number for number in _DETACHING if mask >> (number - 1) & 1}


def _read_status_field(pid: int, field: str) -> str:
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        name, _, value = line.partition(":")
        if name == field:
            return value.strip()
    raise ProcessLookupError(pid)
