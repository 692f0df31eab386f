"""Reads and changes the impairments (loss, delay and rate) of a running network's links.

There are two kinds of network. One that is built from a `Graph` has a single `Shaper`, which
impairs the ports of its routers. In one that Mininet builds, from a `Topo` or node by node, each
`TCLink` has a `Cable`, an object that impairs both directions of that link with its own shaper.
A shaper's *backend* is the mechanism that drops and delays packets, such as netem.
"""

import random
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from testbed.emulator.network import Network
from testbed.emulator.network.impaired_links import Cable
from testbed.emulator.shaping import Shaper, ShapingCounts, hashed_loss
from testbed.emulator.shaping.backend import Backend, Port, all_ports
from testbed.emulator.shaping.backend_choice import BACKENDS, choose_for
from testbed.emulator.shaping.frame_relay import Relay
from testbed.emulator.shaping.reshaping import reshape
from testbed.errors import ShapingError
from testbed.live import interrupts
from topologies.graph import Impairment
from topologies.links.precedence import combine, make_layer

type Direction = tuple[str, str]
"""One direction of a link: the names of the sending node and the receiving node."""
type DirectionFilter = Callable[[str, str], bool]
"""Returns whether the direction from a sender to a receiver is selected."""
type Ports = dict[tuple[str, str], Port]
"""A `Port` is one direction of a router's interface, with its impairment. The keys are the router's
name and `Port.way`, such as "p3 in". A `Shaper` uses the same keys: its `wanted` has the requested
ports, and `placed` the installed ones."""


