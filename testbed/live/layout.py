"""Finds the subnets, routers and core of a running network, and resolves the names of its hosts.

A network that Mininet has built is converted to a `Graph`, as it is for an experiment. That graph
only describes the structure. Packets still follow the network's own links, routes and rules.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Any, NamedTuple

from agents.options import suggest_names
from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network import Network
from testbed.emulator.network.links import open_netlink_socket
from testbed.errors import UsageError
from topologies.formats import wiring_graph
from topologies.formats.forwarding_hosts import find_forwarding_hosts
from topologies.formats.wiring import End, Kind, Wire, Wiring, abbreviate_distinct_names
from topologies.graph import Graph
from topologies.model.core_setting import apply_core, parse_core_names


class Layout(NamedTuple):
    """The structure of a running network, and the Mininet hosts on which the agents run."""

    graph: Graph
    """The structure. Packets are counted at this graph's routers."""
    hosts: list[Any]
    """Mininet's hosts, by node number."""
    addresses: list[str]
    """The hosts' IPv4 addresses, by node number."""
    interface_targets: dict[str, dict[str, str]] | None = None
    """The subnet or link that each interface leads to, by router and interface name. None if the
    network was built from `graph`."""
    agent_graph: Graph | None = None
    """The graph that defines the agents' node numbers, subnets and groups (the hosts of each branch
    of the network). None if `graph` defines them."""
    subnet_by_address: dict[str, str] | None = None
    """Maps each host's IP address to its subnet. None if the network was built from `graph`."""

    def renumber_hosts(self, agent_graph: Graph) -> Layout:
        """Returns this layout with the node numbers of `agent_graph`, which must have the same host
        names."""
        old_numbers = {host.name: node for node, host in enumerate(self.hosts)}
        nodes = [old_numbers[host.name] for host in agent_graph.hosts]
        return self._replace(
            hosts=[self.hosts[node] for node in nodes],
            addresses=[self.addresses[node] for node in nodes],
            agent_graph=agent_graph,
        )

    def with_core_of(self, routed: Graph) -> Layout:
        """Returns this layout with the core that was chosen automatically for `routed`, a graph
        that has the network's routes. If that core was named explicitly, nothing changes."""
        if not routed.core_is_chosen:
            return self
        core = routed.cores.intersection(self.graph.numbers)
        graph = replace(self.graph, core_routers=tuple(sorted(core)), chosen_core=core)
        return self._replace(graph=graph)

    def subnets(self) -> dict[str, list[int]]:
        """Returns the nodes of each subnet, by the subnet's name and by the name of each switch
        with hosts."""
        graph = self.agent_graph or self.graph
        nodes: defaultdict[str, list[int]] = defaultdict(list)
        for host in graph.hosts:
            nodes[host.subnet].append(host.node)
            if (router := graph.router_of(host)).switch:
                nodes[router.name].append(host.node)
        return {**nodes}


class HostNames:
    """Converts between the agents' node numbers and the names that users type."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self.names: list[str] = [host.name for host in layout.hosts]
        """The hosts' names, by node number."""
        self._sort_keys = [*map(natural_sort_key, self.names)]

    def sort_nodes(self, nodes: Iterable[int]) -> list[int]:
        """Sorts node numbers by host name. The numbers themselves are ordered by router."""
        return sorted(nodes, key=self._sort_keys.__getitem__)

    def list_names(self, nodes: Iterable[int]) -> list[str]:
        """Returns the sorted names of some nodes."""
        return [self.names[node] for node in self.sort_nodes(nodes)]

    def resolve_host(self, host: Any) -> int:
        """Returns the node number of a host, which is given as an object or by its name."""
        if str(host) not in self.names:
            raise UsageError(f"unknown host {host}; {suggest_names(str(host), self.names)}")
        return self.names.index(str(host))

    def resolve_nodes(self, names: Iterable[Any], *, routers: bool = False) -> set[int]:
        """Returns the node numbers of the named hosts and subnets. With `routers`, a router's name
        selects the hosts below that router."""
        graph = self._layout.agent_graph or self._layout.graph
        nodes_by_name = self._layout.subnets()
        if routers:
            for router in graph.numbers:
                nodes_by_name.setdefault(router, _list_nodes_below(graph, router))
        nodes_by_name |= {name: [node] for node, name in enumerate(self.names)}
        nodes: set[int] = set()
        for name in map(str, flatten_nodes((*names,))):
            if name not in nodes_by_name:
                hosts = abbreviate_distinct_names(self.list_names(range(graph.nodes)))
                subnets = abbreviate_distinct_names(subnet.name for subnet in graph.subnets)
                raise UsageError(
                    f"unknown host {name}; name hosts ({hosts}) or subnets ({subnets})"
                )
            nodes.update(nodes_by_name[name])
        return nodes


def _list_nodes_below(graph: Graph, router: str) -> list[int]:
    """Returns the nodes of a router's subtree or, in a graph with cycles, of its own subnets."""
    if not graph.has_cycles:
        return [*graph.below(router)]
    return [node for subnet in graph.subnets_of(router) for node in graph.span(subnet.name)]


