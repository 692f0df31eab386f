"""An application's requests to a database. The payload of a multicast holds one, as text:

    put printer=3rd floor
    delete printer

Any other payload is stored as a new item. Its key is the name of the multicast.
"""

from __future__ import annotations

from typing import NamedTuple

from agents.api import MessageId
from agents.parts.digests import NAME

PUT, DELETE = b"put ", b"delete "
MAX_KEY = 255
"""Bytes of a key; its length takes one byte on the wire."""


class Operation(NamedTuple):
    """A new value for a key; None deletes the key."""

    key: bytes
    value: bytes | None


def read(id: MessageId, payload: bytes) -> Operation:
    """Parses a multicast's payload as a database operation. Raises `ValueError` for a key that is
    too long."""
    key, equals, value = payload.removeprefix(PUT).partition(b"=")
    if payload.startswith(PUT) and equals:
        found = Operation(key.strip(), value)
    elif payload.startswith(DELETE):
        found = Operation(payload.removeprefix(DELETE).strip(), None)
    else:
        found = Operation(NAME.pack(*id), payload)
    if len(found.key) > MAX_KEY:
        raise ValueError(f"key of {len(found.key)} bytes; choose at most {MAX_KEY}")
    return found
