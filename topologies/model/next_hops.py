"""The table of next hops, which the kernel's routes and the simulator's paths both come from.

A route is a shortest path [Dijkstra 1959]. Where several are equally short, the target hosts are
dealt out among them, so that each path gets the same share of uniform traffic as far as whole hosts
allow. All packets from one router to one host take the same path, so every count can be predicted.

Left out: hashing of flows (ECMP), routing policies, and the messages of a routing protocol.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache

MOST_SHARES = 32
"""The hosts of a subnet are dealt out in at most so many shares. More would make the loads of
equal paths a little more even, and the table larger."""

_HOPS_IN_A_NS = 4096
"""More than the links of any path, so that hops decide only between equal delays."""

Way = tuple[int, int, int]
"""One direction of a link: the numbers of its two routers, and its cost."""


def compute_link_cost(delay_ms: float, routing: str) -> int:
    """Returns a link's routing cost. It is an integer, so that equal paths are exactly equal: 0.1 +
    0.2 ms are as long as 0.3 ms."""
    return 1 if routing == "hops" else round(delay_ms * 1e6) * _HOPS_IN_A_NS + 1


@dataclass(frozen=True, slots=True)
class Target:
    """Hosts of one subnet that every router reaches by the same next hop."""

    subnet: int
    nodes: range
    hops: Sequence[int]
    """The next router from each router. The subnet's own router has itself, and a router without a
    path has -1."""


@dataclass(frozen=True, slots=True)
class NextHops:
    """The routes of a network. Routers and subnets are numbered in the order of the graph."""

    targets: tuple[Target, ...]
    target_of: Sequence[int]
    """The place of each node in `targets`."""
    longest: tuple[int, int, int]
    """The number of routers on the longest route between two subnets, and its two ends."""
    twice: tuple[int, int] | None
    """The ends of a route that leaves the core and enters it again, if there is one."""


@lru_cache(maxsize=32)
def compute_next_hops(
    routers: int,
    ways: tuple[Way, ...],
    subnets: tuple[tuple[int, range], ...],
    core: frozenset[int],
    direct: bool,
) -> NextHops:
    """Returns the table of next hops on shortest paths. `subnets` has the router and the nodes of
    each subnet. With `direct`, a link to the target's router is taken even if another path is
    shorter.

    Cached, because networks that differ only in their losses have the same routes.
    """
    import networkx as nx  # it takes 0.2 s, and trees do not need it

    backwards = nx.DiGraph()
    backwards.add_nodes_from(range(routers))
    backwards.add_weighted_edges_from((there, here, weight) for here, there, weight in ways)
    senders = [0] * routers
    served: defaultdict[int, list[int]] = defaultdict(list)
    for subnet, (router, nodes) in enumerate(subnets):
        senders[router] += len(nodes)
        served[router].append(subnet)
    owed: defaultdict[tuple[int, int], float] = defaultdict(float)
    targets: list[Target] = []
    longest, twice = (0, 0, 0), None
    for home, own in served.items():
        nearer, distance = nx.dijkstra_predecessor_and_distance(backwards, home)
        if direct:
            nearer |= {router: [home] for router in backwards[home]}
        paths = _Paths(routers, home, nearer, sorted(distance, key=distance.get)[1:], core)
        for router in served.keys() & distance.keys():
            longest = max(longest, (paths.length[router], router, home))
            if paths.crossings[router] > 1:
                twice = router, home
        for subnet in own:
            shares = paths.balance_next_hops(subnets[subnet][1], senders, owed)
            targets += [Target(subnet, nodes, hops) for nodes, hops in shares]
    target_of = [0] * sum(senders)
    for place, target in enumerate(targets):
        for node in target.nodes:
            target_of[node] = place
    return NextHops(tuple(targets), target_of, longest, twice)


class _Paths:
    """All shortest paths to the router `home`."""

    def __init__(
        self,
        routers: int,
        home: int,
        nearer: Mapping[int, Sequence[int]],
        outwards: Sequence[int],
        core: frozenset[int],
    ) -> None:
        """`nearer` has the next hops of each router, `outwards` the routers by their distance."""
        self._nearer, self._outwards = nearer, outwards
        self._first = array("h", [-1]) * routers
        self._first[home] = home
        self._number = {home: 1}
        """The number of shortest paths from each router."""
        self.length = {home: 1}
        """The most routers on one of these paths."""
        self.crossings = {home: int(home in core)}
        """The most times that one of these paths crosses the core."""
        for router in outwards:
            number = length = crossings = 0
            for hop in nearer[router]:
                number += self._number[hop]
                length = max(length, self.length[hop] + 1)
                leaves = router in core and hop not in core
                crossings = max(crossings, self.crossings[hop] + leaves)
            self._first[router] = nearer[router][0]
            self._number[router], self.length[router] = number, length
            self.crossings[router] = crossings

    def balance_next_hops(
        self, nodes: range, senders: Sequence[int], owed: defaultdict[tuple[int, int], float]
    ) -> Iterator[tuple[range, Sequence[int]]]:
        """Splits a subnet's nodes into shares, and yields each with next hops that balance the load
        over equal paths.

        `owed` has, for each direction of a link, how many pairs of hosts it lacks to its even
        share so far. A router chooses the link that lacks most.
        """
        if max(self._number.values()) == 1:
            yield nodes, self._first
            return
        for start in range(min(len(nodes), MOST_SHARES)):
            share, hops = nodes[start::MOST_SHARES], self._first[:]
            pairs = [number * len(share) for number in senders]
            for router in reversed(self._outwards):
                choices = self._nearer[router]
                if len(choices) > 1 and pairs[router]:
                    for hop in choices:
                        even = self._number[hop] / self._number[router]
                        owed[router, hop] += pairs[router] * even
                    chosen = max(((router, hop) for hop in choices), key=owed.__getitem__)
                    owed[chosen] -= pairs[router]
                    hops[router] = chosen[1]
                pairs[hops[router]] += pairs[router]
            yield share, hops
