"""Encodes the contents of `swim`'s messages: membership updates and multicasts.

The body begins with the number of the member that the message is about. Each piece of news has a
head of 9 bytes: its kind, a node, a number (all big-endian). The number is an incarnation or the
number of a multicast. For a multicast, hop, length and payload follow.
"""

from __future__ import annotations

from struct import Struct
from typing import NamedTuple

from agents.api import MessageId, NodeId
from agents.wire import MAX_BODY

ABOUT = Struct(">I")
HEAD = Struct(">BII")
REST = Struct(">HH")
ALIVE, SUSPECT, DEAD, GONE, MULTICAST = range(5)
"""DEAD: other members say that it is dead. GONE: it has said goodbye itself."""
ROOM = MAX_BODY - ABOUT.size
MAX_PAYLOAD = ROOM - HEAD.size - REST.size


class Opinion(NamedTuple):
    """A node's opinion about a member. The greater of two opinions wins, so a suspected member has
    to announce a higher incarnation."""

    incarnation: int
    state: int


class News(NamedTuple):
    """The contents of a message. `multicasts` holds the hop and the payload of each multicast."""

    about: NodeId
    opinions: list[tuple[NodeId, Opinion]]
    multicasts: list[tuple[MessageId, int, bytes]]


def opinion(node: NodeId, held: Opinion) -> bytes:
    """Encodes an opinion about a member as a piece of news."""
    return HEAD.pack(held.state, node, held.incarnation)


def multicast(id: MessageId, hop: int, payload: bytes) -> bytes:
    """Encodes a multicast as a piece of news."""
    return HEAD.pack(MULTICAST, *id) + REST.pack(hop, len(payload)) + payload


def read(body: bytes) -> News:
    """Decodes the body of a SWIM message. Raises `ValueError` if it is malformed."""
    if len(body) < ABOUT.size:
        raise ValueError(f"a body of {len(body)} bytes; it begins with {ABOUT.size} for a member")
    (about,) = ABOUT.unpack_from(body)
    news = News(about, [], [])
    at = ABOUT.size
    while at < len(body):
        at = _decode_news_item(body, at, news)
    return news


def _decode_news_item(body: bytes, at: int, news: News) -> int:
    """Decodes the piece of news at the offset `at` into `news`, and returns the offset of the
    next."""
    rest = at + HEAD.size
    if rest > len(body):
        raise ValueError(f"{len(body) - at} bytes are left; news take {HEAD.size}")
    kind, node, number = HEAD.unpack_from(body, at)
    if kind < MULTICAST:
        news.opinions.append((node, Opinion(number, kind)))
        return rest
    begin = rest + REST.size
    if kind > MULTICAST or begin > len(body):
        raise ValueError(f"news of kind {kind}, with {len(body) - rest} bytes left")
    hop, length = REST.unpack_from(body, rest)
    end: int = begin + length
    if end > len(body):
        raise ValueError(f"{len(body) - begin} bytes are left; the payload takes {length}")
    multicast = MessageId(node, number), hop, body[begin:end]
    news.multicasts.append(multicast)
    return end
