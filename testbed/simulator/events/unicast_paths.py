"""The path of a datagram between two nodes of a graph: loss, delay, and the counts.

All runs on a graph share a `Network`. Each run has `Paths` of its own, with a random source for
each impaired port. The source depends on the run's seed and the port's name, so editing one link
does not change the draws of the others. A datagram passes the ports in order. If a link loses it,
the routers behind that link do not count it. If it is corrupted, it goes on to its receiver, whose
UDP checksum detects that.

`topologies.links.link_model` is the model of a port. If a port has a queue, datagrams move
along these paths step by step, see `testbed.simulator.events.queues`.
"""

from collections.abc import Sequence
from functools import cache, lru_cache, partial
from itertools import pairwise, permutations

from agents.api import NodeId, View
from agents.groups import subnets as spans_of
from agents.seeds import derive
from testbed.simulator.events.hashed_links import Tickets
from testbed.simulator.events.hops import AT_ONCE, Crossing, cross_port
from testbed.simulator.events.multicast_paths import Branch, Counter, Tree, build_tree
from testbed.simulator.events.traffic import Traffic, Way
from topologies.graph import Graph, GraphError, Impairment, Link
from topologies.links import impairment_effects, ticket_draws
from topologies.links.link_model import LinkModel

CACHED_WAYS = 1 << 16
"""So many ways are kept from run to run: all between 256 subnets, in 20 MB."""


class Network:
    """A graph, prepared for the simulator."""

    def __init__(self, graph: Graph) -> None:
        impairments = graph.impairments()
        self.slow = impairment_effects.any_has_effect(impairments, "delays", "throttles")
        """Whether some link delays packets."""
        self.queued = any(map(_has_queue, impairments))
        """Whether some link has a rate or a limit."""
        hosts = (name for host in graph.hosts for name in (host.name, f"{host.name}>"))
        links = ((link.upper, link.lower) for link in graph.links)
        ways = (f"{a}>{b}" for upper, lower in links for a, b in ((upper, lower), (lower, upper)))
        self.ports = frozenset((*hosts, *ways))
        self.graph = graph
        groups = [graph.groups(node) for node in range(graph.nodes)]
        spans = spans_of(groups)
        self.views = tuple(View(node, nested, spans) for node, nested in enumerate(groups))
        subnets = {subnet.name: index for index, subnet in enumerate(graph.subnets)}
        self.subnets = len(subnets)
        self.home = [subnets[host.subnet] for host in graph.hosts]
        """The index of each node's subnet."""
        self.first = {subnets[host.subnet]: host.node for host in reversed(graph.hosts)}
        """A node of each subnet."""
        self.perfect_hosts = all(host.receive.perfect and host.send.perfect for host in graph.hosts)
        self.perfect_links = all(link.up.perfect and link.down.perfect for link in graph.links)
        self.columns = self.subnets if graph.follows_tree else graph.nodes
        """The width of the table of paths, see `Paths`."""
        self.way = lru_cache(CACHED_WAYS)(partial(Way, graph))
        """The way with these stops."""
        self.route = lru_cache(CACHED_WAYS)(self._find_route)
        self.column = lru_cache(self._assign_columns)
        self.hashed_link = cache(ticket_draws.HashedLink)
        """Such links have no state, so all runs share them."""

    def _assign_columns(self, avoided: frozenset[Link]) -> Sequence[int]:
        """Returns each receiver's column in the table of paths. Receivers with the same paths share
        one."""
        if self.graph.follows_tree:
            return self.home
        # The usual routes count too, because a router that is cut off keeps them.
        tables = self.graph.next_hops(avoided).target_of, self.graph.receiver_group
        first: dict[tuple[int, ...], int] = {}
        return [first.setdefault(both, node) for node, both in enumerate(zip(*tables, strict=True))]

    def _find_route(self, key: int, avoided: frozenset[Link]) -> Way:
        """Returns the way for a key of the table `Paths`, around the `avoided` links."""
        graph = self.graph
        row, column = divmod(key, self.columns)
        sender = graph.sender_groups[row][0]
        receiver = self.first[column] if graph.follows_tree else column
        source, target = graph.subnets[self.home[sender]], graph.subnets[self.home[receiver]]
        if source is not target:
            routers = graph.path(sender, receiver, avoided)
        else:
            routers = () if graph.lan == "switched" else (source.router,)
        return Way(graph, (source.name, *routers, target.name))

    @property
    def nodes(self) -> int:
        return self.graph.nodes


