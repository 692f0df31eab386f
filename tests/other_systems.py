"""Hides from a Python what macOS or Windows lacks. Call it before `testbed` is imported."""

from __future__ import annotations

import builtins
import ctypes
import io
import os
import resource
import select
import signal
import socket
import sys
from collections.abc import Callable
from typing import Any

LINUX_ONLY = {
    os: "sched_getaffinity sched_setaffinity sched_setscheduler sched_getscheduler SCHED_IDLE "
    "pipe2 O_PATH pidfd_open memfd_create posix_fallocate fdatasync eventfd waitid "
    "getresuid setns unshare",
    select: "epoll EPOLLIN EPOLLOUT POLLRDHUP",
    signal: "sigtimedwait sigwaitinfo pidfd_send_signal SIGRTMIN",
    socket: "AF_NETLINK AF_PACKET SO_PASSCRED SO_MARK SO_BINDTODEVICE SOCK_NONBLOCK SOCK_CLOEXEC",
    resource: "prlimit RUSAGE_THREAD",
}


def imitate_macos() -> None:
    import numpy  # noqa: F401 - its build for Linux would look for Apple's libraries

    sys.platform = "darwin"
    for module, names in LINUX_ONLY.items():
        for name in names.split():
            vars(module).pop(name, None)
    builtins.open = io.open = _without_proc(io.open)
    os.readlink, os.open = _without_proc(os.readlink), _without_proc(os.open)
    symbol = ctypes.CDLL.__getitem__

    def portable(library: ctypes.CDLL, name: str) -> Any:
        if name in ("prctl", "unshare", "setns", "renameat2") or name.startswith("timerfd_"):
            raise AttributeError(f"{name}: symbol not found")
        return symbol(library, name)

    ctypes.CDLL.__getitem__ = portable  # type: ignore[assignment, method-assign]


def imitate_windows() -> None:
    sys.platform = "win32"
    for name in ("fcntl", "termios", "resource", "pwd", "grp", "pty", "tty"):
        sys.modules[name] = None  # type: ignore[assignment]
    for name in ("fork", "getuid", "geteuid", "register_at_fork", "sysconf"):
        delattr(os, name)
    del signal.SIGHUP, signal.SIGKILL


def _without_proc(real: Callable[..., Any]) -> Callable[..., Any]:
    def call(path: Any, *args: Any, **more: Any) -> Any:
        if str(path).startswith(("/proc", "/sys")):
            raise FileNotFoundError(2, "No such file or directory", str(path))
        return real(path, *args, **more)

    return call
