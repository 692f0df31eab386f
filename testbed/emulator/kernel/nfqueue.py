"""Uses netfilter queues, through which the kernel passes packets to a process for a verdict.

Source: linux/netfilter/nf_tables.h, nfnetlink_queue.h, xt_NFQUEUE.h. This module writes the rules
itself. Some kernels lack the `queue` of nftables and have only the target of iptables. The program
`nft` can list that target but not create it; the kernel accepts it in a rule of nftables, in a
fraction of a millisecond. Only IP packets go into the queue. A rule leaves out copies that the
owner of the queue has sent.
"""

import errno
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from testbed.emulator.kernel.netlink import (
    attribute,
    pack_string_attribute,
    parse_attributes,
    split_attributes,
)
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

# The kernel's constants keep the names that they have in its headers.
# linux/netlink.h
_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_NLM_F_REQUEST, _NLM_F_ACK, _NLM_F_DUMP = 0x1, 0x4, 0x300
_NLM_F_EXCL, _NLM_F_CREATE, _NLM_F_APPEND = 0x200, 0x400, 0x800
_NLA_F_NESTED = 0x8000
# linux/netfilter.h, linux/netfilter/nfnetlink.h
_NF_DROP, _NF_ACCEPT = 0, 1
_NFNL_SUBSYS_QUEUE, _NFNL_SUBSYS_NFTABLES = 3, 10
_NFNL_MSG_BATCH_BEGIN, _NFNL_MSG_BATCH_END = 0x10, 0x11
# linux/netfilter/nf_tables.h, nf_tables_compat.h
_NFT_MSG_NEWTABLE, _NFT_MSG_DELTABLE, _NFT_MSG_NEWCHAIN = 0, 2, 3
_NFT_MSG_NEWRULE, _NFT_MSG_GETRULE = 6, 7
_NFTA_TABLE_NAME = 1
_NFTA_CHAIN_TABLE, _NFTA_CHAIN_NAME, _NFTA_CHAIN_HOOK = 1, 3, 4
_NFTA_CHAIN_POLICY, _NFTA_CHAIN_TYPE = 5, 7
_NFTA_HOOK_HOOKNUM, _NFTA_HOOK_PRIORITY = 1, 2
_NFTA_RULE_TABLE, _NFTA_RULE_CHAIN, _NFTA_RULE_EXPRESSIONS = 1, 2, 4
_NFTA_LIST_ELEM = 1
_NFTA_EXPR_NAME, _NFTA_EXPR_DATA = 1, 2
_NFT_REG_1 = 1
_NFTA_META_DREG, _NFTA_META_KEY = 1, 2
_NFT_META_MARK, _NFT_META_IIFNAME, _NFT_META_OIFNAME = 3, 6, 7
_NFTA_PAYLOAD_DREG, _NFTA_PAYLOAD_BASE, _NFTA_PAYLOAD_OFFSET, _NFTA_PAYLOAD_LEN = 1, 2, 3, 4
_NFT_PAYLOAD_LL_HEADER = 0
_NFTA_CMP_SREG, _NFTA_CMP_OP, _NFTA_CMP_DATA = 1, 2, 3
_NFT_CMP_EQ, _NFT_CMP_NEQ = 0, 1
_NFTA_DATA_VALUE = 1
_NFTA_QUEUE_NUM, _NFTA_QUEUE_TOTAL = 1, 2
_NFTA_TARGET_NAME, _NFTA_TARGET_REV, _NFTA_TARGET_INFO = 1, 2, 3
# linux/netfilter/nfnetlink_queue.h
_NFQNL_MSG_PACKET, _NFQNL_MSG_VERDICT, _NFQNL_MSG_CONFIG = 0, 1, 2
_NFQA_PACKET_HDR, _NFQA_VERDICT_HDR, _NFQA_MARK, _NFQA_TIMESTAMP = 1, 2, 3, 4
_NFQA_IFINDEX_INDEV, _NFQA_IFINDEX_OUTDEV, _NFQA_PAYLOAD = 5, 6, 10
_NFQA_UID = 16
_NFQA_CFG_CMD, _NFQA_CFG_PARAMS, _NFQA_CFG_QUEUE_MAXLEN = 1, 2, 3
_NFQA_CFG_MASK, _NFQA_CFG_FLAGS, _NFQA_CFG_F_UID_GID = 4, 5, 0x8
_NFQNL_CFG_CMD_BIND = 1
_NFQNL_COPY_PACKET = 2
# linux/if.h, linux/if_ether.h
_IFNAMSIZ, _ETH_ALEN = 16, 6

