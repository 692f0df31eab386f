"""A crew asks the kernel for short turns, and for nothing else."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from agents.runtime import shared_process

CODE = """
import os
from agents.runtime import shared_process
before = os.nice(3)
shared_process.request_short_time_slices()
assert os.nice(0) == before
print(open("/proc/self/sched").read())
"""


def test_the_kernel_shows_the_short_turns_and_the_same_niceness():
    version = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    usual = (
        os.sched_getscheduler(0) == os.SCHED_OTHER
        and os.uname().machine in shared_process.SCHED_SETATTR
    )
    if version < (6, 12) or not usual or not Path("/proc/self/sched").exists():
        pytest.skip("needs Linux 6.12 with /proc/self/sched, and its usual scheduler")
    root = Path(__file__).parents[3]
    shown = subprocess.check_output([sys.executable, "-c", CODE], cwd=root, text=True)
    assert re.search(rf"se\.slice +: +{shared_process.TIME_SLICE_NS}\n", shown)
