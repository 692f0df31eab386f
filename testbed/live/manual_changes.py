"""Compares the queues and routes of a running network with the graph from which it was built.

`changes` notices commands only while agents run. This module finds what earlier ones have left.
Firewall rules need no comparison, because `packet_balance` finds the datagrams that they drop.
"""

import math
from collections.abc import Iterator, Sequence
from socket import inet_aton
from typing import Any

from testbed.emulator.kernel import queue_counts
from testbed.emulator.network.links import channel_of
from testbed.emulator.shaping.netem import Netem
from testbed.emulator.shell.path_tracer import PathTracer
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.model.elements import Host

_MOST_SENDERS, _MOST_RECEIVERS = 16, 64
"""Routes are traced between so many hosts, spread evenly. That takes a fraction of a second."""


def describe_differences(net: Any, *, has_links_down: bool) -> str:
    """Returns a phrase for the queues and routes that differ from `net.graph`; "" if none does.
    Routes are compared only while all links are up."""
    phrases = []
    if queues := abbreviate_distinct_names(_list_foreign_queues(net)):
        phrases.append(f"the queues that tc has set on {queues}")
    if not has_links_down and (pairs := abbreviate_distinct_names(_list_rerouted_pairs(net))):
        phrases.append(f"the changed routes from {pairs}")
    return " and ".join(phrases)


def _list_foreign_queues(net: Any) -> Iterator[str]:
    """Yields the links and devices with a queue that the testbed has not set, or not like this."""
    yield from map("->".join, net._list_altered_directions())
    own = set()
    if net.shaping and net.shaping.backend == Netem.name:
        own = {(port.router, port.way) for port in net.shaping.placed.values()}
    for node in (*net.hosts, *net.routers):
        with channel_of(node) as channel:
            for device, queues in queue_counts.read(channel).items():
                if len(queues) > ((node.name, device) in own) and device != "lo":
                    yield f"{device} of {node.name}"


def _list_rerouted_pairs(net: Any) -> Iterator[str]:
    graph = net.graph
    firsts = [graph.hosts[nodes[0]] for nodes in graph.sender_groups]
    with PathTracer([(link.intf1, link.intf2) for link in net.links], ()) as tracer:
        for sender in _spread_evenly(firsts, _MOST_SENDERS):
            for receiver in _spread_evenly(graph.hosts, _MOST_RECEIVERS):
                if sender.subnet != receiver.subnet:
                    address = inet_aton(str(receiver.address))
                    trace = tracer.trace(net[sender.name], net[receiver.name], address)
                    if not trace or trace.routers != graph.path(sender.node, receiver.node):
                        yield f"{sender.name} to {receiver.name}"


def _spread_evenly(hosts: Sequence[Host], most: int) -> Sequence[Host]:
    return hosts[:: math.ceil(len(hosts) / most)]
