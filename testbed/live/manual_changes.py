"""Compares the queues and routes of a running network with the graph from which it was built.

The module `changes` detects a user's `tc` and `ip` commands only while agents run. This module
finds the effects of earlier commands. It ignores firewall rules, because the module
`packet_balance` reports the datagrams that they drop as unexpected loss.
"""

import math
from collections.abc import Iterator, Sequence
from socket import inet_aton

from testbed.emulator.kernel import queue_counts
from testbed.emulator.network import Network
from testbed.emulator.network.links import open_netlink_socket
from testbed.emulator.shaping.netem import Netem
from testbed.emulator.shell.path_tracer import PathTracer
from testbed.live.impairments import LinkImpairments
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.model.elements import Host

_MAX_SENDERS, _MAX_RECEIVERS = 16, 64
"""Routes are traced between at most this many hosts, which takes a fraction of a second."""


def describe_differences(links: LinkImpairments, *, has_links_down: bool) -> str:
    """Returns a phrase for the queues and routes that differ from the network's graph, or "" if
    there are none. Routes are compared only while all links are up."""
    phrases = []
    if queues := abbreviate_distinct_names(list_user_queues(links)):
        phrases.append(f"the queues that tc has set on {queues}")
    if not has_links_down and (pairs := abbreviate_distinct_names(_list_rerouted_pairs(links.net))):
        phrases.append(f"the changed routes from {pairs}")
    return " and ".join(phrases)


def list_user_queues(links: LinkImpairments) -> Iterator[str]:
    """Yields the links and devices on which the user has added or changed a queue."""
    yield from map("->".join, links.list_altered_directions())
    net, shaped_devices = links.net, set()
    if net.shaping and net.shaping.backend == Netem.name:
        # `placed` has the ports on which the testbed installed a queue. `way` names the device.
        shaped_devices = {(port.router, port.way) for port in net.shaping.placed.values()}
    for node in (*net.hosts, *net.routers):
        with open_netlink_socket(node) as channel:
            for device, queues in queue_counts.read(channel).items():
                expected_queues = 1 if (node.name, device) in shaped_devices else 0
                if len(queues) > expected_queues and device != "lo":
                    yield f"{device} of {node.name}"


def _list_rerouted_pairs(net: Network) -> Iterator[str]:
    """Yields the sampled pairs of hosts whose packets do not take the path that the graph gives."""
    graph = net.graph
    assert graph is not None
    # The hosts of a sender group have the same paths, so one of them represents the group.
    senders = [graph.hosts[nodes[0]] for nodes in graph.sender_groups]
    with PathTracer([(link.intf1, link.intf2) for link in net.links], ()) as tracer:
        for sender in _sample_evenly(senders, _MAX_SENDERS):
            for receiver in _sample_evenly(graph.hosts, _MAX_RECEIVERS):
                if sender.subnet != receiver.subnet:
                    address = inet_aton(str(receiver.address))
                    trace = tracer.trace(net[sender.name], net[receiver.name], address)
                    if not trace or trace.routers != graph.path(sender.node, receiver.node):
                        yield f"{sender.name} to {receiver.name}"


def _sample_evenly(hosts: Sequence[Host], limit: int) -> Sequence[Host]:
    return hosts[:: math.ceil(len(hosts) / limit)]
