"""The path of a datagram between two nodes of a graph: loss, delay, and the core router.

All runs on a graph share a `Network`. Each run has `Paths` of its own, with a random source for
each impaired port. The source depends on the run's seed and the port's name, so editing one link
does not change the draws of the others. A datagram passes the ports in order. If it is lost on its
way up, it never crosses the core. If it is corrupted, it goes on to its receiver, whose UDP
checksum detects that.

`topologies.parts.link_model` is the model of a port. Rates and queue limits are refused, because a
simulated port has no queue.
"""

from __future__ import annotations

from collections.abc import Sequence

from agents.api import NodeId, View
from agents.groups import subnets as spans_of
from agents.seeds import derive
from testbed.errors import UsageError
from testbed.simulator.events.hops import AT_ONCE, Crossing, cross_port
from testbed.simulator.events.multicast_paths import Tree, build_tree
from topologies.graph import Graph, GraphError, Impairment
from topologies.parts.link_model import LinkModel


class Network:
    """A graph, prepared for the simulator. Raises `UsageError` for impairments that it does not
    model."""

    def __init__(self, graph: Graph) -> None:
        self.slow = False
        """Whether some link delays packets."""
        for name, impairment in _impairments(graph):
            check(name, impairment.rate_mbit, impairment.queue_packets)
            self.slow |= impairment.delay_ms > 0 or impairment.jitter_ms > 0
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

    @property
    def nodes(self) -> int:
        return self.graph.nodes


class Path:
    """The path from the hosts of one subnet to those of another."""

    __slots__ = ("_after", "_before", "_paths", "still", "tally")

    def __init__(
        self,
        paths: Paths,
        before: list[LinkModel],
        crossing: Crossing | None,
        after: list[LinkModel],
    ) -> None:
        self._paths = paths
        self._before = before
        self._after = after
        self.tally = None if crossing is None else crossing.tally
        """The counter at the core; None if the path does not cross it."""
        self.still = not (before or after) and paths.perfect_hosts
        """Whether datagrams on this path are only counted, neither delayed nor lost."""

    def carry(self, sender: NodeId, to: NodeId, kind: int, size: int) -> Sequence[int]:
        """The nanoseconds until each copy of a datagram arrives; empty if it is lost."""
        late: Sequence[int] = AT_ONCE
        bad: list[int] = []
        if not self.still:
            if (port := self._paths.sender(sender)) is not None:
                late = cross_port(port, late, size, bad)
            for port in self._before:
                late = cross_port(port, late, size, bad)
        crossed = len(late) + len(bad)
        if self.tally is not None and crossed:
            self.tally[kind, size] = self.tally.get((kind, size), 0) + crossed
        if not self.still:
            for port in self._after:
                late = cross_port(port, late, size, bad)
            if (port := self._paths.receiver(to)) is not None:
                late = cross_port(port, late, size, bad)
        return late


