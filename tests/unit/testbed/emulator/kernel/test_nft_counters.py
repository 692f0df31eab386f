"""Parsing the kernel's listing of a set with counters."""

import pytest

from testbed.emulator.kernel.netlink import attribute
from testbed.emulator.kernel.nft_counters import parse_elements


def pack_element(key: bytes, packets: int, size: int, more: bytes) -> bytes:
    counter = attribute(1, size.to_bytes(8)) + attribute(2, packets.to_bytes(8))
    expression = attribute(1, b"counter\0") + attribute(2, counter)
    return attribute(1, attribute(1, attribute(1, key)) + more + attribute(7, expression))


@pytest.mark.parametrize("more", [b"", attribute(2, bytes(4)), attribute(2, bytes(56))])
def test_elements_are_parsed_with_or_without_further_attributes(more: bytes) -> None:
    elements = pack_element(b"a", 1, 100, b"") + pack_element(b"b", 2**40, 200, more)
    listing = bytes(4) + attribute(3, elements)
    assert parse_elements(listing) == [(b"a", (1, 100)), (b"b", (2**40, 200))]
