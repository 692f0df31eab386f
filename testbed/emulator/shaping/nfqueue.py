"""Applies any impairment through netfilter queues, in which a process decides about each packet.

This is for kernels without sch_netem. It needs no root, since queues and rules belong to the lab's
namespaces. `topologies.links.link_model` draws the random numbers, with the same seeds and names as
in the simulator. So the same thing happens to the n-th packet of a link in both.

A host's link is impaired in the host's own namespace: incoming packets before the host's IP layer
routes them, outgoing packets after that. So each host's copy of a multicast is impaired separately,
and a packet is impaired exactly once for each link.

If a packet was delayed on its way into a host, the process sends it to the host again, from the
other end of the link. The reason is that the kernel puts a time stamp on a packet before it queues
it, and agents use that stamp as the time of receipt. Delayed TCP segments are also sent again on
their way out of a host. ARP is not impaired.

The queue for a host's link is not on the bridge, because kernels without nft_queue cannot queue
there. The NetfilterQueue library is not used: it needs a compiler, and would save little, because
most of the time per packet is spent in system calls.
"""

import json
import os
import socket
import subprocess
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from threading import Lock
from typing import Any

from agents.runtime import launcher
from testbed.emulator.kernel import bridge_hooks, nfqueue, rtnetlink
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.shaping.backend import Backend, Nodes, Port, ShapingCounts
from testbed.errors import ShapingError, TestbedError
from topologies.links import impairment_effects
from topologies.links.impairments import Impairment

MOST_HELD = 1_000_000
"""The most packets in one namespace's queue. Each takes some 2 kB of the kernel's memory."""

HEADER_BYTES = 28
"""The bytes of a packet that the process sees when it needs only the IP and UDP headers."""

WHOLE = 65_531
"""The most bytes that a queue shows of a packet."""

MESSAGE_BYTES = 1 << 18
AT_ONCE = 32
"""The number of namespaces that get their rules at the same time."""
_BUCKET_MS = 0.1  # of queue_process


