"""Delays packets that the kernel has queued. There is one such process for each processor.

    python -m testbed.emulator.shaping.queue_process 0<>SOCKET

It is a separate process, so that work of the runner does not make packets late. It uses only the
standard library. `topologies.links.link_model` decides what happens to a packet. The runner opens
the sockets in the right namespaces, and sends them with JSON messages to the standard input
(SOCK_SEQPACKET):

    {"do": "shape", "node": "h1", "seed": 7, "links": [...]}   the queue, and sockets for copies
    {"do": "change", "node": "h1", "way": "h1-eth0", "impairment": {...}}
    {"do": "relay", "node": "h1-s1", "seed": 7, "links": [...]}  a cable: its two ends, see frames
    {"do": "forget", "node": "h1-s1"}
    {"do": "count", "node": "h1"}    {"do": "held"}    {"do": "late"}    {"do": "redraw"}

Each message gets one answer. "late" asks for the lateness of packets since the last such message.
The process ends when the socket is closed. The kernel then drops all packets for the queues,
because a lab that cannot impair its links must not pass packets.
"""

import ctypes
import errno
import fcntl
import gc
import json
import os
import platform
import select
import signal
import socket
import struct
import time
from heapq import heappop, heappush
from itertools import count
from typing import Any

from agents.runtime.timer import Timer
from agents.seeds import derive
from testbed.emulator.kernel import nfqueue, raw_sockets
from testbed.emulator.kernel.packets import UDP, flip_random_bit, is_fragment, split_into_fragments
from topologies.links.impairments import Impairment
from topologies.links.link_model import FRAME_BYTES, FULL, NS_A_MS, Copy, LinkModel

AT_ONCE = 64
"""The most packets to read from one queue before packets that are due are sent, and the most
verdicts in one message."""

MESSAGE_BYTES = 1 << 17
BUCKET_NS = 100_000
BUCKETS = 2048
"""Lateness is counted in steps of 0.1 ms, up to a tenth of a round of 2 s. The last step counts all
larger values."""

NOTED = ("lost", "full", "copies", "stranded")
"""The events that can happen to packets. For each there is also a separate count of UDP packets."""


SLICE_NS = 100_000
"""The shortest time slice that kernels from 6.12 on give. A task that asks for a short one runs as
soon as it wakes. Otherwise it may wait 3 ms for the task that has the processor.

Agents don't ask for one. With five busy programs beside them, they would be 50 to 80 ms late."""

_SYS_SCHED_SETATTR = 314 if platform.machine() == "x86_64" else 274

_SIOCGIFMTU = 0x8921

libc = ctypes.CDLL(None, use_errno=True)


