"""Addresses and routes for networks whose routers were added by `addRouter`.

Each link, and each group of switches that are linked, is a subnet. It gets the next free /24 of the
network's `ipBase`, or a larger one for more hosts. Hosts have its first addresses, routers its
last. Addresses that a program has chosen are kept, and the rest of their subnet follows them.
A router takes the address that a host names as its gateway.

The routes are the shortest ones by the links' `igp_metric` (1 by default), as OSPF would find them.
They are static. Only IPv4 is configured.
"""

import heapq
import itertools
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any

from mininet.log import warn

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network.links import open_netlink_socket
from testbed.emulator.network.ospf import OSPFRouter
from testbed.emulator.routing import address_checks
from testbed.errors import UsageError
from topologies.formats.spellings import parse_interface

_LENGTH = 24


@dataclass(eq=False)
class Subnet:
    """The interfaces of hosts and routers that reach each other without a router."""

    interfaces: list[Any]
    chosen: dict[Any, IPv4Interface] = field(default_factory=dict)
    prefix: IPv4Network | None = None
    _gateways: dict[IPv4Address, Any] = field(default_factory=dict)
    """The gateways that its hosts name, each with one such host."""


@dataclass(frozen=True)
class Route:
    """A way from a router to a subnet that it is not in."""

    prefix: IPv4Network
    via: IPv4Address
    interface: Any


def find_subnets(links: Iterable[Any], switches: Sequence[Any]) -> list[Subnet]:
    """Returns the subnets of a network, in the order of its links."""
    ends = {end: link for link in links for end in (link.intf1, link.intf2)}
    places = {end: place for place, end in enumerate(ends)}
    ports: dict[Any, list[Any]] = {switch: [] for switch in switches}
    for end in ends:
        if end.node in ports:
            ports[end.node].append(end)
    lans, seen = [], set()
    for first in ends:
        members, waiting = [], [first]
        while waiting:
            end = waiting.pop()
            if end not in seen:
                seen.add(end)
                members.append(end)
                waiting += [ends[end].intf1, ends[end].intf2, *ports.get(end.node, ())]
        inside = sorted((end for end in members if end.node not in ports), key=places.__getitem__)
        if inside:
            lans.append(Subnet(inside))
    return lans


def assign_addresses(found: Sequence[Subnet], base: IPv4Network, routers: Sequence[Any]) -> None:
    """Gives each subnet its prefix, and each of its interfaces an address. Raises UsageError."""
    for subnet in found:
        prefixes = {own.network: end for end, own in subnet.chosen.items()}
        if len(prefixes) > 1:
            (one, first), (other, second), *_ = prefixes.items()
            raise UsageError(
                f"{first} is in {one} and {second} is in {other}, but there is no router between "
                "them; choose addresses in the same subnet"
            )
        subnet.prefix = next(iter(prefixes), None)
    largest = max((len(each.interfaces) for each in found if not each.prefix), default=0)
    length = min(_LENGTH, 32 - (largest + 1).bit_length())
    taken = [each.prefix for each in found if each.prefix]
    for subnet in found:
        # The gateway of a host with several interfaces may be in any of its subnets.
        named = [gateway for gateway, host in subnet._gateways.items() if len(host.intfs) == 1]
        if named and not subnet.prefix:
            around = IPv4Network((named[0], length), strict=False)
            if not any(map(around.overlaps, taken)):
                subnet.prefix = around
                taken.append(around)
    free = (
        prefix
        for prefix in (base.subnets(new_prefix=length) if length >= base.prefixlen else ())
        if not any(map(prefix.overlaps, taken))
    )
    for subnet in found:
        subnet.prefix = subnet.prefix or next(free, None)
        if subnet.prefix is None:
            raise UsageError(
                f"ipBase = {base}: too small for {len(found)} subnets with prefix length "
                f"{length}; use a larger block"
            )
        _assign_subnet_addresses(subnet, subnet.prefix, routers)


def _assign_subnet_addresses(subnet: Subnet, prefix: IPv4Network, routers: Sequence[Any]) -> None:
    taken = {own.ip for own in subnet.chosen.values()}
    size = prefix.num_addresses
    # A /31 has no network or broadcast address (RFC 3021).
    places = range(size) if size == 2 else range(1, size - 1)
    unaddressed = [end for end in subnet.interfaces if end not in subnet.chosen]
    unaddressed_routers = [end for end in unaddressed if end.node in routers]
    downwards = (prefix[place] for place in reversed(places) if prefix[place] not in taken)
    given = dict(zip(unaddressed_routers, downwards, strict=False))
    taken |= {*given.values()}
    upwards = (prefix[place] for place in places if prefix[place] not in taken)
    unaddressed_hosts = [end for end in unaddressed if end.node not in routers]
    given.update(zip(unaddressed_hosts, upwards, strict=False))
    if left_out := [end for end in unaddressed if end not in given]:
        raise UsageError(f"{left_out[0]}: {prefix} has no address left; choose a larger subnet")
    _give_gateways_to_routers(subnet, prefix, given, upwards, routers)
    for end in unaddressed:
        subnet.chosen[end] = IPv4Interface((given[end], prefix.prefixlen))


