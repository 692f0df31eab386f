"""Reads the kernel's counters, to check that every sent packet was received or dropped.

The counts come from sockets, devices, the routers' rules and the links' impairments. The sources
are each namespace's files `snmp`, `netstat` and `dev` in /proc/net, whose counters are named as in
RFC 4113 and 4293. They are read through /proc/thread-self, which shows the namespace of the calling
thread. The network keeps a descriptor of each namespace open, so this works even if the host's
agent is dead.
"""

import socket
from collections.abc import Mapping
from typing import NamedTuple

from testbed.emulator.counters.routers import Counters, Offered
from testbed.emulator.hosts.fault_rules import FaultDrops
from testbed.emulator.kernel import namespaces, snmp
from testbed.emulator.kernel.snmp import Counts
from testbed.emulator.routing.multicast import Multicast
from testbed.emulator.shaping import Shaper, ShapingCounts
from testbed.emulator.shaping.backend import Nodes
from testbed.records.fidelity.multicast_reach import device_names
from testbed.records.fidelity.packet_counts import (
    HostCounts,
    KernelCounts,
    Loss,
    MulticastCounts,
    PortCounts,
    RouterCounts,
)
from topologies.graph import Graph
from topologies.model.elements import Host, host_device, router_port

_IP_DROP_COUNTERS = (
    "InHdrErrors",
    "InAddrErrors",
    "InDiscards",
    "OutDiscards",
    "OutNoRoutes",
    "FragFails",
)
_IP_SEND_FAILURE_COUNTERS = ("OutDiscards", "OutNoRoutes")

MIN_DATAGRAM_MEMORY_BYTES = 576
"""The least space that an empty datagram takes in a socket's buffer: SKB_TRUESIZE(0), which is 256
bytes for its head and 320 for its shared info. On kernel 6.18 the smallest datagram takes 832."""


class Device(NamedTuple):
    """The counters of one interface in /proc/net/dev."""

    received: int
    receive_dropped: int
    sent: int
    send_dropped: int


class Namespace(NamedTuple):
    """The counts of one network namespace since it was made."""

    snmp: Counts
    """The counters of /proc/net/snmp, by protocol. For routers, they include "IpExt" of netstat."""
    devices: dict[str, Device]
    waiting_bytes: int = 0
    """The memory used by the unread datagrams in sockets."""


def read(
    net: Nodes,
    graph: Graph,
    counters: Counters,
    shaping: Shaper,
    fault_drops: FaultDrops | None = None,
    multicast: Multicast | None = None,
    looped: Mapping[str, int] | None = None,
) -> KernelCounts:
    """Returns the current counts of a whole network. They are consistent once traffic has stopped.

    `fault_drops` has the datagrams that the rules of faults have dropped, and `multicast` the
    copies that routers have made. `looped` has the datagrams that each host sent to itself. If it
    is None, the counter of the device `lo` is used, which is exact when only agents run.
    """
    fault_drops = fault_drops or FaultDrops()
    # The counts of the impairments, by router and port. "PORT in" is the port's inbound direction.
    shaped = shaping.counted()
    routers, hosts = {}, {}
    with namespaces.restore_netns():
        for router in graph.routers:
            routers[router.name] = read_namespace(net.get(router.name).netns, "snmp", "netstat")
        for host in graph.hosts:
            hosts[host.name] = read_namespace(net.get(host.name).netns, "snmp")
    offered: dict[str, Offered] = {}
    for router in graph.routers:
        offered.update(counters.offered(router.name))
    return KernelCounts(
        {
            host.name: host_counts(
                host,
                hosts[host.name],
                routers[graph.router_of(host).name],
                offered[host.name],
                shaped.get((graph.router_of(host).name, router_port(host))),
                shaped.get((graph.router_of(host).name, f"{router_port(host)} in")),
                fault_drops.ports.get(host.name, 0),
                None if looped is None else looped[host.name],
            )
            for host in graph.hosts
        },
        {
            router.name: _collect_router_counts(
                router.name,
                graph,
                routers,
                counters,
                shaped,
                fault_drops.forwarded.get(router.name, {}),
                MulticastCounts() if multicast is None else multicast.read(router.name),
            )
            for router in graph.routers
        },
        socket_capacity(),
    )


