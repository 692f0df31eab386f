"""Reads the answers to a script's `input()` calls from the command's standard input.

A script runs several times while it is read. So the answers are taken once, and given to each run.
"""

import os
import re
import select
from contextlib import suppress
from functools import cache
from pathlib import Path

_ASKS = re.compile(rb"\binput\s*\(|\bsys\.stdin\b")
_WAIT_S = 2.0
"""For a pipe that stays open without data, as that of a parent process may."""
_MOST_BYTES = 1 << 16
"""The output of `yes` never ends."""


def read_for_script(path: Path) -> bytes:
    """Returns the piped input if the script's source asks for input; otherwise leaves it unread."""
    with suppress(OSError):
        if _ASKS.search(path.read_bytes()):
            return read()
    return b""


@cache
def read() -> bytes:
    """Reads the standard input once, up to a limit. Empty for a terminal, because the script's
    questions are not shown."""
    answers = b""
    with suppress(OSError):
        while not os.isatty(0) and len(answers) < _MOST_BYTES:
            if not select.select([0], [], [], _WAIT_S)[0] or not (more := os.read(0, _MOST_BYTES)):
                break
            answers += more
    return answers
