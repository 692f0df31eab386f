"""Reads the nodes, links, addresses, routes and queues of a network that is up.

It asks the kernel and the cables, never a node's shell, so the script may be busy meanwhile.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache
from ipaddress import IPv4Address, IPv4Interface
from itertools import permutations
from pathlib import Path
from typing import Any

from mininet.node import Switch
from mininet.nodelib import NAT
from mininet.util import natural

from testbed.emulator import network
from testbed.emulator.kernel import namespaces, nft, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import impaired_links
from testbed.emulator.network.links import channel_of
from testbed.emulator.network.nodes import netns_of
from testbed.emulator.shell import scripts, tc_emulation
from testbed.errors import UsageError
from topologies.formats.wiring import End, Kind, Wire, Wiring, listed
from topologies.parts.impairments import PERFECT, Impairment, in_series

_MOST_TRACED = 64
"""Routes are followed between so many hosts, spread evenly. The pairs grow like the square."""


def read(net: network.Network) -> Wiring:
    """Raises UsageError for a netem queue that an experiment cannot have."""
    with impaired_links.changing:
        return _Reader(net).wiring()


class _Reader:
    def __init__(self, net: network.Network) -> None:
        self._net = net
        self._left: defaultdict[str, list[str]] = defaultdict(list)
        self._addresses: dict[Any, list[IPv4Interface]] = {}
        self._ends: dict[Any, End] = {}
        self._down: set[Any] = set()
        self._forwarding: set[Any] = set()
        self._started = any(getattr(switch, "running", False) for switch in net.switches)
        nodes = [*net.hosts, *net.routers, *net.switches]
        known, self._links = {*nodes}, dict.fromkeys(net.links)
        for node in nodes:  # it grows by nodes and links that the script made without `net`
            for link in filter(None, (intf.link for intf in node.intfList())):
                self._links[link] = None
                new = {link.intf1.node, link.intf2.node} - known
                known |= new
                nodes += new
        self._left["NAT ({})"] = [node.name for node in nodes if isinstance(node, NAT)]
        nodes = [node for node in nodes if not getattr(node, "ended", False)]
        others = (node for node in nodes if not isinstance(node, Switch | NAT))
        self._nodes = sorted(others, key=lambda node: natural(node.name))
        self._nodes += scripts.by_priority(node for node in nodes if isinstance(node, Switch))

    def wiring(self) -> Wiring:
        kinds: dict[str, Kind] = {}
        for node in self._nodes:
            if node.name in kinds:
                old, node.name = node.name, f"{node.name}_{len(kinds)}"
                self._left["names that are given twice ({})"].append(f"one {old} is {node.name}")
            kinds[node.name] = self._read_node(node)
        wires = [
            Wire(self._ends[one], self._ends[other], not self._down & {one, other})
            for one, other in ((link.intf1, link.intf2) for link in self._links)
            if one in self._ends and other in self._ends
        ]
        hosts = [n for n in self._nodes if kinds[n.name] == "host" and self._addresses[n]]
        left_out = [words.format(listed(names)) for words, names in self._left.items() if names]
        return Wiring(kinds, wires, self._routes(hosts), left_out)

    def _read_node(self, node: Any) -> Kind:
        with _inside(node) as netns, NetlinkSocket(node.name) as channel:
            addresses = rtnetlink.addresses(channel)
            addresses.pop(rtnetlink.LOOPBACK, None)
            self._addresses[node] = [each for own in addresses.values() for each in own]
            linked = [intf for intf in node.intfList() if intf.link]
            for intf in linked:
                try:
                    info = rtnetlink.link(channel, intf.name)
                except NetlinkError:
                    self._left["deleted or renamed interfaces ({})"].append(intf.name)
                    continue
                address = str(next(iter(addresses.pop(info.index, ())), ""))
                mac = info.mac if node.params.get("mac") else ""
                self._ends[intf] = End(node.name, self._impairment(intf, netns), address, mac)
                attached = info.master or getattr(intf, "blocked", False) or not self._started
                if not info.up or (isinstance(node, Switch) and not attached):
                    self._down.add(intf)
            if isinstance(node, Switch):
                return "switch"
            if addresses and node.inNamespace:
                self._left["VLANs, tunnels or other interfaces ({})"].append(node.name)
            if _has_rules(netns):
                self._left["firewall rules ({})"].append(node.name)
            if (node.params.get("cpu") or 0) > 0 or node.params.get("cores") is not None:
                self._left["limits of the processor ({})"].append(node.name)
            if Path("/proc/sys/net/ipv4/ip_forward").read_text().strip() != "0":
                self._forwarding.add(node)
        forwards = node in self._forwarding and len(linked) > 1
        return "router" if forwards or node in self._net.routers else "host"

    def _impairment(self, intf: Any, netns: int) -> Impairment:
        """All that the interface's queues and its cable do to the packets that it sends."""
        cable, side = impaired_links.cable_at(netns, intf.name)
        parts = [cable.impairment(side) if cable else PERFECT, getattr(intf, "unapplied", PERFECT)]
        device = tc_emulation.Device(netns, intf.name)
        queues = device.queues()
        netems = device.netems(queues)
        for qdisc in queues.qdiscs:
            if qdisc not in queues.common:
                self._left["queues for only some packets ({})"].append(f"{qdisc.kind} on {intf}")
            elif netem := netems.get(qdisc):
                if netem.problem:
                    raise UsageError(f"{intf}: netem in an experiment: {netem.problem}")
                limit = Impairment(queue_packets=netem.impairment.queue_packets)
                parts.append(netem.impairment if qdisc.kind == "netem" else limit)
            elif qdisc.limit_packets == 0:
                parts.append(Impairment(loss_ratio=1.0))
            else:
                rate_mbit = queues.rates_mbit.get(qdisc)
                parts.append(Impairment(rate_mbit=rate_mbit, queue_packets=qdisc.limit_packets))
                if qdisc.kind == "tbf":
                    self._left["the burst and the limit of tbf ({})"].append(intf.name)
                elif qdisc.kind not in ("htb", "pfifo"):
                    self._left["queueing disciplines ({})"].append(f"{qdisc.kind} on {intf}")
        if intf.name in tc_emulation.replaced or getattr(intf, "reconfigured", False):
            self._left["the earlier loss or delay of links ({})"].append(intf.name)
        return in_series(parts)

    def _routes(self, hosts: list[Any]) -> dict[tuple[str, str], tuple[str, ...] | None]:
        addressed = [node for node in self._nodes if not isinstance(node, Switch)]
        owners = {each.ip: node for node in addressed for each in self._addresses[node]}

        @cache
        def after(node: Any, target: IPv4Address) -> Any:
            try:
                with channel_of(node) as channel:
                    return owners.get(rtnetlink.next_hop(channel, target)[1])
            except NetlinkError:
                return None

        def route(node: Any, target: Any) -> tuple[str, ...] | None:
            passed: list[str] = []
            while (node := after(node, self._addresses[target][0].ip)) is not target:
                if node not in self._forwarding or node.name in passed:
                    return None
                passed.append(node.name)
            return tuple(passed)

        traced = hosts[:: -(-len(hosts) // _MOST_TRACED) or 1]
        return {(one.name, other.name): route(one, other) for one, other in permutations(traced, 2)}


@contextmanager
def _inside(node: Any) -> Iterator[int]:
    netns = netns_of(node)
    with os.fdopen(netns), namespaces.in_netns(netns):
        yield netns


def _has_rules(netns: int) -> bool:
    """Whether nftables or the older iptables have a table in the namespace of this thread."""
    legacy = Path("/proc/thread-self/net/ip_tables_names")
    if os.access(legacy, os.R_OK) and legacy.read_text():
        return True
    if nft.problem():
        return False
    with closing(nft.Nft(netns)) as rules:
        names = [each["table"]["name"] for each in rules.listed("tables") if "table" in each]
    return any(name != "testbed_forwarded" for name in names)  # that table only counts