_BUFFER_BYTES = 64 << 20
"""Bytes of the buffer of a queue's socket, if the kernel grants them. By default some 250 packets
fit, which arrive in 85 ms at 3,000 a second. If the reader is delayed longer, the kernel drops
packets."""
_SO_RCVBUFFORCE = 33  # Linux's asm-generic/socket.h; only root of the machine may use it
_SO_TIMESTAMPNS = 35

_HEADER = struct.Struct("=IHHII")  # nlmsghdr: length, kind, flags, sequence, port
_GENERIC = struct.Struct(">BBH")  # nfgenmsg: family, version, number of the queue or subsystem
_PACKET_HEADER = struct.Struct(">4sHB")  # nfqnl_msg_packet_hdr: id, protocol, hook
_STAMP = struct.Struct(">QQ")  # nfqnl_msg_packet_timestamp: seconds, microseconds
_STAMP_HEADER = attribute(_NFQA_TIMESTAMP, bytes(_STAMP.size))[: -_STAMP.size]

_ATTRIBUTES_AT = _HEADER.size + _GENERIC.size
_KIND = slice(4, 6)
_PACKET_KIND = struct.pack("=H", _NFNL_SUBSYS_QUEUE << 8 | _NFQNL_MSG_PACKET)
_PACKET_ID = slice(_ATTRIBUTES_AT + 4, _ATTRIBUTES_AT + 8)
"""nfqnl_build_packet_message puts the id into the first attribute, and the packet into the last."""
_PACKET_HOOK = _PACKET_ID.stop + 2

_CHAINS = {PREROUTING: "come", FORWARD: "cross", POSTROUTING: "go"}

_QUEUE_TABLE = "/proc/thread-self/net/netfilter/nfnetlink_queue"
_NUMBER, _PORT, _DROPPED_FULL, _DROPPED_UNREAD = 0, 1, 5, 6  # its columns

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


class QueuedPacket(NamedTuple):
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
    has_owner: bool = True
    """Whether it belongs to a program's socket. Valid only after `report_owners`."""


def _pack_nested(kind: int, *parts: bytes) -> bytes:
    return attribute(kind | _NLA_F_NESTED, b"".join(parts))


def _pack_u32(kind: int, value: int) -> bytes:
    """Packs an attribute with a number of 32 bits. Netfilter's numbers are big-endian, unlike the
    numbers of `netlink.pack_u32_attribute`."""
    return attribute(kind, struct.pack(">I", value))


def _pack_message(
    kind: int, flags: int, sequence: int, family: int, number: int, body: bytes
) -> bytes:
    body = _GENERIC.pack(family, 0, number) + body
    return _HEADER.pack(_HEADER.size + len(body), kind, _NLM_F_REQUEST | flags, sequence, 0) + body


def _pack_table_message(kind: int, flags: int, sequence: int, body: bytes) -> bytes:
    kind |= _NFNL_SUBSYS_NFTABLES << 8
    return _pack_message(kind, flags, sequence, socket.AF_INET, 0, body)


def _pack_queue_message(kind: int, flags: int, sequence: int, queue: int, body: bytes) -> bytes:
    kind |= _NFNL_SUBSYS_QUEUE << 8
    return _pack_message(kind, flags, sequence, socket.AF_UNSPEC, queue, body)


def _read_errno(data: bytes, offset: int = 0) -> int:
    """Returns the errno in the body of an NLMSG_ERROR; 0 for an acknowledgement."""
    return -int(struct.unpack_from("=i", data, offset)[0])


def _pack_expression(name: str, *parts: bytes) -> bytes:
    data = _pack_nested(_NFTA_EXPR_DATA, *parts)
    return _pack_nested(_NFTA_LIST_ELEM, pack_string_attribute(_NFTA_EXPR_NAME, name), data)