class LinkImpairments:
    """The impairments of all links of `net`."""

    def __init__(self, net: Network) -> None:
        self.net = net
        self.clock = "real"
        """With "skip" (virtual time), the kernel applies only the links' loss."""
        self._ports: Ports = {}
        """All ports of the graph, as `reshape_ports` last set them. Empty before its first call."""
        self._backend: Backend | None = None
        """The backend that `reshape_ports` last chose."""
        self._last_reading: tuple[Any, dict[Direction, Impairment]] = None, {}
        """The ports and the result of the latest `read_port_impairments`. The monitor calls that
        method in every round, and the ports rarely change."""

    def list_all(self) -> list[tuple[Direction, Impairment]]:
        """Returns each direction of each link, with its impairment."""
        impairments = [*self.read_port_impairments().items()]
        for direction, cable, side in self.list_cable_sides():
            impairments.append((direction, cable.impairment(side)))
        return impairments

    def read_by_direction(self) -> dict[Direction, Impairment]:
        """Returns one impairment per direction. Among parallel links, it prefers the one with the
        most loss, and then an impaired one."""
        impairments = self.read_port_impairments()
        for direction, cable, side in self.list_cable_sides():
            impairment = cable.impairment(side)
            earlier = impairments.setdefault(direction, impairment)
            if impairment.loss_ratio > earlier.loss_ratio or earlier.perfect:
                impairments[direction] = impairment
        return impairments

    def read_losses(self) -> dict[Direction, float]:
        """Returns the loss ratio of each direction that has loss."""
        return {
            direction: impairment.loss_ratio
            for direction, impairment in self.read_by_direction().items()
            if impairment.loss_ratio
        }

    def read_port_impairments(self) -> dict[Direction, Impairment]:
        """Returns the impairments of the graph's links. Empty if the network has no graph."""
        ports = self._ports, {**self.net.shaping.wanted} if self.net.shaping else {}
        last_ports, impairments = self._last_reading
        if ports != last_ports or not self._ports:
            selected = self.select_ports().values()
            impairments = {get_direction(port): port.impairment for port in selected}
            self._last_reading = ports, impairments
        return {**impairments}

    def select_ports(self, is_selected: DirectionFilter | None = None) -> Ports:
        """Returns the graph's selected ports (by default, all) with their current impairments,
        including those that a script has set with `net.shaping.change`."""
        if self.net.graph is None:
            return {}
        shaped_ports = self.net.shaping.wanted if self.net.shaping and self.clock == "real" else {}
        ports = {}
        for port in self._ports.values() or all_ports(self.net.graph):
            if is_selected is None or is_selected(*get_direction(port)):
                key = port.router, port.way
                impairment = shaped_ports.get(key, port).impairment
                is_same = impairment == port.impairment
                ports[key] = port if is_same else replace(port, impairment=impairment)
        return ports

    def list_cable_sides(self) -> Iterator[tuple[Direction, Cable, int]]:
        """Yields each direction of each link that has a cable, with the cable and the number of
        the sending side."""
        for cable, (one, other) in self._list_cables():
            yield (one, other), cable, 0
            yield (other, one), cable, 1

    def _list_cables(self) -> Iterator[tuple[Cable, Direction]]:
        """Yields each cable, with the direction in which its side 0 sends."""
        for link in [*self.net.links]:
            cable, intf1, intf2 = getattr(link, "cable", None), link.intf1, link.intf2
            if cable and intf1 and intf2:  # another thread may be deleting the link
                yield cable, (intf1.node.name, intf2.node.name)

    def list_shapers(self) -> list[Shaper]:
        shapers = [self.net.shaping] if self.net.shaping else []
        for link in self.net.links:
            if cable := getattr(link, "cable", None):
                shapers.append(cable.shaping)
        return shapers

    def list_altered_directions(self) -> list[Direction]:
        """Returns the directions in which the user has changed or removed the testbed's queue with
        `tc`."""
        if self.net.shaping is None:
            return []
        ports = self.net.shaping.wanted
        return sorted(get_direction(ports[key]) for key in self.net.shaping.find_altered(ports))

    def read_counts(self) -> Iterator[tuple[Direction, ShapingCounts]]:
        """Yields each shaped direction, with the shaper's packet counts."""
        shaper = self.net.shaping
        if self.net.graph and shaper:
            ports = self.select_ports()
            for key, counts in shaper.count_ports(shaper.placed).items():
                yield get_direction(ports[key]), counts
        for cable, (one, other) in self._list_cables():
            directions = (one, other), (other, one)
            for direction, counts in zip(directions, cable.count_sides(), strict=True):
                if cable.shaping.backend == Relay.name:  # it does not count UDP separately
                    # `full` counts the packets that were dropped by a full queue.
                    counts = replace(counts, dropped_udp=None, full_udp=counts.full)
                yield direction, counts

    def set_loss(self, is_selected: DirectionFilter, loss_ratio: float) -> bool:
        """Replaces the loss of the selected directions. Returns whether any was selected."""
        if self.net.graph is not None:
            return self._set_port_loss(is_selected, loss_ratio)
        senders = self._select_sending_interfaces(is_selected)
        for sender in senders:
            cable, side = _get_cable_side(sender)
            cable.set_loss(side, loss_ratio)
        return bool(senders)

    def add_cable_loss(self, is_selected: DirectionFilter, loss_ratio: float) -> bool:
        """Adds loss to the existing loss of the selected directions, in a network without a graph.
        Returns whether any direction was selected."""
        senders = self._select_sending_interfaces(is_selected)
        for sender in senders:
            cable, side = _get_cable_side(sender)
            existing = make_layer("the link", cable.impairment(side))
            cable.impair(side, combine([existing], loss_ratio).impairment)
        return bool(senders)

    def _select_sending_interfaces(self, is_selected: DirectionFilter) -> list[Any]:
        senders = []
        for link in self.net.links:
            for sender, receiver in (link.intf1, link.intf2), (link.intf2, link.intf1):
                if is_selected(sender.node.name, receiver.node.name):
                    senders.append(sender)
        return senders

    def _set_port_loss(self, is_selected: DirectionFilter, loss_ratio: float) -> bool:
        ports = {
            key: replace(port, impairment=replace(port.impairment, loss_ratio=loss_ratio))
            for key, port in self.select_ports(is_selected).items()
        }
        # A backend's `changes` says whether it can change impairments while traffic flows.
        if self.net.shaping and self._backend and self._backend.changes:
            self.reshape_ports(ports, self.net.shaping.seed)
        elif ports:
            self.reshape_ports(ports)
        return bool(ports)

    def reshape_ports(self, changed: Ports, seed: int | None = None) -> None:
        """Applies the impairments of the `changed` ports, and switches to another backend if they
        need one. A new backend also shapes the lossless ports, because they may get loss later.
        The default seed comes from `random`, so that a script can seed the losses."""
        ports = self.select_ports() | changed
        old = self.net.shaping or Shaper(self.net, None, [])
        if self.clock == "skip":
            with interrupts.postpone():
                self.net.shaping = hashed_loss.change(old, self.net, ports.values())
                self._ports = ports
            return
        backend = choose_for([*ports.values()], BACKENDS)
        # A sample impairment in `later` tells the backend that the port may get loss afterwards.
        later = (Impairment(loss_ratio=0.5),) if backend.changes else ()
        wanted = [replace(port, later=later) for port in ports.values()]
        if seed is None:
            seed = random.getrandbits(32)
        with interrupts.postpone():
            altered = old.find_altered(changed)
            self.net.shaping = reshape(old, self.net, backend, wanted, seed, altered)
            self._backend = backend
            self._ports = ports


def get_direction(port: Port) -> Direction:
    return (port.to, port.router) if port.inward else (port.router, port.to)


def _get_cable_side(intf: Any) -> tuple[Cable, int]:
    """Returns the cable of an interface, and the interface's side of it. Raises `ShapingError` if
    the link has no cable."""
    cable: Cable | None = getattr(intf.link, "cable", None)
    if not cable:
        raise ShapingError(f"{intf.link}: does not support packet loss; create it with cls=TCLink")
    return cable, cable.side(intf.name, intf.node)
