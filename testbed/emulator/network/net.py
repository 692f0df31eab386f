"""Builds and removes a Mininet network of routers and subnets, in bulk for speed.

`Network(graph)` is a `mininet.net.Mininet`: its hosts are in `net.hosts`, its routers in
`net.routers`, and programs for Mininet networks work on it. `Network(topo=...)` and
`Mininet(topo=..., host=Host, link=Link, switch=Bridge, controller=None)` build one piece at a time,
from the same classes. benchmarks/bringup.py measures both methods.
"""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from types import TracebackType
from typing import Any, Self

import mininet.net
import mininet.topo
from mininet.log import output, warn
from mininet.node import NullController

from testbed.emulator import shaping
from testbed.emulator.kernel import open_files
from testbed.emulator.lab import attach
from testbed.emulator.network import (
    bulk_build,
    capacity,
    class_overrides,
    pings,
    stopping,
    teardown,
)
from testbed.emulator.network.impaired_links import take_link_errors
from testbed.emulator.network.iperf import iperf
from testbed.emulator.network.links import Intf, Link, cut_to_mtu
from testbed.emulator.network.nodes import Host, Node, Router
from testbed.emulator.network.ospf import OSPFRouter
from testbed.emulator.network.switches import Bridge
from testbed.emulator.routing import addressing, neighbour_tables
from testbed.errors import ShapingError, UsageError
from topologies.graph import Graph

_MININET_DESCRIPTORS = 16_384
"""The limit of open files that stock Mininet sets."""


