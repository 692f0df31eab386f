"""A lab has a /sys of its own, and still knows the limits of its container."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from testbed import control_groups, machine
from testbed.emulator import lab
from testbed.emulator.kernel import namespaces as ns

pytestmark = [pytest.mark.network, pytest.mark.in_lab]


def limits() -> tuple[int, int, int]:
    ask = "from testbed import machine; print(machine.count_processors())"
    processors = int(subprocess.check_output([sys.executable, "-c", ask]))
    return processors, machine.memory_bytes(), control_groups.free_bytes()


def test_the_limits_hold_in_a_lab_and_for_its_programs() -> None:
    Path("/", control_groups.IN_LAB).unlink(missing_ok=True)  # this lab is the container
    ns.mount("tmpfs", "/sys/fs/cgroup", "tmpfs", 0)
    for name, text in {"cpu.max": "1 2", "memory.max": "900", "memory.current": "200"}.items():
        Path("/sys/fs/cgroup", name).write_text(text)
    assert lab.call(limits) == lab.call(lambda: lab.call(limits)) == (1, 900, 700)
