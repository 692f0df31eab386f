"""Makes all namespaces, links and routes of a graph with as few system calls as possible.

Each host needs one unshare and two netlink batches: one in its router's namespace (veth pair, port
of the bridge, neighbour) and one in its own (addresses, default route, neighbour). This module does
not use Mininet; `testbed.emulator.network` makes Mininet's objects for the result.

A subnet is a bridge in its router's namespace. With `lan="routed"` a host has a /32 address and
sends everything to the gateway. Both ends know each other's hardware address, so there is no ARP,
and no table of the kernel grows like N squared. The bridge ports are not in hairpin mode. The
router's IP layer sends packets back through the bridge, which works without it, and hairpin mode
would return every multicast frame to its sender. With `lan="switched"` hosts share a prefix and use
ARP, until `neighbour_tables` makes it static.

A Linux bridge has 1,023 ports. A larger subnet has several bridges. All of them are joined to the
first one, which has the gateway's address.
"""

import itertools
import os
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network
from typing import Literal, NamedTuple

from testbed.emulator.kernel import namespaces, open_files, routing, rtnetlink, sysctls
from testbed.emulator.kernel.netlink import NetlinkSocket, Request
from testbed.emulator.routing import policy_routing
from testbed.errors import TestbedError
from topologies import graph as graphs
from topologies.graph import Graph
from topologies.model.checks import BRIDGE_PORTS

# Fallback tunnels of the kernel (tunl0, sit0, ...) take the first indices of a new namespace. The
# two ends of a pair never have the same index. The kernel would take the end for its own peer, and
# report its carrier up to a second late (linkwatch_urgent_event).
_HOST_INDEX = 255
_FIRST_INDEX = 256

_READY_S = 10.0
"""Deadline until all carriers are up. With 1,024 hosts it took under 0.1 s after the last
message."""

_DEFAULT = IPv4Network("0.0.0.0/0")


@dataclass(slots=True)
class End:
    """One end of a wire, and the settings that the kernel forgets when it is set down."""

    node: str
    device: str
    mac: str
    address: IPv4Address | None = None
    length: int | None = None
    setup: tuple[Request, ...] = ()


@dataclass(slots=True)
class BuiltNetwork:
    """The result: a descriptor for each node's namespace, the bridges, and the wires."""

    settings: sysctls.BulkWriter
    """Writes the kernel settings of each namespace during the build."""
    namespaces: dict[str, int] = field(default_factory=dict)
    bridges: list[End] = field(default_factory=list)
    wires: list[tuple[End, End]] = field(default_factory=list)
    indices: Iterator[int] = field(default_factory=lambda: itertools.count(_FIRST_INDEX))

    def close(self) -> None:
        """Closes the namespaces, so that the kernel removes them with their interfaces."""
        for descriptor in self.namespaces.values():
            os.close(descriptor)
        self.namespaces.clear()


def make(graph: Graph, ipv6: bool = True) -> BuiltNetwork:
    """Builds a graph and waits until every interface passes frames. Raises TestbedError.

    With `ipv6`, hosts and routers can be given IPv6 addresses. They have none by default.
    """
    far = sysctls.FAR if graph.most_hops >= sysctls.DEFAULT_TTL else {}
    world = BuiltNetwork(sysctls.BulkWriter((sysctls.SILENT if ipv6 else sysctls.NODE) | far))
    home = namespaces.network()
    routers: dict[str, _Router] = {}
    try:
        for router in graph.routers:
            descriptor = _enter_new_namespace(world, router.name)
            sysctls.apply(sysctls.ROUTER, router.name)
            routers[router.name] = _Router(router.name, descriptor, world.indices)
        for link in graph.links:
            _link_routers(world, link, routers[link.upper], routers[link.lower])
        for subnet in graph.subnets:
            _build_subnet(world, graph, subnet, routers[subnet.router])
        for made in routers.values():
            made.add_routes(graph)
        for name, rules in policy_routing.compute_rules(graph).items():
            routers[name].channel.ask(routing.add(rules))
        _wait_until_running(list(routers.values()))
    except BaseException:
        namespaces.setns(home)
        world.close()
        raise
    finally:
        world.settings.close()
        for made in routers.values():
            made.channel.close()
        namespaces.setns(home)
        os.close(home)
    return world


