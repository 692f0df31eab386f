"""`testbed.Network`: a network for users' scripts, with gossip, changeable loss and counters.

A graph is built in bulk, and its shaper changes the loss. A `Topo` is built by Mininet, with its
own classes, and the cables of its links change the loss.
"""

import os
import random
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from numbers import Integral, Real
from pathlib import Path
from socket import AF_INET, SOCK_DGRAM
from socket import socket as Socket
from typing import Any

import mininet.topo
from mininet.nodelib import NAT
lazy import pandas as pd

from agents.options import OptionError, suggest_names
from testbed import sudo_command
from testbed.emulator.counters.forwarded import ForwardCounter
from testbed.emulator.counters.routers import PROTOCOLS
from testbed.emulator.kernel import namespaces
from testbed.emulator.kernel.nft import NftError
from testbed.emulator.network import net
from testbed.emulator.network.nodes import netns_of
from testbed.emulator.network.tclinks import TCLink
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shaping import Shaper, ShapingCounts
from testbed.emulator.shaping.backend import Backend, Port, all_ports
from testbed.emulator.shaping.backend_choice import BACKENDS, choose_for
from testbed.emulator.shaping.frame_relay import Relay
from testbed.emulator.shaping.reshaping import reshape
from testbed.errors import LabError, Notice, ShapingError, TestbedError, UsageError
from testbed.live import interrupts
from testbed.live.layout import flatten_nodes, get_peer_node, read_layout, select_routers
from testbed.live.saving.description import Origin
from topologies import catalog
from topologies.graph import Graph, GraphError, Impairment
from topologies.links.netem_options import convert_tclink_options
from topologies.links.precedence import combine, make_layer
from topologies.model import link_levels
from topologies.parameters.signature import fill
lazy from testbed.live.gossip import Gossip

_Ways = Callable[[str, str], bool]
"""Selects directions of links by the names of their sending and receiving nodes."""


