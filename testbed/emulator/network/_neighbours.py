"""Static entries for ARP and in Linux bridges, for experiments and live gossip.

Otherwise the first packet between two hosts waits for a round trip, so the first rumors are slow.
And above some 30 hosts in a LAN, the kernel's table of neighbours overflows. With static ARP,
a bridge may never hear from a host, and would flood the frames for it, which count as load.
"""

from __future__ import annotations

import math
import socket
import sys
import warnings
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from typing import Any
from weakref import WeakSet

from mininet.log import warn

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, parse_attributes
from testbed.emulator.network import addressing
from testbed.emulator.network.links import channel_of
from testbed.emulator.network.net import Network
from testbed.emulator.network.switches import Bridge
from testbed.errors import Notice, TestbedError
from topologies.parts.elements import bridge_device

_MOST = 513
"""Interfaces in a LAN: 512 hosts and their router. The entries grow like the square."""

# RTM_GETNEIGHTBL, struct ndtmsg and NDTA_THRESH3, from linux/rtnetlink.h and linux/neighbour.h.
_GET_TABLES, _IPV4_TABLE, _THRESHOLD3 = 66, bytes([socket.AF_INET, 0, 0, 0]), 4

_warned: WeakSet[Network] = WeakSet()


def add_static_entries(net: Network) -> None:
    """Adds static ARP entries to each LAN that is small enough, and forwarding entries to
    bridges."""
    if not net.graph:  # the bridges of a graph got their entries when they were built
        _fill_bridges(net)
    for problem in describe_oversized_lans(net):
        warnings.warn(problem, Notice, stacklevel=3)
    for lan in (lan for lan in _find_lans(net) if len(lan) <= _MOST):
        devices, owners = {}, {}
        for intf in lan:
            with channel_of(intf.node) as channel:
                device = devices[intf] = rtnetlink.get_link(channel, intf.name)
                for address in rtnetlink.addresses(channel).get(device.index, ()):
                    owners[address.ip] = device
        entry = cache(rtnetlink.neighbour)  # the hosts of a graph share an index, and so requests
        for intf, device in devices.items():
            others = [(ip, owner.mac) for ip, owner in owners.items() if owner is not device]
            if others:
                requests = [entry(device.index, *each, "its LAN") for each in others]
                with channel_of(intf.node) as channel:
                    channel.ask(requests)
                if net.graph:
                    intf.setup = (*dict.fromkeys((*intf.setup, *requests)),)


def describe_oversized_lans(net: Network) -> list[str]:
    """Returns a message for each LAN that is too large for static entries."""
    return [
        f"a LAN of {len(lan)} nodes uses dynamic ARP, which delays packets, and drops them once "
        "the ARP table exceeds net.ipv4.neigh.default.gc_thresh3 entries; split it into LANs of "
        f"up to {_MOST - 1} hosts"
        for lan in _find_lans(net)
        if len(lan) > _MOST
    ]


def warn_of_table_limit(net: Network) -> None:
    """Warns if traffic between all nodes of each LAN needs more dynamic ARP entries than the kernel
    allows. All namespaces share that limit. A network gets at most one warning."""
    if net.autoStaticArp or net in _warned:
        return
    needed = sum(len(lan) * (len(lan) - 1) for lan in _find_lans(net))
    if needed and needed > (limit := _read_table_limit()):
        _warned.add(net)
        static = "set lan=routed" if net.graph else "pass autoStaticArp=True"
        warn(
            f"*** all-to-all traffic such as pingall needs {needed} ARP entries, but Linux drops "
            f"packets above {limit}; {static}, or run `sudo sysctl -w "
            f"net.ipv4.neigh.default.gc_thresh3={2 * needed}` outside the network. The testbed's "
            "gossip adds static entries itself\n"
        )


def _read_table_limit() -> float:
    """Returns gc_thresh3. It asks by netlink, because a lab has no such file in /proc/sys."""
    with suppress(OSError, TestbedError), NetlinkSocket("the ARP table") as channel:
        for answer in channel.fetch(_GET_TABLES, _IPV4_TABLE, "read its limit"):
            if limit := parse_attributes(answer[len(_IPV4_TABLE) :]).get(_THRESHOLD3):
                return int.from_bytes(limit, sys.byteorder)
    return math.inf


def _find_lans(net: Network) -> Iterator[list[Any]]:
    """Yields, for each LAN, the interfaces of the hosts and routers that reach each other without a
    router."""
    if graph := net.graph:
        for subnet in graph.subnets if graph.lan == "switched" else ():
            hosts = (net[host.name].intf() for host in graph.hosts_of(subnet.name))
            yield [net[subnet.router].intf(bridge_device(subnet)), *hosts]
        return
    links = {intf.link for node in net.values() for intf in node.intfList() if intf.link}
    yield from (subnet.interfaces for subnet in addressing.find_subnets(links, net.switches))


def _fill_bridges(net: Network) -> None:
    for bridge, ports in _compute_bridge_tables(net).items():
        with channel_of(bridge) as channel:
            devices = {device.name: device for device in rtnetlink.list_links(channel)}
            channel.ask(
                [
                    rtnetlink.add_fdb_entry(devices[port].index, mac, port)
                    for mac, port in ports.items()
                    if devices[port].master and devices[port].running
                ]
            )


def _compute_bridge_tables(net: Network) -> dict[Bridge, dict[str, str]]:
    """Returns, for each bridge, the port that leads to each hardware address. Leaves out LANs with
    a loop, because their spanning tree may change."""
    tables: defaultdict[Bridge, dict[str, str]] = defaultdict(dict)
    switches = {*net.switches}
    for node in {*net.values()} - switches:
        for intf in node.intfList():
            if ports := _find_entry_ports(intf, switches):
                with channel_of(node) as channel:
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
