"""`testbed.Network`: a network for users' scripts, with gossip, adjustable loss and counters.

Its state is in `network_state`, and `impairments` changes its links.
"""

import inspect
import os
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path
from socket import AF_INET, SOCK_DGRAM
from socket import socket as Socket
from typing import Any, cast

import mininet.link
import mininet.net
import mininet.topo
lazy import pandas as pd

from agents.options import suggest_names
from testbed import sudo_command
from testbed.emulator.counters.routers import PROTOCOLS
from testbed.emulator.kernel.nft import NftError
from testbed.emulator.lab import attach
from testbed.emulator.network import net
from testbed.emulator.network.nodes import Node
from testbed.emulator.network.tclinks import TCLink
from testbed.emulator.routing import neighbour_tables
from testbed.errors import LabError, UsageError
from testbed.experiment.plan.virtual_time import explain_other_traffic
from testbed.live import notices, virtual_time
from testbed.live.layout import Layout, flatten_nodes, read_layout
from testbed.live.network_state import (
    NetworkState,
    as_usage_error,
    check_loss_ratio,
    enter_namespace,
)
from testbed.live.saving.description import Origin
from topologies import catalog
from topologies.graph import Graph
from topologies.parameters.signature import fill
lazy from testbed.emulator import topology_files
lazy from testbed.experiment.files.networks import make_networkx_builder
lazy from testbed.live.gossip import Gossip, get_gossip_state
lazy from testbed.live.link_losses import tabulate_losses
lazy from topologies.model import groups


class InstrumentedNetwork(net.Network):
    """The methods that `Network` shares with a network that was opened in the Mininet CLI.

    It has no constructor, because `add_instruments` adds it to the bases of an existing object.
    """

    @cached_property
    def _live_state(self) -> NetworkState:
        return NetworkState(self)

    @cached_property
    def _gossips(self) -> list[Gossip]:
        return []

    @notices.point_at_script()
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
        state = self._live_state
        with as_usage_error():
            layout = self._read_layout(settings.get("core"))
            gossip = Gossip(state, layout, protocol, settings, state.links.read_losses)
        for earlier in self._gossips:
            earlier.stop()
        neighbour_tables.add_static_entries(self)
        get_gossip_state(gossip).start()
        state.resources.callback(gossip.stop)
        self._gossips.append(gossip)
        return gossip

    def _read_layout(self, core: Any) -> Layout:
        return read_layout(self, self._live_state.list_end_hosts(), core)

    def stop(self) -> None:
        if self._belongs_to_parent():
            return
        try:
            self._live_state.stop()
        finally:
            # If the user already knows of an overload, the base class warns instead of raising.
            self._has_void_runs = self._live_state.has_reported_overload
            super().stop()

    def _belongs_to_parent(self) -> bool:
        """Returns whether this is a forked child, whose exit must not end its parent's gossip."""
        monitor = self._live_state.monitor
        return monitor is not None and monitor.belongs_to_parent

    def socket(self, host: Any, kind: int = SOCK_DGRAM) -> Socket:
        """Returns an IPv4 socket on a host (UDP by default), which closes with the network."""
        state = self._live_state
        node = self[state.resolve_node_name(host)]
        if isinstance(node, Node):
            node.check_commands_allowed()
        with enter_namespace(node):
            return state.resources.enter_context(Socket(AF_INET, kind))

    def set_loss(self, loss_ratio: float, *hosts: Any, level: int | None = None) -> None:
        """Sets the incoming packet loss (0..1) on each given host's link. The default is all hosts.

        A subnet name selects all of its hosts. The value replaces the link's previous loss in that
        direction, and does not affect its delay or rate. With `level`, it is set on the links of
        that level instead, in both directions. Level 1 is the links directly below the core.
        """
        state = self._live_state
        if level is not None:
            if hosts:
                raise UsageError(f"level={level!r}: give either hosts or a level")
            links = state.find_level_links(level)
            state.set_loss(lambda *ends: frozenset(ends) in links, loss_ratio, f"level{level}")
            return
        all_hosts = {*map(str, state.list_end_hosts())}
        names = {*map(str, flatten_nodes(hosts))} if hosts else all_hosts
        subnets = state.map_subnet_hosts() if names - all_hosts else {}
        receivers: set[str] = set()
        for name in names:
            receivers.update(map(state.resolve_node_name, subnets.get(name, [name])))
        state.set_loss(lambda _, receiver: receiver in receivers, loss_ratio, "these hosts")
        if receivers == all_hosts:
            state.origin.loss_ratio = float(loss_ratio)

    def set_link_loss(self, loss_ratio: float, one: Any, other: Any) -> None:
        """Sets the loss (0..1) of the link between two nodes, in both directions."""
        state = self._live_state
        names = state.resolve_node_name(one), state.resolve_node_name(other)
        state.set_loss(lambda *ends: {*ends} == {*names}, loss_ratio, " and ".join(names))

    def forwarded(
        self, router: Any = None, *, protocol: str | None = None, port: int | None = None
    ) -> int:
        """Returns how many IPv4 packets a router (by default, the core) has forwarded so far.

        `protocol` is "udp", "tcp" or "icmp", and `port` the destination port. A packet counts even
        if a later link loses it. Copies of IP multicasts are not counted.
        """
        state = self._live_state
        state.check_running()
        if protocol not in (None, *PROTOCOLS):
            raise UsageError(f"protocol={protocol!r}: {suggest_names(str(protocol), PROTOCOLS)}")
        if port is not None and (port not in range(65536) or protocol == "icmp"):
            raise UsageError(f"port={port!r}: specify a UDP or TCP port in 0..65535")
        state.add_missing_counters()
        routers = [*state.counters]
        if router is None:
            cores = routers if self.graph is None else [*self.graph.cores]
            if len(cores) != 1:
                raise UsageError(
                    f"no single core router; name a router: {suggest_names('', routers)}"
                )
            (router,) = cores
        if str(router) not in routers:
            raise UsageError(f"unknown router {router}; {suggest_names(str(router), routers)}")
        return state.counters[str(router)].packets(protocol, None if port is None else int(port))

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
        state = self._live_state
        state.check_running()
        return tabulate_losses(state.links, state.map_subnet_hosts)


