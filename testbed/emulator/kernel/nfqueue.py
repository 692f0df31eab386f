"""Queues through which the kernel hands packets to a process: the rules, the packets and the
verdicts.

Source: linux/netfilter/nf_tables.h, nfnetlink_queue.h, xt_NFQUEUE.h. This module writes the rules
itself. Some kernels lack the `queue` of nftables and have only the target of iptables. The program
`nft` can list that target but not create it; the kernel accepts it in a rule of nftables, in a
fraction of a millisecond. Only IP packets go into the queue. A rule leaves out copies that the
owner of the queue has sent.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple, TypeAlias

from testbed.emulator.kernel.netlink import attribute, text
from testbed.errors import TestbedError

NETFILTER = 12  # NETLINK_NETFILTER
TABLE = "testbed_queue"

IP_HEADER_BYTES = 20
PREROUTING, FORWARD, POSTROUTING = 0, 2, 4  # enum nf_inet_hooks
PRIORITY = 300  # after all other rules there
MARK = 0x7E57ED
"""The mark of packets that the owner of a queue sends from the namespace."""
SOURCE = bytes.fromhex("0a7e57ed0000")
"""The source address (hardware) of copies that it sends into the namespace."""

_TABLES, _QUEUE = 10, 3
_BATCH_BEGIN, _BATCH_END = 0x10, 0x11
_NEWTABLE, _DELTABLE, _NEWCHAIN, _NEWRULE, _GETRULE = 0, 2, 3, 6, 7
_REQUEST, _ACK, _EXCLUSIVE, _DUMP, _CREATE, _APPEND = 0x1, 0x4, 0x200, 0x300, 0x400, 0x800
_PACKET, _VERDICT, _CONFIG = 0, 1, 2
_BIND, _COPY_PACKET = 1, 2
_DROP, _ACCEPT = 0, 1
_ERROR, _DONE = 2, 3

_BUFFER_BYTES = 64 << 20
"""Bytes of the buffer of a queue's socket, if the kernel grants them. By default some 250 packets
fit, which arrive in 85 ms at 3,000 a second. If the reader is delayed longer, the kernel drops
packets."""
_SO_RCVBUFFORCE = 33  # Linux's asm-generic/socket.h; only root of the machine may use it
_SO_TIMESTAMPNS = 35

_HEADER = struct.Struct("=IHHII")
_GENERIC = struct.Struct(">BBH")  # family, version, number
_STAMP = struct.Struct(">QQ")  # nfqnl_msg_packet_timestamp
_STAMP_HEADER = struct.pack("=HH", 4 + _STAMP.size, 4)
_CHAINS = {PREROUTING: "come", FORWARD: "cross", POSTROUTING: "go"}


_only_iptables: list[bool] = []
"""Whether this kernel lacks the queue of nftables. This is found out once for all namespaces."""


class QueueingError(TestbedError):
    """The kernel refused a rule or a queue; `errno` says how."""

    def __init__(self, what: str, code: int) -> None:
        super().__init__(what, code)
        self.what, self.errno = what, code

    def __str__(self) -> str:
        return f"cannot {self.what}: {errno.errorcode.get(self.errno, self.errno)}"


class Queued(NamedTuple):
    """A rule that queues the packets that leave, or enter, through one device."""

    hook: int
    device: str


class Packet(NamedTuple):
    """A packet that waits in the kernel for a verdict."""

    id: bytes
    """As the kernel wrote it, big-endian."""
    hook: int
    device: int
    """Index of the interface through which it entered or leaves, depending on the hook."""
    data: bytes
    """The first bytes of the packet, from its IP header on."""
    came_ns: int
    """When the kernel received it, by the wall clock. 0 for packets that the host sends itself, and
    if no program on the machine asks for times of receipt (SO_TIMESTAMP)."""


def _nested(kind: int, *parts: bytes) -> bytes:
    return attribute(kind | 0x8000, b"".join(parts))


def _wide(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack(">I", value))


def _message(kind: int, flags: int, sequence: int, family: int, number: int, body: bytes) -> bytes:
    body = _GENERIC.pack(family, 0, number) + body
    return _HEADER.pack(_HEADER.size + len(body), kind, _REQUEST | flags, sequence, 0) + body


def _expression(name: str, *parts: bytes) -> bytes:
    return _nested(1, text(1, name), _nested(2, *parts))


def _compare(different: bool, value: bytes) -> bytes:
    return _expression(
        "cmp", _wide(1, 1), _wide(2, int(different)), _nested(3, attribute(1, value))
    )


def _expressions(rule: Queued, number: int, queues: int, native: bool) -> bytes:
    """The conditions of a rule: packets on the device go to the queue, except our own copies."""
    outward = rule.hook != PREROUTING
    if outward:
        copies = _expression("meta", _wide(1, 1), _wide(2, 3))  # the mark
        copies += _compare(True, struct.pack("=I", MARK))
    else:
        copies = _expression("payload", _wide(1, 1), _wide(2, 0), _wide(3, 6), _wide(4, 6))
        copies += _compare(True, SOURCE)
    device = _expression("meta", _wide(1, 1), _wide(2, 7 if outward else 6))
    device += _compare(False, rule.device.encode().ljust(16, b"\0"))
    if native:
        queue = _expression(
            "queue",
            attribute(1, struct.pack(">H", number)),
            attribute(2, struct.pack(">H", queues)),
        )
    else:
        info = struct.pack("=HHHxx", number, queues, 0)  # struct xt_NFQ_info_v3: no bypass
        queue = _expression("target", text(1, "NFQUEUE"), _wide(2, 3), attribute(3, info))
    return device + copies + queue


class Rules:
    """The rules of one namespace: the present one of the calling thread."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)

    def close(self) -> None:
        self._socket.close()

    def queue(self, rules: Sequence[Queued], number: int = 0, queues: int = 1) -> None:
        """Makes the rules in a namespace without any, with the queue of nftables or that of
        iptables. With several `queues`, from `number` on, a hash of its addresses picks the queue
        of a packet.

        Raises QueueingError, also if there are rules already (EEXIST).
        """
        if not _only_iptables:
            try:
                self._make(rules, number, queues, native=True)
                return
            except QueueingError as error:
                if error.errno != errno.ENOENT:
                    raise
            _only_iptables.append(True)
        self._make(rules, number, queues, native=False)

    def _make(self, rules: Sequence[Queued], number: int, queues: int, native: bool) -> None:
        table = text(1, TABLE)
        steps = [(_NEWTABLE, _CREATE | _EXCLUSIVE, table)]
        for hook in sorted({rule.hook for rule in rules}):
            name = _CHAINS[hook]
            place = _nested(4, _wide(1, hook), _wide(2, PRIORITY))
            chain = text(1, TABLE) + text(3, name) + place + _wide(5, 1) + text(7, "filter")
            steps.append((_NEWCHAIN, _CREATE, chain))
        for rule in rules:
            body = text(1, TABLE) + text(2, _CHAINS[rule.hook])
            body += _nested(4, _expressions(rule, number, queues, native))
            steps.append((_NEWRULE, _CREATE | _APPEND, body))
        self._change(steps, "make the rules of a queue")

    def remove(self) -> None:
        """Removes all rules. Raises QueueingError, also if there are none (ENOENT)."""
        self._change([(_DELTABLE, 0, text(1, TABLE))], "remove the rules of a queue")

    def _change(self, steps: Sequence[tuple[int, int, bytes]], what: str) -> None:
        parts = [_message(_BATCH_BEGIN, 0, 0, 0, _TABLES, b"")]
        for sequence, (kind, flags, body) in enumerate(steps, 1):
            last = _ACK if sequence == len(steps) else 0
            parts.append(
                _message(_TABLES << 8 | kind, flags | last, sequence, socket.AF_INET, 0, body)
            )
        parts.append(_message(_BATCH_END, 0, len(steps) + 1, 0, _TABLES, b""))
        self._socket.send(b"".join(parts))
        while True:
            for kind, sequence, body in self._receive():
                if kind == _ERROR:
                    code = -struct.unpack_from("=i", body)[0]
                    if code:
                        self._discard()
                        raise QueueingError(what, code)
                    if sequence == len(steps):
                        return

    def _discard(self) -> None:
        """Discards the kernel's other answers to a batch that it refused."""
        self._socket.setblocking(False)
        try:
            while self._socket.recv(65536):
                pass
        except BlockingIOError:
            pass
        self._socket.setblocking(True)

    def listed(self) -> set[Queued]:
        """The present rules that end in a queue."""
        body = text(1, TABLE)
        self._socket.send(_message(_TABLES << 8 | _GETRULE, _DUMP, 1, socket.AF_INET, 0, body))
        queued: set[Queued] = set()
        hooks = {name: hook for hook, name in _CHAINS.items()}
        while True:
            for kind, _, answer in self._receive():
                if kind == _DONE:
                    return queued
                if kind == _ERROR:
                    raise QueueingError(
                        "list the rules of a queue", -struct.unpack_from("=i", answer)[0]
                    )
                attributes = dict(_attributes(answer[_GENERIC.size :]))
                chain = attributes[2].rstrip(b"\0").decode()
                names, devices = [], []
                for _, expression in _attributes(attributes[4]):
                    parts = dict(_attributes(expression))
                    names.append(parts[1].rstrip(b"\0").decode())
                    if names[-1] == "cmp":
                        value = dict(_attributes(dict(_attributes(parts[2]))[3]))[1]
                        devices.append(value.rstrip(b"\0"))
                if names[-1:] in (["queue"], ["target"]) and chain in hooks:
                    queued.add(Queued(hooks[chain], devices[0].decode()))

    def _receive(self) -> Iterator[tuple[int, int, bytes]]:
        data = self._socket.recv(1 << 17)
        offset = 0
        while offset + _HEADER.size <= len(data):
            length, kind, _, sequence, _ = _HEADER.unpack_from(data, offset)
            yield kind, sequence, data[offset + _HEADER.size : offset + length]
            offset += (length + 3) & ~3


