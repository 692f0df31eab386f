"""Provides the testbed's topologies to stock Mininet, using Mininet's own classes.

    sudo mn --custom topologies/mn.py --topo two_subnets,hosts=8 --switch lxbr \
        --controller none --test pingall

Hosts, routers, subnets and, if Mininet allows it, interfaces have the same names as in the Graph. A
subnet is always a Linux bridge outside the routers, and hosts use ARP, whatever `lan` says. The
numbers of a list are joined by `+`, as in hosts_per_subnet=3+5. Loss is refused, because Mininet's
default link ignores it, and its TCLink ignores it on kernels without sch_netem. `testbed shell`
supports loss.

`mn` executes this file without a name or path, and adds all names in it to its own. So no name here
may have another meaning in `mn`.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from mininet.node import Node
from mininet.topo import Topo

_FILE = os.path.abspath(sys._getframe().f_code.co_filename)
_ROOT = os.path.dirname(os.path.dirname(_FILE))
if _ROOT not in sys.path:
    sys.path.insert(0, _ROOT)
if "SUDO_UID" in os.environ:
    sys.dont_write_bytecode = True  # or root would own files in the user's checkout


@contextmanager
def _exit_on_error(name: str) -> Iterator[None]:
    """Ends `mn` with status 2 if the body fails. After any other exception than SystemExit, `mn`
    cleans up the machine, including other networks on it.

    The distribution's `mn` runs on the system's Python, which may be too old or lack networkx.
    """
    try:
        yield
    except Exception as error:
        venv = os.path.join(_ROOT, ".venv")
        message = f"{name}: {sys.executable} cannot build the topology ({error!r})"
        if os.path.realpath(sys.prefix) != os.path.realpath(venv):
            command = shlex.join(["sudo", f"{venv}/bin/mn", *sys.argv[1:]])
            message += f"; after `make setup`, run: {command}"
        print(message, file=sys.stderr)
        sys.exit(2)


with _exit_on_error(_FILE):
    from topologies import catalog
    from topologies.graph import Graph, GraphError, bridge_device, link_device
    from topologies.model.checks import BRIDGE_PORTS

# The highest metric, so that every connected or static route is better.
_LAST_RESORT = 2**32 - 1


class StaticRouter(Node):
    """A host that forwards; `routes` are the arguments of `ip route add`."""

    def config(self, routes: tuple[str, ...] = (), **params: Any) -> Any:
        result = super().config(**params)
        self._run_checked("echo 1 > /proc/sys/net/ipv4/ip_forward")
        # A packet may arrive by another link than the route back to its sender takes.
        self._run_checked(
            "for each in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $each; done"
        )
        for route in routes:
            self._run_checked(f"ip route add {route}")
        return result

    def _run_checked(self, command: str) -> None:
        output = self.cmd(command)
        if output.strip():
            raise GraphError(
                f"{self.name}: `{command}` printed {output.strip()!r}; see the kernel log"
            )


class GraphTopo(Topo):
    """A Graph as a Mininet topology. Raises GraphError for features that stock Mininet lacks."""

    def build(self, graph: Graph) -> None:
        _check_stock_mininet_support(graph)
        for router in graph.routers:
            routes = [
                f"{route.network} via {route.via} dev {route.device}"
                for route in graph.routes(router.name)
            ]
            routes += [
                f"unreachable {network} metric {_LAST_RESORT}"
                for network in graph.unreachable(router.name)
            ]
            # Without ip=None Mininet would give it an address of its own.
            self.addHost(router.name, cls=StaticRouter, ip=None, routes=tuple(routes))
        for link in graph.links:
            self.addLink(
                link.upper,
                link.lower,
                intfName1=link_device(link, "upper"),
                intfName2=link_device(link, "lower"),
                params1={"ip": f"{link.upper_address}/{link.length}"},
                params2={"ip": f"{link.lower_address}/{link.length}"},
            )
        for subnet in graph.subnets:
            length = subnet.prefix.prefixlen
            self.addSwitch(subnet.name)
            self.addLink(
                subnet.router,
                subnet.name,
                intfName1=bridge_device(subnet),
                params1={"ip": f"{subnet.gateway}/{length}"},
            )
            for host in graph.hosts_of(subnet.name):
                self.addHost(
                    host.name,
                    ip=f"{host.address}/{length}",
                    mac=host.mac,
                    defaultRoute=f"via {subnet.gateway}",
                )
                self.addLink(host.name, subnet.name)


def _check_stock_mininet_support(graph: Graph) -> None:
    if graph.static_paths:
        raise GraphError(
            f"{graph.name}: uses routes defined by a script; use `testbed shell` with it"
        )
    impaired = [
        host.name for host in graph.hosts if not (host.receive.perfect and host.send.perfect)
    ]
    impaired += [
        f"{link.upper}-{link.lower}"
        for link in graph.links
        if not (link.down.perfect and link.up.perfect)
    ]
    if impaired:
        raise GraphError(
            f"{impaired[0]}: loss or delay cannot be set on the links of stock Mininet here; use "
            f"`testbed shell {graph.name}`, or remove the setting"
        )
    for subnet in graph.subnets:
        hosts = len(graph.hosts_of(subnet.name))
        # One more port is for the router itself.
        if hosts >= BRIDGE_PORTS:
            raise GraphError(
                f"subnet {subnet.name}: {hosts} hosts, but a bridge supports only "
                f"{BRIDGE_PORTS - 1} plus the router; use more subnets"
            )


def _make_topo_factory(name: str) -> Callable[..., GraphTopo]:
    @_exit_on_error(name)
    def build_topo(*args: object, **kwargs: object) -> GraphTopo:
        """Builds the topology from the arguments that `mn` has parsed after --topo."""
        order = [parameter.name for parameter in catalog.arguments(name)]
        try:
            if len(args) > len(order):
                raise GraphError(
                    f"got {len(args)} values for {len(order)} parameters; remove the extra values"
                )
            texts = dict(zip(order, map(str, args), strict=False))
            texts |= {key: str(value) for key, value in kwargs.items()}
            return GraphTopo(catalog.build(name, **catalog.parse(name, texts)))
        except GraphError as error:
            print(f"{name}: {error}", file=sys.stderr)
            sys.exit(2)

    return build_topo


topos = {name: _make_topo_factory(name) for name in catalog.names()}
