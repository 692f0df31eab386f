"""The load that the routes predict if every host sends to uniformly chosen others.

Each of the N (N - 1) ordered pairs of hosts has b / (N - 1) packets a round, with the fan-out b. So
the core of `two_subnets` with 8 hosts and b = 2 forwards 32 * 2 / 7 = 9.14 packets a round.
"""

from __future__ import annotations

from itertools import pairwise

from topologies.model.tree import Tree

Load = tuple[dict[str, float], dict[tuple[str, str], float]]
"""Packets a round by router, and by the two routers (from, to) of a link."""


def compute_uniform_load(graph: Tree, fan_out: float) -> Load:
    routers = {router.name: 0.0 for router in graph.routers}
    links = {(here, there): 0.0 for here in routers for there in graph.adjacent(here)}
    for senders in graph.sender_groups:
        for receivers in graph.receiver_groups:
            receiver = receivers[0]
            sender, pairs = senders[0], len(senders) * len(receivers)
            if (subnet := graph.hosts[sender].subnet) == graph.hosts[receiver].subnet:
                pairs -= sum(node in senders for node in receivers)
                sender, receiver = graph.span(subnet)[0], graph.span(subnet)[-1]
            path, packets = graph.path(sender, receiver), pairs * fan_out / (graph.nodes - 1)
            for router in path:
                routers[router] += packets
            for hop in pairwise(path):
                links[hop] += packets
    return routers, links
