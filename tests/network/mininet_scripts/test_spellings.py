"""Our interfaces and nodes read a value as the programs do that stock Mininet calls."""

from __future__ import annotations

import mininet.link
import mininet.node
import pytest

from testbed.emulator import lab, network
from tests import packages
from topologies.formats.spellings import parse_mac

pytestmark = [pytest.mark.network, pytest.mark.long]

SPELLINGS = {
    "setMAC": "2:0:0:0:0:a 02000000000B 2:0:0:0:0:100 2:0:0:0:0:1:7 2::0:0:0:0:1 "
    "002:0:0:0:0:1 2:0:0:0:0:010 0:0:0:0:0:0 11:22:33:44:55:66",
    "setIP": "10.0.0.01/24 10.0.0.010/24 10.1/16 0xa.0.0.1/0x18 167772161/8 0/8 0.0.0.0/8",
    "setDefaultRoute": "10.0.0.01 10.0.0.010 10.1 0xa.0.0.1 10.0.0.1/24",
}
RESET = "ip addr flush dev h1-eth0; ifconfig h1-eth0 hw ether 2:f:f:f:f:f 10.9.9.9/8"
SHOW = "ip link show h1-eth0 | grep ether; ip -br -4 addr; ip route | cut -d' ' -f1-3"


@pytest.mark.parametrize("method", SPELLINGS)
def test_a_spelling_has_the_effect_that_it_has_in_mininet(method):
    packages.need("ifconfig", "net-tools")

    def apply_both():
        net = network.Network()
        host = net.addHost("h1")
        intf = net.addLink(host, net.addHost("h2")).intf1
        is_route = method == "setDefaultRoute"
        target, stock = (host, mininet.node.Node) if is_route else (intf, mininet.link.Intf)

        def apply(kind, value):
            host.cmd(RESET)
            getattr(kind, method)(target, "via " * is_route + value)
            return host.cmd(SHOW)

        values = SPELLINGS[method].split()
        return [{value: apply(kind, value) for value in values} for kind in (stock, type(target))]

    theirs, ours = lab.call(apply_both)
    assert ours == theirs
    assert len({*theirs.values()}) > 3


def test_the_missing_bytes_of_a_mac_address_are_zero():
    """`ifconfig` does not initialize them, so it gives no result to compare with."""
    assert parse_mac("2:0:0:0:1", "h1") == parse_mac("2::0:0:0:1", "h1") == "02:00:00:00:01:00"
