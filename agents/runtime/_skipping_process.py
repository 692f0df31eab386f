"""One process for all agents of a network without delays, which can skip its idle time.

It adds these messages to those of `agents.runtime.shared_process`:

    {"do": "skip", "until_ns": ..., "run": 3, "awaited": [0, 1, 5]}
    {"is": "skipped", "skipped_ns": ...}    the answer, with the sum of all jumps
    {"do": "inherit", "skipped_ns": ...}    continues the clock of a process that died
    {"is": "overtaken"}                     a datagram was sent before a jump, and read after it

A skip ends at `until_ns`, when the awaited nodes have the multicast of the run, at an error, or
after `SLICE_NS`. Between skips, and while an agent or the kernel works, the clock runs like the
real one. So lateness is measured as in real time.

The clock jumps to the next timer when each datagram was read or lost. Linux usually carries a
datagram to its socket within the sender's system call, but it may defer that work to ksoftirqd or
to another processor. So a datagram counts as lost only if the kernel's backlogs are empty too. That
misses a datagram which another processor is just forwarding; "overtaken" reports it afterwards.
"""

from __future__ import annotations

import os
import socket
import sys
import time
from collections.abc import Sequence
from heapq import heappop
from typing import Any

from agents.runtime import _clock, shared_process
from agents.runtime.shared_process import SharedNode, SharedProcess
from agents.wire import ENVELOPE, Reason

SLICE_NS = 100_000_000
"""The longest skip, in real time. Then the runner can show progress, or end the run."""

BACKLOG_COLUMN = 11
"""Of /proc/net/softnet_stat, since Linux 5.10: the packets that wait for each processor."""

NAP_S = 0.00005
"""A wait for the backlogs must leave the processor to ksoftirqd."""

RUNS_A_COLLECTION = 50
"""A garbage collection after each run would take as long as a small run."""


class CountingNode(SharedNode):
    """A node that counts its datagrams for the process."""

    crew: SkippingProcess

    def send(self, node: int, datagram: bytes) -> int:
        self.crew.under_way += 1
        return SharedNode.send(self, node, datagram)

    def receive(self) -> None:
        before = self.read_count
        SharedNode.receive(self)
        self.crew.under_way -= self.read_count - before

    def _drop(
        self, reason: Reason, datagram: bytes, now_ns: int, run: int, recorded_bytes: int
    ) -> None:
        if reason is Reason.other_run:  # a jump may have ended the datagram's run
            *_, sent_ns, _ = ENVELOPE.unpack_from(datagram)
            if sent_ns < _clock.jumped_to_ns:
                self.report({"is": "overtaken", "node": self.node})
        super()._drop(reason, datagram, now_ns, run, recorded_bytes)


class SkippingProcess(SharedProcess):
    """The process. Its nodes must not be paused, and send only small unicast messages."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.under_way = 0
        """Datagrams that were sent, and neither read nor counted as lost."""
        self._order: dict[str, Any] | None = None
        """The skip that is due or in progress."""
        self._awaited: set[int] = set()
        self._stops = 0
        self._softnet = os.open("/proc/net/softnet_stat", os.O_RDONLY | os.O_CLOEXEC)

    def join(self, node: int, udp: socket.socket) -> None:
        self._add(CountingNode(self, node, udp))

    def report(self, message: dict[str, Any]) -> None:
        if order := self._order:
            kind = message["is"]
            if kind == "infected" and message["run"] == order["run"]:
                self._awaited.discard(message["node"])
            elif kind in ("error", "overtaken"):
                order["failed"] = True
        SharedProcess.report(self, message)

    def _do(self, command: dict[str, Any], descriptors: Sequence[int]) -> None:
        if command["do"] == "skip":  # not at once: a node may be halfway through a datagram
            self._order = command
        elif command["do"] == "inherit":
            _clock.skipped_ns = command["skipped_ns"]
        else:
            super()._do(command, descriptors)

    def _next_due_ns(self) -> int:
        """On the real clock, for the kernel's timer."""
        due_ns = 1 if self._order else super()._next_due_ns()
        return due_ns and max(1, due_ns - _clock.skipped_ns)

    def _collect_garbage(self) -> None:
        self._stops += 1
        if not self._stops % RUNS_A_COLLECTION:
            super()._collect_garbage()

    def _step(self) -> None:
        super()._step()
        if self._order:
            self._skip(self._order)
            self._order = None
            self.report({"is": "skipped", "node": None, "skipped_ns": _clock.skipped_ns})
            self._flush()

    def _skip(self, order: dict[str, Any]) -> None:
        self._open_runs(len(self.openings))
        living = self.members.keys() & order["awaited"]
        runs = (self.members[node].runs.get(order["run"]) for node in living)
        awaited = self._awaited = {run.me for run in runs if run and not run.infected}
        wakes, until_ns, awaits = self.wakes, order["until_ns"], bool(order["awaited"])
        real_ns, jump_to = time.monotonic_ns, _clock.jump_to
        deadline_ns = real_ns() + SLICE_NS
        while real_ns() < deadline_ns and "failed" not in order:
            if self.under_way:
                self._await_datagrams()
            elif awaits and not awaited:
                return
            elif wakes and (wakes[0][0] <= until_ns or wakes[0][0] <= _clock.monotonic_ns()):
                due_ns, serial, run, name = heappop(wakes)
                if not run.over:
                    run.fire(serial, name, due_ns, jump_to(due_ns))
            elif _clock.monotonic_ns() < until_ns:
                jump_to(until_ns)
            else:
                return

    def _await_datagrams(self) -> None:
        """Reads some datagrams, waits a moment for the kernel, or counts the rest as lost."""
        if self._read_sockets():
            return
        if has_backlog(self._softnet_stat()):
            time.sleep(NAP_S)
        elif not self._read_sockets():  # a backlog may have been emptied between the two looks
            self.under_way = 0

    def _softnet_stat(self) -> bytes:
        text = b""
        while page := os.pread(self._softnet, 4096, len(text)):  # a page has 30 processors
            text += page
        return text

    def _read_sockets(self) -> bool:
        """Returns whether a socket had a datagram."""
        found = False
        for fd, _ in self.epoll.poll(0, 16):
            if reader := self.readers.get(fd):
                reader.receive()
                found = True
        return found


def has_backlog(softnet_stat: bytes) -> bool:
    """Whether packets wait for a processor. A column has eight hexadecimal digits and a space."""
    start = 9 * BACKLOG_COLUMN
    return any(line[start : start + 8].strip(b"0") for line in softnet_stat.splitlines())


if __name__ == "__main__":
    sys.exit(shared_process.main(sys.argv[1:], SkippingProcess))
