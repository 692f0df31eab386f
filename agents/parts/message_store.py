"""The multicasts that a node keeps for other nodes, and digests that list them.

A digest lists ranges of sequence numbers, 12 bytes each: origin, first, last (big-endian). A node
that has all multicasts of an origin needs one range for them. If not all ranges fit, a random part
of them is sent. The receiver then sends some multicasts again that the node already has, but it
never leaves out a missing one.

An answer holds only what the node knew before this instant. With `timing = "sync"`, all calls of a
round arrive at the same time, so every node acts on its state at the start of the round. With other
timings this changes nothing.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from math import inf
from random import Random
from struct import Struct

from agents.api import MessageId, NodeId

RANGE = Struct(">III")
ANSWERS = 10  # datagrams in answer to one request; the next round's request gets the rest
UNNAMED = 0xFFFFFFFF
"""The sequence number of messages that concern no single multicast."""


class Item:
    """One multicast that a node keeps. `hop` is the hop of the copies to send."""

    __slots__ = ("hop", "payload", "since")

    def __init__(self, hop: int, payload: bytes, since: float) -> None:
        self.hop = hop
        self.payload = payload
        self.since = since


class Store:
    """All multicasts that a node keeps, in the order of their arrival."""

    def __init__(self) -> None:
        self.items: dict[MessageId, Item] = {}
        self._ranges: dict[NodeId, list[tuple[int, int]]] = {}

    def add(self, id: MessageId, hop: int, payload: bytes, since: float = -inf) -> bool:
        """Adds a multicast. Returns false if the node already has it."""
        if id in self.items:
            return False
        self.items[id] = Item(hop, payload, since)
        ranges = self._ranges.setdefault(id.origin, [])
        at = bisect_right(ranges, (id.sequence, UNNAMED))
        first = last = id.sequence
        if at and ranges[at - 1][1] == first - 1:
            at -= 1
            first, _ = ranges.pop(at)
        if at < len(ranges) and ranges[at][0] == last + 1:
            _, last = ranges.pop(at)
        ranges.insert(at, (first, last))
        return True

    def digest(self, rng: Random, room: int) -> bytes:
        """Returns a digest of the stored multicasts, in at most `room` bytes."""
        told = [(origin, *each) for origin, ranges in self._ranges.items() for each in ranges]
        most = room // RANGE.size
        if len(told) > most:
            told = rng.sample(told, most)
        return b"".join(RANGE.pack(*each) for each in told)

    def missing(self, digest: bytes, now: float, most: int = ANSWERS) -> list[MessageId]:
        """Returns up to `most` multicasts that were stored before `now` and are not in the digest,
        the oldest first.

        Raises `ValueError` if the bytes are not a digest.
        """
        if len(digest) % RANGE.size:
            raise ValueError(f"a digest of {len(digest)} bytes; ranges take {RANGE.size} each")
        if not self.items:
            return []
        known: dict[NodeId, list[tuple[int, int]]] = {}
        for origin, first, last in RANGE.iter_unpack(digest):
            known.setdefault(origin, []).append((first, last))
        found: list[MessageId] = []
        for id, item in self.items.items():
            if item.since < now and not _is_in_ranges(known.get(id.origin, ()), id.sequence):
                found.append(id)
                if len(found) == most:
                    break
        return found

    def lacks(self, digest: bytes) -> bool:
        """Returns whether a digest lists a multicast that this store lacks. Raises `ValueError` if
        the digest is malformed."""
        if len(digest) % RANGE.size:
            raise ValueError(f"a digest of {len(digest)} bytes; ranges take {RANGE.size} each")
        return any(
            not any(low <= first and last <= high for low, high in self._ranges.get(origin, ()))
            for origin, first, last in RANGE.iter_unpack(digest)
        )


def _is_in_ranges(ranges: Sequence[tuple[int, int]], sequence: int) -> bool:
    return any(first <= sequence <= last for first, last in ranges)
