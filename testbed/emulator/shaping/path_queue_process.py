"""The process that holds each packet for the time that all links of its path take together.

    python -m testbed.emulator.shaping.path_queue_process 0<>SOCKET

`path_queues` is the runner's side. Orders arrive as in `queue_process`:

    {"do": "load", "seed": 7}             with a file that holds the pickled graph
    {"do": "serve"}                       with the queues 0, 1, ... of one router
    {"do": "count", "links": ["h1>"]}     {"do": "held"}     {"do": "late"}     {"do": "redraw"}

A network has one such process, because packets from all routers may share the rate of a link.
"""

import gc
import json
import pickle
import select
import signal
import socket
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from heapq import heappop, heappush
from itertools import count, pairwise
from typing import Any, NamedTuple

from agents.seeds import derive
from testbed.emulator.kernel import nfqueue
from testbed.emulator.kernel.packets import UDP
from testbed.emulator.shaping.queue_process import (
    MESSAGE_BYTES,
    Lateness,
    ask_for_short_slices,
    convert_arrival_time,
)
from topologies.graph import Graph, Impairment
from topologies.links.link_model import NS_A_MS, LinkModel

TICK_NS = 200_000
"""The shortest time between two turns of the loop. Waking up costs as much as several packets, so a
longer tick saves processor time. It also makes packets later, by half a tick on average."""

STEPS = 256
"""The most steps of packets in one turn. Then the queues are read again, before they overflow."""

LOST_MARK = nfqueue.MARK + 1
"""The mark of a packet that its receiver's link loses. A rule drops the packet there."""


class PathLink:
    """One direction of one link. `name` is that of its random source in the simulator."""

    __slots__ = ("delay_ns", "lost", "lost_udp", "model", "passed")

    def __init__(self, name: str, impairment: Impairment, seed: int) -> None:
        self.delay_ns = round(impairment.delay_ms * NS_A_MS)
        constant = impairment == Impairment(delay_ms=impairment.delay_ms)
        self.model = None if constant else LinkModel(impairment, derive(seed, "link", name))
        self.passed = self.lost = self.lost_udp = 0


class Endpoint(NamedTuple):
    """A host with its two links."""

    node: int
    waits_twice: bool
    """Whether its packets wait for its own link before the routers count them."""
    router: str | int
    """Its router or, in a network with static paths, its place in `Graph.sender_groups`."""
    send: PathLink
    receive: PathLink
    routes: dict[str | int, tuple[PathLink, ...]]
    """The links between routers that lead to the host, by the sender's `router`. They are filled
    in on first use, and shared by all hosts with the same routes."""


def find_throttled_subnets(graph: Graph) -> set[str]:
    """Returns the subnets in which a host's sending rate is limited."""
    return {host.subnet for host in graph.hosts if host.send.rate_mbit}