def socket_capacity(requested_bytes: int = 0) -> int:
    """Returns the maximum number of datagrams that fit into a UDP receive buffer of
    `requested_bytes`, or of the default size if that is 0.

    With Linux's default of 212,992 bytes, that is 370. A socket accepts one more datagram as long
    as it is not above its limit.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        if requested_bytes:
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, requested_bytes)
        return udp.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) // MIN_DATAGRAM_MEMORY_BYTES + 1


def count_datagrams(net: Nodes, graph: Graph) -> tuple[int, int]:
    """Returns the UDP datagrams of all hosts so far: how many were sent, and how many were read,
    dropped with an error, or sent to a closed port.

    Both numbers stop growing when no datagram is in flight. This takes about 50 us per host.
    """
    sent = finished = 0
    with namespaces.restore_netns():
        for host in graph.hosts:
            namespaces.setns(net.get(host.name).netns, namespaces.CLONE_NEWNET)
            udp = snmp.read_protocols("Udp")["Udp"]
            sent += udp["OutDatagrams"]
            finished += udp["InDatagrams"] + udp["NoPorts"] + udp["InErrors"]
    return sent, finished


def has_broadcasts(net: Nodes, graph: Graph) -> bool:
    """Returns whether any host has sent a broadcast or an IP multicast."""
    with namespaces.restore_netns():
        for host in graph.hosts:
            namespaces.setns(net.get(host.name).netns, namespaces.CLONE_NEWNET)
            counts = snmp.read("netstat")["IpExt"]
            if counts["OutBcastPkts"] or counts["OutMcastPkts"]:
                return True
    return False


def count_overflows(netns: int) -> int:
    """Returns how many datagrams a namespace has dropped because their socket was full."""
    with namespaces.in_netns(netns):
        return snmp.read_protocols("Udp")["Udp"]["RcvbufErrors"]


def host_counts(
    host: Host,
    own: Namespace,
    router: Namespace,
    offered: Offered,
    downlink_counts: ShapingCounts | None,
    uplink_counts: ShapingCounts | None = None,
    fault_drops: int = 0,
    looped: int | None = None,
) -> HostCounts:
    """Combines the packet counts of one host from its `own` namespace and its router's.

    `downlink_counts` and `uplink_counts` are the counts of its link, to and from the host.
    `offered` counts the packets that the router sent towards it, before any loss. `fault_drops` is
    the number of datagrams that faults dropped, and `looped` the number that the host sent to
    itself.
    """
    udp, ip = own.snmp["Udp"], own.snmp["Ip"]
    host_end, router_end = own.devices[host_device(host)], router.devices[router_port(host)]
    # If netem's queue on the host is full, the sender's call succeeds. But the kernel counts the
    # datagram as an error of UDP and as discarded by IP, and not as sent (udp_send_skb).
    overflowed = 0
    if uplink_counts is not None and uplink_counts.dropped_udp is None:
        overflowed = min(udp["SndbufErrors"], uplink_counts.dropped)
    not_sent = sum(ip[name] for name in _IP_SEND_FAILURE_COUNTERS) - overflowed
    return HostCounts(
        sent=udp["OutDatagrams"] + overflowed,
        looped=own.devices["lo"].received if looped is None else looped,
        read=udp["InDatagrams"],
        no_port=udp["NoPorts"],
        errors=udp["InErrors"],
        overflows=udp["RcvbufErrors"],
        offered=offered.udp,
        offered_other=offered.other,
        lost=_convert_to_loss(downlink_counts),
        lost_up=_convert_to_loss(uplink_counts),
        cut=fault_drops,
        # "up" is the direction from the host to its router, and "down" is the reverse.
        dropped_up=host_end.send_dropped + router_end.receive_dropped + not_sent,
        dropped_down=router_end.send_dropped + host_end.receive_dropped + ip["InDiscards"],
        unread=own.waiting_bytes // MIN_DATAGRAM_MEMORY_BYTES,
    )


def parse_devices(text: str) -> dict[str, Device]:
    """Parses /proc/net/dev, which has two lines of titles, then 8 columns received and 8 sent."""
    devices = {}
    for line in text.splitlines()[2:]:
        name, _, columns = line.partition(":")
        numbers = columns.split()
        devices[name.strip()] = Device(
            int(numbers[1]), int(numbers[3]), int(numbers[9]), int(numbers[11])
        )
    return devices


def _collect_router_counts(
    name: str,
    graph: Graph,
    routers: dict[str, Namespace],
    counters: Counters,
    shaped: dict[tuple[str, str], ShapingCounts],
    fault_drops: Mapping[str, int],
    multicast_counts: MulticastCounts,
) -> RouterCounts:
    own = routers[name]
    names = device_names(graph, name)
    forwarded: dict[tuple[str, str], int] = {}
    datagrams, other_packets = counters.datagrams(name)
    for count in datagrams:
        ports = count.input, count.output
        forwarded[ports] = forwarded.get(ports, 0) + count.packets
    return RouterCounts(
        forwarded,
        {names.get(device, device): packets for device, packets in fault_drops.items()},
        sum(own.snmp["Ip"][each] for each in _IP_DROP_COUNTERS) + own.snmp["IpExt"]["InNoRoutes"],
        other_packets,
        {
            link.device(name): PortCounts(
                _convert_to_loss(shaped.get((name, link.device(name)))),
                own.devices[link.device(name)].send_dropped
                + routers[peer].devices[link.device(peer)].receive_dropped,
            )
            for peer, link in graph.adjacent(name).items()
        },
        multicast_counts,
    )


def _convert_to_loss(shaped: ShapingCounts | None) -> Loss:
    """Converts a port's traffic-shaping counts to a `Loss`; None means an unshaped port."""
    if shaped is None:
        return Loss()
    return Loss(
        shaped.dropped_udp,
        shaped.dropped,
        shaped.full_udp,  # dropped because the queue was full
        shaped.copies_udp,  # duplicates that the link made
        shaped.stranded_udp,  # lost from the queue when the link went down
        # Upper limits, for a backend that cannot count these packets:
        shaped.doubtful,  # possibly duplicated or corrupted
        shaped.emptied,  # possibly lost from the queue when the link went down
    )


