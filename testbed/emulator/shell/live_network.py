"""Reads the nodes, links, addresses, routes and queues of a network that is up.

It asks the kernel and the cables, never a node's shell, so the script may be busy meanwhile.
"""

import os
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from ipaddress import IPv4Interface
from itertools import permutations
from pathlib import Path
from typing import Any

from mininet.node import Switch
from mininet.nodelib import NAT
from mininet.util import natural

from agents.address_table import PORT
from testbed.emulator import network
from testbed.emulator.kernel import namespaces, nft, routing, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import impaired_links
from testbed.emulator.network.nodes import open_node_netns
from testbed.emulator.shell import firewall_probe, scripts, tc_emulation
from testbed.emulator.shell.path_tracer import PathTracer, Trace
from testbed.errors import UsageError
from topologies.formats.forwarding_hosts import find_forwarding_hosts
from topologies.formats.mininet_topo import describe_queue_problems
from topologies.formats.wiring import (
    End,
    Kind,
    Wire,
    Wiring,
    abbreviate_distinct_names,
    find_blocked_links,
)
from topologies.links.impairments import PERFECT, Impairment, combine_in_series

_MOST_TRACED = 256
"""Routes are followed between so many hosts, spread evenly. That takes seconds, and the pairs grow
like the square."""
_MOST_SAMPLED = 64
"""The same where packets have no choice of paths, so that only gaps in the routes can be found."""

_FIREWALL = "firewall rules ({})"
_MULTIPATH = "multipath routes ({}: each pair of hosts uses a single path)"
_SOME_PACKETS = "queues that apply to only some packets ({})"
_QUEUES = "queueing disciplines ({})"
_UNTRACED = f"the routes of more than {_MOST_TRACED} hosts ({{}} take shortest paths)"

_Traces = dict[tuple[str, str], Trace | None]


def read(net: network.Network) -> Wiring:
    """Returns the wiring of a running network. Raises UsageError for a netem queue that an
    experiment cannot have. If there are firewall rules, the links lose their impairments."""
    reader = _Reader(net)
    with impaired_links.changing:
        wiring = reader.read_wiring()
        if pairs := abbreviate_distinct_names(reader.probe_firewalls(wiring)):
            problem = f"firewall rules drop datagrams from {pairs} (allow UDP port {PORT})"
            wiring = replace(wiring, problems=(*wiring.problems, problem))
    return wiring


def read_for_gossip(net: network.Network, has_cycles: bool) -> Wiring:
    """Returns the wiring of a running network. Its `left_out` names only the features that may drop
    or divert agents' packets. With `has_cycles`, routes are traced between more hosts."""
    reader = _Reader(net, _MOST_TRACED if has_cycles else _MOST_SAMPLED)
    with impaired_links.changing:
        wiring = reader.read_wiring()
    untraced = [_UNTRACED] if has_cycles else []
    remarks = reader.format_remarks([_FIREWALL, _MULTIPATH, _SOME_PACKETS, *untraced])
    return replace(wiring, left_out=remarks)


