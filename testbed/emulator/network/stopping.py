"""Ends the processes that `popen` has started on nodes.

They get SIGTERM first, so that a program such as tcpdump can write its buffers, and SIGKILL if they
outlast a grace period.
"""

import os
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import NamedTuple

from testbed import process_exit

GRACE_S = 1.0
"""Enough to write a buffer to a file. Time spent waiting for a CPU or a disk does not count."""


class _Job(NamedTuple):
    process: subprocess.Popen[bytes]
    leads_group: bool
    """`mnexec -d` makes it a group's leader, unless the caller has replaced that command."""

    def send(self, number: int) -> None:
        if not self.leads_group:
            self.process.send_signal(number)
            return
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def list_pids(self) -> list[int]:
        """Returns the process while it runs, and afterwards the rest of its group."""
        if self.process.poll() is None:
            return [self.process.pid]
        return process_exit.list_group(self.process.pid) if self.leads_group else []


_postponed: ContextVar[list[_Job]] = ContextVar("postponed")


def end_processes(
    processes: Iterable[subprocess.Popen[bytes]], first_signal: int = signal.SIGTERM
) -> None:
    """Ends processes and their children. It returns when they have exited, or at once within
    `share_grace_period`."""
    with share_grace_period():
        for process in processes:
            if process.poll() is None:
                job = _Job(process, os.getpgid(process.pid) == process.pid)
                _postponed.get().append(job)
                job.send(first_signal)
                job.send(signal.SIGCONT)  # a stopped process handles no signal


def is_ending_together() -> bool:
    return _postponed.get(None) is not None


@contextmanager
def share_grace_period() -> Iterator[None]:
    """Gives all processes that the body ends one common grace period, and waits for them."""
    if is_ending_together():
        yield
        return
    jobs: list[_Job] = []
    token = _postponed.set(jobs)
    try:
        yield
    finally:
        _postponed.reset(token)
        _wait_or_kill(jobs)


def _wait_or_kill(jobs: Sequence[_Job]) -> None:
    try:
        pids = [pid for job in jobs for pid in job.list_pids()]
        timeout = process_exit.ExitTimeout(pids, GRACE_S)
        while jobs := [job for job in jobs if job.list_pids()]:
            if timeout.has_expired():
                break
            time.sleep(0.001)
    finally:  # Ctrl-C ends the grace period
        for job in jobs:
            if job.leads_group:
                process_exit.kill_group(job.process.pid)
            job.process.kill()
            job.process.wait()