class Nfqueue(Backend):
    name = "nfqueue"
    can = frozenset(Impairment.__slots__)
    resolution = 0.0
    datagram_cost = 4  # four queues take 300 to 470 µs, the agents about 130

    def __init__(self) -> None:
        self._processes: list[QueueProcess] = []
        self._dealt: dict[str, QueueProcess] = {}
        """The process that handles the queue of each node."""
        self._names: dict[int, str] = {}
        self._owners: dict[int, int] = {}
        self._rules: dict[int, dict[nfqueue.Queued, str]] = {}
        self._whole: set[str] = set()

    def fresh(self) -> Nfqueue:
        return Nfqueue()

    def probe(self, netns: int) -> str | None:
        try:
            with in_netns(netns):
                rules = nfqueue.Rules()
                rules.queue([nfqueue.Queued(nfqueue.POSTROUTING, "lo")])
                rules.close()
                nfqueue.open_queue(0, 1, HEADER_BYTES).close()
        except (nfqueue.QueueingError, OSError) as error:
            return (
                f"{error}; the kernel needs nfnetlink_queue, and nft_queue or xt_NFQUEUE with "
                "nft_compat: `modprobe nfnetlink_queue nft_queue`"
            )
        return None

    def refusal(self, impairment: Impairment) -> str | None:
        return None

    def place(self, port: Port) -> Port:
        """Returns the port at which nfqueue applies an impairment. Links of hosts are shaped in the
        host's namespace."""
        if not port.bridged:
            return port
        inward = not port.inward
        return Port(
            *(port.to, f"{port.to}-eth0", port.router, False, port.impairment),
            inward=inward,
            far=port.device,
            later=port.later,
        )

    def apply_all(self, nodes: Nodes, ports: Mapping[str, Sequence[Port]], seed: int) -> None:
        # For each rule the kernel waits some 30 ms until no processor uses the old ones. The waits
        # of several namespaces overlap.
        for node in ports:
            self._get_process(node)
        with ThreadPoolExecutor(AT_ONCE) as pool:
            for done in [pool.submit(self.apply, nodes, *each, seed) for each in ports.items()]:
                done.result()

    def apply(self, nodes: Nodes, node: str, ports: Sequence[Port], seed: int) -> None:
        self._add_ports(nodes, node, ports, seed, is_first=True)

    def _update(
        self, nodes: Nodes, node: str, changed: Sequence[Port], added: Sequence[Port], seed: int
    ) -> None:
        super()._update(nodes, node, changed, (), seed)
        if added:
            self._add_ports(nodes, node, added, seed, is_first=node not in self._names.values())

    def _add_ports(
        self, nodes: Nodes, node: str, ports: Sequence[Port], seed: int, *, is_first: bool
    ) -> None:
        """Impairs ports of a node. With `is_first`, it also opens the node's queue."""
        netns = nodes.get(node).netns
        whole = any(map(_needs_whole_packets, ports)) if is_first else node in self._whole
        rules = {nfqueue.Queued(_choose_hook(port), port.device): port.way for port in ports}
        descriptors: list[socket.socket] = []
        try:
            links, broadcasts = _read_links(netns, node)
            if is_first:
                with in_netns(netns):
                    queue = nfqueue.open_queue(0, MOST_HELD, WHOLE if whole else HEADER_BYTES)
                descriptors.append(queue)
                nfqueue.report_owners(queue, 0)
                self._owners[netns] = queue.getsockname()[0]
            about = []
            for port in ports:
                if port.device not in links:
                    raise ShapingError(f"{node} {port.device}: no such device; is the network up?")
                about.append(_describe_port(port, links[port.device], broadcasts))
                if whole:
                    descriptors.append(_open_copy_socket(nodes, port))
            order = {"do": "shape", "node": node, "seed": seed, "links": about}
            self._get_process(node).ask(order, [each.fileno() for each in descriptors])
            # The rules come last: the kernel drops the packets for a queue without a reader.
            with in_netns(netns), closing(nfqueue.Rules()) as table:
                table.queue([*rules], append=not is_first)
        except (nfqueue.QueueingError, NetlinkError, OSError) as error:
            raise ShapingError(f"{node}: {error}") from error
        finally:
            for each in descriptors:
                each.close()
        self._names[netns] = node
        self._rules.setdefault(netns, {}).update(rules)
        self._whole |= {node} if whole else set()

    def read_back(self, netns: int) -> dict[str, Impairment]:
        with in_netns(netns):
            table = nfqueue.Rules()
            listed = table.listed()
            table.close()
            owner = nfqueue.read_queue_owners().get(0)
        if owner != self._owners[netns]:
            return {}
        held = self._fetch_counts(netns)
        return {
            direction: Impairment(**held[direction]["impairment"])
            for rule, direction in self._rules[netns].items()
            if rule in listed
        }

    def counted(self, netns: int) -> dict[str, ShapingCounts]:
        return {
            direction: ShapingCounts(
                passed=each["passed"],
                dropped=each["lost"],
                dropped_udp=each["lost_udp"],
                full=each["full"],
                full_udp=each["full_udp"],
                copies=each["copies"],
                copies_udp=each["copies_udp"],
                held=each["held"],
                stranded=each["stranded"],
                stranded_udp=each["stranded_udp"],
                held_bytes=each["held_bytes"],
                _spared=each["spared"],
            )
            for direction, each in self._fetch_counts(netns).items()
        }

    def change(self, netns: int, port: Port) -> None:
        node = self._names[netns]
        what = port.impairment
        if node not in self._whole and impairment_effects.has_effect(what, "copies", "corrupts"):
            raise ShapingError(
                f"{port.words}: duplication and corruption cannot be enabled while traffic is "
                "flowing; specify them when shaping is first applied"
            )
        impairment = impairment_to_dict(port.impairment)
        order = {"do": "change", "node": node, "way": port.way, "impairment": impairment}
        self._get_process(node).ask(order)

    def redraw_states(self, ports: Sequence[tuple[int, Port]]) -> None:
        for process in self._processes:
            process.ask({"do": "redraw"})

    def clear(self, netns: int) -> None:
        with in_netns(netns):
            table = nfqueue.Rules()
            table.remove()
            table.close()

    def dropped(self, nodes: Nodes) -> dict[str, int]:
        drops = {}
        for node in self._names.values():
            try:
                netns = nodes.get(node).netns
            except KeyError, TestbedError:  # a script has deleted or stopped the node
                continue
            with in_netns(netns):
                drops[node] = nfqueue.count_overflows()
        return drops

    def late_ms(self) -> float:
        """Returns the p99 of how late packets were released since the last call. If the p99 is
        beyond the histogram's range, returns the maximum."""
        answers = [process.ask({"do": "late"}) for process in self._processes]
        if not answers:
            return 0.0
        *late, beyond = (
            sum(each) for each in zip(*(each["late"] for each in answers), strict=True)
        )
        wanted = 0.99 * (sum(late) + beyond)
        for bucket, packets in enumerate(late):
            wanted -= packets
            if packets and wanted <= 0:
                return (bucket + 1) * _BUCKET_MS
        return max(float(each["latest_ns"]) for each in answers) / 1e6 if beyond else 0.0

    def held(self, netns: int) -> int:
        # The count is for all namespaces together, so only the first of them reports it.
        if netns != next(iter(self._names), None):
            return 0
        return sum(int(process.ask({"do": "held"})["held"]) for process in self._processes)

    def dead(self) -> str | None:
        return next(filter(None, (process.dead() for process in self._processes)), None)

    @property
    def pids(self) -> list[int]:
        """The process ids of the queue processes; empty before they are started."""
        return [process.pid for process in self._processes]

    @property
    def pid(self) -> int | None:
        """The process id of the first queue process; None before one is started."""
        return next(iter(self.pids), None)

    def close(self) -> None:
        for process in self._processes:
            process.close()

    def _get_process(self, node: str) -> QueueProcess:
        """Returns the queue process for a node, and starts it if necessary. There is one process
        for each processor. Nodes are assigned to them in turn."""
        if node not in self._dealt:
            if len(self._processes) < len(os.sched_getaffinity(0)):
                self._processes.append(QueueProcess())
            self._dealt[node] = self._processes[len(self._dealt) % len(self._processes)]
        return self._dealt[node]

    def _fetch_counts(self, netns: int) -> dict[str, Any]:
        node = self._names[netns]
        return self._get_process(node).ask({"do": "count", "node": node})


