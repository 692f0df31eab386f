"""Tests of fidelity.conservation and terms on live networks, whole and sabotaged."""

from __future__ import annotations

import socket
from dataclasses import replace
from select import select
from typing import Any
from unittest.mock import Mock

import pytest

from agents.address_table import PORT
from testbed.emulator import shaping
from testbed.emulator.counters import routers
from testbed.emulator.hosts import kernel_counts
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.nft import Nft
from testbed.emulator.network import Network
from testbed.emulator.shaping import Shaper
from testbed.records.fidelity.conservation import imbalances
from testbed.records.fidelity.packet_counts import AgentCounts, KernelCounts
from tests.network.traffic import Sockets, two_subnets
from topologies.graph import Graph
from topologies.links.impairments import Impairment

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

EVERY_PAIR = [(a, b) for a in range(4) for b in range(4)]  # to itself as well
LOSSY = two_subnets(
    4,
    receive=Impairment(loss_ratio=0.3),
    across=Impairment(loss_ratio=0.1),
    send=Impairment(loss_ratio=0.1),
)


class Bench:
    """A network with loss, counters, and a socket on every host."""

    def __init__(self, net: Any, graph: Graph, per_s: float | None = None) -> None:
        self.net, self.graph = net, graph
        self.shaping: Shaper = shaping.apply(net, graph)
        self.counters = routers.install(net, graph)
        self.sockets = Sockets(net, graph, per_s)

    def terms(self) -> KernelCounts:
        return kernel_counts.read(self.net, self.graph, self.counters, self.shaping)

    def agents(self) -> dict[int, AgentCounts]:
        return {
            node: AgentCounts(sent, received)
            for node, (sent, received) in enumerate(
                zip(self.sockets.sent, self.sockets.received, strict=True)
            )
        }

    def list_errors(self) -> list[str]:
        return [str(each) for each in imbalances(self.graph, self.terms(), self.agents())]


def sabotage(net: Any, node: str, hook: str, match: str) -> None:
    """Drops one kind of packet in a node, where nothing counts it."""
    nft = Nft(net.get(node).netns)
    chain = f"chain c {{\ntype filter hook {hook} priority 350;\n{match} drop\n}}\n"
    nft.change(f"table ip sabotage {{\n{chain}}}\n")
    nft.close()


def test_every_datagram_of_a_lossy_network_is_accounted_for() -> None:
    with Network(LOSSY) as net:
        bench = Bench(net, LOSSY)
        bench.sockets.send(EVERY_PAIR, types=3, count=1500)
        assert bench.list_errors() == []
        found = bench.terms()
        assert sum(host.sent for host in found.hosts.values()) == 16 * 1500
        assert sum(host.looped for host in found.hosts.values()) == 4 * 1500
        assert found.hosts["h1"].lost.packets > 0
        assert found.routers["r0"].ports["d-r2"].lost.packets > 0


def test_copies_damage_and_full_queues_are_accounted_for_on_every_link() -> None:
    weather = Impairment(
        loss_ratio=0.05, delay_ms=3, jitter_ms=2, duplicate_ratio=0.1, corrupt_ratio=0.05
    )
    graph = two_subnets(4, receive=weather, across=weather, send=replace(weather, queue_packets=2))
    with Network(graph) as net:
        bench = Bench(net, graph, per_s=1500)
        if bench.shaping.backend == "netem":
            pytest.skip("netem counts neither copies nor damage")
        bench.sockets.send(EVERY_PAIR, types=3, count=150)
        found = bench.terms()
        assert bench.shaping.held() == 0
        assert bench.list_errors() == []
        ways = [found.hosts["h1"].lost, found.hosts["h1"].lost_up]
        ways.append(found.routers["r0"].ports["d-r2"].lost)
        assert all(way.copies and way.udp for way in ways)
        assert ways[1].full > 0
        assert sum(host.errors for host in found.hosts.values()) > 0
        bench.shaping.close()


