"""Digests on the wire: ranges of the sequence numbers that a node offers.

A range takes 12 bytes: origin, first, last (big-endian). If not all ranges fit, a random part of
them is sent. Requests name single multicasts, with 8 bytes for each: origin and sequence.
"""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from struct import Struct
from typing import NamedTuple

from agents.api import MessageId, NodeId
from agents.parts.message_store import RANGE

NAME = Struct(">II")


class Span(NamedTuple):
    """The multicasts of one origin from `first` to `last`."""

    origin: NodeId
    first: int
    last: int


def spans(ids: Iterable[MessageId]) -> list[Span]:
    """Returns the fewest ranges that contain exactly these multicasts, sorted."""
    found: list[Span] = []
    for origin, sequence in sorted(ids):
        if found and found[-1].origin == origin and found[-1].last == sequence - 1:
            found[-1] = found[-1]._replace(last=sequence)
        else:
            found.append(Span(origin, sequence, sequence))
    return found


def pack(told: list[Span], rng: Random, room: int) -> bytes:
    """Encodes ranges of sequence numbers as a digest. If they exceed `room` bytes, it takes a
    random sample."""
    most = room // RANGE.size
    if len(told) > most:
        told = rng.sample(told, most)
    return b"".join(RANGE.pack(*span) for span in told)


def unpack(body: bytes) -> list[Span]:
    """Decodes a digest into its ranges. Raises `ValueError` if its length is wrong."""
    if len(body) % RANGE.size:
        raise ValueError(f"a digest of {len(body)} bytes; ranges take {RANGE.size} each")
    return [Span(*each) for each in RANGE.iter_unpack(body)]


def pack_names(ids: Iterable[MessageId]) -> bytes:
    return b"".join(NAME.pack(*id) for id in ids)


def unpack_names(body: bytes) -> list[MessageId]:
    """Decodes a list of multicast ids. Raises `ValueError` if the body's length is wrong."""
    if len(body) % NAME.size:
        raise ValueError(f"a list of {len(body)} bytes; names take {NAME.size} each")
    return [MessageId(*each) for each in NAME.iter_unpack(body)]
