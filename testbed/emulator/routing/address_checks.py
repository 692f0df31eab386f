"""Detects user-chosen addresses with which hosts could not reach each other.

An address that the kernel cannot use is an error. Any other choice gets a warning, because a script
may repair it later with its own routes, NAT or proxy ARP.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any

from mininet.log import warn

from testbed.errors import UsageError
from topologies.formats.spellings import parse_gateway

Addresses = Mapping[Any, IPv4Interface]
"""The addresses of one subnet, by interface."""


def find_gateway(host: Any) -> IPv4Address | None:
    """Returns the IPv4 gateway that a host's parameter `defaultRoute` names, if any. A gateway with
    `onlink` is left out, because it need not be in the host's subnet."""
    words = str(host.params.get("defaultRoute")).split()
    if "onlink" in words:
        return None
    if "via" in words[:-1] and ":" not in (text := words[words.index("via") + 1]):
        with suppress(ValueError):  # `setDefaultRoute` reports it
            return parse_gateway(text, host)
    return None


def may_forward(host: Any) -> bool:
    """Returns whether a host can lead to another subnet, as a NAT does."""
    return len(host.intfs) > 1 or not host.inNamespace


def is_broadcast(address: IPv4Address, prefix: IPv4Network) -> bool:
    return prefix.prefixlen < 31 and address == prefix.broadcast_address


def check_subnets(subnets: Sequence[Addresses], routers: Sequence[Any]) -> None:
    """Checks the addresses of all subnets. Raises UsageError."""
    routed = [each for each in subnets if any(end.node in routers for end in each)]
    for addresses in routed:
        _check_addresses(addresses)
        if len(routed) > 1:
            _check_default_routes(addresses, routers)
    # Prefixes overlap only by nesting, and in this order a prefix precedes those within it.
    around: list[Addresses] = []
    for addresses in sorted(routed, key=_get_prefix):
        around = [each for each in around if _get_prefix(each).overlaps(_get_prefix(addresses))]
        for outer in around:
            problem = _describe_overlap(outer, addresses, routers)
            warn(f"{problem}, or hosts may be unreachable without NAT or proxy ARP\n")
        around.append(addresses)


def _get_prefix(addresses: Addresses) -> IPv4Network:
    return next(iter(addresses.values())).network


def _check_addresses(addresses: Addresses) -> None:
    owners: dict[IPv4Address, Any] = {}
    for end, own in addresses.items():
        if own.ip in owners:
            warn(f"{owners[own.ip]} and {end} both have {own.ip}; change one of them\n")
        owners[own.ip] = end
        if own.ip.is_multicast or own.ip.is_loopback:
            raise UsageError(f"{end}: {own} is a multicast or loopback address; choose another one")
        if is_broadcast(own.ip, own.network):
            warn(f"{end}: {own} is a broadcast address, so it is unreachable; choose another one\n")


def _check_default_routes(addresses: Addresses, routers: Sequence[Any]) -> None:
    owners = {own.ip: end.node for end, own in addresses.items()}
    router = next(own.ip for end, own in addresses.items() if end.node in routers)
    for host in (end.node for end in addresses if end.node not in routers):
        route = host.params.get("defaultRoute")
        gateway = find_gateway(host)
        if route and "via" not in str(route).split() and len(host.intfs) == 1:
            problem = "names no gateway"
        elif gateway is None or gateway not in _get_prefix(addresses):
            continue
        elif owners.get(gateway) is host:
            problem = "names the host's own address"
        elif gateway not in owners:
            problem = "names an address that no router has"
        elif owners[gateway] not in routers and not may_forward(owners[gateway]):
            problem = f"leads to the host {owners[gateway]}"
        else:
            continue
        warn(
            f"{host}: defaultRoute = '{route}' {problem}, so other subnets are unreachable; "
            f"write 'via {router}', or omit it\n"
        )


def _describe_overlap(one: Addresses, other: Addresses, routers: Sequence[Any]) -> str:
    first, second = (min(each, key=lambda end: end.node in routers) for each in (one, other))
    return (
        f"{_get_prefix(one)} at {first} overlaps {_get_prefix(other)} at {second}, but a router "
        "separates them; give each subnet its own prefix"
    )