def _attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    offset = 0
    while offset + 4 <= len(data):
        length, kind = struct.unpack_from("=HH", data, offset)
        yield kind & 0x3FFF, data[offset + 4 : offset + length]
        offset += (length + 3) & ~3


def open_queue(number: int, most: int, copied: int) -> socket.socket:
    """Binds a queue of the thread's namespace to the socket, which then gets its packets.

    The queue holds `most` packets. The kernel drops and counts all others, and packets that find
    the socket's buffer full. Only `copied` bytes of each packet are delivered. Raises
    QueueingError.
    """
    queue = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)
    try:
        enlarge(queue)
        configure(queue, number, struct.pack(">BxH", _BIND, socket.AF_INET), 1)
        configure(queue, number, struct.pack(">IB", copied, _COPY_PACKET), 2)
        configure(queue, number, struct.pack(">I", most), 3)
    except BaseException:
        queue.close()
        raise
    return queue


def enlarge(reader: socket.socket) -> None:
    """Gives a socket that receives packets room for many of them."""
    reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
    with suppress(PermissionError):  # otherwise the limit is /proc/sys/net/core/rmem_max
        reader.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)


def configure(queue: socket.socket, number: int, value: bytes, kind: int) -> None:
    body = attribute(kind, value)
    queue.send(_message(_QUEUE << 8 | _CONFIG, _ACK, 1, socket.AF_UNSPEC, number, body))
    while True:
        data = queue.recv(65536)
        if _HEADER.unpack_from(data)[1] == _ERROR:
            code = -struct.unpack_from("=i", data, _HEADER.size)[0]
            if code:
                raise QueueingError(f"bind queue {number}", code)
            return


