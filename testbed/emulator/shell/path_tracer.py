"""Follows a datagram of the agents through a network that is up, without sending one.

The kernel of each node names the next hop, given the datagram's addresses and incoming interface.
From there the frame crosses links and bridges, up to the node that would answer the ARP request.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack
from functools import cache
from typing import Any, NamedTuple

from mininet.node import Switch

from agents.address_table import PORT
from testbed.emulator.kernel import routing, rtnetlink
from testbed.emulator.network.links import open_netlink_socket


class Trace(NamedTuple):
    source: bytes
    routers: tuple[str, ...]
    interfaces: tuple[Any, ...]
    """The interfaces through which the datagram leaves its sender, switches and routers."""


class _Neighbour(NamedTuple):
    node: Any
    incoming: int
    interfaces: tuple[Any, ...]


_ANY_ADDRESS = b""


class PathTracer(ExitStack):
    """Interfaces and nodes are Mininet's objects. A device is the kernel's index of an interface,
    or of a bridge or VLAN on top of interfaces."""

    def __init__(self, links: Sequence[tuple[Any, Any]], proxies: Collection[Any]) -> None:
        """`links` has the two interfaces of each link that passes frames. `proxies` are the
        interfaces with proxy ARP."""
        super().__init__()
        self.redirecting: set[str] = set()
        """The routers that would have sent ICMP redirects."""
        self._proxies = proxies
        self._peer = dict(links) | {other: one for one, other in links}
        self._interfaces = defaultdict(list)
        for intf in self._peer:
            self._interfaces[intf.node].append(intf)
        self._channel = cache(lambda node: self.enter_context(open_netlink_socket(node)))
        self._addresses = cache(lambda node: rtnetlink.addresses(self._channel(node)))
        self._devices = cache(self._read_devices)
        self._answers = cache(self._list_arp_answers)
        self._neighbours = cache(self._find_neighbours)

    def trace(self, sender: Any, receiver: Any, destination: bytes) -> Trace | None:
        """Returns the path of a datagram from sender to receiver; None if it is dropped, goes round
        in a loop, or enters a tunnel."""
        node, incoming, source = sender, 0, b""
        visited: list[tuple[str, int]] = []
        interfaces: tuple[Any, ...] = ()
        while node is not receiver:
            hop = routing.look_up_next_hop(self._channel(node), destination, PORT, source, incoming)
            if hop is None or (node.name, incoming) in visited:
                return None
            visited.append((node.name, incoming))
            if hop.redirects:
                self.redirecting.add(node.name)
            neighbours = self._neighbours(node, hop.outgoing)
            if not (neighbour := neighbours.get(hop.neighbour) or neighbours.get(_ANY_ADDRESS)):
                return None
            node, incoming, source = neighbour.node, neighbour.incoming, hop.source
            interfaces += neighbour.interfaces
        return Trace(source, tuple(name for name, _ in visited[1:]), interfaces)

    def _read_devices(self, node: Any) -> Mapping[Any, list[int]]:
        """Returns the device indices of each interface of a node: its bridge or else its own
        device, then the VLANs on it."""
        if isinstance(node, Switch):
            return {intf: [0] for intf in self._interfaces[node]}
        infos = {info.name: info for info in rtnetlink.list_links(self._channel(node))}
        virtual = [info for name, info in infos.items() if name not in node.nameToIntf]
        return {
            intf: [device, *(info.index for info in virtual if info.peer == device)]
            for intf in self._interfaces[node]
            for device in [infos[intf.name].master or infos[intf.name].index]
        }

    def _list_arp_answers(self, intf: Any) -> list[tuple[bytes, int, bool]]:
        """Returns the addresses for which an interface answers ARP requests, each with the device
        that then gets the packets, and whether the address is that device's own. Linux answers for
        the whole node."""
        if isinstance(intf.node, Switch):
            return []
        devices = self._devices(intf.node)[intf]
        return [
            (address.ip.packed, owner if owner in devices else devices[0], owner in devices)
            for owner, addresses in self._addresses(intf.node).items()
            for address in addresses
        ] + ([(_ANY_ADDRESS, devices[0], False)] if intf in self._proxies else [])

    def _find_neighbours(self, sender: Any, device: int) -> Mapping[bytes, _Neighbour]:
        """Returns the neighbours that an ARP request from a device reaches, by their addresses."""
        owners: dict[bytes, _Neighbour] = {}
        others: dict[bytes, _Neighbour] = {}
        ways: list[tuple[Any, ...]]
        ways = [(intf,) for intf, devices in self._devices(sender).items() if device in devices]
        flooded = {(sender, device)}
        for way in ways:  # it grows at each bridge
            arrival = self._peer[way[-1]]
            node, devices = arrival.node, self._devices(arrival.node)
            if (bridge := (node, devices[arrival][0])) in flooded or node is sender:
                continue
            flooded.add(bridge)
            for address, incoming, own in self._answers(arrival):
                (owners if own else others).setdefault(address, _Neighbour(node, incoming, way))
            ports = (intf for intf in devices if devices[intf] == devices[arrival])
            ways += [(*way, port) for port in ports if port is not arrival]
        return others | owners
