"""With `clock = "skip"`, the envelope's `sent_ns` holds a ticket, from which links draw loss and
delay. So datagrams keep their size."""

from __future__ import annotations

from struct import Struct
from zlib import crc32

from agents.wire import CHECKSUM, ENVELOPE_BYTES, HEADER_BYTES

OFFSET = 26
FIELD = Struct("<Q")


def with_ticket(datagram: bytes, ticket: int) -> bytes:
    """Returns the datagram with a ticket, and the checksum to match."""
    head = datagram[:OFFSET] + FIELD.pack(ticket) + datagram[OFFSET + FIELD.size : ENVELOPE_BYTES]
    body = datagram[HEADER_BYTES:]
    return head + CHECKSUM.pack(crc32(body, crc32(head))) + body
