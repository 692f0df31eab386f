"""Sends the messages of simulated nodes over TCP, packet by packet.

Each pair of nodes has a connection, which is open from the start: there is no handshake. Segments
and ACKs cross the same links, queues and faults as datagrams, and routers count them. A crash
resets the node's connections at once, and their unsent messages are lost.

Messages to a group remain datagrams, in the same queues.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from heapq import heappop, heappush
from typing import Any

from agents import large_messages
from agents.api import Broadcast, Message, NodeId, Send
from agents.registry import Plugin
from agents.wire import HEADER_BYTES, MAX_DATAGRAM
from testbed.simulator.events.datagrams import DatagramTransport, EventLoop
from testbed.simulator.events.hops import HEADERS_BYTES as IP_AND_UDP_BYTES
from testbed.simulator.events.host_counters import HostCounters
from testbed.simulator.events.multicast_paths import Branch, Tree
from testbed.simulator.events.node import SimulatedNode
from testbed.simulator.events.tcp_endpoints import (
    MAX_TIMEOUTS,
    MSS,
    NEVER,
    Ack,
    Receiver,
    Segment,
    Sender,
)
from testbed.simulator.events.trace_recorder import NOTE, SEND, Recorder, note
from testbed.simulator.events.unicast_paths import Paths
from topologies.links.link_model import FULL, LOST, NS_A_MS, Copy, LinkModel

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
class TcpPacket:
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
        loop: EventLoop,
        paths: Paths,
        plugin: Plugin,
        payload_bytes: int,
        recorder: Recorder,
        count_from_ns: int,
    ) -> None:
        super().__init__(loop, paths, plugin, payload_bytes, recorder)
        paths.queued = True  # so that all datagrams pass `_schedule_arrival`
        self.steps: list[tuple[int, int, Callable[..., object], tuple[Any, ...]]] = []
        self.step = self._run_next_step
        self._body_bytes = partial(
            large_messages.body_bytes, payload_bytes=payload_bytes, encodes=plugin.protocol.ENCODES
        )
        self._streams: dict[tuple[NodeId, NodeId], Stream] = {}
        self._peers: defaultdict[NodeId, set[NodeId]] = defaultdict(set)
        data = {kind for kind, message in plugin.messages.items() if message.DATA}
        self._counters = HostCounters(count_from_ns, data)
        self._datagrams_ns = NEVER
        """The time of the next step of a datagram."""
        self._stopped = False

    @property
    def busy(self) -> bool:
        moving = self.flights or self.arrived or self._queues.steps
        return bool(moving) or any(stream.messages for stream in self._streams.values())

    def send(self, node: SimulatedNode, to: NodeId, message: Message, now_ns: int) -> None:
        me = node.me
        if to == me or not 0 <= to < len(self._home):
            super().send(node, to, message, now_ns)
            return
        self._validate_message(node, message)
        self._write((now_ns, me, SEND, to, 0, message))
        stream = self._streams.get((me, to)) or self._open_stream(me, to, now_ns)
        stream.sender.write(now_ns, HEADER_BYTES + self._body_bytes(message), message.TYPE)
        stream.messages.append((stream.sender.written, message))
        self._transmit_segments(now_ns, stream)

    def crash(self, me: NodeId) -> None:
        for peer in self._peers.pop(me, ()):
            self._reset_connection(peer, me)

    def receivers_since(self, time_ns: int) -> Iterator[NodeId]:
        for stream in self._streams.values():
            if stream.receiver.last_ns > time_ns and any(each.DATA for _, each in stream.messages):
                yield stream.target

    def drain(self, until_ns: float) -> None:
        self.stop()
        super().drain(until_ns)
        self.steps.clear()  # the steps refer to this object, so they would wait for the collector
        self._streams.clear()

    def stop(self) -> None:
        """Ends all connections, and writes the counts of each host into its trace."""
        if self._stopped:
            return
        self._stopped, now_ns = True, self._loop.now_ns
        for stream in self._streams.values():
            if unsent := stream.sender.written - stream.sender.sent:
                packets = -(-unsent // MSS)
                size = unsent + packets * IP_AND_TCP_BYTES
                self._counters.add_backlog(stream.source, packets, size)
        for (host, name), total in sorted(self._counters.finish(now_ns).items()):
            self._write((now_ns, host, NOTE, -1, 0, note(name, total)))

    def _schedule_step(self, time_ns: int, call: Callable[..., object], *args: Any) -> None:
        heappush(self.steps, (time_ns, next(self._serials), call, args))

    def _run_next_step(self) -> None:
        time_ns, _, call, args = heappop(self.steps)
        call(time_ns, *args)

    # Connections

    def _open_stream(self, source: NodeId, target: NodeId, now_ns: int) -> Stream:
        ports = (*self._list_path_ports(source, target), *self._list_path_ports(target, source))
        rtt_ns = round(sum(port.impairment.delay_ms for port in ports if port) * NS_A_MS)
        stream = self._streams[source, target] = Stream(source, target, Sender(now_ns, rtt_ns))
        self._peers[source].add(target)
        self._peers[target].add(source)
        return stream

    def _reset_connection(self, peer: NodeId, failed: NodeId) -> None:
        """Closes a connection. The last segments of the `failed` node may still reach its peer."""
        if stream := self._streams.pop((failed, peer), None):
            stream.open = False
        if stream := self._streams.pop((peer, failed), None):
            stream.open = False
            stream.messages.clear()

    def _transmit_segments(self, now_ns: int, stream: Stream) -> None:
        for segment in stream.sender.transmit(now_ns):
            self._send_segment(now_ns, stream, segment)
        self._set_timer(max(stream.sender.deadline_ns, now_ns), stream)

    def _send_segment(self, now_ns: int, stream: Stream, segment: Segment) -> None:
        size = IP_AND_TCP_BYTES + segment.end - segment.start
        packet = TcpPacket(stream.source, stream.target, segment.kind, size, stream, segment)
        self._send_from_host(now_ns, packet)

    def _send_or_delay_ack(self, now_ns: int, stream: Stream) -> None:
        if stream.receiver.deadline_ns > now_ns:
            self._set_timer(stream.receiver.deadline_ns, stream)
            return
        ack = stream.receiver.ack()
        packet = TcpPacket(stream.target, stream.source, ACK_TYPE, IP_AND_TCP_BYTES, stream, ack)
        self._send_from_host(now_ns, packet)

    def _set_timer(self, due_ns: int, stream: Stream) -> None:
        if due_ns < stream.timer_ns:
            stream.timer_ns = due_ns
            self._schedule_step(due_ns, self._on_timer, stream)

    def _on_timer(self, now_ns: int, stream: Stream) -> None:
        if now_ns != stream.timer_ns or not stream.open or self._stopped:
            return
        stream.timer_ns, sender = NEVER, stream.sender
        self._send_or_delay_ack(now_ns, stream)
        if sender.deadline_ns <= now_ns and (probe := sender.on_timer(now_ns)):
            self._send_segment(now_ns, stream, probe)
        if sender.timeouts > MAX_TIMEOUTS:
            self._reset_connection(stream.source, stream.target)
        else:
            self._transmit_segments(now_ns, stream)

    def _handle_arrival(self, now_ns: int, packet: TcpPacket) -> None:
        if packet.corrupt or self._stopped:
            return
        stream, content = packet.stream, packet.content
        if self._loop.nodes[packet.target].down:
            self._reset_connection(packet.source, packet.target)
            return
        self._counters.receive(now_ns, packet.target, packet.kind, packet.size)
        if isinstance(content, Segment):
            stream.receiver.on_segment(now_ns, content)
            while stream.messages and stream.messages[0][0] <= stream.receiver.cumulative:
                super()._schedule_arrival(
                    now_ns, stream.target, stream.source, stream.messages.popleft()[1]
                )
            if stream.open:
                self._send_or_delay_ack(now_ns, stream)
        elif stream.open and (segments := stream.receiver.news(content)):
            stream.sender.on_ack(now_ns, content, segments)
            self._transmit_segments(now_ns, stream)

    # The path of a packet

    def _list_path_ports(self, source: NodeId, target: NodeId) -> Iterator[LinkModel | None]:
        yield from (self.paths.sender(source), self.paths.receiver(target))
        branches = self.paths.chain(source, target).branches
        while branches:
            yield branches[0].port
            branches = branches[0].branches

    def _send_from_host(self, now_ns: int, packet: TcpPacket) -> None:
        source = packet.source
        if source in self.unplugged:
            return
        port, path = self.paths.sender(source), self.paths.chain(source, packet.target)
        if port is None or port.plain:
            self._cross_links(now_ns, packet, port, path)
        elif not (copies := self._enqueue_packet(now_ns, packet, port, path)):
            port = None  # a lost packet counts, but takes no time on the link
        elif copies[0].release_ns == FULL:
            return
        self._counters.send(now_ns, source, packet.kind, packet.size, port)

    def _cross_links(
        self, time_ns: int, packet: TcpPacket, port: LinkModel | None, onward: Onward
    ) -> None:
        """Moves a packet over a link, and on to the next queue or to its receiver."""
        while port is None or port.plain:
            if port:
                if (delay_ns := port.pass_ns()) == LOST:
                    return
                time_ns += delay_ns
            if onward is None:
                self._schedule_step(time_ns, self._handle_arrival, packet)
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
        self._schedule_step(time_ns, self._enqueue_packet, packet, port, onward)

    def _enqueue_packet(
        self, now_ns: int, packet: TcpPacket, port: LinkModel, onward: Onward
    ) -> Sequence[Copy]:
        copies = self._queues._offer_packet(port, now_ns, packet.size)
        for time_ns, corrupt in copies:
            if time_ns != FULL:
                copy = replace(packet, corrupt=True) if corrupt else packet
                if onward is None:
                    self._schedule_step(time_ns, self._handle_arrival, copy)
                else:
                    self._schedule_step(time_ns, self._cross_links, copy, None, onward)
        return copies

    # Datagrams to groups

    def send_to_group(self, node: SimulatedNode, action: Send | Broadcast, now_ns: int) -> None:
        super().send_to_group(node, action, now_ns)
        port = self.paths.sender(node.me)
        for size in self._list_datagram_sizes(action.message):
            self._counters.send(now_ns, node.me, action.message.TYPE, size, port)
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
            self._schedule_step(self._datagrams_ns, self._move_datagrams)

    def _schedule_arrival(self, time_ns: int, to: NodeId, sender: NodeId, message: Message) -> None:
        self._schedule_step(time_ns, self._count_receipt, to, message)
        super()._schedule_arrival(time_ns, to, sender, message)

    def _count_receipt(self, now_ns: int, to: NodeId, message: Message) -> None:
        node = self._loop.nodes[to]
        if node.listening and not node.down:
            for size in self._list_datagram_sizes(message):
                self._counters.receive(now_ns, to, message.TYPE, size)

    def _list_datagram_sizes(self, message: Message) -> Iterator[int]:
        for left in range(self.size_of(message), 0, -MAX_DATAGRAM):
            yield min(left, MAX_DATAGRAM) + IP_AND_UDP_BYTES