def _load_meta(key: int) -> bytes:
    """Returns an nftables expression that loads a packet's metadata `key` into register 1."""
    register = _pack_u32(_NFTA_META_DREG, _NFT_REG_1)
    return _pack_expression("meta", register, _pack_u32(_NFTA_META_KEY, key))


def _load_ethernet_source() -> bytes:
    return _pack_expression(
        "payload",
        _pack_u32(_NFTA_PAYLOAD_DREG, _NFT_REG_1),
        _pack_u32(_NFTA_PAYLOAD_BASE, _NFT_PAYLOAD_LL_HEADER),
        _pack_u32(_NFTA_PAYLOAD_OFFSET, _ETH_ALEN),  # after the destination
        _pack_u32(_NFTA_PAYLOAD_LEN, _ETH_ALEN),
    )


def _pack_comparison(operator: int, value: bytes) -> bytes:
    """Returns an nftables expression that matches if register 1 and `value` satisfy `operator`."""
    return _pack_expression(
        "cmp",
        _pack_u32(_NFTA_CMP_SREG, _NFT_REG_1),
        _pack_u32(_NFTA_CMP_OP, operator),
        _pack_nested(_NFTA_CMP_DATA, attribute(_NFTA_DATA_VALUE, value)),
    )


def _pack_queue_action(number: int, queues: int, native: bool) -> bytes:
    """Returns the expression `queue` of nftables if `native`, and else the target NFQUEUE of
    iptables."""
    if native:
        return _pack_expression(
            "queue",
            attribute(_NFTA_QUEUE_NUM, struct.pack(">H", number)),
            attribute(_NFTA_QUEUE_TOTAL, struct.pack(">H", queues)),
        )
    revision, info = 3, struct.pack("=HHHxx", number, queues, 0)  # xt_NFQ_info_v3: no bypass
    return _pack_expression(
        "target",
        pack_string_attribute(_NFTA_TARGET_NAME, "NFQUEUE"),
        _pack_u32(_NFTA_TARGET_REV, revision),
        attribute(_NFTA_TARGET_INFO, info),
    )


def _pack_chain(hook: int) -> bytes:
    position = _pack_u32(_NFTA_HOOK_HOOKNUM, hook), _pack_u32(_NFTA_HOOK_PRIORITY, PRIORITY)
    return (
        pack_string_attribute(_NFTA_CHAIN_TABLE, TABLE)
        + pack_string_attribute(_NFTA_CHAIN_NAME, _CHAINS[hook])
        + _pack_nested(_NFTA_CHAIN_HOOK, *position)
        + _pack_u32(_NFTA_CHAIN_POLICY, _NF_ACCEPT)
        + pack_string_attribute(_NFTA_CHAIN_TYPE, "filter")
    )


def _pack_rule(rule: Queued, action: bytes) -> bytes:
    """Returns a packed nftables rule that applies `action` to the packets on a device, except the
    packets that the queue process has sent itself."""
    if rule.hook == PREROUTING:
        device = _load_meta(_NFT_META_IIFNAME)
        is_no_copy = _load_ethernet_source() + _pack_comparison(_NFT_CMP_NEQ, SOURCE)
    else:
        device = _load_meta(_NFT_META_OIFNAME)
        is_no_copy = _load_meta(_NFT_META_MARK) + _pack_comparison(
            _NFT_CMP_NEQ, struct.pack("=I", MARK)
        )
    is_on_device = device + _pack_comparison(
        _NFT_CMP_EQ, rule.device.encode().ljust(_IFNAMSIZ, b"\0")
    )
    return (
        pack_string_attribute(_NFTA_RULE_TABLE, TABLE)
        + pack_string_attribute(_NFTA_RULE_CHAIN, _CHAINS[rule.hook])
        + _pack_nested(_NFTA_RULE_EXPRESSIONS, is_on_device, is_no_copy, action)
    )


