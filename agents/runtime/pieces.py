"""Large messages on hosts: cuts them into datagrams, sends these in order, and joins them again.

`agents.large_messages` says how large a message is. Its body is filled up with zeros to that size.
Each piece begins with the message's header (`agents.wire`), in which `PIECE` replaces the version:

    40  number of the message u16     44  pieces in all u16     48  crc32 of all other bytes u32
    42  index of the piece u16        46  ms that it waited u16     52  part of the body

A filled body that still fits into one datagram has only the header, with the version `FILLED`.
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

VERSIONS = PIECE, FILLED = 0x81, 0x82
PLACE = Struct(">HHHH")
_CRC_AT = HEADER_BYTES + PLACE.size
_BODY_AT = _CRC_AT + CHECKSUM.size

BURST = 16
"""The most datagrams that a process sends before it reads its sockets again. The receiver may be in
the same process, and its socket must not overflow."""

RETRY_NS = 1_000_000
"""The wait after a sender's socket was full. A larger value leaves a fast link idle."""

_SEND, _RECEIVE = Event.send, Event.receive

NO_RUN = 0xFFFFFFFF
"""The run in the record of a single datagram. So the balance counts it, but no table has it."""


def record_read(trace: Trace, now_ns: int) -> None:
    """Records a datagram that was read, apart from its message."""
    trace.put(now_ns, 0, NO_RUN, 0, -1, -1, -1, 0, 0, 0, _RECEIVE, 0, 0)


class Outgoing:
    """A message on its way out. `encoded` is its datagram before the body is filled up to
    `body_bytes`. `send` sends one datagram, and returns 0 or the errno."""

    def __init__(
        self, run: int, encoded: bytes, body_bytes: int, send: Callable[[bytes], int], now_ns: int
    ) -> None:
        self.run, self.send, self.since_ns = run, send, now_ns
        self.count = 1 if body_bytes <= MAX_BODY else -(-body_bytes // PIECE_BYTES)
        self.index = 0
        self._body, self._body_bytes = encoded[HEADER_BYTES:], body_bytes
        self._header = encoded[:HEADER_BYTES]
        if body_bytes > len(self._body):
            self._header = _replace_version(self._header, PIECE if self.count > 1 else FILLED)

    def datagram(self, number: int, waited_ns: int) -> bytes:
        """Returns the message's next datagram, which is the piece at `index`."""
        if self.count == 1:
            return self._header + self._body.ljust(self._body_bytes, b"\0")
        start = self.index * PIECE_BYTES
        size = min(PIECE_BYTES, self._body_bytes - start)
        part = self._body[start : start + size].ljust(size, b"\0")
        waited_ms = min(waited_ns // 1_000_000, 0xFFFF)
        head = self._header + PLACE.pack(number & 0xFFFF, self.index, self.count, waited_ms)
        return head + CHECKSUM.pack(crc32(part, crc32(head))) + part


class SendQueue:
    """The messages of one node that have not left it yet, in the order in which they were sent.

    A wait for the processor makes a message late, so each piece tells the receiver about it. A wait
    for room in the socket is the link's own time.
    """

    def __init__(self) -> None:
        self.messages: deque[Outgoing] = deque()
        self._number = 0
        self._full_ns = 0

    def send_burst(self, trace: Trace) -> bool:
        """Sends the next datagrams. Returns False if the socket is full."""
        now_ns = monotonic_ns()
        if now_ns < self._full_ns + RETRY_NS:
            return False
        for _ in range(BURST):
            if not self.messages:
                break
            message = self.messages[0]
            waited_ns = now_ns - max(message.since_ns, self._full_ns)
            error = message.send(message.datagram(self._number, waited_ns))
            if error == errno.EAGAIN:
                self._full_ns = now_ns
                return False
            if error:
                trace.write(Event.drop, message.run, now_ns, value=error, reason=Reason.send_error)
            else:
                trace.put(now_ns, 0, NO_RUN, 0, -1, -1, -1, 0, 0, 0, _SEND, 0, 0)
            message.index += 1
            if error or message.index == message.count:
                self.messages.popleft()
                self._number += 1
        return True


class Joined(NamedTuple):
    """A message of which all pieces have arrived."""

    encoded: bytes
    """For `agents.wire.decode`."""
    wire_bytes: int
    waited_ns: int
    """How long the last piece waited for the sender's processor."""


@dataclass(slots=True)
class _Incomplete:
    missing: int
    """A bit for each piece."""
    wire_bytes: int = 0
    start: list[bytes] = field(default_factory=lambda: [b"", b""])
    """The first two parts. The others are only zeros."""


class Reassembly:
    """The incomplete messages at one node. Pieces may arrive in any order, and more than once."""

    def __init__(self) -> None:
        self._messages: dict[bytes, _Incomplete] = {}

    def add(self, datagram: bytes) -> Joined | Reason | None:
        """Adds a received datagram, which has a whole header of the version `PIECE` or `FILLED`.
        Returns the message that it completes, the reason why it is refused, or None."""
        if datagram[1] == FILLED:
            encoded = _restore_datagram(datagram, datagram[HEADER_BYTES:])
            damaged = any(datagram[len(encoded) :])
            return Reason.corrupt if damaged else Joined(encoded, len(datagram), 0)
        part = datagram[_BODY_AT:]
        if CHECKSUM.pack(crc32(part, crc32(datagram[:_CRC_AT]))) != datagram[_CRC_AT:_BODY_AT]:
            return Reason.corrupt
        _, index, count, waited_ms = PLACE.unpack_from(datagram, HEADER_BYTES)
        name = datagram[: HEADER_BYTES + 2]
        message = self._messages.get(name)
        if message is None:
            message = self._messages[name] = _Incomplete((1 << count) - 1)
        if not message.missing & (bit := 1 << index):
            return None
        message.missing ^= bit
        message.wire_bytes += len(datagram)
        if index < len(message.start):
            message.start[index] = part
        if message.missing:
            return None
        del self._messages[name]
        encoded = _restore_datagram(datagram, b"".join(message.start))
        return Joined(encoded, message.wire_bytes, waited_ms * 1_000_000)

    def forget(self, run: int) -> None:
        """Discards the incomplete messages of a run that has ended."""
        for name in [name for name in self._messages if ENVELOPE.unpack_from(name)[3] == run]:
            del self._messages[name]


def _replace_version(header: bytes, version: int) -> bytes:
    return bytes([header[0], version]) + header[2:HEADER_BYTES]


def _restore_datagram(header: bytes, filled: bytes) -> bytes:
    """Returns the datagram of a message as it was before its body was padded with zeros."""
    return _replace_version(header, VERSION) + filled[: ENVELOPE.unpack_from(header)[-1]]
