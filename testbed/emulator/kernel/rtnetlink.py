"""Netlink requests for the parts of a network: links, addresses, routes, neighbours.

Source: rtnetlink(7), linux/if_link.h, linux/neighbour.h. Each interface gets its index when it is
created. So it can be configured without asking for the index.
"""

import ipaddress
import socket
import struct
from dataclasses import dataclass

from testbed.emulator.kernel.netlink import (
    CREATE,
    EXCL,
    REPLACE,
    NetlinkSocket,
    Request,
    attribute,
    pack_string_attribute,
    pack_u32_attribute,
    parse_attributes,
)

Address = ipaddress.IPv4Address
Prefix = ipaddress.IPv4Network

LOOPBACK = 1
"""Index of lo in every namespace."""

FORWARDING = 3
"""State of a bridge port that passes frames."""

_RTM_NEWLINK, _RTM_DELLINK, _RTM_GETLINK, _RTM_SETLINK = 16, 17, 18, 19
_RTM_NEWADDR, _RTM_DELADDR, _RTM_GETADDR = 20, 21, 22
_RTM_NEWROUTE, _RTM_GETROUTE = 24, 26
_RTM_NEWNEIGH = 28

_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MTU = 1, 3, 4
_IFLA_MASTER, _IFLA_OPERSTATE, _IFLA_LINKINFO = 10, 16, 18
_IFLA_LINK, _IFLA_IFALIAS, _IFLA_NET_NS_FD, _IFLA_CARRIER = 5, 20, 28, 33
_IFLA_GSO_MAX_SEGS = 40
_IFLA_INFO_KIND, _IFLA_INFO_DATA, _IFLA_INFO_SLAVE_DATA = 1, 2, 5
_VETH_INFO_PEER = 1
_IFLA_BR_STP_STATE, _IFLA_BR_PRIORITY = 5, 6
_IFLA_BR_GROUP_FWD_MASK, _IFLA_BR_MCAST_SNOOPING = 9, 23
_ALL_GROUPS = 0xFFF8  # the kernel refuses the bits of STP, pause frames and LACP
_IFLA_BRPORT_STATE = 1
_IF_OPER_UP = 6
_IFF_UP = 0x1

_IFA_ADDRESS, _IFA_LOCAL, _IFA_BROADCAST = 1, 2, 4
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PRIORITY, _RTA_TABLE = 1, 4, 5, 6, 15
_RTA_METRICS, _RTAX_CC_ALGO = 8, 16
_RTNH_F_ONLINK = 4
MAIN_TABLE, _RTPROT_STATIC, _RTN_UNICAST, _RTN_THROW = 254, 4, 1, 9
_LAST_METRIC = 0xFFFFFFFF
_RT_SCOPE_UNIVERSE, _RT_SCOPE_LINK, _RT_SCOPE_HOST = 0, 253, 254
_LOCAL_TABLE, _RTN_LOCAL = 255, 2
_NDA_DST, _NDA_LLADDR = 1, 2
_NUD_PERMANENT, _NUD_NOARP = 0x80, 0x40
_NTF_MASTER, _NTF_EXT_LEARNED = 0x04, 0x10

_LINK = struct.Struct("=BxHiII")
_ADDR = struct.Struct("=BBBBI")
_ROUTE = struct.Struct("=BBBBBBBBI")
_NEIGH = struct.Struct("=BxxxiHBB")


@dataclass(frozen=True, slots=True)
class LinkInfo:
    """The kernel's data on one interface."""

    index: int
    name: str
    mac: str
    up: bool
    """Whether it is set up."""
    running: bool
    """Whether it passes frames: both ends are up and, if it is a bridge's port, it forwards."""
    settling: bool
    """Whether both ends are up but the kernel has not reacted yet. That takes some milliseconds."""
    alias: str = ""
    peer: int = 0
    """The index of the other end of a veth pair."""
    master: int = 0
    """The index of the bridge whose port it is."""
    carrier: bool = False
    """Whether both ends are up."""
    mtu: int = 0


def _pack_mac(value: str) -> bytes:
    return bytes.fromhex(value.replace(":", ""))