class UnicastPath:
    """The path from some hosts of one subnet to some hosts of another."""

    __slots__ = ("_broken", "_paths", "_ports", "still", "way")

    def __init__(
        self, paths: Paths, way: Way, ports: Sequence[tuple[int, LinkModel]], broken: bool
    ) -> None:
        """`ports` are the impaired links, each with the place of its first router among the stops.
        A `broken` path ends at a router whose next link is down."""
        self._paths = paths
        self._ports = ports
        self._broken = broken
        self.way = way
        self.still = not (ports or broken) and paths.perfect_hosts
        """Whether datagrams on this path are only counted, neither delayed nor lost."""

    def cut_after(self, routers: int) -> UnicastPath:
        """Returns this path shortened to its first `routers` routers. The last of them counts each
        datagram and drops it."""
        way = self._paths.network.way(self.way.stops[: routers + 2])
        ports = [(at, port) for at, port in self._ports if at < routers]
        return UnicastPath(self._paths, way, ports, broken=True)

    def carry(self, sender: NodeId, to: NodeId, kind: int, size: int) -> Sequence[int]:
        """Sends a datagram along the path and counts it. Returns the nanoseconds until each copy
        arrives; empty if it is lost."""
        paths = self._paths
        late: Sequence[int] = AT_ONCE
        bad: list[int] = []
        if (port := paths.sender(sender)) is not None:
            late = cross_port(port, late, size, bad)
        copies = len(late) + len(bad)
        paths.traffic.count(self.way, kind, size, copies)
        for at, port in self._ports:
            late = cross_port(port, late, size, bad)
            if more := len(late) + len(bad) - copies:
                paths.traffic.count(paths.network.way(self.way.stops[at:]), kind, size, more)
                copies += more
        if self._broken:
            return ()
        if (port := paths.receiver(to)) is not None:
            late = cross_port(port, late, size, bad)
        return late


