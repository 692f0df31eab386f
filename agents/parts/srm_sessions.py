"""The body of SRM's session messages: a timestamp, the known origins, and echoes.

The head has 4 bytes for the timestamp and 2 for each of the two counts that follow. An origin takes
8 bytes, an echo 12 (all big-endian). Origins and echoes that do not fit wait for the next message,
in turn.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from struct import Struct
from typing import NamedTuple

from agents.api import NodeId
from agents.parts.delay_estimates import Echo
from agents.wire import MAX_BODY

HEAD = Struct(">IHH")
ORIGIN = Struct(">II")
ECHO = Struct(">III")
ORIGINS_TOLD = 60
ECHOES_TOLD = (MAX_BODY - HEAD.size - ORIGINS_TOLD * ORIGIN.size) // ECHO.size  # 72


class Session(NamedTuple):
    """The content of one session message."""

    stamp: int
    highest: tuple[tuple[NodeId, int], ...]
    """Pairs of an origin and the highest of its sequence numbers that the sender knows."""
    echoes: tuple[Echo, ...]


def pack(session: Session) -> bytes:
    """Encodes the body of a session message."""
    return b"".join(
        [
            HEAD.pack(session.stamp, len(session.highest), len(session.echoes)),
            *(ORIGIN.pack(*each) for each in session.highest),
            *(ECHO.pack(*each) for each in session.echoes),
        ]
    )


def to_echo(peers: int) -> tuple[int, int]:
    """Returns how many session messages it takes to echo the timestamps of `peers` members, and the
    bytes of each body."""
    told = min(peers, ECHOES_TOLD)
    return -(-peers // ECHOES_TOLD), HEAD.size + told * ECHO.size


@lru_cache(maxsize=64)  # all nodes of a process get the same body
def unpack(body: bytes) -> Session:
    """Decodes the body of a session message. Raises `ValueError` if its length is wrong."""
    if len(body) < HEAD.size:
        raise ValueError(f"{len(body)} bytes; a session message has {HEAD.size} at least")
    stamp, origins, echoes = HEAD.unpack_from(body)
    middle = HEAD.size + origins * ORIGIN.size
    if len(body) != middle + echoes * ECHO.size:
        raise ValueError(
            f"{len(body)} bytes; {origins} origins and {echoes} echoes need a different length"
        )
    return Session(
        stamp,
        tuple(ORIGIN.iter_unpack(body[HEAD.size : middle])),
        tuple(map(Echo._make, ECHO.iter_unpack(body[middle:]))),
    )


class Turns:
    """Chooses the origins for each message if there are more than fit into one."""

    def __init__(self) -> None:
        self._next = 0

    def take(self, highest: Mapping[NodeId, int]) -> tuple[tuple[NodeId, int], ...]:
        """Returns the origins for the next session message, each with its highest sequence
        number."""
        known: Sequence[tuple[NodeId, int]] = list(highest.items())
        start = self._next % len(known) if known else 0
        turn = (*known[start:], *known[:start])[:ORIGINS_TOLD]
        self._next = start + len(turn)
        return turn
