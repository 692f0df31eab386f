"""The internal state of a `testbed.Network`: its routers' counters, its links' impairments, and
the lookup of its hosts, subnets and levels.

A *gossip* is the set of agents that one call of `start_gossip` starts. Its `Monitor` records their
runs, and the user's changes to the network.
"""

import os
import warnings
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from numbers import Integral, Real
from pathlib import Path
from typing import Any

from mininet.nodelib import NAT

from agents.options import OptionError, suggest_names
from testbed.emulator.counters.forwarded import ForwardCounter
from testbed.emulator.kernel import namespaces
from testbed.emulator.network import Network, tclinks
from testbed.emulator.network.nodes import open_node_netns
from testbed.errors import ShapingError, TestbedError, UsageError
from testbed.live import virtual_time
from testbed.live.impairments import DirectionFilter, LinkImpairments
from testbed.live.layout import get_peer_node, read_layout, select_routers
from testbed.live.saving.description import Origin
from topologies.formats.link_keywords import convert_keywords
from topologies.graph import GraphError, Impairment
from topologies.model import link_levels
lazy from testbed.live.monitor import Monitor


class NetworkState:
    """What the methods of `testbed.Network`, its gossip and the prompt share about `net`."""

    def __init__(self, net: Network) -> None:
        self.net = net
        self.links = LinkImpairments(net)
        self.is_running = False
        self.resources = ExitStack()
        """The counters, sockets and agents that `stop` closes."""
        self.counters: dict[str, ForwardCounter] = {}
        """The counter of forwarded packets at each router, by the router's name."""
        self.monitor: Monitor | None = None
        """The monitor of the latest gossip, even if that has stopped."""
        self.has_reported_overload = False
        """Whether a gossip has found that the emulation of link impairments could not keep up."""

    @cached_property
    def origin(self) -> Origin:
        """The name and parameters of the topology, for saved results. `testbed.Network` sets this
        attribute if it has built the graph itself."""
        if self.net.graph is not None:
            return Origin.from_graph(self.net.graph)
        return Origin(type(self.net.topo).__name__ if self.net.topo else "script")

    def start(self) -> None:
        """Starts the routers' counters, and makes `intf.config` accept impairments."""
        self.is_running = True
        for node in self.net.values():
            for intf in node.intfList():
                if intf.link:
                    intf.apply_tc_options = self._configure_interface
        self.counters = {}
        self.add_missing_counters()

    def stop(self) -> None:
        if self.is_running:
            self.is_running = False
            self.resources.close()

    def check_running(self) -> None:
        if not self.is_running:
            raise TestbedError("the network is not running; call start(), or use `with`")

    def add_missing_counters(self) -> None:
        """Starts a counter at each forwarding node that has none. A script may turn a host into a
        router after the network has started."""
        routers = (*self.net.routers, *filter(_is_router, self.net.hosts))
        uncounted = [router for router in routers if router.name not in self.counters]
        with ThreadPoolExecutor() as pool:  # a new counter may wait for an nft process
            counters = pool.map(ForwardCounter, map(open_node_netns, uncounted))
            for router, counter in zip(uncounted, counters, strict=True):
                self.counters[router.name] = self.resources.enter_context(closing(counter))

    def list_end_hosts(self) -> list[Any]:
        """Returns the hosts that are neither routers nor NAT gateways."""
        self.check_running()
        self.add_missing_counters()
        routers = select_routers(self.net, self.counters)
        hosts = [host for host in self.net.hosts if not isinstance(host, NAT)]
        return [host for host in hosts if host.name not in routers]

    def resolve_node_name(self, node: Any) -> str:
        """Returns the name of a node that is given as an object or by its name."""
        self.check_running()
        if str(node) not in self.net:
            raise UsageError(f"unknown node {node}; {suggest_names(str(node), self.net)}")
        return str(node)

    def map_subnet_hosts(self) -> dict[str, list[Any]]:
        """Returns the hosts of each subnet. Empty if gossip cannot run on this network."""
        with suppress(GraphError, OSError, TestbedError), warnings.catch_warnings(action="ignore"):
            if self.monitor:
                layout = self.monitor.session.layout
            else:
                layout = read_layout(self.net, self.list_end_hosts(), "")
            return {
                name: [layout.hosts[node] for node in nodes]
                for name, nodes in layout.subnets().items()
            }
        return {}

    def find_level_links(self, level: Any) -> set[frozenset[str]]:
        """Returns the two ends of each link of a level. Levels are counted from the core of the
        latest gossip."""
        if isinstance(level, bool) or not isinstance(level, Integral):
            raise UsageError(f"level={level!r}: give a whole number, such as 1")
        net = self.net
        core = sorted(self.monitor.session.layout.graph.cores) if self.monitor else ""
        with as_usage_error():
            graph = read_layout(net, self.list_end_hosts(), core, [int(level)]).graph
        by_level = link_levels.group_links_by_level(graph)
        if level not in by_level:
            raise UsageError(f"level{level}: {link_levels.explain_missing_level(graph, by_level)}")
        links = set()
        for link in map(graph.link_named, by_level[int(level)]):
            one, other = link.upper, link.lower
            if not (one in net and other in net and net[one].connectionsTo(net[other])):
                raise UsageError(
                    f"level{level}: no single link joins {one} and {other}; set the loss of each "
                    "link by naming its two ends"
                )
            links.add(frozenset((one, other)))
        return links

    def set_loss(self, is_selected: DirectionFilter, loss_ratio: float, selection: str) -> None:
        """Sets the loss of the selected directions. `selection` names them in an error message."""
        self.check_running()
        with as_usage_error(), self._record_link_change():
            if not self.links.set_loss(is_selected, check_loss_ratio(loss_ratio)):
                raise UsageError(f"{selection}: there is no such link; name two adjacent nodes")

    def _configure_interface(self, intf: Any, options: dict[str, Any]) -> None:
        """Implements Mininet's `config` for a plain interface. As with a TCLink, it replaces all
        impairments of the packets that the interface sends."""
        direction = intf.node.name, get_peer_node(intf).name
        ports = self.links.select_ports(lambda *ends: ends == direction)
        if not ports:
            raise ShapingError(
                f"{intf}: does not support loss, delay or bw; create its link with cls=TCLink"
            )
        if unknown := options.keys() - tclinks.OPTIONS - {"mac", "ip", "ifconfig", "up"}:
            key = min(unknown)
            raise UsageError(f"{intf}: no option {key}; {suggest_names(key, tclinks.OPTIONS)}")
        with as_usage_error():
            impairment = convert_keywords(options)
        if self.links.clock == "skip":
            for port in ports.values():
                virtual_time.check_new_impairment(str(intf), port.impairment, impairment)
        changed = {key: replace(port, impairment=impairment) for key, port in ports.items()}
        with self._record_link_change():
            self.links.reshape_ports(changed)

    @contextmanager
    def _record_link_change(self) -> Iterator[None]:
        """Makes the monitor record all link changes in the `with` block as a single change. It then
        does not mistake the new queues for the result of a user's `tc` command."""
        with ExitStack() as stack:
            if self.monitor:
                stack.enter_context(self.monitor.lock)
                self.monitor.record_changes()
                stack.callback(self.monitor.record_changes, by_testbed=True)
            yield


