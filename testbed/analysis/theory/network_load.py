"""The expected load of the core, of each router and of each link, while all hosts gossip.

Model: in a round, host i sends b p(i, j) packets to host j, where p is the law of targets [lecture,
"Topology-Aware Gossip"]. They follow the routes, and each link loses them independently. A router
counts the packets that get to it, a link those that enter it, and the core those that leave it,
less those that the next router returns to it. This one model covers all networks: with a formula
per topology, most users' networks would get no verdict.

Worked number: `hierarchy` with 16 hosts, uniform choice and b = 2 sends 16 * 2 * 8/15 packets a
round towards the core. If each link between routers loses 10%, the core counts 81% of them: 13.8.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache

import numpy as np

from testbed.analysis.routed_paths import find_exits, find_returns, trace_paths
from testbed.analysis.theory.target_laws import Floats, target_probabilities
from topologies.graph import Graph


@dataclass(frozen=True)
class ExpectedLoad:
    """Packets a round, for one multicast."""

    core: float
    """nan without a core."""
    routers: Mapping[str, float]
    links: Mapping[tuple[str, str], float]
    """By direction: (from, to)."""
    returned: float = 0.0
    """The packets that left the core and came straight back. `core` has them only once."""


@lru_cache(maxsize=64)
def network_load(
    graph: Graph, law: str, fan_out: int, counting_returns: frozenset[str] | None = None
) -> ExpectedLoad:
    """Returns the expected packets a round at the core, each router and each link while all hosts
    gossip. `law` is "uniform" or "nested", see `target_laws.target_probabilities`. Packets that a
    router in `counting_returns` (None: any router) sends straight back to the core count only once
    there."""
    # The last entries are for -1, beyond the end of a path.
    loads, core, returned = np.zeros(len(graph.places) + 1), 0.0, 0.0
    senders_subnets = np.array([graph.hosts[nodes[0]].subnet for nodes in graph.sender_groups])
    by_receivers = graph.receiver_groups, trace_paths(graph), _compute_traffic_matrix(graph, law).T
    for receivers, paths, sent in zip(*by_receivers, strict=True):
        packets = fan_out * sent * paths.arriving
        np.add.at(loads, paths.routers.ravel(), packets.ravel())
        np.add.at(loads, paths.links.ravel(), packets.ravel())
        leaving = find_exits(graph, paths)
        if not graph.counts_local_packets:
            leaving[:, senders_subnets == graph.hosts[receivers[0]].subnet] = False
        core += float(packets[leaving].sum())
        returned += float(packets[find_returns(graph, paths, counting_returns)].sum())
    return ExpectedLoad(
        core - returned if graph.cores else math.nan,
        {name: float(loads[number]) for name, number in graph.numbers.items()},
        {(a, b): float(loads[place]) for (a, b), place in graph.places.items() if a != b},
        returned,
    )


def _compute_traffic_matrix(graph: Graph, law: str) -> Floats:
    """Returns the packets a round that reach their first router if b = 1, with a row for each group
    of senders and a column for each group of receivers. One sender stands for its group, because
    all paths within a subnet are equal."""
    receiver_group = np.array(graph.receiver_group)
    sent = np.empty((len(graph.sender_groups), len(graph.receiver_groups)))
    for place, senders in enumerate(graph.sender_groups):
        groups = graph.groups(senders[0])
        shares = target_probabilities(law, senders[0], groups)
        if graph.lan == "switched":
            shares[groups[0].start : groups[0].stop] = 0
        passing = sum(1 - graph.hosts[node].send.loss_ratio for node in senders)
        sent[place] = passing * np.bincount(receiver_group, shares)
    return sent
