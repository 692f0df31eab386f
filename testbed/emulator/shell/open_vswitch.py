"""Real Open vSwitch for scripts that need it: its daemons in the lab, and Mininet's classes for it.

The userspace datapath needs no kernel module and no root. The daemons end with the lab, and never
see the Open vSwitch of the machine.
"""

import ctypes
import fcntl
import os
import re
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import mininet.node

from testbed.emulator import network
from testbed.emulator.kernel import namespaces, open_ports
from testbed.emulator.network.nodes import open_node_netns
from testbed.emulator.shell import openflow_use, scripts
from testbed.emulator.shell.datapath_monitor import DatapathMonitor
from testbed.emulator.shell.scripts import warn
from testbed.errors import TestbedError, UsageError

CHOICE = "TESTBED_OVS"
"""A variable of the environment: 1 for Open vSwitch, 0 for bridges, whatever the script uses."""

FOLDER = Path("/run/openvswitch")
PATIENCE_S = 15
"""The wait for a controller. Open vSwitch reports a new connection only every 5 s."""
TEST_CONTROLLER_SWITCHES = 16
"""ovs-testcontroller does not answer further switches."""

_INSTALL = "install the packages openvswitch-switch and openvswitch-testcontroller"
_SIOCETHTOOL, _ETHTOOL_STXCSUM = 0x8946, 0x17

_CALLED = signal.SIGRTMIN + 1
"""A command sends this signal to the script's process before it exits, if it may have no effect."""

# Cached flows would outlive a new rule for a moment, and credit it with their earlier packets.
_OFCTL = """case "$*" in *add-flow*|*mod-flows*|*del-flows*|*replace-flows*) ;;
    *) exec {real} "$@";;
esac
ovs-appctl revalidator/purge; {real} "$@" && ovs-appctl revalidator/purge"""
# A new bridge would ask for the kernel's datapath.
_VSCTL = """for word; do
    [ "$last" = add-br ] && set -- "$@" -- --if-exists set bridge "$word" datapath_type={datapath}
    last=$word
done
case "$*" in *policing*|*qos*|*QoS*) trap '{notify}' EXIT;; esac
{real} "$@"
"""

_monitor = DatapathMonitor(FOLDER)


def start_if_needed(
    script: Path, arguments: Sequence[str], abort: Callable[[str], None]
) -> dict[str, Any]:
    """Starts Open vSwitch if the script needs it, and returns the classes that replace Mininet's,
    by name; empty if it is not started. Raises UsageError if it is needed and missing. `abort` is
    called with a message when the script makes a setting that cannot take effect."""
    choice, found = os.environ.get(CHOICE, ""), openflow_use.find_uses(script, arguments)
    installed = all(map(shutil.which, ("ovs-vswitchd", "ovsdb-server", "ovs-vsctl")))
    if choice not in ("", "0", "1") or (choice == "1" and not installed):
        raise UsageError(f"{CHOICE}={choice}: {_INSTALL if choice == '1' else 'give 0 or 1'}")
    remedy = f"set {CHOICE}=1" if installed else _INSTALL
    alternative = f"{remedy}, or set {CHOICE}=0 for switches that forward all packets"
    queries = [use for use in found if re.fullmatch(f"[a-z-]+ {openflow_use.QUERY}", use)]
    if queries and not installed:
        warn(f"{', '.join(queries)}: no output without Open vSwitch; {remedy}")
    uses = ", ".join(use for use in found if installed or use not in queries)
    if uses and not (installed or choice):
        raise UsageError(f"{uses}: needs Open vSwitch; {alternative}")
    notify = f"kill -{_CALLED} {os.getpid()}"
    if choice == "0" or not (uses or choice):
        if uses:
            warn(f"{uses}: no effect with {CHOICE}=0, so switches forward all packets")
        problem = f"a command needs Open vSwitch, but the switches are Linux bridges; {alternative}"
        signal.signal(_CALLED, lambda *_: None if choice else abort(problem))
        # After ` -- `, ovs-vsctl takes a further command.
        is_query = f"""echo "$*" | grep -v ' -- ' | grep -qE '^{openflow_use.QUERY}'"""
        for name in openflow_use.COMMANDS:
            message = f"{name}: no effect, because the switches are Linux bridges; {remedy}"
            scripts.add_command(name, f"{is_query} || {notify}; echo '{message}' >&2; exit 1")
        return {}
    signal.signal(_CALLED, lambda *_: _monitor.check(final=False))
    _start_daemons(notify)
    _monitor.start(abort)
    scripts.at_end.callback(_monitor.check)
    warn(f"Open vSwitch runs in userspace, as required by {uses or f'{CHOICE}=1'}")
    by_name: dict[str, Any] = dict.fromkeys(
        ("OVSSwitch", "OVSKernelSwitch", "UserSwitch"), OVSSwitch
    )
    by_name |= dict.fromkeys(("Controller", "DefaultController", "OVSController"), Controller)
    own = (OVSBridge, RemoteController, Ryu, NOX, mininet.node.NullController, Mininet)
    return by_name | {each.__name__: each for each in own}


