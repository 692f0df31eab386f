"""Random trees of routers, with subnets anywhere in them, a walk along the routes, and a Topo."""

from __future__ import annotations

from ipaddress import IPv4Address
from typing import Any

from hypothesis import strategies as st
from mininet.topo import Topo

from topologies.formats.mininet_topo import extract_wiring
from topologies.formats.wiring_graph import convert
from topologies.graph import Graph, Impairment, Router, link_device

LOSS = st.sampled_from([0.0, 0.1, 0.5, 1.0])


@st.composite
def graphs(draw: st.DrawFn) -> Graph:
    routers = [Router("r0", 0, None)]
    for place in range(1, draw(st.integers(1, 12))):
        parent = draw(st.sampled_from(routers))
        routers.append(Router(f"r{place}", parent.level + 1, parent.name))
    names = [router.name for router in routers]
    sizes = draw(
        st.lists(st.tuples(st.sampled_from(names), st.integers(1, 9)), min_size=2, max_size=10)
    )
    return Graph.grow(
        "random",
        routers,
        sizes,
        receive=Impairment(loss_ratio=draw(LOSS)),
        across=Impairment(loss_ratio=draw(LOSS)),
    )


def forward(graph: Graph, router: str, address: IPv4Address) -> str | None:
    """What a router does with a datagram, as the kernel: the next router, or None for here.

    Raises LookupError where it would say unreachable.
    """
    table, unreachable = _table(graph, router)
    found = [
        (prefix.prefixlen, None if address == own else way)
        for prefix, way, own in table
        if address in prefix
    ]
    best = max((length for length, _ in found), default=-1)
    refused = max((n.prefixlen for n in unreachable if address in n), default=-1)
    if best < refused or best < 0:
        raise LookupError(f"{router} has no route to {address}")
    ways = {way for length, way in found if length == best}
    assert len(ways) == 1, f"{router} has two routes to {address}: {ways}"
    return ways.pop()


_TABLES = {}
"""By a graph's id and a router: the graph, so that no other gets its id, and the router's table."""


def _table(graph, router):
    """The ways of a router, each with its own address there, and the prefixes that it refuses."""
    if (id(graph), router) not in _TABLES:
        ways = [(subnet.prefix, None, None) for subnet in graph.subnets_of(router)]
        for link in graph.links:
            if router == link.upper:
                ways.append((link.prefix, link.lower, link.upper_address))
            elif router == link.lower:
                ways.append((link.prefix, link.upper, link.lower_address))
        ways += [
            (route.network, _neighbour(graph, router, route.device), None)
            for route in graph.routes(router)
        ]
        _TABLES[id(graph), router] = graph, (ways, [*graph.unreachable(router)])
    return _TABLES[id(graph), router][1]


def _neighbour(graph: Graph, router: str, device: str) -> str:
    for link in graph.links:
        if router == link.upper and device == link_device(link, "upper"):
            return link.lower
        if router == link.lower and device == link_device(link, "lower"):
            return link.upper
    raise AssertionError(f"{router} has no {device}")


def campus(**uplink: Any) -> Topo:
    """c1 above d1 and d2; d1 above a1 and a2, d2 above a3. Each of these three has a subnet."""
    topo = Topo()
    for router in ("a1", "a2", "a3", "c1", "d1", "d2"):
        topo.addHost(router, ip=None)
    ends = {"params1": {"ip": "172.16.1.1/24"}, "params2": {"ip": "172.16.1.2/24"}}
    topo.addLink("c1", "d1", **ends, **uplink)
    topo.addLink("c1", "d2")
    for place, above in enumerate(("d1", "d1", "d2"), 1):
        router, switch = f"a{place}", topo.addSwitch(f"s{place}")
        topo.addLink(above, router)
        topo.addLink(router, switch, params1={"ip": f"10.1.{place}.254/24"})
        for host in (1, 2):
            topo.addLink(topo.addHost(f"h{place}{host}", ip=f"10.1.{place}.{host}/24"), switch)
    return topo


def read(topo, name, core=""):
    """The Graph of a Mininet Topo."""
    return convert(extract_wiring(topo), name, core).graph
