"""Carries messages over links with rates and queues, and messages of many packets.

Without queues, the fate of a datagram is drawn when it is sent. A queue must see its packets in the
order of time, so here a message moves in steps, from one queue to the next. Each queue is first in,
first out. Routers count a packet when it has left the last queue before them.

The packets of a large message move in at most `TRAINS` trains, so the cost of a message does not
grow with its size. A train has the times of its first and last packet, and its first packet goes on
while the others still wait. So a message that meets no other has the same time as packet by packet.
Where messages meet at a queue, they take turns by trains and not by packets. Loss and jitter are
drawn for each packet. A link with `queue_packets` or duplicates splits a train into its packets.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from heapq import heapify, heappop, heappush
from itertools import count
from typing import Any, NamedTuple, Protocol
from weakref import proxy

from agents import large_messages
from agents.api import Message, NodeId
from agents.wire import MAX_DATAGRAM
from testbed.simulator.events.hops import HEADERS_BYTES
from testbed.simulator.events.multicast_paths import NO_LIMIT, Branch, Forwards, Tree
from topologies.links import impairment_effects
from topologies.links.link_model import FRAME_BYTES, FULL, Copy, LinkModel

keeps_trains = impairment_effects.make_support_test(
    *impairment_effects.LOSS,
    *impairment_effects.JITTER,
    "delay_ms",
    "reorder_ratio",
    "corrupt_ratio",
    "rate_mbit",
)
"""Whether a link can pass a train without splitting it into its packets."""

TRAINS = 16
"""More trains are closer to single packets where messages meet, and take longer to simulate."""


_SLOT_NS = 250_000
"""Later steps wait unsorted in slots of this length, as in a calendar queue [Brown 1988]. A single
heap for 10,000 nodes outgrows the processor's cache."""

_new = tuple.__new__
"""Makes a named tuple in half the time of its constructor."""


class Surroundings(Protocol):
    """What the queues need of a transport."""

    reaches: Callable[[NodeId, NodeId], bool] | None
    forwards: Forwards | None

    def _schedule_arrival(
        self, time_ns: int, to: NodeId, sender: NodeId, message: Message
    ) -> None: ...


@dataclass(slots=True)
class Transfer:
    """One message under way."""

    tree: Tree
    sender: NodeId
    message: Message
    size: int
    """The bytes of all its datagrams."""
    only: Collection[NodeId] | None = None
    """The receivers, if these are not all nodes of the tree."""
    arrived: dict[NodeId, Reassembly] = field(default_factory=dict)


@dataclass(slots=True)
class Reassembly:
    """The packets of a large message that one receiver has."""

    missing: int
    last_ns: int = 0
    trains: set[int] = field(default_factory=set)


