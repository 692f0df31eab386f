"""Runs tasks in order on all CPU cores, while the caller does other work.

A worker does many tasks, because a new process would have to load SciPy and pandas again. It takes
the next task itself, and a thread of the caller receives its progress. So neither the work nor the
progress bar waits for the caller.
"""

import os
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection, Pipe
from struct import Struct
from typing import Any, Self

from testbed import control_groups, machine
from testbed.child_process import ChildProcess
from testbed.emulator.lab import GRACE_S
from testbed.errors import TestbedError
from testbed.progress import Progress, RemoteProgress
from testbed.runner.workers.process_pool import attempt, ending

Task = Callable[["WorkerProgress"], Any]
"""Its result must be picklable."""

PROCESS_BYTES = 500_000_000
"""The memory for a worker with its network, and again for the caller. The processes of a quick
validation with two workers have 1.0 GB in all; the rest is for the kernel and for short peaks."""

_INDEX = Struct("H")


def count_affordable_workers(further_bytes: int = 0) -> int:
    """Returns how many workers this machine has processors and free memory for, at least 1. Each
    needs `further_bytes` on top of the usual memory of a process."""
    fitting = control_groups.free_bytes() // (PROCESS_BYTES + further_bytes) - 1
    return max(1, min(machine.count_processors(), fitting))


class WorkQueue:
    """A context manager. Tasks that still run at its end are interrupted as by Ctrl-C."""

    def __init__(self, progress: Progress, receive: Callable[[Any], None] = lambda _: None) -> None:
        """`receive` gets each value that a task passes to `WorkerProgress.send`, one at a time."""
        self._progress, self._receive = progress, receive
        self._names: set[str] = set()
        self._queues: list[int] = []
        """Pipes with the indices of the tasks that no worker has taken yet."""
        self._workers: list[ChildProcess[None]] = []
        self._listeners: list[threading.Thread] = []
        self._changed = threading.Condition()
        self._results: dict[str, Any] = {}
        self._errors: list[BaseException] = []
        self._dead: list[tuple[str, ChildProcess[None]]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for queue in self._queues:
            with open(queue, "rb") as waiting:
                waiting.read()  # a worker misses a signal that comes at the very end of its lab
        ChildProcess.end_all(self._workers, GRACE_S)
        for listener in self._listeners:
            listener.join()

    def __contains__(self, name: str) -> bool:
        return name in self._names

    def begin(self, tasks: Mapping[str, Task], count: int | None = None) -> None:
        """Starts `count` workers for these tasks, by default as many as the machine can afford.
        Workers of earlier calls keep running."""
        queue, write = os.pipe()
        self._queues.append(queue)
        with open(write, "wb") as indices:
            indices.write(b"".join(map(_INDEX.pack, range(len(tasks)))))
        self._names.update(tasks)
        started = []
        for _ in range(min(count or count_affordable_workers(), len(tasks))):
            receiver, sender = Pipe(duplex=False)
            with sender:
                self._workers.append(ChildProcess(partial(_run_worker, tasks, queue, sender)))
            started.append((self._workers[-1], receiver))
        for worker, receiver in started:  # only now, because a fork copies a thread's held locks
            listener = threading.Thread(
                target=self._receive_from_worker, args=(worker, receiver), daemon=True
            )
            listener.start()
            self._listeners.append(listener)

    def results(self, names: Iterable[str]) -> dict[str, Any]:
        """Waits for the named tasks, and returns their results by name. Names that the queue was
        never given are ignored. Raises the error of any task that has failed, or a `TestbedError`
        if a bug or a signal ended a worker."""
        wanted = [name for name in names if name in self]
        with self._changed:
            self._changed.wait_for(
                lambda: self._errors or self._dead or self._results.keys() >= {*wanted}
            )
        if self._errors:
            raise self._errors[0]
        if self._dead:
            name, worker = self._dead[0]
            raise TestbedError(f"{name}: {ending(worker.end(GRACE_S))}")
        return {name: self._results[name] for name in wanted}

    def wait_until_idle(self) -> None:
        self.results(self._names)

    def finished(self) -> dict[str, Any]:
        """Returns the results of the tasks that have finished, by name. It also works after the
        context has ended."""
        return self._results.copy()

    def _receive_from_worker(self, worker: ChildProcess[None], receiver: Connection) -> None:
        name = "a worker"
        try:
            for kind, value in iter(receiver.recv, None):
                with self._changed:
                    if kind == "begun":
                        name = value
                    elif kind == "result":
                        self._results[name] = value
                        self._changed.notify()
                    elif kind == "error":
                        raise value
                    elif kind == "value":
                        self._receive(value)
                    else:
                        with suppress(OSError):  # the terminal is gone
                            getattr(self._progress, kind)(value)
        except EOFError, OSError:
            self._dead.append((name, worker))
        except BaseException as error:
            self._errors.append(error)
        with self._changed:
            self._changed.notify()
        with receiver, suppress(EOFError, OSError):
            while True:
                receiver.recv_bytes()  # a worker that waits for room in the pipe cannot end


class WorkerProgress(RemoteProgress):
    """Sends the progress of a task to the caller, also out of a lab."""

    def __init__(self, name: str, sender: Connection) -> None:
        self._name, self._sender = name, sender

    def note(self, text: str) -> None:
        super().note(f"{self._name}: {text}")

    def send(self, value: Any) -> None:
        """Sends a picklable value to the `receive` callback of the `WorkQueue`, without ending the
        task."""
        self._sender.send(("value", value))

    def _write_step(self, step: str, value: float | str) -> None:
        self._sender.send((step, value))


def _run_worker(tasks: Mapping[str, Task], queue: int, sender: Connection) -> None:
    while index := os.read(queue, _INDEX.size):
        name = [*tasks][_INDEX.unpack(index)[0]]
        sender.send(("begun", name))
        error: BaseException | None
        try:
            error, result = attempt(lambda name: tasks[name](WorkerProgress(name, sender)), name)
        except KeyboardInterrupt as stop:  # the caller is not to report a dead worker
            error = stop
        if error is not None:
            sender.send(("error", error))
            return
        sender.send(("result", result))
    sender.send(None)