class Paths(dict[int, UnicastPath]):
    """The paths of one run, by `sender_group[sender] * columns + column[receiver]`. Each is made
    when it is needed."""

    def __init__(self, network: Network, seed: int, hashed: bool = False) -> None:
        """`hashed` links draw from the tickets of datagrams, as on hosts with `clock = "skip"`."""
        super().__init__()
        self.tickets = Tickets(seed) if hashed else None
        self.network = network
        self.perfect_hosts = network.perfect_hosts
        self.queued = network.queued
        """Whether datagrams move step by step. A fault that sets a rate turns this on."""
        self.traffic = Traffic()
        """The datagrams so far. A reader may empty it."""
        self.avoided: frozenset[Link] = frozenset()
        """The links that the routes go around."""
        self.column = network.column(self.avoided)
        self._down: set[tuple[str, ...]] = set()
        self._seed = seed
        self._ports: dict[str, LinkModel | None] = {}
        self._trees: dict[tuple[int, int] | int, Tree] = {}
        self._media: dict[str, LinkModel] = {}
        self._changed: dict[str, Impairment] = {}
        self._senders: dict[NodeId, LinkModel | None] = {}
        self._receivers: dict[NodeId, LinkModel | None] = {}

    def __missing__(self, key: int) -> UnicastPath:
        way = self.network.route(key, self.avoided)
        ports, broken = [], False
        if self._changed or self._down or not self.network.perfect_links:
            for at, ends in enumerate(pairwise(way.stops[1:-1]), 1):
                if broken := ends in self._down:
                    way = self.network.way(way.stops[: at + 1])
                    break
                if port := self._get_link_model(*ends):
                    ports.append((at, port))
        path = self[key] = UnicastPath(self, way, ports, broken)
        return path

    @property
    def crossings(self) -> dict[tuple[str, str], Crossing]:
        """The datagrams of `traffic` that left the core, by input and output."""
        found: dict[tuple[str, str], Crossing] = {}
        for each in self.traffic.at_core().values():
            sides = each.input, each.output
            tally = found.setdefault(sides, Crossing(*sides, {})).tally
            tally.update({key: tally.get(key, 0) + number for key, number in each.tally.items()})
        return found

    def switch(self, down: frozenset[Link], avoided: frozenset[Link]) -> None:
        """Sets the links that are down, and those of them that the routes go around.

        Datagrams under way are not affected.
        """
        self._down = {ends for link in down for ends in permutations((link.upper, link.lower))}
        self.avoided, self.column = avoided, self.network.column(avoided)
        self.clear()
        self._trees.clear()

    def sender(self, node: NodeId) -> LinkModel | None:
        """Returns the model of the link out of a host; None if it is perfect."""
        if node not in self._senders:
            host = self.network.graph.hosts[node]
            self._senders[node] = self._make_link_model(
                f"{host.name}>", host.send, ticket_draws.FROM_HOST
            )
        return self._senders[node]

    def receiver(self, node: NodeId) -> LinkModel | None:
        """Returns the model of the link into a host; None if it is perfect."""
        if node not in self._receivers:
            host = self.network.graph.hosts[node]
            self._receivers[node] = self._make_link_model(
                host.name, host.receive, ticket_draws.name_link_to_host(node)
            )
        return self._receivers[node]

    def tree(self, home: int, group: int) -> Tree:
        """Returns the tree from a subnet, given by its index, to a group of `agents.groups`."""
        if (home, group) not in self._trees:
            graph, hosts = self.network.graph, (self.sender, self.receiver)
            crossing = partial(self._make_crossing_counter, is_multicast=True)
            tree = build_tree(graph, home, group, self._get_link_model, crossing, *hosts)
            self._trees[home, group] = tree
        return self._trees[home, group]

    def chain(self, sender: NodeId, to: NodeId) -> Tree:
        """Returns the path to one node, as a tree without forks. It ends before a link that is
        down."""
        network = self.network
        key = network.graph.sender_group[sender] * network.columns + self.column[to]
        if key not in self._trees:
            stops = network.route(key, self.avoided).stops
            nodes = network.graph.span(stops[-1])
            branches: tuple[Branch, ...] = ()
            for at in range(len(stops) - 2, 0, -1):
                came, router, went = stops[at - 1 : at + 2]
                port = None if nodes else self._get_link_model(router, went)
                count = self._make_crossing_counter(came, router, went)
                branches = (Branch(router, port, count, nodes, branches),) if count else ()
                nodes = range(0)
            self._trees[key] = Tree(nodes, branches, self.sender, self.receiver)
        return self._trees[key]

    def impair(self, name: str, impairment: Impairment) -> None:
        """Changes a port: the way into a host ("h3"), out of it ("h3>"), a link ("r1>r0").

        Datagrams under way are not affected, and each port continues its random numbers. Raises
        `GraphError` for an unknown port.
        """
        if name not in self.network.ports:
            raise GraphError(f'{name}: no such port; use a name such as "h3", "h3>" or "r1>r0"')
        self._changed[name] = impairment
        self.queued |= _has_queue(impairment)
        of_host = not name.partition(">")[2]
        if of_host and not impairment.perfect:
            self.perfect_hosts = False
        if name in self._media:
            self._media[name].change(impairment)
        for made in (self, self._ports, self._senders, self._receivers, self._trees):
            made.clear()

    def _make_crossing_counter(
        self, came: str, router: str, went: str, is_multicast: bool = False
    ) -> Counter | None:
        """Returns a function that counts the datagrams on one way through a router; None if its
        link is down."""
        if (router, went) in self._down:
            return None
        return partial(self.traffic.count, self.network.way((came, router, went), is_multicast))

    def _get_link_model(self, router: str, following: str) -> LinkModel | None:
        """Returns the model of the link from one router to the next; None if it is perfect."""
        name = f"{router}>{following}"
        if name not in self._ports:
            link = self.network.graph.link(router, following)
            self._ports[name] = self._make_link_model(name, link.leaving(router))
        return self._ports[name]

    def _make_link_model(
        self, name: str, impairment: Impairment, loss_name: str = ""
    ) -> LinkModel | None:
        impairment = self._changed.get(name, impairment)
        if impairment.perfect:
            return None
        if self.tickets is not None:
            return self.tickets.link(self.network.hashed_link(name, impairment, loss_name))
        if name not in self._media:
            self._media[name] = LinkModel(impairment, derive(self._seed, "link", name))
        return self._media[name]


def _has_queue(impairment: Impairment) -> bool:
    return impairment_effects.has_effect(impairment, *impairment_effects.QUEUES)
