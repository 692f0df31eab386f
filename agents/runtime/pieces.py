"""Splits large messages into datagrams (*pieces*, or fragments), sends them, and reassembles them.

IP fragmentation cannot do this: it is limited to 64 kB, and only its first fragment contains the
message type that routers count. Each piece is traced, so all packets are accounted for even if a
node dies in the middle of a message.

`agents.large_messages` gives the size of a message. Its body is padded with zeros to that size.
Each piece begins with the message's header (`agents.wire`), in which `PIECE` replaces the version.
These fields follow, each shown with its byte offset:

    40  number of the message u16     44  number of pieces u16      48  crc32 of all other bytes u32
    42  index of the piece u16        46  queueing time in ms u16   52  part of the body

A padded message that fits into one datagram omits these fields, and has the version `PADDED`.
"""

from __future__ import annotations

import errno
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from struct import Struct
from time import monotonic_ns
from typing import NamedTuple
from zlib import crc32

from agents.large_messages import PIECE_BYTES
from agents.trace import Event, Trace
from agents.wire import CHECKSUM, ENVELOPE, HEADER_BYTES, MAX_BODY, VERSION, Reason

VERSIONS = PIECE, PADDED = 0x81, 0x82
PIECE_HEADER = Struct(">HHHH")
_CRC_OFFSET = HEADER_BYTES + PIECE_HEADER.size
_BODY_OFFSET = _CRC_OFFSET + CHECKSUM.size

BURST_DATAGRAMS = 16
"""The maximum number of datagrams that a process sends before it reads its sockets again. The
receiver may be in the same process, and its socket must not overflow."""

RETRY_NS = 1_000_000
"""The wait after a sender's socket was full. A larger value leaves a fast link idle."""

_SEND, _RECEIVE = Event.send, Event.receive

NO_RUN = 0xFFFFFFFF
"""The run number in the trace records of single pieces. The check that every sent packet was either
received or dropped counts these records, but the result tables omit them."""


def record_read(trace: Trace, now_ns: int) -> None:
    """Records only that a datagram was read from the socket. Its message gets a separate record."""
    trace.put(now_ns, 0, NO_RUN, 0, -1, -1, -1, 0, 0, 0, _RECEIVE, 0, 0)


