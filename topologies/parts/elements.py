"""The parts of a network: routers, subnets, hosts, links, and impairments of links.

These are plain values. `topologies.graph` joins them to a network and checks it.
"""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Literal

from topologies.parts.errors import LISTED, GraphError, suggest_names
from topologies.parts.impairments import PERFECT, Impairment

__all__ = [
    "LISTED",
    "PERFECT",
    "GraphError",
    "Host",
    "Impairment",
    "Link",
    "Router",
    "Subnet",
    "bridge_device",
    "host_device",
    "link_device",
    "mac_of",
    "router_port",
    "suggest_names",
]


@dataclass(frozen=True, slots=True)
class Router:
    """`level` 0 is the core, whose `parent` (the router above) is None. `link` impairs the link to
    the parent, both ways. In the fields that `link` does not set, the link is like the others."""

    name: str
    level: int
    parent: str | None
    link: Impairment | None = None


@dataclass(frozen=True, slots=True)
class Subnet:
    """A LAN of hosts below one router, which is their gateway."""

    name: str
    router: str
    prefix: IPv4Network
    gateway: IPv4Address


@dataclass(frozen=True, slots=True)
class Host:
    """`receive` impairs all packets on their way into the host. `send` impairs all packets that it
    sends, once for each packet, even if a packet goes to a group."""

    name: str
    node: int
    subnet: str
    address: IPv4Address
    mac: str
    receive: Impairment = PERFECT
    send: Impairment = PERFECT


@dataclass(frozen=True, slots=True)
class Link:
    """A point-to-point link of two routers. A /31 has room for its two addresses (RFC 3021)."""

    upper: str
    lower: str
    upper_address: IPv4Address
    lower_address: IPv4Address
    down: Impairment = PERFECT
    up: Impairment = PERFECT
    length: int = 31

    @property
    def prefix(self) -> IPv4Network:
        return IPv4Network((int(self.upper_address), self.length), strict=False)


def mac_of(address: IPv4Address) -> str:
    """The hardware address that belongs to this IP address. 02 marks it as locally administered.

    10.0.1.2 is 02:00:0a:00:01:02.
    """
    return "02:00:" + address.packed.hex(":")


# The names of the interfaces. The kernel takes 15 characters, unique within a namespace.


def host_device(host: Host) -> str:
    """The host's only interface, in its own namespace. Mininet uses the same name."""
    return f"{host.name}-eth0"


def router_port(host: Host) -> str:
    """The other end of `host_device`: a port of the subnet's bridge, in the router's namespace."""
    return f"p{host.node}"


def bridge_device(subnet: Subnet) -> str:
    """The bridge that holds a subnet together, in its router's namespace."""
    return f"br-{subnet.name}"


def link_device(link: Link, side: Literal["upper", "lower"]) -> str:
    """One end of a link. A router has at most one `up`, and one `d-` for each router below it."""
    return f"d-{link.lower}" if side == "upper" else "up"