def _parse_rule(body: bytes) -> Queued | None:
    """Returns the hook and the device of a listed rule; None if it does not end in a queue."""
    rule = parse_attributes(body[_GENERIC.size :])
    hooks = {name: hook for hook, name in _CHAINS.items()}
    chain = _decode(rule[_NFTA_RULE_CHAIN])
    expressions = [
        parse_attributes(data) for _, data in split_attributes(rule[_NFTA_RULE_EXPRESSIONS])
    ]
    names = [_decode(expression[_NFTA_EXPR_NAME]) for expression in expressions]
    if names[-1:] not in (["queue"], ["target"]) or chain not in hooks:
        return None
    comparison = parse_attributes(expressions[names.index("cmp")][_NFTA_EXPR_DATA])
    return Queued(
        hooks[chain], _decode(parse_attributes(comparison[_NFTA_CMP_DATA])[_NFTA_DATA_VALUE])
    )


def _decode(string: bytes) -> str:
    return string.rstrip(b"\0").decode()


class Rules:
    """The rules of one namespace: the present one of the calling thread."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)

    def close(self) -> None:
        self._socket.close()

    def queue(
        self, rules: Sequence[Queued], number: int = 0, queues: int = 1, *, append: bool = False
    ) -> None:
        """Creates the rules that send packets to a queue, in a namespace that has none yet. With
        several `queues`, from `number` on, a hash of its addresses picks the queue of a packet.

        Raises QueueingError, also if there are rules already (EEXIST), unless `append` is set.
        """
        if not _only_iptables:
            try:
                self._create(rules, _pack_queue_action(number, queues, native=True), append)
                return
            except QueueingError as error:
                if error.errno != errno.ENOENT:
                    raise
            _only_iptables.append(True)
        self._create(rules, _pack_queue_action(number, queues, native=False), append)

    def _create(self, rules: Sequence[Queued], action: bytes, append: bool) -> None:
        requests = [
            (
                _NFT_MSG_NEWTABLE,
                _NLM_F_CREATE if append else _NLM_F_CREATE | _NLM_F_EXCL,
                pack_string_attribute(_NFTA_TABLE_NAME, TABLE),
            )
        ]
        for hook in sorted({rule.hook for rule in rules}):
            requests.append((_NFT_MSG_NEWCHAIN, _NLM_F_CREATE, _pack_chain(hook)))
        for rule in rules:
            body = _pack_rule(rule, action)
            requests.append((_NFT_MSG_NEWRULE, _NLM_F_CREATE | _NLM_F_APPEND, body))
        self._send_batch(requests, "create the rules of a queue")

    def remove(self) -> None:
        """Removes all rules. Raises QueueingError, also if there are none (ENOENT)."""
        request = _NFT_MSG_DELTABLE, 0, pack_string_attribute(_NFTA_TABLE_NAME, TABLE)
        self._send_batch([request], "remove the rules of a queue")

    def _send_batch(self, requests: Sequence[tuple[int, int, bytes]], what: str) -> None:
        """Sends requests (kind, flags, body) as one transaction, and waits for its end."""
        last = len(requests)
        parts = [_pack_message(_NFNL_MSG_BATCH_BEGIN, 0, 0, 0, _NFNL_SUBSYS_NFTABLES, b"")]
        for sequence, (kind, flags, body) in enumerate(requests, 1):
            ack = _NLM_F_ACK if sequence == last else 0
            parts.append(_pack_table_message(kind, flags | ack, sequence, body))
        parts.append(_pack_message(_NFNL_MSG_BATCH_END, 0, last + 1, 0, _NFNL_SUBSYS_NFTABLES, b""))
        self._socket.send(b"".join(parts))
        while True:
            for kind, sequence, body in self._receive():
                if kind == _NLMSG_ERROR:
                    if code := _read_errno(body):
                        self._discard_answers()
                        raise QueueingError(what, code)
                    if sequence == last:
                        return

    def _discard_answers(self) -> None:
        """Discards the kernel's other answers to a batch that it refused."""
        self._socket.setblocking(False)
        try:
            while self._socket.recv(65536):
                pass
        except BlockingIOError:
            pass
        self._socket.setblocking(True)

    def listed(self) -> set[Queued]:
        """Returns the installed rules that send packets to a queue."""
        table = pack_string_attribute(_NFTA_RULE_TABLE, TABLE)
        self._socket.send(_pack_table_message(_NFT_MSG_GETRULE, _NLM_F_DUMP, 1, table))
        rules: set[Queued] = set()
        while True:
            for kind, _, body in self._receive():
                if kind == _NLMSG_DONE:
                    return rules
                if kind == _NLMSG_ERROR:
                    raise QueueingError("list the rules of a queue", _read_errno(body))
                if rule := _parse_rule(body):
                    rules.add(rule)

    def _receive(self) -> Iterator[tuple[int, int, bytes]]:
        """Yields the kind, the sequence number and the body of each message of one datagram."""
        data = self._socket.recv(1 << 17)
        offset = 0
        while offset + _HEADER.size <= len(data):
            length, kind, _, sequence, _ = _HEADER.unpack_from(data, offset)
            yield kind, sequence, data[offset + _HEADER.size : offset + length]
            offset += (length + 3) & ~3