class InstrumentedNetwork(net.Network):
    """The methods that `Network` shares with the network of a prompt."""

    _running = False

    @cached_property
    def _origin(self) -> Origin:
        if self.graph is not None:
            return Origin.from_graph(self.graph)
        return Origin(type(self.topo).__name__ if self.topo else "script")

    def _instrument(self) -> None:
        """Starts the routers' counters, and lets the interfaces take impairments."""
        self._running = True
        self._resources = ExitStack()
        self._gossips: list[Gossip] = []
        self._ports: dict[tuple[str, str], Port] = {}
        for node in self.values():
            for intf in filter(lambda each: each.link, node.intfList()):
                intf.apply_tc_options = self._configure_interface
        self._counters: dict[str, ForwardCounter] = {}
        self._count_at_new_routers()

    def _count_at_new_routers(self) -> None:
        """Starts a counter at each forwarding node that has none. Scripts may turn a host into a
        router after the start."""
        routers = (*self.routers, *filter(_is_router, self.hosts))
        new = [router for router in routers if router.name not in self._counters]
        with ThreadPoolExecutor() as pool:  # each waits for the program nft
            counters = pool.map(ForwardCounter, map(netns_of, new))
            for router, counter in zip(new, counters, strict=True):
                self._counters[router.name] = self._resources.enter_context(closing(counter))

    def _list_end_hosts(self) -> list[Any]:
        self._check_running()
        self._count_at_new_routers()
        routers = select_routers(self, self._counters)
        return [
            host for host in self.hosts if host.name not in routers and not isinstance(host, NAT)
        ]

    def start_gossip(self, protocol: Any = "push", **settings: Any) -> Gossip:
        """Starts an agent on every host, on UDP port 9000, and stops any earlier agents. ARP tables
        and the forwarding tables of Linux bridges become static. Open vSwitch and bridges in a loop
        still flood the packets for a host until they hear from it.

        `protocol` is a name, the path of a file, or a class. `settings` are its options, such as
        `fan_out`, and these:

        | Setting | Default | Meaning |
        |---|---|---|
        | `round_s` | 0.2, or 1 ms per host above 200 hosts | the gossip period |
        | `timing`, `payload_bytes` | "free", 64 | as in experiments |
        | `seed` | random | for the agents' choices |
        | `core` | the topology's | the routers or switches of the core: "c1,c2", or a list |

        As in the `latency` experiment, `retention` defaults to "forever" instead of "rounds",
        unless you set `c` or `k_counter`.
        """
        with _as_usage_error():
            layout = read_layout(self, self._list_end_hosts(), settings.get("core"))
            gossip = Gossip(self, layout, protocol, settings, self._read_losses)
        for earlier in self._gossips:
            earlier.stop()
        neighbour_tables.add_static_entries(self)
        gossip._start()
        self._resources.callback(gossip.stop)
        self._gossips.append(gossip)
        return gossip

    def stop(self) -> None:
        try:
            if self._running:
                self._running = False
                self._resources.close()
        finally:
            super().stop()

    def socket(self, host: Any, kind: int = SOCK_DGRAM) -> Socket:
        """Returns an IPv4 socket on a host (UDP by default), which closes with the network."""
        with _enter_namespace(self[self._resolve_node_name(host)]):
            return self._resources.enter_context(Socket(AF_INET, kind))

    def set_loss(self, loss_ratio: float, *hosts: Any, level: int | None = None) -> None:
        """Sets the incoming packet loss (0..1) on each given host's link. The default is all hosts.

        A subnet name selects all of its hosts. The value replaces the link's previous loss in that
        direction, and does not affect its delay or rate. With `level`, it is set on the links of
        that level instead, in both directions. Level 1 is the links directly below the core.
        """
        if level is not None:
            if hosts:
                raise UsageError(f"level={level!r}: give either hosts or a level")
            links = self._find_level_links(level)
            self._change_loss(lambda *way: frozenset(way) in links, loss_ratio, f"level{level}")
            return
        everyone = {*map(str, self._list_end_hosts())}
        ends = {*map(str, flatten_nodes(hosts))} if hosts else everyone
        subnets = self._map_subnet_hosts() if ends - everyone else {}
        ends = {
            self._resolve_node_name(host) for name in ends for host in subnets.get(name, [name])
        }
        self._change_loss(lambda _, receiver: receiver in ends, loss_ratio, "these hosts")
        if ends == everyone:
            self._origin.loss_ratio = float(loss_ratio)

    def set_link_loss(self, loss_ratio: float, one: Any, other: Any) -> None:
        """Sets the loss (0..1) of the link between two nodes, in both directions."""
        ends = self._resolve_node_name(one), self._resolve_node_name(other)
        self._change_loss(lambda *way: {*way} == {*ends}, loss_ratio, " and ".join(ends))

    def forwarded(
        self, router: Any = None, *, protocol: str | None = None, port: int | None = None
    ) -> int:
        """Returns how many IPv4 packets a router (by default, the core) has forwarded so far.

        `protocol` is "udp", "tcp" or "icmp", and `port` the destination port. A packet counts even
        if a later link loses it. Copies of IP multicasts are not counted.
        """
        self._check_running()
        if protocol not in (None, *PROTOCOLS):
            raise UsageError(f"protocol={protocol!r}: {suggest_names(str(protocol), PROTOCOLS)}")
        if port is not None and (port not in range(65536) or protocol == "icmp"):
            raise UsageError(f"port={port!r}: specify a UDP or TCP port in 0..65535")
        self._count_at_new_routers()
        known = [*self._counters]
        if router is None:
            cores = known if self.graph is None else [*self.graph.cores]
            if len(cores) != 1:
                raise UsageError(
                    f"no single core router; name a router: {suggest_names('', known)}"
                )
            (router,) = cores
        if str(router) not in known:
            raise UsageError(f"unknown router {router}; {suggest_names(str(router), known)}")
        return self._counters[str(router)].packets(protocol, None if port is None else int(port))

    def link_losses(self) -> pd.DataFrame:
        """Returns the configured and the measured loss of each lossy direction of a link, as
        `counters` prints them. The counts include all traffic since the link was last changed.
        The host links of a subnet that have equal loss are summed. Only netem counts a queue
        overflow as a drop; `counters` lists the other overflows.

        | Column | Meaning |
        |---|---|
        | `sender`, `receiver` | the link's ends, or a name such as "s1 hosts" |
        | `links` | the number of links in the row |
        | `offered`, `dropped` | packets; missing if the link duplicates, or `tc` set the loss |
        | `measured_ratio`, `configured_ratio` | the loss (0..1); NaN if nothing was measured |
        | `includes_overflows` | whether `dropped` includes queue overflows, as with netem |
        """
        from testbed.live import link_losses  # it loads pandas

        self._check_running()
        return link_losses.tabulate_losses(self)

    def _check_running(self) -> None:
        if not self._running:
            raise TestbedError("the network is not running; call start(), or use `with`")

    def _resolve_node_name(self, node: Any) -> str:
        """Returns the name of a node that is given as an object or by its name."""
        self._check_running()
        if str(node) not in self:
            raise UsageError(f"unknown node {node}; {suggest_names(str(node), self)}")
        return str(node)

    def _find_level_links(self, level: Any) -> set[frozenset[str]]:
        """Returns the ends of each link of a level, counted from the latest gossip's core."""
        if isinstance(level, bool) or not isinstance(level, Integral):
            raise UsageError(f"level={level!r}: give a whole number, such as 1")
        core = sorted(self._gossips[-1]._layout.graph.cores) if self._gossips else ""
        with _as_usage_error():
            graph = read_layout(self, self._list_end_hosts(), core, [int(level)]).graph
        by_level = link_levels.group_links_by_level(graph)
        if level not in by_level:
            raise UsageError(f"level{level}: {link_levels.explain_missing_level(graph, by_level)}")
        links = set()
        for link in map(graph.link_named, by_level[int(level)]):
            one, other = link.upper, link.lower
            if not (one in self and other in self and self[one].connectionsTo(self[other])):
                raise UsageError(
                    f"level{level}: no single link joins {one} and {other}; set the loss of each "
                    "link by naming its two ends"
                )
            links.add(frozenset((one, other)))
        return links

    def _map_subnet_hosts(self) -> dict[str, list[Any]]:
        """Returns the hosts of each subnet; none if the network is not fit for gossip."""
        with suppress(GraphError, OSError, TestbedError), warnings.catch_warnings(action="ignore"):
            known = self._gossips and self._gossips[-1]._layout
            layout = known or read_layout(self, self._list_end_hosts(), "")
            return {name: [layout.hosts[n] for n in own] for name, own in layout.subnets().items()}
        return {}

    @contextmanager
    def _changing_links(self) -> Iterator[None]:
        """Makes the gossip record the body's changes of links as one, and not take the new queues
        for the user's."""
        with ExitStack() as stack:
            for gossip in self._gossips[-1:]:
                stack.enter_context(gossip._monitor.lock)
                gossip._monitor.notice_changes()
                stack.callback(gossip._monitor.notice_changes, own_queues=True)
            yield

    def _change_loss(self, chosen: _Ways, loss_ratio: float, named: str) -> None:
        self._check_running()
        change = self._change_cable_loss if self.graph is None else self._change_port_loss
        with _as_usage_error(), self._changing_links():
            if not change(chosen, _check_loss_ratio(loss_ratio)):
                raise UsageError(f"{named}: there is no such link; name two adjacent nodes")

    def _read_losses(self) -> dict[tuple[str, str], float]:
        """Returns the loss of each lossy direction of a link, by its sender and receiver."""
        ways = self._read_impairments().items()
        return {direction: way.loss_ratio for direction, way in ways if way.loss_ratio}

    def _read_port_impairments(self) -> dict[tuple[str, str], Impairment]:
        ports = self._select_ports(lambda *_: True).values() if self.graph else ()
        return {_get_direction(port): port.impairment for port in ports}

    def _list_impairments(self) -> list[tuple[tuple[str, str], Impairment]]:
        """Returns each direction of each link, with its impairment."""
        ways = [*self._read_port_impairments().items()]
        for link in [*self.links]:
            cable, ends = getattr(link, "cable", None), (link.intf1, link.intf2)
            if cable and all(ends):  # another thread may be deleting it
                for side, (near, far) in enumerate((ends, ends[::-1])):
                    ways.append(((near.node.name, far.node.name), cable.impairment(side)))
        return ways

    def _read_impairments(self) -> dict[tuple[str, str], Impairment]:
        """Returns the impairments by sender and receiver. Of parallel links, it has the one with
        the most loss, or else an impaired one."""
        ways: dict[tuple[str, str], Impairment] = {}
        for direction, way in self._list_impairments():
            other = ways.setdefault(direction, way)
            if way.loss_ratio > other.loss_ratio or other.perfect:
                ways[direction] = way
        return ways

    def _list_altered_directions(self) -> list[tuple[str, str]]:
        """Returns the directions of links in which `tc` has changed or removed the testbed's
        queue."""
        if self.shaping is None:
            return []
        ports = self.shaping.wanted
        altered = self.shaping.find_altered(ports)
        return sorted(_get_direction(ports[key]) for key in altered)

    def _list_shapers(self) -> list[Shaper]:
        cables = (link.cable for link in self.links if getattr(link, "cable", None))
        return [*filter(None, [self.shaping]), *(cable.shaping for cable in cables)]

    def _count_links(self) -> Iterator[tuple[str, str, ShapingCounts]]:
        """Yields the sender, the receiver and the shaper's counts of each direction of a link."""
        if self.graph and self.shaping:
            ports = self._select_ports(lambda *_: True)
            for key, shaped in self.shaping.count_ports(self.shaping.placed).items():
                yield *_get_direction(ports[key]), shaped
        for link in [*self.links]:
            cable, ends = getattr(link, "cable", None), (link.intf1, link.intf2)
            if cable and all(ends):
                for side, shaped in enumerate(cable.count_sides()):
                    if cable.shaping.backend == Relay.name:  # it does not tell UDP from the rest
                        shaped = replace(shaped, dropped_udp=None, full_udp=shaped.full)
                    yield ends[side].node.name, ends[1 - side].node.name, shaped

    def _select_ports(self, chosen: _Ways) -> dict[tuple[str, str], Port]:
        """Returns ports with the impairments in force, including a script's `shaping.change`."""
        assert self.graph is not None
        shaped = self.shaping.wanted if self.shaping else {}
        ports = {}
        for port in self._ports.values() or all_ports(self.graph):
            if chosen(*_get_direction(port)):
                key = port.router, port.way
                impairment = shaped.get(key, port).impairment
                is_same = impairment == port.impairment
                ports[key] = port if is_same else replace(port, impairment=impairment)
        return ports

    def _change_port_loss(self, chosen: _Ways, loss_ratio: float) -> bool:
        ports = {
            key: replace(port, impairment=replace(port.impairment, loss_ratio=loss_ratio))
            for key, port in self._select_ports(chosen).items()
        }
        if self.shaping and self._ports and self._backend.changes:
            self._reshape_ports(ports, self.shaping.seed)
        elif ports:
            self._reshape_ports(ports)
        return bool(ports)

    def _reshape_ports(self, changed: dict[tuple[str, str], Port], seed: int | None = None) -> None:
        """Gives the `changed` ports their impairments, with another backend if they need one. A new
        backend also shapes the lossless ports, because they may get a loss later. By default,
        its seed comes from `random`, so that a script can seed the losses."""
        ports = self._select_ports(lambda *_: True) | changed
        backend = choose_for([*ports.values()], BACKENDS)
        later = (Impairment(loss_ratio=0.5),) if backend.changes else ()
        wanted = [replace(port, later=later) for port in ports.values()]
        old = self.shaping or Shaper(self, None, [])
        if seed is None:
            seed = random.getrandbits(32)
        with interrupts.postpone():
            self.shaping = reshape(old, self, backend, wanted, seed, old.find_altered(changed))
            self._backend: Backend = backend
            self._ports = ports

    def _configure_interface(self, intf: Any, options: dict[str, Any]) -> None:
        """Implements Mininet's `config` for a plain interface. As with a TCLink, it replaces all
        impairments of the packets that the interface sends."""
        direction = intf.node.name, get_peer_node(intf).name
        ports = self._select_ports(lambda *each: each == direction) if self.graph else {}
        if not ports:
            raise ShapingError(
                f"{intf}: does not support loss, delay or bw; create its link with cls=TCLink"
            )
        if key := min(
            options.keys() - intf._TC_OPTIONS - {"mac", "ip", "ifconfig", "up"}, default=""
        ):
            raise UsageError(f"{intf}: no option {key}; {suggest_names(key, intf._TC_OPTIONS)}")
        with _as_usage_error():
            impairment = convert_tclink_options(options)
        changed = {key: replace(port, impairment=impairment) for key, port in ports.items()}
        with self._changing_links():
            self._reshape_ports(changed)

    def _change_cable_loss(self, chosen: _Ways, loss_ratio: float, add: bool = False) -> bool:
        senders = [
            sender
            for link in self.links
            for sender, receiver in ((link.intf1, link.intf2), (link.intf2, link.intf1))
            if chosen(sender.node.name, receiver.node.name)
        ]
        for sender in senders:
            if not (cable := getattr(sender.link, "cable", None)):
                raise ShapingError(
                    f"{sender.link}: does not support packet loss; create it with cls=TCLink"
                )
            side = cable.side(sender.name, sender.node)
            if add:
                own = make_layer("the link", cable.impairment(side))
                cable.impair(side, combine([own], loss_ratio).impairment)
            else:
                cable.set_loss(side, loss_ratio)
        return bool(senders)


