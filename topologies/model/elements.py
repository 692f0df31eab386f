"""The parts of a network: routers, subnets, hosts, links, and impairments of links.

These are plain values. `topologies.graph` joins them to a network and checks it.
"""

from __future__ import annotations

import zlib
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Literal

from topologies.links.impairments import PERFECT, Impairment


@dataclass(frozen=True, slots=True)
class Router:
    """A router. `level` and `parent` give its position in the spanning tree, whose root has level 0
    and no parent. `link` impairs the link to the parent, in both directions. Fields that `link`
    does not set are inherited from the network."""

    name: str
    level: int = 0
    parent: str | None = None
    link: Impairment | None = None
    label: str = ""
    """A display name, such as the name of a city."""
    position: tuple[float, float] | None = None
    """Its place on a map, with y upwards: (longitude, latitude)."""
    switch: bool = False
    """Whether it stands for a switch of a Mininet script."""

    @property
    def title(self) -> str:
        return self.label or self.name


@dataclass(frozen=True, slots=True)
class Edge:
    """A link between two routers, before addresses are assigned. Impairment fields that it does not
    set are inherited from the network."""

    a: str
    b: str
    forward: Impairment | None = None
    """From `a` to `b`."""
    backward: Impairment | None = None
    """From `b` to `a`. None: the same as `forward`."""

    def leaving(self, router: str) -> Impairment | None:
        """Returns the impairment that applies to packets leaving `router` on this link."""
        return self.forward if router == self.a or self.backward is None else self.backward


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
    in_tree: bool = True
    """Whether it belongs to the spanning tree: `upper` is the parent of `lower`. Every other link
    closes a cycle."""

    @property
    def name(self) -> str:
        return "-".join(sorted((self.upper, self.lower)))

    def leaving(self, router: str) -> Impairment:
        """Returns the impairment of the direction away from one of its routers."""
        return self.down if router == self.upper else self.up

    def device(self, router: str) -> str:
        """Returns the name of the link's interface at one of its routers."""
        return link_device(self, "upper" if router == self.upper else "lower")

    def side(self, router: str) -> str:
        """Returns the link's name in the packet counts of one of its routers: "up" for the link to
        the parent, or else the other router's name."""
        return self.lower if router == self.upper else "up" if self.in_tree else self.upper

    @property
    def prefix(self) -> IPv4Network:
        return IPv4Network((int(self.upper_address), self.length), strict=False)


def mac_of(address: IPv4Address) -> str:
    """Returns the hardware address that belongs to this IP address. 02 marks it as locally
    administered.

    10.0.1.2 is 02:00:0a:00:01:02.
    """
    return "02:00:" + address.packed.hex(":")


# The names of the interfaces. The kernel takes 15 characters, unique within a namespace.


def host_device(host: Host) -> str:
    """Returns the host's only interface, in its own namespace. Mininet uses the same name."""
    return f"{host.name}-eth0"


def router_port(host: Host) -> str:
    """Returns the name of the router's interface to a host: a port of the subnet's bridge."""
    return f"p{host.node}"


def bridge_device(subnet: Subnet) -> str:
    """Returns the name of a subnet's bridge, in its router's namespace."""
    return f"br-{subnet.name}"


def link_device(link: Link, side: Literal["upper", "lower"]) -> str:
    """Returns the interface name at one end of a link: `up` leads to a router's parent, `u-` to
    another router above it, and `d-` to a router below it."""
    if side == "upper":
        return f"d-{_shorten_router_name(link.lower)}"
    return "up" if link.in_tree else f"u-{_shorten_router_name(link.upper)}"


def _shorten_router_name(router: str) -> str:
    """Returns a router's name in at most 13 characters. A checksum tells ap_southeast_1 from
    ap_southeast_2."""
    return router if len(router) <= 13 else f"{router[:5]}{zlib.crc32(router.encode()):08x}"


def format_link_label(a: str, b: str) -> str:
    """Joins the titles of a link's ends: by a hyphen, or by a dash if they have several words."""
    return f"{a} \N{EN DASH} {b}" if {"-", " "} & {*a, *b} else f"{a}-{b}"
