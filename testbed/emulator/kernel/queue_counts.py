"""Lists the queueing disciplines of a namespace, with the packets that they have dropped and hold.

Source: linux/gen_stats.h, linux/rtnetlink.h.
"""

import struct
from typing import NamedTuple

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, parse_attributes

_GETQDISC = 38
_ROOT = 0xFFFFFFFF
_TCMSG = struct.Struct("=BxxxiIII")
_KIND, _OPTIONS, _STATS2, _STATS_QUEUE = 1, 2, 7, 3
_QUEUE = struct.Struct("=I4xI")  # gnet_stats_queue: packets held, bytes held, drops
_NO_QUEUES = ("noqueue", "ingress", "clsact", "blackhole")
"""Their drops are those of filters, or of all packets, and no property of a link."""


class Queue(NamedTuple):
    """A queueing discipline. Its counts may include those of its children."""

    kind: str
    is_root: bool
    options: bytes
    dropped: int
    held: int


def fetch(channel: NetlinkSocket) -> list[bytes]:
    """Returns the kernel's message on each queueing discipline."""
    question = _TCMSG.pack(0, 0, 0, 0, 0)
    return [*channel.fetch(_GETQDISC, question, "list the queueing disciplines")]


def read(channel: NetlinkSocket) -> dict[str, list[Queue]]:
    """Returns the queues of each interface that has any."""
    by_index: dict[int, list[Queue]] = {}
    for answer in fetch(channel):
        _, index, _, parent, _ = _TCMSG.unpack_from(answer)
        fields = parse_attributes(answer[_TCMSG.size :])
        if (kind := fields[_KIND].rstrip(b"\0").decode()) not in _NO_QUEUES:
            held, dropped = _QUEUE.unpack_from(parse_attributes(fields[_STATS2])[_STATS_QUEUE])
            queue = Queue(kind, parent == _ROOT, fields.get(_OPTIONS, b""), dropped, held)
            by_index.setdefault(index, []).append(queue)
    links = rtnetlink.list_links(channel) if by_index else ()
    return {link.name: by_index[link.index] for link in links if link.index in by_index}
