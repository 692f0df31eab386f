"""Workers take tasks in their order, whatever the caller does meanwhile."""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading

import pytest

from testbed import control_groups, errors, machine
from testbed.progress import Progress
from testbed.runner.workers import work_queue
from testbed.runner.workers.work_queue import WorkQueue

pytestmark = pytest.mark.usefixtures("two_workers")

PATIENCE_S = 60


def test_two_workers_share_the_tasks() -> None:
    both = multiprocessing.Barrier(2, timeout=PATIENCE_S)

    def meet(_: Progress) -> tuple[int, bytes]:
        both.wait()
        return os.getpid(), bytes(1 << 20)  # more than a pipe holds

    with WorkQueue(Progress()) as queue:
        queue.begin(dict.fromkeys("abcd", meet))
        results = queue.results("abcdx")
    assert [*results] == [*"abcd"]
    assert len({process for process, _ in results.values()}) == 2


def test_progress_arrives_while_the_task_runs_and_the_caller_is_busy() -> None:
    moved = threading.Event()

    class Bar(Progress):
        def advance(self, seconds: float) -> None:
            moved.set()

    with WorkQueue(Bar()) as queue:
        queue.begin({"endless": lambda progress: (progress.advance(1), signal.pause())})
        assert moved.wait(PATIENCE_S)
    assert not queue.finished()


def refuse(_: Progress) -> None:
    raise errors.UsageError("too many nodes")


@pytest.mark.parametrize(
    ("task", "words"),
    [
        (refuse, "^too many nodes$"),
        (lambda _: 1 / 0, "bad: ZeroDivisionError"),
        (
            lambda _: os.kill(os.getpid(), signal.SIGKILL),
            "bad: .* SIGKILL; the machine may be out of memory",
        ),
    ],
)
def test_a_failure_ends_the_wait_for_any_task(task: work_queue.Task, words: str) -> None:
    with WorkQueue(Progress()) as queue, pytest.raises(errors.TestbedError, match=words):
        queue.begin({"endless": lambda _: signal.pause(), "bad": task})
        queue.results(["endless"])


@pytest.mark.parametrize(
    ("processors", "free_gb", "workers"), [(1, 64, 1), (2, 3, 2), (2, 1, 1), (8, 0, 1), (8, 64, 8)]
)
def test_workers_need_processors_and_memory(
    processors: int, free_gb: int, workers: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "count_processors", lambda: processors)
    monkeypatch.setattr(control_groups, "free_bytes", lambda: free_gb * 10**9)
    assert work_queue.count_affordable_workers() == workers