class QueuedLink:
    """One direction of one link: its model, the socket for its copies, and its counts."""

    def __init__(
        self, node: QueuedNamespace, about: dict[str, Any], seed: int, copies: list[int]
    ) -> None:
        self.node = node
        self.random = derive(seed, "link", about["name"])
        self.medium = LinkModel(Impairment(**about["impairment"]), self.random)
        self.device: int = about["device"]
        self.from_host: bool = about.get("from_host", False)
        self._broadcasts = {*map(socket.inet_aton, about.get("broadcasts", ()))}
        self.frame: bytes | None = None
        if about["mac"] is not None:
            self.frame = bytes.fromhex(about["mac"]) + nfqueue.SOURCE + b"\x08\x00"
        self.copies = socket.socket(fileno=copies.pop(0)) if copies else None
        self.held = 0
        self.ticket = 2 * len(node.tickets)
        """Identifies it in verdicts, plus 1 for a UDP datagram."""
        node.tickets.append(self)
        self.counts = dict.fromkeys(
            ("passed", *(what + kind for what in NOTED for kind in ("", "_udp")), "corrupt"), 0
        )
        self._spared = 0

    def is_looped(self, packet: nfqueue.QueuedPacket) -> bool:
        """Returns whether a packet is the sender's own copy of a broadcast or multicast. That copy
        passes the outgoing hook, but not the link. Unlike the original, it has no socket
        (ip_mc_output)."""
        if packet.has_owner or not self.from_host:
            return False
        return packet.data[16] >= 224 or packet.data[16:20] in self._broadcasts

    def note(self, what: str, udp: bool) -> None:
        """Counts one event ("lost", "full", "copies" or "stranded"), also in its UDP count if
        `udp`."""
        self.counts[what] += 1
        if udp:
            self.counts[f"{what}_udp"] += 1

    def overflows(self) -> int:
        """Returns how many frames a relay's socket has dropped unread. 0 for a netfilter queue,
        whose drops the kernel counts."""
        return 0

    def send(self, payload: bytes) -> None:
        """Sends a packet that is not in the kernel's queue, in fragments if it is longer than the
        MTU. Raises OSError if the kernel refuses it, for example because the device is down.
        """
        if len(payload) < int.from_bytes(payload[2:4], "big"):
            raise OSError(errno.EMSGSIZE, "the queue received only the beginning of this packet")
        try:
            self._send(payload)
        except OSError as error:
            if error.errno != errno.EMSGSIZE:
                raise
            # The kernel queues whole datagrams: before it cuts them into fragments, or after it has
            # joined them.
            for part in split_into_fragments(payload, self._read_mtu()):
                self._send(part)

    def _read_mtu(self) -> int:
        """Returns the MTU of the device through which this link resends packets."""
        assert self.copies is not None
        if self.frame is None:
            name = self.copies.getsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, 16)
        else:
            name = self.copies.getsockname()[0].encode()
        answer = fcntl.ioctl(self.copies, _SIOCGIFMTU, struct.pack("16s24x", name))
        mtu: int = struct.unpack_from("=16xi", answer)[0]
        return mtu

    def _send(self, payload: bytes) -> None:
        assert self.copies is not None
        if self.frame is None:
            if payload[4:6] == b"\0\0" and is_fragment(payload):
                # Otherwise the kernel would give each fragment a different number.
                payload = payload[:4] + b"\0\1" + payload[6:]
            self.copies.sendto(payload, (socket.inet_ntoa(payload[16:20]), 0))
            return
        frame = self.frame
        if payload[16] >> 4 == 0xE:  # a multicast address: its own hardware address (RFC 1112)
            frame = b"\1\0\x5e" + bytes([payload[17] & 0x7F]) + payload[18:20] + frame[6:]
        elif payload[16:20] == b"\xff\xff\xff\xff":
            frame = payload[16:20] + b"\xff\xff" + frame[6:]
        self.copies.send(frame + payload)


class Relayed(QueuedLink):
    """One direction of a cable: whole frames arrive at one end, and are sent from the other."""

    def __init__(
        self,
        node: QueuedNamespace,
        about: dict[str, Any],
        seed: int,
        entry: socket.socket,
        exit: int,
    ) -> None:
        super().__init__(node, about | {"device": 0, "mac": None}, seed, [exit])
        self.entry = entry
        self.overflowed = 0

    def overflows(self) -> int:
        self.overflowed += raw_sockets.count_new_drops(self.entry)
        return self.overflowed

    def send(self, payload: bytes) -> None:
        assert self.copies is not None
        self.copies.send(payload)


class QueuedNamespace:
    """A namespace: its queue, and its links by hook and device."""

    def __init__(self, queue: socket.socket) -> None:
        self.queue = queue
        self.links: dict[tuple[int, int], QueuedLink] = {}
        self.ways: dict[str, QueuedLink] = {}
        self.tickets: list[QueuedLink | None] = [None]
        """The links, by half of their ticket. Tickets 0 and 1 are not used."""
        self.verdicts: list[bytes] = []

    def tell(self) -> None:
        """Sends the collected accept and drop verdicts to the kernel, in batches."""
        for first in range(0, len(self.verdicts), AT_ONCE):
            self.queue.send(b"".join(self.verdicts[first : first + AT_ONCE]))
        self.verdicts.clear()


