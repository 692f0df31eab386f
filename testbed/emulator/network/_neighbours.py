"""Static ARP within each LAN, for experiments and live gossip.

Otherwise the first packet between two hosts waits for a round trip, so the first rumors are slow.
And above some 30 hosts in a LAN, the kernel's table of neighbours overflows.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from typing import Any

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network.links import channel_of
from testbed.emulator.network.net import Network
from testbed.errors import Notice
from topologies.parts.elements import bridge_device

_MOST = 513
"""Interfaces in a LAN: 512 hosts and their router. The entries grow like the square."""


def fill(net: Network) -> None:
    for problem in problems(net):
        warnings.warn(problem, Notice, stacklevel=3)
    for lan in (lan for lan in _lans(net) if len(lan) <= _MOST):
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


def problems(net: Network) -> list[str]:
    """A message for each LAN that is too large for static entries."""
    return [
        f"a LAN of {len(lan)} nodes keeps ARP, which delays packets, and loses them beyond "
        f"net.ipv4.neigh.default.gc_thresh3 entries; split it into LANs of up to {_MOST - 1} hosts"
        for lan in _lans(net)
        if len(lan) > _MOST
    ]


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
