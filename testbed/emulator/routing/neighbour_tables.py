"""Static entries for ARP and in Linux bridges, for experiments and live gossip.

Otherwise the first packet between two hosts waits for a round trip, so the first rumors are slow.
And above some 30 hosts in a LAN, the kernel's table of neighbours overflows. With static ARP,
a bridge may never hear from a host, and would flood the frames for it, which count as load.

Other networks keep dynamic ARP, as in Mininet, which raises the table's limit for the whole
machine. A lab cannot, so their entries are reserved outside that limit.
"""

import math
import socket
import sys
import warnings
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from ipaddress import IPv4Address
from typing import Any
from weakref import WeakKeyDictionary

from testbed.emulator.kernel import rtnetlink, static_entries
from testbed.emulator.kernel.netlink import NetlinkSocket, parse_attributes
from testbed.emulator.kernel.rtnetlink import LinkInfo
from testbed.emulator.network.links import open_netlink_socket
from testbed.emulator.network.switches import Bridge
from testbed.emulator.routing import addressing
from testbed.errors import Notice, TestbedError
from topologies.model.elements import bridge_device

_MOST = 513
"""Interfaces in a LAN: 512 hosts and their router. The entries grow like the square."""

# RTM_GETNEIGHTBL, struct ndtmsg and NDTA_THRESH3, from linux/rtnetlink.h and linux/neighbour.h.
_GET_TABLES, _IPV4_TABLE, _THRESHOLD3 = 66, bytes([socket.AF_INET, 0, 0, 0]), 4

_reserved: WeakKeyDictionary[Any, frozenset[IPv4Address]] = WeakKeyDictionary()
"""By interface, the addresses of its LAN at the last call of `reserve_entries`."""


def add_static_entries(net: Any) -> None:
    """Adds static ARP entries to each LAN that is small enough, and forwarding entries to
    bridges."""
    if not net.graph:  # the bridges of a graph got their entries when they were built
        _fill_bridges(net)
    for problem in describe_oversized_lans(net):
        warnings.warn(problem, Notice, stacklevel=3)
    for lan in (lan for lan in _find_lans(net) if len(lan) <= _MOST):
        devices, owners = _read_addresses(lan)
        entry = cache(rtnetlink.neighbour)  # the hosts of a graph share an index, and so requests
        for intf, device in devices.items():
            others = [(ip, owner.mac) for ip, owner in owners.items() if owner is not device]
            if others:
                requests = [entry(device.index, *each, "its LAN") for each in others]
                with open_netlink_socket(intf.node) as channel:
                    channel.ask(requests)
                if net.graph:
                    intf.setup = (*dict.fromkeys((*intf.setup, *requests)),)


def describe_oversized_lans(net: Any) -> list[str]:
    """Returns a message for each LAN that is too large for static entries."""
    return [
        f"a LAN of {len(lan)} nodes uses dynamic ARP, which delays packets, and drops them once "
        "the ARP table exceeds net.ipv4.neigh.default.gc_thresh3 entries; split it into LANs of "
        f"up to {_MOST - 1} hosts"
        for lan in _find_lans(net)
        if len(lan) > _MOST
    ]


def reserve_entries(net: Any) -> None:
    """Reserves an ARP entry for each pair in a LAN, if the pairs would fill half of the kernel's
    table, which all namespaces share. A later call adds the addresses that are new."""
    lans = list(_find_lans(net))
    if sum(len(lan) * (len(lan) - 1) for lan in lans) <= _read_table_limit() / 2:
        return
    for problem in describe_oversized_lans(net):
        warnings.warn(problem, Notice, stacklevel=3)
    entry = cache(rtnetlink.reserve_neighbour)
    for lan in (lan for lan in lans if len(lan) <= _MOST):
        devices, owners = _read_addresses(lan)
        addresses, missing = frozenset(owners), {}
        for intf, device in devices.items():  # before the entries, which make listing slow
            if new := addresses - _reserved.get(intf, frozenset()):
                with open_netlink_socket(intf.node) as channel:
                    missing[intf] = new - {*static_entries.list_neighbours(channel, device.index)}
            _reserved[intf] = addresses
        for intf, new in missing.items():
            device = devices[intf]
            with open_netlink_socket(intf.node) as channel:
                channel.ask([entry(device.index, ip) for ip in new if owners[ip] is not device])


def _read_addresses(lan: list[Any]) -> tuple[dict[Any, LinkInfo], dict[IPv4Address, LinkInfo]]:
    """Returns the device of each interface in a LAN, and the device of each address."""
    devices, owners = {}, {}
    for intf in lan:
        with open_netlink_socket(intf.node) as channel:
            device = devices[intf] = rtnetlink.get_link(channel, intf.name)
            for address in rtnetlink.addresses(channel).get(device.index, ()):
                owners[address.ip] = device
    return devices, owners


def _read_table_limit() -> float:
    """Returns gc_thresh3. It asks by netlink, because a lab has no such file in /proc/sys."""
    with suppress(OSError, TestbedError), NetlinkSocket("the ARP table") as channel:
        for answer in channel.fetch(_GET_TABLES, _IPV4_TABLE, "read its limit"):
            if limit := parse_attributes(answer[len(_IPV4_TABLE) :]).get(_THRESHOLD3):
                return int.from_bytes(limit, sys.byteorder)
    return math.inf


def _find_lans(net: Any) -> Iterator[list[Any]]:
    """Yields, for each LAN, the interfaces of the hosts and routers that reach each other without a
    router."""
    if graph := net.graph:
        for subnet in graph.subnets if graph.lan == "switched" else ():
            hosts = (net[host.name].intf() for host in graph.hosts_of(subnet.name))
            yield [net[subnet.router].intf(bridge_device(subnet)), *hosts]
        return
    links = {intf.link for node in net.values() for intf in node.intfList() if intf.link}
    yield from (subnet.interfaces for subnet in addressing.find_subnets(links, net.switches))


def _fill_bridges(net: Any) -> None:
    for bridge, ports in _compute_bridge_tables(net).items():
        with open_netlink_socket(bridge) as channel:
            devices = {device.name: device for device in rtnetlink.list_links(channel)}
            channel.ask(
                [
                    rtnetlink.add_fdb_entry(devices[port].index, mac, port)
                    for mac, port in ports.items()
                    if devices[port].master and devices[port].running
                ]
            )


def _compute_bridge_tables(net: Any) -> dict[Bridge, dict[str, str]]:
    """Returns, for each bridge, the port that leads to each hardware address. Leaves out LANs with
    a loop, because their spanning tree may change."""
    tables: defaultdict[Bridge, dict[str, str]] = defaultdict(dict)
    switches = {*net.switches}
    for node in {*net.values()} - switches:
        for intf in node.intfList():
            if ports := _find_entry_ports(intf, switches):
                with open_netlink_socket(node) as channel:
                    mac = rtnetlink.get_link(channel, intf.name).mac
                for switch, port in ports.items():
                    if isinstance(switch, Bridge):
                        tables[switch][mac] = port
    return tables


def _find_entry_ports(intf: Any, switches: set[Any]) -> dict[Any, str]:
    """Returns the port at which a broadcast from an interface enters each switch; empty for a
    loop."""
    ports: dict[Any, str] = {}
    exits = [intf]
    for near in exits:
        if link := near.link:
            far = link.intf2 if link.intf1 is near else link.intf1
            if far.node in ports:
                return {}
            if far.node in switches:
                ports[far.node] = far.name
                exits += [port for port in far.node.intfList() if port is not far]
    return ports