def read_namespace(netns: int, *files: str) -> Namespace:
    """Reads the counters of a network namespace, with these `files` of /proc/net. The thread stays
    in that namespace, see `namespaces.restore_netns`."""
    namespaces.setns(netns, namespaces.CLONE_NEWNET)
    counts = snmp.read(*files)
    waiting_bytes = 0 if has_read_everything(counts) else count_waiting_bytes()
    with open("/proc/thread-self/net/dev") as devices:
        return Namespace(counts, parse_devices(devices.read()), waiting_bytes)


def has_read_everything(counts: Counts) -> bool:
    """Returns whether every packet that IP has delivered was a datagram that has since been read or
    dropped, so that none waits in a socket. UDP counts a datagram only when it is read."""
    udp = counts["Udp"]
    return counts["Ip"]["InDelivers"] == udp["InDatagrams"] + udp["NoPorts"] + udp["InErrors"]


def count_waiting_bytes(port: int | None = None) -> int:
    """Returns the memory used by unread datagrams in the calling thread's namespace: in the sockets
    on a `port`, or else in all. The kernel scans the UDP sockets of the whole machine, so calling
    this for every host takes quadratic time."""
    with open("/proc/thread-self/net/udp") as sockets:
        rows = [row.split() for row in sockets.readlines()[1:]]
    waiting = 0
    for row in rows:
        local_port = int(row[1].partition(":")[2], 16)
        if port in (None, local_port):
            waiting += int(row[4].partition(":")[2], 16)  # the column rx_queue
    return waiting