class Paths(Lateness):
    """The links of a network, and the packets on them. Times are monotonic nanoseconds."""

    def __init__(self, graph: Graph, seed: int) -> None:
        self.graph = graph
        earlier = {f"{host.name}>": host.send for host in graph.hosts}
        earlier |= {f"{link.upper}>{link.lower}": link.down for link in graph.links}
        earlier |= {f"{link.lower}>{link.upper}": link.up for link in graph.links}
        # nftables loses packets on these links, see `path_queues`.
        lossless = {each: replace(each, loss_ratio=0.0) for each in {*earlier.values()}}
        impairments = {name: lossless[each] for name, each in earlier.items()}
        impairments |= {host.name: host.receive for host in graph.hosts}
        self.links = {name: PathLink(name, each, seed) for name, each in impairments.items()}
        routes: defaultdict[int, dict[str | int, tuple[PathLink, ...]]] = defaultdict(dict)
        throttled = find_throttled_subnets(graph)
        self.hosts = {
            host.address.packed: Endpoint(
                host.node,
                host.subnet in throttled,
                graph.sender_group[host.node] if graph.static_paths else graph.router_of(host).name,
                self.links[f"{host.name}>"],
                self.links[host.name],
                routes[graph.receiver_group[host.node]],
            )
            for host in graph.hosts
        }
        self.waiting: list[tuple[int, int, PathLink | None, Iterator[PathLink], nfqueue.Held]] = []
        """A heap: when a packet reaches a link, a serial number, the link (None: its release), the
        links after it, and the packet."""
        self.serials = count()
        self.advanced_ns = 0
        self.forget_lateness()

    def enter(self, sent_ns: int, hook: int, packet: nfqueue.Held) -> None:
        """Starts a packet on the links of its path at `sent_ns`; in the hook PREROUTING, only on
        its sender's link. A packet whose source or destination is no host gets no delay."""
        header = packet[2]
        sender, receiver = self.hosts.get(header[12:16]), self.hosts.get(header[16:20])
        if sender is None or receiver is None:
            self._schedule_next_step(sent_ns, iter(()), packet)
            return
        if hook == nfqueue.PREROUTING:
            self._schedule_next_step(sent_ns, iter((sender.send,)), packet)
            return
        route = receiver.routes.get(sender.router)
        if route is None:
            hops = pairwise(self.graph.path(sender.node, receiver.node))
            route = receiver.routes[sender.router] = tuple(self.links[f"{a}>{b}"] for a, b in hops)
        if sender.waits_twice:
            # Within one router, the packet still has the time stamp from before its first wait.
            sent_ns = max(sent_ns, self.advanced_ns)
        else:
            route = (sender.send, *route)
        self._schedule_next_step(sent_ns, iter((*route, receiver.receive)), packet)

    def _schedule_next_step(
        self, at_ns: int, links: Iterator[PathLink], packet: nfqueue.Held
    ) -> None:
        """Moves a packet over the links with constant delays, and queues it for the next link with
        a model or for its release. A model must meet its packets in the order of time."""
        for link in links:
            if link.model is not None:
                heappush(self.waiting, (at_ns, next(self.serials), link, links, packet))
                return
            link.passed += 1
            at_ns += link.delay_ns
        heappush(self.waiting, (at_ns, next(self.serials), None, links, packet))

    def advance(self, now_ns: int) -> None:
        """Moves packets on, and releases those that are due. All packets that were sent before
        `now_ns` must have entered."""
        waiting, self.advanced_ns = self.waiting, now_ns
        released: defaultdict[nfqueue.HeaderQueue, list[bytes]] = defaultdict(list)
        due = []
        for _ in range(STEPS):
            if not waiting or waiting[0][0] > now_ns:
                break
            at_ns, _, link, links, packet = heappop(waiting)
            queue, id, header = packet
            if link is None:
                released[queue].append(id)
                due.append(at_ns)
                continue
            assert link.model is not None
            if copies := link.model.meet(at_ns, header[2] << 8 | header[3]):
                link.passed += 1
                self._schedule_next_step(copies[0].release_ns, links, packet)
            else:
                link.lost += 1
                link.lost_udp += header[9] == UDP
                queue.release_marked(id, LOST_MARK)
        for queue, ids in released.items():
            queue.release(ids)
        left_ns = time.monotonic_ns()
        for at_ns in due:
            self.note_late(left_ns - at_ns)

    def handle_command(self, order: dict[str, Any]) -> dict[str, Any]:
        if order["do"] == "redraw":
            for model in filter(None, (link.model for link in self.links.values())):
                model.redraw_state()
            return {}
        if order["do"] == "count":
            links = ((name, self.links[name]) for name in order["links"])
            return {name: (link.passed, link.lost, link.lost_udp) for name, link in links}
        return self.take_lateness() if order["do"] == "late" else {"held": len(self.waiting)}


def serve(channel: socket.socket) -> None:
    data, descriptors, _, _ = socket.recv_fds(channel, MESSAGE_BYTES, 1)
    if not data:
        return
    with open(descriptors[0], "rb") as file:
        paths = Paths(pickle.load(file), json.loads(data)["seed"])
    channel.send(b"{}")
    queues: dict[int, nfqueue.HeaderQueue] = {}
    poller = select.epoll()
    poller.register(channel, select.EPOLLIN)
    while True:
        wall_ns = time.time_ns()
        now_ns, _ = convert_arrival_time(wall_ns)
        ordered = False
        for descriptor, _ in poller.poll(0, len(queues) + 1):
            if descriptor in queues:
                for stamp_ns, hook, packet in queues[descriptor].read(wall_ns):
                    paths.enter(now_ns + stamp_ns - wall_ns, hook, packet)
            else:
                ordered = True
        paths.advance(now_ns)
        if ordered:
            data, descriptors, _, _ = socket.recv_fds(channel, MESSAGE_BYTES, 250)
            if not data:
                return
            for number, descriptor in enumerate(descriptors):
                queues[descriptor] = nfqueue.HeaderQueue(socket.socket(fileno=descriptor), number)
                poller.register(descriptor, select.EPOLLIN)
            channel.send(json.dumps(paths.handle_command(json.loads(data))).encode())
        _wait_for_work(poller, now_ns + TICK_NS, paths.waiting[0][0] if paths.waiting else None)


def _wait_for_work(poller: select.epoll, tick_ns: int, due_ns: int | None) -> None:
    """Sleeps until `tick_ns`, and then until `due_ns` (None: no limit) or until there is something
    to read."""
    if (left_ns := tick_ns - time.monotonic_ns()) > 0:
        time.sleep(left_ns / 1e9)
    if due_ns is None:
        poller.poll()
    elif (left_ns := due_ns - time.monotonic_ns()) > 0:
        select.select([poller], [], [], left_ns / 1e9)  # epoll would count in milliseconds


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the runner handles Ctrl-C
    ask_for_short_slices()
    gc.disable()  # nothing here makes cycles, and a collection would make packets late
    serve(socket.socket(fileno=0))
