"""A task beside the command has the result, errors and warnings that it has in the command."""

from __future__ import annotations

import os
import signal
import time
import warnings

import pytest

from testbed import machine
from testbed.runner.workers import background


@pytest.fixture(autouse=True)
def two_processors(monkeypatch):
    monkeypatch.setattr(background, "allowed", True)
    monkeypatch.setattr(machine, "count_processors", lambda: 2)


def done(task):
    with background.in_background(task) as result:
        return result()


def test_another_process_does_the_task_however_large_its_result():
    process, text = done(lambda: (os.getpid(), bytes(10**6)))
    assert process != os.getpid()
    assert text == bytes(10**6)


def no_fork():
    raise BlockingIOError


@pytest.mark.parametrize(
    "patch",
    [
        (background, "allowed", False),
        (machine, "count_processors", lambda: 1),
        (os, "fork", no_fork),
    ],
    ids=["library", "one processor", "too many processes"],
)
def test_without_a_second_process_the_caller_does_the_task(patch, monkeypatch):
    monkeypatch.setattr(*patch)
    assert done(os.getpid) == os.getpid()


def test_an_error_reaches_the_caller():
    with pytest.raises(ZeroDivisionError):
        done(lambda: 1 / 0)


def test_a_warning_reaches_the_caller_once():
    with pytest.warns(UserWarning, match="left out") as warned:
        done(lambda: warnings.warn("left out", stacklevel=1))
    assert len(warned) == 1


def test_the_caller_does_the_task_of_a_killed_process():
    caller = os.getpid()
    assert done(lambda: os.getpid() == caller or os.kill(os.getpid(), signal.SIGKILL))


def test_ctrl_c_leaves_no_process():
    read, write = os.pipe()

    def task():
        os.write(write, str(os.getpid()).encode())
        time.sleep(1000)

    with pytest.raises(KeyboardInterrupt), background.in_background(task):
        process = int(os.read(read, 20))
        raise KeyboardInterrupt
    with pytest.raises(ProcessLookupError):
        os.kill(process, 0)