class _Router:
    """A router under construction. The thread must be in its namespace when this is made."""

    def __init__(self, name: str, descriptor: int, indices: Iterator[int]) -> None:
        self.name = name
        self.descriptor = descriptor
        self.channel = NetlinkSocket(name)
        self.channel.ask([rtnetlink.set_link_state(rtnetlink.LOOPBACK, True, "lo")])
        self.indices = indices
        self.devices: dict[str, int] = {}
        self.uplinks: dict[str, End] = {}

    def allocate_index(self, device: str) -> int:
        """Assigns the next free interface index to a device, and returns it."""
        self.devices[device] = index = next(self.indices)
        return index

    def add_routes(self, graph: Graph) -> None:
        """Adds the static routes, and notes for each link the routes that use it."""
        requests = [rtnetlink.refuse(prefix) for prefix in graph.unreachable(self.name)]
        main = [(rtnetlink.MAIN_TABLE, route) for route in graph.routes(self.name)]
        for table, (prefix, via, device) in (*main, *policy_routing.list_tables(graph, self.name)):
            request = rtnetlink.route(prefix, via, self.devices[device], device, table)
            requests.append(request)
            self.uplinks[device].setup += (request,)
        self.channel.ask(requests)


def _enter_new_namespace(world: BuiltNetwork, name: str) -> int:
    """Moves the thread into a new network namespace, and keeps a descriptor of it."""
    try:
        namespaces.unshare(namespaces.CLONE_NEWNET)
        world.namespaces[name] = descriptor = namespaces.network()
    except OSError as error:
        raise TestbedError(namespace_problem(name, error)) from error
    world.settings.apply(name)
    return descriptor


def namespace_problem(name: str, error: OSError) -> str:
    """Returns the error message if a network namespace could not be made, with the remedy."""
    remedy = "run as root or inside a lab, and check /proc/sys/user/max_net_namespaces"
    problem = f"{name}: cannot create its network namespace: {error.strerror}"
    return open_files.add_remedy(problem, error, otherwise=remedy)


def _link_routers(world: BuiltNetwork, link: graphs.Link, upper: _Router, lower: _Router) -> None:
    """Creates the point-to-point link between two routers."""
    sides: tuple[tuple[_Router, Literal["upper", "lower"], IPv4Address], ...] = (
        (upper, "upper", link.upper_address),
        (lower, "lower", link.lower_address),
    )
    ends = []
    for router, side, own in sides:
        device = graphs.link_device(link, side)
        end = End(router.name, device, graphs.mac_of(own), own, link.prefix.prefixlen)
        router.uplinks[device] = end
        router.allocate_index(device)
        ends.append(end)
    near, far = ends
    upper.channel.ask(
        [
            rtnetlink.veth(
                near.device,
                upper.devices[near.device],
                near.mac,
                far.device,
                lower.devices[far.device],
                far.mac,
                lower.descriptor,
                up=True,
            )
        ]
    )
    for router, end, other in ((upper, near, far), (lower, far, near)):
        index = router.devices[end.device]
        assert end.address and end.length and other.address
        end.setup = (rtnetlink.neighbour(index, other.address, other.mac, end.device),)
        router.channel.ask(
            [
                rtnetlink.set_link_state(index, True, end.device),
                rtnetlink.address(index, end.address, end.length, end.device),
                *end.setup,
            ]
        )
    world.wires.append((near, far))


