"""The path of a multicast through a simulated network.

It follows the spanning tree, or the direct links between the regions of a table.
As on hosts, the sender's own subnet gets the packet from its bridge. Routers bring it to all other
subnets, and each router makes a copy for every output with members behind it. A router counts each
copy, so a packet with three outputs counts three times. If a copy is lost on a link, all hosts
behind that link miss it. A loss on the way into a host affects only this host.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from agents.api import NodeId
from agents.groups import ALL
from testbed.simulator.events.hops import AT_ONCE, cross_port
from topologies.graph import Graph
from topologies.links.link_model import LinkModel

Forwards = Callable[[str], bool]
"""Whether a router forwards a datagram. For a multicast, it is called for each copy."""

Counter = Callable[[int, int, int], None]
"""Counts datagrams: it gets their type, their size and their number."""

NO_LIMIT = 255
"""The highest TTL."""

Reached = list[tuple[NodeId, int]]
"""The nodes that a multicast reaches, and after how many nanoseconds."""

Late = Sequence[int]
"""The times at which copies of a multicast reach a place. Mostly there is one copy."""


@dataclass(frozen=True, slots=True)
class Branch:
    """One output of a router: a subnet, or the link to another router."""

    router: str
    """The router."""
    port: LinkModel | None
    crossing: Counter
    """Counts the copies for this output."""
    nodes: range
    """The hosts of the subnet; empty if the output leads to a router."""
    branches: tuple[Branch, ...]
    """The outputs of the router to which this output leads."""


@dataclass(frozen=True, slots=True)
class Tree:
    """The tree from the hosts of one subnet to a group."""

    nodes: range
    """The members in the sender's subnet, with the sender."""
    branches: tuple[Branch, ...]
    """The outputs of the gateway."""
    sender: Callable[[NodeId], LinkModel | None]
    """The impairment on the way out of a host."""
    receiver: Callable[[NodeId], LinkModel | None]
    """The impairment on the way into a host."""

    def carry(
        self,
        sender: NodeId,
        kind: int,
        size: int,
        ttl: int | None,
        forwards: Forwards | None = None,
    ) -> Reached:
        """Sends a multicast through the tree, and returns each receiver with its delay. Without
        `forwards`, routers forward every copy."""
        walk = _Walk(self.receiver, kind, size, forwards)
        late, bad = walk.cross_link(self.sender(sender), AT_ONCE, [])
        walk.reach_hosts(self.nodes, sender, late)
        walk.forward(self.branches, NO_LIMIT if ttl is None else ttl, late, bad)
        return walk.reached


class _Walk:
    """One multicast under way. Corrupted copies go on, but no host accepts them."""

    def __init__(
        self,
        receiver: Callable[[NodeId], LinkModel | None],
        kind: int,
        size: int,
        forwards: Forwards | None,
    ) -> None:
        self.receiver = receiver
        self.what = kind, size
        self.forwards = forwards
        self.reached: Reached = []

    def cross_link(self, port: LinkModel | None, late: Late, bad: Late) -> tuple[Late, Late]:
        """Returns the delays of the intact and of the corrupted copies after one more port."""
        if port is None:
            return late, bad
        worse = list(bad)
        return cross_port(port, late, self.what[1], worse), worse

    def forward(self, branches: tuple[Branch, ...], ttl: int, late: Late, bad: Late) -> None:
        copies = len(late) + len(bad)
        if ttl < 2 or not copies:
            return
        for branch in branches:
            branch.crossing(*self.what, copies)
            good, worse = (self.filter_forwarded(branch.router, each) for each in (late, bad))
            further, worse = self.cross_link(branch.port, good, worse)
            self.reach_hosts(branch.nodes, -1, further)
            self.forward(branch.branches, ttl - 1, further, worse)

    def filter_forwarded(self, router: str, copies: Late) -> Late:
        """Returns the copies for one output that the router forwards."""
        if self.forwards is None:
            return copies
        return [late_ns for late_ns in copies if self.forwards(router)]

    def reach_hosts(self, nodes: range, sender: NodeId, late: Late) -> None:
        for node in nodes:
            if node != sender:
                good, _ = self.cross_link(self.receiver(node), late, [])
                self.reached += [(node, late_ns) for late_ns in good]


def build_tree(
    graph: Graph,
    home: int,
    group: int,
    port: Callable[[str, str], LinkModel | None],
    crossing: Callable[[str, str, str], Counter | None],
    sender: Callable[[NodeId], LinkModel | None],
    receiver: Callable[[NodeId], LinkModel | None],
) -> Tree:
    """Returns the tree from subnet number `home` of the graph to a group of `agents.groups`.

    `port` gives the link from one router to the next, `crossing` the counter for (input, router,
    output), or None if the output's link is down.
    """
    spans = {subnet.name: graph.span(subnet.name) for subnet in graph.subnets}
    ordered = sorted(spans, key=lambda name: spans[name].start)
    members = set(ordered) if group == ALL else {ordered[group - 1]}
    here = graph.subnets[home].name
    gateway = graph.subnets[home].router

    def list_outputs(router: str, came: str) -> Iterator[Branch | None]:
        """Yields a router's outputs that lead to members, and None for a link that is down. The
        routers before that link still send their copies."""
        for name in (subnet.name for subnet in graph.subnets_of(router)):
            if name in members and name != came and (count := crossing(came, router, name)):
                yield Branch(router, None, count, spans[name], ())
        for following in graph.list_multicast_hops(router, None if came == here else came):
            if onward := [*list_outputs(following, router)]:
                count, further = crossing(came, router, following), (*filter(None, onward),)
                yield count and Branch(router, port(router, following), count, range(0), further)

    nodes = spans[here] if here in members else range(0)
    return Tree(nodes, (*filter(None, list_outputs(gateway, here)),), sender, receiver)
