"""Writes the output of one host's program to a log file."""

from pathlib import Path

LOG_BYTES, TAIL_BYTES = 1_000_000, 50_000
"""The log keeps the first bytes of the output, and the last bytes of the rest."""


class HostLog:
    """Takes the output of several sources. No line has text from two of them."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("ab")
        self._room = LOG_BYTES
        self._tail = b""
        """The last output, if the log has no room for all of it."""
        self._within = ""
        """The source that has not ended its line yet, if there is one."""

    def keep(self, source: str, data: bytes) -> None:
        """Appends a piece of output to the log; it may end within a line."""
        if not data:
            return
        if self._within not in ("", source):
            data = b"\n" + data
        self._within = "" if data.endswith(b"\n") else source
        room = max(0, self._room)
        self._file.write(data[:room])
        self._tail = (self._tail + data[room:])[-TAIL_BYTES:]
        self._room -= len(data)
        self._file.flush()

    def mark(self, line: str) -> None:
        """Appends a whole line, even if the log is full."""
        self.end()
        self._file.write(b"\n" * bool(self._within) + line.encode())
        self._within = ""
        self._file.flush()

    def end(self) -> None:
        """Writes the last output of a program that has ended."""
        if self._tail:
            self._file.write(b"\n(what it said here is not kept)\n" + self._tail)
            self._tail = b""
        self._file.flush()
