"""Forwards a lab's warnings and progress, and in a notebook its output, to the calling process.

A notebook's kernel shows text through threads and TCP sockets. A lab has neither of them.
"""

import io
import pickle
import socket
import sys
import warnings
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any

Method = tuple[object, str]
"""An object and the name of one of its methods."""

_MOST_BYTES = 100_000
"""Of one call. The kernel takes twice as many in one message."""


class Relay:
    """Make it before the fork. The lab calls `install`, and its caller `receive`."""

    def __init__(self, methods: Sequence[Method]) -> None:
        self._streams = {
            number: stream
            for number, stream in ((1, sys.stdout), (2, sys.stderr))
            if stream is not None and not isinstance(stream, io.TextIOWrapper)
        }
        writers = [(stream, "write") for stream in self._streams.values()]
        self._methods = [*writers, (warnings, "showwarning"), *methods]
        # Messages stay whole, even if several processes of the lab send them.
        self.outside, self._inside = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)

    def install(self) -> None:
        """Makes the relayed methods send their calls out of the lab. It changes the objects
        themselves, because loggers and others hold on to them."""
        for place, (owner, name) in enumerate(self._methods):
            send = self._write if name == "write" else self._send
            with suppress(AttributeError):  # a stream with slots keeps its own way
                setattr(owner, name, partial(send, place))
        for number, stream in self._streams.items():
            with suppress(AttributeError):
                setattr(stream, "flush", lambda: None)  # noqa: B010
                setattr(stream, "fileno", partial(int, number))  # noqa: B010

    def _write(self, place: int, text: str) -> int:
        letters = _MOST_BYTES // 5  # a letter has up to four bytes
        for start in range(0, len(text), letters):
            self._send(place, text[start : start + letters])
        return len(text)

    def _send(self, place: int, *arguments: Any) -> None:
        try:
            message = pickle.dumps((place, arguments))
            pickle.loads(message)
        except Exception:  # pickling an unusual warning may fail in any way
            message = b""
        if 0 < len(message) <= _MOST_BYTES:
            self._inside.send(message)
        else:
            print(*arguments[:1], file=sys.stderr)

    def receive(self) -> None:
        """Receives one call from the lab, and executes it. Raises BlockingIOError if none is
        waiting."""
        place, arguments = pickle.loads(self.outside.recv(_MOST_BYTES, socket.MSG_DONTWAIT))
        getattr(*self._methods[place])(*arguments)

    def close(self) -> None:
        """Executes the calls that still wait, and closes the sockets."""
        with self.outside, self._inside, suppress(BlockingIOError):
            while True:
                self.receive()
