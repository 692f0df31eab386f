"""Work ahead of time is a gain, and never a loss."""

from __future__ import annotations

import os
import time
from pathlib import Path

from testbed.runner.validation.idle_work import IdleWork


def fail() -> None:
    raise ValueError("no answer")


def yields() -> tuple[bool, bool]:
    """Whether it gets idle time alone, also where the kernel first divides it among sessions."""
    return os.sched_getscheduler(0) == os.SCHED_IDLE, os.getsid(0) == os.getpid()


def test_finished_tasks_are_answered_and_others_are_left(tmp_path: Path) -> None:
    def wait() -> None:
        (tmp_path / "begun").touch()
        time.sleep(600)

    with IdleWork() as ahead:
        tasks = {"C1.a": lambda: [1], "fails": fail, "yields": yields}
        ahead.begin({**tasks, "waits": wait, "never": lambda: 2})
        while not (tmp_path / "begun").exists():
            time.sleep(0.01)
        assert (
            ahead.stop_and_collect()
            == ahead.stop_and_collect()
            == {"C1.a": [1], "yields": (True, True)}
        )
