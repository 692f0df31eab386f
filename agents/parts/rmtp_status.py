"""RMTP's status message: the first number that a receiver misses, and a bitmap of later ones.

The message has 4 bytes for `low` (L in the paper), and then the bitmap (V). The bitmap's first bit,
the most significant one of its first byte, belongs to `low` itself and is always 0. Zeros at the
end are left out.

Worked number: low = 3, held = {4, 6} is 00000003 50: bits 0101.
"""

from __future__ import annotations

from collections.abc import Collection
from struct import Struct
from typing import NamedTuple

LOW = Struct(">I")
WIDEST = 4096
"""Most multicasts in a window: 512 bytes of bitmap."""


class Status(NamedTuple):
    """The multicasts that a receiver has of one source."""

    low: int
    held: frozenset[int]
    """The numbers above `low` that it has."""

    @property
    def end(self) -> int:
        """The sequence number after the highest one that the receiver has. The status says nothing
        about numbers from here on."""
        return max(self.held, default=self.low - 1) + 1


def pack(status: Status) -> bytes:
    """Encodes the body of a status message. Raises `ValueError` if its bitmap would be too long."""
    if status.end - status.low > WIDEST:
        raise ValueError(f"a status over {status.end - status.low} numbers; at most {WIDEST}")
    bitmap = bytearray((status.end - status.low + 7) // 8)
    for number in status.held:
        place = number - status.low
        bitmap[place // 8] |= 0x80 >> place % 8
    return LOW.pack(status.low) + bytes(bitmap)


def unpack(body: bytes) -> Status:
    """Decodes the body of a status message. Raises `ValueError` if its length is wrong."""
    size = len(body) - LOW.size
    if not 0 <= size <= WIDEST // 8:
        raise ValueError(f"{len(body)} bytes; a status has {LOW.size} to {LOW.size + WIDEST // 8}")
    (low,) = LOW.unpack_from(body)
    return Status(low, decode_bitmap(low, body[LOW.size :]))


def decode_bitmap(low: int, bitmap: Collection[int]) -> frozenset[int]:
    """Returns the sequence numbers that a bitmap marks; its first bit stands for `low`."""
    return frozenset(
        low + 8 * place + bit
        for place, byte in enumerate(bitmap)
        for bit in range(8)
        if byte & 0x80 >> bit
    )
