"""Changes the kernel's routes so that they go around links that are down, and back.

Wherever the next hop towards a host may change, the router gets a route for that host alone, before
the run. A change then only replaces routes, which the kernel does in one step each. The routers
that are nearest to a host on the new paths change first, so no packet goes round in a loop.
A static path keeps its rules unless it has a link that is avoided. Rules change router by router,
so at that moment a packet of such a path may take further hops.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from functools import cache, partial
from ipaddress import IPv4Network

from testbed.emulator.kernel import routing, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, Request
from testbed.emulator.network.links import open_netlink_socket
from testbed.emulator.routing import policy_routing
from testbed.emulator.shaping.backend import Nodes
from topologies.graph import Graph, Link

NONE: frozenset[Link] = frozenset()
NO_ROUTE = -1


class Detours:
    """The changing routes of one network. Routers have the numbers of `Graph.numbers`."""

    def __init__(self, net: Nodes, graph: Graph) -> None:
        self._net, self._graph = net, graph
        self._stack = ExitStack()
        self._prepared = {NONE}
        self._down = self._avoided = NONE
        self._installed: dict[tuple[int, int], int | None] = {}
        """The next hop that the kernel has for each (router, node); None if it is not known."""
        self._channel = cache(self._open_netlink)
        self._index = cache(
            lambda router, name: rtnetlink.get_link(self._channel(router), name).index
        )
        self._request = cache(self._make_route_request)
        self._table = cache(self._compute_next_hops)
        self._rules = cache(partial(policy_routing.compute_rules, graph))

    def close(self) -> None:
        self._stack.close()

    def prepare(self, later: Iterable[frozenset[Link]]) -> None:
        """Precomputes the detours around each set of links in `later`, and installs the host routes
        that they will replace. No packet changes its path yet."""
        for avoided in set(later) - self._prepared:
            self._prepared.add(avoided)
            for links in (NONE, avoided):
                self._rules(links)
            new = []
            for node, hops in enumerate(self._table(avoided)):
                usual = self._table(NONE)[node]
                for router, hop in enumerate(hops):
                    if hop != usual[router]:
                        self._request(router, node, hop)
                        if (router, node) not in self._installed:
                            new.append((router, node))
            self._installed |= dict.fromkeys(new)
            self._install_routes()
            for router, node in new:  # or a wider route would take over when a link goes down
                self._channel(router).ask([rtnetlink.refuse(self._make_host_prefix(node))])

    def switch(self, down: frozenset[Link], avoided: frozenset[Link]) -> None:
        """Changes the routes so that they go around the `avoided` links. `down` has all links that
        are down now. Call this after links went down or up, or when the routes should avoid other
        links."""
        if (down, avoided) == (self._down, self._avoided):
            return
        # A link that comes up restores its usual routes.
        ends = {router for router, _ in self._list_directions(self._down - down)}
        self._installed |= {key: None for key in self._installed if key[0] in ends}
        self._down = down
        self.prepare([avoided])
        before, self._avoided = self._avoided, avoided
        self._change_rules(routing.add, avoided, before)
        self._install_routes()
        self._change_rules(routing.delete, before, avoided)

    def _change_rules(
        self,
        change: Callable[[set[routing.Rule]], list[Request]],
        avoided: frozenset[Link],
        other: frozenset[Link],
    ) -> None:
        """Adds or deletes, by `change`, the routing rules that a detour around `avoided` needs and
        a detour around `other` does not."""
        for router, rules in self._rules(avoided).items() if avoided != other else ():
            requests = change(rules - self._rules(other)[router])
            self._channel(self._graph.numbers[router]).ask(requests)

    def _install_routes(self) -> None:
        broken = self._list_directions(self._down)
        requests = defaultdict(list)
        for (router, node), installed in self._installed.items():
            # Only prepared routes need the table. Computing it during a fault would delay that.
            hops = self._table(self._avoided)[node]
            hop = NO_ROUTE if (router, hops[router]) in broken else hops[router]
            if hop != installed:
                self._installed[router, node] = hop
                requests[_count_hops(hops, router), router].append(self._request(router, node, hop))
        for distance, router in sorted(requests):
            self._channel(router).ask(requests[distance, router])

    def _compute_next_hops(self, avoided: frozenset[Link]) -> list[Sequence[int]]:
        """Returns the next hops around the `avoided` links, indexed by destination node and then by
        router. A router that is cut off keeps its usual next hop."""
        table = self._graph.next_hops(avoided)
        next_hops = [table.targets[target].hops for target in table.target_of]
        for node, hops in enumerate(next_hops):
            if NO_ROUTE in hops:
                both = zip(hops, self._table(NONE)[node], strict=True)
                next_hops[node] = [usual if hop == NO_ROUTE else hop for hop, usual in both]
        return next_hops

    def _list_directions(self, links: Iterable[Link]) -> set[tuple[int, int]]:
        ends = {
            (self._graph.numbers[each.upper], self._graph.numbers[each.lower]) for each in links
        }
        return ends | {(b, a) for a, b in ends}

    def _make_route_request(self, router: int, node: int, hop: int) -> Request:
        if hop == NO_ROUTE:
            return rtnetlink.refuse(self._make_host_prefix(node), metric=0)
        name = self._graph.routers[router].name
        link = self._graph.link(name, self._graph.routers[hop].name)
        via = link.lower_address if name == link.upper else link.upper_address
        device = link.device(name)
        return rtnetlink.route(
            self._make_host_prefix(node), via, self._index(router, device), device
        )

    def _make_host_prefix(self, node: int) -> IPv4Network:
        return IPv4Network(int(self._graph.hosts[node].address))

    def _open_netlink(self, router: int) -> NetlinkSocket:
        node = self._net.get(self._graph.routers[router].name)
        return self._stack.enter_context(open_netlink_socket(node))


def _count_hops(hops: Sequence[int], router: int) -> int:
    """Returns the number of links from a router to the end of its path."""
    links = 0
    while hops[router] != router:
        router, links = hops[router], links + 1
    return links
