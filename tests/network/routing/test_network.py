"""Tests of testbed.emulator.network: what a graph becomes in the kernel, and that nothing of it
stays."""

from __future__ import annotations

import ipaddress
import logging
import os
import re
import resource
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from mininet.link import TCLink

from testbed.emulator.kernel import namespaces, rtnetlink, sysctls
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import Network, bulk_build
from testbed.errors import TestbedError, UsageError
from testbed.records import lab_boundary
from topologies import hierarchy, two_subnets

pytestmark = [pytest.mark.network, pytest.mark.in_lab]

_ALL = 0x0003  # ETH_P_ALL
_ARP = 0x0806


def received(net: Network, source: str, target: str) -> int:
    """How many routers one ping crosses there: 64 less the TTL of what comes back; -1 if none."""
    answer = net[source].cmd("ping -c1 -W1", net[target].IP())
    ttl = re.search(r"ttl=(\d+)", answer)
    return 64 - int(ttl[1]) if ttl else -1


def open_files() -> int:
    return len(os.listdir("/proc/self/fd"))


def setting(node: Any, name: str) -> str:
    with namespaces.in_netns(node.netns):
        return Path("/proc/sys/net", name).read_text().strip()


@contextmanager
def listening(netns: int, protocol: int) -> Iterator[socket.socket]:
    """A socket that hears all frames of a protocol in a namespace."""
    with namespaces.in_netns(netns):
        heard = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(protocol))
    with heard:
        heard.setblocking(False)
        yield heard


def heard_by(listener: socket.socket) -> list[bytes]:
    """The frames that have arrived; some may be the kernel's own (IGMP)."""
    frames = []
    while True:
        try:
            frames.append(listener.recv(2048))
        except BlockingIOError:
            return frames


def test_every_host_reaches_every_other() -> None:
    with Network(two_subnets.build(hosts=4)) as net:
        assert net.pingAll() == 0


def test_a_deeper_tree_is_routed_too() -> None:
    with Network(hierarchy.build(depth=2, fan_out=2, hosts_per_subnet=1)) as net:
        assert net.pingAll() == 0


def test_neighbours_in_a_subnet_talk_through_their_router_alone() -> None:
    with Network(two_subnets.build(hosts=4)) as net:
        assert received(net, "h1", "h2") == 1
        assert received(net, "h1", "h3") == 3


def test_hosts_of_a_switched_subnet_talk_directly() -> None:
    with Network(two_subnets.build(hosts=4, lan="switched")) as net:
        assert received(net, "h1", "h2") == 0
        assert received(net, "h1", "h3") == 3


