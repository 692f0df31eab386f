"""Mininet's links and interfaces, made and configured over netlink instead of by ip and ifconfig.

They join nodes of testbed.emulator.network.nodes and stock nodes. The namespace of a stock node is
found through the pid of its shell.
"""

import errno
import inspect
import os
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import mininet.link

from testbed.emulator.kernel import namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket, Request
from testbed.emulator.network import cleanup, refused_values
from testbed.emulator.network.nodes import Node, open_node_netns
from testbed.emulator.routing import dropped_entries
from testbed.errors import TestbedError, UsageError
from topologies.formats import link_keywords, spellings
from topologies.links.impairments import FIELDS
from topologies.model.checks import NAME_LENGTH
from topologies.model.errors import GraphError

_SETTLED_S = 10.0


@contextmanager
def open_netlink_socket(node: Any) -> Iterator[NetlinkSocket]:
    """Yields a netlink socket in the namespace of any node."""
    descriptor = open_node_netns(node)
    try:
        with namespaces.in_netns(descriptor):
            channel = NetlinkSocket(node.name)
    finally:
        os.close(descriptor)
    with channel:
        yield channel


def check_name(name: str, node: Any) -> None:
    """Raises UsageError if the name is too long for an interface."""
    if len(name.encode()) > NAME_LENGTH:
        raise UsageError(
            f"{node or name}: the interface name {name} has {len(name.encode())} characters, but "
            f"Linux allows {NAME_LENGTH}; shorten the name"
        )


def wait_until_up(channel: NetlinkSocket, name: str) -> None:
    """Waits until the kernel has noticed that an interface and its peer are up, if they are."""
    deadline = time.monotonic() + _SETTLED_S
    while rtnetlink.get_link(channel, name).settling:
        if time.monotonic() > deadline:
            raise TestbedError(
                f"{name}: both ends are up, but the link is still not forwarding frames after "
                f"{_SETTLED_S:g} s; is the machine overloaded?"
            )
        time.sleep(0.001)


