"""Policy routing by netlink: writes rules, and asks the kernel where it would send a datagram.

Source: linux/fib_rules.h, linux/rtnetlink.h, ip-rule(8), and `ip route get` in ip-route(8).
"""

import socket
import struct
from collections.abc import Iterable
from ipaddress import IPv4Network
from typing import NamedTuple

from testbed.emulator.kernel.netlink import (
    CREATE,
    NetlinkError,
    NetlinkSocket,
    Request,
    attribute,
    pack_string_attribute,
    pack_u32_attribute,
    parse_attributes,
)

_GETROUTE, _NEWRULE, _DELRULE, _GETRULE = 26, 32, 33, 34
_HEADER = struct.Struct("=BBB4xBI")
"""Of routes and rules: family, prefix lengths of destination and source, type or action, flags."""

_DESTINATION, _SOURCE, _INCOMING, _TABLE = 1, 2, 3, 15  # attributes of both
_OUTGOING, _GATEWAY, _PREFERRED_SOURCE, _MULTIPATH = 4, 5, 7, 9  # of routes
_PROTOCOL, _SOURCE_PORT, _DESTINATION_PORT = 27, 28, 29
_PRIORITY, _BY_MARK, _BY_PROTOCOL, _BY_PORTS = 6, 10, 22, (23, 24)  # of rules
_UNICAST, _REDIRECTS = 1, 0x01000000
_TO_TABLE, _UNREACHABLE = 1, 7


class Rule(NamedTuple):
    """`ip rule add from SOURCE to DESTINATION iif INCOMING table TABLE`."""

    source: IPv4Network
    destination: IPv4Network
    incoming: str
    table: int


def add(rules: Iterable[Rule]) -> list[Request]:
    """Returns the netlink requests that add routing rules. If the table of a rule has no route, its
    packets are refused and counted."""
    return [request for rule in rules for request in _make_rule_requests(rule, _NEWRULE)]


def delete(rules: Iterable[Rule]) -> list[Request]:
    """Returns the netlink requests that delete routing rules."""
    return [request for rule in rules for request in reversed(_make_rule_requests(rule, _DELRULE))]


def _make_rule_requests(rule: Rule, kind: int) -> list[Request]:
    source, destination, incoming, table = rule
    selector = attribute(_SOURCE, source.network_address.packed) + pack_string_attribute(
        _INCOMING, incoming
    )
    selector += attribute(_DESTINATION, destination.network_address.packed)
    actions = {
        _TO_TABLE: pack_u32_attribute(_PRIORITY, 1) + pack_u32_attribute(_TABLE, table),
        _UNREACHABLE: pack_u32_attribute(_PRIORITY, 2),
    }
    flags, verb = (CREATE, "add") if kind == _NEWRULE else (0, "delete")
    what = f"{verb} the routing rule from {source} to {destination}"
    lengths = destination.prefixlen, source.prefixlen
    return [
        Request(
            kind, flags, _HEADER.pack(socket.AF_INET, *lengths, action, 0) + selector + own, what
        )
        for action, own in actions.items()
    ]


class NextHop(NamedTuple):
    """Addresses are packed, and an interface is its index."""

    outgoing: int
    neighbour: bytes
    source: bytes
    redirects: bool
    """Whether the router would tell the sender a shorter way, by ICMP."""


def look_up_next_hop(
    channel: NetlinkSocket, destination: bytes, port: int, source: bytes = b"", incoming: int = 0
) -> NextHop | None:
    """Returns the next hop of a UDP datagram; None if it does not leave the node. Addresses are
    packed. For a forwarded datagram, give its `source` and the index of its `incoming`
    interface."""
    body = _HEADER.pack(socket.AF_INET, 32, 8 * len(source), 0, 0)
    body += attribute(_DESTINATION, destination) + attribute(_PROTOCOL, bytes([socket.IPPROTO_UDP]))
    body += attribute(_SOURCE_PORT, port.to_bytes(2)) + attribute(
        _DESTINATION_PORT, port.to_bytes(2)
    )
    if source:
        body += attribute(_SOURCE, source) + pack_u32_attribute(_INCOMING, incoming)
    try:
        answer = channel.fetch(_GETROUTE, body, "look up a route", dump=False)[0]
    except NetlinkError:  # no route, a blackhole, no forwarding, or the reverse path filter
        return None
    *_, kind, flags = _HEADER.unpack_from(answer)
    route = parse_attributes(answer[_HEADER.size :])
    if kind != _UNICAST:
        return None
    return NextHop(
        struct.unpack("=I", route[_OUTGOING])[0],
        route.get(_GATEWAY, destination),
        source or route.get(_PREFERRED_SOURCE, bytes(4)),
        bool(flags & _REDIRECTS),
    )


def has_multipath(channel: NetlinkSocket) -> bool:
    return _MULTIPATH in _find_used_attributes(channel, _GETROUTE)


def has_rules_by_service(channel: NetlinkSocket) -> bool:
    """Returns whether a rule selects packets by their protocol or port."""
    return bool({_BY_PROTOCOL, *_BY_PORTS} & _find_used_attributes(channel, _GETRULE))


def has_rules_by_mark(channel: NetlinkSocket) -> bool:
    return _BY_MARK in _find_used_attributes(channel, _GETRULE)


def _find_used_attributes(channel: NetlinkSocket, kind: int) -> set[int]:
    try:
        answers = channel.fetch(kind, _HEADER.pack(socket.AF_INET, 0, 0, 0, 0), "list the routes")
    except NetlinkError:  # a kernel without policy routing has no rules
        return set()
    return {each for answer in answers for each in parse_attributes(answer[_HEADER.size :])}