def check_loss_ratio(loss_ratio: Any) -> float:
    """Returns a user's loss ratio as a float. Raises `UsageError` unless it is a number in 0..1."""
    if isinstance(loss_ratio, bool) or not isinstance(loss_ratio, Real):
        raise UsageError(f"loss_ratio={loss_ratio!r}: give a number, such as 0.3 for 30%")
    with as_usage_error():
        return Impairment(loss_ratio=float(loss_ratio)).loss_ratio


@contextmanager
def as_usage_error() -> Iterator[None]:
    """Converts the errors for an invalid topology or option into `UsageError`."""
    try:
        yield
    except (GraphError, OptionError) as error:
        raise UsageError(str(error)) from None


@contextmanager
def enter_namespace(node: Any) -> Iterator[None]:
    """Moves this thread into a node's network namespace for the `with` block."""
    netns = open_node_netns(node)
    try:
        with namespaces.in_netns(netns):
            yield
    finally:
        os.close(netns)


def _is_router(host: Any) -> bool:
    """Returns whether a host forwards between its interfaces, like Mininet's example
    `LinuxRouter`."""
    if len(host.intfs) < 2:
        return False
    with enter_namespace(host):
        return Path("/proc/sys/net/ipv4/ip_forward").read_text().strip() == "1"
