"""Reads the agents' traces while they grow, and frees the memory of the parts already read."""

import mmap
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from agents.trace import Event
from testbed.records.events import Piece, read_pieces
from testbed.records.fidelity import health

_RECORDS_PER_READ = 2000
"""The chunk size for traces. A shared trace ends with up to 4 MB of zeros, which is too much to
read in every round."""
_FREED_BYTES = 1 << 18
"""The records that have been read are freed in blocks of this size, because each call takes
milliseconds. It is a multiple of the page size."""
_TIMED_EVENTS = [Event[kind] for _, kinds in health.LATENESS_CHECKS.values() for kind in kinds]
"""The events whose lateness is checked. The `value` of their records is that lateness in ns."""


class TraceReader:
    """Follows the traces in one folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._offsets: dict[Path, int] = {}
        self._late_ns: list[NDArray[Any]] = []

    def read_new_records(self) -> Iterator[Piece]:
        """Yields the records that were written since the last call, in chunks."""
        earlier_offsets = {**self._offsets}
        for records, hosts, _ in read_pieces(self._folder, self._offsets, _RECORDS_PER_READ):
            if len(records):
                is_timed = np.isin(records["event"], _TIMED_EVENTS)
                self._late_ns.append(records["value"][is_timed])
                yield records, hosts, 0
        for path, size in self._offsets.items():
            if size // _FREED_BYTES > earlier_offsets.get(path, 0) // _FREED_BYTES:
                _free_trace_prefix(path, size - size % _FREED_BYTES)

    def take_lateness_s(self) -> NDArray[np.float64]:
        """Returns the lateness of each timed event that was read since the last call."""
        late_ns, self._late_ns = self._late_ns, []
        return np.concatenate([np.empty(0), *late_ns]) / 1e9


def _free_trace_prefix(trace: Path, size: int) -> None:
    """Frees the memory of the first `size` bytes of a trace, if its file system supports that."""
    with suppress(OSError), trace.open("r+b") as file, mmap.mmap(file.fileno(), size) as pages:
        pages.madvise(mmap.MADV_REMOVE)
