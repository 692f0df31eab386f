"""Tests of kernel.netlink and kernel.rtnetlink: what is sent, and what an error says."""

from __future__ import annotations

import errno
import ipaddress
import pickle
import struct

import pytest

from testbed.emulator.kernel import netlink, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, attribute, parse_attributes


@pytest.mark.parametrize(
    "payload, encoded",
    [
        (b"", "0400 0300"),
        (b"a", "0500 0300 61 000000"),
        (b"abcd", "0800 0300 61626364"),
        (b"abcde", "0900 0300 6162636465 000000"),
    ],
)
def test_an_attribute_is_padded_to_four_bytes(payload: bytes, encoded: str) -> None:
    assert attribute(3, payload) == bytes.fromhex(encoded)


def test_attributes_are_taken_apart_again() -> None:
    data = attribute(1, b"abc") + attribute(2, b"") + netlink.pack_u32_attribute(0x8005, 7)
    assert parse_attributes(data) == {1: b"abc", 2: b"", 5: struct.pack("=I", 7)}


@pytest.mark.parametrize("cut", range(8))
def test_a_torn_attribute_ends_the_list(cut: int) -> None:
    whole = attribute(1, b"abcd")
    found = parse_attributes(whole + attribute(2, b"abcd")[:cut])
    assert found[1] == b"abcd"
    assert found.get(2, b"") == b"abcd"[: max(cut - 4, 0)]


def test_an_attribute_without_length_ends_the_list() -> None:
    assert parse_attributes(bytes(16)) == {}


def test_an_address_request_has_the_kernels_byte_layout() -> None:
    request = rtnetlink.address(7, ipaddress.IPv4Address("10.1.2.3"), 24, "x0")
    assert request.body == bytes.fromhex(
        "02 18 00 00 07000000"  # AF_INET, /24, no flags, global, interface 7
        "0800 0200 0a010203"  # IFA_LOCAL
        "0800 0100 0a010203"  # IFA_ADDRESS
        "0800 0400 0a0102ff"  # IFA_BROADCAST
    )
    assert request.what == "give x0 the address 10.1.2.3/24"


def test_a_host_address_has_no_broadcast() -> None:
    request = rtnetlink.address(7, ipaddress.IPv4Address("10.1.2.3"), 32, "x0")
    assert parse_attributes(request.body[8:]).keys() == {1, 2}


def test_a_default_route_names_no_destination() -> None:
    everything = ipaddress.IPv4Network("0.0.0.0/0")
    request = rtnetlink.route(everything, ipaddress.IPv4Address("10.0.0.6"), 7, "x0")
    assert parse_attributes(request.body[12:]) == {4: struct.pack("=I", 7), 5: bytes([10, 0, 0, 6])}
    assert request.what == "add the route 0.0.0.0/0 via 10.0.0.6 dev x0"


def test_an_error_names_the_action_the_node_the_cause_and_the_remedy() -> None:
    error = NetlinkError("make the bridge br0", "r1", errno.EEXIST, "Already there")
    assert str(error) == (
        "r1: cannot make the bridge br0: EEXIST File exists (Already there);"
        " the name or address is taken in this namespace; use another one, or stop the network"
        " that has it (`ip link delete NAME` removes an interface)"
    )
    assert error.errno == errno.EEXIST


def test_an_unknown_error_has_a_remedy_too() -> None:
    assert str(NetlinkError("do it", "r1", errno.EXDEV)).endswith("; check dmesg")


def test_an_error_survives_pickling() -> None:
    error = NetlinkError("make br0", "r1", errno.EPERM, "no")
    copy = pickle.loads(pickle.dumps(error))
    assert (str(copy), copy.errno) == (str(error), errno.EPERM)


class Answering:
    """A socket to a kernel that sends one object, and then ends the list with an error."""

    def send(self, data: bytes) -> None:
        self.sequence = struct.unpack_from("=I", data, 8)[0]

    def recv(self, _: int) -> bytes:
        text = attribute(1, b"too many\0")
        end = struct.pack("=i", -errno.EMSGSIZE) + text
        parts = [(16, 0x2, b"link"), (3, 0x2 | 0x200, end)]  # NLMSG_DONE, with an error text
        return b"".join(
            struct.pack("=IHHII", 16 + len(body), kind, flags, self.sequence, 0)
            + body.ljust((len(body) + 3) & ~3, b"\0")
            for kind, flags, body in parts
        )


def test_a_list_that_ends_with_an_error_is_not_taken_for_whole() -> None:
    channel = netlink.NetlinkSocket.__new__(netlink.NetlinkSocket)
    channel.where, channel._sequence, channel._socket = "h1", 0, Answering()
    with pytest.raises(NetlinkError, match="too many"):
        channel.fetch(18, b"", "list the links")
