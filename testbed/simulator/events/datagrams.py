"""Sends the messages of simulated nodes as datagrams, and holds them until they arrive.

A datagram that meets no queue has its fate drawn when it is sent. All others move in the steps of
`testbed.simulator.events.queues`.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from errno import ENETUNREACH
from functools import partial
from heapq import heappush
from itertools import count
from typing import Any, Protocol
from weakref import proxy

from agents import groups, large_messages
from agents.api import Broadcast, Message, NodeId, Send
from agents.registry import Plugin
from agents.runtime.protocol_run import ProtocolError
from agents.wire import HEADER_BYTES, MAX_BODY, Reason, encode
from testbed.simulator.events.multicast_paths import Forwards
from testbed.simulator.events.node import Flight, SimulatedNode
from testbed.simulator.events.queues import Queues, Transfer
from testbed.simulator.events.trace_recorder import DROP, SEND, EventFields, Recorder
from testbed.simulator.events.unicast_paths import Paths, UnicastPath


class EventLoop(Protocol):
    """What a transport reads of a simulation."""

    now_ns: int
    nodes: list[SimulatedNode]


def _count_wire_bytes(payload_bytes: int, encodes: bool, message: Message) -> int:
    return large_messages.wire_bytes(large_messages.body_bytes(message, payload_bytes, encodes))


class DatagramTransport:
    """The messages of one run, from their sending to their arrival.

    The event loop calls `step` when the first of `steps` is due, and takes messages from `flights`
    and `arrived`. Faults set `reaches`, `forwards` and `unplugged`, see `Simulation`.
    """

    def __init__(
        self, loop: EventLoop, paths: Paths, plugin: Plugin, payload_bytes: int, recorder: Recorder
    ) -> None:
        self.paths = paths
        self._tickets = paths.tickets
        self.flights: list[Flight] = []
        """A heap of the messages whose time of arrival is known."""
        self.arrived: deque[tuple[NodeId, NodeId, Message]] = deque()
        """Receiver, sender and message of the arrivals at this instant."""
        self.reaches: Callable[[NodeId, NodeId], bool] | None = None
        """Tests whether a packet from one node can reach another; if not, it is lost at the last
        hop."""
        self.forwards: Forwards | None = None
        """Tests whether a router forwards a packet, or one copy of a multicast."""
        self.unplugged: set[NodeId] = set()
        """The nodes whose link is down, so that their packets reach no router."""
        self.size_of = partial(_count_wire_bytes, payload_bytes, plugin.protocol.ENCODES)
        """The bytes of all datagrams of a message."""
        if payload_bytes > large_messages.MAX_SMALL:
            paths.queued, recorder.size_of = True, self.size_of
        self._queues = Queues(self)
        self.steps: Sequence[tuple[Any, ...]] = self._queues.steps
        """A heap of the next moves of packets. Each begins with its time in nanoseconds."""
        self.step: Callable[[], None] = self._queues.step
        self._loop: EventLoop = proxy(loop)  # without a cycle, a finished run is freed at once
        self._home = paths.network.home
        self._messages = plugin.messages
        self._write = recorder.flat.extend
        self._serials = count()
        self._validated: Message | None = None

    @property
    def busy(self) -> bool:
        """Whether a message is under way."""
        return bool(self.flights or self.arrived or self.steps)

    def crash(self, me: NodeId) -> None:
        """Handles the crash of a node. Does nothing, because datagrams have no connections."""

    def receivers_since(self, time_ns: int) -> Iterable[NodeId]:
        """Returns the nodes that lack the rest of a message with data, on a connection that has
        made progress since `time_ns`. Datagrams have no such connections."""
        return ()

    def stop(self) -> None:
        """Handles the end of the run. Does nothing for datagrams."""

    def drain(self, until_ns: float) -> None:
        """Moves the packets that are under way at the end of a run."""
        while self.steps and self.steps[0][0] <= until_ns:
            self.step()

    def send(self, node: SimulatedNode, to: NodeId, message: Message, now_ns: int) -> None:
        """Sends a message from `node` to the single node `to`, and records the send."""
        if not 0 <= to < len(self._home):
            raise ProtocolError(
                f"cannot send to node {to!r}: the nodes are 0 to {len(self._home) - 1}"
            )
        if message is not self._validated:
            self._validate_message(node, message)
        me = node.me
        if self._tickets is not None:
            self._tickets.issue(me, node.life)
        if me in self.unplugged and to != me:
            self._lose_at_sender(me, to, message, now_ns)
            return
        self._write((now_ns, me, SEND, to, 0, message))
        if to != me:
            if self.paths.queued:
                chain, size = self.paths.chain(me, to), self.size_of(message)
                self._queues.send(Transfer(chain, me, message, size, (to,)), now_ns, None)
                return
            paths = self.paths
            path = paths[node.row + paths.column[to]]
            if self.reaches is not None or self.forwards is not None:
                path = self._cut_path_at_fault(path, me, to)
            if path.still:  # most datagrams: two calls less
                key, traffic = (
                    (path.way, message.TYPE, HEADER_BYTES + len(message.body)),
                    paths.traffic,
                )
                traffic[key] = traffic.get(key, 0) + 1
            else:
                size = HEADER_BYTES + len(message.body)
                for delay_ns in path.carry(me, to, message.TYPE, size):
                    if delay_ns:
                        arrival_ns = now_ns + delay_ns
                        heappush(self.flights, (arrival_ns, next(self._serials), to, me, message))
                    else:
                        self.arrived.append((to, me, message))
                return
        self.arrived.append((to, me, message))

    def _cut_path_at_fault(self, path: UnicastPath, me: NodeId, to: NodeId) -> UnicastPath:
        """Returns the path of one datagram, up to the router at which a fault drops it."""
        routers = path.way.stops[1:-1]
        if self.forwards is not None:
            for number, router in enumerate(routers, 1):
                if not self.forwards(router):
                    return path.cut_after(number)
        reached = self.reaches is None or self.reaches(me, to)
        return path if reached else path.cut_after(len(routers))

    def send_to_group(self, node: SimulatedNode, action: Send | Broadcast, now_ns: int) -> None:
        """Sends a message to a multicast group or to the node's neighbours, and records the
        send."""
        group, ttl = groups.resolve_destination(action, node.protocol)
        message, me = action.message, node.me
        if message is not self._validated:
            self._validate_message(node, message)
        peer = groups.encode_group_as_peer(group) if isinstance(action, Send) else groups.NEIGHBOURS
        if self._tickets is not None:
            self._tickets.issue(me, node.life)
        if me in self.unplugged:
            self._lose_at_sender(me, peer, message, now_ns)
            return
        self._write((now_ns, me, SEND, peer, 0, message))
        tree = self.paths.tree(self._home[me], group)
        size, near = self.size_of(message), self.paths.network.graph.near
        if self.paths.queued:
            transfer = Transfer(tree, me, message, size, near[me] if near else None)
            self._queues.send(transfer, now_ns, ttl)
            return
        copies = tree.carry(me, message.TYPE, size, ttl, self.forwards)
        if self._tickets is not None:
            copies.sort()  # hosts take simultaneous copies in the order of their nodes
        for to, delay_ns in copies:
            if near and to not in near[me]:
                continue
            if self.reaches is not None and not self.reaches(me, to):
                continue
            if delay_ns:
                self._schedule_arrival(now_ns + delay_ns, to, me, message)
            else:
                self.arrived.append((to, me, message))

    def _lose_at_sender(self, me: NodeId, peer: int, message: Message, now_ns: int) -> None:
        """Records a send over a link that is down. With tickets, it fails as it does on hosts."""
        if self._tickets is None:
            self._write((now_ns, me, SEND, peer, 0, message))
        else:
            size, reason = self.size_of(message), int(Reason.send_error)
            fields = EventFields(message.TYPE, bytes=size, reason=reason, value=ENETUNREACH)
            self._write((now_ns, me, DROP, peer, 0, fields))

    def _schedule_arrival(self, time_ns: int, to: NodeId, sender: NodeId, message: Message) -> None:
        if time_ns > self._loop.now_ns:
            heappush(self.flights, (time_ns, next(self._serials), to, sender, message))
        else:
            self.arrived.append((to, sender, message))

    def _validate_message(self, node: SimulatedNode, message: Message) -> None:
        """Raises an error for the same messages that the UDP driver refuses. A message is often
        sent several times in a row, so the last valid one is remembered."""
        if self._messages.get(message.TYPE) is not type(message):
            raise ProtocolError(f"{type(message).__name__} is not listed in MESSAGES")
        fits = 0 <= message.hop <= 0xFFFF and 0 <= message.round <= 0xFFFFFFFF
        named = 0 <= message.origin <= 0xFFFFFFFF and 0 <= message.sequence <= 0xFFFFFFFF
        if not (fits and named and len(message.body) <= MAX_BODY):
            encode(message, run=0, protocol=0, sender=node.me, sent_ns=0)  # words the error
        self._validated = message