def open_queue(number: int, most: int, copied: int) -> socket.socket:
    """Returns a new socket that receives the packets of the netfilter queue `number` in the
    thread's namespace.

    The queue holds `most` packets. The kernel drops and counts all others, and packets that find
    the socket's buffer full. Only `copied` bytes of each packet are delivered. Raises
    QueueingError.
    """
    queue = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)
    try:
        enlarge_receive_buffer(queue)
        bind = struct.pack(">BxH", _NFQNL_CFG_CMD_BIND, socket.AF_INET)
        copying = struct.pack(">IB", copied, _NFQNL_COPY_PACKET)
        _configure(queue, number, attribute(_NFQA_CFG_CMD, bind))
        _configure(queue, number, attribute(_NFQA_CFG_PARAMS, copying))
        _configure(queue, number, _pack_u32(_NFQA_CFG_QUEUE_MAXLEN, most))
    except BaseException:
        queue.close()
        raise
    return queue


def enlarge_receive_buffer(reader: socket.socket) -> None:
    """Enlarges a socket's receive buffer as far as the kernel allows, up to 64 MiB."""
    reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
    with suppress(PermissionError):  # otherwise the limit is /proc/sys/net/core/rmem_max
        reader.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)


def report_owners(queue: socket.socket, number: int) -> None:
    """Makes a queue tell whether each packet belongs to a socket. Raises QueueingError."""
    flag = _NFQA_CFG_F_UID_GID
    _configure(queue, number, _pack_u32(_NFQA_CFG_MASK, flag) + _pack_u32(_NFQA_CFG_FLAGS, flag))


def _configure(queue: socket.socket, number: int, body: bytes) -> None:
    """Sets attributes NFQA_CFG_* of a queue. Raises QueueingError."""
    queue.send(_pack_queue_message(_NFQNL_MSG_CONFIG, _NLM_F_ACK, 1, number, body))
    while True:
        data = queue.recv(65536)
        if _HEADER.unpack_from(data)[1] == _NLMSG_ERROR:
            if code := _read_errno(data, _HEADER.size):
                raise QueueingError(f"bind queue {number}", code)
            return


def parse(message: bytes) -> QueuedPacket | None:
    """Returns the packet in a message of a queue's socket; None if the message has none."""
    if message[_KIND] != _PACKET_KIND:
        return None
    fields = dict(split_attributes(message, _ATTRIBUTES_AT))
    id, _, hook = _PACKET_HEADER.unpack_from(fields[_NFQA_PACKET_HDR])
    device = fields.get(_NFQA_IFINDEX_OUTDEV if hook == POSTROUTING else _NFQA_IFINDEX_INDEV, b"")
    stamp = fields.get(_NFQA_TIMESTAMP)
    seconds, micros = _STAMP.unpack(stamp) if stamp else (0, 0)
    came_ns = seconds * 1_000_000_000 + micros * 1_000
    data = fields.get(_NFQA_PAYLOAD, b"")
    return QueuedPacket(id, hook, int.from_bytes(device, "big"), data, came_ns, _NFQA_UID in fields)


def pack_verdict(number: int, id: bytes, accept: bool, ticket: int = 0) -> bytes:
    """Returns the message that accepts or drops the packet `id` in the queue `number`.

    The kernel returns `ticket` in an error if it no longer has the packet.
    """
    return _pack_verdict_head(number, accept, ticket) + id