def _pack_link_header(index: int, flags: int = 0, change: int = 0) -> bytes:
    return _LINK.pack(socket.AF_UNSPEC, 0, index, flags, change)


def veth(
    name: str,
    index: int,
    mac: str | None,
    peer: str,
    peer_index: int,
    peer_mac: str | None,
    peer_netns: int,
    *,
    bridge: int = 0,
    up: bool = False,
    mtu: int | None = None,
) -> Request:
    """Returns the request for a veth pair, whose peer is in the namespace of the descriptor
    `peer_netns`.

    An index of 0 lets the kernel choose (both must be 0, or neither). `bridge` is the index of
    the bridge that the near end becomes a port of, and `mtu` the largest packet that the near end
    takes. The peer is down: a veth end cannot come up before its other end exists (ENOTCONN). Both
    ends pass packets of at most their MTU, as a network card puts them on the wire; by default a
    veth passes 64 kB of TCP as one packet.
    """
    far = (
        _pack_link_header(peer_index)
        + pack_string_attribute(_IFLA_IFNAME, peer)
        + pack_u32_attribute(_IFLA_NET_NS_FD, peer_netns)
    )
    far += pack_u32_attribute(_IFLA_GSO_MAX_SEGS, 1)
    if peer_mac:
        far += attribute(_IFLA_ADDRESS, _pack_mac(peer_mac))
    body = _pack_link_header(
        index, _IFF_UP if up else 0, _IFF_UP if up else 0
    ) + pack_string_attribute(_IFLA_IFNAME, name)
    body += pack_u32_attribute(_IFLA_GSO_MAX_SEGS, 1)
    if mac:
        body += attribute(_IFLA_ADDRESS, _pack_mac(mac))
    if bridge:
        body += pack_u32_attribute(_IFLA_MASTER, bridge)
    if mtu:
        body += pack_u32_attribute(_IFLA_MTU, mtu)
    body += attribute(
        _IFLA_LINKINFO,
        pack_string_attribute(_IFLA_INFO_KIND, "veth")
        + attribute(_IFLA_INFO_DATA, attribute(_VETH_INFO_PEER, far)),
    )
    return Request(_RTM_NEWLINK, CREATE | EXCL, body, f"create the veth pair {name} - {peer}")


def bridge(
    name: str,
    index: int = 0,
    mac: str | None = None,
    *,
    stp: bool = False,
    priority: int = 0x8000,
    snooping: bool = True,
    hidden: bool = False,
) -> Request:
    """Returns the request for a Linux bridge that is up. `priority` (0..65535, lowest wins) matters
    only with the spanning tree.

    With `snooping` it observes which hosts join which multicast groups, and joins some itself by
    IGMP and MLD. A `hidden` bridge also forwards link-local frames, such as LLDP.
    """
    data = pack_u32_attribute(_IFLA_BR_STP_STATE, int(stp)) + attribute(
        _IFLA_BR_PRIORITY, struct.pack("=H", priority)
    )
    data += attribute(_IFLA_BR_MCAST_SNOOPING, bytes([snooping]))
    if hidden:
        data += attribute(_IFLA_BR_GROUP_FWD_MASK, struct.pack("=H", _ALL_GROUPS))
    body = _pack_link_header(index, _IFF_UP, _IFF_UP) + pack_string_attribute(_IFLA_IFNAME, name)
    if mac:
        body += attribute(_IFLA_ADDRESS, _pack_mac(mac))
    body += attribute(
        _IFLA_LINKINFO,
        pack_string_attribute(_IFLA_INFO_KIND, "bridge") + attribute(_IFLA_INFO_DATA, data),
    )
    return Request(_RTM_NEWLINK, CREATE | EXCL, body, f"create the bridge {name}")


def disable_snooping(index: int, name: str) -> Request:
    """Returns the request that makes a bridge send multicasts to all its ports, regardless of
    IGMP."""
    data = attribute(_IFLA_BR_MCAST_SNOOPING, b"\0")
    info = attribute(
        _IFLA_LINKINFO,
        pack_string_attribute(_IFLA_INFO_KIND, "bridge") + attribute(_IFLA_INFO_DATA, data),
    )
    return Request(
        _RTM_NEWLINK, 0, _pack_link_header(index) + info, f"disable multicast snooping on {name}"
    )


