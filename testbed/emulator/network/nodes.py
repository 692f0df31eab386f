"""Mininet's nodes. Their namespace is made by a system call, and their shell starts on first use.

Stock Mininet starts a bash for every node, and configures it by typing commands. Here a node is a
descriptor of a network namespace; `shell`, `pid`, `stdin` and `stdout` start the bash when they are
first asked for, so all of Mininet's methods work as they are. A stock node calls ifconfig, arp and
route; these nodes use netlink. When a node is stopped, its processes end.
"""

import errno
import functools
import ipaddress
import os
import select
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import contextmanager
from typing import Any
from weakref import WeakSet

import mininet.link
import mininet.node

from testbed.emulator.kernel import namespaces, rtnetlink, sysctls
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import crash, refused_values, shell_start, stopping
from testbed.emulator.network.bulk_build import namespace_problem
from testbed.emulator.routing import dropped_entries
from testbed.errors import TestbedError, UsageError
from topologies.formats import spellings

_MOST_SHARED_SHELLS = 300
"""A node with a shell holds three descriptors, and the usual limit is 1,024."""

_running: WeakSet[Node] = WeakSet()


def _start_shells_before_fork() -> None:
    """Lets a script's worker processes share the shells, as in Mininet. A shell that a worker had
    started would end with the worker, and so would its background jobs."""
    forking_module = sys._getframe(1).f_globals.get("__name__", "")
    is_worker = forking_module.partition(".")[0] not in ("testbed", "subprocess")
    if is_worker and len(_running) <= _MOST_SHARED_SHELLS:
        for node in list(_running):
            node._ensure_shell()


def _renew_locks() -> None:
    """Frees the locks in a new process, which lacks the threads that held them."""
    for node in _running:
        node._lock = threading.RLock()


os.register_at_fork(before=_start_shells_before_fork, after_in_child=_renew_locks)


