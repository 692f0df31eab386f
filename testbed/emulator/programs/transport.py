"""Carries the messages of Maelstrom nodes between hosts, over UDP or TCP.

A message is one line of text. Both kinds are made in the network namespace of the node's host.
`fileno` is readable when `receive` has something to do.
"""

import os
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from select import EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, epoll
from typing import Protocol

from testbed.emulator.kernel import namespaces

MOST_BYTES = 65_507
"""The most bytes of a UDP datagram over IPv4."""
AT_ONCE = 100
"""The most datagrams that are read in one go, so that other nodes get their turn."""
READ_BYTES = 1 << 16
WAITING_BYTES = 1 << 24
"""The most bytes that wait for one connection. A message beyond that is lost, like one that finds
a queue full."""

Address = tuple[str, int]

OWN = "/proc/thread-self/ns/net"


class TooLong(Exception):
    """A message does not fit into a datagram."""


class Transport(Protocol):
    """The connection of one node with all others."""

    def fileno(self) -> int: ...

    def send(self, to: int, message: bytes) -> None: ...

    def receive(self) -> Iterator[bytes]: ...

    def close(self) -> None: ...


class UdpTransport:
    """UDP: the network may lose a message."""

    def __init__(self, addresses: Sequence[Address], me: int) -> None:
        self._addresses = addresses
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._socket.bind(addresses[me])

    def fileno(self) -> int:
        return self._socket.fileno()

    def send(self, to: int, message: bytes) -> None:
        """Sends a message to the node `to`. Raises `TooLong` if it does not fit into a datagram."""
        try:
            self._socket.sendto(message, self._addresses[to])
        except OSError as error:
            if len(message) > MOST_BYTES:
                raise TooLong(f"{len(message):,} bytes") from error
            # Otherwise the way is cut, for example by a fault: the message is lost.

    def receive(self) -> Iterator[bytes]:
        for _ in range(AT_ONCE):
            try:
                yield self._socket.recv(READ_BYTES)
            except BlockingIOError:
                return

    def close(self) -> None:
        self._socket.close()


@dataclass
class Outgoing:
    """A connection to another node, and what it has no room for yet."""

    socket: socket.socket
    waiting: bytearray = field(default_factory=bytearray)


class TcpTransport:
    """TCP: a message arrives, however late, unless a node ends. Each node opens a connection to
    each other one that it sends to."""

    def __init__(self, addresses: Sequence[Address], me: int) -> None:
        self._addresses = addresses
        self._netns = open(OWN)
        self._listener = socket.create_server(addresses[me], backlog=len(addresses))
        self._listener.setblocking(False)
        self._epoll = epoll()
        self._epoll.register(self._listener, EPOLLIN)
        self._outgoing: dict[int, Outgoing] = {}
        self._by_number: dict[int, int] = {}
        """The node at the other end of an outgoing connection, by the number of the socket."""
        self._incoming: dict[int, tuple[socket.socket, bytearray]] = {}

    def fileno(self) -> int:
        return self._epoll.fileno()

    def send(self, to: int, message: bytes) -> None:
        link = self._outgoing.get(to) or self._connect(to)
        if len(link.waiting) < WAITING_BYTES:
            link.waiting += message + b"\n"
            self._flush(to)

    def receive(self) -> Iterator[bytes]:
        for number, event in self._epoll.poll(0):
            if number == self._listener.fileno():
                self._accept()
            elif number in self._incoming:
                yield from self._read(number)
            elif event & (EPOLLERR | EPOLLHUP):
                self._close_connection(self._by_number[number])
            else:
                self._flush(self._by_number[number])

    def close(self) -> None:
        for link in self._outgoing.values():
            link.socket.close()
        for connection, _ in self._incoming.values():
            connection.close()
        self._listener.close()
        self._epoll.close()
        self._netns.close()

    def _connect(self, to: int) -> Outgoing:
        # The driver is in another namespace by now. Tests are not, and may not change theirs.
        away = os.fstat(self._netns.fileno()).st_ino != os.stat(OWN).st_ino
        with namespaces.in_netns(self._netns.fileno()) if away else nullcontext():
            link = self._outgoing[to] = Outgoing(socket.socket())
        link.socket.setblocking(False)
        link.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        link.socket.connect_ex(self._addresses[to])  # an error shows at the first `send`
        self._by_number[link.socket.fileno()] = to
        self._epoll.register(link.socket, EPOLLOUT)
        return link

    def _accept(self) -> None:
        try:
            connection, _ = self._listener.accept()
        except OSError:  # the other node has ended meanwhile
            return
        connection.setblocking(False)
        self._incoming[connection.fileno()] = connection, bytearray()
        self._epoll.register(connection, EPOLLIN)

    def _read(self, number: int) -> Iterator[bytes]:
        connection, rest = self._incoming[number]
        try:
            data = connection.recv(READ_BYTES)
        except BlockingIOError:
            return
        except OSError:  # the other node was killed
            data = b""
        if not data:
            self._epoll.unregister(connection)
            connection.close()
            del self._incoming[number]
            return
        *lines, last = (rest + data).split(b"\n")
        rest[:] = last
        yield from map(bytes, lines)

    def _flush(self, to: int) -> None:
        """Sends as many of the bytes that wait for the node `to` as its connection accepts."""
        link = self._outgoing[to]
        try:
            del link.waiting[: link.socket.send(link.waiting)]
        except BlockingIOError:
            pass
        except OSError:
            self._close_connection(to)
            return
        self._epoll.modify(link.socket, EPOLLOUT if link.waiting else 0)

    def _close_connection(self, to: int) -> None:
        """Closes a broken connection. Its waiting messages are lost, and the next one opens
        another."""
        link = self._outgoing.pop(to)
        del self._by_number[link.socket.fileno()]
        self._epoll.unregister(link.socket)
        link.socket.close()


WIRES: dict[str, Callable[[Sequence[Address], int], Transport]] = {
    "udp": UdpTransport,
    "tcp": TcpTransport,
}
"""The kinds by their name in a description (`description.MAELSTROM_TRANSPORTS`)."""
