"""Reads how many packets the queueing disciplines of a namespace have dropped, and hold.

Source: linux/gen_stats.h, linux/rtnetlink.h.
"""

from __future__ import annotations

import struct

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, parse_attributes

_GETQDISC = 38
_TCMSG = struct.Struct("=BxxxiIII")
_KIND, _STATS2, _STATS_QUEUE = 1, 7, 3
_QUEUE = struct.Struct("=I4xI")  # gnet_stats_queue: packets held, bytes held, drops
_NO_QUEUES = (b"noqueue", b"ingress", b"clsact", b"blackhole")
"""Their drops are those of filters, or of all packets, and no property of a link."""


def read(channel: NetlinkSocket) -> dict[str, tuple[int, int]]:
    """Returns the packet counts (dropped, queued) of each interface's queueing disciplines. Both
    are upper bounds, because a discipline may count the packets of its children again."""
    by_index: dict[int, tuple[int, int]] = {}
    for answer in channel.fetch(_GETQDISC, _TCMSG.pack(0, 0, 0, 0, 0), "list the queues"):
        _, index, *_ = _TCMSG.unpack_from(answer)
        fields = parse_attributes(answer[_TCMSG.size :])
        if fields[_KIND].rstrip(b"\0") not in _NO_QUEUES:
            held, dropped = _QUEUE.unpack_from(parse_attributes(fields[_STATS2])[_STATS_QUEUE])
            before = by_index.get(index, (0, 0))
            by_index[index] = before[0] + dropped, before[1] + held
    links = rtnetlink.list_links(channel) if by_index else ()
    return {link.name: by_index[link.index] for link in links if link.index in by_index}
