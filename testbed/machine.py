"""What the testbed asks of the operating system, on Linux and on macOS."""

from __future__ import annotations

import math
import os
import sys

from testbed import control_groups
from testbed.errors import UsageError


class UnsupportedSystem(UsageError, SystemExit):
    """Nothing works on this operating system. If nobody catches the error, Python prints its one
    line without a traceback."""

    def __init__(self, message: str) -> None:
        SystemExit.__init__(self, message)


def refuse_windows() -> None:
    """Raises `UnsupportedSystem` on Windows. Call it before importing modules that Windows lacks,
    such as `fcntl`."""
    if sys.platform == "win32":
        raise UnsupportedSystem(
            "gossip-testbed does not run natively on Windows; use WSL 2 (wsl --install) or a "
            "Vagrant virtual machine (vagrant up)"
        )


def count_processors() -> int:
    """Returns the number of processors that this process may use. A container's quota is rounded
    up."""
    if not hasattr(os, "sched_getaffinity"):
        return os.cpu_count() or 1
    return math.ceil(min([len(os.sched_getaffinity(0)), *control_groups.read_processor_quotas()]))


def memory_bytes() -> int:
    """Returns the total memory of the machine, or the container's limit if that is lower."""
    installed = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return min([installed, *(limit for limit, _ in control_groups.read_memory_limits())])