@cache
def _pack_verdict_head(number: int, accept: bool, ticket: int) -> bytes:
    """Returns a verdict without the packet's id, which is its last field."""
    body = attribute(_NFQA_VERDICT_HDR, struct.pack(">I4x", _NF_ACCEPT if accept else _NF_DROP))
    return _pack_queue_message(_NFQNL_MSG_VERDICT, 0, ticket, number, body)[:-4]


type Held = tuple[HeaderQueue, bytes, bytes]
"""A packet's queue, its id and its IP header."""


class HeaderQueue:
    """A queue that was opened with `IP_HEADER_BYTES`. Its messages are so alike that they can be
    read several times as fast as by `parse`."""

    def __init__(self, queue: socket.socket, number: int) -> None:
        queue.setblocking(False)
        queue.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)  # makes the kernel stamp packets
        self._socket, self._number = queue, number
        self._accept = _pack_verdict_head(number, True, 0)
        self._stamp_at = 0
        """Where the latest parsed message had its attribute NFQA_TIMESTAMP."""

    def read(self, now_ns: int) -> Iterator[tuple[int, int, Held]]:
        """Yields the packets that have arrived by `now_ns`, and perhaps one more, each with its
        time of arrival and its hook. All times are wall-clock times."""
        stamp_ns = 0
        while stamp_ns <= now_ns:
            try:
                message = self._socket.recv(256)
            except (
                OSError
            ):  # no more packets, or ENOBUFS: `count_overflows` counts the dropped ones
                return
            if message.startswith(_STAMP_HEADER, self._stamp_at):
                seconds, micros = _STAMP.unpack_from(message, self._stamp_at + 4)
                stamp_ns = seconds * 1_000_000_000 + micros * 1_000
                held = self, message[_PACKET_ID], message[-IP_HEADER_BYTES:]
                yield stamp_ns, message[_PACKET_HOOK], held
            elif packet := parse(message):
                if packet.came_ns:
                    stamp = _STAMP.pack(*divmod(packet.came_ns // 1_000, 1_000_000))
                    self._stamp_at = message.index(_STAMP_HEADER + stamp)
                yield packet.came_ns or now_ns, packet.hook, (self, packet.id, packet.data)

    def release(self, ids: Sequence[bytes]) -> None:
        """Releases packets by one system call."""
        self._socket.send(self._accept + self._accept.join(ids))

    def release_marked(self, id: bytes, mark: int) -> None:
        """Releases one packet with a mark, which later rules can test."""
        body = attribute(_NFQA_VERDICT_HDR, struct.pack(">I", _NF_ACCEPT) + id)
        body += _pack_u32(_NFQA_MARK, mark)
        self._socket.send(_pack_queue_message(_NFQNL_MSG_VERDICT, 0, 0, self._number, body))


def parse_late_ticket(message: bytes) -> int:
    """Returns the `ticket` given to `pack_verdict`, if the message says that the verdict's packet
    is gone; otherwise 0.

    When a device goes down, the kernel drops its packets without counting them, including those in
    a queue.
    """
    _, kind, _, ticket, _ = _HEADER.unpack_from(message)
    late = kind == _NLMSG_ERROR and _read_errno(message, _HEADER.size) == errno.ENOENT
    return int(ticket) if late else 0


def count_overflows() -> int:
    """Returns how many packets the queues of the thread's namespace have dropped because they were
    full or unread."""
    return sum(row[_DROPPED_FULL] + row[_DROPPED_UNREAD] for row in _read_queue_table())


def read_queue_owners() -> dict[int, int]:
    """Returns the netlink port of the socket that has bound each queue of the thread's
    namespace."""
    return {row[_NUMBER]: row[_PORT] for row in _read_queue_table()}


def _read_queue_table() -> list[list[int]]:
    """Returns a row for each queue of the thread's namespace."""
    try:
        with open(_QUEUE_TABLE, encoding="ascii") as lines:
            return [[*map(int, line.split())] for line in lines]
    except FileNotFoundError:  # the kernel's module is not loaded
        return []
