"""An ordered log (a *ledger*) of the writes to a replicated database. A new write may undo others
and redo them.

Committed writes come first, in the order of their commit numbers, and never move. Tentative writes
follow in the order of their times. If a new write belongs before others, the ledger undoes those,
executes the new one and executes the others again, perhaps with a different result [Terry et al.,
SOSP 1995].

A write is an operation of `agents.parts.database_operations`, or a booking with alternatives:

    book 9 o'clock | 10 o'clock | 11 o'clock

A booking takes the first key that is free, or none. In the paper's terms, the dependency check asks
whether the first key is free, and the merge procedure tries the others. The write `retire` says
that its origin leaves the group.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterable
from struct import Struct
from typing import NamedTuple

from agents.api import MAX_HOP, MessageId, NodeId
from agents.parts import database_operations
from agents.parts.database_operations import Operation
from agents.parts.digests import NAME
from agents.parts.replicas import LAST, Entry, Replica

HEAD = Struct(">IIIIH")
"""stamp, origin, sequence, number, hop"""
TENTATIVE = LAST
"""The number of a write that is not committed."""
TENTATIVES = "tentative"
"""The note in which a server reports its number of tentative writes."""
BOOK = b"book "
RETIRE = b"retire"


class Write(NamedTuple):
    """One write, as it was accepted by its origin."""

    stamp: int
    origin: NodeId
    sequence: int
    payload: bytes
    number: int = TENTATIVE
    """The write's place among the committed writes, from 1."""
    hop: int = 0

    @property
    def id(self) -> MessageId:
        return MessageId(self.origin, self.sequence)

    @property
    def place(self) -> tuple[int, int, int]:
        """The key that sorts the writes of a log: by commit number, then by time and origin."""
        return self.number, self.stamp, self.origin

    def received(self) -> Write:
        """Returns the write as its receiver keeps it, with one more hop."""
        return self._replace(hop=min(self.hop + 1, MAX_HOP))

    def encode(self) -> bytes:
        numbers = self.stamp, self.origin, self.sequence, self.number, self.hop
        return HEAD.pack(*numbers) + self.payload


def decode(data: bytes) -> Write:
    """Decodes a write. Raises `ValueError` if it is malformed."""
    if len(data) < HEAD.size:
        raise ValueError(f"{len(data)} bytes; the head of a write takes {HEAD.size}")
    stamp, origin, sequence, number, hop = HEAD.unpack_from(data)
    return Write(stamp, origin, sequence, data[HEAD.size :], number, hop)


def resolve_operation(database: Replica, write: Write) -> Operation | None:
    """Returns the operation that a write performs on the database in its present state, or None if
    it does nothing."""
    if write.payload == RETIRE:
        return Operation(retirement(write.origin), b"")
    if not write.payload.startswith(BOOK):
        return database_operations.read(write.id, write.payload)
    keys = (key.strip() for key in write.payload.removeprefix(BOOK).split(b"|"))
    free = (key for key in keys if key not in database.entries)
    return next((Operation(key, NAME.pack(*write.id)) for key in free), None)


def retirement(node: NodeId) -> bytes:
    """Returns the key that records in the database that a node has left the group. Its first byte
    is 0, so it cannot clash with a key that a user types."""
    return b"\0retired %d" % node


def execute(database: Replica, write: Write) -> tuple[bytes, Entry | None] | None:
    """Applies a write to a database. Returns the key and its former entry, for undoing it; None if
    the write does nothing."""
    operation = resolve_operation(database, write)
    if operation is None:
        return None
    key, value = operation
    before = database.entries.get(key)
    if value is None:
        database.drop(key)
    else:
        database.put(Entry(key, write.stamp, *write.id, value))
    return key, before


class WriteLog:
    """The writes of a replica that are not truncated, and the database that they make."""

    def __init__(self) -> None:
        self.base = Replica()
        """The database after the committed writes that are truncated."""
        self.truncated = 0
        """The number of truncated writes."""
        self.database = Replica()
        self.writes: list[Write] = []
        self.committed = 0
        """The number of the latest committed write."""
        self._undo: list[tuple[bytes, Entry | None] | None] = []

    @property
    def tentative(self) -> list[Write]:
        return self.writes[self.committed - self.truncated :]

    def add(self, write: Write) -> None:
        """Inserts a write in sorted order, and executes it and all later writes. A committed write
        must have the next commit number."""
        self._insert_and_redo(bisect(self.writes, write.place, key=lambda each: each.place), write)

    def commit(self, id: MessageId) -> Write | None:
        """Commits a tentative write under the next number. Returns None if there is no such
        write."""
        first = self.committed - self.truncated
        for at in range(first, len(self.writes)):
            if self.writes[at].id == id:
                write = self.writes[at]._replace(number=self.committed + 1)
                if at == first:  # it stays where it is
                    self.writes[at] = write
                    self.committed += 1
                else:
                    self._undo_from(first)
                    del self.writes[at]
                    self._insert_and_redo(first, write)
                return write
        return None

    def truncate(self, keep: int) -> list[Write]:
        """Removes all committed writes except the latest `keep`, and returns the removed ones."""
        number = max(0, self.committed - self.truncated - keep)
        gone, self.writes = self.writes[:number], self.writes[number:]
        del self._undo[:number]
        for write in gone:
            execute(self.base, write)
        self.truncated += number
        return gone

    def restart(self, base: Iterable[Entry], truncated: int, writes: Iterable[Write]) -> None:
        """Rebuilds the log from `base`, the database after the first `truncated` writes, and the
        `writes` that followed."""
        self.base, self.database = Replica(), Replica()
        for entry in base:
            self.base.put(entry)
            self.database.put(entry)
        self.truncated = self.committed = truncated
        self.writes, self._undo = [], []
        for write in sorted(writes, key=lambda write: write.place):
            self.add(write)

    def _insert_and_redo(self, at: int, write: Write) -> None:
        self._undo_from(at)
        self.writes.insert(at, write)
        if write.number != TENTATIVE:
            self.committed = write.number
        for each in self.writes[at:]:
            self._undo.append(execute(self.database, each))

    def _undo_from(self, at: int) -> None:
        """Undoes all writes from the index `at` on, the latest first."""
        while len(self._undo) > at:
            if (undo := self._undo.pop()) is not None:
                key, before = undo
                if before is None:
                    self.database.drop(key)
                else:
                    self.database.put(before)