def set_master(index: int, bridge: int, name: str) -> Request:
    """Returns the request that makes an interface a port of a bridge, or of none if `bridge` is
    0."""
    return Request(
        _RTM_SETLINK,
        0,
        _pack_link_header(index) + pack_u32_attribute(_IFLA_MASTER, bridge),
        f"make {name} a bridge port",
    )


def limit_gso_segments(index: int, most: int, name: str) -> Request:
    """Returns the request that limits how many TCP segments (1..65,535) an interface takes as one
    large packet.

    At 1 it passes what a wire would carry: packets of at most the MTU.
    """
    body = _pack_link_header(index) + pack_u32_attribute(_IFLA_GSO_MAX_SEGS, most)
    return Request(_RTM_SETLINK, 0, body, f"make {name} segment packets to its MTU")


def set_link_state(index: int, up: bool, name: str) -> Request:
    """Returns the request that sets an interface up or down."""
    word = "up" if up else "down"
    return Request(
        _RTM_SETLINK,
        0,
        _pack_link_header(index, _IFF_UP if up else 0, _IFF_UP),
        f"set {name} {word}",
    )


def set_mac(index: int, mac: str, name: str) -> Request:
    """Returns the request that sets an interface's MAC address."""
    body = _pack_link_header(index) + attribute(_IFLA_ADDRESS, _pack_mac(mac))
    return Request(_RTM_SETLINK, 0, body, f"give {name} the address {mac}")


def set_mtu(index: int, mtu: int, name: str) -> Request:
    """Returns the request that sets an interface's MTU."""
    body = _pack_link_header(index) + pack_u32_attribute(_IFLA_MTU, mtu)
    return Request(_RTM_SETLINK, 0, body, f"give {name} the MTU {mtu}")


def set_alias(index: int, alias: str, name: str) -> Request:
    """Returns the request that sets an interface's alias, a free-form label."""
    return Request(
        _RTM_SETLINK,
        0,
        _pack_link_header(index) + pack_string_attribute(_IFLA_IFALIAS, alias),
        f"give {name} an alias",
    )


def delete(index: int, name: str) -> Request:
    """Returns the request that deletes an interface, and its peer if it is a veth."""
    return Request(_RTM_DELLINK, 0, _pack_link_header(index), f"delete {name}")


def address(
    index: int, own: Address, length: int, name: str, peer: Address | None = None
) -> Request:
    """Returns the request that adds an IPv4 address, or one end of a point-to-point link to
    `peer`."""
    body = _ADDR.pack(socket.AF_INET, length, 0, _RT_SCOPE_UNIVERSE, index)
    body += attribute(_IFA_LOCAL, own.packed) + attribute(_IFA_ADDRESS, (peer or own).packed)
    if length < 31:
        network = Prefix((own, length), strict=False)
        body += attribute(_IFA_BROADCAST, network.broadcast_address.packed)
    return Request(_RTM_NEWADDR, CREATE | REPLACE, body, f"give {name} the address {own}/{length}")


def route(
    prefix: Prefix,
    via: Address | None,
    index: int,
    name: str,
    table: int = MAIN_TABLE,
    congestion_control: str = "",
) -> Request:
    """Returns the request for a static route out of the interface `index`: through the gateway
    `via`, which is assumed to be on the link, or direct if `via` is None."""
    scope, flags = (_RT_SCOPE_UNIVERSE, _RTNH_F_ONLINK) if via else (_RT_SCOPE_LINK, 0)
    length = prefix.prefixlen
    body = _ROUTE.pack(
        socket.AF_INET, length, 0, 0, MAIN_TABLE, _RTPROT_STATIC, scope, _RTN_UNICAST, flags
    ) + pack_u32_attribute(_RTA_OIF, index)
    if table != MAIN_TABLE:
        body += pack_u32_attribute(_RTA_TABLE, table)
    if length:
        body += attribute(_RTA_DST, prefix.network_address.packed)
    if via:
        body += attribute(_RTA_GATEWAY, via.packed)
    if congestion_control:
        body += attribute(_RTA_METRICS, pack_string_attribute(_RTAX_CC_ALGO, congestion_control))
    target = f"via {via} dev {name}" if via else f"dev {name}"
    return Request(_RTM_NEWROUTE, CREATE | REPLACE, body, f"add the route {prefix} {target}")