class QueueProcess:
    """A queue process, which ends when its socket is closed."""

    def __init__(self, script: str = "queue_process.py") -> None:
        self._socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        command = launcher.command(f"{__package__}.{Path(script).stem}")
        with theirs:
            self._process = subprocess.Popen(command, stdin=theirs.fileno())
        self.pid = self._process.pid
        self._turn = Lock()

    def ask(self, order: dict[str, Any], descriptors: Sequence[int] = ()) -> dict[str, Any]:
        """Sends the process a command, and returns its answer. Raises ShapingError if it has
        ended."""
        try:
            with self._turn:
                socket.send_fds(self._socket, [json.dumps(order).encode()], list(descriptors))
                data = self._socket.recv(MESSAGE_BYTES)
        except OSError:
            data = b""
        if not data:
            self._process.wait()
            raise ShapingError(f"{self.dead()}")
        answer: dict[str, Any] = json.loads(data)
        return answer

    def dead(self) -> str | None:
        """Returns an error message if the process has ended; None while it runs."""
        status = self._process.poll()
        if status is None:
            return None
        return (
            f"a queue process (pid {self.pid}) exited with status {status}, so its hosts are "
            "disconnected; is the machine out of memory?"
        )

    def close(self) -> None:
        self._socket.close()
        self._process.wait()


def _choose_hook(port: Port) -> int:
    return nfqueue.PREROUTING if port.inward else nfqueue.POSTROUTING


def _needs_whole_packets(port: Port) -> bool:
    """Returns whether the process must see all of a packet, because it copies, damages or resends
    it."""
    may_be = (port.impairment, *port.later)
    of_host = port.inward or bool(port.far)
    return of_host or impairment_effects.any_has_effect(may_be, "copies", "corrupts")


def impairment_to_dict(impairment: Impairment) -> dict[str, Any]:
    """Returns the fields of an impairment, as the queue process takes them."""
    return {name: getattr(impairment, name) for name in Impairment.__slots__}


def name_link(port: Port) -> str:
    """Returns the simulator's name for a port's link, from which its random seed is derived."""
    if not port.far:
        return f"{port.router}>{port.to}"
    return port.router if port.inward else f"{port.router}>"


def _describe_port(port: Port, link: rtnetlink.LinkInfo, broadcasts: list[str]) -> dict[str, Any]:
    """Returns the description of a port that the queue process needs."""
    return {
        "way": port.way,
        "hook": _choose_hook(port),
        "device": link.index,
        "name": name_link(port),
        "impairment": impairment_to_dict(port.impairment),
        "mac": link.mac.replace(":", "") if port.inward else None,
        "from_host": bool(port.far) and not port.inward,
        "broadcasts": broadcasts if port.far else [],
    }


def _open_copy_socket(nodes: Nodes, port: Port) -> socket.socket:
    """Returns a raw socket for the packets that the queue process duplicates or resends at a port.
    They bypass the port's queue."""
    if port.inward:
        # From the other end of the host's link, with an address that the rule ignores.
        with in_netns(nodes.get(port.to).netns):
            frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        frames.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, bridge_hooks.RESENT_MARK)
        frames.bind((port.far, 0))
        return frames
    with in_netns(nodes.get(port.router).netns):
        raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, nfqueue.MARK)
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, port.device.encode())
        raw.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        raw.setblocking(False)  # packets that wait for ARP must not stop the process
    return raw


def _read_links(netns: int, node: str) -> tuple[dict[str, rtnetlink.LinkInfo], list[str]]:
    """Returns a node's interfaces by name, and the broadcast addresses of its subnets."""
    with in_netns(netns), NetlinkSocket(node) as channel:
        subnets = (each.network for own in rtnetlink.addresses(channel).values() for each in own)
        broadcasts = [str(each.broadcast_address) for each in subnets if each.prefixlen < 31]
        return {link.name: link for link in rtnetlink.list_links(channel)}, broadcasts
