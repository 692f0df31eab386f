"""Supervises a lab from the calling command, and waits for it to end.

It forks the lab (testbed.emulator.lab.init_process), writes its user and group maps, which
only a process outside may do, forwards signals, watches the command's ancestors, and returns when
the kernel has ended every process of the lab.
"""

import contextlib
import json
import os
import select
import signal
import socket
import struct
import sys
import termios
import threading
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from testbed import sudo_command
from testbed.emulator.kernel import namespaces
from testbed.emulator.lab import init_process, parent_watch, refusals
from testbed.emulator.lab.init_process import FORWARDED, Message
from testbed.errors import LabError, LabRefused
from testbed.process_exit import POLL_S, ExitTimeout

_CREDENTIALS = struct.Struct("3i")  # struct ucred: process, user, group

_KILLED = 128 + signal.SIGKILL


class Supervisor:
    """Runs one function in one lab, once."""

    def __init__(self, shell: bool, grace_s: float) -> None:
        self._shell = shell
        self._grace_s = grace_s
        self._catch_signals = threading.current_thread() is threading.main_thread()
        self._stack = contextlib.ExitStack()
        self._poller = select.poll()
        self._handlers: dict[int, Callable[[], None]] = {}
        self._lifeline, self._lab_lifeline = -1, -1
        self._channel, self._lab_channel = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        # The kernel adds the sender's process number, as seen from here, to each message.
        self._channel.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self._child = 0
        self._init = 0
        self._ended = False
        self._silent = False
        self._failure: LabError | None = None
        self._status: int | None = None
        self._asked = 0  # the last signal forwarded
        self._timeout: ExitTimeout | None = None

    def run(self, main: Callable[[], int]) -> int:
        with self._stack:
            self._stack.enter_context(
                _restore_terminal(lambda: self._status is None or self._status < 0)
            )
            self._start(main)
            while not self._ended:
                self._handle_events()
            self._read_last_messages()
        if self._failure:
            raise self._failure
        if self._status is not None:
            return self._status if self._status >= 0 else 128 - self._status
        return 128 + self._asked if self._asked else _KILLED

    def _start(self, main: Callable[[], int]) -> None:
        self._lab_lifeline, self._lifeline = os.pipe()
        # After an error the lab may still wait for an answer. It ends when both of them close.
        self._stack.callback(self._reap_children)
        self._stack.callback(self._channel.close)
        self._stack.callback(self._close_lifeline)
        if self._catch_signals:
            wake = self._stack.enter_context(_catch_signals_in_pipe())
            self.watch(wake, lambda: self._on_signals(os.read(wake, 512)))
        for ancestor in parent_watch.open_watched_ancestors():
            self._stack.callback(os.close, ancestor)
            self.watch(ancestor, self._make_hangup_handler(ancestor))
        sys.stdout.flush()
        sys.stderr.flush()
        # Signals wait until the payload has its handlers. Otherwise one could end only a part of
        # the lab.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, FORWARDED)
        try:
            with warnings.catch_warnings():
                # Python warns of any fork beside threads; see lab.run on threads.
                warnings.simplefilter("ignore", DeprecationWarning)
                self._child = os.fork()
            if not self._child:
                os.close(self._lifeline)
                self._channel.close()
                init_process.enter(
                    self._lab_channel, self._lab_lifeline, main, self._catch_signals, self._shell
                )
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        os.close(self._lab_lifeline)
        self._lab_channel.close()
        self.watch(self._channel.fileno(), self._on_message)

    def watch(self, descriptor: int, handler: Callable[[], None]) -> None:
        """Calls the handler whenever the descriptor is readable while the lab runs."""
        self._poller.register(descriptor, select.POLLIN)
        self._handlers[descriptor] = handler

    def _handle_events(self) -> None:
        ready = self._poller.poll(None if self._timeout is None else POLL_S * 1000)
        for descriptor, _ in ready:
            self._handlers[descriptor]()
        if not ready and self._timeout is not None and self._timeout.has_expired():
            self._timeout = None
            name = signal.Signals(self._asked).name
            print(
                f"lab: still running {self._grace_s:g} s after {name}; killing it", file=sys.stderr
            )
            self._close_lifeline()

    def _on_message(self) -> None:
        """Reads one message. Raises BlockingIOError if there is none."""
        message: bytes = b""
        extra: list[tuple[int, int, bytes]] = []
        with contextlib.suppress(ConnectionResetError):  # the lab ended before it read an answer
            space = socket.CMSG_SPACE(_CREDENTIALS.size)
            message, extra, _, _ = self._channel.recvmsg(65536, space)
        if not message:
            self._poller.unregister(self._channel)
            # If there is no first process, there is nothing to wait for.
            self._ended = self._ended or not self._init
            self._silent = True
            return
        sender, _, _ = _CREDENTIALS.unpack(extra[0][2])
        if sender != self._child and not self._init:
            self._watch_init_process(sender)
        self._handle_message(*json.loads(message))

    def _watch_init_process(self, init: int) -> None:
        self._reap_children()  # the child has done its part
        self._init = init
        descriptor = namespaces.pidfd_open(init)
        self._stack.callback(os.close, descriptor)
        self.watch(descriptor, self._on_end)

    def _handle_message(self, kind: str, value: Any) -> None:
        if kind == Message.UNSHARED:
            try:
                _write_maps(self._child)
            except OSError as error:
                text = refusals.explain("maps", error.errno or 0, str(error))
                self._failure = LabRefused(sudo_command.append_to_remedy(text))
                self._channel.shutdown(socket.SHUT_WR)
            else:
                self._send_go()
        elif kind == Message.UP:
            self._send_go()
        elif kind == Message.FAILED:
            step, number, text = value
            self._failure = LabRefused(
                sudo_command.append_to_remedy(refusals.explain(step, number, text))
            )
        elif kind == Message.STATUS:
            self._status = value

    def _send_go(self) -> None:
        with contextlib.suppress(OSError):  # the lab has been killed just now
            self._channel.send(init_process.GO)

    def _on_end(self) -> None:
        self._ended = True

    def _on_signals(self, numbers: bytes) -> None:
        for number in numbers:
            if number in FORWARDED:
                self._forward_signal(number)

    def _make_hangup_handler(self, ancestor: int) -> Callable[[], None]:
        def handler() -> None:
            self._poller.unregister(ancestor)
            self._forward_signal(signal.SIGHUP)

        return handler

    def _forward_signal(self, number: int) -> None:
        """Asks the lab's payload to end, by a signal. If that takes too long, the lab is ended."""
        if self._lifeline < 0:
            return
        self._asked = number
        with contextlib.suppress(BrokenPipeError):  # it has just ended
            os.write(self._lifeline, bytes([number]))
        if self._timeout is None and not (self._shell and number == signal.SIGINT):
            self._timeout = ExitTimeout([self._init or self._child], self._grace_s)

    def _close_lifeline(self) -> None:
        if self._lifeline >= 0:
            os.close(self._lifeline)
            self._lifeline = -1

    def _read_last_messages(self) -> None:
        """Reads the last messages of the lab, if there are any."""
        self._channel.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while not self._silent:
                self._on_message()
        if self._status is None and not self._init:
            killed = "the lab was killed during startup; try again"
            self._failure = self._failure or LabError(killed)

    def _reap_children(self) -> None:
        for child in (self._child, self._init):
            if child:
                with contextlib.suppress(ChildProcessError):  # if SIGCHLD is ignored
                    os.waitpid(child, 0)
        self._child = 0


