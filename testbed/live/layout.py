"""The subnets, routers and core of a running network, and the interfaces that lead to them.

A network that Mininet has built is converted as for experiments. Only its shape is taken: its own
links, routes and rules carry the packets.
"""

import re
from collections import defaultdict
from collections.abc import Collection
from dataclasses import replace
from typing import Any, NamedTuple

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network import Network
from testbed.emulator.network.links import channel_of
from testbed.errors import UsageError
from topologies.formats import wiring_graph
from topologies.formats.forwarding_hosts import find_forwarding_hosts
from topologies.formats.wiring import End, Kind, Wire, Wiring, abbreviate_distinct_names
from topologies.graph import Graph
from topologies.model.core_setting import apply_core, parse_core_names


class Layout(NamedTuple):
    graph: Graph
    """Its routers are those that count."""
    hosts: list[Any]
    """Mininet's hosts, by node number."""
    addresses: list[str]
    sides: dict[str, dict[str, str]] | None = None
    """Where each interface of each router leads. None if the network was built from the graph."""
    group: Graph | None = None
    """The graph with the agents' numbers, subnets and groups, if that is another one."""
    homes: dict[str, str] | None = None
    """With `sides`, the subnet of each host in `graph`, by the host's address."""

    def renumber_hosts(self, group: Graph) -> Layout:
        """Returns this layout with the node numbers of `group`, a graph with the same host
        names."""
        old = {host.name: node for node, host in enumerate(self.hosts)}
        nodes = [old[host.name] for host in group.hosts]
        hosts, addresses = [self.hosts[n] for n in nodes], [self.addresses[n] for n in nodes]
        return self._replace(hosts=hosts, addresses=addresses, group=group)

    def with_core_of(self, routed: Graph) -> Layout:
        """Returns this layout with the core that was chosen automatically for `routed`, a graph
        that has the network's routes. Any other core leaves the layout unchanged."""
        if not routed.core_is_chosen:
            return self
        core = routed.cores.intersection(self.graph.numbers)
        graph = replace(self.graph, core_routers=tuple(sorted(core)), chosen_core=core)
        return self._replace(graph=graph)

    def subnets(self) -> dict[str, list[int]]:
        """Returns the nodes of each subnet, by the subnet's name and by the name of each switch
        with hosts."""
        graph = self.group or self.graph
        nodes: defaultdict[str, list[int]] = defaultdict(list)
        for host in graph.hosts:
            nodes[host.subnet].append(host.node)
            if (router := graph.router_of(host)).switch:
                nodes[router.name].append(host.node)
        return {**nodes}


def read_layout(net: Network, hosts: list[Any], core: Any, levels: Collection[int] = ()) -> Layout:
    """Returns the subnets, routers and core of a running network. `hosts` are the nodes that do not
    forward. The graph gets the links of `levels`. Raises `UsageError` or `GraphError`."""
    if net.graph is not None:
        graph = net.graph
        if changed := {host.name for host in hosts} ^ {host.name for host in graph.hosts}:
            raise UsageError(
                f"{abbreviate_distinct_names(sorted(changed))}: added or deleted; use a Topo to "
                "change the set of hosts"
            )
        graph = apply_core(graph, parse_core_names(core))
        members = [net[host.name] for host in graph.hosts]
        return Layout(graph, members, [str(host.address) for host in graph.hosts])
    # A graph allows fewer names of hosts than Mininet does.
    aliases = {f"h.{place}": host for place, host in enumerate(hosts)}
    wiring = _read_wiring(net, aliases)
    graph = wiring_graph.convert(wiring, "live", core, spanning_tree=False, levels=levels).graph
    members = [aliases.get(host.name) or net[host.name] for host in graph.hosts]
    if outside := [host.name for host in hosts if host not in members]:
        raise UsageError(
            f"{abbreviate_distinct_names(outside)}: not linked to the other hosts, or a router "
            "that does not forward; add a link, or set net.ipv4.ip_forward=1 there"
        )
    if any(each.name not in net and not each.name.endswith(".sw") for each in graph.routers):
        raise UsageError(
            "packets cannot be counted at a router or switch; begin its name with a letter"
        )
    routers = [net[router.name] for router in graph.routers if router.name in net]
    sides = {router.name: _map_interface_sides(net, graph, router, members) for router in routers}
    addresses = [*map(_read_address, members)]
    homes = {address: host.subnet for address, host in zip(addresses, graph.hosts, strict=True)}
    return Layout(graph, members, addresses, sides, homes=homes)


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
    """Returns the names of the forwarding nodes that join networks. The others are hosts."""
    kinds = dict.fromkeys(net, "host") | dict.fromkeys(forwarding, "router")
    kinds |= {switch.name: "switch" for switch in net.switches}
    links = {intf.link for node in net.values() for intf in node.intfList() if intf.link}
    ends = ((link.intf1.node.name, link.intf2.node.name) for link in links)
    return {*forwarding} - find_forwarding_hosts(kinds, (e for e in ends if kinds.keys() >= {*e}))


def _read_address(host: Any) -> str:
    """Returns a host's IPv4 address. It asks the kernel, because scripts also set addresses by
    commands."""
    with channel_of(host) as channel:
        addresses = rtnetlink.addresses(channel)
    addresses.pop(rtnetlink.LOOPBACK, None)
    own = [str(each.ip) for of_device in addresses.values() for each in of_device]
    if not own:
        raise UsageError(f"{host}: has no IPv4 address; give it one")
    return str(host.IP()) if host.IP() in own else own[0]


def _map_interface_sides(
    net: Network, graph: Graph, router: Any, hosts: list[Any]
) -> dict[str, str]:
    """Returns the name of the subnet or link that each interface of a router leads to."""
    sides = {node.name: host.subnet for node, host in zip(hosts, graph.hosts, strict=True)}
    sides |= {name: link.side(router.name) for name, link in graph.adjacent(router.name).items()}

    def find_side(intf: Any) -> str:
        behind = [get_peer_node(intf)]
        for node in behind:  # it grows by the neighbours of switches
            if node.name in sides:
                return sides[node.name]
            if node in net.switches:
                behind += {get_peer_node(each) for each in node.intfList() if each.link} - {
                    *behind,
                    router,
                }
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
