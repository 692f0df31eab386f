"""Which agents do not answer, told by real processes that are stopped."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from testbed.emulator.hosts.hang_detector import EXIT, MAX_SILENCE_S, MAX_STOPPED_S, HangDetector
from testbed.experiment.plan.void_reasons import STOPPED, VoidReason


@pytest.fixture
def process() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["sleep", "60"]) as found:
        yield found
        found.kill()


def make_processes(process: subprocess.Popen[bytes], *paused: int) -> Any:
    return SimpleNamespace(pids={3: process.pid}, paused={*paused})


def stop(process: subprocess.Popen[bytes]) -> None:
    process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WNOWAIT)


def test_an_agent_is_ended_when_it_has_been_stopped_for_long(process: Any) -> None:
    overflows = iter([5, 12])
    watch = HangDetector(lambda node: next(overflows))
    assert watch.poll(make_processes(process), 0.0) == []
    stop(process)
    assert watch.poll(make_processes(process), 10.0) == []  # it may go on at once
    assert watch.poll(make_processes(process), 10.0 + MAX_STOPPED_S + 0.1) == [3]
    assert watch.ended == {3: VoidReason("was stopped by a signal (SIGSTOP?)", STOPPED)}
    assert watch.poll(make_processes(process), 20.0) == []  # once is enough
    assert watch.note_death(3) == 12 - 5


def test_an_agent_that_goes_on_in_time_or_that_a_fault_has_stopped_is_left_alone(
    process: Any,
) -> None:
    watch = HangDetector(lambda node: 0)
    stop(process)
    assert watch.poll(make_processes(process), 10.0) == []
    process.send_signal(signal.SIGCONT)
    os.waitid(os.P_PID, process.pid, os.WCONTINUED)
    assert watch.poll(make_processes(process), 20.0) == []
    stop(process)
    assert [watch.poll(make_processes(process, 3), at_s) for at_s in (30.0, 40.0)] == [[], []]
    assert watch.poll(make_processes(process), 50.0) == []


def test_an_agent_that_does_not_answer_for_60_s_is_ended(process: Any) -> None:
    watch = HangDetector(lambda node: 0)
    watch.expect_confirmations([3], [7, 8], 100.0)
    watch.note_confirmation(3, 7, 110.0)
    assert watch.poll(make_processes(process), 109.0 + MAX_SILENCE_S) == []
    assert watch.poll(make_processes(process), 111.0 + MAX_SILENCE_S) == [3]
    assert watch.ended[3].text.startswith("did not respond for 60 s (state ")


def test_a_death_spoils_the_runs_whose_end_the_agent_has_not_confirmed() -> None:
    watch = HangDetector(lambda node: 0)
    watch.expect_confirmations([1, 2], [7, 8], 0.0)
    watch.note_confirmation(1, 7, 0.1)
    watch.expect_confirmations([1], [EXIT], 0.2)
    watch.note_death(1, VoidReason("the agent of h2 died"))
    watch.note_death(2)  # by a fault
    assert watch.void_runs == {8: VoidReason("the agent of h2 died")}
