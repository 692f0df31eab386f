"""Tests of testbed.emulator.kernel.packets: damage and fragments, against what RFC 791 says of
them."""

from __future__ import annotations

import struct
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from testbed.emulator.kernel.packets import flip_random_bit, is_fragment, split_into_fragments

HEADER = bytes.fromhex("450000280000400040110000") + bytes(8)
UDP = HEADER + bytes(8) + b"payload of it"


def flipped(one: bytes, other: bytes) -> list[int]:
    return [
        8 * place + bit
        for place, (a, b) in enumerate(zip(one, other, strict=True))
        for bit in range(8)
        if (a ^ b) >> bit & 1
    ]


def test_damage_flips_exactly_one_bit_anywhere_in_the_udp_payload() -> None:
    random = Random(1)
    bits = [flipped(UDP, flip_random_bit(UDP, random)) for _ in range(5000)]
    assert {len(each) for each in bits} == {1}
    assert {each[0] for each in bits} == set(range(28 * 8, len(UDP) * 8))


def test_an_empty_datagram_is_damaged_in_its_own_header_and_an_empty_packet_stays_whole() -> None:
    assert flipped(UDP[:28], flip_random_bit(UDP[:28], Random(1)))[0] >= 20 * 8
    assert flip_random_bit(HEADER, Random(1)) == HEADER


def packet(size: int, place: int = 0, options: bytes = b"") -> bytes:
    """A packet of ICMP with `size` bytes behind its header; `place` holds flags and offset."""
    length = 20 + len(options)
    body = bytes(number % 251 for number in range(size))
    header = struct.pack(">BxHHHBBH", 0x40 | length // 4, length + size, 77, place, 64, 1, 0)
    return header + b"\x0a\0\0\1\x0a\0\0\2" + options + body


def test_a_3008_byte_packet_gives_three_fragments_with_the_right_offsets() -> None:
    parts = list(split_into_fragments(packet(3008), 1500))
    assert [len(part) for part in parts] == [1500, 1500, 68]
    assert [int.from_bytes(part[6:8], "big") for part in parts] == [0x2000, 0x20B9, 0x0172]


@given(
    size=st.integers(1, 65_000),
    mtu=st.integers(68, 9000),
    offset=st.integers(0, 60),
    more=st.booleans(),
    options=st.sampled_from([b"", b"\x94\4\0\0"]),
)
def test_fragments_hold_the_packet_and_fit(
    size: int, mtu: int, offset: int, more: bool, options: bytes
) -> None:
    whole = packet(size, more << 13 | offset, options)
    length = 20 + len(options)
    body = bytearray(size)
    parts = list(split_into_fragments(whole, mtu))
    for part in parts:
        assert len(part) == int.from_bytes(part[2:4], "big") <= mtu
        assert sum(struct.unpack(f">{length // 2}H", part[:length])) % 0xFFFF == 0, "the checksum"
        assert part[:2] + part[4:6] + part[8:10] == whole[:2] + whole[4:6] + whole[8:10]
        assert part[12:length] == whole[12:length]
        place = int.from_bytes(part[6:8], "big")
        assert bool(place & 0x2000) == (part is not parts[-1] or more)
        at = 8 * ((place & 0x1FFF) - offset)
        body[at : at + len(part) - length] = part[length:]
    assert body == whole[length:]


def test_a_fragment_is_recognized_by_its_offset_or_more_fragments_flag() -> None:
    assert [is_fragment(packet(8, place)) for place in (0, 0x4000, 0x2000, 3)] == [0, 0, 1, 1]
