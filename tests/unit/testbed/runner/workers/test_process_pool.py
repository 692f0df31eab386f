"""Tasks in processes of their own: what they answer, and what is said of those that fail."""

from __future__ import annotations

import errno
import os
import signal
from collections import deque
from collections.abc import Callable
from typing import Any

import pytest

from testbed.errors import TestbedError, UsageError
from testbed.runner.workers.process_pool import Workers


def worked(**tasks: Callable[[], Any]) -> dict[str, Any]:
    with Workers(lambda name: tasks[name]()) as workers:
        return {each.task: each.value for each in workers.run_tasks(deque(tasks), lambda: 2)}


def test_results_are_keyed_by_task_name() -> None:
    assert worked(one=lambda: 1, two=lambda: [2]) == {"one": 1, "two": [2]}


def _raise(error: BaseException) -> None:
    raise error


def test_an_error_of_the_users_is_raised_as_it_is(capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(UsageError, match="no such file"):
        worked(one=lambda: _raise(UsageError("no such file")))
    assert capfd.readouterr().err == ""


def test_a_bug_is_named_and_its_traceback_kept(capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(
        TestbedError, match=r"^C11: ZeroDivisionError: .* by zero; this is a bug, see"
    ):
        worked(C11=lambda: 1 / 0)
    said = capfd.readouterr().err
    assert "lambda: 1 / 0" in said and "ZeroDivisionError" in said


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (MemoryError(), "Cannot allocate memory; close programs that use a lot of memory"),
        (
            OSError(errno.ENOMEM, ""),
            "Cannot allocate memory; close programs that use a lot of memory",
        ),
        (OSError(errno.EMFILE, "", "x"), r"x: Too many open files; allow more open files \(ulim"),
        (OSError(errno.ENOSPC, "", "x"), "x: No space left on device; free up disk space"),
    ],
)
def test_a_resource_shortage_is_reported_without_a_traceback(
    error: Exception, words: str, capfd: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(TestbedError, match=f"^C11: {words}"):
        worked(C11=lambda: _raise(error))
    assert capfd.readouterr().err == ""


def test_an_unexpected_os_error_is_reported_as_a_bug() -> None:
    with pytest.raises(TestbedError, match=r"^C11: PermissionError: .*; this is a bug, see"):
        worked(C11=lambda: _raise(OSError(errno.EACCES, "Permission denied")))


@pytest.mark.parametrize(
    ("number", "words"),
    [
        (
            signal.SIGKILL,
            r"terminated by SIGKILL; the machine may be out of memory; run the command again",
        ),
        (signal.SIGTERM, r"terminated by SIGTERM; run the command again"),
    ],
)
def test_a_signal_that_ends_a_task_is_named(number: int, words: str) -> None:
    with pytest.raises(TestbedError, match=rf"^C1: its process was {words}$"):
        worked(C1=lambda: os.kill(os.getpid(), number))


def test_a_process_that_exits_without_a_result_is_reported_with_its_status() -> None:
    with pytest.raises(TestbedError, match=r"^C1: its process exited with status 3; run"):
        worked(C1=lambda: os._exit(3))


def test_ctrl_c_during_a_fork_is_not_lost() -> None:
    armed = [signal.SIGINT]
    os.register_at_fork(after_in_parent=lambda: armed and signal.raise_signal(armed.pop()))
    with pytest.raises(KeyboardInterrupt):
        worked(cell=int)
