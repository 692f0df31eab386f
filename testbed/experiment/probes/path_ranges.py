"""The smallest and the largest delay, loss or rate over the paths between all pairs of hosts.

All three are monotone in each link's amount. So only the extremes of a group of hosts matter, and
the N (N - 1) pairs need not be visited.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import reduce
from itertools import pairwise, product
from typing import Any, NamedTuple

import numpy as np

from topologies.graph import PERFECT, Graph, Impairment
from topologies.links import impairment_effects


class Quantity(NamedTuple):
    of_link: Callable[[Impairment], float]
    in_series: Callable[[Any, Any], Any]
    """Of two links, as numbers or arrays."""


DELAY_MS = Quantity(impairment_effects.compute_fixed_delay_ms, lambda one, other: one + other)
LOSS_RATIO = Quantity(lambda link: link.loss_ratio, lambda one, other: one + (1 - one) * other)
RATE_MBIT = Quantity(lambda link: link.rate_mbit or np.inf, np.minimum)


def compute_path_range(graph: Graph, quantity: Quantity) -> tuple[float, float]:
    """Returns the minimum and the maximum of a quantity over the paths between all pairs of
    hosts."""
    of_link = quantity.of_link
    amounts = {of_link(direction) for link in graph.links for direction in (link.up, link.down)}
    if graph.follows_tree or amounts <= {of_link(PERFECT)}:
        candidates = _Extremes.walk_tree
    else:
        candidates = _Extremes.walk_static_paths if graph.static_paths else _Extremes.walk_next_hops
    low, high = (float(pick(candidates(_Extremes(graph, quantity, pick)))) for pick in (min, max))
    return low, high


class _Extremes:
    """Each method yields the amounts of some paths. The extreme that `pick` seeks is among them."""

    def __init__(self, graph: Graph, quantity: Quantity, pick: Callable[..., Any]) -> None:
        self._graph, self._pick = graph, pick
        self._amount, self._join = quantity
        self._send = [self._amount(host.send) for host in graph.hosts]
        self._receive = [self._amount(host.receive) for host in graph.hosts]

    def walk_tree(self) -> Iterator[float]:
        """Yields the delay, loss or rate of some paths along the spanning tree, including the
        extreme one."""
        graph, pick, join = self._graph, self._pick, self._join
        branches: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)
        for subnet in graph.subnets:
            branches[subnet.router] += self._list_host_values(graph.span(subnet.name))
        for router in sorted(graph.routers, key=lambda router: -router.level):
            if own := branches[router.name]:
                yield from self._join_branches(own)
                if link := graph.link_above(router.name):
                    up, down = map(pick, zip(*own, strict=True))
                    onward = join(up, self._amount(link.up)), join(down, self._amount(link.down))
                    branches[link.upper].append(onward)

    def walk_static_paths(self) -> Iterator[float]:
        """Yields the delay, loss or rate of some paths, including the extreme one, in a network
        with static paths."""
        graph = self._graph
        yield from self._walk_subnets()
        senders = [self._pick(each, key=self._send.__getitem__) for each in graph.sender_groups]
        receivers = [
            self._pick(each, key=self._receive.__getitem__) for each in graph.receiver_groups
        ]
        for a, b in product(senders, receivers):
            if a != b:
                links = (graph.link(*hop).leaving(hop[0]) for hop in pairwise(graph.path(a, b)))
                yield reduce(
                    self._join, (self._receive[b], self._send[a], *map(self._amount, links))
                )

    def walk_next_hops(self) -> Iterator[float]:
        """Yields the delay, loss or rate of some paths, including the extreme one, in a network
        that routes by its table of next hops."""
        graph, pick, join, number = self._graph, self._pick, self._join, self._graph.numbers
        yield from self._walk_subnets()
        links = np.full((len(number), len(number)), self._amount(PERFECT))
        for link in graph.links:
            links[number[link.upper], number[link.lower]] = self._amount(link.down)
            links[number[link.lower], number[link.upper]] = self._amount(link.up)
        homes = np.array([number[subnet.router] for subnet in graph.subnets])
        send = np.array([pick(self._send[node] for node in each) for each in graph.sender_groups])
        for target in graph.next_hops().targets if len(homes) > 1 else ():
            ahead = np.array(target.hops)
            amounts = links[np.arange(len(number)), ahead]
            while (ahead != homes[target.subnet]).any():  # each turn doubles the hops
                amounts, ahead = join(amounts, amounts[ahead]), ahead[ahead]
            others = np.delete(join(send, amounts[homes]), target.subnet)
            receive = pick(self._receive[node] for node in target.nodes)
            yield join(receive, pick(others.min(), others.max()))

    def _walk_subnets(self) -> Iterator[float]:
        """Yields the delay, loss or rate of the paths within a subnet that may be extreme."""
        for subnet in self._graph.subnets:
            yield from self._join_branches(self._list_host_values(self._graph.span(subnet.name)))

    def _list_host_values(self, nodes: Iterable[int]) -> list[tuple[float, float]]:
        """Returns the (send, receive) values of these hosts' links, each distinct pair at most
        twice. Two hosts stand for all equal ones."""
        kinds = Counter((self._send[node], self._receive[node]) for node in nodes)
        return [kind for kind, hosts in kinds.items() for _ in range(min(hosts, 2))]

    def _join_branches(self, branches: list[tuple[float, float]]) -> Iterator[float]:
        """Yields the values of the paths that go up one branch of a router and down another, and
        may be extreme. `branches` has each branch's (upward, downward) values."""
        best_up, best_down = branches[0]
        for up, down in branches[1:]:
            yield from (self._join(down, best_up), self._join(best_down, up))
            best_up, best_down = self._pick(best_up, up), self._pick(best_down, down)
