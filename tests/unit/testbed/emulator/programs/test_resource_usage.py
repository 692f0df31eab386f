"""What the processes of a host take, those included that its program has started."""

from __future__ import annotations

import subprocess
import sys

from testbed.emulator.programs import resource_usage

HOG = "hog = b'x' * 50_000_000; print('full', flush=True); input()"


def test_usage_counts_descendants_but_not_the_first_process() -> None:
    parent = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {HOG!r}])"
    command = [sys.executable, "-c", parent]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first:
        assert first.stdout is not None and first.stdout.readline() == b"full\n"
        usage = resource_usage.measure(first.pid)
        first.communicate(b"\n")
    assert len(usage.pids) == 1 and usage.resident_mb > 47
    assert resource_usage.measure(first.pid).pids == ()


def test_usage_includes_the_user_time_of_running_processes() -> None:
    busy = "import os\nwhile os.times().user < 0.2: sum(range(9999))\nprint(flush=True); input()"
    command = ["sh", "-c", '"$0" -c "$1"; true', sys.executable, busy]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first:
        assert first.stdout.readline() == b"\n"
        usage = resource_usage.measure(first.pid)
        first.communicate(b"\n")
    assert usage.processor_s >= 0.2
