"""Routers that find their routes by OSPF, with the daemons of Debian's package frr.

Each router has a /run/frr of its own, where its daemons keep their sockets.
"""

import errno
import subprocess
import time
from collections.abc import Callable, Sequence
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError
from testbed.emulator.network.nodes import Router
from testbed.errors import TestbedError

DAEMONS = Path("/usr/lib/frr")

DEAD_S = 3
"""Seconds without a hello until a neighbour is given up. It sends one a second. A larger value
bears with a busier machine, and notices a broken link later."""

_PATIENCE_S = 60.0
_FOLDER = "/run/frr"


class OSPFRouter(Router):
    """A router for `addRouter(..., cls=OSPFRouter)`. All routers must then use this class."""

    def __init__(self, name: str, **params: Any) -> None:
        # The daemons write into both folders. Those of the machine are left alone.
        super().__init__(name, privateDirs=[_FOLDER, "/var/tmp"], **params)
        self._prefixes: Sequence[IPv4Network] = ()

    def start_routing(self, prefixes: Sequence[IPv4Network]) -> None:
        """Starts the OSPF daemons; call it once all interfaces have addresses. `prefixes` are the
        subnets that `wait_for_routes` waits for. Raises TestbedError."""
        if not (DAEMONS / "ospfd").exists():
            raise TestbedError(f"{self}: {DAEMONS}/ospfd not found; install the package frr")
        self._prefixes = prefixes
        self.cmd(f"chown frr:frr {_FOLDER}; chmod 1777 /var/tmp")
        zebra = self._start_daemon("zebra", "")
        self._wait_until(zebra, lambda: "zserv.api" in self.cmd(f"ls {_FOLDER}"))
        lines = ["router ospf"]
        for intf in self.intfList():
            lines += [f"interface {intf}", "ip ospf area 0", "ip ospf hello-interval 1"]
            lines += [f"ip ospf dead-interval {DEAD_S}"]
            lines += [f"ip ospf cost {intf.params.get('igp_metric') or 1}"]
            if all(isinstance(end.node, Router) for end in (intf.link.intf1, intf.link.intf2)):
                lines += [
                    "ip ospf network point-to-point"
                ]  # needs no election, which takes seconds
        self._ospfd = self._start_daemon("ospfd", "\n".join(lines))

    def wait_for_routes(self) -> None:
        """Waits until there is a route to every subnet. Raises TestbedError."""
        with self.channel() as channel:
            self._wait_until(
                self._ospfd, lambda: all(_has_route(channel, each) for each in self._prefixes)
            )

    def _start_daemon(self, daemon: str, text: str) -> subprocess.Popen[bytes]:
        file = f"{_FOLDER}/{daemon}.conf"
        self.popen(["tee", file], stdin=subprocess.PIPE).communicate(text.encode())
        started: subprocess.Popen[bytes] = self.popen([str(DAEMONS / daemon), "-f", file])
        return started

    def _wait_until(self, daemon: subprocess.Popen[bytes], done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + _PATIENCE_S
        while not done():
            if daemon.poll() is not None:
                stderr = daemon.communicate()[1].decode(errors="replace").strip()
                raise TestbedError(
                    f"{self}: an FRR daemon exited: {stderr[-200:]!r}; it needs root, or sudo"
                )
            if time.monotonic() > deadline:
                raise TestbedError(
                    f"{self}: OSPF did not find routes to all subnets within {_PATIENCE_S:g} s; "
                    "is every router an OSPFRouter?"
                )
            time.sleep(0.05)


def _has_route(channel: Any, prefix: IPv4Network) -> bool:
    try:
        return bool(rtnetlink.device_to(channel, prefix[1]))
    except NetlinkError as error:
        if error.errno != errno.ENETUNREACH:
            raise
        return False
