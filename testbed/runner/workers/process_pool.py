"""Runs each task in its own process. So a crash costs only one task, and each task's memory is
freed.

Each process is forked from the command, so no module is imported twice, and ends with it. The
result of a task, or its error, comes through a pipe. An exception is a bug unless the user can
correct it, or memory, files or disk space are missing. The traceback of a bug goes to standard
error, and the command ends.
"""

import os
import pickle
import signal
import time
import traceback
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from multiprocessing.connection import wait
from typing import Any, Self, cast

from testbed import spelling
from testbed.child_process import ChildProcess, NoAnswer
from testbed.emulator import lab
from testbed.emulator.lab import GRACE_S
from testbed.errors import TestbedError
from testbed.records import atomic_files
from testbed.runner.workers import plugin_exit


@dataclass
class _Worker[Task]:
    task: Task
    process: ChildProcess[tuple[TestbedError | None, Any]]
    began: float
    peak_workers: int
    """The largest number of workers that ran at the same time as this one, including itself."""


@dataclass(frozen=True, slots=True)
class TaskResult[Task]:
    """The result of a task that succeeded."""

    task: Task
    value: Any
    seconds: float
    peak_workers: int


class Pool[Task](ABC):
    """Works on several tasks at once. A context manager: what still runs at its end is ended."""

    def __enter__(self) -> Self:
        return self

    @abstractmethod
    def __exit__(self, *_: object) -> None: ...

    @abstractmethod
    def __len__(self) -> int:
        """Returns the number of tasks that are being worked on."""

    @abstractmethod
    def start(self, task: Task) -> None:
        """Starts a task, without waiting for its end."""

    @abstractmethod
    def collect_results(self) -> Iterator[TaskResult[Task]]:
        """Waits until a task ends, and yields the results of all that have ended."""

    def run_tasks(
        self, waiting: deque[Task], at_once: Callable[[], int]
    ) -> Iterator[TaskResult[Task]]:
        """Starts the `waiting` tasks, at most `at_once()` together, and yields the results.

        The caller may add tasks to `waiting` meanwhile. Raises the same exceptions as
        `collect_results`.
        """
        while waiting or len(self):
            while waiting and len(self) < at_once():
                self.start(waiting.popleft())
            yield from self.collect_results()


class Workers[Task](Pool[Task]):
    """A context manager. Processes that still run at its end are ended.

    Errors name a task by its `str`.
    """

    def __init__(self, work: Callable[[Task], Any], grace_s: float = GRACE_S) -> None:
        """`work` runs in the worker. Its result must be picklable. A worker that is asked to end
        has `grace_s` to clean up."""
        self._work, self._grace_s = work, grace_s
        self._busy: list[_Worker[Task]] = []

    def __exit__(self, *_: object) -> None:
        ChildProcess.end_all([worker.process for worker in self._busy], self._grace_s)

    def __len__(self) -> int:
        return len(self._busy)

    def start(self, task: Task) -> None:
        process = ChildProcess(partial(attempt, self._work, task))
        self._busy.append(_Worker(task, process, time.monotonic(), 0))
        for worker in self._busy:
            worker.peak_workers = max(worker.peak_workers, len(self._busy))

    def collect_results(self) -> Iterator[TaskResult[Task]]:
        """Waits until a worker ends, and yields the results of all that have ended.

        Raises the error of a failed task, or a `TestbedError` if a bug or a signal ended it.
        """
        ready = wait([worker.process.fileno() for worker in self._busy])
        for worker in [each for each in self._busy if each.process.fileno() in ready]:
            try:
                failure, value = worker.process.answer()
                worker.process.end()
            except NoAnswer:
                how = ending(worker.process.end(GRACE_S))
                failure, value = TestbedError(f"{worker.task}: {how}"), None
            self._busy.remove(worker)
            if failure is not None:
                raise failure
            yield TaskResult(
                worker.task, value, time.monotonic() - worker.began, worker.peak_workers
            )


def call_in_lab[Result](name: str, work: Callable[[], Result]) -> Result:
    """Calls `work` in a new lab, and returns its result, which must fit into a pipe's buffer. Its
    `TestbedError` is raised again here. `name` is for error messages."""
    read_end, write_end = os.pipe()

    def work_and_send_result() -> int:
        try:
            os.write(write_end, pickle.dumps((None, work())))
        except TestbedError as error:
            os.write(write_end, pickle.dumps((error, None)))
        return 0

    status = lab.run(work_and_send_result)
    os.close(write_end)
    with open(read_end, "rb") as pipe:
        pickled_result = pipe.read()
    if status in (129, 130, 143):  # ended by SIGHUP, SIGINT or SIGTERM
        raise KeyboardInterrupt
    if not pickled_result:
        raise TestbedError(f"{name}: its lab process exited with status {status}")
    error, result = pickle.loads(pickled_result)
    if error is not None:
        raise error
    return cast(Result, result)


def ending(status: int) -> str:
    """Returns a message for a process that ended without an answer, given its exit status. A
    negative status is a signal: -9 means SIGKILL."""
    if status >= 0:
        return (
            f"its process exited with status {status}; run the {spelling.command_or_call()} again"
        )
    name = signal.Signals(-status).name
    short = " the machine may be out of memory;" if status == -signal.SIGKILL else ""
    return (
        f"its process was terminated by {name};{short} run the {spelling.command_or_call()} again"
    )


def attempt[Task](work: Callable[[Task], Any], task: Task) -> tuple[TestbedError | None, Any]:
    """Calls `work` on a task. Returns (None, result), or (error, None) if it raised an exception
    other than `NoAnswer`."""
    try:
        with plugin_exit.convert_exit_to_error():
            return None, work(task)
    except TestbedError as error:
        return error, None
    except NoAnswer:
        raise
    except Exception as error:
        words = atomic_files.describe_shortage(error)
        if not words:
            traceback.print_exc()
            words = f"{type(error).__name__}: {error}; this is a bug, see the traceback above"
        return TestbedError(f"{task}: {words}"), None
