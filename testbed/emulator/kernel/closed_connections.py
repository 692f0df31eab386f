"""Makes the kernel forget the TCP connections that an ended server has left behind.

They stay for a minute or more, mostly in TIME_WAIT. Meanwhile a program without SO_REUSEADDR cannot
bind their port. Source: sock_diag(7) and linux/inet_diag.h.
"""

import platform
import re
import socket
import struct
from collections.abc import Container
from contextlib import suppress
from pathlib import Path

from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket, Request

_NETLINK_SOCK_DIAG, _LIST, _DESTROY = 4, 20, 21
_FIN_WAIT1, _FIN_WAIT2, _TIME_WAIT, _LAST_ACK, _CLOSING = (1 << n for n in (4, 5, 6, 9, 11))
_REQUEST = struct.Struct("=BB2xI48s")
"""Family, protocol, states, and the id of a socket."""
_ANSWER = struct.Struct("=4x48s16xI")
"""The id of a socket, which begins with its port, and its inode: 0 if no process has it open."""


def free_ports(host: str, known_ports: Container[int]) -> None:
    """Destroys the closed TCP connections that still hold one of the `known_ports`, or any
    non-ephemeral port, in the calling thread's namespace. It needs Linux 6.0 with
    CONFIG_INET_DIAG_DESTROY. Other kernels refuse, which matters only to a program without
    SO_REUSEADDR."""
    if not _has_tcp_sockets():  # a listing takes milliseconds, even if it is empty
        return
    low, high = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    for family in socket.AF_INET, socket.AF_INET6:
        selection = family, socket.IPPROTO_TCP, choose_states(platform.release())
        with suppress(NetlinkError), NetlinkSocket(host, _NETLINK_SOCK_DIAG) as channel:
            answers = channel.fetch(_LIST, _REQUEST.pack(*selection, b""), "list TCP sockets")
            for socket_id, inode in map(_ANSWER.unpack_from, answers):
                port = int.from_bytes(socket_id[:2], "big")
                if not inode and (port in known_ports or not low <= port <= high):
                    body = _REQUEST.pack(*selection, socket_id)
                    with suppress(NetlinkError):  # it may have expired meanwhile
                        channel.ask([Request(_DESTROY, 0, body, "remove a TCP connection")])


def choose_states(release: str) -> int:
    """Returns the bit mask of the TCP states in which this Linux release can safely destroy a
    closed connection.

    Before 6.11, a connection whose FIN is unacknowledged would only lose its send queue. Its timers
    would stop, so it could hold its port for ever (Linux commit bac76cf89816).
    """
    if [*map(int, re.findall(r"\d+", release)[:2])] < [6, 11]:
        return _FIN_WAIT2 | _TIME_WAIT
    return _FIN_WAIT1 | _FIN_WAIT2 | _TIME_WAIT | _LAST_ACK | _CLOSING


def _has_tcp_sockets() -> bool:
    for path in Path("/proc/thread-self/net").glob("sockstat*"):
        for name, *words in map(str.split, path.read_text().splitlines()):
            counts = dict(zip(words[::2], map(int, words[1::2]), strict=True))
            if name.startswith("TCP") and (counts["inuse"] or counts.get("tw")):
                return True
    return False