class Network(InstrumentedNetwork):
    """A Mininet network with gossip agents, adjustable packet loss and router packet counters.

    `topology` is the name of a topology, the path of a topology file or Mininet script, a `Topo` or
    its class, or a networkx graph. Without one, add nodes and links as in Mininet. `nodes` is the
    number of hosts, and `loss_ratio` (0..1) is the packet loss added to every path. Other keyword
    arguments are topology parameters. If you pass a `Topo` instance or no topology, they are passed
    to Mininet instead, except in virtual time, which reads a `Topo` like a Mininet script.

    With `clock="skip"`, real packets cross the routers, but the agents run in virtual time, which
    passes only while the script waits for the gossip. With a `seed` for `start_gossip`, the results
    are then the same on any machine. Features that need real time raise `UsageError`.

    Call `start` or use a `with` statement to build the network. An unprivileged user must do this
    inside a lab (a private set of namespaces): use `testbed.in_lab` or the pytest fixture
    `start_network`. Raises `UsageError` for an invalid argument.
    """

    @notices.point_at_script()
    def __init__(
        self,
        topology: Any = None,
        *,
        nodes: int | None = None,
        loss_ratio: float = 0.0,
        clock: str = "real",
        **parameters: Any,
    ) -> None:
        self._stopped = False
        self._build_topo: Callable[..., Graph] | None = None
        """In virtual time, the function that converts the user's `Topo` to a graph."""
        if clock not in ("real", "skip"):
            raise UsageError(f'clock={clock!r}: give "real", or "skip" for virtual time')
        self._live_state.links.clock = clock
        self._loss_to_add = check_loss_ratio(loss_ratio)
        """The loss that `start` must add to the hosts' links. A graph already includes it."""
        if isinstance(topology, type) and issubclass(topology, mininet.topo.Topo):
            topology, parameters = topology(**parameters), {}
        is_mininet = topology is None or isinstance(topology, mininet.topo.Topo)
        if is_mininet and nodes is not None:
            raise UsageError(f"nodes={nodes}: a Topo defines its own hosts; omit nodes")
        if is_mininet and clock == "real":
            parameters = {"link": TCLink, **parameters}
        else:
            if is_mininet:
                parameters = _check_virtual_time_topo(topology, parameters)
                with as_usage_error():
                    topology = partial(topology_files.read_topo(topology), **parameters)
                self._build_topo = topology
            is_built_in = isinstance(topology, str) and topology in catalog.names()
            topology = _build_graph(topology, nodes, self._loss_to_add, parameters)
            if clock == "skip":
                virtual_time.check_links(topology)
            saved = {key: value for key, value in parameters.items() if key != "hosts"}
            if is_built_in:
                saved = catalog.fill(topology.name, saved, only_used=True)
            else:
                saved = _format_dict_parameters(saved)
            # `origin` records the topology and parameters that the user asked for, for saved runs.
            self._live_state.origin = Origin.from_settings(topology, float(loss_ratio), saved)
            for override in topology.overrides:  # each says which impairment replaced another
                notices.warn(f"{topology.name}: {override}")
            # `shaped=False` builds the links without impairments, because `start` applies them.
            parameters, self._loss_to_add = {"shaped": False}, 0.0
        if os.geteuid() != 0:
            problem = (
                "an unprivileged user can create a network only in a lab (a private set of "
                "namespaces); call testbed.in_lab(function), use the pytest fixture "
                "start_network, or run the script with sudo"
            )
            raise LabError(sudo_command.append_to_remedy(problem))
        super().__init__(topology, **parameters)
        self._live_state.origin.loss_ratio = float(loss_ratio)

    def _read_layout(self, core: Any) -> Layout:
        """The groups of a `Topo` follow the core of each gossip, as they do in real time."""
        layout = super()._read_layout(core)
        if not (self._build_topo and core):
            return layout
        names = ",".join(sorted(layout.graph.cores))
        graph = groups.copy_groups(layout.graph, self._build_topo(core=names))
        if graph is None:
            raise UsageError(
                f"core={core!r}: in virtual time, the hosts cannot be regrouped around this core; "
                f"also pass core={names!r} to testbed.Network"
            )
        return layout._replace(graph=graph)

    @notices.point_at_script()
    def start(self) -> None:
        """Builds the network, applies its loss and starts the counters."""
        state = self._live_state
        if state.is_running:
            return
        try:
            super().start()
            state.start()
            if self.graph is not None:
                state.links.reshape_ports({})  # applies the graph's impairments, unchanged
                if state.links.clock == "skip":
                    self._forbid_commands(explain_other_traffic(self.graph))
            if self._loss_to_add:
                hosts = {host.name for host in state.list_end_hosts()}
                has_links = state.links.add_cable_loss(
                    lambda _, receiver: receiver in hosts, self._loss_to_add
                )
                if not has_links:
                    raise UsageError("loss_ratio: no host has a link; add links before start()")
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Closes the sockets, stops the hosts' processes and removes the network. It is safe to
        call this more than once."""
        if not (self._stopped or self._belongs_to_parent()):
            self._stopped = True
            self._forbid_commands("")
            super().stop()

    def _forbid_commands(self, reason: str) -> None:
        """Makes all nodes reject commands and sockets with this reason, unless it is empty."""
        for node in (*self.hosts, *self.routers):
            node.command_error = reason
        attach.reject_commands(reason)


def add_instruments(network: net.Network) -> None:
    """Gives a running network the methods of `Network`. Its class may be defined by a script.
    Raises `UsageError` in virtual time, which does not advance while the CLI waits for input."""
    if isinstance(network, Network) and get_network_state(network).links.clock == "skip":
        virtual_time.reject("the prompt")
    kind = type(network)
    if issubclass(kind, net.Network) and not issubclass(kind, InstrumentedNetwork):
        bases = (InstrumentedNetwork,) if kind is net.Network else (kind, InstrumentedNetwork)
        network.__class__ = type(kind.__name__, bases, {})
        assert isinstance(network, InstrumentedNetwork)
        # Mininet's own commands need no counters. Methods that do need them raise the error again.
        with suppress(NftError):
            get_network_state(network).start()


def get_network_state(network: InstrumentedNetwork) -> NetworkState:
    """Returns the internal state. This is a function so that users do not see it as a member."""
    return network._live_state


def get_gossips(network: InstrumentedNetwork) -> list[Gossip]:
    """Returns the result of each `start_gossip` so far. Only the last one can still be running."""
    return network._gossips


def _check_virtual_time_topo(topo: Any, parameters: dict[str, Any]) -> dict[str, Any]:
    """Returns the topology parameters of a `Topo` in virtual time. Raises `UsageError` without a
    `Topo`, and for an option of Mininet, which does not build that network."""
    if topo is None:
        raise UsageError(
            'clock="skip": a network built node by node needs real time; give a Topo or the name '
            'of a topology, or use clock="real"'
        )
    parameters = {**parameters}
    if parameters.get("link") in (TCLink, mininet.link.TCLink):  # this is the default
        del parameters["link"]
    if options := parameters.keys() & inspect.signature(mininet.net.Mininet).parameters:
        virtual_time.reject(f"the Mininet option {min(options)}")
    return parameters


def _build_graph(
    topology: Any, nodes: int | None, loss_ratio: float, parameters: dict[str, Any]
) -> Graph:
    if isinstance(topology, os.PathLike):
        topology = str(Path(topology).expanduser().absolute())
    if not (isinstance(topology, str | partial) or catalog.is_networkx(topology)):
        kind = type(topology).__name__
        raise UsageError(f"topology: a {kind}; give a name, a path, a Topo or a networkx graph")
    arguments = {"loss_ratio": loss_ratio, **parameters}
    if nodes is not None:
        arguments["hosts"] = nodes
    catalog.forget_files()
    with as_usage_error():
        if isinstance(topology, str):
            return catalog.build(topology, **arguments)
        if isinstance(topology, partial):  # the `build` function of a Topo
            return cast("Graph", topology(**arguments))
        build = make_networkx_builder(topology)
        return build(**fill(build, arguments, only_used=True))


def _format_dict_parameters(parameters: dict[str, Any]) -> dict[str, Any]:
    """Returns the parameters with each dict as a string, as experiments store them:
    `{"delay_ms": 5}` becomes "delay_ms=5"."""
    formatted = {**parameters}
    for name, value in parameters.items():
        if isinstance(value, dict):
            formatted[name] = ",".join(f"{key}={item}" for key, item in value.items())
    return formatted