def local_route(own: Address, congestion_control: str) -> Request:
    """Returns the request for a local route that sets the congestion control of TCP connections to
    the host's `own` address."""
    body = _ROUTE.pack(
        socket.AF_INET, 32, 0, 0, _LOCAL_TABLE, _RTPROT_STATIC, _RT_SCOPE_HOST, _RTN_LOCAL, 0
    )
    body += pack_u32_attribute(_RTA_OIF, LOOPBACK) + attribute(_RTA_DST, own.packed)
    body += attribute(_RTA_METRICS, pack_string_attribute(_RTAX_CC_ALGO, congestion_control))
    return Request(_RTM_NEWROUTE, CREATE | REPLACE, body, f"add the local route {own}")


def refuse(prefix: Prefix, metric: int = _LAST_METRIC) -> Request:
    """Returns the request for a route that answers packets to a prefix with ICMP unreachable,
    unless another route has a lower metric.

    The type is "throw", which acts as if there were no route. Such packets are counted
    (InNoRoutes); those that a route of type "unreachable" refuses are not.
    """
    body = _ROUTE.pack(
        socket.AF_INET,
        prefix.prefixlen,
        0,
        0,
        MAIN_TABLE,
        _RTPROT_STATIC,
        _RT_SCOPE_UNIVERSE,
        _RTN_THROW,
        0,
    )
    body += pack_u32_attribute(_RTA_PRIORITY, metric) + attribute(
        _RTA_DST, prefix.network_address.packed
    )
    return Request(_RTM_NEWROUTE, CREATE | REPLACE, body, f"reject packets to {prefix}")


def neighbour(index: int, ip: Address, mac: str, name: str) -> Request:
    """Returns the request for a permanent ARP entry, which does not count for the table's limit."""
    body = _NEIGH.pack(socket.AF_INET, index, _NUD_PERMANENT, 0, 0)
    body += attribute(_NDA_DST, ip.packed) + attribute(_NDA_LLADDR, _pack_mac(mac))
    return Request(_RTM_NEWNEIGH, CREATE | REPLACE, body, f"add the neighbour {ip} {mac} on {name}")


def reserve_neighbour(index: int, ip: Address) -> Request:
    """Returns the request for an empty ARP entry, which ARP fills in and updates as usual. As an
    "externally learned" entry, it does not count for the table's limit (net/core/neighbour.c)."""
    body = _NEIGH.pack(socket.AF_INET, index, 0, _NTF_EXT_LEARNED, 0)
    body += attribute(_NDA_DST, ip.packed)
    return Request(_RTM_NEWNEIGH, CREATE, body, f"reserve an ARP entry for {ip}")


def add_fdb_entry(index: int, mac: str, name: str) -> Request:
    """Returns the request that tells a bridge which port leads to a hardware address, so that it
    never floods frames for it."""
    body = _NEIGH.pack(socket.AF_BRIDGE, index, _NUD_NOARP, _NTF_MASTER, 0)
    body += attribute(_NDA_LLADDR, _pack_mac(mac))
    return Request(_RTM_NEWNEIGH, CREATE | REPLACE, body, f"place {mac} behind bridge port {name}")


def get_link(channel: NetlinkSocket, name: str) -> LinkInfo:
    """Returns the kernel's data on one interface. Raises NetlinkError (ENODEV) if there is none of
    that name."""
    body = _pack_link_header(0) + pack_string_attribute(_IFLA_IFNAME, name)
    return _parse_link_info(channel.fetch(_RTM_GETLINK, body, f"find {name}", dump=False)[0])


def list_links(channel: NetlinkSocket) -> list[LinkInfo]:
    """Returns the kernel's data on every interface of the namespace."""
    return [
        _parse_link_info(answer)
        for answer in channel.fetch(_RTM_GETLINK, _pack_link_header(0), "list the interfaces")
    ]


