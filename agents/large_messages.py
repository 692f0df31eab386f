"""Computes the size of messages whose payload is larger than a datagram, which drivers fragment.

A protocol gets `STAND_IN` in place of a large payload. The driver gives every message with the
stand-in its true size, and cuts it into packets. A body has room for one stand-in, so each large
payload travels in a message of its own. The message arrives when all its packets have arrived.

A lost packet is not sent again, and a sender does not slow down. For that, the simulator has TCP.
"""

from __future__ import annotations

from random import Random

from agents.api import Message
from agents.wire import HEADER_BYTES, MAX_BODY, MAX_DATAGRAM

MAX_SMALL = 1200
"""Bytes of the largest payload for which a datagram has room with every protocol."""

MAX_PAYLOAD = 16 << 20

STAND_IN = Random(0).randbytes(MAX_SMALL)
"""Random bytes, so that no empty digest looks like them, and no compression shrinks them."""

PIECE_BYTES = MAX_BODY - 12
"""Bytes of a large body in each packet. The other 12 say where in which message they belong."""


def body_bytes(message: Message, payload_bytes: int, encodes: bool) -> int:
    """Returns the true size of a message's body in a run with such payloads.

    If the protocol `encodes` its payloads, the stand-in cannot be found. The body of each message
    with `DATA` then grows in proportion: half a stand-in is half a payload.
    """
    body = message.body
    if encodes and message.DATA and payload_bytes > MAX_SMALL and STAND_IN not in body:
        return len(body) * payload_bytes // MAX_SMALL
    return count_bytes(body, payload_bytes)


def count_bytes(data: bytes, payload_bytes: int) -> int:
    """Returns the true size of data that may contain the stand-in, in a run with such payloads."""
    if payload_bytes > MAX_SMALL and STAND_IN in data:
        return len(data) + payload_bytes - MAX_SMALL
    return len(data)


def wire_bytes(body: int) -> int:
    """Returns the bytes of all datagrams for a body of this size, without the headers of IP and
    UDP.

    `wire_bytes(131_072) = 136_168`, in 98 packets.
    """
    if body <= MAX_BODY:
        return HEADER_BYTES + body
    return body + -(-body // PIECE_BYTES) * (MAX_DATAGRAM - PIECE_BYTES)


def packets(size: int) -> int:
    """Returns the number of packets for a message of `size` bytes on the wire. All but the last
    have `MAX_DATAGRAM` bytes."""
    return -(-size // MAX_DATAGRAM)
