"""Tests of `addRouter`: addresses and routes follow from the links, as in IPMininet."""

from __future__ import annotations

import os
import re
import time
from pathlib import Path
from typing import Any

import pytest
from mininet import node as stock

from testbed.emulator.kernel import namespaces
from testbed.emulator.network import Network, OSPFRouter, Router, Topo, ospf
from testbed.errors import TestbedError, UsageError
from tests import packages
from topologies import two_subnets

pytestmark = [pytest.mark.network, pytest.mark.in_lab]


class Ring(Topo):
    """Four routers in a ring: a subnet with a switch, one with a chosen address, and one host."""

    def build(self, **_params: Any) -> None:
        r1, r2, r3, r4 = self.addRouters("r1", ("r2", {}), "r3", "r4")
        self.addLinks((r1, r2), (r2, r3, {"igp_metric": 9}), (r3, r4), (r4, r1))
        self.addSwitch("s1")
        self.addLinks((self.addHost("h1"), "s1"), ("s1", r1), (self.addHost("h2"), "s1"))
        self.addLink(r2, self.addHost("h3", ip="192.168.7.5/28"))
        self.addLink(r3, self.addHost("h4"))


def test_hosts_behind_routers_reach_each_other() -> None:
    with Network(Ring()) as net:
        assert [host.name for host in net.hosts] == ["h1", "h2", "h3", "h4"]
        assert net.pingAll() == 0
        first, second, other = (net[name].IP().rpartition(".") for name in ("h1", "h2", "h3"))
        assert first[0] == second[0] and (first[2], second[2]) == ("1", "2")
        assert other[0] == "192.168.7"
        # The direct link of r2 and r3 costs more than the way around.
        around = net["r2"].connectionsTo(net["r1"])[0][0]
        assert f"dev {around}" in net["r2"].cmd("ip route get", net["h4"].IP())


def test_routes_survive_a_link_that_was_down() -> None:
    with Network(Ring()) as net:
        for ends in (("r1", "r4"), ("h4", "r3")):
            net.configLinkStatus(*ends, "down")
            assert net.ping([net["h1"], net["h4"]], timeout="1") == 100
            net.configLinkStatus(*ends, "up")
            assert net.ping([net["h1"], net["h4"]]) == 0


class LinuxRouter(stock.Node):
    """As in examples/linuxrouter.py."""

    def config(self, **params: Any) -> None:
        super().config(**params)
        self.cmd("sysctl -w net.ipv4.ip_forward=1")


@pytest.mark.long
@pytest.mark.parametrize("cls", [None, Router, LinuxRouter])
def test_a_router_may_have_any_class_and_addresses_of_its_own(cls: Any) -> None:
    net = Network(ipBase="172.16.0.0/16")
    for name in ("h1", "h2"):
        net.addHost(name)
    router = net.addRouter("r1", cls=cls)
    net.addLink("h1", router, params2={"ip": "10.7.0.1/24"})
    net.addLink("h2", router)
    with net:
        assert net.pingAll() == 0
        assert net["h1"].IP() == "10.7.0.2"
        assert net["h2"].IP() == "172.16.0.1"
        assert "r1" in net and list(net.values()) == [net["h1"], net["h2"], router]


def test_addresses_that_do_not_fit_are_an_error() -> None:
    net = Network()
    net.addRouter("r1")
    net.addLink(net.addHost("h1", ip="10.0.0.1"), "r1")
    with pytest.raises(UsageError, match=r"^h1: ip = 10\.0\.0\.1: has no prefix length; write"):
        net.start()
    net.stop()


def test_the_network_of_a_graph_takes_a_router() -> None:
    with Network(two_subnets.build(hosts=2)) as net:
        net.addLink(net.addRouter("r9"), "r0", intfName1="up")
        assert re.search(r"\bup@", net["r9"].cmd("ip link"))


@pytest.fixture(scope="session")
def frr(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The files of Debian's package, which is not installed."""
    return packages.unpacked("frr", tmp_path_factory.mktemp("frr"))


@pytest.mark.skipif(os.getuid() != 0, reason="frr cannot change its user in a user's lab")
@pytest.mark.daemons
def test_routes_by_ospf_follow_a_link_that_fails(
    frr: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    libraries = [file.parent for file in frr.glob("usr/lib/**/lib*.so.*")]
    monkeypatch.setenv("LD_LIBRARY_PATH", ":".join(map(str, {*libraries})))
    monkeypatch.setattr(ospf, "DAEMONS", frr / "usr/lib/frr")
    # The package would add its user and its groups.
    for name, lines in (
        ("group", "frr:x:991:\nfrrvty:x:990:frr\n"),
        ("passwd", "frr:x:991:991::/nonexistent:/bin/false\n"),
    ):
        own = Path("/run", name)
        own.write_text(Path("/etc", name).read_text() + lines)
        namespaces.mount(str(own), f"/etc/{name}", "", namespaces.MS_BIND)
    net = Network()
    for name in ("r1", "r2", "r3"):
        net.addRouter(name, cls=OSPFRouter)
    for left, right in (("r1", "r2"), ("r2", "r3"), ("r3", "r1")):
        net.addLink(left, right)
    for host, router in (("h1", "r1"), ("h2", "r2")):
        net.addHost(host)
        net.addLink(host, router)
    with net:
        hosts = [net["h1"], net["h2"]]
        assert net.ping(hosts) == 0
        net.configLinkStatus("r1", "r2", "down")
        deadline = time.monotonic() + 60
        while net.ping(hosts, timeout="1"):
            assert time.monotonic() < deadline


def test_ospf_without_its_package_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ospf, "DAEMONS", Path("/nonexistent"))
    net = Network()
    net.addLink(net.addRouter("r1", cls=OSPFRouter), net.addHost("h1"))
    with pytest.raises(TestbedError, match=r"^r1: .*/ospfd not found; install the package frr"):
        net.start()
