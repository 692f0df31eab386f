"""Injects partitions, loss and link failures with nftables rules that switch in microseconds.

Every router has the rules of all faults of a run from the start. Each rule has its own set, and
does nothing while that set is empty. So adding one element to one set switches the rule on. Every
router gets the same message, and a partition of a thousand hosts takes no longer than one of four.
Dropped packets are counted by the device through which they would have left, so that the check of
packet conservation (every sent packet was received or dropped) can account for them.

The rules for packets to a host are on its port of the bridge, after the counters and before the
loss of its link. So they also see copies of multicasts, and packets within a subnet. The rules for
packets that a router forwards, and for hosts whose link is down, are in the forward hook. The rules
for the router's copies of multicasts are in the output hook. Every rule drops a packet by jumping
to the chain `cut`, which counts it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv4Address
from typing import Any

from agents.address_table import PORT
from testbed.emulator.kernel import bridge_hooks
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.kernel.nftset import SetSwitch
from testbed.emulator.shaping.backend import Nodes
from testbed.emulator.shaping.nftables import MODULUS, format_hash_match, threshold
from testbed.errors import TestbedError
from testbed.experiment.faults import Fault
from testbed.experiment.faults.timeline import Timeline
from testbed.records.fidelity import multicast_reach
from topologies.graph import Graph
from topologies.links import ticket_draws
from topologies.model.elements import bridge_device, router_port

TABLE = "testbed_faults"
OUT_OF_RANGE = "ip daddr 224.0.0.0/4 oifname . ip saddr != @near"
"""Matches the multicasts of a wireless topology that go to a host outside the sender's range."""
ETHER_TYPE_IPV4 = b"\x08\x00"
_PRIORITY = 0
"""The priority of the hooks: after the counters (-300), and before the loss of the link (300)."""


@dataclass(frozen=True, slots=True)
class FaultDrops:
    """Datagrams that rules for faults have dropped."""

    ports: Mapping[str, int] = field(default_factory=dict)
    """Datagrams to each host, by its name."""
    forwarded: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """Forwarded datagrams, by router and by the device through which they would have left."""


