"""IP multicast by rules of nftables: static trees in the routers, and counters.

Each router has a rule for each of its sides, which sends a copy of a multicast there (`dup` of
nftables), and a set for each group with the sides that have members. No packet is copied back to
the side that it came from, and in a table of regions none is copied from one link to another. This
needs neither multicast routing, which many kernels lack, nor privileges outside the lab.
Multicast routing is also limited to 32 interfaces per router. Each copy is counted, because each
adds traffic to a link. A broadcast is a multicast to the subnet with a TTL of 1, because a host's
/32 address has no broadcast address.

The rules copy a packet before the kernel looks for a route, and drop the packet itself. A copy has
a TTL that is lower by 1, and leaves through the output hook like a packet of the router's own. Its
mark says through which device the packet came
(`testbed.records.fidelity.multicast_reach.assign_marks`), so that other rules can count or drop it.

If a host's own subnet belongs to the group, the host sends the packet directly, and the bridge
sends it to every port. Otherwise the host sends it to its gateway. So no host gets packets of a
group that it does not belong to. The routers drop the hosts' IGMP reports, which the bridge would
send to all hosts.

If a link is down, the router neither makes nor counts the copies for it. There would have been at
most as many copies as multicasts that arrived at the router during that time: see `withhold` and
`resume`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Protocol

from agents import groups
from agents.address_table import PORT
from testbed.emulator.kernel import bridge_hooks, namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.errors import TestbedError
from testbed.records.fidelity import multicast_reach
from testbed.records.fidelity.multicast_reach import device_names as devices
from testbed.records.fidelity.packet_counts import MulticastCounts
from topologies.graph import Graph
from topologies.model.elements import bridge_device, host_device, router_port

TABLE = "testbed_multicast"
PREFIX = IPv4Network((groups.BASE, 14))

Port = tuple[str, str, str]
"""A router, one of its sides, and the link there: a host's name, or "" if there is only one."""

_PRIORITY = -300
"""The same as in `testbed.emulator.counters.routers`: before all rules that drop packets."""


class WithInterfaces(Protocol):
    """The parts of a node that this needs: the descriptor of its network namespace, and its
    interfaces."""

    @property
    def netns(self) -> int: ...

    def intf(self, intf: str) -> Any: ...


class Nodes(Protocol):
    """The part of a network that this needs: its nodes by name."""

    def get(self, name: str) -> WithInterfaces: ...


