"""Any connected graph of routers, as a topology describes it, and its spanning tree.

The spanning tree has the shortest paths from its root. It orders the hosts and the addresses, and
IP multicasts follow it, except between the regions of a table.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from agents.options import LISTED, suggest_names
from topologies.links.impairments import PERFECT, Impairment
from topologies.model.core_setting import parse_core_names
from topologies.model.elements import Edge, Router
from topologies.model.errors import GraphError
from topologies.model.next_hops import compute_link_cost
from topologies.model.weights import divide_in_proportion
from topologies.parameters.signature import Metric, Sizes, sizes

MOST_ROUTERS = 2000
"""The table of next hops grows like the square of the routers; for so many it takes half a minute.
The largest network of the Topology Zoo has 754."""


@dataclass(frozen=True, slots=True)
class Site:
    """The location of one subnet. A router can have any number of sites."""

    router: str
    weight: float = 1.0
    """Its relative number of hosts. If this rounds to 0 hosts, the site gets no subnet."""
    hosts: int | None = None
    """A fixed number of hosts instead. Then every site must have one."""
    receive: Impairment | None = None
    send: Impairment | None = None
    """`receive` and `send` impair its hosts' links. Unset fields are inherited from the network."""


@dataclass(frozen=True, slots=True)
class Mesh:
    """Routers and the links between them, with or without cycles. All routers must be connected."""

    routers: Sequence[Router]
    """Their `level` and `parent` are ignored."""
    edges: Sequence[Edge]
    sites: Sequence[Site] | None = None
    """By default, each router has one site. A router or its name stands for a `Site` there."""
    core: Sequence[str] = ()
    """The routers of the core, also as "c1,c2". A packet counts once, where it leaves the core. If
    empty, the testbed chooses the core, if the network has one."""
    routing: Metric = "delay"
    name: str | None = None
    """Defaults to the name of the topology's file."""
    root: str | None = None
    """The root of the spanning tree. Defaults to the first router of the core, or else the centre
    of the graph."""
    hosts: int | None = None
    """The default number of hosts. None means 4 per site."""

    def __post_init__(self) -> None:
        check_items("routers", self.routers, "name", 'Router("a")')
        check_items("edges", self.edges, "forward", 'Edge("a", "b")')
        places: Sequence[Site | Router | str] = (
            self.sites if isinstance(self.sites, Sequence) else ()
        )
        if any(isinstance(place, Router | str) for place in places):
            object.__setattr__(self, "sites", [*map(_make_site, places)])
        check_items("sites", self.sites, "router", 'Site("a")')
        names = {router.name for router in self.routers}
        # "AB" is also a sequence of the routers A and B.
        if isinstance(self.core, str) and (self.core in names or not names >= {*self.core}):
            object.__setattr__(self, "core", parse_core_names(self.core))


def _make_site(place: Site | Router | str) -> Site:
    if isinstance(place, Router):
        return Site(place.name)
    return Site(place) if isinstance(place, str) else place


def check_items(what: str, items: object, attribute: str, example: str) -> None:
    """Raises GraphError if one of a user's `items` lacks `attribute`. The message calls the list
    `what`, and shows `example` as a correct item."""
    for item in items if isinstance(items, Collection) else ():
        if not hasattr(item, attribute):
            raise GraphError(f"{what}: {item!r} has the wrong type; write each like {example}")