class FaultRules:
    """The fault rules of all routers of one network. Raises `TestbedError` if nftables rejects
    them."""

    def __init__(self, net: Nodes, graph: Graph) -> None:
        self._graph = graph
        self._family = bridge_hooks.detect_family()
        """The nftables family of the rules on the ports of a bridge."""
        self._routers = [router.name for router in graph.routers]
        self._nft = {name: Nft(net.get(name).netns) for name in self._routers}
        self._switches = {name: SetSwitch(net.get(name).netns, name) for name in self._routers}

        try:
            for name in self._routers:
                self._nft[name].change(self._format_base_tables(name))
        except NftError as error:
            self.close()
            raise TestbedError(f"faults: {error}; it needs the kernel module nf_tables") from None

    def close(self) -> None:
        for name in self._routers:
            self._nft[name].close()
            self._switches[name].close()

    def install(
        self, faults: Sequence[Fault], timeline: Timeline, *, is_hashed: bool = False
    ) -> None:
        """Replaces all fault rules by the rules that `faults` need, switched off. `timeline` says
        which nodes each fault affects. With `is_hashed`, a datagram's ticket decides its loss, see
        `topologies.links.ticket_draws`."""
        for name in self._routers:
            self._nft[name].change(
                self._format_cleanup(name) + self._format_fault_rules(name, faults, timeline)
            )
            # Each fault gets a transaction, because a netlink message holds few hundred rules.
            for index, fault in enumerate(faults):
                if rules := self._format_loss_rules(name, index, fault, timeline, is_hashed):
                    self._nft[name].change("\n".join(rules) + "\n")

    def add_partition(self, fault: int, sides: Sequence[frozenset[int]], *, alone: bool) -> None:
        """Adds the rules, switched off, that split the nodes into the groups `sides` for the fault
        with this number. With `alone`, the rules of all other faults are deleted."""
        for name in self._routers:
            commands = [
                *self._format_switch_sets(fault),
                *self._format_partition_rules(name, fault, sides),
                "",
            ]
            self._nft[name].change(
                (self._format_cleanup(name) if alone else "") + "\n".join(commands)
            )

    def switch(self, fault: int, on: bool) -> None:
        """Switches the rules of a fault on or off at every router."""
        self._update_set(self._family, f"on_{fault}", [ETHER_TYPE_IPV4], on)
        self._update_set("ip", f"on_{fault}", [ETHER_TYPE_IPV4], on)

    def set_hosts_down(self, addresses: Sequence[IPv4Address], down: bool) -> None:
        """Starts (if `down`) or stops dropping and counting the packets for hosts whose link is
        down. The bridge would drop them without counting."""
        if addresses:
            self._update_set("ip", "down", [address.packed for address in addresses], down)

    def read_drops(self) -> FaultDrops:
        """Returns the counts of datagrams that faults have dropped so far; exact after traffic has
        stopped."""
        ports = {router_port(host): host.name for host in self._graph.hosts}
        by_host: dict[str, int] = {}
        forwarded: dict[str, dict[str, int]] = {}
        for name in self._routers:
            listed = self._nft[name].listed(f"set {self._family} {TABLE} cut_udp")
            by_host |= {ports[device]: count for device, count in _parse_counts(listed).items()}
            forwarded[name] = _parse_counts(self._nft[name].listed(f"set ip {TABLE} cut_udp"))
        return FaultDrops(by_host, forwarded)

    def _update_set(self, family: str, name: str, keys: Sequence[bytes], present: bool) -> None:
        # Send the request to all routers before waiting for any reply, so that they switch
        # together.
        switches = self._switches.values()
        for switch in switches:
            switch.ask(family, TABLE, name, keys, present)
        for switch in switches:
            switch.answer()

    def _format_base_tables(self, router: str) -> str:
        """Returns the nft commands for a router's permanent hooks and drop counters."""
        host_ports = [router_port(host) for host in self._list_hosts(router)]
        router_devices = [*multicast_reach.device_names(self._graph, router)]
        multicast_copy_rule = f"{multicast_reach.COPIED} goto out"
        text = ""
        for family, devices, hooks in (
            (self._family, host_ports, {"postrouting": "goto out"}),
            ("ip", router_devices, {"forward": "goto out", "output": multicast_copy_rule}),
        ):
            text += (
                f"table {family} {TABLE}\ndelete table {family} {TABLE}\n"
                f"table {family} {TABLE} {{\n"
                f"set cut_udp {{ type ifname; counter; {_format_elements(devices)} }}\n"
                f"set cut_other {{ type ifname; counter; {_format_elements(devices)} }}\n"
                "chain cut {\nmeta l4proto udp oifname @cut_udp drop\noifname @cut_other drop\n}\n"
                "chain out {\n}\n"
            )
            # Only a wireless topology has `near`, the nodes within each node's radio range.
            if family != "ip" and host_ports and self._graph.near:
                text += self._format_range_set(router)
                hooks = {"postrouting": f"{OUT_OF_RANGE} goto cut\ngoto out"}
            for hook, rule in hooks.items():
                text += bridge_hooks.format_chains(family, hook, hook, _PRIORITY, devices, rule)
            text += "}\n"
        return text

    def _format_range_set(self, router: str) -> str:
        """Returns the nft set of the pairs (port of a host, sender) that are within radio range."""
        hosts = self._graph.hosts
        pairs = ", ".join(
            f'"{router_port(host)}" . {hosts[other].address}'
            for host in self._list_hosts(router)
            for other in sorted(self._graph.near[host.node])
        )
        return f"set near {{ type ifname . ipv4_addr; elements = {{ {pairs} }}; }}\n"

    def _format_cleanup(self, router: str) -> str:
        """Returns the nft commands that delete the rules and sets of a router's faults."""
        text = f"flush chain {self._family} {TABLE} out\nflush chain ip {TABLE} out\n"
        for family in (self._family, "ip"):
            listed = self._nft[router].listed(f"table {family} {TABLE}")
            names = [each["set"]["name"] for each in listed if "set" in each]
            text += "".join(
                f"delete set {family} {TABLE} {name}\n"
                for name in names
                if name != "near" and not name.startswith("cut_")
            )
        return text

    def _format_fault_rules(self, router: str, faults: Sequence[Fault], timeline: Timeline) -> str:
        """Returns the nft commands for the faults at one router, except for the rules of loss."""
        text = [f"add set ip {TABLE} down {{ type ipv4_addr; }}"]
        text += [  # only a host's own router drops packets because its link is down
            f'add rule ip {TABLE} out oifname "{bridge_device(subnet)}" ip daddr @down goto cut'
            for subnet in self._graph.subnets_of(router)
        ]
        for index, fault in enumerate(faults):
            text += self._format_switch_sets(index)
            # Only a partition has `sets`, the groups of nodes that it separates.
            if fault.sets is not None:
                text += self._format_partition_rules(router, index, timeline.sides[index])
        return "\n".join(text) + "\n"

    def _format_switch_sets(self, index: int) -> list[str]:
        """Returns the nft commands for the empty sets that switch a fault's rules on and off. The
        rules match once the set contains the EtherType of IPv4."""
        families = self._family, "ip"
        return [f"add set {each} {TABLE} on_{index} {{ type ether_type; }}" for each in families]

    def _format_partition_rules(
        self, router: str, index: int, sides: Sequence[frozenset[int]]
    ) -> list[str]:
        listed_nodes = set().union(*sides)
        rest = frozenset(range(self._graph.nodes)) - listed_nodes
        text = [self._format_address_set(f"hosts_{index}", range(self._graph.nodes))]
        for number, side in enumerate([*sides, rest]):
            ports = [router_port(h) for h in self._list_hosts(router) if h.node in side]
            if not side or not ports:
                continue
            name = f"{index}_{number}"
            text += [
                self._format_address_set(f"side_{name}", sorted(side)),
                f"add set {self._family} {TABLE} ports_{name} "
                f"{{ type ifname; {_format_elements(ports)} }}",
                # After a set lookup on `meta protocol`, nftables 1.1 also needs `meta protocol ip`.
                f"add rule {self._family} {TABLE} out meta protocol @on_{index} meta protocol ip "
                f"oifname @ports_{name} ip saddr @hosts_{index} ip saddr != @side_{name} goto cut",
            ]
        return text

    def _format_loss_rules(
        self, router: str, index: int, fault: Fault, timeline: Timeline, is_hashed: bool
    ) -> list[str]:
        if fault.loss_ratio is None or fault.router not in (None, router):
            return []
        derive_seed = partial(ticket_draws.derive_fault_seed, index, nodes=self._graph.nodes)
        text, rule = [], f"add rule ip {TABLE} out meta protocol @on_{index}"
        matches_by_seed = {derive_seed(router): ""}
        if fault.router is None:
            targets = set(timeline.targets[index])
            ports = {h.node: router_port(h) for h in self._list_hosts(router) if h.node in targets}
            if not ports:
                return []
            text.append(
                f"add set {self._family} {TABLE} ports_{index} "
                f"{{ type ifname; {_format_elements([*ports.values()])} }}"
            )
            rule = (
                f"add rule {self._family} {TABLE} out meta protocol @on_{index} meta protocol ip "
                f"oifname @ports_{index}"
            )
            matches_by_seed = {derive_seed(n): f'oifname "{port}"' for n, port in ports.items()}
        # A packet is dropped if a number in range(MODULUS) is below this limit.
        limit = threshold(fault.loss_ratio)
        if limit >= MODULUS:
            return [*text, f"{rule} goto cut"]
        if is_hashed:
            for seed, port_match in matches_by_seed.items():
                match = port_match if len(matches_by_seed) > 1 else ""
                text.append(f"{rule} {match} {format_hash_match(seed, limit)} goto cut")
            rule += f" meta l4proto . th dport != {{ udp . {PORT} }}"  # these have no ticket
        return [*text, f"{rule} numgen random mod {MODULUS} < {limit} goto cut"]

    def _format_address_set(self, name: str, nodes: Sequence[int]) -> str:
        addresses = ", ".join(str(self._graph.hosts[node].address) for node in nodes)
        elements = f"elements = {{ {addresses} }};"
        return f"add set {self._family} {TABLE} {name} {{ type ipv4_addr; {elements} }}"

    def _list_hosts(self, router: str) -> list[Any]:
        subnets = self._graph.subnets_of(router)
        return [host for subnet in subnets for host in self._graph.hosts_of(subnet.name)]


def _format_elements(names: Sequence[str]) -> str:
    quoted = ", ".join(f'"{name}"' for name in names)
    return f"elements = {{ {quoted} }};" if names else ""


def _parse_counts(objects: Sequence[Mapping[str, Any]]) -> dict[str, int]:
    return {
        element["elem"]["val"]: element["elem"]["counter"]["packets"]
        for each in objects
        for element in each.get("set", {}).get("elem", [])
    }
