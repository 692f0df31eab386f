"""Notices what the user changes in a running network, by whichever command.

The kernel reports changes of links, addresses, routes, queues and nftables over netlink. The loss
and delay of links are compared with those before. Left out: sysctls, the older iptables, and the
flows of Open vSwitch.
"""

import errno
import os
import resource
import selectors
import socket
import struct
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import Any

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.network import Network
from testbed.emulator.network.links import channel_of
from testbed.emulator.network.nodes import netns_of
from testbed.errors import TestbedError
from topologies.graph import PERFECT, Impairment

Impairments = Mapping[tuple[str, str], Impairment]
"""By the sending and the receiving node of a link."""

# From <linux/rtnetlink.h>, <linux/netfilter/nfnetlink.h> and nf_tables.h.
NETLINK_NETFILTER = 12
_GROUP_OF_LINKS = 0x1
_GROUPS_OF_PATHS = 0x8 | 0x10 | 0x40 | 0x80  # tc, and the addresses, routes and rules of IPv4
_GROUP_OF_NFTABLES = 0x40
_LINKS, _ROUTES, _QUEUES, _FIREWALL = "links", "routes or addresses", "tc queues", "firewall rules"
_SUBJECTS = {
    **dict.fromkeys((16, 17), _LINKS),
    **dict.fromkeys((20, 21, 24, 25, 32, 33), _ROUTES),
    **dict.fromkeys((36, 37, 40, 41, 44, 45), _QUEUES),
    **dict.fromkeys(range(0xA00, 0xA0F), _FIREWALL),
}
"""By the type of a message."""
_ROUTE_TYPES, _PROTOCOL_AT, _BY_KERNEL = (24, 25), 21, 2
"""The kernel's own routes come and go with their interfaces."""
_OWN_TABLES = b"testbed_"
_AFTER_LINK_S = 1.0
"""Routes that are set so soon after a link has come up are taken for those that it had."""


@dataclass(frozen=True)
class Change:
    kind: str
    """A kind of fault: kill, restart, partition, heal, link_down, link_up or weather. Empty for a
    change that no fault describes."""
    words: str
    nodes: tuple[int, ...] = ()
    sides: tuple[tuple[int, ...], ...] = ()
    link: tuple[str, ...] = ()
    """The nodes at its two ends."""
    impairments: Impairments = field(default_factory=dict)
    """The new ones."""
    is_of_queues: bool = False
    """Whether `tc` has changed queues."""
    time_ns: int = field(default_factory=time.monotonic_ns)


class ChangeListener:
    def __init__(self, net: Network, impairments: Callable[[], Impairments]) -> None:
        self._read_impairments, self._impairments = impairments, impairments()
        self._down: set[Any] = set()
        """Interfaces."""
        self._ends: defaultdict[Any, dict[Any, tuple[Any, Any]]] = defaultdict(dict)
        """By node and interface, both interfaces of its link. Those of deleted links stay."""
        self._link_up_s = -_AFTER_LINK_S
        nodes = [*net.hosts, *net.routers, *net.switches]
        _raise_open_file_limit(len(nodes))
        with ExitStack() as stack:
            self._selector = stack.enter_context(selectors.DefaultSelector())
            for node in nodes:
                self._subscribe(node, stack)
            self.at_start = [change for node in nodes for change in self._read_link_changes(node)]
            """The links that are down already."""
            self.close = stack.pop_all().close

    def _subscribe(self, node: Any, stack: ExitStack) -> None:
        groups = {socket.NETLINK_ROUTE: _GROUP_OF_LINKS}
        if node.inNamespace:  # otherwise it has the routes and rules of the machine
            groups[socket.NETLINK_ROUTE] |= _GROUPS_OF_PATHS
            groups[NETLINK_NETFILTER] = _GROUP_OF_NFTABLES
        with os.fdopen(netns := netns_of(node)), in_netns(netns):
            for protocol, mask in groups.items():
                channel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
                stack.enter_context(channel).bind((0, mask))
                self._selector.register(channel, selectors.EVENT_READ, (node, channel))

    def read_reported_changes(self, *, own_queues: bool = False) -> Iterator[Change]:
        """Yields the changes that the kernel has reported since the last call. With `own_queues`,
        the testbed has just changed queues itself."""
        ready = (key.data for key, _ in self._selector.select(0))
        reports = [(node, {*_read_report_subjects(channel)}) for node, channel in ready]
        for node, subjects in reports:
            if _LINKS in subjects:
                yield from self._read_link_changes(node)
        expected = {_LINKS, _QUEUES} if own_queues else {_LINKS}
        if time.monotonic() - self._link_up_s < _AFTER_LINK_S:
            expected.add(_ROUTES)
        for node, subjects in reports:
            # A link may have gone down and come up again since the last call.
            bounced = _LINKS in subjects and self._down.isdisjoint(self._ends[node])
            for subject in sorted(subjects - expected - ({_ROUTES} if bounced else set())):
                yield Change("", f"new {subject} at {node}", is_of_queues=subject == _QUEUES)

    def read_impairment_changes(self) -> Iterator[Change]:
        """Yields the change of loss, delay or rate since the last call, if there is one."""
        before, self._impairments = self._impairments, self._read_impairments()
        now = self._impairments.items()
        if new := {way: each for way, each in now if each != before.get(way, PERFECT)}:
            losses = {
                each.loss_ratio
                for way, each in new.items()
                if each.loss_ratio != before.get(way, PERFECT).loss_ratio
            }
            words = f"loss {100 * max(losses):g}%" if len(losses) == 1 else "links changed"
            yield Change("weather", words, impairments=new)

    def _read_link_changes(self, node: Any) -> Iterator[Change]:
        """Yields a change for each link of a node that went down or up since the last call."""
        up: set[str] = set()
        with suppress(OSError, TestbedError), channel_of(node) as channel:  # it may be deleted
            up = {info.name for info in rtnetlink.list_links(channel) if info.up}
        for intf in [*node.intfs.values()]:
            if (link := intf.link) and getattr(link, "intf1", None) and link.intf2:
                self._ends[node][intf] = link.intf1, link.intf2
        for intf, ends in self._ends[node].items():
            was_up = self._down.isdisjoint(ends)
            if intf.name not in up:
                self._down.add(intf)
            elif intf in self._down:
                self._down.remove(intf)
                self._link_up_s = time.monotonic()
            if was_up != self._down.isdisjoint(ends):
                state = "down" if was_up else "up"
                names = tuple(sorted(end.node.name for end in ends))
                yield Change(f"link_{state}", f"link {'-'.join(names)} {state}", link=names)


def _raise_open_file_limit(nodes: int) -> None:
    """Raises the limit of open files by three for each node: two netlink sockets, and one for
    partitions. Outside a lab, the limit only suffices for the network itself."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, soft + 3 * nodes), hard))


def _read_report_subjects(channel: socket.socket) -> Iterator[str]:
    """Reads all waiting netlink reports of a socket, and yields what each is about, such as
    "links". Skips the kernel's own routes and the testbed's own tables."""
    while True:
        try:
            message = channel.recv(1 << 16, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return
        except OSError as error:
            if error.errno != errno.ENOBUFS:
                raise
            yield _LINKS  # reports were lost, so the links must be read again
        else:
            (kind,) = struct.unpack_from("=H", message, 4)
            by_kernel = kind in _ROUTE_TYPES and message[_PROTOCOL_AT] == _BY_KERNEL
            if kind in _SUBJECTS and not by_kernel and _OWN_TABLES not in message:
                yield _SUBJECTS[kind]
