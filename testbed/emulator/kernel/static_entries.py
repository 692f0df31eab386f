"""Lists the routes and ARP entries of an interface that neither the kernel nor a daemon has made.

Source: rtnetlink(7), linux/rtnetlink.h, linux/neighbour.h.
"""

import socket
import struct
import sys
from ipaddress import IPv4Address, ip_address

from testbed.emulator.kernel.netlink import NetlinkSocket, pack_u32_attribute, parse_attributes
from testbed.emulator.kernel.rtnetlink import MAIN_TABLE

_GETROUTE, _GETNEIGH = 26, 30

_ROUTE = struct.Struct("=BB3xB6x")
"""Family, prefix length and protocol."""
_DESTINATION, _OUTGOING, _GATEWAY, _METRIC, _TABLE = 1, 4, 5, 6, 15
_BY_HAND = (3, 4)  # the protocols "boot" and "static"

_NEIGHBOUR = struct.Struct("=B7xH2x")
"""Family and state."""
_MAC, _INTERFACE = 2, 8
_PERMANENT = 0x80


def list_routes(channel: NetlinkSocket, index: int) -> list[str]:
    """Returns the routes of IPv4 and IPv6 with one next hop, in the words of `ip route`, without
    `dev`."""
    found = []
    for answer in channel.fetch(_GETROUTE, bytes(_ROUTE.size), "list the routes"):
        _, length, protocol = _ROUTE.unpack_from(answer)
        fields = parse_attributes(answer[_ROUTE.size :])
        outgoing, metric, table = (
            int.from_bytes(fields.get(key, b""), sys.byteorder)
            for key in (_OUTGOING, _METRIC, _TABLE)
        )
        if outgoing == index and protocol in _BY_HAND:
            route = f"{ip_address(fields[_DESTINATION])}/{length}" if length else "default"
            route += f" via {ip_address(fields[_GATEWAY])}" if _GATEWAY in fields else ""
            route += f" metric {metric}" if metric else ""
            found.append(route if table == MAIN_TABLE else f"{route} table {table}")
    return found


def list_neighbours(channel: NetlinkSocket, index: int) -> dict[IPv4Address, str]:
    """Returns the hardware address of each permanent neighbour."""
    question = _NEIGHBOUR.pack(socket.AF_INET, 0) + pack_u32_attribute(_INTERFACE, index)
    entries = (
        parse_attributes(answer[_NEIGHBOUR.size :])
        for answer in channel.fetch(_GETNEIGH, question, "list the neighbours")
        if _NEIGHBOUR.unpack_from(answer)[1] & _PERMANENT
    )
    return {IPv4Address(entry[_DESTINATION]): entry[_MAC].hex(":") for entry in entries}
