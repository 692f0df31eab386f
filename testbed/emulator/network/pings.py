"""Runs the pings of `pingall` in parallel on a graph, and does not wait long for lost ones.

Mininet sends one ping at a time and waits 10 s for each lost one. Here each host pings its peers in
order while the other hosts do the same. Mininet still counts and prints the answers. Any other
network keeps Mininet's order, because ARP and learning switches depend on it.
"""

import math
import os
import re
import signal
from collections.abc import Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from itertools import chain, takewhile
from subprocess import DEVNULL, PIPE, STDOUT, Popen
from typing import Any

from mininet.log import output, warn

from testbed.emulator.kernel import namespaces, queue_counts
from testbed.emulator.network.nodes import Node
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shaping import netem
from testbed.errors import TestbedError
from topologies.links import impairment_effects
from topologies.links.impairments import Impairment
from topologies.links.link_model import CUT

_MOST_SENDERS = 64
"""With more, a busy machine could keep a ping from reading its reply in time."""
_DEFAULT_WAIT_S = 10.0
"""The default of `ping`."""
_MOST_ARP_ENTRIES = 512
"""Linux's default `gc_thresh2`, above which it discards entries."""

_END = "end of ping"
_LOOP = f'wait=$1; shift; for peer; do LC_ALL=C ping -c1 -W $wait "$peer"; echo {_END}; done'

# The output of iputils, GNU inetutils and BusyBox.
_COUNTS = re.compile(r"(\d+) packets transmitted, (\d+)(?: packets)? received")
_TIMES = re.compile(r"min/avg/max\S* = ([\d./]+) ms")
_NO_ROUTE = re.compile(r"(connect|sending packet|sendto): ")
_NO_ADDRESS = re.compile(r"\bNone\b|unknown host")


class _Sender:
    """Stands for a node in Mininet's loop, and answers with pings that are under way already."""

    def __init__(self, node: Any, answers: Iterator[str]) -> None:
        self.node, self.name, self.intfs, self.IP = node, node.name, node.intfs, node.IP
        self.cmd = lambda _command: next(answers)

    def __str__(self) -> str:
        return str(self.node)


def get_node(sender: Any) -> Any:
    return sender.node if isinstance(sender, _Sender) else sender


def parse_output(text: str) -> tuple[float, ...]:
    """Returns the packets sent and received, and the RTT's minimum, mean, maximum and deviation in
    ms. Raises TestbedError if the command itself has failed."""
    if counts := _COUNTS.search(text):
        sent, received = map(int, counts.groups())
    elif _NO_ROUTE.search(text):
        sent, received = 1, 0
    elif _NO_ADDRESS.search(text):
        warn("*** ping: not sent, because Mininet knows no address of the target; use setIP\n")
        sent, received = 0, 0
    else:
        raise TestbedError(
            f"ping failed: {text.strip()!r}; correct the timeout, or install iputils-ping"
        )
    times = _TIMES.search(text)
    times_ms = map(float, times[1].split("/")) if times else ()
    return (sent, received, *times_ms, 0, 0, 0, 0)[:6]


@contextmanager
def start(
    net: Any, hosts: Sequence[Any] | None, timeout: Any, measures_rtt: bool = False
) -> Iterator[Sequence[Any] | None]:
    """Yields the hosts to pass to Mininet's `ping` or `pingFull`."""
    for host in net.hosts:
        if isinstance(host, Node):
            host.check_commands_allowed()
    if not hosts:  # scripts often set addresses after the start
        neighbour_tables.reserve_entries(net)
    ways = _read_impairments(net)
    if ways is None:
        yield hosts
        return
    if not hosts:
        hosts = net.hosts
        output("*** Ping: testing ping reachability\n")
    hosts = list(hosts)  # Mininet takes any collection
    wait_s, at_once = _plan(net, ways, measures_rtt)
    if timeout and not re.match(r"\s*[\d.]", str(timeout)):  # `ping` would wait for ever
        warn(f"*** ping: ignored the timeout {timeout!r}; give a number of seconds\n")
        timeout = None
    wait = str(timeout or math.ceil(wait_s))  # only the ping of iputils takes fractions
    with closing(_ping_all(hosts, wait, at_once)) as answers:
        senders = {host: _Sender(host, answers) for host in hosts}
        yield [senders[host] for host in hosts]


def _read_impairments(net: Any) -> list[Impairment] | None:
    """Returns the impairments of the links, including those set with `tc`. Returns None unless the
    network is just a graph, and all its queues are understood."""
    if net.graph is None or net.shaping is None:
        return None
    if len(net.links) != net.graph.nodes + len(net.graph.links):
        return None
    if any(getattr(link, "cable", None) for link in net.links):
        return None
    if not all(isinstance(node, Node) and node.intfs and not node.ended for node in net.values()):
        return None
    ways = []
    if net.shaping.backend != netem.KIND:
        ways = [port.impairment for port in net.shaping.wanted.values()]
    for node in net.values():
        with node.channel() as channel:
            queues = list(chain(*queue_counts.read(channel).values()))
        if not all(queue.kind == netem.KIND and queue.is_root for queue in queues):
            return None
        try:
            ways += netem.Netem().read_back(node.netns).values() if queues else ()
        except TestbedError, ZeroDivisionError:  # no impairment describes these options
            return None
    return ways


def _plan(net: Any, ways: list[Impairment], measures_rtt: bool) -> tuple[float, int]:
    """Returns how long to wait for a reply, and how many hosts may ping at once."""
    delays_ms = sorted(way.delay_ms + CUT * way.jitter_ms for way in ways)
    wait_s = 1 + 2 * sum(delays_ms[-net.graph.most_hops - 1 :]) / 1e3
    has_queues = impairment_effects.any_has_effect(ways, "throttles", "overflows")
    arp_entries = 0
    if net.graph.lan == "switched":
        arp_entries = sum(len(net.graph.span(subnet.name)) ** 2 for subnet in net.graph.subnets)
    if has_queues or (arp_entries and net.shaping.backend == netem.KIND):  # netem also loses ARP
        wait_s = max(wait_s, _DEFAULT_WAIT_S)
    # Simultaneous pings must not overflow a queue or the ARP table, or add to each other's RTT.
    has_short_queue = any(0 < (way.queue_packets or 0) < 2 * _MOST_SENDERS for way in ways)
    if has_short_queue or arp_entries > _MOST_ARP_ENTRIES or (has_queues and measures_rtt):
        return wait_s, 1
    return wait_s, _MOST_SENDERS


def _ping_all(hosts: Sequence[Any], wait: str, at_once: int) -> Generator[str]:
    """Yields the output of each ping, in Mininet's order."""
    with ExitStack() as stack:
        loops: list[Popen[str]] = []
        for place, host in enumerate(hosts):
            for sender in hosts[len(loops) : place + at_once]:
                peers = [str(peer.IP()) for peer in hosts if peer != sender]
                loops.append(stack.enter_context(_run_loop(sender, wait, peers)))
            lines = loops[place].stdout
            assert lines
            for _ in range(len(hosts) - hosts.count(host)):
                yield "".join(takewhile(lambda line: line != f"{_END}\n", lines))
            lines.close()


@contextmanager
def _run_loop(sender: Any, wait: str, peers: list[str]) -> Iterator[Popen[str]]:
    command = ["sh", "-c", _LOOP, "sh", wait, *peers]
    with namespaces.in_netns(sender.netns):
        loop = Popen(command, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT, text=True, process_group=0)
    with loop:
        try:
            yield loop
        finally:
            os.killpg(loop.pid, signal.SIGKILL)
