"""The body of push-pull's messages that carry a multicast: a head, a digest, and the payload.

The head has the length of the digest and the age, 2 bytes each (big-endian). The digest may be
empty.
"""

from __future__ import annotations

from struct import Struct
from typing import NamedTuple

from agents.wire import MAX_BODY

HEAD = Struct(">HH")
DIGEST_BYTES = 156  # 13 origins; leaves 1,200 bytes for the payload
MAX_PAYLOAD = MAX_BODY - HEAD.size - DIGEST_BYTES


class PushPullBody(NamedTuple):
    """The content of one call or item."""

    age: int
    """The multicast's age in rounds; with the median counter, the sender's counter. 0..65535."""
    digest: bytes
    payload: bytes


def pack(brought: PushPullBody) -> bytes:
    """Encodes the age, digest and payload of a push-pull message as its body."""
    return HEAD.pack(len(brought.digest), brought.age) + brought.digest + brought.payload


def unpack(body: bytes) -> PushPullBody:
    """Decodes the body of a push-pull message. Raises `ValueError` if it is too short."""
    if len(body) < HEAD.size:
        raise ValueError(f"{len(body)} bytes; the head takes {HEAD.size}")
    length, age = HEAD.unpack_from(body)
    end = HEAD.size + length
    if len(body) < end:
        raise ValueError(f"{len(body)} bytes; the digest ends at {end}")
    return PushPullBody(age, body[HEAD.size : end], body[end:])