def parse(message: bytes) -> Packet | None:
    """The packet in a message of a queue's socket; None if the message has none."""
    if message[4:6] != b"\0\3":  # kind: message 0 of subsystem 3
        return None
    attributes: dict[int, tuple[int, int]] = {}
    offset, end = 20, len(message)
    while offset + 4 <= end:
        length, kind = struct.unpack_from("=HH", message, offset)
        attributes[kind & 0x3FFF] = offset + 4, offset + length
        offset += (length + 3) & ~3
    start = attributes[1][0]
    hook = message[start + 6]
    device = attributes.get(6 if hook == POSTROUTING else 5)
    data = attributes.get(10, (0, 0))
    seconds, micros = _STAMP.unpack_from(message, attributes[4][0]) if 4 in attributes else (0, 0)
    return Packet(
        message[start : start + 4],
        hook,
        int.from_bytes(message[device[0] : device[1]], "big") if device else 0,
        message[data[0] : data[1]],
        int(seconds * 1_000_000_000 + micros * 1_000),
    )


def verdict(
    number: int, id: bytes, accept: bool, payload: bytes | None = None, ticket: int = 0
) -> bytes:
    """The message that releases a packet, unchanged or with other bytes, or drops it.

    `ticket` identifies it for the caller, if the kernel does not have the packet any more.
    """
    what = struct.pack(">I", _ACCEPT if accept else _DROP) + id
    body = attribute(2, what)
    if payload is not None:
        body += attribute(10, payload)
    return _message(_QUEUE << 8 | _VERDICT, 0, ticket, socket.AF_UNSPEC, number, body)


