"""Runs one task in a forked process, which sends its *answer* (the return value) through a pipe.

The process has the modules and data of its parent, so only the answer must be picklable. The kernel
ends it together with its parent.
"""

import os
import pickle
import signal
import sys
import threading
import time
import traceback
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NoReturn, cast

from testbed.process_exit import ExitTimeout, die_with_parent

_AUTOGROUP = Path("/proc/self/autogroup")
_POLL_S = 0.01


class NoAnswer(Exception):
    """The process has ended without an answer. A task may raise this to end silently."""


class ChildProcess[T]:
    """A forked process that runs one task. The caller must always call `end`, which reaps it."""

    def __init__(self, task: Callable[[], T], *, idle: bool = False) -> None:
        """Forks a process that runs `task`, at the lowest priority if `idle`. Raises `OSError` if
        the machine allows no further process."""
        self._status: int | None = None
        _flush_streams()  # otherwise both processes would print the buffered text
        parent, (read, write) = os.getpid(), os.pipe()
        self._pipe = open(read, "rb")
        self._pid = 0
        try:
            # Python warns if a process with threads forks. The threads of the libraries Arrow and
            # OpenBLAS are safe to fork with.
            quiet = warnings.catch_warnings(action="ignore", category=DeprecationWarning)
            with _defer_signals(), quiet:
                self._pid = os.fork()
            if self._pid == 0:
                _run_task_and_exit(task, write, parent, idle)
        except BaseException:
            if self._pid:
                self.end()
            self._pipe.close()
            raise
        finally:
            os.close(write)

    def fileno(self) -> int:
        """Returns a descriptor that is readable when the task has ended."""
        return self._pipe.fileno()

    def answer(self) -> T:
        """Waits for the result of the task. Raises `NoAnswer`."""
        try:
            return cast(T, pickle.load(self._pipe))
        except EOFError, pickle.UnpicklingError:
            raise NoAnswer from None

    def terminate(self) -> None:
        """Asks the process to end."""
        if self._status is None:
            os.kill(self._pid, signal.SIGTERM)

    def end(self, grace_s: float = 0.0) -> int:
        """Kills the process unless it ends within `grace_s`. Returns its exit status, which is
        negative for a signal."""
        return self._reap(ExitTimeout([self._pid], grace_s))

    @staticmethod
    def end_all(processes: Sequence[ChildProcess[T]], grace_s: float) -> None:
        """Asks the processes to end, and kills any that are left after `grace_s`."""
        for process in processes:
            process.terminate()
        timeout = ExitTimeout([process._pid for process in processes], grace_s)
        for process in processes:
            process._reap(timeout)

    def _reap(self, timeout: ExitTimeout) -> int:
        while self._status is None:
            overdue = timeout.has_expired()
            try:
                if overdue:
                    os.kill(self._pid, signal.SIGKILL)
                ended, status = os.waitpid(self._pid, 0 if overdue else os.WNOHANG)
            except ProcessLookupError, ChildProcessError:  # already reaped: SIGCHLD is ignored
                ended, status = self._pid, 0
            if ended:
                self._status = os.waitstatus_to_exitcode(status)
            else:
                time.sleep(_POLL_S)
        self._pipe.close()
        return self._status


@contextmanager
def _defer_signals() -> Iterator[None]:
    """Defers SIGINT, SIGTERM and SIGHUP until the end of this context. Use it around a fork. Python
    ignores an exception in a function of `os.register_at_fork`, so Ctrl-C would be lost there.
    Blocking the signals is not enough: another thread would receive them."""
    parent, received, handlers = os.getpid(), [], {}
    try:
        if threading.current_thread() is threading.main_thread():
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                if callable(signal.getsignal(number)):
                    handlers[number] = signal.signal(number, lambda n, _: received.append(n))
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        if os.getpid() == parent:
            for each in received:
                signal.raise_signal(each)


def suppress_failures[T](task: Callable[[], T]) -> Callable[[], T]:
    """Wraps a task so that an error or a warning makes it raise `NoAnswer`. The parent then does
    the task itself, and raises the error or warning as if there were only one process."""

    def attempt() -> T:
        with suppress(BaseException), warnings.catch_warnings(record=True) as warned:
            answer = task()
            if not warned:
                return answer
        raise NoAnswer

    return attempt


def _run_task_and_exit(task: Callable[[], object], write: int, parent: int, idle: bool) -> NoReturn:
    status = 1
    try:
        die_with_parent(signal.SIGKILL)
        if os.getppid() == parent:
            _bypass_progress_bar()
            if idle:
                _lower_priority()
            answer = task()
            _flush_streams()
            with open(write, "wb") as pipe:
                pickle.dump(answer, pipe, pickle.HIGHEST_PROTOCOL)
            status = 0
    except SystemExit as error:
        status = error.code if isinstance(error.code, int) else 1
    except NoAnswer, BrokenPipeError, MemoryError:
        pass
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(status)


def _bypass_progress_bar() -> None:
    """Makes a forked process write directly to standard error while a progress bar is shown. Rich's
    bar replaces the standard streams, and its thread may have held their lock at the fork. Handlers
    of `logging` may refer to these objects, so they are changed in place."""
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "rich_proxied_file"):
            direct = open(2, "w", buffering=1, errors="replace", closefd=False)
            vars(stream).update(write=direct.write, flush=direct.flush)


def _lower_priority() -> None:
    if hasattr(os, "SCHED_IDLE"):
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    else:  # macOS
        os.nice(19)
    # Many kernels divide CPU time among sessions first, so this process gets a session of its
    # own, with the lowest weight.
    os.setsid()
    with suppress(OSError):
        _AUTOGROUP.write_text("19")


def _flush_streams() -> None:
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # it is missing or closed
            stream.flush()
