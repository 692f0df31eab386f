"""Measures the memory and processor time of a host's processes, from /proc.

Every process of a host descends from the host's first process, which also adopts the orphans.
"""

import os
import re
import time
from pathlib import Path
from typing import NamedTuple

from testbed.process_exit import list_children

PAGE = os.sysconf("SC_PAGE_SIZE")
TICKS = os.sysconf("SC_CLK_TCK")
MIB = 1 << 20


class Usage(NamedTuple):
    """The sums over all processes of a host."""

    resident_mb: float = 0.0
    """Memory in use. Shared pages count once for each process."""
    processor_s: float = 0.0
    """Processor time so far, including children that have ended."""
    pids: tuple[int, ...] = ()
    at_s: float = 0.0
    """The time of the measurement, on the monotonic clock."""

    def proportional_mb(self) -> float:
        """Memory in use, where a page that n processes share counts as 1/n for each. This is what
        the host really uses. 0 if the kernel does not report it.
        """
        total = 0
        for pid in self.pids:
            try:
                match = re.search(
                    r"^Pss:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.M
                )
            except OSError:
                continue
            total += int(match[1]) if match else 0
        return total / 1024


def measure(first: int) -> Usage:
    """Returns the memory and processor time of all descendants of the process `first`, without that
    process itself. Reading all of /proc would take 20 ms with 128 hosts, and make their timers
    late."""
    pids: list[int] = []
    pages = ticks = 0
    waiting = list_children(first)
    while waiting:
        pid = waiting.pop()
        try:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        except OSError:  # it has just ended
            continue
        pids.append(pid)
        pages += int(fields[21])
        ticks += sum(map(int, fields[11:15]))
        waiting += list_children(pid)
    return Usage(pages * PAGE / MIB, ticks / TICKS, tuple(pids), time.monotonic())
