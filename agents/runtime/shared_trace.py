"""Writes the events of many nodes to one memory-mapped trace file.

Each record has the format of `agents.trace`, followed by the number of its node: 52 bytes,
little-endian; `numpy.fromfile(path, dtype=numpy.dtype(DTYPE))` reads a file. The file is a memory
map. So a record costs no system call, and the kernel keeps all records if the process gets a
SIGKILL. After the last record the file is filled with zeros, which stand for no event.
"""

from __future__ import annotations

import mmap
import os
from pathlib import Path
from struct import Struct

from agents import trace
from agents.trace import Event

RECORD = Struct(trace.RECORD.format + "I")
DTYPE = [*trace.DTYPE, ("node", "<u4")]
SUFFIX = ".journal"

CHUNK_BYTES = RECORD.size * mmap.PAGESIZE * 20
"""The size by which the file grows, about 4 MB. It is a multiple of the page size and of the record
size. Only the last chunk is mapped. It holds 80,000 records, which a process writes in a few
seconds."""

POPULATE = getattr(mmap, "MAP_POPULATE", 0)
"""The flag that makes Linux map all pages at once. A page fault at each first write would take
twice as long as packing the records."""


class SharedTrace:
    """Appends the events of the nodes of one process. Raises `OSError` when the disk is full."""

    def __init__(self, path: Path | str) -> None:
        self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o644)
        self._size = 0
        self.offset = 0
        """The offset of the next record in the memory map."""
        self.map = self._map_next_chunk()

    def advance_chunk(self) -> None:
        """Maps the next chunk of the file. Call it when the current one is full."""
        self.map.close()
        self.map = self._map_next_chunk()
        self.offset = 0

    def close(self) -> None:
        """Truncates the file after its last record, and closes it."""
        self.map.close()
        os.ftruncate(self._fd, self._size - CHUNK_BYTES + self.offset)
        os.close(self._fd)

    def _map_next_chunk(self) -> mmap.mmap:
        # Space is reserved first. If the disk were full, writing to the map would end the process
        # by SIGBUS.
        os.posix_fallocate(self._fd, self._size, CHUNK_BYTES)
        start, self._size = self._size, self._size + CHUNK_BYTES
        return mmap.mmap(self._fd, CHUNK_BYTES, flags=mmap.MAP_SHARED | POPULATE, offset=start)


class NodeTrace(trace.Trace):
    """The trace of one node in the shared trace of its process."""

    def __init__(self, shared_trace: SharedTrace, node: int) -> None:
        self._shared_trace = shared_trace
        self._node = node

    def put(
        self,
        time_ns: int,
        value: float,
        run: int,
        sequence: int,
        peer: int,
        origin: int,
        parent: int,
        round: int,
        hop: int,
        bytes: int,
        event: int,
        type: int,
        reason: int,
    ) -> None:
        shared_trace = self._shared_trace
        offset = shared_trace.offset
        if offset == CHUNK_BYTES:
            shared_trace.advance_chunk()
            offset = 0
        # The arguments are listed one by one, because this runs for each datagram and `*args`
        # would double its time. The 0 fills the record's unused byte.
        PACK_INTO(
            shared_trace.map, offset, time_ns, value, run, sequence, peer, origin, parent,
            round, hop, bytes, event, type, reason, 0, self._node,
        )  # fmt: skip
        shared_trace.offset = offset + RECORD_BYTES

    def note(self, run: int, time_ns: int, name: str, value: float) -> None:
        """Records a named value. The name overwrites fields that only messages need."""
        self.put(time_ns, value, run, 0, 0, 0, 0, 0, 0, 0, Event.note, 0, 0)
        start = self._shared_trace.offset - RECORD.size + trace.NAME_OFFSET
        trace.NAME.pack_into(self._shared_trace.map, start, name.encode()[: trace.NAME.size])

    def close(self) -> None:
        """Does nothing, because the shared trace belongs to all nodes."""


PACK_INTO = RECORD.pack_into
RECORD_BYTES = RECORD.size
