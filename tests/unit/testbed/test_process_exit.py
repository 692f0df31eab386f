"""A timeout expires for a process that hangs, but not for one that only waits for a CPU."""

import itertools
import subprocess
from types import SimpleNamespace

import pytest

from testbed import process_exit


@pytest.mark.parametrize(
    ("is_busy", "cpu_s_per_poll", "polls"),
    [
        pytest.param(False, 0, 4, id="asleep or stopped"),
        pytest.param(True, 1, 5, id="in an endless loop"),
        pytest.param(True, 8, 4, id="on eight cores"),
        pytest.param(True, 0.25, 17, id="with a quarter of a core"),
        pytest.param(True, 0, 34, id="without any CPU time"),
    ],
)
def test_waiting_for_a_cpu_does_not_count(monkeypatch, is_busy, cpu_s_per_poll, polls):
    clock = SimpleNamespace(monotonic=itertools.count().__next__)
    cpu_s = itertools.count(step=cpu_s_per_poll)
    monkeypatch.setattr(process_exit, "time", clock)
    monkeypatch.setattr(process_exit, "_read_activity", lambda _: (is_busy, next(cpu_s)))
    timeout = process_exit.ExitTimeout([1], limit_s=4)
    assert [timeout.has_expired() for _ in range(polls)] == [False] * (polls - 1) + [True]


def test_a_busy_child_counts_and_is_awaited_after_its_parent_is_gone():
    script = "(echo ready; while :; do :; done) & wait"
    with subprocess.Popen(
        ["sh", "-c", script], stdout=subprocess.PIPE, start_new_session=True
    ) as parent:
        try:
            parent.stdout.readline()
            (child,) = process_exit.list_children(parent.pid)
            is_busy, _ = process_exit._read_activity([parent.pid])
            parent.kill()
            parent.wait()
        finally:
            process_exit.kill_group(parent.pid)
    assert is_busy
    assert process_exit._read_stat(str(child))[:1] in ([], ["Z"], ["X"])
