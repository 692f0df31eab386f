"""Keeps what a protocol prints, so that its author can read it and nothing else is disturbed."""

import io
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout

NAME = "printed.txt"
"""Its file in the folder `logs` of a run directory."""
MAX_CHARACTERS = 1_000_000
"""The letters that are kept."""


class Log(io.TextIOBase):
    """The beginning of what was printed, up to some letters."""

    def __init__(self, most: int) -> None:
        self.text = ""
        self.dropped = 0
        """The number of letters that are missing at the end."""
        self._room = most

    def write(self, text: str) -> int:
        kept = text[: self._room]
        self._room -= len(kept)
        self.dropped += len(text) - len(kept)
        self.text += kept
        return len(text)


@contextmanager
def capture_output(most: int = MAX_CHARACTERS) -> Iterator[Log]:
    """Redirects standard output to a `Log`, which keeps its first `most` characters."""
    log = Log(most)
    with redirect_stdout(log):
        yield log