class OutgoingMessage:
    """A message that waits to be sent. `encoded` is its datagram before the body is padded to
    `body_bytes`. `send` sends one datagram, and returns 0 or the errno."""

    def __init__(
        self, run: int, encoded: bytes, body_bytes: int, send: Callable[[bytes], int], now_ns: int
    ) -> None:
        self.run, self.send, self.queued_ns = run, send, now_ns
        self.count = 1 if body_bytes <= MAX_BODY else -(-body_bytes // PIECE_BYTES)
        self.index = 0
        self._body, self._body_bytes = encoded[HEADER_BYTES:], body_bytes
        self._header = encoded[:HEADER_BYTES]
        if body_bytes > len(self._body):
            self._header = _replace_version(self._header, PIECE if self.count > 1 else PADDED)

    def datagram(self, number: int, waited_ns: int) -> bytes:
        """Returns the message's next datagram, which is the piece at `index`. `number` is the
        message's sequence number at its sender, and `waited_ns` is how long it has waited for the
        CPU."""
        if self.count == 1:
            return self._header + self._body.ljust(self._body_bytes, b"\0")
        start = self.index * PIECE_BYTES
        size = min(PIECE_BYTES, self._body_bytes - start)
        part = self._body[start : start + size].ljust(size, b"\0")
        waited_ms = min(waited_ns // 1_000_000, 0xFFFF)
        head = self._header + PIECE_HEADER.pack(number & 0xFFFF, self.index, self.count, waited_ms)
        return head + CHECKSUM.pack(crc32(part, crc32(head))) + part


class SendQueue:
    """The messages of one node that have not left it yet, in the order in which they were sent.

    The time that a message waits for the CPU is an artifact of the emulation, so each piece reports
    it to the receiver. Time spent waiting for space in the socket is not reported, because the
    link's rate causes it.
    """

    def __init__(self) -> None:
        self.messages: deque[OutgoingMessage] = deque()
        self._message_number = 0
        self._socket_full_ns = 0

    def send_burst(self, trace: Trace) -> bool:
        """Sends the next datagrams. Returns False if the socket is full."""
        now_ns = monotonic_ns()
        if now_ns < self._socket_full_ns + RETRY_NS:
            return False
        for _ in range(BURST_DATAGRAMS):
            if not self.messages:
                break
            message = self.messages[0]
            waited_ns = now_ns - max(message.queued_ns, self._socket_full_ns)
            error = message.send(message.datagram(self._message_number, waited_ns))
            if error == errno.EAGAIN:
                self._socket_full_ns = now_ns
                return False
            if error:
                trace.write(Event.drop, message.run, now_ns, value=error, reason=Reason.send_error)
            else:
                trace.put(now_ns, 0, NO_RUN, 0, -1, -1, -1, 0, 0, 0, _SEND, 0, 0)
            message.index += 1
            if error or message.index == message.count:
                self.messages.popleft()
                self._message_number += 1
        return True


class ReassembledMessage(NamedTuple):
    """A message of which all pieces have arrived."""

    encoded: bytes
    """The original datagram without padding, which `agents.wire.decode` accepts."""
    wire_bytes: int
    waited_ns: int
    """How long the last piece waited for the sender's CPU."""


@dataclass(slots=True)
class _IncompleteMessage:
    missing: int
    """A bit mask of the pieces that have not arrived."""
    wire_bytes: int = 0
    first_parts: list[bytes] = field(default_factory=lambda: [b"", b""])
    """The bodies of the first two pieces. All later pieces contain only padding."""


class Reassembly:
    """The incomplete messages at one node. Pieces may arrive in any order, and more than once."""

    def __init__(self) -> None:
        self._messages: dict[bytes, _IncompleteMessage] = {}

    def add(self, datagram: bytes) -> ReassembledMessage | Reason | None:
        """Adds a received datagram, which has a whole header of the version `PIECE` or `PADDED`.
        Returns the message that it completes, the reason why it is rejected, or None."""
        if datagram[1] == PADDED:
            encoded = _restore_datagram(datagram, datagram[HEADER_BYTES:])
            damaged = any(datagram[len(encoded) :])
            return Reason.corrupt if damaged else ReassembledMessage(encoded, len(datagram), 0)
        part = datagram[_BODY_OFFSET:]
        if (
            CHECKSUM.pack(crc32(part, crc32(datagram[:_CRC_OFFSET])))
            != datagram[_CRC_OFFSET:_BODY_OFFSET]
        ):
            return Reason.corrupt
        _, index, count, waited_ms = PIECE_HEADER.unpack_from(datagram, HEADER_BYTES)
        # The header and the message's number identify the message.
        key = datagram[: HEADER_BYTES + 2]
        message = self._messages.get(key)
        if message is None:
            message = self._messages[key] = _IncompleteMessage((1 << count) - 1)
        if not message.missing & (bit := 1 << index):
            return None
        message.missing ^= bit
        message.wire_bytes += len(datagram)
        if index < len(message.first_parts):
            message.first_parts[index] = part
        if message.missing:
            return None
        del self._messages[key]
        encoded = _restore_datagram(datagram, b"".join(message.first_parts))
        return ReassembledMessage(encoded, message.wire_bytes, waited_ms * 1_000_000)

    def forget(self, run: int) -> None:
        """Discards the incomplete messages of a run that has ended."""
        for key in [key for key in self._messages if ENVELOPE.unpack_from(key)[3] == run]:
            del self._messages[key]


def _replace_version(header: bytes, version: int) -> bytes:
    return bytes([header[0], version]) + header[2:HEADER_BYTES]


def _restore_datagram(header: bytes, padded_body: bytes) -> bytes:
    """Returns the datagram of a message as it was before its body was padded with zeros."""
    return _replace_version(header, VERSION) + padded_body[: ENVELOPE.unpack_from(header)[-1]]