def _give_gateways_to_routers(
    subnet: Subnet,
    prefix: IPv4Network,
    given: dict[Any, IPv4Address],
    free: Iterator[IPv4Address],
    routers: Sequence[Any],
) -> None:
    """Changes the automatic addresses in `given`, so that routers have the gateways that hosts
    name. A host that had such an address gets a `free` one."""
    free = (each for each in free if each not in subnet._gateways)
    spare = [end for end in given if end.node in routers and given[end] not in subnet._gateways]
    chosen = {own.ip for own in subnet.chosen.values()}
    for gateway, host in subnet._gateways.items():
        if not spare or gateway not in prefix or gateway in chosen:
            continue
        if address_checks.is_broadcast(gateway, prefix):
            continue
        owner = next((end for end, own in given.items() if own == gateway), None)
        if owner is not None:
            if owner.node in routers:
                continue
            if owner.node is not host and address_checks.may_forward(owner.node):
                warn(
                    f"{host}: its gateway {gateway} is the automatic address of the host "
                    f"{owner.node}; assign it yourself to the host or router that forwards\n"
                )
                continue
            given[owner] = next(free, given[spare[0]])  # in a full subnet, the two swap
        given[spare.pop(0)] = gateway


def compute_routes(found: Sequence[Subnet], routers: Sequence[Any], start: Any) -> Iterator[Route]:
    """Yields the routes of the router `start`, by Dijkstra's algorithm."""
    joined: dict[Any, list[tuple[Any, Subnet]]] = {router: [] for router in routers}
    for subnet in found:
        for end in subnet.interfaces:
            if end.node in joined:
                joined[end.node].append((end, subnet))
    serials = itertools.count()
    waiting: list[tuple[float, int, Any, tuple[Any, IPv4Address] | None]]
    waiting = [(0, next(serials), start, None)]
    passed, reached = set(), set()
    # Subnets behind NAT may share a prefix, and a route to another one would replace the local one.
    local = {subnet.prefix for _, subnet in joined[start]}
    while waiting:
        cost, _, router, hop = heapq.heappop(waiting)
        if router in passed:
            continue
        passed.add(router)
        for end, subnet in joined[router]:
            if subnet not in reached:
                reached.add(subnet)
                if hop and subnet.prefix not in local:
                    assert subnet.prefix
                    yield Route(subnet.prefix, hop[1], hop[0])
            cost_there = cost + float(end.params.get("igp_metric") or 1)
            for peer in subnet.interfaces:
                if peer.node in joined and peer.node not in passed:
                    first_hop = hop or (end, subnet.chosen[peer].ip)
                    heapq.heappush(waiting, (cost_there, next(serials), peer.node, first_hop))


def configure(net: Any, addressed: Collection[str]) -> None:
    """Gives the nodes of a network, which are linked, their addresses and routes.

    `addressed` are the names of hosts whose parameter `ip` the program has chosen. Raises
    UsageError.
    """
    lans = find_subnets(net.links, net.switches)
    for subnet in lans:
        for end in subnet.interfaces:
            if own := _find_chosen_address(end, addressed):
                subnet.chosen[end] = own
    hosts = set(net.hosts)
    for subnet in lans:
        if any(end.node in net.routers for end in subnet.interfaces):
            for end in subnet.interfaces:
                if end.node in hosts and (named := address_checks.find_gateway(end.node)):
                    subnet._gateways.setdefault(named, end.node)
    assign_addresses(lans, IPv4Network((net.ipBaseNum, net.prefixLen), strict=False), net.routers)
    address_checks.check_subnets([subnet.chosen for subnet in lans], net.routers)
    for subnet in lans:
        gateway = next(
            (own.ip for end, own in subnet.chosen.items() if end.node in net.routers), None
        )
        for end, own in subnet.chosen.items():
            end.setIP(str(own))
            if end.node in net.hosts and end is end.node.defaultIntf():
                end.node.params["ip"] = str(own)
                if gateway and not end.node.params.get("defaultRoute"):
                    end.node.params["defaultRoute"] = f"via {gateway}"
                    _add_routes(end, [Route(IPv4Network("0.0.0.0/0"), gateway, end)])
    for router in net.routers:
        if isinstance(router, OSPFRouter):
            router.start_routing([each.prefix for each in lans if each.prefix])
            continue
        by_interface: dict[Any, list[Route]] = {}
        for route in compute_routes(lans, net.routers, router):
            by_interface.setdefault(route.interface, []).append(route)
        for end, its_routes in by_interface.items():
            _add_routes(end, its_routes)


def _find_chosen_address(end: Any, addressed: Collection[str]) -> IPv4Interface | None:
    """Returns the address that the program has chosen for an interface."""
    if end.IP():
        return IPv4Interface(f"{end.IP()}/{end.prefixLen}")
    if end.node.name not in addressed or end is not end.node.defaultIntf():
        return None
    text = end.node.params["ip"]
    if "/" not in text:
        raise UsageError(f"{end.node}: ip = {text}: has no prefix length; write {text}/{_LENGTH}")
    return parse_interface(text, end.node)


def _add_routes(end: Any, its_routes: Sequence[Route]) -> None:
    """Adds routes through the interface `end`, and saves them to be restored after it was down."""
    with open_netlink_socket(end.node) as channel:
        index = rtnetlink.get_link(channel, end.name).index
        requests = [rtnetlink.route(each.prefix, each.via, index, end.name) for each in its_routes]
        channel.ask(requests)
    end.setup = requests
