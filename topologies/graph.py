"""A network as data: a tree of routers with hosts in subnets. It has addresses and numbers, and is
checked.

Every route is the only path in the tree. A subnet is `routed` (its router also forwards between its
hosts, without ARP) or `switched` (a plain LAN with ARP). The nodes of every subnet, and all nodes
below any router, have consecutive numbers. These ranges are the nested groups that a protocol sees.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import wraps
from ipaddress import IPv4Network
from typing import Any, get_type_hints

from topologies.parts.checks import check
from topologies.parts.elements import (
    PERFECT,
    GraphError,
    Host,
    Impairment,
    Link,
    Router,
    Subnet,
    bridge_device,
    host_device,
    link_device,
    mac_of,
    router_port,
    suggest_names,
)
from topologies.parts.impairments import of_links, parse
from topologies.parts.layout import lay_out
from topologies.parts.parameters import (
    DelayOfAccess,
    DelayOfCore,
    Domain,
    Hosts,
    HostsPerSubnet,
    Lan,
    LanKind,
    LinkLoss,
    OfAccess,
    OfAccessUp,
    OfCore,
    OfCoreUp,
    OfSingleLinks,
    ReceiverLoss,
    WhereLost,
    checked,
    fill,
    sizes,
)
from topologies.parts.radio import Field, in_grid, scattered
from topologies.parts.routes import Route, routes, unreachable
from topologies.parts.tree import Tree

__all__ = [
    "PERFECT",
    "DelayOfAccess",
    "DelayOfCore",
    "Domain",
    "Graph",
    "GraphError",
    "Host",
    "Hosts",
    "HostsPerSubnet",
    "Impairment",
    "Lan",
    "LanKind",
    "Link",
    "LinkLoss",
    "OfAccess",
    "OfAccessUp",
    "OfCore",
    "OfCoreUp",
    "OfSingleLinks",
    "RadioShape",
    "ReceiverLoss",
    "Route",
    "Router",
    "Shape",
    "Subnet",
    "WhereLost",
    "bridge_device",
    "checked",
    "host_device",
    "impaired",
    "in_grid",
    "link_device",
    "mac_of",
    "of_links",
    "router_port",
    "scattered",
    "sizes",
    "topology",
]


@dataclass(frozen=True)
class Graph(Tree):
    """A checked network; raises GraphError when its parts do not make one."""

    def __post_init__(self) -> None:
        check(self)

    def __hash__(self) -> int:
        # It does not include the hosts, because caches compute this hash for each group and router.
        return hash((self.name, self.nodes, self.lan))

    @classmethod
    def grow(
        cls,
        name: str,
        routers: Sequence[Router],
        sizes: Sequence[tuple[str, int]],
        *,
        receive: Impairment = PERFECT,
        send: Impairment = PERFECT,
        across: Impairment = PERFECT,
        across_up: Impairment | None = None,
        lan: Lan = "routed",
    ) -> Graph:
        """Makes a network from a tree of routers and, for each subnet, a pair (router, number of
        hosts).

        `receive` impairs the way into every host, `send` the way out of it, and `across` every link
        of two routers in both directions. `across_up` replaces it in the direction of the core.
        """
        return cls(name, *lay_out(routers, sizes, receive, across, send, across_up), lan)

    def routes(self, router: str) -> list[Route]:
        """A router's static routes: one for each router below it, and a default route upwards.

        Its own subnets and links need none, because they are connected. See also `unreachable`.
        """
        return routes(self, router)

    def unreachable(self, router: str) -> list[IPv4Network]:
        """The blocks that a router must refuse if it has no better route, see
        `topologies.parts.routes`."""
        return unreachable(self, router)


Shape = tuple[Sequence[Router], Sequence[Router]]
"""All routers of a topology, and the routers that have a subnet. A router with two subnets is
listed twice."""
RadioShape = tuple[Sequence[Router], Sequence[Router], Field]
"""The same, and a function that says who is near whom."""


def topology(shape: Callable[..., Shape | RadioShape]) -> Callable[..., Graph]:
    """Makes the `build` of a topology from a function that gives its routers.

    The function takes only the parameters of this topology. `build` also takes the parameters that
    all topologies have, see `_grown`.
    """
    hosts, *common = list(inspect.signature(_grown).parameters.values())[2:]
    own = inspect.signature(shape).parameters
    signature = inspect.Signature([hosts, *own.values(), *common])

    @wraps(shape)
    def build(*args: Any, **kwargs: Any) -> Graph:
        values = fill(build, signature.bind(*args, **kwargs).arguments)
        made = shape(**{name: values.pop(name) for name in own})
        graph = _grown(shape.__module__.rpartition(".")[2], made[:2], **values)
        return replace(graph, near=made[2](graph.nodes)) if len(made) > 2 else graph

    build.__signature__ = signature  # type: ignore[attr-defined]
    build.__annotations__ = {
        **get_type_hints(_grown, include_extras=True),
        **get_type_hints(shape, include_extras=True),
        "return": Graph,
    }
    return build


def _grown(
    name: str,
    shape: Shape,
    hosts: Hosts = None,
    hosts_per_subnet: HostsPerSubnet = None,
    loss_ratio: ReceiverLoss = 0.0,
    loss: WhereLost = "end_to_end",
    link_loss_ratio: LinkLoss = 0.0,
    access_delay_ms: DelayOfAccess = 0.0,
    core_delay_ms: DelayOfCore = 0.0,
    access: OfAccess = "",
    access_up: OfAccessUp = "",
    core: OfCore = "",
    core_up: OfCoreUp = "",
    lan: LanKind = "routed",
    links: OfSingleLinks = "",
) -> Graph:
    routers, edges = shape
    members = sizes(hosts, hosts_per_subnet, len(edges))
    impairments = of_links(
        *(loss_ratio, loss, link_loss_ratio, access_delay_ms, core_delay_ms),
        *(access, access_up, core, core_up),
    )
    subnets = [(edge.name, size) for edge, size in zip(edges, members, strict=True)]
    return impaired(Graph.grow(name, routers, subnets, **impairments, lan=lan), links)


def impaired(graph: Graph, links: str, loss_ratio: float = 0.0) -> Graph:
    """The graph with other impairments of single links, see `OfSingleLinks`, and with more loss on
    the way into every host. Raises GraphError."""
    if not (links or loss_ratio):
        return graph
    hosts = {host.name: host for host in graph.hosts}
    uplinks = {link.lower: link for link in graph.links}
    for part in filter(None, (each.strip() for each in links.split(";"))):
        name, _, text = part.partition(" ")
        change = parse(text)
        if host := hosts.get(name):
            receive, send = (replace(way, **change) for way in (host.receive, host.send))
            hosts[name] = replace(host, receive=receive, send=send)
        elif link := uplinks.get(name):
            down, up = (replace(way, **change) for way in (link.down, link.up))
            uplinks[name] = replace(link, down=down, up=up)
        else:
            raise GraphError(
                f"links: no link above {name!r}; {suggest_names(name, (*uplinks, *hosts))}"
            )
    for name, host in hosts.items() if loss_ratio else ():
        lost = 1 - (1 - host.receive.loss_ratio) * (1 - loss_ratio)
        hosts[name] = replace(host, receive=replace(host.receive, loss_ratio=lost))
    return replace(graph, hosts=tuple(hosts.values()), links=tuple(uplinks.values()))
