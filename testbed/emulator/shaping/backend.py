"""The interface of all shaping backends: applies impairments to the ports of a router, and reads
them back.

A port is one direction of one link: the device through which packets leave a router. For packets
from a host, it is the device through which they enter. Loss towards a host is only on the port of
its own access link. So it hits each packet once, whether the packet comes from another subnet or
from the host's own.
"""

import abc
import dataclasses
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import ClassVar, Protocol

from testbed.errors import ShapingError
from topologies.graph import Graph
from topologies.links.impairments import Impairment
from topologies.model.elements import link_device, router_port


@dataclass(frozen=True, slots=True)
class Port:
    """One direction of one link, named by a router and its device."""

    router: str
    device: str
    to: str
    """The host or router at the far end."""
    bridged: bool
    """Whether the device is a port of a subnet's bridge (towards a host) or a routed link."""
    impairment: Impairment
    inward: bool = False
    """Whether packets enter through the device. Otherwise they leave through it."""
    far: str = ""
    """The device at the far end, for a backend that sends copies from there."""
    later: tuple[Impairment, ...] = ()
    """The impairments that it may get later, while traffic runs."""

    @property
    def way(self) -> str:
        """Device and direction in one word, unique in a router: `p3`, or `p3 in`."""
        return f"{self.device} in" if self.inward else self.device

    @property
    def words(self) -> str:
        """The port as a phrase for messages, such as `r1 p3 (towards h4)`."""
        return f"{self.router} {self.device} ({'from' if self.inward else 'towards'} {self.to})"


@dataclass(frozen=True, slots=True)
class ShapingCounts:
    """The backend's counts for one port since it was applied."""

    passed: int
    dropped: int
    dropped_udp: int | None
    """How many of `dropped` were UDP; None if the backend cannot tell."""
    full: int = 0
    """Datagrams dropped because of a wanted queue limit. They are not part of `dropped`."""
    full_udp: int = 0
    copies: int = 0
    """The part of `passed` that are copies made by shaping."""
    copies_udp: int = 0
    held: int = 0
    stranded: int = 0
    """Datagrams dropped because their link went down while they were delayed. They are not part of
    `dropped`."""
    stranded_udp: int = 0
    doubtful: int = 0
    """The largest number of packets that it may have copied or damaged, if it does not count
    them."""
    emptied: int = 0
    """The largest number of packets that may have been lost in the queue of a link that went down,
    if it does not count them."""
    held_bytes: int = 0
    """The size of the frames in `held`. Only the backends for cables count it."""
    _spared: int = dataclasses.field(default=0, repr=False, compare=False)
    """The part of `offered` that loss does not apply to: ARP and neighbour discovery."""

    @property
    def offered(self) -> int:
        """The number of packets that have reached the port, without the copies made there."""
        ended = self.passed + self.dropped + self.full + self.stranded
        return ended + self.held - self.copies


