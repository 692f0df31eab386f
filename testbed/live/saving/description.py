"""Describes a running network as an experiment would: as a graph with its current impairments.

A network from a plain Mininet script has no graph (`net.graph` is None). Its nodes, links and
routes are read into a `Wiring` and converted, in the same way as `testbed run` reads a script.
Links that are down count as faults, so they are not part of the description. A host's *groups* are
the nested sets of hosts to which it belongs, such as its subnet, site and region.

A `Change` is something that the user did to the running network. Its `kind` names the equivalent
fault, and is empty if there is none.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from testbed.emulator.shell import live_network
from testbed.errors import TestbedError
from testbed.live import manual_changes
from testbed.live.changes import Change, Impairments
from testbed.live.impairments import LinkImpairments
from testbed.live.layout import Layout
from testbed.live.saving.network_settings import NetworkSettings, update_parameters
from testbed.live.saving.recorded_faults import select_in_force
from topologies import catalog
from topologies.formats import wiring_graph
from topologies.formats.wiring import Wiring, abbreviate_distinct_names
from topologies.graph import Graph, GraphError
from topologies.links.directions import map_impairments


@dataclass
class Origin:
    """The topology and settings that the user asked for, which cannot be read from the network."""

    topology: str
    loss_ratio: float = 0.0
    """The incoming loss that was last set for all hosts."""
    undescribed: str = ""
    """The first change that a graph cannot represent, such as a new route. Empty if none."""
    built: NetworkSettings | None = None
    """The network before any change, with its parameters except the number of hosts. For a
    built-in topology, the defaults are filled in. Without parameters it is None, and a save
    describes the links by which its networks differ."""

    @classmethod
    def from_graph(cls, graph: Graph) -> Origin:
        """Returns the origin of a graph. Its parameters are known only if it equals a built-in
        topology with the defaults."""
        name, loss_ratio = graph.name, _find_uniform_loss(graph)
        if name in catalog.names():
            with suppress(GraphError):
                if catalog.build(name, hosts=graph.nodes, loss_ratio=loss_ratio) == graph:
                    return cls.from_settings(
                        graph, loss_ratio, catalog.fill(name, {}, only_used=True)
                    )
        return cls(name)

    @classmethod
    def from_settings(
        cls, graph: Graph, loss_ratio: float, parameters: Mapping[str, Any]
    ) -> Origin:
        built = NetworkSettings(graph, loss_ratio, parameters) if parameters else None
        return cls(graph.name, loss_ratio, built=built)


@dataclass(frozen=True)
class Description:
    """The network on which a run took place."""

    topology: str
    parameters: Mapping[str, Any]
    loss_ratio: float
    graph: Graph
    """The network, with the node numbers that the agents use."""
    undescribed: str = ""
    """A phrase for anything that affects packets but is missing from `graph`. Empty if none."""


class Describer:
    """Keeps the description of a network up to date while the agents of one `start_gossip` call
    run."""

    def __init__(self, links: LinkImpairments, origin: Origin, layout: Layout) -> None:
        self._links, self._net, self._origin = links, links.net, origin
        self._wiring_with_links_up: Wiring | None = None
        """The latest reading in which all links were up."""
        self.layout = layout
        """The layout, with the node numbers and groups that an experiment would use."""
        self._graph, self._undescribed = layout.graph, ""
        self._settings_key: tuple[Graph, float] | None = None
        self._settings: tuple[float, Mapping[str, Any]] = 0.0, {}
        """The `loss_ratio` and the parameters, for the graph and the set loss in the key."""
        self._described_changes = 0
        """The number of changes that the latest description includes."""
        self._matches_graph = False
        """Whether the network's queues and routes were found to match its graph."""
        self.unrouted: list[str] = []
        """The pairs of hosts, such as "h1 to h5", that had no route at the latest reading."""
        if self._net.graph is None:
            self._graph, self._undescribed = self._read_graph()
            if self._graph is not layout.graph:
                self.layout = layout.renumber_hosts(self._graph).with_core_of(self._graph)

    def record_undescribed_change(self, changes: Sequence[Change]) -> None:
        """Stores the first change that no fault describes, so that the runs after a later
        `start_gossip` also report it. Queue changes are not stored, because the user can undo them.
        `_compare_with_graph` finds them instead."""
        for change in changes:
            if not (self._origin.undescribed or change.kind or change.is_queue_change):
                self._origin.undescribed = change.description

    def describe(self, impairments: Impairments, changes: Sequence[Change]) -> Description:
        """Returns a description of the network as it is now. A plain Mininet network is
        read again only after new `changes`, or if its last description was incomplete."""
        self.record_undescribed_change(changes)
        origin = self._origin
        new_kinds = {each.kind for each in changes[self._described_changes :]}
        if self._net.graph is not None:
            self._graph = apply_impairments(self._graph, impairments)
            self._undescribed = origin.undescribed or self._compare_with_graph(changes)
        # "weather" means new link impairments, and "" a change that no fault describes.
        elif new_kinds & {"", "weather", "link_up"} or self._undescribed:
            graph, self._undescribed = self._read_graph()
            has_same_groups = _list_host_groups(graph) == _list_host_groups(self._graph)
            if has_same_groups and graph.cores == self._graph.cores:
                self._graph = graph
            else:
                self._undescribed = "a change of groups or core after the gossip started"
        self._described_changes = len(changes)
        if (key := (self._graph, origin.loss_ratio)) != self._settings_key:
            self._settings_key, self._settings = key, _find_settings(origin, self._graph)
        loss_ratio, parameters = self._settings
        return Description(origin.topology, parameters, loss_ratio, self._graph, self._undescribed)

    def _compare_with_graph(self, changes: Sequence[Change]) -> str:
        """Returns a phrase for the manual changes that are still in force."""
        has_new_queues = any(each.is_queue_change for each in changes[self._described_changes :])
        if self._matches_graph and not has_new_queues:
            return ""
        has_links_down = any(each.link for each in select_in_force(changes))
        differences = manual_changes.describe_differences(
            self._links, has_links_down=has_links_down
        )
        self._matches_graph = not (differences or has_links_down)
        return differences

    def _read_graph(self) -> tuple[Graph, str]:
        """Returns the graph of the running network, and a phrase for what the graph leaves out. If
        the network cannot be read, the graph is the previous one."""
        structure = self.layout.graph
        try:
            wiring = self._assume_links_up(
                live_network.read_for_gossip(self._net, structure.has_cycles)
            )
            self.unrouted = [" to ".join(p) for p, route in wiring.routes.items() if route is None]
            # A core that was selected automatically is selected again; any other core is kept.
            core = "" if structure.core_is_chosen else ",".join(sorted(structure.cores))
            graph = wiring_graph.convert(wiring, self._origin.topology, core).graph
        except (GraphError, OSError, TestbedError) as error:
            return self._graph, f"this network ({error})"
        if mismatched := {host.name for host in graph.hosts} ^ {*map(str, self.layout.hosts)}:
            return self._graph, f"the hosts {abbreviate_distinct_names(sorted(mismatched))}"
        omitted = [*wiring.left_out]
        if self.unrouted:
            omitted.append(f"the missing route from {abbreviate_distinct_names(self.unrouted)}")
        return graph, " and ".join(omitted)

    def _assume_links_up(self, wiring: Wiring) -> Wiring:
        """Returns the wiring as if all links were up. Missing routes come from the last reading in
        which all links were up."""
        if all(wire.up for wire in wiring.wires):
            self._wiring_with_links_up = wiring
            return wiring
        routes: dict[tuple[str, str], tuple[str, ...] | None]
        routes = {pair: route for pair, route in wiring.routes.items() if route is not None}
        if self._wiring_with_links_up and len(self._wiring_with_links_up.wires) == len(
            wiring.wires
        ):
            routes = {**self._wiring_with_links_up.routes, **routes}
            wiring = replace(wiring, paths={**self._wiring_with_links_up.paths, **wiring.paths})
        return replace(wiring, routes=routes, wires=[w._replace(up=True) for w in wiring.wires])


