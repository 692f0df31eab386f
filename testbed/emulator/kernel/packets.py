"""Corrupts and fragments IPv4 packets."""

import struct
from collections.abc import Iterator
from random import Random

UDP = 17
_FLAGS, _MORE, _OFFSET = 0xC000, 0x2000, 0x1FFF


def flip_random_bit(data: bytes, random: Random) -> bytes:
    """Returns the packet with one flipped bit: in the payload of UDP if there is one, or else after
    the IP header.

    The receiver's checksum detects that. Headers and ports stay whole, so every router still counts
    the packet as one of the testbed's.
    """
    start = (data[0] & 0xF) * 4
    if data[9] == UDP and len(data) > start + 8:
        start += 8
    elif len(data) <= start:
        return data
    place = random.randrange(start, len(data))
    return data[:place] + bytes([data[place] ^ 1 << random.randrange(8)]) + data[place + 1 :]


def is_fragment(packet: bytes) -> bool:
    """Returns whether the packet is a part of a datagram."""
    return bool(int.from_bytes(packet[6:8], "big") & (_MORE | _OFFSET))


def split_into_fragments(packet: bytes, mtu: int) -> Iterator[bytes]:
    """Cuts the packet into parts of at most `mtu` bytes (RFC 791), even if its header forbids that.

    Each part has all options of the packet. A packet of 3,028 bytes becomes parts of 1,500, 1,500
    and 68 bytes at an MTU of 1,500.
    """
    length = (packet[0] & 0xF) * 4
    header, body = packet[:length], packet[length:]
    place = int.from_bytes(packet[6:8], "big")
    step = (mtu - length) & ~7  # offsets count in units of 8 bytes
    for at in range(0, len(body), step):
        part = body[at : at + step]
        more = _MORE if at + step < len(body) else place & _MORE
        where = place & _FLAGS | more | (place & _OFFSET) + at // 8
        cut = struct.pack(">H2sH", length + len(part), header[4:6], where)
        headed = header[:2] + cut + header[8:10] + b"\0\0" + header[12:]
        yield headed[:10] + _compute_checksum(headed) + headed[12:] + part


def _compute_checksum(header: bytes) -> bytes:
    """Returns the checksum of an IP header (RFC 1071), whose checksum field is 0."""
    total = sum(struct.unpack(f">{len(header) // 2}H", header))
    total = (total & 0xFFFF) + (total >> 16)
    return struct.pack(">H", ~(total + (total >> 16)) & 0xFFFF)
