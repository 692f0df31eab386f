"""Records the events of a simulated run in the format of an agent's trace.

Each event appends six values to a flat list. The fields of a message are read later, when a block
of events is packed, once for all events of the message. An event takes 3 us. A tuple for each
event, or packing each record at once, would add 1 us, because the garbage collector visits every
tuple.

The engine runs without numpy. Only packing loads it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from math import nan
from struct import Struct
from typing import TYPE_CHECKING, Any, NamedTuple

from agents.api import Message
from agents.trace import DTYPE, NAME, Event
from agents.wire import HEADER_BYTES, MAX_DATAGRAM

if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt

BLOCK = 1 << 18
"""Events that are packed together: 40 MB of values, 12 MB of records."""


class EventFields(NamedTuple):
    """The fields of a record that describe the message or note of the event."""

    type: int = 0
    origin: int = -1
    sequence: int = 0
    hop: int = 0
    parent: int = -1
    bytes: int = 0
    round: int = 0
    reason: int = 0
    peer: int = 0
    value: float = 0.0


NOTHING = EventFields()

Row = tuple[int, int, int, int, int, Message | EventFields]
"""time_ns, host, event, peer, own round, and the message or note of the event."""

WIDTH = 6
"""Values in a row."""

_OVER = Struct("<IiiiI")
"""The fields of a record that hold the name of a note: sequence, peer, origin, parent, round."""


def note(name: str, value: float | None) -> EventFields:
    """Returns the record fields of a note. Its name takes the place of other fields, as in a
    trace."""
    name_bytes = name.encode()[: NAME.size].ljust(NAME.size, b"\0")
    sequence, peer, origin, parent, round_ = _OVER.unpack(name_bytes)
    value = nan if value is None else float(value)  # packing could not name the protocol at fault
    # `peer` is added to the peer of the row, which is -1.
    return EventFields(0, origin, sequence, 0, parent, 0, round_, 0, peer + 1, value)


class Recorder:
    """The events of one run, in the order in which they happened."""

    def __init__(self, run: int = 0) -> None:
        self.run = run
        self.flat: list[Any] = []
        """The values of all rows that are not packed yet. `flat.extend(row)` records an event."""
        self.size_of: Callable[[Message], int] | None = None
        """The bytes of all datagrams of a message, if messages can be large."""
        self._records: list[npt.NDArray[Any]] = []
        self._hosts: list[npt.NDArray[np.int32]] = []

    def rows(self) -> Iterator[Row]:
        """Yields the events that are not packed yet, one row each."""
        return zip(*(self.flat[place::WIDTH] for place in range(WIDTH)), strict=True)

    def finish(self) -> tuple[npt.NDArray[Any], npt.NDArray[np.int32]]:
        """Packs the remaining events, and returns all records and the host of each."""
        import numpy as np

        self.pack()
        if len(self._records) == 1:
            return self._records[0], self._hosts[0]
        return np.concatenate(self._records), np.concatenate(self._hosts)

    def pack(self) -> None:
        """Converts the events that are not packed yet into a block of trace records."""
        import numpy as np

        record, described = _make_dtypes()
        flat = self.flat
        size = len(flat) // WIDTH
        times, hosts, kinds, peers, rounds = (
            np.fromiter(flat[place::WIDTH], np.int64, size) for place in range(WIDTH - 1)
        )
        whats = flat[WIDTH - 1 :: WIDTH]
        identity = np.fromiter(map(id, whats), np.int64, size)
        _, first, which = np.unique(identity, return_index=True, return_inverse=True)
        whats = [whats[index] for index in first.tolist()]
        distinct: Any = np.array([_extract_fields(what) for what in whats], described)
        if size_of := self.size_of:
            sizes = np.array([size_of(w) if isinstance(w, Message) else w.bytes for w in whats])
            distinct["parent"] = np.where(sizes > MAX_DATAGRAM, sizes, distinct["parent"])
            distinct["bytes"] = np.minimum(sizes, MAX_DATAGRAM)
        about: Any = distinct.take(which)  # NumPy's types would take the type checker seconds
        records = np.zeros(size, dtype=record)
        for name in _COPIED:
            records[name] = about[name]
        records["time_ns"] = times
        records["event"] = kinds
        records["run"] = self.run
        records["peer"] = peers + about["peer"]
        records["round"] = rounds + about["round"]
        self._records.append(records)
        self._hosts.append(hosts.astype(np.int32))
        flat.clear()


@cache
def _make_dtypes() -> tuple[np.dtype[Any], np.dtype[Any]]:
    """Returns the NumPy types of a trace record and of `EventFields`."""
    import numpy as np

    fields = [(name, "i8") for name in EventFields._fields[:-1]] + [("value", "f8")]
    return np.dtype(DTYPE), np.dtype(fields)


_COPIED = ("type", "origin", "sequence", "hop", "parent", "bytes", "reason", "value")


def _extract_fields(what: Message | EventFields) -> tuple[float, ...]:
    """Returns the values of `EventFields` for a message or note. A plain tuple is made in a quarter
    of the time."""
    if isinstance(what, EventFields):
        return what
    size = HEADER_BYTES + len(what.body)
    return what.TYPE, what.origin, what.sequence, what.hop, -1, size, what.round, 0, 0, 0.0


START, TICK, SEND, RECEIVE = map(int, (Event.start, Event.tick, Event.send, Event.receive))
DUPLICATE, DELIVER, DROP = map(int, (Event.duplicate, Event.deliver, Event.drop))
LOST, NOTE, ERROR, STOP = map(int, (Event.lost, Event.note, Event.error, Event.stop))
MULTICAST = int(Event.multicast)
