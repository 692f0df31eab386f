"""Tests of testbed.emulator.kernel.raw_sockets that need no device."""

from __future__ import annotations

import socket
import struct
from typing import Any, cast

import pytest

from testbed.emulator.kernel import raw_sockets

ADDRESSES = bytes(range(12))
ARP, IP, IP6 = b"\x08\x06", b"\x08\x00", b"\x86\xdd"


class Source:
    """A packet socket with one frame, whose VLAN tag the kernel keeps apart."""

    def __init__(self, frame: bytes, status: int) -> None:
        self._frame, self._status = frame, status

    def recvmsg(self, _most: int, _space: int) -> Any:
        auxiliary = struct.pack("=IIIHHHH", self._status, 99, 99, 0, 14, 7, 0x8100)
        stamp = struct.pack("=qq", 5, 6)
        return self._frame, [(263, 8, auxiliary), (socket.SOL_SOCKET, 35, stamp)], 0, None


@pytest.mark.parametrize(
    ("status", "tag", "start"), [(0x10, bytes.fromhex("81000007"), 38), (0, b"", 34)]
)
def test_a_tag_is_put_back_before_the_missing_checksum(status: int, tag: bytes, start: int) -> None:
    header = struct.pack("=BBHHHH", 1, 0, 0, 0, 34, 6)
    source = Source(header + ADDRESSES + IP + b"packet", status)
    frame, came_ns = raw_sockets.read(cast(socket.socket, source))
    assert frame == struct.pack("=BBHHHH", 1, 0, 0, 0, start, 6) + ADDRESSES + tag + IP + b"packet"
    assert came_ns == 5_000_000_006


@pytest.mark.parametrize(
    ("kind", "packet", "finds"),
    [
        (ARP, bytes(28), True),
        (IP, bytes(28), False),
        (IP6, bytes(6) + b"\x3a" + bytes(33) + b"\x87" + bytes(23), True),
        (IP6, bytes(6) + b"\x3a" + bytes(33) + b"\x80" + bytes(23), False),
        (IP6, bytes(6) + b"\x11" + bytes(33) + b"\x87" + bytes(23), False),
    ],
    ids=["arp", "ip", "solicitation", "ping", "datagram"],
)
def test_neighbour_discovery_packets_are_recognized(
    kind: bytes, packet: bytes, finds: bool
) -> None:
    assert raw_sockets.is_neighbour_discovery(bytes(10) + ADDRESSES + kind + packet) is finds
