"""Samples the packets that arrive at hosts, to find out where a program sends.

A raw socket gets a copy of each IPv4 packet of its protocol, also from loopback and for a closed
port (raw(7)). The kernel drops the copies that do not fit, so a busy program costs no more time
than a quiet one. A packet socket would also see departures, but takes milliseconds to close.
"""

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from select import EPOLLIN, epoll
from typing import NamedTuple

PROTOCOLS = {socket.IPPROTO_UDP: "udp", socket.IPPROTO_TCP: "tcp"}
SOCKETS, PACKETS = 8, 16
"""The most sockets for one call, and the most packets of each. That takes under a millisecond."""
_RST, _ACK = 0x04, 0x10
_UNREACHABLE, _TIME_EXCEEDED = 3, 11
_NO_NETWORK, _NO_HOST = 0, 1


class SampledPacket(NamedTuple):
    sender: str
    address: str
    port: int
    protocol: str
    data: bytes = b""
    is_connected: bool = False
    """Whether it belongs to a TCP connection that was accepted."""
    is_returned: bool = False
    """Whether ICMP has reported that no way leads to the address."""
    sender_port: int = 0


class PacketWatch:
    """The raw sockets of all hosts."""

    def __init__(self) -> None:
        self._epoll = epoll()
        self._sockets: dict[int, tuple[int, socket.socket]] = {}
        self._watched: set[int] = set()

    def add(self, node: int) -> None:
        """Opens the raw sockets that watch a host, unless it has them. The caller must be in the
        host's network namespace."""
        if node in self._watched:
            return
        self._watched.add(node)
        with suppress(OSError):  # programs run without a diagnosis, too
            for protocol in (*PROTOCOLS, socket.IPPROTO_ICMP):
                raw = socket.socket(type=socket.SOCK_RAW | socket.SOCK_NONBLOCK, proto=protocol)
                self._sockets[raw.fileno()] = node, raw
                self._epoll.register(raw, EPOLLIN)

    def sample(self) -> Iterator[tuple[int, SampledPacket]]:
        """Yields some newly captured packets, each as (receiving host, packet)."""
        for descriptor, _ in self._epoll.poll(0, SOCKETS):
            node, raw = self._sockets[descriptor]
            with suppress(OSError, struct.error):  # none is left, or it is cut short
                for _ in range(PACKETS):
                    if packet := _parse_packet(raw.recv(2048)):
                        yield node, packet

    def close_some(self) -> None:
        """Closes a few of the raw sockets. Closing all at once would delay the programs' output."""
        for _ in range(min(SOCKETS, len(self._sockets))):
            _, (_, raw) = self._sockets.popitem()
            raw.close()


def _parse_packet(data: bytes, is_returned: bool = False) -> SampledPacket | None:
    first, number, sender, address = struct.unpack_from("!B8xB2x4s4s", data)
    body = data[(first & 0x0F) * 4 :]
    kind, code, port = struct.unpack_from("!BBH", body)
    if number not in PROTOCOLS:
        lost = kind == _TIME_EXCEEDED or (kind == _UNREACHABLE and code in (_NO_NETWORK, _NO_HOST))
        return _parse_packet(body[8:], True) if lost and not is_returned else None
    packet = SampledPacket(
        socket.inet_ntoa(sender), socket.inet_ntoa(address), port, PROTOCOLS[number]
    )
    packet = packet._replace(sender_port=int.from_bytes(body[:2]))
    if is_returned or packet.protocol == "udp":
        return packet._replace(data=body, is_returned=is_returned)
    (flags,) = struct.unpack_from("13xB", body)
    return None if flags & _RST else packet._replace(data=body, is_connected=bool(flags & _ACK))