def _start_daemons(notify: str) -> None:
    FOLDER.mkdir(exist_ok=True)
    os.environ.update(dict.fromkeys(("OVS_RUNDIR", "OVS_DBDIR", "OVS_LOGDIR"), str(FOLDER)))
    # The datapath `dummy` is the same, but a bridge's own port is no tap device.
    taps = os.access("/dev/net/tun", os.R_OK | os.W_OK)
    datapath = "netdev" if taps else "dummy"
    if not taps:
        warn("no access to /dev/net/tun, so switches have no interface of their own (port LOCAL)")
    daemon = "--pidfile --detach --log-file -vsyslog:off"
    for command in (
        f"ovsdb-tool create {FOLDER}/conf.db",
        f"ovsdb-server {FOLDER}/conf.db --remote=punix:{FOLDER}/db.sock {daemon}",
        "ovs-vsctl --no-wait init",
        f"ovs-vswitchd --disable-system {'' if taps else '--enable-dummy'} {daemon}",
    ):
        done = subprocess.run(command.split(), capture_output=True, text=True, check=False)
        if done.returncode:
            raise TestbedError(f"`{command}`: {done.stderr.strip()}; {CHOICE}=0 uses Linux bridges")
    for name, text in (("ovs-ofctl", _OFCTL), ("ovs-vsctl", _VSCTL)):
        real = shlex.quote(str(shutil.which(name)))
        scripts.add_command(name, text.format(real=real, datapath=datapath, notify=notify))


def _disable_checksum_offload(link: Any) -> None:
    """Does `ethtool -K DEVICE tx off` at both ends. The userspace datapath would pass unfinished
    checksums on, so that ping works, but UDP and TCP do not."""
    off = ctypes.create_string_buffer(struct.pack("II", _ETHTOOL_STXCSUM, 0))
    for intf in (link.intf1, link.intf2) if link else ():
        netns = open_node_netns(intf.node)
        try:
            with namespaces.in_netns(netns), socket.socket() as probe:
                request = struct.pack("16sP16x", intf.name.encode(), ctypes.addressof(off))
                fcntl.ioctl(probe, _SIOCETHTOOL, request)
        finally:
            os.close(netns)


class OVSSwitch(mininet.node.OVSSwitch):  # type: ignore[misc]
    """Mininet's switch on the userspace datapath."""

    def start(self, controllers: Any) -> None:
        for intf in self.intfList():
            _disable_checksum_offload(intf.link)
        real = [
            each
            for each in controllers
            if not isinstance(each, Controller) or each.admit_switch(self)
        ]
        if controllers and not real:
            self.failMode = "standalone"
        super().start(real)
        if not self.batch:
            _monitor.enlarge_buffers()

    def attach(self, intf: Any) -> None:
        super().attach(intf)
        _monitor.enlarge_buffers()


class OVSBridge(OVSSwitch, mininet.node.OVSBridge):  # type: ignore[misc]
    """The same without controllers."""


