"""Adapts the emulator's `Session` to a network that is already running and outlives the session."""

import os
import socket
from collections import defaultdict
from contextlib import ExitStack, closing
from functools import cached_property
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from agents.address_table import PORT
from testbed.collector.reader import Collector
from testbed.emulator.counters.by_run import RunCounters
from testbed.emulator.counters.program_ports import PortCounters
from testbed.emulator.counters.routers import Counters
from testbed.emulator.counters.switch_ports import SwitchCounter
from testbed.emulator.hosts import kernel_counts
from testbed.emulator.hosts.fault_rules import FaultRules
from testbed.emulator.hosts.partition_rules import PartitionRules
from testbed.emulator.hosts.program_findings import ProgramFindings
from testbed.emulator.hosts.session import Session
from testbed.emulator.kernel import snmp
from testbed.emulator.kernel.namespaces import CLONE_NEWNET, in_netns, restore_netns, setns
from testbed.emulator.network import Bridge, Network
from testbed.emulator.network.nodes import open_node_netns
from testbed.emulator.routing.multicast import Multicast
from testbed.emulator.shaping import Shaper
from testbed.errors import UsageError
from testbed.experiment.plan.start_command import StartCommand
from testbed.live.layout import Layout
from topologies.formats.wiring import abbreviate_distinct_names


class LiveSession(Session):
    """Runs agents and counters on a script's network, without building or shaping that network.
    `findings` collects warnings about an external program."""

    def __init__(
        self, net: Network, layout: Layout, start_command: StartCommand, trace: Path, clock: str
    ) -> None:
        graph, self.findings = layout.graph, ProgramFindings()
        super().__init__(
            layout.agent_graph or graph,
            [start_command.protocol],
            trace,
            seed=start_command.seed,
            options=start_command.options,
            payload_bytes=start_command.payload_bytes,
            findings=self.findings,
            clock=clock,
        )
        self.net, self.layout = net, layout
        self._host_names = [host.name for host in layout.hosts]
        self._addresses = layout.addresses
        self.arrivals_ns: defaultdict[int, dict[int, int]] = defaultdict(dict)
        """When the multicast was delivered, by run and node."""
        names = [*(graph.numbers if layout.interface_targets is None else layout.interface_targets)]
        self.routers = [name for name in names if net[name] not in net.switches]
        self._bridges = [name for name in names if isinstance(net[name], Bridge)]
        self.nodes_with_counters = {*self.routers, *self._bridges}
        """The routers and switches with counters. Open vSwitch has none."""

    def _prepare_network(self, stack: ExitStack) -> None:
        def open_netns(node: Any) -> int:
            stack.callback(os.close, descriptor := open_node_netns(node))
            return descriptor

        # `sides` names the subnet or link behind each interface of each router. It is None if the
        # testbed built the network from a graph, and not from a Mininet `Topo`.
        graph, sides = self.layout.graph, self.layout.interface_targets
        self._namespaces = [open_netns(host) for host in self.layout.hosts]
        if self.program is None:
            self._check_ports()
        self.shaping = Shaper(self.net, None, [])  # a no-op, as the network shapes its own links
        switches: list[SwitchCounter] = []
        nodes: Any = self.net
        if sides is not None:
            subnet_by_address = self.layout.subnet_by_address or {}
            for name in self._bridges:
                attached = {
                    address: subnet
                    for address, subnet in subnet_by_address.items()
                    if subnet in sides[name].values()
                }
                counter = SwitchCounter(
                    name, open_netns(nodes[name]), sides[name], attached, bool(self.program)
                )
                stack.callback(counter.close)
                switches.append(counter)
            sides = {name: sides[name] for name in self.routers}
            nodes = {name: SimpleNamespace(netns=open_netns(nodes[name])) for name in sides}
        if self.program is None:
            self.counters = Counters(nodes, graph, sides=sides)
        else:
            ports = self.program.all_ports(len(self._host_names))
            self.counters = PortCounters(nodes, graph, ports, sides)
        stack.callback(self.counters.close)
        if self.program is None and not switches:
            multicast = self._uses_ip_multicast
            self.run_counters = RunCounters(nodes, graph, sides=sides, multicast=multicast)
            stack.callback(self.run_counters.close)
        self.collector = Collector(self, graph, self.routers, switches)
        if self._uses_ip_multicast and self.routers:  # switches flood multicasts by themselves
            if len(self.routers) < len(graph.routers):
                raise UsageError(
                    f"{self._protocols[0]} needs IP multicast, which is not routed over a switch "
                    'with several routers; let testbed.Network("./script.py") build the network'
                )
            stack.callback(Multicast(nodes, graph, sides).close)
        if graph.near:  # a radio network, in which only nearby nodes hear a broadcast
            self._fault_rules = FaultRules(self.net, graph)
            stack.callback(self._fault_rules.close)

    @cached_property
    def rules(self) -> Any:
        """The firewall rules that implement partitions: on the routers of a network that was built
        from a graph, and otherwise on the hosts."""
        if self.layout.interface_targets is None:
            return super().rules
        rules = PartitionRules(self._host_names, self._namespaces, self._addresses)
        return self._exit_stack.enter_context(closing(rules))

    def _check_ports(self) -> None:
        for name, netns in zip(self._host_names, self._namespaces, strict=True):
            with in_netns(netns), socket.socket(type=socket.SOCK_DGRAM) as probe:
                try:
                    probe.bind(("", PORT))
                except OSError:
                    raise UsageError(
                        f"{name}: the agents' UDP port {PORT} is in use; free it"
                    ) from None

    def _record_infection(self, report: dict[str, Any]) -> None:
        self.arrivals_ns[report["run"]].setdefault(report["node"], report["at_ns"])

    def read_hosts(self) -> dict[str, tuple[snmp.Counts, int]]:
        """Returns each host's IP and UDP statistics, and the bytes that wait in its agent's
        socket, by host name."""
        hosts = {}
        with restore_netns():
            for name, netns in zip(self._host_names, self._namespaces, strict=True):
                setns(netns, CLONE_NEWNET)
                # In virtual time, the agents have read every datagram before the clock stops.
                waiting = (
                    0 if self.virtual_clock_driver else kernel_counts.count_waiting_bytes(PORT)
                )
                hosts[name] = snmp.read_protocols("Ip", "Udp"), waiting
        return hosts

    def count_fault_drops(self) -> dict[tuple[str, str], int]:
        """Returns the datagrams that routers dropped because of a partition or limited radio range,
        by router and receiver. In a `Topo`, the hosts drop such datagrams without counting them."""
        if self._fault_rules is None:
            return {}
        graph, drops = self.layout.graph, self._fault_rules.read_drops()
        return {(graph.router_of(h).name, h.name): drops.ports.get(h.name, 0) for h in graph.hosts}

    def describe_counter_error(self) -> str:
        """Returns why the routers' per-run packet counts are too low; "" if they are correct."""
        routers = abbreviate_distinct_names(
            self.run_counters.miscounted if self.run_counters else ()
        )
        return routers and (
            f"{routers}: the set of counters is full or was changed, so packets are missing from "
            "the counts; stop all rumors, which resets it"
        )