class Train(NamedTuple):
    """Consecutive packets of one size, evenly spaced from `head_ns` to `tail_ns`."""

    transfer: Transfer
    first: int
    """The number of its first packet in the message."""
    size: int
    packets: int
    head_ns: int
    tail_ns: int
    intact: bool = True
    """False if a packet was lost or corrupted. The others still load the links."""

    def times_ns(self) -> Iterator[int]:
        """Yields the time of each packet of the train."""
        span_ns, gaps = self.tail_ns - self.head_ns, max(self.packets - 1, 1)
        return (self.head_ns + span_ns * place // gaps for place in range(self.packets))

    def thinned(self, passes: Callable[..., bool], *where: Any) -> Train:
        """Returns the train without the packets that a fault drops. `passes(*where)` decides on
        each packet."""
        left = sum(passes(*where) for _ in range(self.packets))
        return self._replace(packets=left, intact=self.intact and left == self.packets)


class Onward(NamedTuple):
    """What lies behind a link: hosts of a subnet, and the outputs of a router."""

    nodes: range
    branches: tuple[Branch, ...]
    ttl: int


_Step = tuple[int, int, Train, LinkModel | None, Onward | NodeId]
"""time_ns, serial, train, the queue that it enters (None if it has just left one), and what lies
behind that queue."""


class Queues:
    """The messages of one run that are under way."""

    def __init__(self, run: Surroundings) -> None:
        self._run: Surroundings = proxy(run)  # without a cycle, a finished run is freed at once
        self.steps: list[_Step] = []
        """A heap of the earliest steps. It is empty only if there are no steps at all."""
        self._slot = 0
        """The last slot of time whose steps are in the heap."""
        self._later: dict[int, list[_Step]] = {}
        self._later_slots: list[int] = []
        self._serials = count()
        self._held: dict[LinkModel, list[int]] = {}
        """For each link with `queue_packets`: a heap of the times at which its packets leave."""

    def send(self, transfer: Transfer, now_ns: int, ttl: int | None) -> None:
        """Hands all packets of a message to the sender's link at once."""
        tree = transfer.tree
        port = tree.sender(transfer.sender)
        onward = Onward(tree.nodes, tree.branches, NO_LIMIT if ttl is None else ttl)
        for first, size, packets in _split_into_trains(transfer.size):
            train = _new(Train, (transfer, first, size, packets, now_ns, now_ns, True))
            self._enter_link(train, port, onward)
        if not self.steps:
            self._load_next_slot()

    def step(self) -> None:
        """Moves the train of packets that is due first over its next link."""
        _, _, train, port, behind = heappop(self.steps)
        self._cross_link(train, port, behind)
        if not self.steps:
            self._load_next_slot()

    def _schedule_step(self, step: _Step) -> None:
        slot = step[0] // _SLOT_NS
        if slot <= self._slot:
            heappush(self.steps, step)
        elif waiting := self._later.get(slot):
            waiting.append(step)
        else:
            self._later[slot] = [step]
            heappush(self._later_slots, slot)

    def _load_next_slot(self) -> None:
        if self._later_slots:
            self._slot = heappop(self._later_slots)
            self.steps += self._later.pop(self._slot)
            heapify(self.steps)

    def _enter_link(self, train: Train, port: LinkModel | None, behind: Onward | NodeId) -> None:
        if not train.packets:
            return
        if port is None and not isinstance(behind, int):
            self._forward_train(train, behind)
        elif port is None or port.plain:
            self._cross_link(train, port, behind)
        elif not keeps_trains(port.impairment):
            for first, time_ns in enumerate(train.times_ns(), train.first):
                one = Train(train.transfer, first, train.size, 1, time_ns, time_ns, train.intact)
                self._schedule_step((time_ns, next(self._serials), one, port, behind))
        else:
            self._schedule_step((train.head_ns, next(self._serials), train, port, behind))

    def _cross_link(self, train: Train, port: LinkModel | None, behind: Onward | NodeId) -> None:
        for left in (train,) if port is None else self._pass_through_port(train, port):
            if isinstance(behind, int):
                _deliver_train(self._run, left, behind)
            elif port is None or port.plain:
                self._forward_train(left, behind)
            else:
                self._schedule_step((left.head_ns, next(self._serials), left, None, behind))

    def _forward_train(self, train: Train, onward: Onward) -> None:
        run, transfer, (nodes, branches, ttl) = self._run, train.transfer, onward
        for to in nodes if transfer.only is None or not nodes else transfer.only:
            if to in nodes and to != transfer.sender:
                left = train.thinned(run.reaches, transfer.sender, to) if run.reaches else train
                self._enter_link(left, transfer.tree.receiver(to), to)
        for branch in branches if ttl > 1 else ():
            branch.crossing(transfer.message.TYPE, train.size, train.packets)
            left = train.thinned(run.forwards, branch.router) if run.forwards else train
            self._enter_link(
                left, branch.port, _new(Onward, (branch.nodes, branch.branches, ttl - 1))
            )

    def _pass_through_port(self, train: Train, port: LinkModel) -> Sequence[Train]:
        """Returns the trains that leave a link: none, the train itself, or a packet and its
        duplicate."""
        transfer, first, size, packets, now_ns, ended_ns, intact = train
        if (delay_ns := port._fixed_ns) is not None:  # the train passes as one long frame
            frame_bytes, rate_mbit = size + HEADERS_BYTES + FRAME_BYTES, port.impairment.rate_mbit
            head_ns = tail_ns = port._transmit(now_ns + delay_ns, packets * frame_bytes)
            if packets > 1:
                each_ns = round(frame_bytes * 8e3 / rate_mbit) if rate_mbit else 0
                head_ns -= (packets - 1) * each_ns
                tail_ns = max(tail_ns, ended_ns + delay_ns + each_ns)
            return (_new(Train, (transfer, first, size, packets, head_ns, tail_ns, intact)),)
        if packets > 1:
            return _pass_train(train, port)
        left = []
        for time_ns, corrupt in self._offer_packet(port, now_ns, size + HEADERS_BYTES):
            if time_ns != FULL:
                good = intact and not corrupt
                left.append(Train(transfer, first, size, 1, time_ns, time_ns, good))
        return left

    def _offer_packet(self, port: LinkModel, now_ns: int, ip_bytes: int) -> Sequence[Copy]:
        """Offers one packet to a link, whose queue may be full, and returns the packet's copies
        behind it."""
        if not port.impairment.queue_packets:
            return port.meet(now_ns, ip_bytes)
        held = self._held.setdefault(port, [])
        while held and held[0] <= now_ns:
            heappop(held)
        copies = port.meet(now_ns, ip_bytes, len(held))
        for time_ns, _ in copies:
            if time_ns != FULL:
                heappush(held, time_ns)
        return copies


def _split_into_trains(size: int) -> Iterator[tuple[int, int, int]]:
    """Yields the trains of a message: first packet, size of a packet, and number of packets.

    The last two packets go alone. So the short last one waits at each link for the full one before
    it, and no later message overtakes the end of a train.
    """
    last = large_messages.packets(size) - 1
    if last:
        length = max(-(-(last - 1) // (TRAINS - 2)), 1)
        for first in range(0, last - 1, length):
            yield first, MAX_DATAGRAM, min(length, last - 1 - first)
        yield last - 1, MAX_DATAGRAM, 1
    yield last, size - last * MAX_DATAGRAM, 1


def _pass_train(train: Train, port: LinkModel) -> Sequence[Train]:
    """Passes a train of several packets through a link. Returns the train behind it, or no train if
    all packets are lost.

    A queue takes the whole train when its head arrives, and is busy only for its bytes. So a slow
    train does not block a fast link between its packets.
    """
    transfer, first, size, packets, came_ns, ended_ns, intact = train
    what, ip_bytes = port.impairment, size + HEADERS_BYTES
    each_ns = round((ip_bytes + FRAME_BYTES) * 8e3 / what.rate_mbit) if what.rate_mbit else 0
    times_ns = [came_ns] * packets if each_ns else train.times_ns()
    copies = [copy for time_ns in times_ns for copy in port.meet(time_ns, ip_bytes)]
    if not copies:
        return ()
    intact = intact and len(copies) == packets and not any(copy.corrupt for copy in copies)
    packets, head_ns, tail_ns = len(copies), min(copies)[0], max(copies)[0]
    if not each_ns:
        return (Train(transfer, first, size, packets, head_ns, tail_ns, intact),)
    tail_ns = max(tail_ns, ended_ns + round(what.delay_ms * 1e6) + each_ns)
    return (Train(transfer, first, size, packets, head_ns, tail_ns, intact),)


def _deliver_train(run: Surroundings, train: Train, to: NodeId) -> None:
    """Adds an intact train to its message at the receiver, and hands the message over once it is
    complete."""
    transfer, time_ns = train.transfer, train.tail_ns
    if not train.intact:
        return
    if transfer.size > MAX_DATAGRAM:
        if to not in transfer.arrived:
            transfer.arrived[to] = Reassembly(large_messages.packets(transfer.size))
        parts = transfer.arrived[to]
        if train.first in parts.trains:
            return
        parts.trains.add(train.first)
        parts.missing -= train.packets
        time_ns = parts.last_ns = max(parts.last_ns, time_ns)
        if parts.missing:
            return
    run._schedule_arrival(time_ns, to, transfer.sender, transfer.message)
