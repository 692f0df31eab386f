"""Measures how late the machine wakes a sleeping process that has none of our code."""

from __future__ import annotations

import os
import subprocess
import sys

PROGRAM = """
import os, select, sys, time
os.sched_setaffinity(0, [int(sys.argv[1])])
worst, last, ended = 0.0, time.monotonic(), False
print(flush=True)
while not ended:
    ended = select.select([0], [], [], 0.001)[0]
    now = time.monotonic()
    worst, last = max(worst, now - last - 0.001), now
print(worst)
"""


class PlainTimer:
    """Runs from its creation on. Each processor has a process, because a hypervisor stops single
    processors."""

    def __init__(self) -> None:
        self.processes = [
            subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", PROGRAM, str(processor)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
            for processor in os.sched_getaffinity(0)
        ]
        for process in self.processes:
            process.stdout.readline()

    def stop(self) -> float:
        """Returns the worst lateness in seconds."""
        return max(float(process.communicate(b"\n")[0]) for process in self.processes)
