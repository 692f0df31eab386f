"""Carries the packets of a program that was written for one machine across the emulated network.

Such a program sends to 127.0.0.1 and the port of a peer. NAT rules on the sender's host replace
both addresses by those of the two hosts, and rules on the receiver's host restore them. Between
the hosts it is an ordinary packet, so links, faults and counters need not know of this.

Rewriting the headers without connection tracking would be simpler, but Linux does not allow that in
a user namespace.
"""

import itertools
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from testbed.emulator.kernel import rtnetlink, sysctls
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.programs.node_ports import LOOPBACK, NodePorts
from testbed.errors import TestbedError
from testbed.experiment.programs.description import Program

TABLE = "testbed_ports"

_SETTINGS = {
    # Packets have 127.0.0.1 as an address while the host looks up their route.
    "ipv4/conf/all/route_localnet": "1",
    # TCP would start each connection with what it has learned about any other peer.
    "ipv4/tcp_no_metrics_save": "1",
    # A packet that connection tracking considers invalid is not translated. It would find no
    # socket, and reset its connection. So only TCP and UDP themselves validate packets.
    "netfilter/nf_conntrack_tcp_be_liberal": "1",
    "netfilter/nf_conntrack_checksum": "0",
}

_PREFER_OWN_ADDRESS = f"insert rule ip {TABLE} arriving socket wildcard 0 accept"
"""Leaves a packet as it is if its socket is bound to the host's address in the emulated network."""

_first_zones = itertools.cycle(range(1, 60_000, 3))
"""Yields the first of three connection tracking zones for each session. A script's network outlives
its session, and so do that session's NAT entries, so the next session needs other zones.
A session lasts from the start of the hosts' programs until their end."""


@contextmanager
def forward_ports(
    program: Program, names: Sequence[str], namespaces: Sequence[int], addresses: Sequence[str]
) -> Iterator[None]:
    """Redirects packets for 127.0.0.1 and a node's port to that node's host, during this context.
    The three lists describe the hosts, indexed by node.

    Raises `TestbedError` if the kernel has no NAT, or if the ports do not suffice.
    """
    assert program.base_port is not None
    program.check_group_size(len(names))
    ports, zone = NodePorts(program.base_port, len(names)), next(_first_zones)
    local_ports = program.shared_ports(len(names))
    undo = [ExitStack() for _ in names]

    def prepare_host(node: int) -> None:
        rules = _format_nat_rules(ports, node, addresses, local_ports, zone)
        undo[node].enter_context(_install_rules(rules, namespaces[node], program))
        ephemeral = ports.ephemeral(node)
        settings = _SETTINGS | {"ipv4/ip_local_port_range": f"{ephemeral[0]}\t{ephemeral[-1]}"}
        undo[node].enter_context(_apply_sysctls(settings, namespaces[node], names[node]))
        undo[node].enter_context(_limit_loopback_mtu(namespaces[node], names[node]))

    try:
        with ThreadPoolExecutor() as pool:  # the threads wait for the kernel or for nft
            list(pool.map(prepare_host, range(len(names))))
        yield
    finally:
        with ThreadPoolExecutor() as pool:
            list(pool.map(ExitStack.close, undo))


