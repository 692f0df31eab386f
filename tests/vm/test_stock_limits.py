"""The default limits of the stock kernel lose no packets."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest

from tests.vm import stock_kernel

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

ALL_TO_ALL = """
import socket
from mininet.topo import SingleSwitchTopo
from testbed.emulator import Network, lab
from testbed.emulator.kernel.namespaces import in_netns

def main():
    with Network(SingleSwitchTopo(40)) as net:
        sockets = {}
        for host in net.hosts:
            with in_netns(host.netns):
                own = sockets[host.IP()] = socket.socket(type=socket.SOCK_DGRAM)
            own.bind(("", 9000))
            own.settimeout(5)
        for sender in sockets.values():
            for address, receiver in sockets.items():
                sender.sendto(b"x", (address, 9000))
                receiver.recv(1)

lab.call(main)
"""


def test_forty_hosts_on_a_switch_all_reach_each_other(stock_kernel_here: None) -> None:
    """They need 1,560 ARP entries, and the limit is 1,024."""
    with tempfile.TemporaryDirectory() as folder:
        assert stock_kernel.run(["python", "-c", ALL_TO_ALL], Path(folder)) == 0