def test_datagrams_for_a_closed_port_or_a_full_socket_are_accounted_for() -> None:
    with Network(LOSSY) as net:
        bench = Bench(net, LOSSY)
        bench.sockets.sockets[1].close()
        bench.sockets.sockets[2].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        hosts = LOSSY.hosts
        for _ in range(2000):
            bench.sockets.send_one(hosts[0], hosts[1], b"\0")
            bench.sockets.send_one(hosts[0], hosts[2], b"\1" * 1300)
        del bench.sockets.sockets[1]
        bench.sockets.sockets.insert(1, unused(net))
        bench.sockets.drain()
        assert bench.list_errors() == []
        found = bench.terms()
        assert found.hosts["h2"].no_port > 500
        assert found.hosts["h3"].overflows > 500


def test_only_a_host_with_unread_datagrams_has_its_sockets_listed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    count_waiting_bytes = Mock(wraps=kernel_counts.count_waiting_bytes)
    monkeypatch.setattr(kernel_counts, "count_waiting_bytes", count_waiting_bytes)
    graph = two_subnets(4)
    with Network(graph) as net:
        bench = Bench(net, graph)
        for receiver in graph.hosts[1:3]:
            bench.sockets.send_one(graph.hosts[0], receiver, b"\0")
        read, unread = bench.sockets.sockets[1:3]
        assert select([read], [], [], 5)[0] and select([unread], [], [], 5)[0]
        read.recv(100)
        hosts = bench.terms().hosts
    assert [name for name, counts in hosts.items() if counts.unread] == ["h3"]
    assert count_waiting_bytes.call_count == 1


def unused(net: Any) -> socket.socket:
    with in_netns(net.get("h2").netns):
        udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.setblocking(False)
    udp.bind(("127.0.0.1", PORT))
    return udp


SABOTAGES = [
    ("r1", "prerouting", "iifname br-s1 udp dport 9000 @th,64,8 2", "s1 to r1"),
    ("r1", "postrouting", "oifname up udp dport 9000 @th,64,8 2", "r1 to r0"),
    ("r0", "forward", "udp dport 9000 @th,64,8 2", "r0 to r2"),
    ("r2", "postrouting", "oifname br-s2 udp dport 9000 @th,64,8 2", "r2 to s2"),
    ("h4", "input", "udp dport 9000 @th,64,8 2", "h4, arriving"),
]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("node", "hook", "match", "place"), SABOTAGES)
def test_datagrams_that_vanish_are_noticed_where_they_do(
    node: str, hook: str, match: str, place: str
) -> None:
    with Network(LOSSY) as net:
        bench = Bench(net, LOSSY)
        sabotage(net, node, hook, match)
        bench.sockets.send([(0, 3), (1, 2)], types=3, count=300)
        found = imbalances(LOSSY, bench.terms(), bench.agents())
    assert [each.place for each in found] == [place, "network"]
    # A device may have dropped a bridge's IGMP report, which explains one over the whole network.
    assert 0 <= found[0].packets - found[1].packets <= 5
    assert found[0].packets > 10


def test_datagrams_of_another_program_are_noticed() -> None:
    graph = two_subnets(4)
    with Network(graph) as net:
        bench = Bench(net, graph)
        bench.sockets.send([(0, 2)], count=10)
        bench.sockets.sockets[1].sendto(b"\0", (str(graph.hosts[2].address), PORT))
        bench.sockets.drain()
        errors = bench.list_errors()
    assert errors[0].startswith("h2, sending: 1 datagrams are unaccounted for: 1 sent against 0")


def test_counter_differences_between_two_readings_balance() -> None:
    with Network(LOSSY) as net:
        bench = Bench(net, LOSSY)
        bench.sockets.send(EVERY_PAIR, count=50)
        before = bench.terms()
        bench.sockets.sent = [0] * 4
        bench.sockets.received = [0] * 4
        bench.sockets.send(EVERY_PAIR, types=2, count=60)
        added = bench.terms().since(before)
        assert imbalances(LOSSY, added, bench.agents()) == []
        assert sum(host.sent for host in added.hosts.values()) == 16 * 60


def test_kernel_datagram_counts_change_only_with_traffic() -> None:
    graph = two_subnets(4)
    with Network(graph) as net:
        sockets = Sockets(net, graph)
        assert kernel_counts.count_datagrams(net, graph) == (0, 0)
        sockets.send([(0, 1), (0, 2)], count=10)
        assert kernel_counts.count_datagrams(net, graph) == (20, 20)
