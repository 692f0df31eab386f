"""Addresses that a script chooses beside `addRouter` work, or it gets a message."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from testbed.emulator.kernel.netlink import NetlinkError
from testbed.emulator.network import Network, Topo
from testbed.emulator.routing import address_checks
from testbed.errors import UsageError

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


class Sites(Topo):
    """h1 and h2 are on a LAN at the router west, and h3 is at east."""

    def build(self, **own: Any) -> None:
        west, east = self.addRouters("west", "east")
        self.addLink(west, east, params1=own.get("between", {}))
        self.addLink(west, self.addSwitch("s1"), params1=own.get("west", {}))
        for name, peer in ("h1", "s1"), ("h2", "s1"), ("h3", east):
            self.addLink(self.addHost(name, **own.get(name, {})), peer)


def host(ip: str, gateway: str = "") -> dict[str, str]:
    return {"ip": ip} | ({"defaultRoute": f"via {gateway}"} if gateway else {})


@pytest.mark.parametrize(
    ("own", "interface", "address"),
    [
        ({"h1": host("10.1.0.10/24", "10.1.0.1")}, "west-eth1", "10.1.0.1"),
        ({"h2": {"defaultRoute": "dev h2-eth0 via 10.9.0.1"}}, "west-eth1", "10.9.0.1"),
        ({"h1": {"defaultRoute": "via 10.0.1.1"}}, "west-eth1", "10.0.1.1"),
        ({"h1": host("10.1.0.10/24", "10.1.0.254")}, "west-eth1", "10.1.0.254"),
        ({"between": {"ip": "192.168.9.0/31"}}, "east-eth0", "192.168.9.1"),
        ({"h3": host("192.168.9.1/31")}, "east-eth1", "192.168.9.0"),
    ],
)
def test_a_router_takes_the_address_that_follows(own: Any, interface: str, address: str) -> None:
    with Network(Sites(**own)) as net:
        assert net[interface.partition("-")[0]].IP(interface) == address
        assert net.pingAll(timeout="5") == 0


@pytest.fixture
def warnings() -> Iterator[list[str]]:
    printed: list[str] = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(address_checks, "warn", printed.append)
        yield printed


@pytest.mark.parametrize("ip", ["127.1.0.5/24", "224.1.0.5/24"])
def test_addresses_that_cannot_work_are_rejected(ip: str) -> None:
    with pytest.raises(UsageError, match=f"h1-eth0: {ip} is a multicast or loopback address"):
        Network(Sites(h1=host(ip)))


@pytest.mark.parametrize(
    ("gateway", "said"),
    [("10.3.0.2", "names the host's own address"), ("10.3.0.255", "an address that no router has")],
)
def test_a_gateway_that_the_kernel_rejects_is_explained(
    gateway: str, said: str, warnings: list[str]
) -> None:
    with pytest.raises(NetlinkError, match="invalid gateway"):
        Network(Sites(h1=host("10.3.0.2/24", gateway)))
    assert len(warnings) == 1 and said in warnings[0] and "'via 10.3.0.254'" in warnings[0]


@pytest.mark.parametrize(
    ("own", "said"),
    [
        ({"h1": host("10.3.0.5/24", "10.3.0.6"), "h2": host("10.3.0.6/24")}, "to the host h2"),
        ({"h1": {"defaultRoute": "dev h1-eth0"}}, "names no gateway"),
        (
            {"h1": host("10.3.0.5/24", "10.3.0.100"), "west": {"ip": "10.3.0.9/24"}},
            "no router has, so other subnets are unreachable; write 'via 10.3.0.9'",
        ),
        (
            {"h1": host("10.3.0.5/24", "10.3.0.1"), "h2": host("10.3.0.6/24", "10.3.0.2")},
            "h2: defaultRoute = 'via 10.3.0.2' names an address that no router has",
        ),
        ({"h1": host("10.3.0.5/24"), "between": {"ip": "10.3.0.1/30"}}, "overlaps 10.3.0.0/30"),
        ({"h1": host("10.3.7.1/24"), "h3": host("10.3.0.2/16")}, "10.3.0.0/16 at h3-eth0 overlaps"),
        ({"h1": host("10.3.0.1/24"), "h2": host("10.3.0.1/24")}, "both have 10.3.0.1"),
        ({"h1": host("10.3.0.255/24")}, "10.3.0.255/24 is a broadcast"),
    ],
)
def test_addresses_that_need_further_routes_get_a_warning(
    own: Any, said: str, warnings: list[str]
) -> None:
    Network(Sites(**own)).stop()
    assert len(warnings) == 1 and said in warnings[0]


def test_proxy_arp_can_join_two_sites_with_one_prefix(warnings: list[str]) -> None:
    with Network(Sites(h1=host("10.3.0.5/24"), h3=host("10.3.0.6/24"))) as net:
        assert len(warnings) == 1
        assert "10.3.0.0/24 at h1-eth0 overlaps 10.3.0.0/24 at h3-eth0" in warnings[0]
        for router, peer, far in ("west", "east", "10.3.0.6"), ("east", "west", "10.3.0.5"):
            net[router].cmd(f"echo 1 >/proc/sys/net/ipv4/conf/{router}-eth1/proxy_arp")
            assert not net[router].cmd(f"ip route add {far} via {net[peer].IP(f'{peer}-eth0')}")
        assert " 1 received" in net["h1"].cmd("ping -c1 -W20 10.3.0.6")


class Homes(Topo):
    """Two homes use the same private subnet, and a server is at their provider."""

    def build(self, routed: bool) -> None:
        provider = self.addRouter("isp") if routed else self.addSwitch("s1")
        self.addLink(self.addHost("server"), provider)
        for number in 1, 2:
            home = self.addRouter(f"home{number}")
            self.addLink(home, provider)
            self.addLink(self.addHost(f"h{number}", ip="192.168.1.2/24"), home)


@pytest.mark.parametrize("routed", [True, False])
def test_subnets_behind_nat_may_have_the_same_prefix(routed: bool) -> None:
    rules = "add table nat; add chain nat out { type nat hook postrouting priority 100; }"
    with Network(Homes(routed)) as net:
        for number in 1, 2:
            home = net[f"home{number}"]
            assert not home.cmd(f"nft '{rules}; add rule nat out ip saddr 192.168.1.2 masquerade'")
            assert " 1 received" in net[f"h{number}"].cmd(f"ping -c1 -W5 {net['server'].IP()}")


@pytest.mark.parametrize(
    ("name", "route"),
    [("h1", "via 10.0.2.254"), ("h2", "via 10.0.1.1"), ("h2", "via 10.0.0.2 dev h2-eth0 onlink")],
)
def test_a_gateway_that_exists_already_changes_no_address(name: str, route: str) -> None:
    def list_addresses(**own: Any) -> dict[str, str]:
        net = Network()
        try:
            west, east = net.addRouter("west"), net.addRouter("east")
            h1, h2 = (net.addHost(each, **own.get(each, {})) for each in ("h1", "h2"))
            lan = net.addSwitch("s1")
            for ends in (west, east), (h1, lan), (h2, lan), (west, lan), (h1, east):
                net.addLink(*ends)
            net.build()
            return {end.name: end.IP() for node in (west, east, h1, h2) for end in node.intfList()}
        finally:
            net.stop()

    plain = list_addresses()
    assert (plain["h1-eth0"], plain["east-eth1"]) == ("10.0.1.1", "10.0.2.254")
    assert list_addresses(**{name: {"defaultRoute": route}}) == plain
