"""The counts of the kernel and of the agents, which `conservation` compares."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from topologies.graph import Graph


@dataclass(frozen=True, slots=True)
class Count:
    """Datagrams of one message type that a router has forwarded from one side to another.

    `input` and `output` are names of subnets or of routers, or "up" for the router's parent.
    """

    router: str
    input: str
    output: str
    type: int
    packets: int
    bytes: int
    multicast_packets: int = field(default=0, compare=False, repr=False)
    multicast_bytes: int = field(default=0, compare=False, repr=False)
    """The part of `packets` and `bytes` that the router has copied from IP multicasts."""

    def target(self, graph: Graph) -> str:
        """Returns the name of the subnet or router to which these packets were forwarded."""
        return self._resolve_side(graph, self.output)

    def returns_to_core(self, graph: Graph) -> bool:
        """Returns whether a router outside the core got these packets from the core, and sent them
        back."""
        source = self._resolve_side(graph, self.input)
        return graph.returns_to_core(self.router, source, self.target(graph))

    def select_unicast(self) -> Count:
        """Returns the count without the copies of IP multicasts."""
        traffic = self.packets - self.multicast_packets, self.bytes - self.multicast_bytes
        return Count(self.router, self.input, self.output, self.type, *traffic)

    def _resolve_side(self, graph: Graph, side: str) -> str:
        return (side == "up" and graph.router(self.router).parent) or side


@dataclass(frozen=True, slots=True)
class Loss:
    """The packets of one port that shaping lost, copied or damaged. Delayed packets do not
    count."""

    udp: int | None = 0
    """The lost datagrams (UDP); None if the backend cannot tell them from other packets."""
    packets: int = 0
    """All lost packets."""
    full: int = 0
    """Datagrams that were dropped because the queue was full. Only a queue with a limit can be
    full."""
    copies: int = 0
    """Copies of datagrams that shaping made."""
    stranded: int = 0
    """Delayed datagrams that were lost because their link went down."""
    doubtful: int = 0
    """The largest number of packets that shaping may have copied or damaged, if the backend does
    not count them."""
    emptied: int = 0
    """The largest number of packets that may have been lost in the queue of a link that went down,
    if the backend does not count them."""

    def split(self, others: int) -> tuple[int, int]:
        """Returns the numbers of datagrams that were certainly lost, and that may have been lost.
        `others` is the number of packets of other kinds that crossed the port."""
        if self.udp is not None:
            return self.udp, self.doubtful
        surely = max(0, self.packets - others)
        return surely, self.packets - surely + self.doubtful


@dataclass(frozen=True, slots=True)
class HostCounts:
    """The kernel's counts for one host and its access link. Datagrams are UDP."""

    sent: int = 0
    looped: int = 0
    """The part of `sent` that the host sent to itself."""
    read: int = 0
    no_port: int = 0
    errors: int = 0
    """Datagrams that the socket refused, because its buffer was full or the checksum was wrong."""
    overflows: int = 0
    """The part of `errors` that found the buffer full."""
    offered: int = 0
    """Datagrams that the router was about to send to this host, before loss."""
    offered_other: int = 0
    """Packets of all other kinds that the router was about to send to it."""
    lost: Loss = Loss()
    """Losses by shaping on the way to the host."""
    lost_up: Loss = Loss()
    """Losses by shaping on the way from the host to its router."""
    cut: int = 0
    """Datagrams to the host that a partition or the loss of a fault dropped."""
    dropped_up: int = 0
    """Packets dropped by devices and by the host's own IP layer on the way to the router."""
    dropped_down: int = 0
    unread: int = 0
    """At most so many datagrams wait in sockets of the host."""


@dataclass(frozen=True, slots=True)
class PortCounts:
    """Losses on a link between two routers, in the direction away from one of them."""

    lost: Loss = Loss()
    dropped: int = 0
    """Packets dropped by the devices at both ends."""


@dataclass(frozen=True, slots=True)
class MulticastCounts:
    """Counts of multicasts at one router."""

    arrived: Mapping[tuple[str, int], int] = field(default_factory=dict)
    """Multicasts that arrived and may go on, by side and group."""
    ended: Mapping[tuple[str, int], int] = field(default_factory=dict)
    """Multicasts that arrived and whose TTL ends here, by side and group."""
    forwarded: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """Copies that the router made, by (input, output)."""
    withheld: Mapping[str, int] = field(default_factory=dict)
    """The largest number of copies that the router did not make because a fault had taken a link
    down, by side."""


