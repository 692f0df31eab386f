"""The standard output of a program, which is a pseudo-terminal if possible.

C, C++, Perl and Ruby write each line to a terminal at once, but collect 4 or 8 kB for a pipe. The
other two streams stay pipes: standard error has no such buffer, and many programs change the format
of their log, or become interactive, if these are terminals. An `interactive` program gets a second
terminal for its input.

The line reader of Node.js looks only at the output. On a terminal it would echo each command letter
by letter, which takes 10 ms for each kB. So Node.js first loads a file that prevents this.
"""

import errno
import fcntl
import os
import termios
import tty
from contextlib import suppress

READ_BYTES = 1 << 16

NONE_LEFT = (
    "could not get a pseudo-terminal, so it may buffer its output, and latencies may be "
    "overestimated; raise the sysctl kernel.pty.max, or flush each line and set terminal = false "
    "in its description"
)
LATE_NEWLINE_NS = 20_000_000
"""A program may write a line and its newline separately, but not so far apart."""
LATE_NEWLINES = (
    "does not finish a delivery's line until its next output, so latencies would include that "
    "wait; make it print the newline after the text"
)
BUFFERS = (
    "prints its deliveries in blocks of many lines, so latencies would include the wait in its "
    "output buffer; make it flush each line, and print less than 4 kB at a time"
)
ECHO_PIECES = 8
"""A program that prints a command in so many short pieces echoes it. Others need one or two."""

NODE_PRELOAD_FILE = "readline.cjs"
NODE_PRELOAD = """\
// Written by gossip-testbed: readline treats the output as a pipe, and so echoes no input.
for (const name of ["readline", "readline/promises"]) {
  if (!require("module").builtinModules.includes(name)) continue;
  const readline = require(name);
  const create = readline.createInterface;
  readline.createInterface = function (...parameters) {
    const isTTY = process.stdout.isTTY;
    process.stdout.isTTY = false;
    try {
      return create.apply(this, parameters);
    } finally {
      process.stdout.isTTY = isTTY;
    }
  };
}
"""


def open_output(terminal: bool) -> tuple[int, int]:
    """Returns the read end and the write end for a program's output: a terminal's if `terminal`, or
    else a pipe's. They are a pipe's if the machine has no terminal left."""
    if terminal:
        with suppress(OSError):
            ours, theirs = os.openpty()
            tty.setraw(theirs)  # all bytes pass unchanged
            return ours, theirs
    return os.pipe()


def open_input(terminal: bool) -> tuple[int, int]:
    """Returns the read end and the write end of a terminal or a pipe for a program's standard
    input. A raw terminal has no echo, and takes lines of any length."""
    first, second = open_output(terminal)
    return (second, first) if os.isatty(first) else (first, second)


def has_unread(written: int) -> bool:
    """Returns whether unread bytes wait in the pipe whose write end is `written`. Always False for
    a terminal."""
    return not os.isatty(written) and any(fcntl.ioctl(written, termios.FIONREAD, bytes(4)))


def read(source: int) -> bytes:
    """Reads a program's pending output, up to `READ_BYTES`. A terminal gives only 4 kB at a
    time."""
    data = b""
    try:
        while piece := os.read(source, READ_BYTES - len(data)):
            data += piece
            if len(piece) < 1024:  # that was all, and a further call would delay other hosts
                break
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.EIO):  # EIO is a terminal's end of file
            raise
    return data


def is_echo(data: bytes, command: bytes) -> bool:
    """Returns whether a piece of output looks like an echo of `command`: a short part of it,
    without a newline."""
    return 0 < len(data) < 1000 and b"\n" not in data and data in command


def is_block(data: bytes, bytes_before: int = 0) -> bool:
    """Returns whether a piece of output looks like a full buffer. C and Go fill theirs to the last
    byte. Others write whole lines, but have 4 kB or more. A few long lines may be one log
    record, so they do not count after a smaller piece. `bytes_before` is the size of the previous
    piece, or 0 for a program's first output."""
    lines = data.count(b"\n")
    follows_small_piece = 0 < bytes_before < 3900
    is_large = len(data) >= 3900 and (lines >= 20 or not follows_small_piece)
    return lines >= 4 and (len(data) % 512 == 0 or is_large)