def _parse_link_info(answer: bytes) -> LinkInfo:
    _, _, index, flags, _ = _LINK.unpack_from(answer)
    fields = parse_attributes(answer[_LINK.size :])
    kind = parse_attributes(fields.get(_IFLA_LINKINFO, b""))
    port = parse_attributes(kind.get(_IFLA_INFO_SLAVE_DATA, b""))
    forwarding = port.get(_IFLA_BRPORT_STATE, bytes([FORWARDING]))[0] == FORWARDING
    operating = fields.get(_IFLA_OPERSTATE, b"\0")[0] == _IF_OPER_UP
    carrier = fields.get(_IFLA_CARRIER, b"\0")[0] == 1
    return LinkInfo(
        index,
        name=fields[_IFLA_IFNAME].rstrip(b"\0").decode(),
        mac=fields.get(_IFLA_ADDRESS, b"").hex(":"),
        up=bool(flags & _IFF_UP),
        running=operating and forwarding,
        # Other kinds than veth may never report a state.
        settling=carrier and not operating and kind.get(_IFLA_INFO_KIND) == b"veth\0",
        alias=fields.get(_IFLA_IFALIAS, b"").rstrip(b"\0").decode(errors="replace"),
        peer=struct.unpack("=I", fields.get(_IFLA_LINK, bytes(4)))[0],
        master=struct.unpack("=I", fields.get(_IFLA_MASTER, bytes(4)))[0],
        carrier=carrier,
        mtu=struct.unpack("=I", fields.get(_IFLA_MTU, bytes(4)))[0],
    )


def forget_addresses(channel: NetlinkSocket, index: int, name: str) -> None:
    """Removes all IPv4 addresses from an interface."""
    question = _ADDR.pack(socket.AF_INET, 0, 0, 0, 0)
    for answer in channel.fetch(_RTM_GETADDR, question, "list the addresses"):
        family, _, _, _, owner = _ADDR.unpack_from(answer)
        if family == socket.AF_INET and owner == index:
            channel.ask([Request(_RTM_DELADDR, 0, answer, f"remove an address from {name}")])


def device_to(channel: NetlinkSocket, ip: Address) -> int:
    """Returns the index of the interface that packets for `ip` leave through."""
    return next_hop(channel, ip)[0]


def next_hop(channel: NetlinkSocket, ip: Address) -> tuple[int, Address]:
    """Returns the interface index and the next hop's address for packets to `ip`. Raises
    NetlinkError without a route."""
    fields = _look_up_route(channel, ip)
    return struct.unpack("=I", fields[_RTA_OIF])[0], Address(fields.get(_RTA_GATEWAY, ip.packed))


def congestion_control(channel: NetlinkSocket, ip: Address) -> str:
    """Returns the congestion control that the route to `ip` gives TCP; empty if it gives none."""
    metrics = parse_attributes(_look_up_route(channel, ip).get(_RTA_METRICS, b""))
    return metrics.get(_RTAX_CC_ALGO, b"").rstrip(b"\0").decode()


def _look_up_route(channel: NetlinkSocket, ip: Address) -> dict[int, bytes]:
    body = _ROUTE.pack(socket.AF_INET, 32, 0, 0, 0, 0, 0, 0, 0) + attribute(_RTA_DST, ip.packed)
    answer = channel.fetch(_RTM_GETROUTE, body, f"find the route to {ip}", dump=False)[0]
    return parse_attributes(answer[_ROUTE.size :])


def addresses(channel: NetlinkSocket) -> dict[int, list[ipaddress.IPv4Interface]]:
    """Returns the IPv4 addresses of the namespace, by the index of their interface."""
    by_index: dict[int, list[ipaddress.IPv4Interface]] = {}
    question = _ADDR.pack(socket.AF_INET, 0, 0, 0, 0)
    for answer in channel.fetch(_RTM_GETADDR, question, "list the addresses"):
        _, length, _, _, index = _ADDR.unpack_from(answer)
        own = parse_attributes(answer[_ADDR.size :])[_IFA_LOCAL]
        by_index.setdefault(index, []).append(ipaddress.IPv4Interface((own, length)))
    return by_index