class Multicast:
    """The trees of a network that is up. They end with its namespaces."""

    def __init__(
        self, net: Nodes, graph: Graph, sides: Mapping[str, Mapping[str, str]] | None = None
    ) -> None:
        """Installs the routers' multicast rules and the hosts' routes. For a network that was not
        built from the graph, `sides` maps each router's devices to where they lead, and hosts get
        no routes. Raises `TestbedError` if nftables refuses the rules."""
        self._graph = graph
        self._nft: dict[str, Nft] = {}
        self._down: dict[Port, int] = {}
        """For each port, the number of copies that were due when its link went down."""
        self._withheld: dict[tuple[str, str], int] = {}
        try:
            if sides is not None:
                for name, own in sides.items():
                    self._nft[name] = Nft(net.get(name).netns)
                    self._nft[name].change(_format_copy_rules(graph, name, own))
                return
            for router in graph.routers:
                self._configure_router(router.name, net.get(router.name).netns)
            for host in graph.hosts:
                self._add_host_routes(host.node, net.get(host.name))
        except (OSError, NftError) as error:
            self.close()
            raise TestbedError(
                f"IP multicast: {error}; it needs a kernel with nf_tables and nft_dup_ipv4"
            ) from error

    def close(self) -> None:
        """Closes the sockets that read the counters."""
        for nft in self._nft.values():
            nft.close()

    def read(self, router: str) -> MulticastCounts:
        """Returns a router's counts of multicasts and their copies so far."""
        fanned = self._read_counts(router)
        return replace(fanned, withheld=self._count_missed_copies(router, fanned))

    def _read_counts(self, router: str) -> MulticastCounts:
        names = devices(self._graph, router)
        inputs = dict(enumerate(names.values(), 1))
        return MulticastCounts(
            {
                (names[came], _parse_group_number(to)): packets
                for (came, to), packets in self._read_set(router, "arrived").items()
            },
            {
                (names[came], _parse_group_number(to)): packets
                for (came, to), packets in self._read_set(router, "ended").items()
            },
            {
                (inputs[mark], names[went]): packets
                for (mark, went), packets in self._read_set(router, "forwarded").items()
            },
        )

    def withhold(self, ports: Sequence[Port]) -> None:
        """Starts to count the multicast copies that these ports will miss. Call it before their
        links go down."""
        for router, router_ports in _group_by_router(ports).items():
            fanned = self._read_counts(router)
            self._down |= {
                port: self._count_expected_copies(port, fanned)
                for port in router_ports
                if port not in self._down
            }

    def resume(self, ports: Sequence[Port]) -> None:
        """Stops counting the multicast copies that these ports miss. Call it when their links are
        up again."""
        for router, router_ports in _group_by_router(ports).items():
            fanned = self._read_counts(router)
            for port in router_ports:
                if port in self._down:
                    missed = self._count_expected_copies(port, fanned) - self._down.pop(port)
                    self._withheld[port[:2]] = self._withheld.get(port[:2], 0) + missed

    def _count_expected_copies(self, port: Port, fanned: MulticastCounts) -> int:
        """Returns how many multicast copies a port should have got so far, given its router's
        counts `fanned`."""
        router, side, _ = port
        if side in (subnet.name for subnet in self._graph.subnets_of(router)):
            return multicast_reach.count_flooded(self._graph, side, fanned)
        return multicast_reach.expected_copies(self._graph, router, side, fanned)

    def _count_missed_copies(self, router: str, fanned: MulticastCounts) -> dict[str, int]:
        """Returns an upper bound for the copies that links have missed while down, by the router's
        side."""
        by_side = dict.fromkeys(multicast_reach.list_sides(self._graph, router), 0)
        by_side |= {side: missed for (at, side), missed in self._withheld.items() if at == router}
        for port, before in self._down.items():
            if port[0] == router:
                by_side[port[1]] += self._count_expected_copies(port, fanned) - before
        return by_side

    def _read_set(self, router: str, name: str) -> dict[tuple[Any, str], int]:
        listed = self._nft[router].listed(f"set ip {TABLE} {name}")
        return _parse_set_counts(listed)

    def _configure_router(self, router: str, netns: int) -> None:
        with namespaces.in_netns(netns), NetlinkSocket(router) as channel:
            for subnet in self._graph.subnets_of(router):
                device = bridge_device(subnet)
                index = rtnetlink.get_link(channel, device).index
                channel.ask([rtnetlink.disable_snooping(index, device)])
        nft = self._nft[router] = Nft(netns)
        nft.change(_format_copy_rules(self._graph, router) + _format_igmp_rule(self._graph, router))

    def _add_host_routes(self, node: int, own: WithInterfaces) -> None:
        """Adds a host's multicast routes: direct for groups with its own subnet, through the
        gateway for all others."""
        host = self._graph.hosts[node]
        subnet = self._graph.subnet(host.subnet)
        near = [groups.ALL, multicast_reach.list_subnets(self._graph).index(subnet.name) + 1]
        name = host_device(host)
        with namespaces.in_netns(own.netns), NetlinkSocket(host.name) as channel:
            index = rtnetlink.get_link(channel, name).index
            requests = [
                rtnetlink.route(IPv4Network(groups.address(group)), None, index, name)
                for group in near
            ]
            requests.append(rtnetlink.route(PREFIX, subnet.gateway, index, name))
            channel.ask(requests)
        interface = own.intf(name)
        interface.setup = (*interface.setup, *requests)  # the kernel forgets routes at `down`