class Node(mininet.node.Node):
    """A Mininet node. `netns=FD` gives it an existing namespace."""

    # These are set on the class, because Mininet's __init__ starts the shell before it returns.
    settings: Mapping[str, str] = {}
    _netns: int | None = None
    ended = False
    waiting_route: Any = None
    """The default route that cannot be added yet."""
    _as_built = False
    """Whether it is a node of a graph whose routes and ARP entries are all the testbed's. Then a
    fault need not list them before it sets a link down."""
    command_error = ""
    """Why the node must not run commands. Empty if it may."""
    _starting = False
    _shell: subprocess.Popen[bytes] | None = None
    _pid: int | None = None
    _stdin: Any = None
    _stdout: Any = None
    _poll: select.poll | None = None
    _processes: list[subprocess.Popen[bytes]]
    _lock: threading.RLock
    """Held while the shell starts, and while `_processes` is updated."""

    @classmethod
    def setup(cls) -> None:
        """Skips Mininet's check for programs, because only `popen` needs one: `mnexec`."""

    @property
    def netns(self) -> int:
        """Descriptor of the node's network namespace, open until the node is stopped."""
        if self._netns is None:
            raise TestbedError(f"{self.name}: its namespace is gone; the node was stopped")
        return self._netns

    @contextmanager
    def channel(self) -> Iterator[NetlinkSocket]:
        """Yields a netlink socket in the node's namespace."""
        with namespaces.in_netns(self.netns):
            channel = NetlinkSocket(self.name)
        with channel:
            yield channel

    # Processes

    def startShell(self, mnopts: str | None = None) -> None:
        """Starts the bash. If Mininet's __init__ calls this, it only makes the namespace, and
        saves the directory and environment that Mininet's bash would get."""
        if self._netns is None:
            self._processes, self._lock = [], threading.RLock()
            self._netns = self._open_namespace()
            self._folder, self._environment = os.readlink("/proc/self/cwd"), os.environb.copy()
            _running.add(self)
            return
        self._starting, self._as_built = True, False
        try:
            super().startShell(mnopts)
        finally:
            self._starting = False

    def _open_namespace(self) -> int:
        given: int | None = self.params.get("netns")
        if given is not None:
            return given
        if not self.inNamespace:
            return namespaces.network()
        try:
            descriptor = namespaces.new_netns()
        except OSError as error:
            raise TestbedError(namespace_problem(self.name, error)) from error
        with namespaces.in_netns(descriptor):
            sysctls.apply(self.settings, self.name)
            with NetlinkSocket(self.name) as channel:
                channel.ask([rtnetlink.set_link_state(rtnetlink.LOOPBACK, True, "lo")])
        return descriptor

    def _ensure_shell(self) -> bool:
        if self._netns is not None:
            with self._lock:
                if not (self._starting or self._shell):
                    self.startShell()
        return self._shell is not None

    def _popen(self, cmd: list[str], **params: Any) -> subprocess.Popen[bytes]:
        try:
            if self._starting:
                folder = self._folder if os.path.isdir(self._folder) else None
                environment = None if self._environment == os.environb else self._environment
                popen = functools.partial(super()._popen, cwd=folder, env=environment)
                return shell_start.start_shell(self, popen, cmd, params)
            self.check_commands_allowed()
            dropped_entries.save_before_command(self, cmd)
            process: subprocess.Popen[bytes] = super()._popen(cmd, **params)
        except FileNotFoundError as error:
            if error.filename != "mnexec":
                raise
            remedy = "install Debian's package mininet, or in a clone: make setup"
            raise TestbedError(f"{self.name}: no mnexec; {remedy}") from error
        dropped_entries.restore_after_process(self, process)
        with self._lock:
            self._processes = [old for old in self._processes if old.poll() is None]
            self._processes.append(process)
        return process

    def sendCmd(self, *args: Any, **params: Any) -> None:
        """Sends a command to the node's shell, which is started if necessary, without waiting for
        it."""
        self.check_commands_allowed()
        self._ensure_shell()
        dropped_entries.save_before_command(self, args)
        super().sendCmd(*args, **params)

    def check_commands_allowed(self) -> None:
        """Raises `UsageError` with `command_error`, if there is one. The shell may still start."""
        if self.command_error and not self._starting:
            raise UsageError(f"{self.name}: {self.command_error}")

    def monitor(self, *args: Any, **params: Any) -> str:
        """Returns the next output of the running command, as Mininet does."""
        output: str = super().monitor(*args, **params)
        if not self.waiting:
            dropped_entries.restore_after_command(self)
        return output

    @property
    def shell(self) -> subprocess.Popen[bytes] | None:
        """The node's bash, started on first use; None after the node is stopped."""
        self._ensure_shell()
        return self._shell

    @shell.setter
    def shell(self, value: subprocess.Popen[bytes] | None) -> None:
        self._shell = value

    @property
    def pid(self) -> int | None:
        """The process number of the node's bash, which is started on first use."""
        self._ensure_shell()
        return self._pid

    @pid.setter
    def pid(self, value: int | None) -> None:
        self._pid = value

    @property
    def stdin(self) -> Any:
        self._ensure_shell()
        return self._stdin

    @stdin.setter
    def stdin(self, value: Any) -> None:
        self._stdin = value

    @property
    def stdout(self) -> Any:
        self._ensure_shell()
        return self._stdout

    @stdout.setter
    def stdout(self, value: Any) -> None:
        self._stdout = value

    @property
    def pollOut(self) -> Any:
        self._ensure_shell()
        return self._poll

    @pollOut.setter
    def pollOut(self, value: Any) -> None:
        self._poll = value

    def terminate(self) -> None:
        """Ends the node's processes and closes its namespace. May be called again. If the node
        still has links, its peers see a crash."""
        if self.ended:
            return
        self.ended = True
        _running.discard(self)
        if any(intf.link for intf in self.intfList()) and not stopping.is_ending_together():
            crash.end_silently(self, self._processes)
        else:
            stopping.end_processes(self._processes)
        self._processes.clear()
        if self._shell is not None:
            if self._shell.poll() is None:
                os.killpg(self._shell.pid, signal.SIGHUP)
            for table in (self.outToNode, self.inToNode):
                table.pop(self._stdout.fileno(), None)
            self.cleanup()
        if self._netns is not None:
            os.close(self._netns)
            self._netns = None

    # Configuration

    def config(
        self,
        mac: str | None = None,
        ip: str | None = None,
        defaultRoute: Any = None,
        lo: str = "up",
        **_params: Any,
    ) -> dict[str, Any]:
        """Sets the node's MAC, IP address and default route as Mininet does; lo is up from the
        start."""
        results: dict[str, Any] = {}
        self.setParam(results, "setMAC", mac=mac)
        self.setParam(results, "setIP", ip=ip)
        self.setParam(results, "setDefaultRoute", defaultRoute=defaultRoute)
        if lo != "up":
            self.cmd("ifconfig lo " + lo)
        return results

    def setARP(self, ip: str, mac: str) -> str:
        """Adds a permanent neighbour, on the interface that leads to it.

        Like Mininet's, it returns an error as text if there is no address or no route to it,
        because `staticArp` tries all pairs of hosts.
        """
        if not ip:
            return f"{self}: no ARP entry for {mac}, which has no IP address\n"
        self._as_built = False
        address, mac = spellings.parse_address(ip, self), spellings.parse_mac(mac, self)
        with self.channel() as channel:
            try:
                index = rtnetlink.device_to(channel, address)
            except NetlinkError as error:
                if error.errno not in (errno.ENETUNREACH, errno.EHOSTUNREACH):
                    raise
                return f"{self}: no ARP entry for {ip}, because there is no route to it\n"
            channel.ask([rtnetlink.neighbour(index, address, mac, f"interface {index}")])
        return ""

    def setDefaultRoute(self, intf: Any = None) -> None:
        """Sets the default route, given an interface or the arguments for `ip route add default`.

        If nothing leads to the gateway yet, the route waits until the node has an address in its
        network.
        """
        self.waiting_route, self._as_built = None, False
        words = str(intf).split() if " " in str(intf) else ["dev", str(intf)]
        fields = dict(zip(words[::2], words[1::2], strict=False))
        if len(words) % 2 or not fields.keys() <= {"dev", "via"} or ":" in fields.get("via", ""):
            super().setDefaultRoute(intf)
            return
        try:
            via = spellings.parse_gateway(fields["via"], self) if "via" in fields else None
        except ValueError:
            refused_values.report(self, f"defaultRoute = {intf!r}", "write it as 'via 10.0.0.1'")
            return
        with self.channel() as channel:
            try:
                if "dev" in fields:
                    index = rtnetlink.get_link(channel, fields["dev"]).index
                else:
                    assert via  # one of the two was given
                    index = rtnetlink.device_to(channel, via)
            except NetlinkError as error:
                if error.errno not in (errno.ENETUNREACH, errno.ENODEV):
                    raise
                self.waiting_route = intf
                return
            route = rtnetlink.route(
                ipaddress.IPv4Network("0.0.0.0/0"), via, index, fields.get("dev", f"{index}")
            )
            channel.ask([route])

    def add_waiting_route(self) -> bool:
        """Retries a default route whose gateway or interface was unavailable. Returns whether the
        route is still pending."""
        if self.waiting_route is not None:
            self.setDefaultRoute(self.waiting_route)
        return self.waiting_route is not None

    def setHostRoute(self, ip: str, intf: Any) -> str:
        """Adds a route to one host straight out of an interface."""
        self._as_built = False
        address, _, length = str(ip).partition("/")
        target = ipaddress.IPv4Network((spellings.parse_address(address, self), length or 32))
        with self.channel() as channel:
            index = rtnetlink.get_link(channel, str(intf)).index
            channel.ask([rtnetlink.route(target, None, index, str(intf))])
        return ""


