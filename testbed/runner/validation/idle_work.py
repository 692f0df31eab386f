"""Runs tasks in the background, with the CPU time that a real-time emulation leaves unused.

The kernel gives it only processor time that nobody else wants (SCHED_IDLE), so it does not make
agents late. On a busy machine it may not get far. So the caller asks for the answers when the hosts
are done, and does the rest itself. A task that failed is part of the rest, and fails again there.
"""

import pickle
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

from testbed.child_process import ChildProcess


class IdleWork:
    """A context manager. Processes that still run at its end are ended."""

    def __init__(self) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="testbed-ahead-")
        self._processes: list[ChildProcess[None]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._end_processes()
        self._folder.cleanup()

    def begin(self, tasks: Mapping[str, Callable[[], Any]]) -> None:
        """Starts a process that does these tasks one after the other. Their results must be
        picklable."""
        self._processes.append(ChildProcess(lambda: self._run_tasks(tasks), idle=True))

    def stop_and_collect(self) -> dict[str, Any]:
        """Ends the work. Returns the results of the finished tasks by their names."""
        self._end_processes()
        return self.finished()

    def finished(self) -> dict[str, Any]:
        """Returns the results of the tasks that are finished so far. The work goes on."""
        files = Path(self._folder.name).glob("*.whole")
        return {file.name.removesuffix(".whole"): pickle.loads(file.read_bytes()) for file in files}

    def _end_processes(self) -> None:
        for process in self._processes:
            process.end()
        self._processes.clear()

    def _run_tasks(self, tasks: Mapping[str, Callable[[], Any]]) -> None:
        for name, task in tasks.items():
            with suppress(Exception, KeyboardInterrupt):
                partial = Path(self._folder.name, f"{name}.partial")
                partial.write_bytes(pickle.dumps(task()))
                partial.rename(partial.with_name(f"{name}.whole"))
