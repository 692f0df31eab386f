"""Reads what a program shows on a pseudo-terminal."""

from __future__ import annotations

import os
import re
import select

SILENCE_S = 60
"""Long enough for a network to start on a busy machine."""


def reads(terminal: int, end: str) -> str:
    """What the terminal shows up to the first `end`; to the end of the program if that is empty.

    Carriage returns and control sequences are left out. Bytes are read singly, so that the result
    does not depend on how the output is split.
    """
    raw, text = b"", ""
    while not end or not text.endswith(end):
        assert select.select([terminal], [], [], SILENCE_S)[0], text
        try:
            more = os.read(terminal, 1)
        except OSError:  # EIO: no process has the terminal open any more
            more = b""
        if not more:
            break
        raw += more
        text = re.sub(r"\r|\x1b\[[?\d;]*[a-zA-Z]", "", raw.decode(errors="replace"))
    return text
