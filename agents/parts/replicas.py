"""A node's replica of a database: versioned entries, and checksums that tell whether two agree.

The newest version of a key wins: the writer's clock decides, then the writer's number [Thomas, ACM
TODS 4(2), 1979]. A checksum is a sum over the entries, so updating it takes constant time and the
order of the entries does not matter.
"""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import blake2b
from struct import Struct
from typing import NamedTuple

from agents.api import MAX_HOP, MessageId, NodeId

HEAD = Struct(">IIIIHBBH")
"""stamp, origin, sequence, woken, hop, dead, and the lengths of key and value"""
SUM_BYTES = 6
"""The size of a checksum. Notes are floats, which hold whole numbers of 48 bits exactly."""
MODULUS = 1 << 8 * SUM_BYTES
LAST = 0xFFFFFFFF
MAX_ENTRY = 1300
"""The most bytes of an encoded entry; the rest of the datagram is for protocol headers."""


class Entry(NamedTuple):
    """One version of one key."""

    key: bytes
    stamp: int
    """When it was written: milliseconds on the writer's clock."""
    origin: NodeId
    """The node that wrote it."""
    sequence: int
    """The writer numbers its own entries."""
    value: bytes
    """For a deletion, the nodes that keep its certificate longest, see
    `agents.parts.death_certificates`."""
    dead: bool = False
    """Whether it deletes the key."""
    woken: int = 0
    """When a deletion was last spread again, in milliseconds; 0 if never."""
    hop: int = 0
    """The number of links that the entry has crossed."""

    @property
    def id(self) -> MessageId:
        return MessageId(self.origin, self.sequence)

    @property
    def version(self) -> tuple[int, int, int]:
        """The stamp, origin and wake time. Of two entries with the same key, the larger version
        wins."""
        return self.stamp, self.origin, self.woken

    @property
    def place(self) -> tuple[int, int, int]:
        """The key that sorts entries by age; the youngest entry has the largest key."""
        return max(self.stamp, self.woken), self.origin, self.sequence

    def encode(self) -> bytes:
        sizes = len(self.key), len(self.value)
        numbers = self.stamp, self.origin, self.sequence, self.woken, self.hop, self.dead
        return HEAD.pack(*numbers, *sizes) + self.key + self.value

    def received(self) -> Entry:
        """Returns the entry as its receiver keeps it, with one more hop."""
        return self._replace(hop=min(self.hop + 1, MAX_HOP))


def decode(data: bytes) -> list[Entry]:
    """Decodes consecutive entries. Raises `ValueError` if they are malformed."""
    found, at = [], 0
    while at < len(data):
        if len(data) < at + HEAD.size:
            raise ValueError(f"{len(data)} bytes; an entry that begins at {at} is cut off")
        stamp, origin, sequence, woken, hop, dead, key_bytes, value_bytes = HEAD.unpack_from(
            data, at
        )
        start = at + HEAD.size
        middle = start + key_bytes
        at = middle + value_bytes
        if len(data) < at or at > start - HEAD.size + MAX_ENTRY:
            raise ValueError(f"{len(data)} bytes; an entry goes from {start - HEAD.size} to {at}")
        key, value = data[start:middle], data[middle:at]
        found.append(Entry(key, stamp, origin, sequence, value, bool(dead), woken, hop))
    return found


class Replica:
    """The entries of a node, one for each key.

    `tail` is the number of bytes at the end of each value that are not the application's data.
    """

    def __init__(self, tail: int = 0) -> None:
        self._tail = tail
        self.entries: dict[bytes, Entry] = {}
        self.checksum = 0
        """Covers all entries with their versions, deletions included. Two replicas with equal
        checksums have nothing to exchange."""
        self.state = 0
        """A checksum of only the data that an application reads; 0 for an empty database."""

    def lacks(self, entry: Entry) -> bool:
        """Returns whether the entry is newer than the replica's own entry for that key."""
        here = self.entries.get(entry.key)
        return here is None or here.version < entry.version

    def put(self, entry: Entry) -> None:
        """Stores an entry in place of the present one for its key, even if that one is newer."""
        self.drop(entry.key)
        self.entries[entry.key] = entry
        self._update_checksums(entry, 1)

    def drop(self, key: bytes) -> None:
        """Removes a key."""
        if (old := self.entries.pop(key, None)) is not None:
            self._update_checksums(old, -1)

    def stamp(self, key: bytes, now: float, last: int) -> int:
        """Returns the timestamp, in milliseconds, for a new version of a key. It is later than the
        current version and than the writer's `last` one, even if the clock was set back."""
        here = self.entries.get(key)
        least = max(last, here.stamp if here else 0) + 1
        return min(max(milliseconds(now), least), LAST)

    def _update_checksums(self, entry: Entry, sign: int) -> None:
        data = entry._replace(hop=0).encode()
        self.checksum = (self.checksum + sign * digest(data)) % MODULUS
        if not entry.dead:
            value = entry.value[: len(entry.value) - self._tail]
            data = bytes([len(entry.key)]) + entry.key + value
            self.state = (self.state + sign * digest(data)) % MODULUS


def milliseconds(now: float) -> int:
    """Converts seconds to whole milliseconds, clamped to an unsigned 32-bit number."""
    return min(max(round(now * 1000), 0), LAST)


def digest(data: bytes) -> int:
    """Returns a 48-bit hash of the bytes, for the checksums of replicas."""
    return int.from_bytes(blake2b(data, digest_size=SUM_BYTES).digest(), "big")


def newest_first(entries: Iterable[Entry]) -> list[Entry]:
    return sorted(entries, key=lambda entry: entry.place, reverse=True)