def _group_by_router(ports: Sequence[Port]) -> dict[str, list[Port]]:
    by_router: dict[str, list[Port]] = {}
    for port in ports:
        by_router.setdefault(port[0], []).append(port)
    return by_router


def _format_copy_rules(graph: Graph, router: str, names: Mapping[str, str] | None = None) -> str:
    """Returns the commands for the rules that copy and count multicasts at a router."""
    names = names or devices(graph, router)
    marks = multicast_reach.assign_marks(names)
    numbers = {side: marks[device] for device, side in names.items()}
    subnets = {subnet.name for subnet in graph.subnets_of(router)}
    local = ", ".join(f'"{device}"' for device, side in names.items() if side in subnets)
    with_members = multicast_reach.find_member_sides(graph, router, groups.ALL)
    copies = {}
    for device, side in names.items():
        if side in with_members:
            inputs = f'!= "{device}"'
            if graph.is_table_of_regions and local and side not in subnets:
                inputs = f"{{ {local} }}"
            copies[marks[device]] = f'iifname {inputs} dup to ip daddr device "{device}"\n'
    chains = [f"chain to_{mark} {{\n{copy}drop\n}}\n" for mark, copy in copies.items()]
    ways = [f"{groups.address(groups.ALL)} : goto to_all"]
    for group in multicast_reach.list_groups(graph)[1:]:
        (side,) = multicast_reach.find_member_sides(graph, router, group)
        ways.append(f"{groups.address(group)} : goto to_{numbers[side]}")
    came = [f'"{device}" : {mark}' for device, mark in marks.items()]
    keyed = f"size {len(names) * len(ways)}; flags dynamic; counter;"
    return f"""table ip {TABLE}
delete table ip {TABLE}
table ip {TABLE} {{
set arrived {{ typeof iifname . ip daddr; {keyed} }}
set ended {{ typeof iifname . ip daddr; {keyed} }}
set forwarded {{ typeof meta mark . oifname; size {len(names) ** 2}; flags dynamic; counter; }}
{"".join(chains)}chain to_all {{
{"".join(copies.values())}drop
}}
chain arriving {{
ip ttl 1 udp dport {PORT} update @ended {{ iifname . ip daddr }}
ip ttl 1 drop
udp dport {PORT} update @arrived {{ iifname . ip daddr }}
meta mark set iifname map {{ {", ".join(came)} }}
ip daddr vmap {{ {", ".join(ways)} }}
drop
}}
chain came {{
type filter hook prerouting priority {_PRIORITY};
ip daddr {PREFIX} goto arriving
}}
chain went {{
type filter hook output priority {_PRIORITY};
{multicast_reach.COPIED} udp dport {PORT} update @forwarded {{ meta mark . oifname }}
}}
}}
"""


def _format_igmp_rule(graph: Graph, router: str) -> str:
    """Returns the commands for the rule that drops the IGMP reports of a router's hosts."""
    family = bridge_hooks.detect_family()
    subnets = graph.subnets_of(router)
    ports = [router_port(host) for subnet in subnets for host in graph.hosts_of(subnet.name)]
    rule = "ip protocol igmp drop"
    chains = bridge_hooks.format_chains(family, "reports", "prerouting", _PRIORITY, ports, rule)
    table = f"table {family} {TABLE}"
    return f"{table}\ndelete {table}\n{table} {{\n{chains}}}\n"


def _parse_group_number(address: str) -> int:
    return int(IPv4Address(address)) - groups.BASE


def _parse_set_counts(objects: list[dict[str, Any]]) -> dict[tuple[Any, str], int]:
    """Returns the packets of each element of a listed set, by the two parts of its key."""
    counts = {}
    for each in objects:
        for element in each.get("set", {}).get("elem", []):
            first, second = element["elem"]["val"]["concat"]
            counts[first, second] = element["elem"]["counter"]["packets"]
    return counts
