"""Runs a task in a child process, while the command continues.

The task runs in a forked process. If it fails there, the command does it again itself. So errors
are raised as if there were only one process, and a task must do no harm when it runs twice.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from testbed import machine
from testbed.child_process import ChildProcess, NoAnswer, suppress_failures

allowed = False
"""Only the command `testbed` forks for these tasks. A program that calls the library would load the
task's libraries again at each call."""


@contextmanager
def in_background[T](task: Callable[[], T]) -> Iterator[Callable[[], T]]:
    """Starts a task in a forked process if that is possible. Yields a function that returns the
    task's result; call it once.

    A task that still runs at the end of the context is killed.
    """
    child = None
    if allowed and machine.count_processors() > 1:
        with suppress(OSError):
            child = ChildProcess(suppress_failures(task))
    if child is None:
        yield task
        return

    def wait_for_result() -> T:
        with suppress(NoAnswer):
            return child.answer()
        return task()

    try:
        yield wait_for_result
    finally:
        child.end()
