"""Runs a command on a remote machine, and shows its output in the user's terminal."""

import os
import select
import shutil
import signal
import subprocess
import sys
import termios
import tty
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from testbed.runner.remote.connection import Connection
from testbed.runner.remote.control_master import Master
from testbed.runner.remote.errors import LostError

_BLOCK = 65536


def execute(connection: Connection, command: str | None) -> int:
    """Runs a command, or the login shell if it is None. Returns the exit status.

    If standard input and output are terminals, the command gets a terminal of the same size. So
    programs such as sudo can ask for a password. Otherwise only a shell gets the input.
    """
    terminal = sys.stdin.isatty() and sys.stdout.isatty()
    if connection.master:
        status = _execute_by_ssh(connection.master, command, terminal)
    else:
        status = _execute_by_channel(connection, command, terminal)
    if status < 0:
        raise LostError(f"{connection.machine.name}: the connection was lost; try again")
    return status


def _execute_by_ssh(master: Master, command: str | None, terminal: bool) -> int:
    """Runs a command through OpenSSH's ssh, and returns its exit status. Without a `terminal`, a
    command gets no input and prints to standard error, but the login shell keeps both streams."""
    quiet = not terminal and command is not None
    done = subprocess.run(
        master.command(command, terminal),
        stdin=subprocess.DEVNULL if quiet else None,
        stdout=sys.__stderr__ if quiet else None,
        check=False,
    )
    return master.status(done.returncode)


def _execute_by_channel(connection: Connection, command: str | None, terminal: bool) -> int:
    size = shutil.get_terminal_size()
    channel = connection.channel(command, terminal=(size.columns, size.lines) if terminal else None)
    channel.settimeout(None)
    if not terminal and command is None:
        channel.set_combine_stderr(True)
        _relay_input_and_output(channel, sys.stdin.fileno(), sys.stdout.fileno())
    elif not terminal:
        channel.shutdown_write()
        channel.set_combine_stderr(True)
        while block := channel.recv(_BLOCK):
            _write_all(sys.stderr.fileno(), block)
    else:
        with _use_raw_mode(sys.stdin.fileno()), _forward_resizes(channel):
            _relay_input_and_output(channel, sys.stdin.fileno(), sys.stdout.fileno())
    return int(channel.recv_exit_status())


def _relay_input_and_output(channel: Any, typed: int, shown: int) -> None:
    """Copies input from the descriptor `typed` to the remote command, and its output to `shown`,
    until the command ends."""
    sources = [channel, typed]
    while True:
        ready, _, _ = select.select(sources, [], [])
        if channel in ready:
            block = channel.recv(_BLOCK)
            if not block:
                return
            _write_all(shown, block)
        if typed in ready:
            keys = os.read(typed, _BLOCK)
            if keys:
                channel.sendall(keys)
            else:
                channel.shutdown_write()
                sources.remove(typed)


def _write_all(descriptor: int, data: bytes) -> None:
    while data:
        data = data[os.write(descriptor, data) :]


@contextmanager
def _use_raw_mode(terminal: int) -> Iterator[None]:
    """Puts a terminal into raw mode for the body, so that each key is passed on at once, Ctrl-C
    too."""
    before = termios.tcgetattr(terminal)
    try:
        tty.setraw(terminal, termios.TCSADRAIN)  # keeps the keys that were typed before
        yield
    finally:
        termios.tcsetattr(terminal, termios.TCSADRAIN, before)


@contextmanager
def _forward_resizes(channel: Any) -> Iterator[None]:
    def send_size(*_: object) -> None:
        size = shutil.get_terminal_size()
        channel.resize_pty(size.columns, size.lines)

    before = signal.signal(signal.SIGWINCH, send_size)
    try:
        yield
    finally:
        signal.signal(signal.SIGWINCH, before)
