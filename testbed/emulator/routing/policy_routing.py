"""The routing rules by which the kernel follows the static paths of a graph, see ip-rule(8).

A router has a table for each neighbour, with a default route to that neighbour. Where a static path
differs from the router's main table, a rule selects such a table. A second rule refuses the same
packets. Without it they would fall through to the main table while their link is down.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Network
from itertools import pairwise, product

from testbed.emulator.kernel.routing import Rule
from topologies.graph import Graph, Link, Route, bridge_device
from topologies.model.routes import DEFAULT

_FIRST_TABLE = 256
"""The kernel's own tables have lower numbers."""


def list_tables(graph: Graph, router: str) -> Iterator[tuple[int, Route]]:
    """Yields the number and the only route of each routing table that a router has besides the main
    one."""
    for neighbour, link in graph.adjacent(router).items() if graph.static_paths else ():
        via = link.lower_address if router == link.upper else link.upper_address
        yield _FIRST_TABLE + graph.numbers[neighbour], Route(DEFAULT, via, link.device(router))


def compute_rules(
    graph: Graph, avoided: frozenset[Link] = frozenset()
) -> defaultdict[str, set[Rule]]:
    """Returns the routing rules of each router while the routes go around the `avoided` links."""
    by_router: defaultdict[str, set[Rule]] = defaultdict(set)
    for senders, receivers, routers in graph.static_paths:
        if graph.path(senders[0], receivers[0], avoided) != routers:
            continue
        main = graph.next_hops(avoided)
        shortest = [main.targets[main.target_of[node]].hops for node in receivers]
        flows = [
            *product(
                _find_covering_prefixes(graph, senders), _find_covering_prefixes(graph, receivers)
            )
        ]
        incoming = bridge_device(graph.subnet(graph.hosts[senders[0]].subnet))
        for here, there in pairwise(routers):
            hop = graph.numbers[there]
            if any(hops[graph.numbers[here]] != hop for hops in shortest):
                by_router[here] |= {Rule(*flow, incoming, _FIRST_TABLE + hop) for flow in flows}
            incoming = graph.link(here, there).device(there)
    return by_router


def _find_covering_prefixes(graph: Graph, nodes: Sequence[int]) -> list[IPv4Network]:
    """Returns prefixes that cover these nodes of one subnet, and no others."""
    subnet = graph.hosts[nodes[0]].subnet
    if len(nodes) == len(graph.span(subnet)):
        return [graph.subnet(subnet).prefix]
    return [IPv4Network(int(graph.hosts[node].address)) for node in nodes]