class Lateness:
    """A histogram of how late packets were released."""

    def forget_lateness(self) -> None:
        self.late = [0] * BUCKETS
        self.latest_ns = 0

    def note_late(self, late_ns: int) -> None:
        bucket = late_ns // BUCKET_NS
        self.late[bucket if bucket < BUCKETS else -1] += 1
        if late_ns > self.latest_ns:
            self.latest_ns = late_ns

    def take_lateness(self) -> dict[str, Any]:
        """Returns the histogram, and begins a new one."""
        lateness = {"late": self.late, "latest_ns": self.latest_ns}
        self.forget_lateness()
        return lateness


class Queues(Lateness):
    """All queues of the lab, and the packets that are not due yet."""

    def __init__(self) -> None:
        self.nodes: dict[str, QueuedNamespace] = {}
        self.poller = select.epoll()
        self.by_descriptor: dict[int, QueuedNamespace] = {}
        self.relayed: dict[int, Relayed] = {}
        self.waiting: list[tuple[int, int, QueuedLink, bool, bytes, bytes | None]] = []
        """release_ns, serial, link, whether it is UDP, and the kernel's id of the packet, or
        the bytes of one that is sent anew"""
        self.serials = count()
        self.forget_lateness()

    def take(self, node: QueuedNamespace) -> None:
        """Decides what happens to the packets that have arrived in one queue."""
        for _ in range(AT_ONCE):
            try:
                message = node.queue.recv(MESSAGE_BYTES)
            except BlockingIOError:
                break
            except OSError:
                break  # ENOBUFS: the kernel has counted the packets that it could not deliver
            packet = nfqueue.parse(message)
            if packet is None:
                self.strand(node, nfqueue.parse_late_ticket(message))
                continue
            link = node.links.get((packet.hook, packet.device))
            if link is None or link.is_looped(packet):
                node.verdicts.append(nfqueue.pack_verdict(0, packet.id, True))
            else:
                self.meet(link, packet)

    def meet(self, link: QueuedLink, packet: nfqueue.QueuedPacket) -> None:
        """Applies a link's model to a queued packet: drops, delays, copies or corrupts it."""
        came_ns, now_ns = convert_arrival_time(
            packet.came_ns
        )  # its delay began then, even if it is read late
        data = packet.data
        udp = data[9] == UDP
        met = link.medium.meet(came_ns, data[2] << 8 | data[3], link.held)
        if not met or met[0].release_ns == FULL:
            link.note("full" if met else "lost", udp)
            link.node.verdicts.append(nfqueue.pack_verdict(0, packet.id, False))
            return
        first, *others = met
        payload = flip_random_bit(data, link.random) if first.corrupt else None
        link.counts["corrupt"] += first.corrupt
        resends = link.frame is not None or (link.from_host and data[9] == socket.IPPROTO_TCP)
        if payload is not None or (resends and first.release_ns > came_ns):
            # A damaged packet is sent again, since Linux 6.18 and later do not let a user namespace
            # change the bytes of a queued packet. A packet that was delayed on its way into a host
            # is sent again too, so that the kernel's time of receipt is the end of the delay. This
            # also holds if the packet is read after that time: otherwise the delay would count as
            # the receiver's lag. A segment in the kernel's queue would count against its socket,
            # and TCP allows only a few there (TCP Small Queues). netem frees the socket, too.
            link.node.verdicts.append(nfqueue.pack_verdict(0, packet.id, False))
            self.hold(link, first.release_ns, now_ns, udp, b"", payload or data)
        else:
            self.hold(link, first.release_ns, now_ns, udp, packet.id, payload)
        for copy in others:
            if copy.release_ns != FULL:
                link.note("copies", udp)
                link.counts["corrupt"] += copy.corrupt
                payload = flip_random_bit(data, link.random) if copy.corrupt else data
                self.hold(link, copy.release_ns, now_ns, udp, b"", payload)

    def relay(self, link: Relayed) -> None:
        """Decides what happens to the frames that have arrived at one end of a cable."""
        for _ in range(AT_ONCE):
            try:
                frame, received_ns = raw_sockets.read(link.entry)
            except OSError:  # there is none, or the device is down
                break
            came_ns, now_ns = convert_arrival_time(received_ns)
            met = link.medium.meet(came_ns, len(frame) - raw_sockets.HEADER_BYTES, link.held)
            is_lossy = link.medium.impairment.loss_ratio > 0
            is_spared = (is_lossy or not met) and raw_sockets.is_neighbour_discovery(frame)
            link._spared += is_spared
            if not met and is_spared:
                delay_ms = link.medium.impairment.delay_ms
                met = (Copy(came_ns + round(delay_ms * NS_A_MS), False),)
            elif not met:
                link.note("lost", False)
            for copy in met:
                if copy.release_ns == FULL:
                    link.note("full", False)
                else:
                    self.hold(link, copy.release_ns, now_ns, False, b"", frame)

    def hold(
        self,
        link: QueuedLink,
        release_ns: int,
        now_ns: int,
        udp: bool,
        id: bytes,
        payload: bytes | None,
    ) -> None:
        """Holds a packet until `release_ns`, or releases it at once if that time has come. `id`
        names a packet in the kernel's queue; without one, `payload` is sent anew."""
        if release_ns <= now_ns:
            if release_ns < now_ns:
                self.note_late(now_ns - release_ns)
            self.release(link, udp, id, payload)
        else:
            link.held += 1
            heappush(self.waiting, (release_ns, next(self.serials), link, udp, id, payload))

    def release_due(self) -> set[QueuedNamespace]:
        """Releases the packets that are due. Returns the nodes that have verdicts for the
        kernel."""
        waiting = self.waiting
        touched = set()
        now_ns = time.monotonic_ns()
        while waiting and waiting[0][0] <= now_ns:
            release_ns, _, link, udp, id, payload = heappop(waiting)
            self.note_late(now_ns - release_ns)
            link.held -= 1
            self.release(link, udp, id, payload)
            touched.add(link.node)
        return touched

    def release(self, link: QueuedLink, udp: bool, id: bytes, payload: bytes | None) -> None:
        link.counts["passed"] += 1
        if id:
            verdict = nfqueue.pack_verdict(0, id, True, ticket=link.ticket + udp)
            link.node.verdicts.append(verdict)
            return
        assert payload is not None
        try:
            link.send(payload)
        except OSError:  # for any reason: one packet must not stop the network
            self.strand(link.node, link.ticket + udp)

    def strand(self, node: QueuedNamespace, ticket: int) -> None:
        """Counts a packet that the kernel refused to release. That happens if the link is down."""
        link = node.tickets[ticket // 2]
        if link is not None:
            link.counts["passed"] -= 1
            link.note("stranded", bool(ticket % 2))

    def _count_held_bytes(self, link: QueuedLink) -> int:
        if not (link.held and isinstance(link, Relayed)):
            return 0
        frames = (frame for _, _, owner, _, _, frame in self.waiting if owner is link and frame)
        return sum(len(frame) - raw_sockets.HEADER_BYTES + FRAME_BYTES for frame in frames)

    # Orders

    def obey(self, order: dict[str, Any], descriptors: list[int]) -> dict[str, Any]:
        """Carries out a command of the runner, and returns the answer."""
        if order["do"] == "shape":
            node = self.nodes.get(order["node"])
            if node is None:  # a later order adds links, and comes without a queue
                queue = socket.socket(fileno=descriptors.pop(0))
                node = self.nodes[order["node"]] = QueuedNamespace(queue)
                queue.setblocking(False)
                self.by_descriptor[queue.fileno()] = node
                self.poller.register(queue, select.EPOLLIN)
            for about in order["links"]:
                link = QueuedLink(node, about, order["seed"], descriptors)
                node.links[about["hook"], about["device"]] = link
                node.ways[about["way"]] = link
        elif order["do"] == "relay":
            entries = [socket.socket(fileno=descriptor) for descriptor in descriptors]
            node = self.nodes[order["node"]] = QueuedNamespace(entries[0])
            for about, entry, exit in zip(order["links"], entries, reversed(entries), strict=True):
                entry.setblocking(False)
                relayed = Relayed(node, about, order["seed"], entry, os.dup(exit.fileno()))
                node.ways[about["way"]] = self.relayed[entry.fileno()] = relayed
                self.poller.register(entry, select.EPOLLIN)
        elif order["do"] == "forget":
            for link in self.nodes.pop(order["node"]).ways.values():
                assert isinstance(link, Relayed) and link.copies
                self.poller.unregister(link.entry)
                del self.relayed[link.entry.fileno()]
                link.entry.close()
                link.copies.close()
        elif order["do"] == "change":
            link = self.nodes[order["node"]].ways[order["way"]]
            link.medium.change(Impairment(**order["impairment"]))
        elif order["do"] == "redraw":
            for link in (link for node in self.nodes.values() for link in node.ways.values()):
                link.medium.redraw_state()
        elif order["do"] == "count":
            ways = self.nodes[order["node"]].ways
            return {
                direction: {
                    **link.counts,
                    "spared": link._spared,
                    "held": link.held,
                    "held_bytes": self._count_held_bytes(link),
                    "impairment": as_dict(link),
                    "overflowed": link.overflows(),
                }
                for direction, link in ways.items()
            }
        elif order["do"] == "late":
            return self.take_lateness()
        else:
            return {"held": len(self.waiting)}
        return {"is": "done"}


def convert_arrival_time(stamp_ns: int) -> tuple[int, int]:
    """Returns the monotonic times of a packet's arrival and of now. The kernel stamps packets by
    the wall clock; a packet without a stamp (0) arrives now.

    The process may lose its processor between the readings of the two clocks. Then it reads them
    again. The wall clock is read first, so a pause never shortens a delay.
    """
    now_ns = time.monotonic_ns()
    if not stamp_ns:
        return now_ns, now_ns
    for _ in range(2):
        before_ns, wall_ns, now_ns = now_ns, time.time_ns(), time.monotonic_ns()
        if now_ns - before_ns < BUCKET_NS:
            break
    return now_ns - max(0, wall_ns - stamp_ns), now_ns


def as_dict(link: QueuedLink) -> dict[str, Any]:
    """Returns the fields of a link's impairment."""
    impairment = link.medium.impairment
    return {name: getattr(impairment, name) for name in impairment.__slots__}


def ask_for_short_slices() -> None:
    """Asks the scheduler for short time slices, by sched_setattr(2). That needs no privileges, and
    does no harm on kernels that ignore it."""
    nice = os.getpriority(os.PRIO_PROCESS, 0)
    attributes = struct.pack("=IIQiIQQQ", 48, 0, 0, nice, 0, SLICE_NS, 0, 0)
    libc.syscall(_SYS_SCHED_SETATTR, 0, attributes, 0)


def serve(channel: socket.socket) -> None:
    queues, timer = Queues(), Timer()
    queues.poller.register(channel, select.EPOLLIN)
    queues.poller.register(timer.descriptor, select.EPOLLIN)
    while True:
        touched = set()
        for descriptor, _ in queues.poller.poll():
            node = queues.by_descriptor.get(descriptor)
            if node is not None:
                queues.take(node)
                touched.add(node)
            elif descriptor in queues.relayed:
                queues.relay(queues.relayed[descriptor])
            elif descriptor == timer.descriptor:
                timer.clear()
            else:
                data, descriptors, _, _ = socket.recv_fds(channel, MESSAGE_BYTES, 250)
                if not data:
                    return
                channel.send(json.dumps(queues.obey(json.loads(data), descriptors)).encode())
        for node in touched | queues.release_due():
            if node.verdicts:
                node.tell()
        timer.set(queues.waiting[0][0] if queues.waiting else 0)


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the runner handles Ctrl-C
    ask_for_short_slices()
    gc.freeze()
    gc.disable()  # nothing here makes cycles, and a collection would make packets late
    serve(socket.socket(fileno=0))
