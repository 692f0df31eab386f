"""Sets the TCP congestion control of all hosts, which otherwise use the machine's default.

The sysctl of a namespace accepts only the names in the machine's `tcp_allowed_congestion_control`.
Any other name becomes an attribute of each route, as with `ip route change ... congctl cubic`.
Routes are only the fallback, because their attribute also overrides the algorithm that a program
sets on its socket before it connects.
"""

from errno import EINVAL
from pathlib import Path

from testbed.emulator.kernel import namespaces, rtnetlink, sysctls
from testbed.emulator.kernel.netlink import NetlinkError
from testbed.emulator.network import Network
from testbed.emulator.network.links import open_netlink_socket
from testbed.errors import TestbedError, UsageError
from topologies.graph import Graph

_AVAILABLE = Path("/proc/sys/net/ipv4/tcp_available_congestion_control")
_DEFAULT_ROUTE = rtnetlink.Prefix("0.0.0.0/0")
_LOOPBACK = rtnetlink.Address("127.0.0.1")


def set_algorithm(net: Network, graph: Graph, name: str, *, also_local: bool = False) -> None:
    """Sets the TCP congestion control of all hosts. Raises `UsageError` if the kernel has no
    congestion control of this name. `also_local` also covers connections to 127.0.0.1 and to the
    host's own address."""
    try:
        for host in net.hosts:
            with namespaces.in_netns(host.netns):
                sysctls.apply({"ipv4/tcp_congestion_control": name}, host.name)
    except TestbedError:
        set_on_routes(net, graph, name)
        if also_local:
            set_on_local_routes(net, name)


def set_on_local_routes(net: Network, name: str) -> None:
    for host in net.hosts:
        addresses = _LOOPBACK, rtnetlink.Address(host.IP())
        with open_netlink_socket(host) as netlink:
            netlink.ask([rtnetlink.local_route(address, name) for address in addresses])


def set_on_routes(net: Network, graph: Graph, name: str) -> None:
    for subnet in graph.subnets:
        gateways: dict[rtnetlink.Prefix, rtnetlink.Address | None] = {
            _DEFAULT_ROUTE: subnet.gateway
        }
        if graph.lan == "switched":  # hosts of one subnet reach each other without the router
            gateways[subnet.prefix] = None
        for host in (net[each.name] for each in graph.hosts_of(subnet.name)):
            intf = host.defaultIntf()
            with open_netlink_socket(host) as netlink:
                index = rtnetlink.get_link(netlink, intf.name).index
                routes = [
                    rtnetlink.route(prefix, via, index, intf.name, congestion_control=name)
                    for prefix, via in gateways.items()
                ]
                try:
                    netlink.ask(routes)
                except NetlinkError as error:
                    if error.errno == EINVAL:
                        raise UsageError(_describe_unknown_algorithm(name)) from None
                    raise
                actual = rtnetlink.congestion_control(netlink, subnet.gateway)
            if actual != name:
                raise TestbedError(
                    f"{host}: requested congestion_control = {name}, but the kernel reports "
                    f"{actual!r}; does it support `ip route ... congctl`?"
                )
            # The kernel deletes routes when a link goes down. `setup` is reapplied afterwards.
            intf.setup = (*intf.setup, *routes)


def _describe_unknown_algorithm(name: str) -> str:
    # Old kernels lack the list in a namespace. Every kernel has Reno.
    available = _AVAILABLE.read_text().split() if _AVAILABLE.exists() else ["reno"]
    return (
        f"congestion_control = {name}: this kernel does not support it; choose "
        f"{' or '.join(available)}, or load its module with `sudo modprobe tcp_{name}`"
    )
