"""Mininet's classes, implemented with netlink. `net` defines `Network`.

A graph is built in bulk (`bulk_build`), if the machine has the `capacity`. Any other network is
built one piece at a time (`nodes`, `links`, `switches`). `tclinks` and `impaired_links` are links
with loss and delay, and `teardown` and `cleanup` remove a network.
"""

from testbed.emulator.network.links import Intf, Link
from testbed.emulator.network.net import Network
from testbed.emulator.network.nodes import CPULimitedHost, Host, Node, Router
from testbed.emulator.network.ospf import OSPFRouter
from testbed.emulator.network.switches import Bridge
from testbed.emulator.network.tclinks import TCIntf, TCLink
from testbed.emulator.network.topo import Topo

__all__ = [
    "Bridge",
    "CPULimitedHost",
    "Host",
    "Intf",
    "Link",
    "Network",
    "Node",
    "OSPFRouter",
    "Router",
    "TCIntf",
    "TCLink",
    "Topo",
]