def _build_subnet(
    world: BuiltNetwork, graph: Graph, subnet: graphs.Subnet, router: _Router
) -> None:
    """Creates the bridge of a subnet, and its hosts."""
    routed = graph.lan == "routed"
    device = graphs.bridge_device(subnet)
    gateway = End(
        router.name, device, graphs.mac_of(subnet.gateway), subnet.gateway, subnet.prefix.prefixlen
    )
    bridge = router.allocate_index(device)
    router.channel.ask(
        [
            rtnetlink.bridge(device, bridge, gateway.mac, snooping=False),
            rtnetlink.address(bridge, subnet.gateway, subnet.prefix.prefixlen, device),
        ]
    )
    world.bridges.append(gateway)
    hosts = graph.hosts_of(subnet.name)
    switches = _allocate_bridges(router, bridge, gateway.mac, len(hosts))
    for host, switch in zip(hosts, switches, strict=False):
        descriptor = _enter_new_namespace(world, host.name)
        name, port = graphs.host_device(host), graphs.router_port(host)
        near = End(host.name, name, host.mac, host.address, 32 if routed else gateway.length)
        # 06 instead of 02, so that the port's own address, which no packet carries, differs from
        # the host's.
        far = End(router.name, port, "06" + host.mac[2:])
        index = router.allocate_index(port)
        there = [
            rtnetlink.veth(
                port,
                index,
                far.mac,
                name,
                _HOST_INDEX,
                near.mac,
                descriptor,
                bridge=switch.bridge,
                up=True,
            )
        ]
        if switch.port:
            there.append(rtnetlink.add_fdb_entry(switch.port, host.mac, device))
        near.setup = (rtnetlink.route(_DEFAULT, subnet.gateway, _HOST_INDEX, name),)
        # With static ARP, the bridge would flood the frames for a host that has not sent yet.
        there.append(rtnetlink.add_fdb_entry(index, host.mac, port))
        if routed:
            there.append(rtnetlink.neighbour(bridge, host.address, host.mac, device))
            near.setup += (rtnetlink.neighbour(_HOST_INDEX, subnet.gateway, gateway.mac, name),)
        router.channel.ask(there)
        assert near.length
        with NetlinkSocket(host.name) as channel:
            channel.ask(
                [
                    rtnetlink.set_link_state(rtnetlink.LOOPBACK, True, "lo"),
                    rtnetlink.set_link_state(_HOST_INDEX, True, name),
                    rtnetlink.address(_HOST_INDEX, host.address, near.length, name),
                    *near.setup,
                ]
            )
        world.wires.append((near, far))


class _Switch(NamedTuple):
    """The bridge that a host is joined to, by the indices of the interfaces."""

    bridge: int
    port: int
    """The port of the subnet's first bridge that this one is behind; 0 for the first itself."""


def _allocate_bridges(router: _Router, first: int, gateway: str, hosts: int) -> Iterator[_Switch]:
    """Yields the bridge of each host of a subnet, in order. Further bridges are made on the way."""
    behind = BRIDGE_PORTS - 1  # one port leads to the first bridge
    further = -(-(hosts - BRIDGE_PORTS) // (behind - 1)) if hosts > BRIDGE_PORTS else 0
    yield from itertools.repeat(_Switch(first, 0), BRIDGE_PORTS - further)
    for _ in range(further):
        name, down, up = (f"{kind}{len(router.devices)}" for kind in ("bridge", "to", "from"))
        bridge, port, back = (router.allocate_index(device) for device in (name, down, up))
        router.channel.ask(
            [
                rtnetlink.bridge(name, bridge, snooping=False),
                rtnetlink.veth(down, port, None, up, back, None, router.descriptor, bridge=first),
                rtnetlink.set_master(back, bridge, up),
                rtnetlink.set_link_state(back, True, up),
                rtnetlink.set_link_state(port, True, down),
                rtnetlink.add_fdb_entry(back, gateway, up),
            ]
        )
        yield from itertools.repeat(_Switch(bridge, port), behind)


def _wait_until_running(routers: list[_Router]) -> None:
    """Waits until the interfaces of all routers have their carriers. They come up a moment after
    the interfaces, in a work queue of the kernel."""
    deadline = time.monotonic() + _READY_S
    for router in routers:
        while waiting := [
            link.name
            for link in rtnetlink.list_links(router.channel)
            if link.name in router.devices and not link.running
        ]:
            if time.monotonic() > deadline:
                names = ", ".join(waiting[:3])
                raise TestbedError(
                    f"{router.name}: {names} ({len(waiting)} in total) are still not forwarding "
                    f"frames {_READY_S:g} s after being set up; is the machine overloaded?"
                )
            time.sleep(0.002)
