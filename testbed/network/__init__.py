"""Mininet's classes, made over netlink. `net` has `Network`.

A graph is built in bulk (`bulk_build`), any other network one piece at a time (`nodes`, `links`,
`switches`). `tclinks` and `impaired_links` are links with loss and delay, `multicast` routes IP
multicast, and `teardown` and `cleanup` remove a network.
"""

from testbed.network import _quick_import  # noqa: F401

# isort: split
from testbed.network.links import Intf, Link
from testbed.network.net import Network
from testbed.network.nodes import CPULimitedHost, Host, Node, Router
from testbed.network.ospf import OSPFRouter
from testbed.network.switches import Bridge
from testbed.network.tclinks import TCIntf, TCLink
from testbed.network.topo import Topo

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
