"""Encodes and decodes datagrams: a fixed header (the *envelope*), followed by a protocol's body.

Byte 0 is the message type, because routers count by the first byte of a UDP payload. All fields are
big-endian. The CRC32 covers the whole datagram except its own field. Decoding never raises: it
returns a `Reason` for a datagram that it refuses, and the driver counts these.

    0  type u8          2  protocol u16     8  sender u32     16  sequence u32    22  round u32
    1  version u8       4  run u32        12  origin u32     20  hop u16         26  sent_ns u64
   34  length u16 (of the body)            36  crc32 u32      40  body
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum
from struct import Struct
from struct import error as StructError
from typing import NamedTuple, TypeAlias
from zlib import crc32

from agents.api import Message, NodeId

VERSION = 1
MAX_DATAGRAM = 1400  # with the headers of IP, UDP and a tunnel, it fits into Ethernet's 1,500 bytes
ENVELOPE = Struct(">BBHIIIIHIQH")
CHECKSUM = Struct(">I")
HEADER = Struct(ENVELOPE.format + "I")
ENVELOPE_BYTES, HEADER_BYTES = ENVELOPE.size, HEADER.size
MAX_BODY = MAX_DATAGRAM - HEADER_BYTES


class Reason(IntEnum):
    """Why a datagram was refused, or not sent."""

    truncated = 1
    corrupt = 2
    version = 3
    other_run = 4
    other_protocol = 5
    unknown_type = 6
    unknown_sender = 7
    oversized = 8
    send_error = 9
    radio_off = 10


class WireError(ValueError):
    """A message that cannot be encoded."""


class Packet(NamedTuple):
    """A decoded datagram. `sent_ns` is the sender's monotonic clock."""

    run: int
    sender: NodeId
    sent_ns: int
    message: Message


class MessageTypes(NamedTuple):
    """The messages of one run: its protocol's number, and its message classes by TYPE."""

    protocol: int
    messages: Mapping[int, type[Message]]


Decoded: TypeAlias = Packet | Reason


def encode(message: Message, *, run: int, protocol: int, sender: NodeId, sent_ns: int) -> bytes:
    """Encodes a message as a datagram. Raises `WireError` if a field or the body is too large."""
    body = message.body
    if len(body) > MAX_BODY:
        raise WireError(
            f"body of {len(body)} bytes; a datagram holds at most {MAX_BODY}, so send less data"
        )
    try:
        head = ENVELOPE.pack(
            message.TYPE,
            VERSION,
            protocol,
            run,
            sender,
            message.origin,
            message.sequence,
            message.hop,
            message.round,
            sent_ns,
            len(body),
        )
    except StructError as error:
        raise WireError(
            f"{message!r} of run {run}: {error}; use a value that fits the field"
        ) from None
    return head + CHECKSUM.pack(crc32(body, crc32(head))) + body


def decode(datagram: bytes, runs: Mapping[int, MessageTypes]) -> Decoded:
    """Decodes a datagram of one of the known runs, or returns the reason why it is refused."""
    size = len(datagram) - HEADER_BYTES
    if not 0 <= size <= MAX_BODY:
        return Reason.truncated if size < 0 else Reason.oversized
    (
        kind,
        version,
        protocol,
        run,
        sender,
        origin,
        sequence,
        hop,
        round_,
        sent_ns,
        length,
        checksum,
    ) = HEADER.unpack_from(datagram)
    if version != VERSION:  # another version may have other fields here
        return Reason.version
    body = datagram[HEADER_BYTES:]
    if size < length:
        return Reason.truncated
    if size > length or crc32(body, crc32(datagram[:ENVELOPE_BYTES])) != checksum:
        return Reason.corrupt
    dialect = runs.get(run)
    if dialect is None:
        return Reason.other_run
    if protocol != dialect.protocol:
        return Reason.other_protocol
    message = dialect.messages.get(kind)
    if message is None:
        return Reason.unknown_type
    fields = run, sender, sent_ns, message(origin, sequence, hop, round_, body)
    return tuple.__new__(Packet, fields)  # in half the time of Packet(*fields)
