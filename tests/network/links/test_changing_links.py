"""A change of one link never suspends the impairments of any link."""

from __future__ import annotations

from typing import Any

import pytest

import testbed
from testbed.emulator.kernel import bridge_hooks
from testbed.emulator.network import Network
from testbed.emulator.shaping import Backend
from testbed.emulator.shaping.nftables import Nftables
from testbed.live import impairments
from testbed.live.network import add_instruments
from tests import kernel_features
from tests.network import dead_links
from topologies import Impairment, catalog

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def reaches(net: Any, one: str, other: str, wait_s: float) -> bool:
    return "1 received" in net[one].cmd("ping -c1 -W", wait_s, net[other].IP())


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize("name", dead_links.CASES)
def test_no_datagram_crosses_a_dead_link(name: str) -> None:
    outcome = dead_links.CASES[name]()
    assert outcome.leaks == {}
    if name == "change_from_python":
        delaying = "netem" if kernel_features.has_backend("netem") else "nfqueue"
        assert outcome.backends == {"nftables", delaying}


@pytest.mark.parametrize(
    ("family", "delay_ms"), [("bridge", 0), ("netdev", 0), ("bridge", 1)], ids=str
)
def test_a_lossless_link_of_the_prompt_gets_loss_and_loses_it_again(
    family: str, delay_ms: int
) -> None:
    graph = catalog.build("two_subnets", hosts=6, links="h3 loss_ratio=1", core_delay_ms=delay_ms)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(bridge_hooks, "detect_family", lambda: family)
        with Network(graph) as net:
            add_instruments(net)
            for ratio in 1, 0:
                net.set_loss(ratio, "h2", "h4")
                net.set_link_loss(ratio, "h6", "r2")
                for host in "h2", "h4", "h6":
                    assert reaches(net, "h1", host, 0.1 if ratio else 20) == (not ratio)
                assert reaches(net, "h1", "h5", 20) and not reaches(net, "h1", "h3", 0.1)


def test_delayed_packets_survive_the_change_of_another_link() -> None:
    with testbed.Network("two_subnets", nodes=4, core_delay_ms=300) as net:
        sender, receiver = net.socket("h1"), net.socket("h3")
        receiver.bind(("", 7007))
        receiver.settimeout(20)
        sender.sendto(b"x", (net["h3"].IP(), 7007))
        net["h2"].intf().config(delay="2ms")
        assert receiver.recv(8) == b"x"


def test_set_loss_keeps_a_direct_change_of_another_port() -> None:
    with testbed.Network("two_subnets", nodes=4, access_delay_ms=1) as net:
        net.shaping.change("r1", "p0", Impairment(loss_ratio=1))  # towards h1
        net.set_loss(1, "h2")
        assert not reaches(net, "h3", "h1", 0.1) and not reaches(net, "h3", "h2", 0.1)
        assert [*net.link_losses()["links"]] == [2]
        net.set_loss(0, "h1")
        assert reaches(net, "h3", "h1", 20)


def test_a_change_restores_rules_that_the_user_has_deleted() -> None:
    with testbed.Network("two_subnets", nodes=4) as net:
        net["r2"].cmd("nft flush ruleset")
        net.set_loss(1, "h3")
        assert not reaches(net, "h1", "h3", 0.1) and reaches(net, "h1", "h4", 20)


def test_counts_of_deleted_loss_rules_are_an_error() -> None:
    with testbed.Network("two_subnets", nodes=4, loss_ratio=0.5, clock="skip") as net:
        net["r2"].cmd("nft flush ruleset")
        with pytest.raises(testbed.TestbedError, match="the loss rules have disappeared"):
            net.link_losses()


def test_a_backend_with_only_the_required_methods_can_change_links() -> None:
    inner = Nftables()
    members = {name: staticmethod(getattr(inner, name)) for name in Backend.__abstractmethods__}
    mine = type(
        "Mine", (Backend,), members | {"name": "mine", "can": inner.can, "resolution": 1e-9}
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(impairments, "BACKENDS", (mine(),))
        with testbed.Network("two_subnets", nodes=4) as net:
            net["h1"].intf().config(loss=100)
            net.set_loss(1, "h4")
            assert net.shaping.backend == "mine" and reaches(net, "h2", "h3", 20)
            assert not reaches(net, "h1", "h3", 0.1) and not reaches(net, "h2", "h4", 0.1)


def test_a_new_bandwidth_keeps_the_queue_that_limits_it() -> None:
    with testbed.Network(dead_links.Star()) as net:
        host = net["h2"]
        host.intf().config(bw=1, max_queue_size=5)
        assert reaches(net, "h2", "h3", 20)
        host.intf().config(bw=2)
        listing = host.cmd("tc -s class show dev h2-eth0; tc qdisc show dev h2-eth0")
        assert "rate 2Mbit" in listing and "Sent 0 bytes" not in listing and "pfifo" not in listing
