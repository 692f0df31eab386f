"""Tells each Linux bridge of a script which port leads to which host.

A switch floods the frames for a host until it has heard from that host. With static ARP that may
never happen, and the copies would count as load.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Any

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network import Bridge, Network
from testbed.emulator.network.links import channel_of


def fill(net: Network) -> None:
    if net.graph:  # its bridges got their entries when they were built
        return
    for bridge, ports in _ports_by_address(net).items():
        with channel_of(bridge) as channel:
            devices = {device.name: device for device in rtnetlink.links(channel)}
            channel.ask(
                [
                    rtnetlink.forward(devices[port].index, mac, port)
                    for mac, port in ports.items()
                    if devices[port].master and devices[port].running
                ]
            )


def _ports_by_address(net: Network) -> dict[Bridge, dict[str, str]]:
    """Leaves out LANs with a loop, because their spanning tree may change."""
    tables: defaultdict[Bridge, dict[str, str]] = defaultdict(dict)
    switches = {*net.switches}
    for node in {*net.values()} - switches:
        for intf in node.intfList():
            if ports := _ports_towards(intf, switches):
                with channel_of(node) as channel:
                    mac = rtnetlink.link(channel, intf.name).mac
                for switch, port in ports.items():
                    if isinstance(switch, Bridge):
                        tables[switch][mac] = port
    return tables


def _ports_towards(intf: Any, switches: set[Any]) -> dict[Any, str]:
    """The port at which a broadcast from an interface enters each switch; empty for a loop."""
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