class Controller(mininet.node.Controller):  # type: ignore[misc]
    """Mininet's controller, without its need for telnet. By default it is a learning switch."""

    command: str
    cargs: str
    port: int
    _served: frozenset[str] = frozenset()

    def checkListening(self) -> None:
        """Chooses the controller's program, in place of Mininet's check that its port is free.
        Nothing else listens in a new lab. Debian has no `controller`, the default command."""
        if self.command == "controller" and type(self).start is Controller.start:
            self.command = shutil.which(self.command) or shutil.which("ovs-testcontroller") or ""
            if not self.command:
                warn(
                    f"{self}: ovs-testcontroller is missing, so the switches act as learning "
                    f"switches; {_INSTALL}"
                )
        if self.command.endswith("ovs-testcontroller"):  # 3.1 dies of a packet with OpenFlow 1.5
            self.cargs = f"-O OpenFlow10,OpenFlow11,OpenFlow12,OpenFlow13,OpenFlow14 {self.cargs}"

    def admit_switch(self, switch: OVSSwitch) -> bool:
        """Registers a switch if the controller can take it, and returns whether it will be
        served."""
        served = self._served | {switch.name}
        if self.command.endswith("ovs-testcontroller") and len(served) > TEST_CONTROLLER_SWITCHES:
            warn(
                f"{switch} acts as a learning switch, because {self} supports only "
                f"{len(self._served)} switches"
            )
            return False
        self._served = served
        return bool(self.command)

    def is_listening(self, port: int) -> bool:
        return port in open_ports.list_ports(self.pid, "tcp")

    def start(self) -> None:
        """Starts the controller, and waits until it listens, because a switch tries only once a
        second."""
        if not self.command:
            return
        super().start()
        deadline = time.monotonic() + PATIENCE_S
        while not self.is_listening(self.port):
            if time.monotonic() > deadline:
                warn(f"{self} has not opened port {self.port}; see /tmp/{self}.log")
                return
            time.sleep(0.02)


class Ryu(Controller, mininet.node.Ryu):  # type: ignore[misc]
    """Runs `ryu-manager`."""


class NOX(Controller, mininet.node.NOX):  # type: ignore[misc]
    """Runs `nox_core`."""


class RemoteController(mininet.node.RemoteController, Controller):  # type: ignore[misc]
    """A controller that the script or the user starts in the lab."""

    def checkListening(self) -> None:
        self.port = self.port or next(filter(self.is_listening, (6653, 6633)), 6653)

    def start(self) -> None:
        if not self.is_listening(self.port) or not self.ip.startswith(("127.", "0.")):
            warn(
                f"{self}: a controller outside the lab cannot be reached at {self.ip}:{self.port}; "
                f"start yours on 127.0.0.1 in the script or at the prompt ({self} COMMAND &), "
                f"or set {CHOICE}=0 for Linux bridges"
            )


class Mininet(scripts.Mininet):
    """A network whose rules and controllers decide alone, also about loops."""

    def __init__(
        self,
        topo: Any = None,
        switch: Any = OVSSwitch,
        host: Any = network.Host,
        controller: Any = Controller,
        *more: Any,
        **params: Any,
    ) -> None:
        super().__init__(topo, switch, host, controller, *more, **params)

    build = network.Network.build

    def start(self) -> None:
        network.Network.start(self)
        _monitor.enlarge_buffers()

    def stop(self) -> None:
        _monitor.check()  # while the ports exist
        super().stop()

    def addLink(self, *args: Any, **params: Any) -> Any:
        link = super().addLink(*args, **params)
        _disable_checksum_offload(link)  # it may become a port of a running switch
        return link

    def waitConnected(self, timeout: float | None = None, delay: float = 0.5) -> bool:
        """Waits until all switches are connected. With a remote controller there is a default
        timeout, because the user may start it only at the prompt."""
        remote = any(isinstance(each, RemoteController) for each in self.controllers)
        return bool(super().waitConnected(timeout or (PATIENCE_S if remote else None), delay))
