"""Routes and static ARP of an interface are kept, restored or named; they never vanish silently."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.emulator.network import Network
from testbed.emulator.routing import dropped_entries, neighbour_tables
from tests.network.live.test_shell import piped
from tests.network.mininet_scripts.test_mininet_links import pair
from topologies import catalog

pytestmark = pytest.mark.network

ROUTE = "10.8.0.0/16 via 10.0.0.2"
FLAPS = {
    "link": lambda net: [net.configLinkStatus("h1", "h2", to) for to in ("down", "down", "up")],
    "commands": lambda net: [net["h1"].cmd("ip link set h1-eth0", to) for to in ("down", "up")],
    "popen": lambda net: [net["h1"].pexec(f"ip link set h1-eth0 {to}") for to in ("down", "up")],
    "one line": lambda net: net["h1"].cmd("ip link set h1-eth0 down; ip link set h1-eth0 up"),
    "new address": lambda net: net["h1"].setIP("10.0.0.7/8"),
}


@pytest.fixture
def said(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    lines: list[str] = []
    monkeypatch.setattr(dropped_entries, "warn", lines.append)
    return lines


@pytest.mark.in_lab
def test_the_same_address_keeps_routes_and_further_addresses(said) -> None:
    net = pair(params1={"ip": "10.0.0.1/8"})
    net["h1"].cmd(f"ip route add {ROUTE}; ip address add 172.16.0.1/24 dev h1-eth0")
    with net:
        routes = net["h1"].cmd("ip route")
    assert ROUTE in routes and "172.16.0.0/24" in routes and not said


@pytest.mark.long
@pytest.mark.in_lab
@pytest.mark.parametrize("how", FLAPS)
def test_static_arp_returns_and_lost_routes_are_named(said, how: str) -> None:
    with pair({"autoStaticArp": True}) as net:
        h1 = net["h1"]
        h1.cmd(f"ip route add {ROUTE} metric 5 table 7; ip route add default via 10.0.0.2")
        FLAPS[how](net)
        assert f"{net['h2'].MAC()} PERMANENT" in h1.cmd("ip neigh")
        (line,) = said
        assert f": {ROUTE} metric 5 table 7, default via 10.0.0.2;" in line
        h1.cmd(line.partition("restore one: h1 ")[2].strip())
        assert ROUTE in h1.cmd("ip route show table 7")


@pytest.mark.in_lab
def test_a_host_of_a_graph_gets_all_its_entries_back(said) -> None:
    with Network(catalog.build("two_subnets", hosts=4, lan="switched")) as net:
        neighbour_tables.add_static_entries(net)
        h1, h2 = net.get("h1", "h2")
        for state in ("down", "up"):
            h1.intf().ifconfig(state)
            h2.cmd(f"ip link set {h2.intf()} {state}")
        for host in (h1, h2):
            assert host.cmd("ip neigh").count("PERMANENT") == 2
            assert "default via" in host.cmd("ip route")
        assert not said


@pytest.mark.long
def test_in_a_script_the_other_end_loses_its_carrier(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text("""
from mininet.net import Mininet

net = Mininet(controller=None)
a, b = net.addHost("a"), net.addHost("b")
net.addLink(a, b, delay="5ms")
net.start()
steps = (a, "down", b, 0), (b, "down", None, 0), (a, "up", a, 0), (b, "up", a, 1)
for node, state, seen_by, carrier in steps:
    node.cmd(f"ip link set {node}-eth0 {state}")
    if seen_by:
        wait = f"until grep -q {carrier} /sys/class/net/{seen_by}-eth0/carrier; do :; done"
        assert seen_by.pexec(["timeout", "10", "sh", "-c", wait])[2] == 0
print(a.cmd("ping -c1 -w8", b.IP()))
""")
    done = piped("", str(tmp_path / "mine.py"))
    assert done.returncode == 0, done.stdout
    assert float(done.stdout.partition("time=")[2].split()[0]) >= 10
