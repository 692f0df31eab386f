"""Parses addresses in the same way as the programs to which Mininet passes them.

Source: trials with `ifconfig`, `arp` and `route` of net-tools 2.10, and `ip` of iproute2 6.1.
Departures: a prefix length is never octal, and /32 is not taken for /0.
Each function raises GraphError with the name of the `owner`, a node or an interface.
"""

from __future__ import annotations

import re
import socket
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Interface

from topologies.model.errors import GraphError

_MAC_REMEDY = "write six hexadecimal bytes, such as 02:00:00:00:00:0a"


def parse_mac(value: object, owner: object) -> str:
    """Parses a MAC address as `ifconfig` and `arp` do: colons are optional, and surplus digits are
    dropped. So `2:0:0:0:0:100` is `02:00:00:00:00:10`. Missing bytes are 0."""
    text = str(value).strip().lower()
    if not re.fullmatch(r"[0-9a-f][0-9a-f:]*", text):
        raise GraphError(f"{owner}: mac = {value!r}: {_MAC_REMEDY}")
    octets = bytes(int(digits, 16) for digits in re.findall(r"[0-9a-f]{1,2}", text))
    return octets[:6].ljust(6, b"\0").hex(":")


def parse_link_mac(value: str | None, owner: object) -> str | None:
    """Parses a link's `addr1` or `addr2` as `ip link add` does: `2:0:0:0:0:010` ends with 10."""
    if not value:
        return None
    with suppress(ValueError):
        parts = value.split(":")
        octets = bytes(int(n, 16) for n in parts) if parts[5:] else bytes.fromhex("".join(parts))
        if len(octets) == 6 and is_unicast(octets.hex(":")):
            return octets.hex(":")
    raise GraphError(f"{owner}: mac = {value!r}: {_MAC_REMEDY}; the first byte must be even")


def is_unicast(mac: str) -> bool:
    """Whether Linux lets an interface have this parsed address."""
    return int(mac[:2], 16) % 2 == 0 and mac != "00:00:00:00:00:00"


def parse_address(value: object, owner: object) -> IPv4Address:
    """Parses an IPv4 address as inet_aton(3) does: `10.0.0.010` is 10.0.0.8, and `10.1` is
    10.0.0.1."""
    with suppress(OSError, ValueError):
        (word,) = str(value).split()
        return IPv4Address(socket.inet_aton(word))
    raise GraphError(
        f"{owner}: ip = {value!r}: write four numbers from 0 to 255 without leading zeros, "
        "such as 10.0.0.8"
    )


def parse_gateway(value: str, owner: object) -> IPv4Address:
    """Parses a gateway's address as `ip route` does: `10.1` is 10.1.0.0."""
    return parse_address(value + ".0" * (3 - value.count(".")), owner)


def parse_interface(value: str, owner: object) -> IPv4Interface:
    """Parses an address with its prefix length, as `ifconfig` does."""
    text, _, length = value.partition("/")
    address = parse_address(text, owner)
    with suppress(ValueError):
        return IPv4Interface((address, int(length, 16 if "x" in length else 10)))
    raise GraphError(
        f"{owner}: ip = {value!r}: give a prefix length from 0 to 32, such as {address}/24"
    )
