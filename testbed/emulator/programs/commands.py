"""Runs extra commands on a program's host: to multicast, join or poll, and long-running helpers."""

import os
import signal
from collections.abc import Callable, Sequence
from functools import partial
from time import monotonic_ns
from typing import NamedTuple

from testbed.emulator.programs import host_sandbox, pseudo_terminal
from testbed.emulator.programs.event_loop import EventLoop
from testbed.emulator.programs.node import HostProgram
from testbed.emulator.programs.output_parser import make_printable
from testbed.experiment.programs.plain_text import strip_terminal_codes

PATIENCE_NS = 10_000_000_000
"""The time limit for a command that is to end."""

MOST_BYTES = 1 << 24
"""The most bytes that are kept of a command's output."""


class Result(NamedTuple):
    """How a command ended."""

    status: int
    """The exit status, or minus the signal."""
    said: str

    def __str__(self) -> str:
        late = self.status == -signal.SIGKILL
        how = "timed out" if late else f"exited with status {self.status}"
        lines = [line for line in strip_terminal_codes(self.said).split("\n") if line.strip()]
        return f"{how}: {make_printable(lines[-1]) if lines else ''!r}"


class _Command(NamedTuple):
    output: int
    said: bytearray
    hear: Callable[[bytes], None]
    then: Callable[[Result], None]
    ends: bool


class Commands:
    """The commands that run now, by the number of their process."""

    def __init__(self, loop: EventLoop) -> None:
        self._loop = loop
        self._running: dict[int, _Command] = {}

    def __len__(self) -> int:
        """Returns the number of running commands, except long-lived ones whose output is
        streamed."""
        return sum(command.ends for command in self._running.values())

    def run(
        self,
        node: HostProgram,
        words: Sequence[str],
        then: Callable[[Result], None] = lambda result: None,
        hear: Callable[[bytes], None] | None = None,
        *,
        patient: bool = False,
    ) -> None:
        """Runs a command on a host, and calls `then` when it has ended. `hear` gets its output as
        it comes. The command is killed after a timeout, unless `hear` or `patient` is given."""
        assert node.incarnation is not None
        terminal = hear is not None and node.wants_terminal
        env = node.environment()
        pid, output = host_sandbox.run(node.incarnation.pid, node.place, words, env, terminal)
        node.lacks_terminal |= terminal and not os.isatty(output)
        os.set_blocking(output, False)
        printed = bytearray()
        self._running[pid] = _Command(output, printed, hear or printed.extend, then, hear is None)
        self._loop.read(output, partial(self._on_readable, pid))
        if hear is None and not patient:
            self._loop.at(monotonic_ns() + PATIENCE_NS, partial(self._kill_overdue, pid))

    def handle_exit(self, pid: int, status: int) -> bool:
        """Passes the result of an ended command to its callback. Returns False if `pid` is not one
        of the commands."""
        command = self._running.get(pid)
        if command is None:
            return False
        while self._read(pid):
            pass
        del self._running[pid]
        self._loop.forget(command.output)
        os.close(command.output)
        command.then(Result(status, command.said.decode(errors="replace")))
        return True

    def _read(self, pid: int) -> bool:
        """Reads some output. Returns whether there was any."""
        command = self._running[pid]
        data = pseudo_terminal.read(command.output)
        if data and len(command.said) < MOST_BYTES:
            command.hear(data)
        return bool(data)

    def _on_readable(self, pid: int, _now_ns: int) -> None:
        self._read(pid)

    def _kill_overdue(self, pid: int, _due_ns: int) -> None:
        if pid in self._running:
            os.kill(pid, signal.SIGKILL)