class _Reader:
    def __init__(self, net: network.Network, most_traced: int = 0) -> None:
        self._net, self._most_traced = net, most_traced or _MOST_TRACED
        self._left: defaultdict[str, list[str]] = defaultdict(list)
        self._problems: list[str] = []
        self._addresses: dict[Any, list[IPv4Interface]] = {}
        self._ends: dict[Any, End] = {}
        self._down: set[Any] = set()
        self._forwarding: set[Any] = set()
        self._proxies: set[Any] = set()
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
        self._nodes += scripts.sort_by_priority(node for node in nodes if isinstance(node, Switch))

    def read_wiring(self) -> Wiring:
        kinds = self._read_nodes()
        links = [(link.intf1, link.intf2) for link in self._links]
        links = [ends for ends in links if self._ends.keys() >= {*ends}]
        idle = find_forwarding_hosts(kinds, ((a.node.name, b.node.name) for a, b in links))
        kinds |= dict.fromkeys(idle - {router.name for router in self._net.routers}, "host")
        kinds |= dict.fromkeys(self._find_stub_routers(kinds, links), "router")
        members, traces = self._trace_members(kinds, links)
        self._read_queues(members, traces)
        place = {intf: at for at, ends in enumerate(links) for intf in ends}
        return Wiring(
            kinds,
            [Wire(self._ends[a], self._ends[b], not self._down & {a, b}) for a, b in links],
            {pair: trace.routers if trace else None for pair, trace in traces.items()},
            self.format_remarks(self._left),
            {
                pair: tuple(place[intf] for intf in trace.interfaces)
                for pair, trace in traces.items()
                if trace
            },
            [*self._problems, *describe_queue_problems(self._left[_QUEUES])],
            self._left[_UNTRACED],
        )

    def probe_firewalls(self, wiring: Wiring) -> list[str]:
        """Returns pairs of hosts that have a route, but whose datagrams a firewall drops."""
        nodes = {node.name: node for node in self._nodes}
        pairs = {(nodes[one], nodes[other]) for one, other in wiring.paths}
        with os.fdopen(lab := namespaces.network()):  # the switches are here
            if not pairs or not (self._left[_FIREWALL] or has_rules(lab)):
                return []
        for intf in self._ends:
            with _enter_netns(intf.node) as netns:
                firewall_probe.remove_impairments(netns, intf.name)
        for switch in () if self._started else self._net.switches:
            network.Bridge.start(switch)
        hosts = {host for pair in pairs for host in pair}
        addresses = {n: str(self._addresses[n][0].ip) for n in self._nodes if n in hosts}
        return firewall_probe.find_dropped_pairs(self._net, addresses, pairs)

    def _read_nodes(self) -> dict[str, Kind]:
        """Reads all nodes, and returns their kinds by name. A name given twice gets a suffix."""
        kinds: dict[str, Kind] = {}
        for node in self._nodes:
            if node.name in kinds:
                old, node.name = node.name, f"{node.name}_{len(kinds)}"
                self._left["duplicate names ({})"].append(f"one {old} was renamed to {node.name}")
            kinds[node.name] = self._read_node(node)
        return kinds

    def _trace_members(
        self, kinds: dict[str, Kind], links: list[tuple[Any, Any]]
    ) -> tuple[dict[str, bytes], _Traces]:
        """Returns the address of each member of the group, and the paths between members. If there
        are several hosts, it marks the nodes that forward between them as routers in `kinds`."""
        addressed = [n for n in self._nodes if kinds[n.name] != "switch" and self._addresses[n]]
        hosts = [node for node in addressed if kinds[node.name] == "host"]
        # If all nodes forward, all are members of the group.
        traces = self._trace_paths(hosts if hosts[1:] else addressed, links)
        if hosts[1:]:
            routers = {name for trace in traces.values() if trace for name in trace.routers}
            kinds |= dict.fromkeys(routers, "router")  # also routers with a single link
            addressed = [node for node in hosts if node.name not in routers]
        members = {node.name: self._addresses[node][0].ip.packed for node in addressed}
        traces = {pair: trace for pair, trace in traces.items() if members.keys() >= {*pair}}
        return members, traces

    def format_remarks(self, kinds: Iterable[str]) -> list[str]:
        return [
            words.format(abbreviate_distinct_names(self._left[words]))
            for words in kinds
            if self._left[words]
        ]

    def _find_stub_routers(self, kinds: dict[str, Kind], links: list[tuple[Any, Any]]) -> list[str]:
        """Returns the nodes that forward and are linked to a router, unless the hosts forward as
        well."""
        if sum(kinds[n.name] == "host" and n not in self._forwarding for n in self._nodes) < 2:
            return []
        return [
            near.node.name
            for ends in links
            for near, far in permutations(ends)
            if near.node in self._forwarding and kinds[far.node.name] == "router"
        ]

    def _read_node(self, node: Any) -> Kind:
        with _enter_netns(node) as netns, NetlinkSocket(node.name) as channel:
            addresses = rtnetlink.addresses(channel)
            addresses.pop(rtnetlink.LOOPBACK, None)
            self._addresses[node] = [each for own in addresses.values() for each in own]
            linked = [intf for intf in node.intfList() if intf.link]
            bridged = self._read_interfaces(node, channel, linked, addresses)
            if isinstance(node, Switch):
                return "switch"
            if addresses and node.inNamespace:
                self._left["VLANs, tunnels or other interfaces ({})"].append(node.name)
            if has_rules(netns):
                self._left[_FIREWALL].append(node.name)
            if bridged > 1 and not self._addresses[node]:  # a host that brctl has made a switch
                return "switch"
            self._note_omitted_settings(node, channel)
            if _is_sysctl_on("ip_forward"):
                self._forwarding.add(node)
                everywhere = _is_sysctl_on("conf/all/proxy_arp")
                self._proxies |= {
                    i for i in linked if everywhere or _is_sysctl_on(f"conf/{i}/proxy_arp")
                }
        forwards = node in self._forwarding and len(linked) > 1
        return "router" if forwards or node in self._net.routers else "host"

    def _read_interfaces(
        self,
        node: Any,
        channel: NetlinkSocket,
        linked: list[Any],
        addresses: dict[int, list[IPv4Interface]],
    ) -> int:
        """Records a node's `linked` interfaces, and removes their entries from `addresses`. Returns
        how many of them are ports of a bridge."""
        bridged = 0
        for intf in linked:
            try:
                info = rtnetlink.get_link(channel, intf.name)
            except NetlinkError:
                self._left["deleted or renamed interfaces ({})"].append(intf.name)
                continue
            address = str(next(iter(addresses.pop(info.index, ())), ""))
            mac = info.mac if node.params.get("mac") else ""
            self._ends[intf] = End(node.name, PERFECT, address, mac)
            bridged += bool(info.master)
            attached = info.master or getattr(intf, "blocked", False) or not self._started
            if not info.up or (isinstance(node, Switch) and not attached):
                self._down.add(intf)
        return bridged

    def _note_omitted_settings(self, node: Any, channel: NetlinkSocket) -> None:
        """Notes a node's processor limits and special routes, which an experiment leaves out."""
        if (node.params.get("cpu") or 0) > 0 or node.params.get("cores") is not None:
            self._left["CPU limits ({})"].append(node.name)
        if routing.has_multipath(channel):
            self._left[_MULTIPATH].append(node.name)
        if routing.has_rules_by_service(channel):
            remark = "routes for protocols and ports that the agents do not use ({})"
            self._left[remark].append(node.name)
        if routing.has_rules_by_mark(channel):
            self._left["routing rules by mark ({}: no packet has a mark)"].append(node.name)

    def _read_queues(self, members: dict[str, bytes], traces: _Traces) -> None:
        """Reads the impairment of each interface from its queues and its cable. `members` has the
        address of each host, and `traces` the paths between them."""
        flows = defaultdict(list)
        for (_, receiver), trace in traces.items():
            if trace:
                for intf in trace.interfaces:
                    flows[intf].append((trace.source, members[receiver]))
        complete = sum(map(bool, traces.values())) == len(members) * (len(members) - 1)
        for intf, end in self._ends.items():
            passing = flows[intf] if complete else permutations(members.values(), 2)
            with _enter_netns(intf.node) as netns:
                self._ends[intf] = end._replace(out=self._read_impairment(intf, netns, passing))

    def _read_impairment(
        self, intf: Any, netns: int, flows: Iterable[tuple[bytes, bytes]]
    ) -> Impairment:
        """Returns the combined impairment that an interface's queues and its cable apply to the
        packets that it sends."""
        cable, side = impaired_links.find_cable(netns, intf.name)
        parts = [cable.impairment(side) if cable else PERFECT, getattr(intf, "unapplied", PERFECT)]
        device = tc_emulation.Device(netns, intf.name)
        queues = device.queues(flows)
        netems = device.netems(queues)
        for qdisc in queues.qdiscs:
            if qdisc not in queues.common:
                self._left[_SOME_PACKETS].append(f"{qdisc.kind} on {intf}")
                if qdisc.kind in ("netem", "htb", "tbf", "hfsc", "ingress"):
                    self._problems.append(
                        f"{qdisc.kind} on {intf} applies to only some packets (remove its filters)"
                    )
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
                    self._left["tbf's burst ({})"].append(intf.name)
        # Mininet puts the netem of a TCLink below its tbf, in place of the tbf's own queue.
        has_netem = bool(cable and cable.as_netem.get(side))
        unusual = [
            qdisc.kind
            for qdisc in queues.list_unusual()
            if qdisc not in netems and not (qdisc.kind == "tbf" and has_netem)
        ]
        for kind in filter(None, (*unusual, getattr(intf, "unapplied_queue", ""))):
            self._left[_QUEUES].append(f"{kind} on {intf}")
        if intf.name in tc_emulation.replaced or getattr(intf, "reconfigured", False):
            self._left["the earlier loss or delay of links ({})"].append(intf.name)
        return combine_in_series(parts)

    def _trace_paths(self, hosts: list[Any], links: list[tuple[Any, Any]]) -> _Traces:
        """Returns the path from each host to the first address of each other host; of a sample, if
        there are many hosts."""
        live = [ends for ends in links if not self._down & {*ends}]
        switches = [node.name for node in self._nodes if isinstance(node, Switch)]
        loops = {
            *find_blocked_links(switches, [(one.node.name, other.node.name) for one, other in live])
        }
        has_choices = self._forwarding or any(len(host.intfs) > 1 for host in hosts)
        number = min(len(hosts), self._most_traced if has_choices else _MOST_SAMPLED)
        traced = [hosts[at * len(hosts) // number] for at in range(number)]
        if has_choices:
            self._left[_UNTRACED] = [host.name for host in hosts if host not in traced]
        open_links = [ends for at, ends in enumerate(live) if at not in loops]
        address = {host: self._addresses[host][0].ip.packed for host in traced}
        with PathTracer(open_links, self._proxies) as tracer:
            traces = {
                (one.name, other.name): tracer.trace(one, other, address[other])
                for one, other in permutations(traced, 2)
            }
        self._left["ICMP redirects ({})"] = sorted(tracer.redirecting)
        return traces


def _is_sysctl_on(setting: str) -> bool:
    """Returns whether an IPv4 sysctl is on in the namespace of this thread."""
    path = Path("/proc/sys/net/ipv4", setting)
    return path.exists() and path.read_text().strip() != "0"


@contextmanager
def _enter_netns(node: Any) -> Iterator[int]:
    netns = open_node_netns(node)
    with os.fdopen(netns), namespaces.in_netns(netns):
        yield netns


def has_rules(netns: int) -> bool:
    """Returns whether nftables or the older iptables have a table in the namespace of this
    thread."""
    legacy = Path("/proc/thread-self/net/ip_tables_names")
    if os.access(legacy, os.R_OK) and legacy.read_text():
        return True
    if nft.problem():
        return False
    with closing(nft.Nft(netns)) as rules:
        names = [each["table"]["name"] for each in rules.listed("tables") if "table" in each]
    # The testbed's other tables count packets, or belong to live gossip.
    return any(name == "testbed_nat" or not name.startswith("testbed_") for name in names)
