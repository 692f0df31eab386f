"""Asks a program again and again what it knows, by a command or at an address of its host.

Not everything that a program knows is in its log. An answer is read like a log, by the same
patterns. What it repeats from the answer before is no news.
"""

import socket
from collections.abc import Iterable
from select import EPOLLIN, EPOLLOUT, epoll
from urllib.parse import urlsplit

from testbed.emulator.programs.output_parser import ProgramEvent

MOST_BYTES = 1 << 24
READ_BYTES = 1 << 16


class Answers:
    """The latest answer of one program."""

    def __init__(self) -> None:
        self._before: frozenset[ProgramEvent] | None = None

    def find_new_events(self, said: Iterable[ProgramEvent]) -> list[ProgramEvent]:
        """Returns the events of an answer that the previous answer did not have, in their order."""
        now = list(dict.fromkeys(said))
        before, self._before = self._before or frozenset(), frozenset(now)
        return [each for each in now if each not in before]

    @property
    def none(self) -> bool:
        """Whether there was no answer yet."""
        return self._before is None


class Get:
    """One HTTP request. It must be made in the network namespace of the host that it asks.

    `fileno` is readable when `read` has something to do.
    """

    def __init__(self, address: str) -> None:
        parts = urlsplit(address)
        path = f"{parts.path or '/'}{f'?{parts.query}' if parts.query else ''}"
        host, port = str(parts.hostname), parts.port or 80
        # HTTP/1.0: the server sends its answer in one piece, and closes the connection.
        self._unsent = f"GET {path} HTTP/1.0\r\nHost: {host}:{port}\r\n\r\n".encode()
        self._answer = bytearray()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self._socket.connect_ex((host, port))
        self._epoll = epoll()
        self._epoll.register(self._socket, EPOLLOUT)

    def fileno(self) -> int:
        return self._epoll.fileno()

    def read(self) -> str | None:
        """Continues the request without blocking. Returns the response body when it is complete,
        None until then, and "" if the request failed."""
        try:
            if self._unsent:
                self._socket.sendall(self._unsent)
                self._unsent = b""
                self._epoll.modify(self._socket, EPOLLIN)
                return None
            data = self._socket.recv(READ_BYTES)
        except BlockingIOError:
            return None
        except OSError:  # nobody listens there yet
            return ""
        self._answer += data
        if data and len(self._answer) < MOST_BYTES:
            return None
        head, _, body = self._answer.partition(b"\r\n\r\n")
        return body.decode(errors="replace") if head.split(b" ")[1:2] == [b"200"] else ""

    def close(self) -> None:
        self._epoll.close()
        self._socket.close()