def _write_maps(child: int) -> None:
    """Writes the uid and gid maps of a child's user namespace. For root, all ids are kept. A plain
    user becomes root inside.

    Root needs all ids to make the user behind sudo the owner of the results.
    """
    directory = Path(f"/proc/{child}")
    if os.geteuid() == 0:
        for kind in ("gid_map", "uid_map"):
            extents = [line.split() for line in Path(f"/proc/self/{kind}").read_text().splitlines()]
            same = "".join(f"{first} {first} {count}\n" for first, _, count in extents)
            (directory / kind).write_text(same)
        return
    # The kernel requires this before a plain user may write a group map, because setgroups could
    # drop a group that forbids access.
    (directory / "setgroups").write_text("deny")
    (directory / "gid_map").write_text(f"0 {os.getegid()} 1")
    (directory / "uid_map").write_text(f"0 {os.geteuid()} 1")


@contextlib.contextmanager
def _catch_signals_in_pipe() -> Iterator[int]:
    """Catches SIGINT, SIGTERM and SIGHUP during this context. Yields the read end of a pipe that
    receives their numbers."""
    wake, waker = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    wakeup = signal.set_wakeup_fd(waker, warn_on_full_buffer=False)
    before = {
        number: signal.signal(number, lambda *_: None)
        for number in FORWARDED
        # An ignored signal means nohup or a background job. It stays ignored, also in the lab.
        if signal.getsignal(number) is not signal.SIG_IGN
    }
    try:
        yield wake
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        signal.set_wakeup_fd(wakeup)
        os.close(wake)
        os.close(waker)


@contextlib.contextmanager
def _restore_terminal(broken: Callable[[], bool]) -> Iterator[None]:
    """Restores the terminal's modes after this context, if `broken` says that the lab was killed.

    A payload that is killed at a prompt leaves the terminal without echo.
    """
    try:
        modes = termios.tcgetattr(0)
        foreground = os.tcgetpgrp(0) == os.getpgrp()
    except OSError, termios.error:
        modes, foreground = None, False
    try:
        yield
    finally:
        if modes and foreground and broken():
            with contextlib.suppress(OSError, termios.error):
                termios.tcsetattr(0, termios.TCSADRAIN, modes)
