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
