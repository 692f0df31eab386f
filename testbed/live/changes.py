"""Detects the user's changes to a running network, whichever command made them.

The kernel reports changes of links, addresses, routes, queues and nftables over netlink. The loss
and delay of links are compared with their previous values. Changes of sysctls, legacy iptables
rules and Open vSwitch flows are not detected.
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
from testbed.emulator.network.links import open_netlink_socket
from testbed.emulator.network.nodes import open_node_netns
from testbed.errors import TestbedError
from testbed.live.impairments import Direction
from testbed.live.layout import Layout
from testbed.live.saving.change_names import describe_impairment_change
from topologies.graph import PERFECT, Impairment

Impairments = Mapping[Direction, Impairment]

# From <linux/rtnetlink.h>, <linux/netfilter/nfnetlink.h> and nf_tables.h.
NETLINK_NETFILTER = 12
_LINK_GROUP = 0x1
_ROUTING_GROUPS = 0x8 | 0x10 | 0x40 | 0x80  # tc, and the addresses, routes and rules of IPv4
_NFTABLES_GROUP = 0x40
_LINKS, _ROUTES, _QUEUES, _FIREWALL = "links", "routes or addresses", "tc queues", "firewall rules"
_SUBJECTS = {
    **dict.fromkeys((16, 17), _LINKS),
    **dict.fromkeys((20, 21, 24, 25, 32, 33), _ROUTES),
    **dict.fromkeys((36, 37, 40, 41, 44, 45), _QUEUES),
    **dict.fromkeys(range(0xA00, 0xA0F), _FIREWALL),
}
"""What a netlink message is about, by the message's type."""
_ROUTE_TYPES = 24, 25  # RTM_NEWROUTE and RTM_DELROUTE
_ROUTE_PROTOCOL_OFFSET = 21  # the position of rtm_protocol in such a message
_RTPROT_KERNEL = 2
"""Marks the routes that the kernel itself adds and removes with an interface."""
_TESTBED_TABLE_PREFIX = b"testbed_"
_ROUTE_RESTORE_S = 1.0
"""Routes that are added within this time after a link comes up count as its restored routes, and
not as a change."""


@dataclass(frozen=True)
class Change:
    """A fault that the user has injected, or another change of the running network."""

    kind: str
    """The kind of fault: kill, restart, partition, heal, link_down, link_up or weather (new link
    impairments). Empty for a change that no fault describes."""
    description: str
    """A phrase for plots and messages, such as "link r0-r1 down"."""
    nodes: tuple[int, ...] = ()
    """The nodes that were killed or restarted."""
    sides: tuple[tuple[int, ...], ...] = ()
    """The nodes on each side of a partition."""
    link: tuple[str, ...] = ()
    """The names of the two ends of a link that went down or came up."""
    impairments: Impairments = field(default_factory=dict)
    """The new impairments of the directions that have changed."""
    is_queue_change: bool = False
    """Whether the user has changed queues with `tc`."""
    time_ns: int = 0
    """When the change was made, on the agents' clock."""


class ChangeListener:
    """Subscribes to the netlink notifications of all nodes, and converts them into changes."""

    def __init__(
        self,
        net: Network,
        layout: Layout,
        impairments: Callable[[], Impairments],
        now_ns: Callable[[], int],
    ) -> None:
        """`now_ns` reads the agents' clock."""
        self._layout, self._now_ns = layout, now_ns
        self._read_impairments, self._impairments = impairments, impairments()
        self._down: set[Any] = set()
        """The interfaces that are down."""
        self._ends: defaultdict[Any, dict[Any, tuple[Any, Any]]] = defaultdict(dict)
        """Both interfaces of each link, by node and interface. Deleted links keep their entries."""
        self._link_up_s = -_ROUTE_RESTORE_S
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
        # The netlink multicast groups to join, by netlink protocol.
        groups = {socket.NETLINK_ROUTE: _LINK_GROUP}
        if node.inNamespace:  # otherwise it has the routes and rules of the machine
            groups[socket.NETLINK_ROUTE] |= _ROUTING_GROUPS
            groups[NETLINK_NETFILTER] = _NFTABLES_GROUP
        with os.fdopen(netns := open_node_netns(node)), in_netns(netns):
            for protocol, mask in groups.items():
                channel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
                stack.enter_context(channel).bind((0, mask))
                self._selector.register(channel, selectors.EVENT_READ, (node, channel))

    def read_reported_changes(self, *, by_testbed: bool = False) -> Iterator[Change]:
        """Yields the changes that the kernel has reported since the last call. `by_testbed` means
        that the testbed itself has just changed queues, so reports about queues are ignored."""
        ready = (key.data for key, _ in self._selector.select(0))
        reports = [(node, {*_read_report_subjects(channel)}) for node, channel in ready]
        for node, subjects in reports:
            if _LINKS in subjects:
                yield from self._read_link_changes(node)
        ignored_subjects = {_LINKS, _QUEUES} if by_testbed else {_LINKS}
        if time.monotonic() - self._link_up_s < _ROUTE_RESTORE_S:
            ignored_subjects.add(_ROUTES)
        for node, subjects in reports:
            # A link may have gone down and come up since the last call, which resets its routes.
            if _LINKS in subjects and self._down.isdisjoint(self._ends[node]):
                subjects.discard(_ROUTES)
            for subject in sorted(subjects - ignored_subjects):
                yield Change(
                    "",
                    f"new {subject} at {node}",
                    is_queue_change=subject == _QUEUES,
                    time_ns=self._now_ns(),
                )

    def read_impairment_changes(self) -> Iterator[Change]:
        """Yields the change of loss, delay or rate since the last call, if there is one."""
        before, self._impairments = self._impairments, self._read_impairments()
        if before == self._impairments:
            return
        changed = {}
        for direction, impairment in self._impairments.items():
            if impairment != before.get(direction, PERFECT):
                changed[direction] = impairment
        if changed:
            text = describe_impairment_change(before, changed, self._layout)
            yield Change("weather", text, impairments=changed, time_ns=self._now_ns())

    def _read_link_changes(self, node: Any) -> Iterator[Change]:
        """Yields a change for each link of a node that went down or up since the last call."""
        up: set[str] = set()
        # The node may have been deleted.
        with suppress(OSError, TestbedError), open_netlink_socket(node) as channel:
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
                yield Change(
                    f"link_{state}",
                    f"link {'-'.join(names)} {state}",
                    link=names,
                    time_ns=self._now_ns(),
                )


def _raise_open_file_limit(nodes: int) -> None:
    """Raises the limit of open files by three for each node: two netlink sockets, and one for
    injecting partitions. Outside a lab (a private set of namespaces), the current limit may suffice
    only for the network itself."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, soft + 3 * nodes), hard))


def _read_report_subjects(channel: socket.socket) -> Iterator[str]:
    """Reads all waiting netlink reports of a socket, and yields what each is about, such as
    "links". Skips the kernel's own routes and the testbed's own nftables tables."""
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
            by_kernel = kind in _ROUTE_TYPES and message[_ROUTE_PROTOCOL_OFFSET] == _RTPROT_KERNEL
            if kind in _SUBJECTS and not by_kernel and _TESTBED_TABLE_PREFIX not in message:
                yield _SUBJECTS[kind]