def build_spanning_tree(mesh: Mesh) -> list[Router]:
    """Returns the routers with their levels and parents. Raises GraphError if they are not one
    network."""
    import networkx as nx  # it takes 0.2 s, and trees do not need it

    _check_mesh(mesh)
    graph = nx.Graph()
    graph.add_nodes_from(router.name for router in mesh.routers)
    for edge in mesh.edges:
        delay_ms = (edge.forward or PERFECT).delay_ms
        graph.add_edge(edge.a, edge.b, weight=compute_link_cost(delay_ms, mesh.routing))
    largest = max(nx.connected_components(graph), key=len)
    if loose := [name for name in graph if name not in largest]:
        more = f" and {len(loose) - LISTED} more" if len(loose) > LISTED else ""
        raise GraphError(
            f"routers {', '.join(loose[:LISTED])}{more}: not connected to the other "
            f"{len(largest)}; add a link, or remove them"
        )
    # The least name, so that the root does not depend on the order of a set.
    root = mesh.root or next(iter(mesh.core), None) or min(nx.center(graph, usebounds=True))
    paths = nx.single_source_dijkstra_path(graph, root)
    return [
        replace(router, level=len(path) - 1, parent=path[-2] if path[1:] else None)
        for router in mesh.routers
        for path in [paths[router.name]]
    ]


def _check_mesh(mesh: Mesh) -> None:
    if not 1 <= len(mesh.routers) <= MOST_ROUTERS:
        raise GraphError(
            f"{len(mesh.routers)} routers: the number must be from 1 to {MOST_ROUTERS}"
        )
    names = Counter(router.name for router in mesh.routers)
    repeated, times = names.most_common(1)[0]
    if times > 1:
        raise GraphError(f"router name {repeated}: given {times} times; make each unique")
    if "up" in names:
        raise GraphError("router name up: reserved for a router's parent; choose another")
    used: dict[str, Sequence[str | Router]] = {
        "link": [end for edge in mesh.edges for end in (edge.a, edge.b)],
        "site": [site.router for site in mesh.sites or ()],
        "core": mesh.core,
        "root": [mesh.root] if mesh.root else [],
    }
    for what, routers in used.items():
        for name in routers:
            if isinstance(name, Router):
                raise GraphError(
                    f"{what}: expected a name, but got a Router object; write {name.name!r}"
                )
            if name not in names:
                raise GraphError(f"{what}: no router {name!r}; {suggest_names(name, names)}")
    joined = set()
    for edge in mesh.edges:
        ends = frozenset((edge.a, edge.b))
        if len(ends) == 1 or ends in joined:
            raise GraphError(
                f"link {edge.a}-{edge.b}: a link must connect two different routers, and must not "
                "be repeated"
            )
        joined.add(ends)


def distribute_hosts(
    mesh: Mesh, hosts: int | None, hosts_per_subnet: Sizes | None
) -> list[tuple[Site, int]]:
    """Returns each site that gets hosts, with its number of hosts. Raises GraphError."""
    sites = [Site(router.name) for router in mesh.routers] if mesh.sites is None else mesh.sites
    fixed = [site.hosts for site in sites if site.hosts is not None]
    if 0 < len(fixed) < len(sites):
        raise GraphError(f"{len(fixed)} of {len(sites)} sites have `hosts`; set it for all or none")
    if fixed or hosts_per_subnet is not None:
        numbers = sizes(hosts, fixed if hosts_per_subnet is None else hosts_per_subnet, len(sites))
    else:
        for site in sites:
            if not 0 <= site.weight < math.inf:
                raise GraphError(
                    f"site {site.router}: weight {site.weight}; use a non-negative number"
                )
        if not any(site.weight for site in sites):
            raise GraphError(
                "no site has a weight above 0, so no router has hosts; set a positive weight"
            )
        hosts = (mesh.hosts or 4 * len(sites)) if hosts is None else hosts
        numbers = divide_in_proportion(hosts, [site.weight for site in sites])
    return [(site, number) for site, number in zip(sites, numbers, strict=True) if number]


def count_subnets_by_router(mesh: Mesh, hosts_per_subnet: Sizes | None) -> Counter[str]:
    """Returns the number of subnets that each router would have with enough hosts. It ignores the
    actual size, so that all sizes of an experiment get the same core."""
    if mesh.sites is None:
        return Counter(router.name for router in mesh.routers)
    return Counter(
        site.router
        for site in mesh.sites
        if hosts_per_subnet is not None or (site.weight if site.hosts is None else site.hosts)
    )