class Network(mininet.net.Mininet):
    """A network built from a graph or a Mininet topology.

    Nodes and links are created by `build`, `start` or the `with` statement. With `topo`, Mininet
    creates them immediately.
    """

    def __init__(
        self,
        graph: Graph | mininet.topo.Topo | None = None,
        *,
        ipv6: bool = True,
        shaped: bool = True,
        **params: Any,
    ) -> None:
        """`graph` may also be a Mininet topology, as in `Mininet(topo)`.

        Two options are for experiments with a graph: `ipv6=False` switches IPv6 off on all
        nodes, and `shaped=False` leaves the impairments of the links to
        `testbed.emulator.shaping.apply`.
        """
        if isinstance(graph, mininet.topo.Topo):
            graph, params = None, {"topo": graph, **params}
        if graph is None:  # the number of nodes is not known yet
            open_files.raise_limit(_MININET_DESCRIPTORS)
        self.graph = graph
        self._ipv6 = ipv6
        self._shaped = shaped
        self.shaping: shaping.Shaper | None = None
        """The impairments of the graph's links."""
        self._has_void_runs = False
        """Whether a script's gossip runs were already marked void because the links lost packets
        that they should not have. `stop` then only warns of that loss."""
        self.built: bool
        self.routers: list[Any] = []
        self._hosts_with_ip: set[str] = set()
        defaults = {"host": Host, "switch": Bridge, "link": Link, "intf": Intf, "controller": None}
        with _skip_mininet_init():
            super().__init__(**{**defaults, **params})

    def build(self) -> None:
        """Creates all nodes and links. A failure leaves nothing behind.

        Raises UsageError if open files or memory are lacking, ShapingError if no backend supports
        the impairments here, and TestbedError with the kernel's reason if it rejects a request.
        """
        try:
            if self.graph is None:
                super().build()
            elif not self.built:
                self._build(self.graph)
        except BaseException:
            self.stop()
            raise

    def _build(self, graph: Graph) -> None:
        capacity.reserve(graph)
        if self._shaped:
            shaping.choose(graph)  # fails early if no backend supports the impairments
        self._wrap_built_network(bulk_build.make(graph, self._ipv6), graph)
        self.built = True
        if self._shaped:
            self.shaping = shaping.apply(self, graph)

    def _wrap_built_network(self, built_network: bulk_build.BuiltNetwork, graph: Graph) -> None:
        """Creates Mininet's objects for the nodes and links that exist in the kernel."""
        ports: dict[str, int] = {}
        for router in graph.routers:
            node = Router(router.name, netns=built_network.namespaces[router.name])
            self.routers.append(node)
            self.nameToNode[router.name] = node
        for host in graph.hosts:
            node = Host(
                host.name,
                netns=built_network.namespaces[host.name],
                ip=str(host.address),
                mac=host.mac,
            )
            self.hosts.append(node)
            self.nameToNode[host.name] = node
        for name in built_network.namespaces:
            # No user has changed this node's routes or ARP entries yet.
            self.nameToNode[name]._as_built = True
        for end in built_network.bridges:
            _copy_address(Intf.existing(*self._allocate_port(end, ports), None), end)
        for wire in built_network.wires:
            link = Link.existing([(*self._allocate_port(end, ports), end.setup) for end in wire])
            for intf, end in zip((link.intf1, link.intf2), wire, strict=True):
                _copy_address(intf, end)
            self.links.append(link)

    def _allocate_port(
        self, end: bulk_build.End, ports: dict[str, int]
    ) -> tuple[str, Any, int, str]:
        # Ports are counted here, because Mininet's newPort looks at all ports of a node to find the
        # next number.
        port = ports[end.node] = ports.get(end.node, -1) + 1
        return end.device, self.nameToNode[end.node], port, end.mac

    def addHost(self, name: str, cls: Any = None, **params: Any) -> Any:
        """Adds a host as Mininet does, with the testbed's replacement for its class if there is
        one."""
        if "ip" in params:
            self._hosts_with_ip.add(name)
        return super().addHost(name, class_overrides.resolve_class(cls or self.host), **params)

    def addRouter(self, name: str, cls: Any = None, **params: Any) -> Any:
        """Adds a router, of the class `Router` by default, and returns it.

        With a router, the network gives its nodes addresses and routes when it is built, see
        `testbed.emulator.routing.addressing`.
        """
        params.pop("isRouter", None)
        router = (cls or Router)(name, **params)
        self.routers.append(router)
        self.nameToNode[name] = router
        return router

    def buildFromTopo(self, topo: Any = None) -> None:
        """Builds the network of a `Topo` as Mininet does, including its routers."""
        for name in topo.routers() if hasattr(topo, "routers") else ():
            self.addRouter(name, **topo.nodeInfo(name))
        super().buildFromTopo(topo)

    def configHosts(self) -> None:
        """Configures the hosts as Mininet does, after assigning addresses and routes if there are
        routers."""
        if self.routers:
            for router in self.routers:
                router.configDefault()
            addressing.configure(self, self._hosts_with_ip)
        super().configHosts()

    def addLink(
        self,
        node1: Any,
        node2: Any,
        port1: int | None = None,
        port2: int | None = None,
        cls: Any = None,
        **params: Any,
    ) -> Any:
        """Adds a link of any class as Mininet does. Packets on it are not larger than the MTU.

        `bw`, `loss`, `delay`, `jitter` and `max_queue_size` need no `cls`, see `TCIntf.config`.
        """
        cls, params = class_overrides.resolve_link_class(
            cls or self.link, {"intf": self.intf, **params}
        )
        link = super().addLink(node1, node2, port1, port2, cls, **params)
        if isinstance(link, Link) and not link.made:  # a subclass did not call Link.__init__
            link.made = True
            # Wait until the kernel reports both ends as up.
            link.settle()
        # A veth pair that the testbed created directly in its namespaces (`fast`) already limits
        # its packets to the MTU.
        if not (isinstance(link, Link) and link.fast):
            for intf in (link.intf1, link.intf2):
                cut_to_mtu(intf)
        return link

    def addController(self, name: Any = "c0", controller: Any = None, **params: Any) -> Any:
        """Adds a controller as Mininet does. If no class is named, there is no controller, because
        a `Bridge` needs none."""
        controller = controller or self.controller or NullController
        added = super().addController(name, controller, **params)
        # Mininet calls its default controller c0. If a router has that name too, the name still
        # refers to the router.
        self.nameToNode.update({each.name: each for each in self.routers if each.name == name})
        return added

    def start(self) -> None:
        """Builds the network if necessary, and starts its switches and controllers.

        From then on `testbed attach` finds its hosts and routers.
        """
        super().start()
        own_nodes = [node for node in (*self.hosts, *self.routers) if isinstance(node, Node)]
        for node in own_nodes:
            if node.add_waiting_route():
                warn(
                    f"{node}: cannot add the default route {node.waiting_route}: the gateway is "
                    f"unreachable; give {node} an address in the gateway's network\n"
                )
        if self._shaped:  # an experiment adds static entries instead
            neighbour_tables.reserve_entries(self)
        for router in self.routers:
            if isinstance(router, OSPFRouter):
                router.wait_for_routes()
        addresses = {node.name: node.IP() for node in own_nodes if node.intfs}
        attach.register({node.name: node.netns for node in own_nodes}, addresses)

    def stop(self) -> None:
        """Removes everything, and returns when the kernel has finished. Then raises ShapingError
        if links have lost packets because the machine could not keep up."""
        attach.register({})
        errors = []
        if self.shaping is not None:
            errors = self.shaping.list_errors()
            self.shaping.close()
        nodes = [*self.hosts, *self.switches, *self.routers]
        with teardown.wait_for_teardown(nodes), stopping.share_grace_period():
            super().stop()
            for router in self.routers:
                router.terminate()
        if errors := [*errors, *take_link_errors()]:
            self._report_unplanned_loss("; ".join(errors))

    def _report_unplanned_loss(self, message: str) -> None:
        if not (self._has_void_runs or sys.exception()):
            raise ShapingError(message)
        warn(f"{message}\n")

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.stop()

    def __iter__(self) -> Iterator[str]:
        return chain(super().__iter__(), (router.name for router in self.routers))

    def __len__(self) -> int:
        count: int = super().__len__()
        return count + len(self.routers)

    def ping(self, hosts: Sequence[Any] | None = None, timeout: Any = None) -> float:
        """Pings between all pairs of hosts, and returns the percentage of lost pings. On a graph,
        the hosts ping in parallel, and the default `timeout` depends on the links' delays."""
        with pings.start(self, hosts, timeout) as senders:
            lost_percent: float = super().ping(senders, timeout)
        return lost_percent

    def pingFull(self, hosts: Sequence[Any] | None = None, timeout: Any = None) -> list[Any]:
        """Pings like `ping`, and returns the sender, the target and the figures of each ping."""
        with pings.start(self, hosts, timeout, measures_rtt=True) as senders:
            results = super().pingFull(senders, timeout)
        return [(pings.get_node(one), pings.get_node(other), rtt) for one, other, rtt in results]

    @staticmethod
    def _parsePing(text: str) -> tuple[float, ...]:
        return pings.parse_output(text)[:2]

    _parsePingFull = staticmethod(pings.parse_output)

    def iperf(
        self,
        hosts: Sequence[Any] | None = None,
        l4Type: str = "TCP",
        udpBw: str = "10M",
        fmt: str | None = None,
        seconds: int = 5,
        port: int = 5001,
    ) -> list[str]:
        """Runs iperf between two hosts, and returns the rates of server and client. For UDP, the
        requested rate comes first."""
        client, server = hosts or (self.hosts[0], self.hosts[-1])
        if l4Type not in ("TCP", "UDP"):
            raise UsageError(f"iperf: unknown l4Type {l4Type!r}; use TCP or UDP")
        udp_rate = udpBw if l4Type == "UDP" else None
        output(f"*** Iperf: {l4Type} bandwidth between {client} and {server}\n")
        rates = iperf(client, server, udp_rate=udp_rate, fmt=fmt, seconds=seconds, port=port)
        results = [udpBw, *rates] if udp_rate else [*rates]
        output(f"*** Results: {results}\n")
        return results

    def delNode(self, node: Any, nodes: list[Any] | None = None) -> None:
        """Deletes a node as Mininet does; it may also be a router."""
        super().delNode(node, self.routers if node in self.routers else nodes)


@contextmanager
def _skip_mininet_init() -> Iterator[None]:
    """Keeps Mininet from raising system-wide limits, and from requiring root."""
    before = mininet.net.Mininet.inited
    mininet.net.Mininet.inited = True
    try:
        yield
    finally:
        mininet.net.Mininet.inited = before


def _copy_address(intf: Any, end: bulk_build.End) -> None:
    if end.address is not None:
        intf.ip, intf.prefixLen = str(end.address), end.length
        intf.has_fixed_addresses = True
