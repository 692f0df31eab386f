"""Packets are counted and lost alike, whichever family hooks the rules to the bridge ports."""

from __future__ import annotations

from contextlib import closing

import pytest

from agents.address_table import PORT
from testbed.emulator import shaping
from testbed.emulator.counters import routers
from testbed.emulator.hosts import self_test
from testbed.emulator.kernel import bridge_hooks
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.network import Network
from testbed.errors import UsageError
from tests.network.traffic import Sockets, two_subnets
from topologies.links.impairments import Impairment

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

each_family = pytest.mark.parametrize("family", bridge_hooks.FAMILIES)


@pytest.fixture(autouse=True)
def forget_family() -> None:
    """An earlier test of this process may have detected the family."""
    bridge_hooks.detect_family.cache_clear()


def test_without_the_bridge_family_netdev_is_chosen(monkeypatch: pytest.MonkeyPatch) -> None:
    change = Nft.change

    def without_bridges(self: Nft, commands: str) -> None:
        if " bridge " in commands:
            raise NftError("nftables: Error: Could not process rule: Operation not supported")
        change(self, commands)

    monkeypatch.delenv(bridge_hooks.VARIABLE, raising=False)
    monkeypatch.setattr(Nft, "change", without_bridges)
    assert bridge_hooks.detect_family() == "netdev"
    for trial in (self_test.bridge_counters, self_test.faults, self_test.multicast):
        trial()


def test_an_unknown_family_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(bridge_hooks.VARIABLE, "inet")
    with pytest.raises(UsageError, match="=inet: unknown; use bridge or netdev"):
        bridge_hooks.detect_family()


@pytest.mark.thorough
@each_family
def test_every_port_counts_and_loses(family: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """With more ports at a router than one chain of the family netdev takes."""
    monkeypatch.setenv(bridge_hooks.VARIABLE, family)
    graph = two_subnets(520, h260=Impairment(loss_ratio=1.0))
    with Network(graph) as net:
        shaping.apply(net, graph)
        counted, sockets = routers.install(net, graph), Sockets(net, graph)
        sockets.send([(519, target) for target in range(260)], count=2)
        assert {each.udp for each in counted.offered("r1").values()} == {2}
        assert sockets.received[:260] == [2] * 259 + [0]


@pytest.mark.ci_cases(1)
@each_family
def test_a_delayed_packet_is_counted_once(family: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A queue process sends it through the host's port again."""
    monkeypatch.setenv(bridge_hooks.VARIABLE, family)
    graph = two_subnets(2, receive=Impairment(delay_ms=1, queue_packets=100))
    with Network(graph) as net, closing(shaping.apply(net, graph, only="nfqueue")):
        counted, sockets = routers.install(net, graph), Sockets(net, graph)
        receiver = sockets.sockets[1]
        receiver.settimeout(5)
        sockets.sockets[0].sendto(b"\1", (str(graph.hosts[1].address), PORT))
        assert receiver.recv(1) == b"\1"
        assert counted.offered("r2")["h2"].udp == 1