class Network(InstrumentedNetwork):
    """A Mininet network with gossip agents, adjustable packet loss and router packet counters.

    `topology` is the name of a topology, the path of a topology file or Mininet script, a `Topo` or
    its class, or a networkx graph. Without one, add nodes and links as in Mininet. `nodes` is the
    number of hosts, and `loss_ratio` (0..1) is the packet loss added to every path. Other keyword
    arguments are topology parameters. If you pass a `Topo` instance or no topology, they are passed
    to Mininet instead.

    Call `start` or use a `with` statement to build the network. An unprivileged user must do this
    inside a lab (a private set of namespaces): use `testbed.in_lab` or the pytest fixture
    `start_network`. Raises `UsageError` for an invalid argument.
    """

    def __init__(
        self,
        topology: Any = None,
        *,
        nodes: int | None = None,
        loss_ratio: float = 0.0,
        **parameters: Any,
    ) -> None:
        self._stopped = False
        self._first_loss = _check_loss_ratio(loss_ratio)
        if isinstance(topology, type) and issubclass(topology, mininet.topo.Topo):
            topology, parameters = topology(**parameters), {}
        if topology is None or isinstance(topology, mininet.topo.Topo):
            if nodes is not None:
                raise UsageError(f"nodes={nodes}: a Topo defines its own hosts; omit nodes")
            parameters = {"link": TCLink, **parameters}
        else:
            is_shipped = isinstance(topology, str) and topology in catalog.names()
            topology = _build_graph(topology, nodes, self._first_loss, parameters)
            own = {key: value for key, value in parameters.items() if key != "hosts"}
            own = (
                catalog.fill(topology.name, own, only_used=True)
                if is_shipped
                else _format_table_parameters(own)
            )
            self._origin = Origin(topology.name, own)
            for override in topology.overrides:
                warnings.warn(f"{topology.name}: {override}", Notice, stacklevel=2)
            parameters, self._first_loss = {"shaped": False}, 0.0
        if os.geteuid() != 0:
            problem = (
                "an unprivileged user can create a network only in a lab (a private set of "
                "namespaces); call testbed.in_lab(function), use the pytest fixture "
                "start_network, or run the script with sudo"
            )
            raise LabError(sudo_command.append_to_remedy(problem))
        super().__init__(topology, **parameters)
        self._origin.loss_ratio = float(loss_ratio)

    def start(self) -> None:
        """Builds the network, applies its loss and starts the counters."""
        if self._running:
            return
        try:
            super().start()
            self._instrument()
            if self.graph is not None:
                self._reshape_ports({})
            if self._first_loss:
                hosts = {host.name for host in self._list_end_hosts()}
                if not self._change_cable_loss(
                    lambda _, to: to in hosts, self._first_loss, add=True
                ):
                    raise UsageError("loss_ratio: no host has a link; add links before start()")
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Closes the sockets, stops the hosts' processes and removes the network. It is safe to
        call this more than once."""
        if not self._stopped:
            self._stopped = True
            super().stop()


def add_instruments(network: Any) -> None:
    """Gives a running network the methods of `Network`. Its class may be a script's own."""
    kind = type(network)
    if issubclass(kind, net.Network) and not issubclass(kind, InstrumentedNetwork):
        bases = (InstrumentedNetwork,) if kind is net.Network else (kind, InstrumentedNetwork)
        network.__class__ = type(kind.__name__, bases, {})
        with suppress(NftError):  # the methods raise it again; Mininet's commands need no counters
            network._instrument()


