"""A running network as the cell of an experiment has it: a graph with its present impairments.

A network that Mininet has built is read as `testbed run` reads a script. Links that are down are
faults, and no part of the description.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from testbed.emulator.network import Network
from testbed.emulator.shell import live_network
from testbed.errors import TestbedError
from testbed.live import manual_changes
from testbed.live.changes import Change, Impairments
from testbed.live.layout import Layout
from testbed.live.saving.recorded_faults import select_in_force
from topologies import catalog
from topologies.formats import wiring_graph
from topologies.formats.wiring import Wiring, abbreviate_distinct_names
from topologies.graph import Graph, GraphError


@dataclass
class Origin:
    """The topology and settings that the user asked for, which a network's nodes do not show."""

    topology: str
    parameters: Mapping[str, Any] = field(default_factory=dict)
    """Without the number of hosts. Those of a shipped topology have their defaults filled in."""
    loss_ratio: float = 0.0
    """The latest loss into all hosts."""
    undescribed: str = ""
    """A change to a network from a graph that the graph cannot have."""

    @classmethod
    def from_graph(cls, graph: Graph) -> Origin:
        """Returns the origin of a graph. Its parameters are known only if it equals a shipped
        topology with the defaults."""
        name, loss_ratio = graph.name, _find_uniform_loss(graph)
        if name in catalog.names():
            with suppress(GraphError):
                if catalog.build(name, hosts=graph.nodes, loss_ratio=loss_ratio) == graph:
                    return cls(name, catalog.fill(name, {}, only_used=True))
        return cls(name)


@dataclass(frozen=True)
class Description:
    topology: str
    parameters: Mapping[str, Any]
    loss_ratio: float
    graph: Graph
    """Its hosts have the agents' numbers."""
    undescribed: str = ""
    """What acts on the packets, and is missing here."""


class Describer:
    def __init__(self, net: Network, origin: Origin, layout: Layout) -> None:
        self._net, self._origin = net, origin
        self._routed: Wiring | None = None
        """The latest reading with all links up."""
        self.layout = layout
        """With the hosts and groups of an experiment on this network."""
        self._graph, self._undescribed = layout.graph, ""
        self._changes = 0
        self._is_compared = False
        """Whether a network from a graph was found to equal that graph."""
        self.unrouted: list[str] = []
        """The pairs of hosts, such as "h1 to h5", that had no route at the latest reading."""
        if net.graph is None:
            self._graph, self._undescribed = self._read_graph()
            if self._graph is not layout.graph:
                self.layout = layout.renumber_hosts(self._graph).with_core_of(self._graph)

    def record_undescribed_change(self, changes: Sequence[Change]) -> None:
        """Keeps the first change that no fault describes, also for later gossips. Queues are
        compared with the graph instead, so that a change of them can be undone."""
        words = (each.words for each in changes if not (each.kind or each.is_of_queues))
        self._origin.undescribed = self._origin.undescribed or next(words, "")

    def describe(self, impairments: Impairments, changes: Sequence[Change]) -> Description:
        """Returns a description of the network as it is now. A network that Mininet has built is
        read again only after new `changes`, or if its last description was incomplete."""
        self.record_undescribed_change(changes)
        origin, new = self._origin, {each.kind for each in changes[self._changes :]}
        if self._net.graph is not None:
            self._graph = _apply_impairments(self._graph, impairments)
            self._undescribed = origin.undescribed or self._compare_with_graph(changes)
        elif new & {"", "weather", "link_up"} or self._undescribed:
            graph, self._undescribed = self._read_graph()
            if (_list_host_groups(graph), graph.cores) == (
                _list_host_groups(self._graph),
                self._graph.cores,
            ):
                self._graph = graph
            else:
                self._undescribed = "a change of groups or core after the gossip started"
        self._changes = len(changes)
        loss_ratio = origin.loss_ratio
        least = min(host.receive.loss_ratio for host in self._graph.hosts)
        if not 0 < loss_ratio <= least + 1e-9:
            loss_ratio = _find_uniform_loss(self._graph)
        return Description(
            origin.topology, origin.parameters, loss_ratio, self._graph, self._undescribed
        )

    def _compare_with_graph(self, changes: Sequence[Change]) -> str:
        """Returns a phrase for the manual changes that are still in force."""
        if self._is_compared and not any(each.is_of_queues for each in changes[self._changes :]):
            return ""
        has_links_down = any(each.link for each in select_in_force(changes))
        differences = manual_changes.describe_differences(self._net, has_links_down=has_links_down)
        self._is_compared = not (differences or has_links_down)
        return differences

    def _read_graph(self) -> tuple[Graph, str]:
        """Returns the graph of the running network, and a phrase for what the graph leaves out. If
        the network cannot be read, the graph is the previous one."""
        shape = self.layout.graph
        try:
            wiring = self._assume_links_up(
                live_network.read_for_gossip(self._net, shape.has_cycles)
            )
            self.unrouted = [" to ".join(p) for p, route in wiring.routes.items() if route is None]
            core = "" if shape.core_is_chosen else ",".join(sorted(shape.cores))
            graph = wiring_graph.convert(wiring, self._origin.topology, core).graph
        except (GraphError, OSError, TestbedError) as error:
            return self._graph, f"this network ({error})"
        if others := {host.name for host in graph.hosts} ^ {*map(str, self.layout.hosts)}:
            return self._graph, f"the hosts {abbreviate_distinct_names(sorted(others))}"
        lacking = (
            [f"the missing route from {abbreviate_distinct_names(self.unrouted)}"]
            if self.unrouted
            else []
        )
        return graph, " and ".join([*wiring.left_out, *lacking])

    def _assume_links_up(self, wiring: Wiring) -> Wiring:
        """Returns the wiring as if all links were up. Missing routes come from the last reading in
        which they were."""
        if all(wire.up for wire in wiring.wires):
            self._routed = wiring
            return wiring
        routes: dict[tuple[str, str], tuple[str, ...] | None]
        routes = {pair: route for pair, route in wiring.routes.items() if route is not None}
        if self._routed and len(self._routed.wires) == len(wiring.wires):
            routes = {**self._routed.routes, **routes}
            wiring = replace(wiring, paths={**self._routed.paths, **wiring.paths})
        return replace(wiring, routes=routes, wires=[w._replace(up=True) for w in wiring.wires])


def _apply_impairments(graph: Graph, now: Impairments) -> Graph:
    hosts = tuple(
        replace(host, receive=now[router, host.name], send=now[host.name, router])
        for host in graph.hosts
        for router in [graph.router_of(host).name]
    )
    links = tuple(
        replace(link, down=now[link.upper, link.lower], up=now[link.lower, link.upper])
        for link in graph.links
    )
    same = (hosts, links) == (graph.hosts, graph.links)
    return graph if same else replace(graph, hosts=hosts, links=links)


def _find_uniform_loss(graph: Graph) -> float:
    """Returns the loss into each host, if it is the same for all and the only loss; otherwise 0."""
    others = [host.send for host in graph.hosts]
    others += [way for link in graph.links for way in (link.up, link.down)]
    losses = {host.receive.loss_ratio for host in graph.hosts}
    return 0.0 if len(losses) > 1 or any(way.loss_ratio for way in others) else max(losses)


def _list_host_groups(graph: Graph) -> list[tuple[str, object]]:
    return [(host.name, graph.groups(host.node)) for host in graph.hosts]