class Host(Node, mininet.node.Host):
    """A host."""


class CPULimitedHost(Host):
    """Mininet's CPU-limited host, for machines without cgroups v1. It can be pinned to specific
    cores, but not limited to a fraction of their CPU time."""

    _cores: Set[int] = frozenset()

    def __init__(self, name: str, sched: str | None = None, **params: Any) -> None:
        super().__init__(name, **params)

    def config(self, *args: Any, cpu: float = -1, cores: Any = None, **params: Any) -> Any:
        """Configures the host, and restricts it to `cores`. Raises UsageError for cores that do not
        exist."""
        results = super().config(*args, **params)
        self.setParam(results, "setCPUFrac", cpu=cpu)
        self.setParam(results, "setCPUs", cores=cores if cores is None else {"cores": cores})
        return results

    def setCPUFrac(self, f: float, sched: str | None = None) -> None:
        """Raises UsageError if the fraction `f` is above 0, which would be a limit."""
        if f > 0:
            raise UsageError(
                f"{self}: cpu = {f:g}: limiting a host's CPU time needs cgroups v1; remove cpu, or "
                "use cores to pin the host to specific CPUs"
            )

    def setCPUs(self, cores: int | Sequence[int] | str, mems: int = 0) -> None:
        """Keeps the processes that are started from now on to these cores."""
        text = str(cores).strip("[]()")
        self._cores = {int(core) for core in text.split(",") if core.strip()}
        there = os.sched_getaffinity(0)
        if not self._cores <= there:
            raise UsageError(f"{self}: cores = {cores}: not available; choose from {sorted(there)}")

    def _popen(self, cmd: list[str], **params: Any) -> subprocess.Popen[bytes]:
        before = os.sched_getaffinity(0)
        if self._cores:
            os.sched_setaffinity(0, self._cores)  # the process inherits it
        try:
            return super()._popen(cmd, **params)
        finally:
            os.sched_setaffinity(0, before)


class Router(Node):
    """A node with IPv4 forwarding enabled. ICMP redirects and reverse-path filtering are off."""

    settings = sysctls.ROUTER


def open_node_netns(node: Any) -> int:
    """Returns a new descriptor of a node's network namespace, stock nodes included."""
    if isinstance(node, Node):
        return os.dup(node.netns)
    return os.open(f"/proc/{node.pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