def _build_graph(topology: Any, nodes: int | None, loss_ratio: float, own: dict[str, Any]) -> Graph:
    if isinstance(topology, os.PathLike):
        topology = str(Path(topology).expanduser().absolute())
    if not (isinstance(topology, str) or catalog.is_networkx(topology)):
        kind = type(topology).__name__
        raise UsageError(f"topology: a {kind}; give a name, a path, a Topo or a networkx graph")
    sized = {} if nodes is None else {"hosts": nodes}
    catalog.forget_files()
    with _as_usage_error():
        values = {"loss_ratio": loss_ratio, **own, **sized}
        if isinstance(topology, str):
            return catalog.build(topology, **values)
        from testbed.experiment.files import networks

        build = networks.make_networkx_builder(topology)
        return build(**fill(build, values, only_used=True))


def _format_table_parameters(parameters: dict[str, Any]) -> dict[str, Any]:
    """Returns the parameters with each dict as a text, as experiments store them: `{"delay_ms": 5}`
    becomes "delay_ms=5"."""
    return {
        name: ",".join(f"{k}={v}" for k, v in value.items()) if isinstance(value, dict) else value
        for name, value in parameters.items()
    }


def _get_direction(port: Port) -> tuple[str, str]:
    """Returns the names of a port's sending and receiving node."""
    return (port.to, port.router) if port.inward else (port.router, port.to)


def _check_loss_ratio(loss_ratio: Any) -> float:
    if isinstance(loss_ratio, bool) or not isinstance(loss_ratio, Real):
        raise UsageError(f"loss_ratio={loss_ratio!r}: give a number, such as 0.3 for 30%")
    with _as_usage_error():
        return Impairment(loss_ratio=float(loss_ratio)).loss_ratio


@contextmanager
def _as_usage_error() -> Iterator[None]:
    try:
        yield
    except (GraphError, OptionError) as error:
        raise UsageError(str(error)) from None


@contextmanager
def _enter_namespace(node: Any) -> Iterator[None]:
    netns = netns_of(node)
    try:
        with namespaces.in_netns(netns):
            yield
    finally:
        os.close(netns)


def _is_router(host: Any) -> bool:
    """Returns whether a host is a router, as Mininet's example `LinuxRouter` makes one."""
    if len(host.intfs) < 2:
        return False
    with _enter_namespace(host):
        return Path("/proc/sys/net/ipv4/ip_forward").read_text().strip() == "1"