class Intf(mininet.link.Intf):
    """A network interface. `setup` stores the settings that the kernel discards when the interface
    goes down. `up` restores them."""

    ip: str
    mac: str
    setup: Sequence[Request] = ()
    has_fixed_addresses = False
    """Whether the static routes and ARP entries of a graph depend on its addresses."""
    apply_tc_options: Callable[[Intf, dict[str, Any]], None] | None = None
    """Applies or refuses the options of a TCLink. A live network sets it."""

    @classmethod
    def existing(
        cls, name: str, node: Any, port: int, mac: str, link: Any, setup: Sequence[Request] = ()
    ) -> Any:
        """Wraps an interface that exists and is up."""
        intf = cls(name, node, port=port, link=link, mac=mac, moveIntfFn=_skip_move, up=None)
        intf.setup = setup
        return intf

    def config(self, *args: Any, **params: Any) -> Any:
        """Configures the interface as Mininet does, but does not silently ignore the options of a
        TCLink."""
        taken = self.check_keywords(params)
        options = sorted(key for key in link_keywords.OPTIONS if params.get(key) is not None)
        # As in Mininet, a link of a plain class ignores Mininet's options while it is being made.
        is_made = getattr(self.link, "made", False)
        if options and self.apply_tc_options:
            self.apply_tc_options(self, params)
        elif options and (is_made or not FIELDS.isdisjoint({*options} - taken)):
            names = ", ".join(options)
            raise UsageError(f"{self}: does not support {names}; create its link with cls=TCLink")
        return super().config(*args, **params)

    def check_keywords(self, params: dict[str, Any]) -> set[str]:
        """Raises UsageError for a keyword that seems to impair the link, but that nothing reads.
        Returns the names that the user's classes of this interface and its link may read."""
        taken = _list_names_in_user_classes(self) | _list_names_in_user_classes(self.link)
        taken |= _list_strings_in_link_factories()
        try:
            link_keywords.check_keywords(params, taken)
        except GraphError as error:
            raise UsageError(f"{self}: {error}") from None
        return taken

    def ifconfig(self, *args: str) -> str:
        """Runs ifconfig on the interface; `up` and `down` go over netlink instead."""
        if args in (("up",), ("down",)):
            self._set_up_or_down(args == ("up",))
            return ""
        output: str = super().ifconfig(*args)
        return output

    def _set_up_or_down(self, up: bool) -> None:
        with open_netlink_socket(self.node) as channel:
            index = rtnetlink.get_link(channel, self.name).index
            if not up:
                dropped_entries.save(channel, self)
            channel.ask(
                [rtnetlink.set_link_state(index, up, self.name), *(self.setup if up else ())]
            )
            dropped_entries.restore(channel, self)
        if up and isinstance(self.link, Link) and self.link.made:
            self.link.settle()

    def setIP(self, ipstr: str, prefixLen: int | None = None) -> str:
        """Gives the interface this address (`10.0.0.1/8`, or the length as a second argument) and
        removes all others. If it is the first address already, addresses and routes stay, as with
        ifconfig."""
        if not ipstr:  # scripts write ip="" for no address
            return ""
        if "/" not in ipstr and prefixLen is None:
            raise ValueError(f"{self.name}: {ipstr} has no prefix length; write {ipstr}/24")
        text = ipstr if "/" in ipstr else f"{ipstr}/{prefixLen}"
        parsed = spellings.parse_interface(text, self.node)
        own, length = parsed.ip, parsed.network.prefixlen
        self._check_change(str(own), self.ip)
        self.ip, self.prefixLen = str(own), str(length)
        with open_netlink_socket(self.node) as channel:
            device = rtnetlink.get_link(channel, self.name)
            old = rtnetlink.addresses(channel).get(device.index)
            same = old and str(old[0]) == f"{own}/{length}"
            if old and not same:
                dropped_entries.save(channel, self, f"lost the address {old[0]}")
                rtnetlink.forget_addresses(channel, device.index, self.name)
            if not (same and device.up):
                up = rtnetlink.set_link_state(device.index, True, self.name)
                address = rtnetlink.address(device.index, own, length, self.name)
                channel.ask([up, address, *self.setup])
                dropped_entries.restore(channel, self)
        if isinstance(self.node, Node):
            self.node.add_waiting_route()
        return ""

    def setMAC(self, macstr: str) -> str:
        """Gives the interface another hardware address."""
        mac = spellings.parse_mac(macstr, self.node)
        if not spellings.is_unicast(mac):
            refused_values.report(self.node, f"mac = {macstr!r}", "it is not a unicast address")
            return ""
        self._check_change(mac, self.mac)
        self.mac = macstr
        with open_netlink_socket(self.node) as channel:
            index = rtnetlink.get_link(channel, self.name).index
            channel.ask([rtnetlink.set_mac(index, mac, self.name)])
        return ""

    def _check_change(self, new: str, old: str) -> None:
        if self.has_fixed_addresses and new != old:
            raise UsageError(
                f"{self}: cannot change {old} to {new}, because the routes and ARP entries of a "
                "testbed topology are static; choose addresses in a Topo, with addHost(ip=, mac=)"
            )

    def isUp(self, setUp: bool = False) -> bool:
        """True if the interface is up. With `setUp`, it is set up first."""
        if setUp:
            self._set_up_or_down(True)
            return True
        with open_netlink_socket(self.node) as channel:
            return rtnetlink.get_link(channel, self.name).up

    def delete(self) -> None:
        """Deletes the interface and its peer. Does nothing if they are gone already."""
        if not (isinstance(self.node, Node) and self.node.ended):
            try:
                with open_netlink_socket(self.node) as channel:
                    index = rtnetlink.get_link(channel, self.name).index
                    channel.ask([rtnetlink.delete(index, self.name)])
            except NetlinkError as error:
                if error.errno != errno.ENODEV:
                    raise
        self.node.delIntf(self)
        self.link = None

    def status(self) -> str:
        """Returns "OK" if the interface exists, or else "MISSING"."""
        try:
            with open_netlink_socket(self.node) as channel:
                rtnetlink.get_link(channel, self.name)
        except NetlinkError as error:
            if error.errno != errno.ENODEV:
                raise
            return "MISSING"
        return "OK"


def _list_names_in_user_classes(instance: object) -> set[str]:
    """Returns the variables and strings in the methods that a user has written for an object."""
    names: set[str] = set()
    for kind in type(instance).__mro__:
        if kind.__module__.startswith(("builtins", "mininet.", "testbed.")):
            continue
        for method in filter(inspect.isfunction, vars(kind).values()):
            code = method.__code__
            names.update(code.co_varnames, (each for each in code.co_consts if type(each) is str))
    return names


