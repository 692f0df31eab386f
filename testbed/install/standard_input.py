"""Detects whether a script has read standard input, which it could not read again after a restart.

Python keeps no record of this. A partial read leaves data in a buffer. A read to the end leaves
none, and looks like the empty input of a cron job, so the script's code decides in that case.
Reads by child processes, and reads to the end by other modules, are not detected.

This module runs only on a Python that is too old for the testbed, from 3.8 on.
"""

from __future__ import annotations

import dis
import errno
import fcntl
import io
import os
import re
import select
import sys
import termios
from contextlib import suppress
from types import FrameType, FunctionType

_READS = re.compile(
    r" (sys \.)?stdin (?!\.(isatty|fileno|encoding|reconfigure|detach|close) )"
    r"| (input|fileinput|'/dev/stdin'|(open|os \.read) (0|sys \.stdin)) "
)
"""The names and constants that a read loads, as `_format_loaded_names` writes them."""


def was_read(script: FrameType) -> bool:
    """Returns whether the script has read standard input before its current instruction. The call
    may discard buffered input, but only if it returns True."""
    stream = sys.__stdin__
    if stream is None:
        return False
    with suppress(OSError, ValueError):  # the script may have closed or detached the stream
        if _has_decoded_text(stream) or _has_buffered_bytes(stream):
            return True
    if os.isatty(0):
        return _has_c_library_read()
    return _may_be_consumed() and _READS.search(_format_loaded_names(script)) is not None


def _has_decoded_text(stream: io.TextIOWrapper) -> bool:
    try:
        stream.reconfigure(encoding=stream.encoding, errors=stream.errors)
    except io.UnsupportedOperation:  # the encoding cannot be set after the first read
        return True
    return False


def _has_buffered_bytes(stream: io.TextIOWrapper) -> bool:
    """`peek` would fill an empty buffer, so the descriptor is /dev/null during that call."""
    original = os.dup(0)
    try:
        with open(os.devnull) as empty:
            os.dup2(empty.fileno(), 0)
        return isinstance(stream.buffer, io.BufferedReader) and stream.buffer.peek() != b""
    finally:
        os.dup2(original, 0)
        os.close(original)


def _has_c_library_read() -> bool:
    """On a terminal, `input` reads through C's stdin, which has no orientation until its first use.
    See fwide(3)."""
    try:
        import ctypes
    except ImportError:  # a Python that was built without libffi
        return False
    libc = ctypes.CDLL(None)
    name = "__stdinp" if sys.platform == "darwin" else "stdin"
    return bool(libc.fwide(ctypes.c_void_p.in_dll(libc, name), 0))


def _may_be_consumed() -> bool:
    """Returns whether standard input is a file past its start, a pipe at its end, or closed."""
    try:
        return os.lseek(0, 0, os.SEEK_CUR) > 0
    except OSError as error:
        if error.errno != errno.ESPIPE:  # `open(0).read()` closes the descriptor
            return True
        is_readable = bool(select.select([0], [], [], 0)[0])
        return is_readable and fcntl.ioctl(0, termios.FIONREAD, bytes(4)) == bytes(4)


def _format_loaded_names(script: FrameType) -> str:
    """Returns the names and constants that the script loads before its current instruction, and
    those of the script's functions among them. An example is " sys .stdin .read "."""
    functions = {
        name: value
        for name, value in script.f_globals.items()
        if isinstance(value, FunctionType) and value.__globals__ is script.f_globals
    }
    steps = [step for step in dis.get_instructions(script.f_code) if step.offset < script.f_lasti]
    words = []
    for step in steps:  # the list grows by the instructions of each function
        if step.opname in ("LOAD_NAME", "LOAD_GLOBAL"):
            words.append(step.argval)
            if step.argval in functions:
                steps.extend(dis.get_instructions(functions.pop(step.argval)))
        elif step.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            words.append(f".{step.argval}")
        elif step.opname in ("LOAD_CONST", "LOAD_SMALL_INT"):
            words.append(repr(step.argval).replace(" ", "_"))
    return f" {' '.join(words)} "