@dataclass(frozen=True, slots=True)
class RouterCounts:
    """The kernel's counts for one router."""

    forwarded: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """Datagrams of the testbed by (input, output), as `testbed.emulator.counters.routers` names
    them."""
    cut: Mapping[str, int] = field(default_factory=dict)
    """The part of `forwarded` that the rules of a fault then dropped, by output."""
    refused: int = 0
    """Packets that its IP layer did not forward because of a missing route, the TTL or a bad
    header."""
    others: int = 0
    """Forwarded packets that were not datagrams of the testbed."""
    ports: Mapping[str, PortCounts] = field(default_factory=dict)
    """Its links to other routers, by device."""
    fanned: MulticastCounts = MulticastCounts()
    """Its multicasts. Their copies are part of `forwarded`."""


@dataclass(frozen=True, slots=True)
class KernelCounts:
    """All counts of the kernel since the network began. `since` gives the counts between two
    readings."""

    hosts: Mapping[str, HostCounts]
    routers: Mapping[str, RouterCounts]
    room: int = 0
    """The most datagrams that the socket of an agent holds. They are lost when the agent is
    killed."""

    def since(self, earlier: KernelCounts) -> KernelCounts:
        """Returns the counts between an `earlier` reading and this one."""
        return KernelCounts(
            {
                name: _subtract_host_counts(terms, earlier.hosts[name])
                for name, terms in self.hosts.items()
            },
            {
                name: _subtract_router_counts(terms, earlier.routers[name])
                for name, terms in self.routers.items()
            },
            self.room,
        )


@dataclass(frozen=True, slots=True)
class AgentCounts:
    """Counts from an agent's own trace."""

    sent: int
    """Datagrams that the kernel accepted from the agent."""
    received: int
    """Datagrams read from the socket, including those that the agent then refused."""
    kills: int = 0
    """How often the agent was killed. Each kill can leave datagrams unread and one event
    unrecorded."""


def _subtract_host_counts(later: HostCounts, earlier: HostCounts) -> HostCounts:
    numbers = {
        each.name: getattr(later, each.name) - getattr(earlier, each.name)
        for each in fields(HostCounts)
        if each.name not in ("lost", "lost_up")
    }
    return HostCounts(
        **numbers,
        lost=_subtract_losses(later.lost, earlier.lost),
        lost_up=_subtract_losses(later.lost_up, earlier.lost_up),
    )


def _subtract_router_counts(later: RouterCounts, earlier: RouterCounts) -> RouterCounts:
    return RouterCounts(
        _subtract_counts(later.forwarded, earlier.forwarded),
        _subtract_counts(later.cut, earlier.cut),
        later.refused - earlier.refused,
        later.others - earlier.others,
        {
            device: PortCounts(
                _subtract_losses(port.lost, earlier.ports[device].lost),
                port.dropped - earlier.ports[device].dropped,
            )
            for device, port in later.ports.items()
        },
        MulticastCounts(
            _subtract_counts(later.fanned.arrived, earlier.fanned.arrived),
            _subtract_counts(later.fanned.ended, earlier.fanned.ended),
            _subtract_counts(later.fanned.forwarded, earlier.fanned.forwarded),
            _subtract_counts(later.fanned.withheld, earlier.fanned.withheld),
        ),
    )


def _subtract_counts[Key](later: Mapping[Key, int], earlier: Mapping[Key, int]) -> dict[Key, int]:
    return {key: packets - earlier.get(key, 0) for key, packets in later.items()}


def _subtract_losses(later: Loss, earlier: Loss) -> Loss:
    udp = None if later.udp is None or earlier.udp is None else later.udp - earlier.udp
    return Loss(
        udp,
        later.packets - earlier.packets,
        later.full - earlier.full,
        later.copies - earlier.copies,
        later.stranded - earlier.stranded,
        later.doubtful - earlier.doubtful,
        later.emptied - earlier.emptied,
    )


def select_leaving_core(graph: Graph, counts: Iterable[Count]) -> list[Count]:
    """Selects the counts of packets where they leave the core. So a packet that crosses several
    core routers counts once. Unicast packets that the next router returns to the core will leave it
    again, so they are included as negative numbers. Each copy of a multicast counts."""
    selected = []
    for count in counts:
        if graph.leaves_core(count.router, count.input, count.target(graph)):
            selected.append(count)
        elif count.returns_to_core(graph) and (unicast := count.select_unicast()).packets:
            selected.append(replace(unicast, packets=-unicast.packets, bytes=-unicast.bytes))
    return selected