class Backend(abc.ABC):
    """A way to impair packets."""

    name: ClassVar[str]
    can: ClassVar[frozenset[str]]
    """The fields of Impairment that it supports."""
    resolution: ClassVar[float]
    """The largest difference between a wanted ratio and the kernel's."""
    changes: ClassVar[bool] = True
    """Whether it can change the impairment of a port while traffic runs."""
    datagram_cost: ClassVar[int] = 1
    """Roughly, the factor by which it raises the processor time for a datagram of the agents."""
    unlisted: ClassVar[frozenset[str]] = frozenset()
    """Supported fields that cannot be read back."""
    inexact: ClassVar[frozenset[str]] = frozenset()
    """Supported fields whose effect differs from the simulator's. Other backends are preferred."""

    @abc.abstractmethod
    def probe(self, netns: int) -> str | None:
        """Returns why the backend does not work on this kernel, with the remedy; None if it works.

        This tries it out in a new namespace.
        """

    @abc.abstractmethod
    def refusal(self, impairment: Impairment) -> str | None:
        """Returns why the backend cannot apply the value of a supported field, with the remedy;
        None if it can."""

    def inexact_fields(self, impairment: Impairment, changes: bool) -> set[str]:
        """Returns the fields of an impairment whose effect would differ from the simulator's.
        `changes` says whether its port changes during a run."""
        return {name for name in self.inexact if getattr(impairment, name)}

    def place(self, port: Port) -> Port:
        """Returns the port where this backend applies the impairment: the port itself, or another
        one that the same packets pass."""
        return port

    def fresh(self) -> Backend:
        """Returns an instance of the backend for one network. It is the same object unless it has
        state for each network."""
        return self

    @abc.abstractmethod
    def apply(self, nodes: Nodes, node: str, ports: Sequence[Port], seed: int) -> None:
        """Replaces all impairments of this backend in a node's namespace. Raises ShapingError.

        `ports` belong to that node. `seed` is for a backend that draws random numbers itself.
        """

    def apply_all(self, nodes: Nodes, ports: Mapping[str, Sequence[Port]], seed: int) -> None:
        """Applies the impairments of every node; `ports` has them by the node's name."""
        for node, its_ports in ports.items():
            self.apply(nodes, node, its_ports, seed)

    @abc.abstractmethod
    def read_back(self, netns: int) -> dict[str, Impairment]:
        """Returns the present impairments by `Port.way`. Ports without one are not listed."""

    @abc.abstractmethod
    def counted(self, netns: int) -> dict[str, ShapingCounts]:
        """Returns the packets passed and dropped by `Port.way`; exact once traffic has stopped."""

    def change(self, netns: int, port: Port) -> None:
        """Changes the impairment of a port. Packets that are being delayed keep their times. Raises
        ShapingError."""
        raise ShapingError(f"{port.words}: {self.name} cannot change while traffic is flowing")

    def _update(
        self, nodes: Nodes, node: str, changed: Sequence[Port], added: Sequence[Port], seed: int
    ) -> None:
        """Changes some impaired ports of a node and impairs further ones, without a gap, and
        without touching the others. It may be slower than `change`, and may reset the counts of
        the changed ports. Raises ShapingError if it cannot."""
        if added:
            raise ShapingError(f"{added[0].words}: {self.name} cannot impair a further link")
        for port in changed:
            self.change(nodes.get(node).netns, port)

    def redraw_states(self, ports: Sequence[tuple[int, Port]]) -> None:  # noqa: B027 - most have none
        """Draws new random states for burst loss and correlated jitter. `ports` has (namespace,
        port) for every port with such a state."""

    def clear(self, netns: int) -> None:
        """Removes all impairments of this backend from a namespace. Packets that are being delayed
        may be lost. By default, `apply` replaces them with none."""
        self.apply(_OneNode(netns), "shaping", (), seed=0)

    def going_down(self, netns: int, way: str) -> AbstractContextManager[None]:
        """Returns a context manager to hold while the link of the port `way` is set down. A backend
        can count in it the queued packets that the kernel drops silently."""
        return nullcontext()

    def held(self, netns: int) -> int:
        """Returns the number of packets that are being delayed in a node's namespace."""
        return sum(shaped.held for shaped in self.counted(netns).values())

    def dropped(self, nodes: Nodes) -> dict[str, int]:
        """Returns the number of packets dropped because the backend was too slow, by node."""
        return {}

    def late_ms(self) -> float:
        """Returns the p99 of how late packets were released since the last call.

        0 if no packet was delayed, or if the kernel releases them and does not report it.
        """
        return 0.0

    @property
    def pids(self) -> list[int]:
        """The ids of the backend's helper processes."""
        return []

    def dead(self) -> str | None:
        """Returns an error message if the backend has ended early; None while it runs."""
        return None

    def close(self) -> None:  # noqa: B027 - most have nothing to let go of
        """Closes the backend. The kernel's part ends with the namespaces."""


class WithNamespace(Protocol):
    """The part of a node that shaping needs: the descriptor of its network namespace."""

    @property
    def netns(self) -> int: ...


class Nodes(Protocol):
    """The part of a network that shaping needs: its nodes by name."""

    def get(self, name: str) -> WithNamespace: ...


@dataclass(frozen=True, slots=True)
class _OneNode:
    """A network in which every name stands for the same namespace."""

    netns: int

    def get(self, name: str) -> WithNamespace:
        return self


def nondefault_fields(impairment: Impairment) -> dict[str, float | str]:
    """Returns the fields of an impairment that differ from their defaults, by name."""
    return {
        field.name: getattr(impairment, field.name)
        for field in dataclasses.fields(impairment)
        if getattr(impairment, field.name) != field.default
    }


Later = Mapping[tuple[str, str], Sequence[Impairment]]
"""The impairments that ports may get later, by (router, `Port.way`)."""


def ports(graph: Graph, later: Later | None = None) -> Iterator[Port]:
    """Yields every port of the graph that has an impairment, now or later."""
    later = later or {}
    for port in all_ports(graph):
        changes = tuple(later.get((port.router, port.way), ()))
        if nondefault_fields(port.impairment) or changes:
            yield dataclasses.replace(port, later=changes)


def has_rates(graph: Graph) -> bool:
    return any(port.impairment.rate_mbit for port in all_ports(graph))


def group_by_router(found: Sequence[Port]) -> Mapping[str, list[Port]]:
    grouped: dict[str, list[Port]] = {}
    for port in found:
        grouped.setdefault(port.router, []).append(port)
    return grouped


def all_ports(graph: Graph) -> Iterator[Port]:
    """Yields a port for both directions of every link, impaired or not."""
    router_of = {subnet.name: subnet.router for subnet in graph.subnets}
    for host in graph.hosts:
        router, device = router_of[host.subnet], router_port(host)
        yield Port(router, device, host.name, True, host.receive)
        yield Port(router, device, host.name, True, host.send, inward=True)
    for link in graph.links:
        yield Port(link.upper, link_device(link, "upper"), link.lower, False, link.down)
        yield Port(link.lower, link_device(link, "lower"), link.upper, False, link.up)