Held: TypeAlias = tuple["HeaderQueue", bytes, bytes]
"""A packet's queue, its id and its IP header."""


class HeaderQueue:
    """A queue that was opened with `IP_HEADER_BYTES`. Its messages are so alike that they can be
    read several times as fast as by `parse`."""

    def __init__(self, queue: socket.socket, number: int) -> None:
        queue.setblocking(False)
        queue.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)  # makes the kernel stamp packets
        self._socket, self._number = queue, number
        self._accept = verdict(number, bytes(4), True)[:-4]
        self._stamp_at = 0

    def read(self, now_ns: int) -> Iterator[tuple[int, Held]]:
        """The packets that have arrived by `now_ns`, and perhaps one more, each with its time of
        arrival. Times are those of the wall clock."""
        stamp_ns = 0
        while stamp_ns <= now_ns:
            try:
                message = self._socket.recv(256)
            except OSError:  # no more packets, or ENOBUFS: `overflows` counts the dropped ones
                return
            if message.startswith(_STAMP_HEADER, self._stamp_at):
                seconds, micros = _STAMP.unpack_from(message, self._stamp_at + 4)
                stamp_ns = seconds * 1_000_000_000 + micros * 1_000
                # nfqnl_build_packet_message puts the id first and the packet last.
                yield stamp_ns, (self, message[24:28], message[-IP_HEADER_BYTES:])
            elif packet := parse(message):
                if packet.came_ns:
                    stamp = _STAMP.pack(*divmod(packet.came_ns // 1_000, 1_000_000))
                    self._stamp_at = message.index(_STAMP_HEADER + stamp)
                yield packet.came_ns or now_ns, (self, packet.id, packet.data)

    def release(self, ids: Sequence[bytes]) -> None:
        """Releases packets by one system call."""
        self._socket.send(self._accept + self._accept.join(ids))

    def release_marked(self, id: bytes, mark: int) -> None:
        body = attribute(2, struct.pack(">I", _ACCEPT) + id) + _wide(3, mark)
        kind = _QUEUE << 8 | _VERDICT
        self._socket.send(_message(kind, 0, 0, socket.AF_UNSPEC, self._number, body))


def missed(message: bytes) -> int:
    """The ticket of a verdict that came too late; 0 if the message says something else.

    When a device goes down, the kernel drops its packets without counting them, including those in
    a queue.
    """
    _, kind, _, ticket, _ = _HEADER.unpack_from(message)
    late = kind == _ERROR and struct.unpack_from("=i", message, _HEADER.size)[0] == -errno.ENOENT
    return int(ticket) if late else 0


def overflows() -> int:
    """Packets that the queues of the thread's namespace have dropped because they were full or
    nobody read them."""
    try:
        with open("/proc/thread-self/net/netfilter/nfnetlink_queue", encoding="ascii") as lines:
            return sum(int(line.split()[5]) + int(line.split()[6]) for line in lines)
    except FileNotFoundError:
        return 0


def owners() -> dict[int, int]:
    """The netlink port of the socket that has bound each queue of the thread's namespace."""
    path = "/proc/thread-self/net/netfilter/nfnetlink_queue"
    if not os.path.exists(path):
        return {}
    with open(path, encoding="ascii") as lines:
        return {int(line.split()[0]): int(line.split()[1]) for line in lines}