def _find_settings(origin: Origin, graph: Graph) -> tuple[float, Mapping[str, Any]]:
    """Returns the `loss_ratio` and the parameters that give the graph's impairments."""
    built, loss_ratio = origin.built, origin.loss_ratio
    least_loss = min(host.receive.loss_ratio for host in graph.hosts)
    if built and map_impairments(built.graph) == map_impairments(graph):
        loss_ratio = built.loss_ratio
    elif not 0 < loss_ratio <= least_loss + 1e-9:
        loss_ratio = _find_uniform_loss(graph)
    return loss_ratio, update_parameters(built, graph, loss_ratio) if built else {}


def apply_impairments(graph: Graph, current: Impairments) -> Graph:
    """Returns the graph with the current impairments of its links."""
    hosts = tuple(
        replace(host, receive=current[router, host.name], send=current[host.name, router])
        for host in graph.hosts
        for router in [graph.router_of(host).name]
    )
    links = tuple(
        replace(link, down=current[link.upper, link.lower], up=current[link.lower, link.upper])
        for link in graph.links
    )
    same = (hosts, links) == (graph.hosts, graph.links)
    return graph if same else replace(graph, hosts=hosts, links=links)


def _find_uniform_loss(graph: Graph) -> float:
    """Returns the loss into each host, if it is the same for all and the only loss; otherwise 0."""
    other_impairments = [host.send for host in graph.hosts]
    other_impairments += [impairment for link in graph.links for impairment in (link.up, link.down)]
    losses = {host.receive.loss_ratio for host in graph.hosts}
    return (
        0.0
        if len(losses) > 1 or any(impairment.loss_ratio for impairment in other_impairments)
        else max(losses)
    )


def _list_host_groups(graph: Graph) -> list[tuple[str, object]]:
    return [(host.name, graph.groups(host.node)) for host in graph.hosts]
