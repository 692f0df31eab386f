"""The faster form of nfqueue: a packet waits once for its whole path, at its receiver's router.

The packet crosses all routers at once, and they count it. Then `path_queue_process` follows it
through the models of its links, and releases it when it would arrive. So hosts see the same as with
a queue on every link, but routers see each packet early. A packet cannot be copied, and links must
neither change nor go down. Multicasts do not pass these queues.

The routers behind a link must not count a packet that the link loses. So nftables drops packets on
all links but the receiver's, and such packets never get to the process. Nor must routers count a
packet that still waits for its sender's rate. So such a packet waits twice: for that link as it
enters the first router, and then for the rest of its path.
"""

import pickle
import socket
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace

from testbed.emulator.kernel import bridge_hooks, nfqueue
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.shaping.backend import Backend, Nodes, Port, ShapingCounts
from testbed.emulator.shaping.backend_choice import probe_backend, unsupported_field
from testbed.emulator.shaping.nfqueue import AT_ONCE, MOST_HELD, Nfqueue, QueueProcess, name_link
from testbed.emulator.shaping.nftables import Nftables
from testbed.emulator.shaping.path_queue_process import LOST_MARK, find_throttled_subnets
from testbed.errors import ShapingError
from topologies.graph import PERFECT, Graph, Impairment, bridge_device
from topologies.links import impairment_effects
from topologies.model.elements import router_port

TABLE = "testbed_paths"

ROOM_BYTES = 8 << 20
"""The room for unread packets at one router, some 10,000 of them. If net.core.rmem_max allows a
socket less, the router shares its packets among several queues, by their addresses."""

LINKS_AN_ORDER = 1000
"""The counts of so many links fit into one answer of the process."""

_is_supported = impairment_effects.make_support_test(
    *impairment_effects.LOSS, *impairment_effects.JITTER, "delay_ms", "reorder_ratio", "rate_mbit"
)
_is_stateless = impairment_effects.make_support_test("loss_ratio", "delay_ms")
_nftables = Nftables()


def supports(graph: Graph, ports: Sequence[Port]) -> bool:
    """Returns whether these ports' impairments can be emulated by queueing each packet once for its
    whole path, instead of once per link."""
    # A packet that nftables drops would be missing in the queues of the links before that place.
    fits_earlier = _is_stateless if _list_early_losses(ports) else _is_supported

    def is_port_supported(port: Port) -> bool:
        fitting = _is_supported if _is_receiver_link(port) else fits_earlier
        return fitting(port.impairment) and not port.later

    return graph.lan == "routed" and all(map(is_port_supported, ports))


def kernel_supports(ports: Sequence[Port]) -> bool:
    """Returns whether nftables can apply the losses on the links before the receiver's."""
    early = _list_early_losses(ports)
    return not early or not (unsupported_field(_nftables, early) or probe_backend(_nftables))


def _is_receiver_link(port: Port) -> bool:
    return port.bridged and not port.inward


def _list_early_losses(ports: Iterable[Port]) -> list[Port]:
    """Returns the ports that lose packets before the receiver's link, each with only its loss."""
    return [
        replace(port, impairment=Impairment(loss_ratio=port.impairment.loss_ratio))
        for port in ports
        if port.impairment.loss_ratio and not _is_receiver_link(port)
    ]


