"""Sends the messages of simulated nodes over TCP, packet by packet.

Each pair of nodes has a connection, which is open from the start: there is no handshake. Segments
and ACKs cross the same links, queues and faults as datagrams, and routers count them. A crash
resets the node's connections at once, and their unsent messages are lost.

Messages to a group remain datagrams. They share a link's rate with TCP, but `queue_packets` limits
the packets of each kind separately.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from heapq import heappop, heappush
from typing import Any

from agents import _large_messages, _tcp_notes
from agents.api import Broadcast, Message, NodeId, Send
from agents.registry import Plugin
from agents.wire import HEADER_BYTES
from testbed.simulator.events._datagrams import Clock, DatagramTransport
from testbed.simulator.events._tcp_endpoints import (
    MAX_TIMEOUTS,
    MSS,
    NEVER,
    Ack,
    Receiver,
    Segment,
    Sender,
)
from testbed.simulator.events.hops import HEADERS_BYTES as IP_AND_UDP_BYTES
from testbed.simulator.events.multicast_paths import Branch, Tree
from testbed.simulator.events.node import SimulatedNode
from testbed.simulator.events.trace_recorder import NOTE, SEND, Recorder, note
from testbed.simulator.events.unicast_paths import Paths
from topologies.parts.link_model import FULL, LOST, NS_A_MS, LinkModel

IP_AND_TCP_BYTES = 52
"""Headers, with the option for time stamps."""

ACK_TYPE = 0
"""Routers count ACKs under this type, which no message has."""


@dataclass(slots=True)
class Stream:
    """One direction of a connection."""

    source: NodeId
    target: NodeId
    sender: Sender
    receiver: Receiver = field(default_factory=Receiver)
    messages: deque[tuple[int, Message]] = field(default_factory=deque)
    """The messages that have not arrived, each after the offset of its end."""
    timer_ns: int = NEVER
    """The earliest scheduled timer. Deadlines mostly move on, so a timer sets the next one."""
    open: bool = True


@dataclass(slots=True)
class Packet:
    source: NodeId
    target: NodeId
    kind: int
    size: int
    """Bytes with all headers."""
    stream: Stream
    content: Segment | Ack
    corrupt: bool = False


Onward = Tree | Branch | None
"""The rest of a packet's path behind a link; None behind the last link."""