def read_layout(net: Network, hosts: list[Any], core: Any, levels: Collection[int] = ()) -> Layout:
    """Returns the subnets, routers and core of a running network. `hosts` are the nodes that do not
    forward packets. `levels` are the hierarchy levels whose links must stay in the graph, so that
    their loss can be set. Raises `UsageError` or `GraphError`."""
    if net.graph is not None:
        graph = net.graph
        if changed := {host.name for host in hosts} ^ {host.name for host in graph.hosts}:
            raise UsageError(
                f"{abbreviate_distinct_names(sorted(changed))}: added or deleted; use a Topo to "
                "change the set of hosts"
            )
        graph = apply_core(graph, parse_core_names(core))
        ordered_hosts = [net[host.name] for host in graph.hosts]
        return Layout(graph, ordered_hosts, [str(host.address) for host in graph.hosts])
    # The network has no graph, so derive one from its nodes and links. Mininet allows host names
    # that a graph would reject, so the hosts get aliases.
    aliases = {f"h.{index}": host for index, host in enumerate(hosts)}
    wiring = _read_wiring(net, aliases)
    graph = wiring_graph.convert(wiring, "live", core, spanning_tree=False, levels=levels).graph
    ordered_hosts = [aliases.get(host.name) or net[host.name] for host in graph.hosts]
    if unconnected := [host.name for host in hosts if host not in ordered_hosts]:
        raise UsageError(
            f"{abbreviate_distinct_names(unconnected)}: not linked to the other hosts, or a router "
            "that does not forward; add a link, or set net.ipv4.ip_forward=1 there"
        )
    # Names that end in ".sw" belong to switches that the conversion has added.
    if any(each.name not in net and not each.name.endswith(".sw") for each in graph.routers):
        raise UsageError(
            "packets cannot be counted at a router or switch; begin its name with a letter"
        )
    routers = [net[router.name] for router in graph.routers if router.name in net]
    interface_targets = {
        router.name: _map_interface_sides(net, graph, router, ordered_hosts) for router in routers
    }
    addresses = [*map(_read_address, ordered_hosts)]
    subnets = {address: host.subnet for address, host in zip(addresses, graph.hosts, strict=True)}
    return Layout(graph, ordered_hosts, addresses, interface_targets, subnet_by_address=subnets)


def _read_wiring(net: Network, aliases: dict[str, Any]) -> Wiring:
    """Returns the network's nodes and links. Each host has its name from `aliases`."""
    nodes = [*net.hosts, *net.routers, *net.switches]
    names = {node: node.name for node in nodes} | {host: name for name, host in aliases.items()}
    kinds: dict[str, Kind] = {
        name: "host" if name in aliases else "switch" if node in net.switches else "router"
        for node, name in names.items()
    }
    links = dict.fromkeys(intf.link for node in nodes for intf in node.intfList() if intf.link)
    ends = [(link.intf1.node, link.intf2.node) for link in links]
    wires = [Wire(End(names[a]), End(names[b])) for a, b in ends if a in names and b in names]
    return Wiring(kinds, wires)


def select_routers(net: Network, forwarding: Collection[str]) -> set[str]:
    """Returns which of the nodes with IP forwarding (`forwarding`) are routers, because they join
    networks. The others count as hosts."""
    kinds = dict.fromkeys(net, "host") | dict.fromkeys(forwarding, "router")
    kinds |= {switch.name: "switch" for switch in net.switches}
    links = {intf.link for node in net.values() for intf in node.intfList() if intf.link}
    ends = ((link.intf1.node.name, link.intf2.node.name) for link in links)
    return {*forwarding} - find_forwarding_hosts(kinds, (e for e in ends if kinds.keys() >= {*e}))


def _read_address(host: Any) -> str:
    """Returns a host's IPv4 address. It asks the kernel, because scripts may also set addresses
    with shell commands."""
    with open_netlink_socket(host) as channel:
        addresses = rtnetlink.addresses(channel)
    addresses.pop(rtnetlink.LOOPBACK, None)
    assigned = [str(each.ip) for of_device in addresses.values() for each in of_device]
    if not assigned:
        raise UsageError(f"{host}: has no IPv4 address; give it one")
    return str(host.IP()) if host.IP() in assigned else assigned[0]


def _map_interface_sides(
    net: Network, graph: Graph, router: Any, hosts: list[Any]
) -> dict[str, str]:
    """Returns the "side" of each interface of a router: the subnet or link that it leads to."""
    sides = {node.name: host.subnet for node, host in zip(hosts, graph.hosts, strict=True)}
    sides |= {name: link.side(router.name) for name, link in graph.adjacent(router.name).items()}

    def find_side(intf: Any) -> str:
        """Searches breadth-first through switches for the nearest host or router."""
        queue = [get_peer_node(intf)]
        for node in queue:
            if node.name in sides:
                return sides[node.name]
            if node in net.switches:
                neighbours = {get_peer_node(each) for each in node.intfList() if each.link}
                queue += neighbours - {*queue, router}
        return str(intf.name)

    return {intf.name: find_side(intf) for intf in router.intfList() if intf.link}


def get_peer_node(intf: Any) -> Any:
    return (intf.link.intf2 if intf.link.intf1 is intf else intf.link.intf1).node


def flatten_nodes(nodes: tuple[Any, ...]) -> list[Any]:
    """Returns one list of nodes for arguments that are nodes or collections of nodes."""
    lists = (each if isinstance(each, list | tuple | set) else [each] for each in nodes)
    return [node for each in lists for node in each]


def natural_sort_key(name: str) -> list[Any]:
    """Returns a key that sorts h2 before h10."""
    return [int(part) if part.isdecimal() else part for part in re.split(r"(\d+)", name)]
