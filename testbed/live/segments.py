"""Divides a live network at its routers, so that unexplained packet loss can be located.

A segment is either one direction of a link between two routers, or a LAN: hosts, switches and links
that no router separates. Its name gives its location: "r0 to r2", or "between r2 and h3, h4".
"""

from collections import defaultdict
from collections.abc import Collection, Iterable

from testbed.emulator.network import Network
from testbed.live.layout import Layout, get_peer_node, natural_sort_key
from testbed.records.fidelity.packet_counts import Count
from topologies.formats.wiring import abbreviate_distinct_names


class Segments:
    def __init__(self, net: Network, layout: Layout, routers: Collection[str]) -> None:
        """Finds the segments between `routers`, the nodes that count the agents' datagrams."""
        graph = layout.graph
        self._neighbours: dict[tuple[str, str], str] = {}
        """Maps (router, attached subnet or link) to a node that the router reaches that way."""
        if layout.interface_targets is None:  # the network was built from the graph
            for name in routers:
                for other, link in graph.adjacent(name).items():
                    self._neighbours[name, link.side(name)] = other
            links = []
            for subnet in graph.subnets:
                first, *others = (host.name for host in graph.hosts_of(subnet.name))
                self._neighbours[subnet.router, subnet.name] = first
                links += [(first, other) for other in (subnet.router, *others)]
        else:
            for name in routers:
                for intf in filter(lambda each: each.link, net[name].intfList()):
                    self._neighbours[name, layout.interface_targets[name][intf.name]] = (
                        get_peer_node(intf).name
                    )
            links = [(link.intf1.node.name, link.intf2.node.name) for link in net.links]
        self._lans = _name_lans(links, routers, {host.name for host in layout.hosts})

    def get_host_segment(self, host: str) -> str:
        return self._lans.get(host, host)

    def get_link_segment(self, sender: str, receiver: str) -> str:
        return self._lans.get(sender) or self._lans.get(receiver) or f"{sender} to {receiver}"

    def get_input_segment(self, count: Count) -> str:
        """Returns the segment from which a router got these datagrams."""
        sender = self._neighbours.get((count.router, count.input), count.input)
        return self.get_link_segment(sender, count.router)

    def get_output_segment(self, count: Count) -> str:
        """Returns the segment into which a router forwarded these datagrams."""
        receiver = self._neighbours.get((count.router, count.output), count.output)
        return self.get_link_segment(count.router, receiver)


def _name_lans(
    links: Iterable[tuple[str, str]], routers: Collection[str], hosts: Collection[str]
) -> dict[str, str]:
    """Returns the name of the segment of each node that is not a router."""
    adjacent: defaultdict[str, set[str]] = defaultdict(set)
    for one, other in links:
        adjacent[one].add(other)
        adjacent[other].add(one)
    names: dict[str, str] = {}
    for start in adjacent.keys() - {*routers}:
        if start in names:
            continue
        lan_nodes, reached = [start], {start}
        for node in lan_nodes:  # a breadth-first search, which stops at routers
            lan_nodes += adjacent[node].difference(reached, routers)
            reached |= adjacent[node]
        border_routers = sorted(reached.difference(lan_nodes), key=natural_sort_key)
        members = abbreviate_distinct_names(
            sorted([node for node in lan_nodes if node in hosts] or lan_nodes, key=natural_sort_key)
        )
        name = (
            f"between {abbreviate_distinct_names(border_routers)} and {members}"
            if border_routers
            else f"among {members}"
        )
        names |= dict.fromkeys(lan_nodes, name)
    return names