class Paths(dict[int, "Path | None"]):
    """The paths of one run, by `home[sender] * subnets + home[receiver]`. Each is made when it is
    needed.

    None stands for a path on which nothing happens.
    """

    def __init__(self, network: Network, seed: int) -> None:
        super().__init__()
        self.network = network
        self.perfect_hosts = network.perfect_hosts
        self._seed = seed
        self._ports: dict[str, LinkModel | None] = {}
        self._trees: dict[tuple[int, int], Tree] = {}
        self._media: dict[str, LinkModel] = {}
        self._changed: dict[str, Impairment] = {}
        self._senders: dict[NodeId, LinkModel | None] = {}
        self._receivers: dict[NodeId, LinkModel | None] = {}
        self.crossings: dict[tuple[str, str], Crossing] = {}

    def __missing__(self, key: int) -> Path | None:
        network, graph = self.network, self.network.graph
        here, there = divmod(key, network.subnets)
        before: list[LinkModel] = []
        after: list[LinkModel] = []
        crossing = None
        routers = _routers(graph, network.first[here], network.first[there], here == there)
        for above, router, below in zip(
            (None, *routers), routers, (*routers[1:], None), strict=False
        ):
            if router == graph.core.name:
                source = above or graph.subnets[here].name
                crossing = self._crossing(source, below or graph.subnets[there].name)
            if below is not None and (port := self._port(router, below)):
                (before if crossing is None else after).append(port)
        quiet = not (before or after or crossing) and self.perfect_hosts
        path = None if quiet else Path(self, before, crossing, after)
        self[key] = path
        return path

    def sender(self, node: NodeId) -> LinkModel | None:
        """The impairment on the way out of a host; None if there is none."""
        if node not in self._senders:
            host = self.network.graph.hosts[node]
            self._senders[node] = self._make(f"{host.name}>", host.send)
        return self._senders[node]

    def receiver(self, node: NodeId) -> LinkModel | None:
        """The impairment on the way into a host; None if there is none."""
        if node not in self._receivers:
            host = self.network.graph.hosts[node]
            self._receivers[node] = self._make(host.name, host.receive)
        return self._receivers[node]

    def tree(self, home: int, group: int) -> Tree:
        """The tree from a subnet, given by its index, to a group of `agents.groups`."""
        if (home, group) not in self._trees:
            graph, hosts = self.network.graph, (self.sender, self.receiver)
            tree = build_tree(graph, home, group, self._port, self._crossing, *hosts)
            self._trees[home, group] = tree
        return self._trees[home, group]

    def impair(self, name: str, impairment: Impairment) -> None:
        """Changes a port: the way into a host ("h3"), out of it ("h3>"), a link ("r1>r0").

        Datagrams under way are not affected, and each port continues its random numbers. Raises
        `UsageError` for an impairment that is not modelled, and `GraphError` for an unknown port.
        """
        check(name, impairment.rate_mbit, impairment.queue_packets)
        if name not in self.network.ports:
            raise GraphError(f'{name}: no such port; give one like "h3", "h3>" or "r1>r0"')
        self._changed[name] = impairment
        of_host = not name.partition(">")[2]
        if of_host and not impairment.perfect:
            self.perfect_hosts = False
        if name in self._media:
            self._media[name].change(impairment)
        for made in (self, self._ports, self._senders, self._receivers, self._trees):
            made.clear()

    def _crossing(self, source: str, target: str) -> Crossing:
        return self.crossings.setdefault((source, target), Crossing(source, target, {}))

    def _port(self, router: str, following: str) -> LinkModel | None:
        """The link from one router to the next; None when it is perfect."""
        name = f"{router}>{following}"
        if name not in self._ports:
            link = self.network.graph.link_above(router)
            up = link is not None and link.upper == following
            if not up:
                link = self.network.graph.link_above(following)
            assert link is not None
            self._ports[name] = self._make(name, link.up if up else link.down)
        return self._ports[name]

    def _make(self, name: str, impairment: Impairment) -> LinkModel | None:
        impairment = self._changed.get(name, impairment)
        if impairment.perfect:
            return None
        if name not in self._media:
            self._media[name] = LinkModel(impairment, derive(self._seed, "link", name))
        return self._media[name]


def _routers(graph: Graph, sender: NodeId, receiver: NodeId, same: bool) -> tuple[str, ...]:
    """The routers on a path. Between two hosts of one subnet it is their gateway, or none."""
    if not same:
        return graph.path(sender, receiver)
    return () if graph.lan == "switched" else (graph.router_of(graph.hosts[sender]).name,)


def _impairments(graph: Graph) -> list[tuple[str, Impairment]]:
    found = [(host.name, host.receive) for host in graph.hosts]
    found += [(f"{host.name}, sending", host.send) for host in graph.hosts]
    for link in graph.links:
        found += [(f"{link.lower} to {link.upper}", link.up)]
        found += [(f"{link.upper} to {link.lower}", link.down)]
    return found


def check(name: str, rate_mbit: float | None, queue_packets: int | None) -> None:
    """Raises `UsageError` if a link has a rate or a queue limit, which are not modelled."""
    for field, value in (("rate_mbit", rate_mbit), ("queue_packets", queue_packets)):
        if value is not None:
            raise UsageError(
                f"{name}: {field} = {value} is not simulated (all other impairments are); "
                "leave it out, or run the experiment on hosts: testbed run"
            )