def _format_nat_rules(
    ports: NodePorts, node: int, addresses: Sequence[str], local_ports: Sequence[int], zone: int
) -> str:
    """Returns the nft commands for the NAT rules of one node's host. Packets to `local_ports` stay
    on the host. `zone` is the first of three zones of connection tracking.

    Two nodes may send their first datagrams to each other at the same moment. As one tracked flow,
    the two would clash, and the kernel would drop one or change its port. So between listening
    ports, each direction of UDP has a zone of its own, and an ICMP error is looked up in the zone
    of the datagram that it quotes.
    """
    owners = ", ".join(
        f"{owned} : {address}"
        for other, address in enumerate(addresses)
        if other != node
        for owned in (ports.listening[other], _format_port_range(ports.ephemeral(other)))
    )
    listening = _format_port_range(ports.listening)
    udp_between_nodes = f"udp sport {listening} udp dport {listening}"
    # The quoted IP header begins 8 bytes into the ICMP message, and its ports 20 bytes later.
    icmp_about_nodes = (
        f"meta l4proto icmp @th,136,8 17 @th,224,16 {listening} @th,240,16 {listening}"
    )
    own_ports = f"{{ {ports.listening[node]}, {_format_port_range(ports.ephemeral(node))} }}"
    has_ports = "meta l4proto { tcp, udp }"
    local_rules = "".join(f"{has_ports} th dport {port} accept\n" for port in local_ports)
    return f"""table ip {TABLE}
delete table ip {TABLE}
table ip {TABLE} {{
map owners {{ type inet_service : ipv4_addr; flags interval;
{f"elements = {{ {owners} }};" if owners else ""} }}
chain zone_out {{
type filter hook output priority -300;
{udp_between_nodes} ct zone set {zone + 1} accept
{icmp_about_nodes} ct zone set {zone + 2} accept
ct zone set {zone}
}}
chain zone_in {{
type filter hook prerouting priority -300;
{udp_between_nodes} ct zone set {zone + 2} accept
{icmp_about_nodes} ct zone set {zone + 1} accept
ct zone set {zone}
}}
chain leaving {{
type nat hook output priority -100;
{local_rules}ip daddr {{ 127.0.0.0/8, {addresses[node]} }} {has_ports} dnat to th dport map @owners
}}
chain leaving_source {{
type nat hook postrouting priority 100;
oif != lo ip saddr 127.0.0.0/8 snat to {addresses[node]}
}}
chain arriving {{
type nat hook prerouting priority -100;
ip daddr {addresses[node]} {has_ports} th dport {own_ports} dnat to {LOOPBACK}
}}
chain arriving_source {{
type nat hook input priority 100;
iif != lo ip daddr {LOOPBACK} snat to {LOOPBACK}
}}
}}
"""


def _format_port_range(ports: range) -> str:
    return f"{ports[0]}-{ports[-1]}" if ports[1:] else str(ports[0])


@contextmanager
def _install_rules(rules: str, netns: int, program: Program) -> Iterator[None]:
    """Installs nftables rules on a host for the duration of this context."""
    with closing(Nft(netns)) as nft:
        try:
            nft.change(rules)
        except NftError as error:
            raise TestbedError(
                f"program {program.name}: base_port needs the kernel's NAT: {error}; "
                "load it with `sudo modprobe -a nft_chain_nat nft_nat nft_ct`"
            ) from None
        with suppress(NftError):  # optional; the user is told if a program needs this rule
            nft.change(_PREFER_OWN_ADDRESS)
    try:
        yield
    finally:
        with closing(Nft(netns)) as nft:
            nft.change(f"delete table ip {TABLE}")


@contextmanager
def _apply_sysctls(settings: Mapping[str, str], netns: int, host: str) -> Iterator[None]:
    """Gives a host these sysctls during this context."""
    with in_netns(netns):
        before = {name: Path("/proc/sys/net", name).read_text().strip() for name in settings}
        sysctls.apply(settings, host)
    try:
        yield
    finally:
        with in_netns(netns):
            sysctls.apply(before, host)


@contextmanager
def _limit_loopback_mtu(netns: int, host: str) -> Iterator[None]:
    """Gives a host's loopback device the MTU of its link during this context. TCP and UDP size
    their packets for the route to 127.0.0.1, and the link would drop larger ones."""

    def set_mtu(mtu: int) -> None:
        with in_netns(netns), NetlinkSocket(host) as channel:
            channel.ask([rtnetlink.set_mtu(rtnetlink.LOOPBACK, mtu, "lo")])

    with in_netns(netns), NetlinkSocket(host) as channel:
        mtus = {link.index: link.mtu for link in rtnetlink.list_links(channel)}
    set_mtu(min(mtus.values()))
    try:
        yield
    finally:
        set_mtu(mtus[rtnetlink.LOOPBACK])