@pytest.mark.long
@pytest.mark.parametrize("lan", ["routed", "switched"])
def test_a_subnet_may_need_several_bridges(lan: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """With five ports a bridge: h1 to h3 on the first, h4 to h7 and h8 to h10 on others."""
    monkeypatch.setattr(bulk_build, "BRIDGE_PORTS", 5)
    with Network(two_subnets.build(hosts_per_subnet=[10, 2], lan=lan)) as net:
        within = 1 if lan == "routed" else 0
        for source, target in (("h1", "h2"), ("h1", "h4"), ("h7", "h4"), ("h7", "h10")):
            assert received(net, source, target) == received(net, target, source) == within
        for near in ("h1", "h4", "h10"):
            assert received(net, near, "h12") == received(net, "h12", near) == 3


def test_no_arp_is_on_the_wire() -> None:
    with (
        Network(two_subnets.build(hosts=4)) as net,
        listening(net["r1"].netns, _ARP) as edge,
        listening(net["r0"].netns, _ARP) as core,
    ):
        assert net.pingAll() == 0
        for heard in (edge, core):
            with pytest.raises(BlockingIOError):
                heard.recv(2048)


def test_arp_is_heard_in_a_switched_subnet() -> None:
    with (
        Network(two_subnets.build(hosts=4, lan="switched")) as net,
        listening(net["r1"].netns, _ARP) as edge,
    ):
        assert received(net, "h1", "h2") == 0
        assert edge.recv(2048)


def test_the_first_datagram_to_a_silent_host_is_not_flooded() -> None:
    """The bridge knows from the start which port every host is behind."""
    with (
        Network(two_subnets.build(hosts=6)) as net,
        listening(net["h2"].netns, _ALL) as bystander,
    ):
        assert received(net, "h1", "h3") == 1
        meant = bytes.fromhex(net["h3"].MAC().replace(":", ""))
        assert meant not in [frame[:6] for frame in heard_by(bystander)]


def test_addresses_are_those_of_the_graph() -> None:
    graph = two_subnets.build(hosts=4)
    with Network(graph) as net:
        for host in graph.hosts:
            node = net[host.name]
            found = node.cmd("ip -o addr show dev", f"{host.name}-eth0")
            assert f"inet {host.address}/32 " in found
            assert host.mac in node.cmd("ip link show dev", f"{host.name}-eth0")
            assert (node.IP(), node.MAC()) == (str(host.address), host.mac)
        assert net["r1"].IP() == str(graph.subnet("s1").gateway)


def test_a_packet_to_an_address_that_nobody_has_is_refused_below_the_core() -> None:
    graph = hierarchy.build(depth=2, fan_out=2, hosts_per_subnet=1)
    with Network(graph) as net:
        for router in net.routers:
            routes = router.cmd("ip route show type throw")
            wanted = graph.unreachable(router.name)
            assert [line.split()[1] for line in routes.splitlines()] == [str(net) for net in wanted]


def test_routers_forward_and_hosts_do_not() -> None:
    with Network(two_subnets.build(hosts=2)) as net:
        for router in net.routers:
            for name, value in sysctls.ROUTER.items():
                if Path("/proc/sys/net", name).exists():
                    assert setting(router, name) == value
        assert setting(net["h1"], "ipv4/ip_forward") == "0"


def test_interfaces_of_a_router_send_no_redirects() -> None:
    """The kernel takes the or of `all` and the interface's own setting."""
    with Network(two_subnets.build(hosts=2)) as net:
        for device in ("br-s1", "up", "p0"):
            assert setting(net["r1"], f"ipv4/conf/{device}/send_redirects") == "0"


def test_ipv6_is_silent_until_a_host_has_an_address() -> None:
    with Network(two_subnets.build(hosts=4)) as net:
        for node in net.values():
            # Joining any group but that of all nodes is reported, by some seconds later.
            groups = {line.split()[2] for line in node.cmd("cat /proc/net/igmp6").splitlines()}
            assert groups == {f"ff0{scope}{1:028}" for scope in (1, 2)}
        for name in ("h1", "h2"):
            net[name].cmd(f"ip -6 addr add fc00::{name[1]}/64 dev {name}-eth0 nodad")
        assert " 0% packet loss" in net["h1"].cmd("ping -c1 -W5 fc00::2")


def test_ipv6_can_be_switched_off() -> None:
    with Network(two_subnets.build(hosts=2), ipv6=False) as net:
        for node in net.values():
            assert node.cmd("ip -6 addr") == ""


def longest_of_a_stream(source: Any, target: Any, on_the_way: int) -> int:
    """Bytes of the longest IP packet that a namespace sees of TCP, and of UDP sent in bulk."""
    with namespaces.in_netns(target.netns):
        server = socket.create_server(("", 5001))
    with listening(on_the_way, _ALL) as heard, server:
        with namespaces.in_netns(source.netns):
            client = socket.create_connection((target.IP(), 5001))
            udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        with client, udp:
            client.sendall(bytes(40_000))  # fits into the sockets' buffers
            with server.accept()[0] as taken:
                taken.recv(40_000, socket.MSG_WAITALL)
            udp.setsockopt(socket.IPPROTO_UDP, 103, 1000)  # UDP_SEGMENT
            udp.sendto(bytes(20_000), (target.IP(), 9))
        lengths = []
        while True:
            try:
                lengths.append(heard.recv_into(bytearray(1), 0, socket.MSG_TRUNC) - 14)
            except BlockingIOError:
                assert len(lengths) > 40
                return max(lengths)


def test_a_stream_crosses_the_core_in_packets_of_the_mtu() -> None:
    with Network(two_subnets.build(hosts=4)) as net:
        assert longest_of_a_stream(net["h1"], net["h4"], net["r0"].netns) == 1500


@pytest.mark.parametrize("how", [{}, {"fast": False}, {"cls": TCLink, "bw": 100}], ids=str)
def test_a_stream_over_a_switch_has_packets_of_the_mtu(how: dict[str, Any]) -> None:
    net = Network(build=False)
    switch = net.addSwitch("s1")
    for name in ("h1", "h2"):
        net.addLink(net.addHost(name), switch, **how)
    with net:
        assert longest_of_a_stream(net["h1"], net["h2"], switch.netns) == 1500


def test_the_ends_of_a_wire_differ_in_index() -> None:
    """Else the kernel lets a carrier wait for up to a second."""
    with Network(two_subnets.build(hosts=4)) as net:
        for node in net.values():
            pairs = re.findall(r"^(\d+): \S+@if(\d+):", node.cmd("ip -o link"), re.MULTILINE)
            assert pairs
            assert all(own != peer for own, peer in pairs)


def test_all_interfaces_pass_frames_when_start_returns() -> None:
    with Network(two_subnets.build(hosts=64)) as net:
        for router in net.routers:
            with router.channel() as channel:
                down = [link for link in rtnetlink.list_links(channel) if not link.running]
            assert [link.name for link in down] == ["lo"]  # whose state is always unknown


def test_start_waits_for_interfaces_that_pass_no_frames_yet(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Each router's interfaces are down in two answers, however fast the kernel is."""
    real, asked = rtnetlink.list_links, []

    def late(channel: NetlinkSocket) -> list[rtnetlink.LinkInfo]:
        asked.append(channel.where)
        return [replace(link, running=asked.count(channel.where) > 2) for link in real(channel)]

    monkeypatch.setattr(rtnetlink, "list_links", late)
    with Network(two_subnets.build(hosts=2)):
        assert asked == ["r0"] * 3 + ["r1"] * 3 + ["r2"] * 3


def test_interfaces_that_never_pass_frames_are_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bulk_build, "_READY_S", 0.0)
    monkeypatch.setattr(
        rtnetlink,
        "list_links",
        lambda channel: [rtnetlink.LinkInfo(300, "d-r1", "", True, False, True)],
    )
    with pytest.raises(
        TestbedError, match=r"r0: d-r1 \(1 in total\) are still not forwarding frames 0 s after"
    ):
        Network(two_subnets.build(hosts=2)).start()


def test_the_caller_stays_in_its_namespace() -> None:
    home = os.stat("/proc/thread-self/ns/net").st_ino
    with Network(two_subnets.build(hosts=2)):
        assert os.stat("/proc/thread-self/ns/net").st_ino == home
    assert os.stat("/proc/thread-self/ns/net").st_ino == home


def test_a_link_that_was_down_works_again() -> None:
    """The kernel forgets routes and neighbours of an interface that is set down."""
    with Network(two_subnets.build(hosts=4)) as net:
        for end, other in (("h1", "r1"), ("r0", "r1")):
            net.configLinkStatus(end, other, "down")
            assert received(net, "h1", "h3") == -1
            net.configLinkStatus(end, other, "up")
            assert received(net, "h1", "h3") == 3


def test_netns_is_open_while_the_node_exists() -> None:
    with Network(two_subnets.build(hosts=2)) as net:
        node = net["h1"]
        with namespaces.in_netns(node.netns):
            assert "h1-eth0" in (name for _, name in socket.if_nameindex())
    with pytest.raises(TestbedError, match="h1: its namespace is gone"):
        _ = node.netns


def test_building_and_stopping_leaves_no_descriptor_and_no_process() -> None:
    graph = two_subnets.build(hosts=4)
    before = None
    for _ in range(3):
        with Network(graph) as net:
            net["h1"].cmd("sleep 1000 &")
            net["h2"].popen("sleep 1000", stdout=None, stderr=None)
        if before is None:  # after the first round: modules are loaded on first use
            before = open_files()
        assert open_files() == before
        living = ["pgrep", "-c", "--runstates", "RSDTtI", "sleep"]  # no zombie, which PID 1 reaps
        assert subprocess.run(living, stdout=subprocess.PIPE).stdout == b"0\n"
    assert os.listdir("/sys/class/net") == ["lo"]


def test_stop_returns_when_the_interfaces_are_gone() -> None:
    """Seen from a namespace that outlives the network and holds one end of a link into it."""
    net = Network(two_subnets.build(hosts=64))
    net.start()
    with net["h64"].channel() as channel:
        channel.ask([rtnetlink.veth("far", 0, None, "near", 0, None, _own())])
    net.stop()
    assert os.listdir("/sys/class/net") == ["lo"]


def _own() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def test_stop_may_be_called_again() -> None:
    net = Network(two_subnets.build(hosts=2))
    net.start()
    net.stop()
    net.stop()


@pytest.mark.parametrize("is_in_lab", [True, False])
def test_a_process_left_in_a_node_is_named(
    is_in_lab: bool, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not is_in_lab:
        monkeypatch.delenv(lab_boundary.MARK)
    net = Network(two_subnets.build(hosts=2))
    net.start()
    with namespaces.in_netns(net["h2"].netns):
        stranger = subprocess.Popen(["sleep", "1000"])
    with caplog.at_level(logging.WARNING):
        net.stop()
    stranger.kill()
    stranger.wait()
    advice = f"kill each by its PID: h2: {stranger.pid} (sleep)"
    assert caplog.messages[0].endswith("the command exits: h2: sleep" if is_in_lab else advice)


def test_a_process_that_ends_while_its_node_is_stopped_is_not_named(
    caplog: pytest.LogCaptureFixture,
) -> None:
    net = Network(two_subnets.build(hosts=2))
    net.build()
    with namespaces.in_netns(net["h2"].netns):
        dying = subprocess.Popen(["sleep", "0.2"])
    with caplog.at_level(logging.WARNING):
        net.stop()
    assert caplog.text == ""
    assert dying.wait() == 0


def test_two_networks_of_the_same_names_live_side_by_side() -> None:
    graph = two_subnets.build(hosts=2)
    with Network(graph) as one, Network(graph) as other:
        one["h1"].cmd("ip link set h1-eth0 down")
        assert received(one, "h1", "h2") == -1
        assert received(other, "h1", "h2") == 3


def test_a_build_that_fails_leaves_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    home = os.stat("/proc/thread-self/ns/net").st_ino
    real = rtnetlink.neighbour

    def wrong(index: int, ip: rtnetlink.Address, mac: str, name: str) -> Any:
        return real(9999 if name == "h2-eth0" else index, ip, mac, name)

    Network(two_subnets.build(hosts=2)).stop()
    before = open_files()
    monkeypatch.setattr(rtnetlink, "neighbour", wrong)
    net = Network(two_subnets.build(hosts=2))
    with pytest.raises(NetlinkError, match=r"^h2: cannot add the neighbour .* on h2-eth0: ENODEV"):
        net.start()
    assert open_files() == before
    assert os.stat("/proc/thread-self/ns/net").st_ino == home


def test_more_nodes_than_open_files_are_refused() -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (1000, 1000))  # above what this process has open
    # 1,000 hosts, 6 files for each of 3 routers, and 256 spare files.
    with pytest.raises(
        UsageError, match="1,000 hosts needs 1274 open files, but the limit is 1000; raise"
    ):
        Network(two_subnets.build(hosts=1000)).build()


def test_an_error_quotes_the_kernels_message() -> None:
    anywhere = ipaddress.IPv4Address("192.0.2.1")
    with (
        NetlinkSocket("here") as channel,
        pytest.raises(NetlinkError, match=r"ENODEV No such device \(.*Device not found\); the"),
    ):
        channel.ask([rtnetlink.address(9999, anywhere, 32, "nothing")])


def test_the_first_refusal_of_a_batch_is_the_one_reported() -> None:
    with NetlinkSocket("here") as channel:
        with pytest.raises(NetlinkError, match="here: cannot create the bridge br0: EEXIST"):
            channel.ask(
                [
                    rtnetlink.bridge("br0"),
                    rtnetlink.bridge("br0"),
                    rtnetlink.set_link_state(9999, True, "nothing"),
                    rtnetlink.bridge("br1"),
                ]
            )
        assert {link.name for link in rtnetlink.list_links(channel)} >= {"br0", "br1"}
