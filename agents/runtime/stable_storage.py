"""Stores the values of protocols in a file, one JSON line each, so that they survive a crash.

    python -m agents.runtime.stable_storage FILE COPY     copies a file without its damaged lines

A line has the run, the key, the value in hexadecimal and a checksum, which older files lack. If a
process is killed while it writes, the last line may be incomplete. That value does not count as
stored, and the protocol's later actions were not carried out, so the next start removes the line.
Any other damage is an error: a node that started without one of its values could violate its
protocol's guarantees.
"""

from __future__ import annotations

import errno
import json
import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple
from zlib import crc32


class StorageError(ValueError):
    """Stored values are damaged; the text names the file, the place and the remedy."""


class Line(NamedTuple):
    """One line of a storage file. `damage` describes the line's defect, and is "" if the line is
    intact."""

    offset: int
    """Where the line begins in the file, in bytes."""
    text: bytes
    run: int
    key: str
    value: bytes
    damage: str


class StableStorage:
    """The stored values of one node. Without a path they are lost when the process ends."""

    def __init__(self, path: Path | str | None = None) -> None:
        self._path = path
        self._fd = -1
        self._cached_values: dict[int, dict[str, bytes]] | None = None
        """The latest values by run. The file is read once for all runs. Reading it for each of
        ten concurrent runs would keep a restarted node from reading its socket for a second."""
        self.torn_bytes = 0
        """The length of the incomplete last line (a torn write) that was cut off; 0 if there was
        none."""

    def store(self, run: int, key: str, value: bytes) -> None:
        """Stores a value in place of an older one with that key. Raises `OSError` if the disk has
        no room for it."""
        if self._path is None:
            return
        if self._fd < 0:
            self._repair_last_line()
            mode = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC
            self._fd = os.open(self._path, mode, 0o644)
        line = _encode_line(run, key, value)
        if (written := os.write(self._fd, line)) < len(line):
            os.ftruncate(self._fd, os.fstat(self._fd).st_size - written)
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self._path))
        if self._cached_values is not None:
            self._cached_values.setdefault(run, {})[key] = value

    def get_values(self, run: int) -> Mapping[str, bytes]:
        """Returns the latest stored value of each key of a run, in the order in which the keys were
        first stored.

        Raises `StorageError` if a line is damaged.
        """
        if self._cached_values is None:
            self._cached_values = self._read_all_runs()
        return dict(self._cached_values.get(run, {}))

    def _read_all_runs(self) -> dict[int, dict[str, bytes]]:
        stored: dict[int, dict[str, bytes]] = {}
        for line in decode_lines(self._repair_last_line()):
            if line.damage:
                raise StorageError(
                    f"{self._path}, byte {line.offset}: {line.damage}; start with another file, or "
                    "with a copy without that value: "
                    f"python -m agents.runtime.stable_storage {self._path} COPY"
                )
            stored.setdefault(line.run, {})[line.key] = line.value
        return stored

    def _repair_last_line(self) -> bytes:
        """Cuts off the file's last line if it is incomplete, and returns the remaining contents."""
        if self._path is None or not os.path.exists(self._path):
            return b""
        data = Path(self._path).read_bytes()
        end = data.rfind(b"\n") + 1
        if end == len(data):
            return data
        if _decode_line(end, data[end:]).damage:
            self.torn_bytes = len(data) - end
            os.truncate(self._path, end)
            return data[:end]
        # Only the line feed is missing, as in older files.
        with open(self._path, "ab") as file:
            file.write(b"\n")
        return data + b"\n"


def decode_lines(data: bytes) -> Iterator[Line]:
    """Yields the decoded lines of a storage file, damaged ones included, but no empty ones."""
    offset = 0
    for text in data.split(b"\n"):
        if text:
            yield _decode_line(offset, text)
        offset += len(text) + 1


def _encode_line(run: int, key: str, value: bytes) -> bytes:
    record = json.dumps([run, key, value.hex()]).encode()
    return record[:-1] + b", %d]\n" % crc32(record)


def _decode_line(offset: int, text: bytes) -> Line:
    try:
        run, key, value, *checksum = json.loads(text)
        record, _, _ = text.rpartition(b", ")
        if checksum and checksum != [crc32(record + b"]")]:
            return Line(offset, text, 0, "", b"", f"the checksum of {key!r} is wrong")
        return Line(offset, text, int(run), str(key), bytes.fromhex(value), "")
    except (ValueError, TypeError):
        return Line(offset, text, 0, "", b"", "this is not a stored value")


def main(arguments: Sequence[str]) -> int:
    """Copies a storage file without its damaged lines, and prints the damaged lines."""
    if len(arguments) != 2:
        print("usage: python -m agents.runtime.stable_storage FILE COPY", file=sys.stderr)
        return 2
    source, target = arguments
    try:
        lines = list(decode_lines(Path(source).read_bytes()))
        with open(target, "xb") as copy:
            copy.writelines(line.text + b"\n" for line in lines if not line.damage)
    except OSError as error:
        print(f"agents.runtime.stable_storage: {error.filename}: {error.strerror}", file=sys.stderr)
        return 2
    for line in lines:
        if line.damage:
            print(
                f"{source}, byte {line.offset}: skipped, because {line.damage}: {line.text[:60]!r}"
            )
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