def _list_strings_in_link_factories() -> set[str]:
    """Returns the strings in the functions that Mininet's `addLink` is calling to make a link."""
    strings: set[str] = set()
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        module = frame.f_globals.get("__name__", "")
        if frame.f_code.co_qualname == "Mininet.addLink" and module == "mininet.net":
            return strings
        if not module.startswith(("mininet.", "testbed.")):
            strings.update(each for each in frame.f_code.co_consts if type(each) is str)
    return set()


def cut_to_mtu(intf: Any) -> None:
    """Makes an interface of a stock Mininet link pass only packets up to its MTU, instead of large
    TCP segments."""
    with open_netlink_socket(intf.node) as channel:
        try:
            index = rtnetlink.get_link(channel, intf.name).index
        except NetlinkError as error:
            if error.errno != errno.ENODEV:  # a port within Open vSwitch is not an interface
                raise
            return
        channel.ask([rtnetlink.limit_gso_segments(index, 1, intf.name)])


def _skip_move(*_args: Any, **_kwargs: Any) -> None:
    """Replaces Mininet's moveIntf, because the interface is already in its namespace."""


class Link(mininet.link.Link):
    """A veth pair with one end in each node's namespace."""

    intf1: Any
    intf2: Any
    made = False

    def __init__(self, node1: Any, node2: Any, intf: Any = Intf, *more: Any, **params: Any) -> None:
        if not callable(intf):  # Mininet's own has the ports here
            intf, more = Intf, (intf, *more)
        if intf is mininet.link.Intf:  # the default that Mininet passes on
            intf = Intf
        super().__init__(node1, node2, *more, intf=intf, **params)
        self.made = True
        self.settle()

    def settle(self) -> None:
        """Waits until the kernel has noticed at both ends that they are up, if they are."""
        for intf in (self.intf1, self.intf2):
            with open_netlink_socket(intf.node) as channel:
                wait_until_up(channel, intf.name)

    @classmethod
    def existing(cls, ends: Sequence[tuple[str, Any, int, str, Sequence[Request]]]) -> Any:
        """Returns a Link for a veth pair that exists and is up. Each of the two `ends` is
        (interface name, node, port, MAC, requests that restore its settings)."""
        link = cls.__new__(cls)
        link.fast = link.made = True
        link.intf1, link.intf2 = (
            Intf.existing(name, node, port, mac, link, setup)
            for name, node, port, mac, setup in ends
        )
        return link

    @classmethod
    def makeIntfPair(
        cls,
        intfname1: str,
        intfname2: str,
        addr1: str | None = None,
        addr2: str | None = None,
        node1: Any = None,
        node2: Any = None,
        deleteIntfs: bool = True,
    ) -> None:
        """Creates the veth pair in the namespaces of its nodes. Without nodes, Mininet's own method
        creates it."""
        check_name(intfname1, node1)
        check_name(intfname2, node2)
        if node1 is None or node2 is None:
            super().makeIntfPair(intfname1, intfname2, addr1, addr2, node1, node2, deleteIntfs)
            return
        addr1, addr2 = map(spellings.parse_link_mac, (addr1, addr2), (node1, node2))
        far = open_node_netns(node2)
        try:
            with open_netlink_socket(node1) as channel:
                pair = rtnetlink.veth(intfname1, 0, addr1, intfname2, 0, addr2, far)
                hidden = node1.inNamespace or node2.inNamespace
                cleanup.create_interfaces(channel, pair, [] if hidden else [intfname1, intfname2])
        finally:
            os.close(far)

    def stop(self) -> None:
        """Deletes the link, unless one of its namespaces is about to end and removes it, which is
        faster."""
        if self.intf1 is None or self.intf2 is None:
            return
        intfs = (self.intf1, self.intf2)
        if not any(isinstance(intf.node, Node) and intf.node.inNamespace for intf in intfs):
            self.delete()
            return
        for intf in intfs:
            intf.node.delIntf(intf)
            intf.link = None
        self.intf1 = self.intf2 = None

    def delete(self) -> None:
        """Deletes both interfaces."""
        if self.intf1 is not None:
            super().delete()