class PathQueues(Nfqueue):
    changes = False
    datagram_cost = 1
    resolution = Nftables.resolution
    place = Backend.place
    change = Backend.change
    _update = Backend._update

    def __init__(self, graph: Graph) -> None:
        super().__init__()
        self._graph = graph
        self._throttled = find_throttled_subnets(graph)
        self._ports: dict[int, dict[str, Port]] = {}
        """By namespace, and by the name that the process has for the link."""
        self._with_early_loss: set[int] = set()

    def fresh(self) -> PathQueues:
        return PathQueues(self._graph)

    def apply_all(self, nodes: Nodes, ports: Mapping[str, Sequence[Port]], seed: int) -> None:
        for router, own in ports.items():
            named = {name_link(Nfqueue.place(self, port)): port for port in own}
            self._ports[nodes.get(router).netns] = named
            if early := _list_early_losses(own):
                _nftables.apply(nodes, router, early, seed)
                self._with_early_loss.add(nodes.get(router).netns)
        edges = dict.fromkeys(subnet.router for subnet in self._graph.subnets)
        self._names = {nodes.get(router).netns: router for router in (*ports, *edges)}
        self._processes.append(QueueProcess("path_queue_process.py"))
        if self._graph.has_cycles:
            self._graph.next_hops()  # the graph keeps them; the process cannot import networkx
        with tempfile.TemporaryFile() as file:
            pickle.dump(self._graph, file)
            file.flush()
            file.seek(0)
            self._processes[0].ask({"do": "load", "seed": seed}, [file.fileno()])
        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(
                pool.map(
                    lambda router: self._install_queues(router, nodes.get(router).netns), edges
                )
            )

    def _install_queues(self, router: str, netns: int) -> None:
        """Installs the netfilter queues that pass packets for a router's hosts to the queue
        process."""
        rules = []
        for subnet in self._graph.subnets_of(router):
            rules.append(nfqueue.Queued(nfqueue.FORWARD, bridge_device(subnet)))
            if subnet.name in self._throttled:
                rules.append(nfqueue.Queued(nfqueue.PREROUTING, bridge_device(subnet)))
        try:
            if text := self._format_extra_rules(router):
                with closing(Nft(netns)) as nft:
                    nft.change(text)
            with in_netns(netns), closing(nfqueue.Rules()) as table, ExitStack() as stack:
                queues: list[int] = []
                room = 0
                while room < ROOM_BYTES:
                    queue = nfqueue.open_queue(len(queues), MOST_HELD, nfqueue.IP_HEADER_BYTES)
                    queues.append(stack.enter_context(queue).fileno())
                    room += queue.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF)
                self._processes[0].ask({"do": "serve"}, queues)
                table.queue(rules, queues=len(queues))
                if table.listed() != set(rules):
                    raise ShapingError(f"{router}: the kernel does not list the rules of its queue")
        except (nfqueue.QueueingError, NftError, OSError) as error:
            raise ShapingError(f"{router}: {error}") from error

    def _format_extra_rules(self, router: str) -> str:
        """Returns nft rules that drop lost packets after the counters of the bridges, and that let
        packets within an unimpaired subnet skip the queue."""
        rules = []
        ports: list[str] = []
        for subnet in self._graph.subnets_of(router):
            hosts, bridge = self._graph.hosts_of(subnet.name), bridge_device(subnet)
            if any(host.receive.loss_ratio for host in hosts):
                ports += map(router_port, hosts)
                rules.append(
                    (bridge_hooks.detect_family(), "postrouting", f"meta mark {LOST_MARK} drop")
                )
            if all(host.receive.perfect and host.send.perfect for host in hosts):
                local = f'iifname "{bridge}" oifname "{bridge}"'
                rules.append(("ip", "forward", f"{local} meta mark set {nfqueue.MARK}"))
        return "".join(
            f"table {family} {TABLE} {{\n"
            f"{bridge_hooks.format_chains(family, hook, hook, nfqueue.PRIORITY - 1, ports, rule)}"
            "}\n"
            for family, hook, rule in dict.fromkeys(rules)
        )

    def read_back(self, netns: int) -> dict[str, Impairment]:
        """Returns the impairments of a router's ports, by `Port.way`. Only losses before the
        receiver's link are read from the kernel; the rest are the wanted values."""
        lost = _nftables.read_back(netns) if netns in self._with_early_loss else {}
        return {
            port.way: port.impairment
            if _is_receiver_link(port)
            else replace(port.impairment, loss_ratio=lost.get(port.way, PERFECT).loss_ratio)
            for port in self._ports[netns].values()
        }

    def counted(self, netns: int) -> dict[str, ShapingCounts]:
        """Returns the packets passed and dropped at a router's ports, by `Port.way`. A link that
        only delays does not count the packets that nftables drops behind it."""
        ports = self._ports[netns]
        names, counts = list(ports), {}
        for first in range(0, len(names), LINKS_AN_ORDER):
            order = {"do": "count", "links": names[first : first + LINKS_AN_ORDER]}
            counts.update(self._processes[0].ask(order))
        shaped = {port.way: ShapingCounts(*counts[name]) for name, port in ports.items()}
        return shaped | (_nftables.counted(netns) if netns in self._with_early_loss else {})

    def clear(self, netns: int) -> None:
        raise ShapingError(
            "per-path queues cannot be removed from a running network; recreate the network"
        )
