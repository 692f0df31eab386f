"""Sessions: one node sends another a sequence of records, which arrive in order.

A lost datagram ends the session at that point. The receiver keeps the records before it, and a
later session brings the rest. Each datagram carries its session and a number, so the receiver can
put datagrams that overtook each other back in order.
"""

from __future__ import annotations

from collections.abc import Iterable
from struct import Struct
from typing import NamedTuple

from agents.api import NodeId
from agents.wire import MAX_BODY

LOG = "log"
"""The note in which a node reports how many updates its log has."""
HEAD = Struct(">IH")
"""the session, and the datagram's number within it"""
RECORD = Struct(">BH")
"""the record's kind, and its length"""
MOST_EARLY = 100
"""How many datagrams a session keeps that arrived too early."""
MAX_RECORD = MAX_BODY - HEAD.size - RECORD.size


class Record(NamedTuple):
    """One record of a session. The protocol chooses the meaning of `kind`, 0..255."""

    kind: int
    data: bytes


def pack(session: int, records: Iterable[Record]) -> list[bytes]:
    """Returns the bodies of the datagrams that carry the records."""
    found, room = list[bytearray](), 0
    for kind, data in records:
        if len(data) > MAX_RECORD:
            raise ValueError(f"a record of {len(data)} bytes; choose at most {MAX_RECORD}")
        size = RECORD.size + len(data)
        if size > room:
            found.append(bytearray(HEAD.pack(session, len(found))))
            room = MAX_BODY - HEAD.size
        room -= size
        found[-1] += RECORD.pack(kind, len(data)) + data
    return [bytes(body) for body in found]


class Sessions:
    """The sessions that this node receives: the latest one of each sender."""

    def __init__(self) -> None:
        self._open: dict[NodeId, tuple[int, int, dict[int, bytes]]] = {}
        """For each sender: the session, the number of the next datagram, and the datagrams that
        arrived too early."""

    def take(self, sender: NodeId, body: bytes) -> list[Record]:
        """Adds a received datagram to its sender's session, and returns the records that are now
        next in order.

        A datagram of another session ends the current one, even if it belongs to an older session
        and is late. Raises `ValueError` if the datagram is malformed.
        """
        if len(body) < HEAD.size:
            raise ValueError(f"{len(body)} bytes; the head takes {HEAD.size}")
        session, number = HEAD.unpack_from(body)
        latest, due, early = self._open.get(sender, (-1, 0, {}))
        if session != latest:
            due, early = 0, {}
        if due <= number < due + MOST_EARLY:
            early[number] = body[HEAD.size :]
        found: list[Record] = []
        while due in early:
            found += _decode_records(early.pop(due))
            due += 1
        self._open[sender] = session, due, early
        return found


def _decode_records(data: bytes) -> list[Record]:
    found, at = [], 0
    while at < len(data):
        if len(data) < at + RECORD.size:
            raise ValueError(f"{len(data)} bytes; a record that begins at {at} is cut off")
        kind, size = RECORD.unpack_from(data, at)
        at += RECORD.size + size
        if len(data) < at:
            raise ValueError(f"{len(data)} bytes; a record ends at {at}")
        found.append(Record(kind, data[at - size : at]))
    return found
