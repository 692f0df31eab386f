"""Static ARP within each LAN.

Otherwise the first packet between two hosts waits for a round trip, so the first rumors are slow.
And above some 30 hosts in a LAN, the kernel's table of neighbours overflows.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from typing import Any

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network import Network
from testbed.emulator.network.links import channel_of
from testbed.errors import Notice
from topologies.parts.elements import bridge_device

_MOST = 512
"""Interfaces in a LAN. The entries grow like the square."""


def fill(net: Network) -> None:
    for lan in _lans(net):
        if len(lan) > _MOST:
            text = f"a LAN of {len(lan)} nodes keeps ARP, which delays and loses packets; split it"
            warnings.warn(text, Notice, stacklevel=3)
            continue
        devices, owners = {}, {}
        for intf in lan:
            with channel_of(intf.node) as channel:
                device = devices[intf] = rtnetlink.link(channel, intf.name)
                for address in rtnetlink.addresses(channel).get(device.index, ()):
                    owners[address.ip] = device
        for intf, device in devices.items():
            others = [(ip, owner.mac) for ip, owner in owners.items() if owner is not device]
            if others:
                with channel_of(intf.node) as channel:
                    channel.ask(
                        [rtnetlink.neighbour(device.index, *each, intf.name) for each in others]
                    )


def _lans(net: Network) -> Iterator[list[Any]]:
    """The interfaces of hosts and routers that reach each other without a router."""
    if graph := net.graph:
        for subnet in graph.subnets if graph.lan == "switched" else ():
            hosts = (net[host.name].intf() for host in graph.hosts_of(subnet.name))
            yield [net[subnet.router].intf(bridge_device(subnet)), *hosts]
        return
    import networkx as nx  # it takes 0.2 s

    switches, wires = {*net.switches}, nx.Graph()
    for link in {intf.link for node in net.values() for intf in node.intfList() if intf.link}:
        ends = (link.intf1, link.intf2)
        wires.add_edge(*(end.node if end.node in switches else end for end in ends))
    yield from ([*part - switches] for part in nx.connected_components(wires))
