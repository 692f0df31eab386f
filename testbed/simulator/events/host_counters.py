"""Counts the packets on each host's link in a run over TCP, see `agents.tcp_notes`.

A packet counts as sent when the rate of its link has carried it. Until then it is backlog.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Container

from agents import tcp_notes
from agents.api import NodeId
from topologies.links.link_model import FRAME_BYTES, LinkModel


class HostCounters:
    """Counts from `start_ns` on. Sizes include the IP header, and `data` are the types of messages
    with data."""

    def __init__(self, start_ns: int, data: Container[int]) -> None:
        self._start_ns = start_ns
        self._data = data
        self._counts: defaultdict[tuple[NodeId, str, bool], list[int]] = defaultdict(lambda: [0, 0])
        """Packets and bytes, by host, direction, and whether they carry data."""
        self._queues: defaultdict[NodeId, deque[tuple[int, int, int]]] = defaultdict(deque)
        """For each packet that waits at a host: when it has left, its type and its size."""

    def send(self, now_ns: int, host: NodeId, kind: int, size: int, port: LinkModel | None) -> None:
        """Counts a packet that a host sends, once the rate of `port` has carried it. Without a rate
        it counts at once."""
        if port and (rate_mbit := port.impairment.rate_mbit):
            queue = self._advance_queue(now_ns, host)
            free_ns = queue[-1][0] if queue else now_ns
            queue.append((free_ns + round((size + FRAME_BYTES) * 8e3 / rate_mbit), kind, size))
        elif now_ns >= self._start_ns:
            self._add_to_counts(host, tcp_notes.SENT, kind in self._data, 1, size)

    def receive(self, now_ns: int, host: NodeId, kind: int, size: int) -> None:
        if now_ns >= self._start_ns:
            self._add_to_counts(host, tcp_notes.RECEIVED, kind in self._data, 1, size)

    def add_backlog(self, host: NodeId, packets: int, size: int) -> None:
        self._add_to_counts(host, tcp_notes.BACKLOG, False, packets, size)

    def finish(self, now_ns: int) -> Counter[tuple[NodeId, str]]:
        """Counts the waiting packets as backlog, and returns the value of each TCP note by host and
        name."""
        for host in self._queues:
            if queue := self._advance_queue(now_ns, host):
                self.add_backlog(host, len(queue), sum(size for _, _, size in queue))
        totals: Counter[tuple[NodeId, str]] = Counter()
        for (host, direction, data), traffic in self._counts.items():
            for unit, amount in zip(tcp_notes.UNITS, traffic, strict=True):
                totals[host, tcp_notes.format_note_name(direction, unit)] += amount
                if data:
                    totals[host, tcp_notes.format_note_name(direction, unit, data=True)] += amount
        return totals

    def _advance_queue(self, now_ns: int, host: NodeId) -> deque[tuple[int, int, int]]:
        """Counts the packets that have left a host by now, and returns the others."""
        queue = self._queues[host]
        while queue and queue[0][0] <= now_ns:
            left_ns, kind, size = queue.popleft()
            self.send(left_ns, host, kind, size, None)
        return queue

    def _add_to_counts(
        self, host: NodeId, direction: str, data: bool, packets: int, size: int
    ) -> None:
        traffic = self._counts[host, direction, data]
        traffic[0] += packets
        traffic[1] += size