class TcpTransport(DatagramTransport):
    """The connections of one run. The hosts' packets are counted from `count_from_ns` on."""

    def __init__(
        self,
        clock: Clock,
        paths: Paths,
        plugin: Plugin,
        payload_bytes: int,
        recorder: Recorder,
        count_from_ns: int,
    ) -> None:
        super().__init__(clock, paths, plugin, payload_bytes, recorder)
        paths.queued = True  # so that all datagrams pass `_land`
        self.steps: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self.step = self._step
        self._body_bytes = partial(
            _large_messages.body_bytes, payload_bytes=payload_bytes, encodes=plugin.protocol.ENCODES
        )
        self._streams: dict[tuple[NodeId, NodeId], Stream] = {}
        self._peers: defaultdict[NodeId, set[NodeId]] = defaultdict(set)
        self._down: set[NodeId] = set()
        self._held: defaultdict[LinkModel, list[int]] = defaultdict(list)
        """For each link with `queue_packets`: a heap of the times at which its packets leave."""
        self._count_from_ns = count_from_ns
        self._counts: defaultdict[tuple[NodeId, str, int], list[int]] = defaultdict(lambda: [0, 0])
        """Packets and bytes, by host, direction and type."""
        self._datagrams_ns = NEVER
        """The time of the next step of a datagram."""
        self._stopped = False

    @property
    def busy(self) -> bool:
        waiting = any(stream.messages for stream in self._streams.values())
        return bool(waiting or self.flights or self.arrived or self._queues.steps)

    def send(self, node: SimulatedNode, to: NodeId, message: Message, now_ns: int) -> None:
        me = node.me
        if to == me or not 0 <= to < len(self._home):
            super().send(node, to, message, now_ns)
            return
        self._validate(node, message)
        self._write((now_ns, me, SEND, to, 0, message))
        stream = self._streams.get((me, to)) or self._open(me, to, now_ns)
        stream.sender.write(now_ns, HEADER_BYTES + self._body_bytes(message), message.TYPE)
        stream.messages.append((stream.sender.written, message))
        self._transmit(now_ns, stream)

    def crash(self, me: NodeId) -> None:
        self._down.add(me)
        for peer in self._peers.pop(me, ()):
            self._reset(me, peer)

    def restart(self, me: NodeId) -> None:
        self._down.remove(me)

    def drain(self, until_ns: float) -> None:
        self.stop()
        super().drain(until_ns)
        self.steps.clear()  # the steps refer to this object, so they would wait for the collector
        self._streams.clear()

    def stop(self) -> None:
        """Ends all connections, and writes the counts of each host into its trace."""
        if self._stopped:
            return
        self._stopped, now_ns = True, self._clock.now_ns
        self._count_backlog(now_ns)
        totals: Counter[tuple[NodeId, str]] = Counter()
        for (host, direction, kind), amounts in self._counts.items():
            data = kind in self._messages and self._messages[kind].DATA
            for unit, amount in zip(_tcp_notes.UNITS, amounts, strict=True):
                totals[host, _tcp_notes.name(direction, unit)] += amount
                totals[host, _tcp_notes.name(direction, unit, data=True)] += amount * data
        for (host, name), total in sorted((+totals).items()):
            self._write((now_ns, host, NOTE, -1, 0, note(name, total)))

    def _schedule(self, time_ns: int, call: Callable[..., None], *args: Any) -> None:
        heappush(self.steps, (time_ns, next(self._serials), call, args))

    def _step(self) -> None:
        time_ns, _, call, args = heappop(self.steps)
        call(time_ns, *args)

    # Connections

    def _open(self, source: NodeId, target: NodeId, now_ns: int) -> Stream:
        ports = (*self._ports(source, target), *self._ports(target, source))
        rtt_ns = round(sum(port.impairment.delay_ms for port in ports if port) * NS_A_MS)
        stream = self._streams[source, target] = Stream(source, target, Sender(now_ns, rtt_ns))
        self._peers[source].add(target)
        self._peers[target].add(source)
        return stream

    def _reset(self, one: NodeId, other: NodeId) -> None:
        for ends in (one, other), (other, one):
            if stream := self._streams.pop(ends, None):
                stream.open = False

    def _transmit(self, now_ns: int, stream: Stream) -> None:
        for segment in stream.sender.transmit(now_ns):
            self._send_segment(now_ns, stream, segment)
        self._set_timer(max(stream.sender.deadline_ns, now_ns), stream)

    def _send_segment(self, now_ns: int, stream: Stream, segment: Segment) -> None:
        size = IP_AND_TCP_BYTES + segment.end - segment.start
        packet = Packet(stream.source, stream.target, segment.kind, size, stream, segment)
        self._leave_host(now_ns, packet)

    def _acknowledge(self, now_ns: int, stream: Stream) -> None:
        if stream.receiver.deadline_ns > now_ns:
            self._set_timer(stream.receiver.deadline_ns, stream)
            return
        ack = stream.receiver.ack()
        packet = Packet(stream.target, stream.source, ACK_TYPE, IP_AND_TCP_BYTES, stream, ack)
        self._leave_host(now_ns, packet)

    def _set_timer(self, due_ns: int, stream: Stream) -> None:
        if due_ns < stream.timer_ns:
            stream.timer_ns = due_ns
            self._schedule(due_ns, self._on_timer, stream)

    def _on_timer(self, now_ns: int, stream: Stream) -> None:
        if now_ns != stream.timer_ns or not stream.open or self._stopped:
            return
        stream.timer_ns, sender = NEVER, stream.sender
        self._acknowledge(now_ns, stream)
        if sender.deadline_ns <= now_ns and (probe := sender.on_timer(now_ns)):
            self._send_segment(now_ns, stream, probe)
        if sender.timeouts > MAX_TIMEOUTS:
            self._reset(stream.source, stream.target)
        else:
            self._transmit(now_ns, stream)

    def _arrive(self, now_ns: int, packet: Packet) -> None:
        if packet.corrupt or self._stopped:
            return
        self._count(now_ns, packet.target, _tcp_notes.RECEIVED, packet.kind, 1, packet.size)
        stream, content = packet.stream, packet.content
        if packet.target in self._down:
            self._reset(packet.source, packet.target)
        elif isinstance(content, Segment):
            stream.receiver.on_segment(now_ns, content)
            while stream.messages and stream.messages[0][0] <= stream.receiver.cumulative:
                super()._land(now_ns, stream.target, stream.source, stream.messages.popleft()[1])
            if stream.open:
                self._acknowledge(now_ns, stream)
        elif stream.open and (segments := stream.receiver.news(content)):
            stream.sender.on_ack(now_ns, content, segments)
            self._transmit(now_ns, stream)

    # The path of a packet

    def _ports(self, source: NodeId, target: NodeId) -> Iterator[LinkModel | None]:
        yield from (self.paths.sender(source), self.paths.receiver(target))
        branches = self.paths.chain(source, target).branches
        while branches:
            yield branches[0].port
            branches = branches[0].branches

    def _leave_host(self, now_ns: int, packet: Packet) -> None:
        source = packet.source
        if source in self.unplugged:
            return
        self._count(now_ns, source, _tcp_notes.SENT, packet.kind, 1, packet.size)
        port, path = self.paths.sender(source), self.paths.chain(source, packet.target)
        if port and not port.plain:
            self._enqueue(now_ns, packet, port, path)
        else:
            self._cross(now_ns, packet, port, path)

    def _cross(self, time_ns: int, packet: Packet, port: LinkModel | None, onward: Onward) -> None:
        """Moves a packet over a link, and on to the next queue or to its receiver."""
        while port is None or port.plain:
            if port:
                if (delay_ns := port.pass_ns()) == LOST:
                    return
                time_ns += delay_ns
            if onward is None:
                self._schedule(time_ns, self._arrive, packet)
                return
            if onward.branches:
                onward = onward.branches[0]
                onward.crossing(packet.kind, packet.size - IP_AND_UDP_BYTES, 1)  # readers add them
                if self.forwards and not self.forwards(onward.router):
                    return
                port = onward.port
            elif onward.nodes and (not self.reaches or self.reaches(packet.source, packet.target)):
                port, onward = self.paths.receiver(packet.target), None
            else:
                return
        self._schedule(time_ns, self._enqueue, packet, port, onward)

    def _enqueue(self, now_ns: int, packet: Packet, port: LinkModel, onward: Onward) -> None:
        held = self._held[port] if port.impairment.queue_packets else []
        while held and held[0] <= now_ns:
            heappop(held)
        for time_ns, corrupt in port.meet(now_ns, packet.size, len(held)):
            if time_ns != FULL:
                heappush(held, time_ns)
                copy = replace(packet, corrupt=True) if corrupt else packet
                if onward is None:
                    self._schedule(time_ns, self._arrive, copy)
                else:
                    self._schedule(time_ns, self._cross, copy, None, onward)

    # Datagrams to groups

    def send_to_group(self, node: SimulatedNode, action: Send | Broadcast, now_ns: int) -> None:
        super().send_to_group(node, action, now_ns)
        self._count_datagrams(now_ns, node.me, _tcp_notes.SENT, action.message)
        self._datagrams_ns = now_ns
        self._move_datagrams(now_ns)

    def _move_datagrams(self, now_ns: int) -> None:
        if now_ns != self._datagrams_ns:
            return  # a later send has replaced this step
        steps = self._queues.steps
        while steps and steps[0][0] <= now_ns:
            self._queues.step()
        if steps:
            self._datagrams_ns = steps[0][0]
            self._schedule(self._datagrams_ns, self._move_datagrams)

    def _land(self, time_ns: int, to: NodeId, sender: NodeId, message: Message) -> None:
        self._count_datagrams(time_ns, to, _tcp_notes.RECEIVED, message)
        super()._land(time_ns, to, sender, message)

    # The counts of hosts

    def _count(
        self, now_ns: int, host: NodeId, direction: str, kind: int, packets: int, size: int
    ) -> None:
        if now_ns >= self._count_from_ns:
            amounts = self._counts[host, direction, kind]
            amounts[0] += packets
            amounts[1] += size

    def _count_datagrams(self, now_ns: int, host: NodeId, direction: str, message: Message) -> None:
        size = self.size_of(message)
        packets = _large_messages.packets(size)
        size += packets * IP_AND_UDP_BYTES
        self._count(now_ns, host, direction, message.TYPE, packets, size)

    def _count_backlog(self, now_ns: int) -> None:
        """Counts the bytes that wait for their window, or in the queue of their host's link."""
        for stream in self._streams.values():
            if size := stream.sender.written - stream.sender.sent:
                packets = -(-size // MSS)
                size += packets * IP_AND_TCP_BYTES
                self._count(now_ns, stream.source, _tcp_notes.BACKLOG, ACK_TYPE, packets, size)
        for time_ns, _, call, args in self.steps:
            if call == self._cross and isinstance(args[-1], Tree):
                packet = args[0]
                port = self.paths.sender(packet.source)
                if port and time_ns - port.impairment.delay_ms * NS_A_MS > now_ns:
                    self._count(
                        now_ns, packet.source, _tcp_notes.SENT, packet.kind, -1, -packet.size
                    )
                    self._count(now_ns, packet.source, _tcp_notes.BACKLOG, ACK_TYPE, 1, packet.size)
