"""Writes a datagram's *ticket*: the random number that decides its loss and delay in virtual time.

With `clock = "skip"`, the ticket replaces the field `sent_ns` of the envelope, so the datagram
keeps its size. The envelope is the testbed's header up to its checksum; see `agents.wire`.
"""

from __future__ import annotations

from struct import Struct
from zlib import crc32

from agents.wire import CHECKSUM, ENVELOPE_BYTES, HEADER_BYTES

OFFSET = 26
"""The position of `sent_ns` in the envelope, in bytes."""
FIELD = Struct("<Q")


def with_ticket(datagram: bytes, ticket: int) -> bytes:
    """Returns the datagram with a ticket, and the checksum to match."""
    head = datagram[:OFFSET] + FIELD.pack(ticket) + datagram[OFFSET + FIELD.size : ENVELOPE_BYTES]
    body = datagram[HEADER_BYTES:]
    return head + CHECKSUM.pack(crc32(body, crc32(head))) + body
